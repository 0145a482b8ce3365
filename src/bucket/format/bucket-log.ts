// Reads the log from a bucket by physical offset. Every byte that it returns has passed a checksum. It only reads, so
// slaves and tools can use it just as a master does. Its memory does not depend on the size of the bucket.

import { GantryError, SharedRun, viewOf } from '../../common/index.ts';
import { BLANK_BYTES, RecordOutcome, RecordView, readFrame, Verify } from '../../message/index.ts';
import type { Bucket, ScanOptions, TakeBytes } from '../target/index.ts';
import { scanBlocks } from './blocks.ts';
import { BucketDamage } from './damage.ts';
import { newestManifest } from './find-manifest.ts';
import { readKept } from './kept.ts';
import { LogIndex } from './log-index.ts';
import { firstForkAfter, type LogObject, type Manifest } from './manifest.ts';
import { epochOf, logObjectKey, manifestKey } from './names.ts';

/** Returns the physical offset up to which two manifests of one bucket describe the same log. */
export function sharedEnd(older: Manifest, newer: Manifest): number {
  return Math.min(older.end, newer.end, firstForkAfter(newer, epochOf(older.writer)));
}

export class BucketLog {
  readonly bucket: Bucket;
  readonly #index: LogIndex;
  #manifest: Manifest;
  readonly #refreshing = new SharedRun();

  constructor(bucket: Bucket, manifest: Manifest) {
    this.bucket = bucket;
    this.#manifest = manifest;
    this.#index = new LogIndex(bucket);
  }

  /** Returns undefined if the bucket has no manifest. `newestManifest` explains `onDamage` and the errors. */
  static async open(bucket: Bucket, onDamage?: (damage: BucketDamage) => void): Promise<BucketLog | undefined> {
    const manifest = await newestManifest(bucket, onDamage);
    return manifest && new BucketLog(bucket, manifest);
  }

  /** A read may replace this manifest with a newer one, if a log object has been merged or has expired. */
  get manifest(): Manifest {
    return this.#manifest;
  }

  /** Switches to `manifest`, if it is newer than the present one. */
  use(manifest: Manifest): void {
    if (manifestKey(manifest) < manifestKey(this.#manifest)) this.#manifest = manifest;
  }

  /** Looks for a newer manifest, with one listing and one GET. @throws as `newestManifest` */
  refresh(): Promise<void> {
    return this.#refreshing.run(() =>
      newestManifest(this.bucket, () => {}).then((manifest) => manifest && this.use(manifest)),
    );
  }

  /** Returns whether the manifest has all of [from, to). */
  has(from: number, to: number): boolean {
    const { start, end, gaps } = this.#manifest;
    return from >= start && to <= end && gaps.every((gap) => to <= gap[0] || from >= gap[1]);
  }

  /** Yields the log objects that overlap [from, to). A `read` of one log object's range takes one GET. */
  logObjects(from: number, to: number): AsyncGenerator<LogObject> {
    return this.#index.logObjects(this.#manifest.log, Math.max(from, this.#manifest.start), to);
  }

  /**
   * Returns the bytes [from, to) of the log. A filler (the padding that ends a file) reads as zeros after its first
   * eight bytes. `into` is used for the result if it is given.
   * @throws as `scan`
   */
  async read(from: number, to: number, into?: Uint8Array, options?: ScanOptions): Promise<Uint8Array> {
    this.#require(from, to);
    const target = into?.subarray(0, to - from) ?? Buffer.allocUnsafe(to - from);
    let filled = 0;
    const take: TakeBytes = (bytes, at) => {
      target.fill(0, filled, at - from).set(bytes, at - from);
      filled = at - from + bytes.length;
    };
    await this.scan(from, to, take, options);
    return target.fill(0, filled);
  }

  /**
   * Hands the bytes [from, to) of the log to `take`, in order and each once, with one GET for each log object that they
   * touch. The zeros of fillers are left out.
   * @throws BucketError, BucketDamage, and GantryError REMOVED if the bucket does not have the range (any more).
   */
  async scan(from: number, to: number, take: TakeBytes, options?: ScanOptions): Promise<void> {
    let next = from;
    const takeNext: TakeBytes = (bytes, at) => {
      next = at + bytes.length;
      take(bytes, at);
    };
    for (let missed = ''; ;) {
      const manifest = this.#manifest;
      this.#require(from, to);
      try {
        return await this.#scanWith(manifest, next, to, takeNext, options);
      } catch (error) {
        // The writer removes log objects that it has merged, so a missing log object is looked up in a newer manifest.
        // If that manifest names the same log object, that object is really lost.
        if (!(error instanceof BucketDamage && error.isMissing) || error.key === missed) throw error;
        missed = error.key;
        if (this.#manifest === manifest) await this.refresh();
        if (this.#manifest === manifest) throw error;
        if (sharedEnd(manifest, this.#manifest) < to) {
          throw new GantryError(
            'REMOVED',
            `the log in ${this.bucket.url} was truncated below ${to} while it was being read`,
          );
        }
      }
    }
  }

  /** Returns up to `length` bytes of a kept file, and none if the backup lacks it. @throws BucketError, BucketDamage */
  async readKept(name: string, at: number, length: number): Promise<Uint8Array> {
    const find = () => this.#manifest.kept?.copies.find((copy) => copy.name === name);
    if (find() === undefined) await this.refresh();
    const copy = find();
    return copy === undefined ? new Uint8Array(0) : await readKept(this.bucket, copy, at, length);
  }

  /** Returns where the log ended at `timeMs`: before the first record that was stored later, or at its present end. */
  async endAt(timeMs: number): Promise<number> {
    const { log, start, end } = this.#manifest;
    const logObject = await this.#index.firstAfter(log, start, timeMs);
    if (logObject === undefined) return end;
    const bytes = await this.read(logObject.start, logObject.start + logObject.stored);
    const view = viewOf(bytes);
    const record = new RecordView();
    let at = 0;
    while (readFrame(bytes, view, at, bytes.length, Verify.STRUCTURE, record) === RecordOutcome.RECORD) {
      if (record.storeTimestamp > timeMs) break;
      at += record.frameSize;
    }
    if (at > 0 || logObject.start % this.#manifest.fileSize !== 0) return logObject.start + at;
    // The filler before that record was written with it. With the filler, a topic that was deleted after `timeMs` would
    // seem to have been deleted within the log.
    for await (const before of this.logObjects(logObject.start - 1, logObject.start)) {
      return before.start + before.stored - BLANK_BYTES;
    }
    return logObject.start;
  }

  #require(from: number, to: number): void {
    if (this.has(from, to)) return;
    const { start, end, gaps } = this.#manifest;
    const has = `${this.bucket.url} has the log from ${start} to ${end}${gaps.length > 0 ? ' with gaps' : ''}`;
    throw new GantryError('REMOVED', `${has}, not ${from} to ${to}`);
  }

  async #scanWith(manifest: Manifest, from: number, to: number, take: TakeBytes, options?: ScanOptions): Promise<void> {
    let at = from;
    for await (const logObject of this.#index.logObjects(manifest.log, from, to)) {
      const { start, stored } = logObject;
      if (start > at) break;
      const storedEnd = Math.min(to, start + stored);
      if (storedEnd > at) {
        const object = { key: logObjectKey(logObject, manifest.fileSize), stored };
        const takeInLog: TakeBytes = (bytes, inLogObject) => take(bytes, start + inLogObject);
        await scanBlocks(this.bucket, object, at - start, storedEnd - start, takeInLog, options);
      }
      at = Math.min(to, logObject.end);
    }
    if (at >= to) return;
    throw new BucketDamage(this.bucket.url, manifestKey(manifest), `names no piece for the physical offset ${at}`);
  }
}
