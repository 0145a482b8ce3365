// Reads the log from a bucket by physical offset. Every byte that it returns has passed a checksum. It only reads, so
// slaves and tools can use it just as a master does. Its memory does not depend on the size of the bucket.

import { GantryError, viewOf } from '../../common/index.ts';
import { RecordOutcome, RecordView, readFrame, Verify } from '../../message/index.ts';
import type { Bucket } from '../target/index.ts';
import { blockRange, takeBlocks } from './blocks.ts';
import { BucketDamage, getNeeded } from './damage.ts';
import { newestManifest } from './find-manifest.ts';
import { LogIndex } from './log-index.ts';
import type { Manifest, Piece } from './manifest.ts';
import { epochOf, manifestKey, pieceKey } from './names.ts';

/**
 * From this length on, a read within one piece returns a part of the GET's own buffer, which is only slightly longer
 * than the result.
 */
const IN_PLACE_BYTES = 1024 * 1024;

/** Returns the physical offset up to which two manifests of one bucket describe the same log. */
export function sharedEnd(older: Manifest, newer: Manifest): number {
  const since = newer.forks.filter(({ epoch }) => epoch > epochOf(older.writer));
  return Math.min(older.end, newer.end, ...since.map(({ at }) => at));
}

export class BucketLog {
  readonly bucket: Bucket;
  readonly #index: LogIndex;
  #manifest: Manifest;
  #refreshing: Promise<void> | undefined;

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

  /** A read may replace this manifest with a newer one, if a piece has been merged or has expired. */
  get manifest(): Manifest {
    return this.#manifest;
  }

  /** Switches to `manifest`, if it is newer than the present one. */
  use(manifest: Manifest): void {
    if (manifestKey(manifest) < manifestKey(this.#manifest)) this.#manifest = manifest;
  }

  /** Looks for a newer manifest, with one listing and one GET. @throws as `newestManifest` */
  refresh(): Promise<void> {
    this.#refreshing ??= newestManifest(this.bucket, () => {})
      .then((manifest) => manifest && this.use(manifest))
      .finally(() => {
        this.#refreshing = undefined;
      });
    return this.#refreshing;
  }

  /** Returns whether the manifest has all of [from, to). */
  has(from: number, to: number): boolean {
    const { start, end, gaps } = this.#manifest;
    return from >= start && to <= end && gaps.every((gap) => to <= gap[0] || from >= gap[1]);
  }

  /** Yields the pieces that overlap [from, to). A `read` of one piece's range takes one GET. */
  pieces(from: number, to: number): AsyncGenerator<Piece> {
    return this.#index.pieces(this.#manifest.log, Math.max(from, this.#manifest.start), to);
  }

  /**
   * Returns the bytes [from, to) of the log, with one GET for each piece that they touch. A filler (the padding that
   * ends a file) reads as zeros after its first eight bytes. `into` is used for the result if it is given. `scratch` is
   * offered to the GETs, which saves them an allocation (see `Bucket.get`). It must not overlap `into`.
   * @throws BucketError, BucketDamage, and GantryError REMOVED if the bucket does not have the range (any more).
   */
  async read(from: number, to: number, into?: Uint8Array, scratch?: Uint8Array): Promise<Uint8Array> {
    for (let missed = ''; ; ) {
      const manifest = this.#manifest;
      if (!this.has(from, to)) {
        const has = `${this.bucket.url} has the log from ${manifest.start} to ${manifest.end}`;
        throw new GantryError('REMOVED', `${has}${manifest.gaps.length > 0 ? ' with gaps' : ''}, not ${from} to ${to}`);
      }
      try {
        return await this.#readWith(manifest, from, to, into, scratch);
      } catch (error) {
        // The writer removes pieces that it has merged, so a missing piece is looked up in a newer manifest. If that
        // manifest names the same piece, the piece is really lost.
        if (!(error instanceof BucketDamage && error.isMissing) || error.key === missed) throw error;
        missed = error.key;
        if (this.#manifest === manifest) await this.refresh();
        if (this.#manifest === manifest) throw error;
        if (sharedEnd(manifest, this.#manifest) < to) {
          throw new GantryError('REMOVED', `the log in ${this.bucket.url} was cut below ${to} while it was being read`);
        }
      }
    }
  }

  /** Returns the start of the first record that was stored after `timeMs`, or the end of the log if there is none. */
  async endAt(timeMs: number): Promise<number> {
    const { log, start, end } = this.#manifest;
    const piece = await this.#index.firstAfter(log, start, timeMs);
    if (piece === undefined) return end;
    const bytes = await this.read(piece.start, piece.start + piece.stored);
    const [view, record] = [viewOf(bytes), new RecordView()];
    let at = 0;
    while (readFrame(bytes, view, at, bytes.length, Verify.STRUCTURE, record) === RecordOutcome.RECORD) {
      if (record.storeTimestamp > timeMs) break;
      at += record.frameSize;
    }
    return piece.start + at;
  }

  async #readWith(
    manifest: Manifest,
    from: number,
    to: number,
    into: Uint8Array | undefined,
    scratch: Uint8Array | undefined,
  ): Promise<Uint8Array> {
    const { url } = this.bucket;
    let target = into?.subarray(0, to - from);
    let at = from;
    for await (const piece of this.#index.pieces(manifest.log, from, to)) {
      if (piece.start > at) break;
      const end = Math.min(to, piece.end);
      const storedEnd = Math.max(at, Math.min(end, piece.start + piece.stored));
      if (storedEnd > at) {
        const key = pieceKey(piece, manifest.fileSize);
        const range = blockRange(at - piece.start, storedEnd - piece.start, piece.stored);
        const answer = await getNeeded(this.bucket, key, range, target && scratch);
        // The answer can serve as its own target: `takeBlocks` checks a block before moving it, and overwrites only
        // bytes that it no longer needs.
        if (at === from && storedEnd === to && to - from >= IN_PLACE_BYTES) target ??= answer.subarray(0, to - from);
        target ??= Buffer.allocUnsafe(to - from);
        const fault = takeBlocks(key, range, answer, at - piece.start, target.subarray(at - from, storedEnd - from));
        if (fault !== undefined) throw new BucketDamage(url, key, fault);
      }
      target ??= Buffer.allocUnsafe(to - from);
      target.fill(0, storedEnd - from, end - from);
      at = end;
    }
    if (at < to) throw new BucketDamage(url, manifestKey(manifest), `names no piece for the physical offset ${at}`);
    return target ?? Buffer.alloc(0);
  }
}
