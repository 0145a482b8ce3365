// A bucket in memory, for tests and simulations. It fails on demand, or by a seed. It uses no timer: a request
// settles within a few promise turns, unless `before` holds it.

import type { Random } from '../../common/index.ts';
import {
  type Bucket,
  type BucketCounts,
  BucketError,
  type BucketFault,
  type BucketOperation,
  type ByteRange,
  checkKey,
  type ListOptions,
  type ListPage,
  MAX_PAGE_OBJECTS,
  type PutOptions,
  pageOf,
  partsOf,
  type TakeBytes,
  zeroCounts,
} from './bucket.ts';

export type { BucketOperation };

/** Each chance is a fraction from 0 to 1, and is drawn for every request. */
export interface SeededFaults {
  readonly random: Random;
  /** The request fails as `away`, and has no effect. */
  readonly fails?: number;
  /** A put or delete takes effect, and then fails as `away`. */
  readonly losesAnswer?: number;
  /** A put or delete fails as `away`, and takes effect when `deliverLate` is called. */
  readonly arrivesLate?: number;
}

/** Says how a provider differs from AWS. All clients of one bucket share this object. */
export interface MemoryProvider {
  /** What becomes of `ifAbsent`. */
  readonly condition: 'honoured' | 'ignored' | 'refused';
  /** Is told of each new object. */
  onCreated(key: string): void;
  isListed(key: string): boolean;
}

/** Like the parts that a network brings, these end in the middle of blocks and records. */
const PART_BYTES = 50_001;
const COUNT_OF = { get: 'gets', put: 'puts', list: 'lists', delete: 'deletes' } as const;

export class MemoryBucket implements Bucket {
  readonly url = 'memory://bucket';
  readonly counts: BucketCounts = zeroCounts();
  /** A test may remove, cut or alter objects here. */
  readonly objects: Map<string, Uint8Array>;
  /** While it is set, every request fails with this fault. A bucket that is `full` fails only puts. */
  outage: Exclude<BucketFault, 'missing'> | undefined;
  faults: SeededFaults | undefined;
  provider: MemoryProvider | undefined;
  pageObjects: number = MAX_PAGE_OBJECTS;
  /** Runs before each request takes effect. It may throw, or return a promise to make the request slow. */
  before: ((operation: BucketOperation, key: string) => void | Promise<void>) | undefined;
  #late: Array<() => unknown> = [];

  /** Buckets that are given the same `objects` are clients of one bucket, each with faults and counts of its own. */
  constructor(objects: Map<string, Uint8Array> = new Map()) {
    this.objects = objects;
  }

  get(key: string, range?: ByteRange): Promise<Uint8Array> {
    return this.#request('get', key, () => {
      const whole = this.objects.get(key);
      if (whole === undefined) throw new BucketError('missing', `${this.url}/${key} is missing`);
      const bytes = range === undefined ? whole : whole.subarray(range.start, range.start + range.length);
      this.counts.bytesRead += bytes.length;
      return Buffer.from(bytes);
    });
  }

  async scan(key: string, range: ByteRange, take: TakeBytes): Promise<void> {
    const bytes = await this.get(key, range);
    for (let at = 0; at < bytes.length; at += PART_BYTES) {
      const part = bytes.subarray(at, at + PART_BYTES);
      take(part, range.start + at);
      // Other targets use their buffers again, so a reader that keeps a part must fail here too.
      part.fill(0);
    }
  }

  put(key: string, body: Uint8Array | readonly Uint8Array[], options: PutOptions = {}): Promise<boolean> {
    const bytes = Buffer.concat(partsOf(body));
    if (options.ifAbsent && this.provider?.condition === 'refused') {
      return Promise.reject(
        new BucketError('refusing', `cannot put ${this.url}/${key}: conditions are not implemented`),
      );
    }
    return this.#request('put', key, () => {
      if (!this.objects.has(key)) this.provider?.onCreated(key);
      else if (options.ifAbsent && this.provider?.condition !== 'ignored') return false;
      this.objects.set(key, bytes);
      this.counts.bytesWritten += bytes.length;
      return true;
    });
  }

  list(prefix: string, options: ListOptions = {}): Promise<ListPage> {
    return this.#request('list', prefix, () => {
      const listed = [...this.objects.keys()].filter((key) => this.provider?.isListed(key) ?? true);
      const { keys, next } = pageOf(listed, prefix, options, this.pageObjects);
      return { objects: keys.map((key) => ({ key, size: this.objects.get(key)!.length })), next };
    });
  }

  delete(key: string): Promise<void> {
    return this.#request('delete', key, () => void this.objects.delete(key));
  }

  close(): void {}

  /** Lets the requests that `arrivesLate` held back take effect. Returns how many there were. */
  deliverLate(): number {
    const late = this.#late.splice(0);
    for (const effect of late) effect();
    return late.length;
  }

  async #request<T>(operation: BucketOperation, key: string, effect: () => T): Promise<T> {
    if (operation !== 'list') checkKey(this.url, key);
    this.counts[COUNT_OF[operation]]++;
    await this.before?.(operation, key);
    const failure = (fault: BucketFault): BucketError => {
      this.counts.failures++;
      return new BucketError(fault, `cannot ${operation} ${this.url}/${key}: the bucket is ${fault}`);
    };
    if (this.outage !== undefined && (this.outage !== 'full' || operation === 'put')) throw failure(this.outage);
    if (this.#draws('fails')) throw failure('away');
    const changes = operation === 'put' || operation === 'delete';
    if (changes && this.#draws('arrivesLate')) {
      this.#late.push(effect);
      throw failure('away');
    }
    const result = effect();
    if (changes && this.#draws('losesAnswer')) throw failure('away');
    return result;
  }

  #draws(kind: 'fails' | 'losesAnswer' | 'arrivesLate'): boolean {
    const chance = this.faults?.[kind] ?? 0;
    return chance > 0 && this.faults!.random.fraction() < chance;
  }
}
