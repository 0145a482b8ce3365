// Counts durations from 1 µs to over an hour in logarithmic buckets. Its size is fixed: 256 bytes times `steps`.

const SMALLEST_MS = 0.001;
const DOUBLINGS = 32;

/** All durations are in milliseconds. */
export class Histogram {
  readonly #steps: number;
  readonly #counts: Float64Array;
  count = 0;
  sumMs = 0;
  maxMs = 0;

  /** `steps` is the number of buckets for each doubling. With 8, a bucket is 9 % wide, and with 64 it is 1.1 % wide. */
  constructor(steps = 8) {
    this.#steps = steps;
    this.#counts = new Float64Array(steps * DOUBLINGS);
  }

  add(ms: number): void {
    const bucket = ms <= SMALLEST_MS ? 0 : Math.floor(Math.log2(ms / SMALLEST_MS) * this.#steps);
    this.#counts[Math.min(bucket, this.#counts.length - 1)]! += 1;
    this.count++;
    this.sumMs += ms;
    if (ms > this.maxMs) this.maxMs = ms;
  }

  /** Returns the number of samples below `ms`, accurate to one bucket. */
  below(ms: number): number {
    let sum = 0;
    const end = Math.min(this.#counts.length, Math.floor(Math.log2(ms / SMALLEST_MS) * this.#steps));
    for (let i = 0; i < end; i++) sum += this.#counts[i]!;
    return sum;
  }

  /** Returns the `fraction` quantile in ms, rounded up to its bucket's end, or 0 without samples. */
  quantile(fraction: number): number {
    let left = Math.ceil(this.count * fraction);
    for (let i = 0; i < this.#counts.length && this.count > 0; i++) {
      left -= this.#counts[i]!;
      if (left <= 0) return Math.min(SMALLEST_MS * 2 ** ((i + 1) / this.#steps), this.maxMs);
    }
    return this.maxMs;
  }
}
