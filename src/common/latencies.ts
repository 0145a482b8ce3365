// Keeps the recent latencies of a disk or a replica, so that one can be compared with its peers. The comparison is
// cautious: it sets the best case of the suspect against the worst case of the other.

const BUCKET_MS = 1000;
/** This covers the longest window, which is the maximum of gantryDiskStallMillis. */
const MAX_BUCKETS = 302;
/** Fewer slow operations in a row than this are outliers. */
const MIN_SAMPLES = 3;
/** A latency below this share of the window is never slow, however fast the peers are. */
const SLOW_SHARE = 1 / 20;
const FAR_FACTOR = 4;

export function isFarSlower(ms: number, otherMs: number): boolean {
  return ms >= FAR_FACTOR * otherMs;
}

interface Bucket {
  readonly atMs: number;
  count: number;
  least: number;
  most: number;
}

/** A window ends with the newest sample, since an idle time says nothing about speed. */
export class Latencies {
  /** The time of the newest sample. */
  notedAt: number = Number.NEGATIVE_INFINITY;
  /** The newest comes first. */
  readonly #buckets: Bucket[] = [];

  /** Notes an operation that has taken `ms`, and ended at `nowMs`. */
  note(ms: number, nowMs: number): void {
    const bucket = this.#buckets[0];
    this.notedAt = nowMs;
    if (bucket === undefined || nowMs - bucket.atMs >= BUCKET_MS) {
      if (this.#buckets.unshift({ atMs: nowMs, count: 1, least: ms, most: ms }) > MAX_BUCKETS) this.#buckets.pop();
      return;
    }
    bucket.count++;
    bucket.least = Math.min(bucket.least, ms);
    bucket.most = Math.max(bucket.most, ms);
  }

  /** Returns the longest latency in the window, or 0 without any. */
  peakMs(windowMs: number): number {
    let peak = 0;
    for (const { atMs, most } of this.#buckets) {
      if (this.notedAt - atMs > windowMs + BUCKET_MS) break;
      peak = Math.max(peak, most);
    }
    return peak;
  }

  /** Returns the shortest latency in the window, if all operations in it were slow. */
  slowMs(windowMs: number): number | undefined {
    let samples = 0;
    let shortest = Number.POSITIVE_INFINITY;
    for (const { atMs, count, least } of this.#buckets) {
      if (least < windowMs * SLOW_SHARE) break;
      samples += count;
      shortest = Math.min(shortest, least);
      if (samples >= MIN_SAMPLES && this.notedAt - (atMs - least) >= windowMs) return shortest;
    }
    return undefined;
  }
}
