// Removes objects that are no longer needed. It decides only by committed manifests (writer.ts), which every later
// writer builds on. So it does no harm even if its own writer has been fenced meanwhile.

import {
  COMPACTED,
  endOfKey,
  KEPT,
  LOG_OBJECTS,
  type Manifest,
  manifestKey,
  manifestNames,
  PAGES,
  writerOfKeptFolder,
} from '../format/index.ts';
import { folderOf, listAll } from '../target/index.ts';
import type { UploadDependencies } from './source.ts';

/**
 * A log object that was merged into a larger one is kept this long, and for this many more manifests, because readers
 * may use an older manifest.
 */
const REPLACED_MS = 60_000;
const REPLACED_MANIFESTS = 2;
/** A manifest that is not full stays this long. */
const ALL_MANIFESTS_MS = 24 * 3_600_000;
const THIN_EVERY_MS = 3_600_000;

export class Sweeper {
  readonly #deps: UploadDependencies;
  readonly #usesKept: (folder: string) => boolean;
  readonly #check: () => void;
  #replaced: Array<{ key: string; sequence: number; atMs: number }> = [];
  /** The log objects and pages below this physical offset have been removed. */
  #expiredTo = 0;
  /** All copies of the compaction logs that are older than the copy in this folder have been removed. */
  #onlyCompacted: string | undefined;
  /** The copies of kept files that this list lacks have been removed. */
  #onlyKept: Manifest['kept'];
  #thinnedAtMs: number;
  /** Before the full manifest with this key, all manifests that are not full have been removed. */
  #thinnedFrom: string | undefined;

  /** `usesKept` tells whether a later manifest of this writer names a folder of `kept/`, or may come to. */
  constructor(deps: UploadDependencies, usesKept: (folder: string) => boolean, check: () => void) {
    this.#deps = deps;
    this.#usesKept = usesKept;
    this.#check = check;
    this.#thinnedAtMs = deps.clock.monotonic();
  }

  /** Notes log objects that `manifest` no longer names. */
  noteReplaced(keys: readonly string[], { sequence }: Manifest): void {
    const atMs = this.#deps.clock.monotonic();
    this.#replaced.push(...keys.map((key) => ({ key, sequence, atMs })));
  }

  /** `manifest` must be committed. After a failure, the next call does what is left. @throws BucketError */
  async sweep(manifest: Manifest): Promise<void> {
    const now = this.#deps.clock.monotonic();
    for (let old = this.#replaced[0]; old !== undefined; old = this.#replaced[0]) {
      if (now - old.atMs < REPLACED_MS || manifest.sequence < old.sequence + REPLACED_MANIFESTS) break;
      await this.#delete(old.key);
      this.#replaced.shift();
    }
    const hasExpired = manifest.expiredMs !== undefined && manifest.start > this.#expiredTo;
    if (hasExpired) for (const prefix of [LOG_OBJECTS, PAGES]) await this.#removeBelow(prefix, manifest);
    const isDue = now - this.#thinnedAtMs >= THIN_EVERY_MS;
    // An upload that was given up changes no list.
    if (isDue || manifest.kept !== this.#onlyKept) await this.#removeKept(manifest);
    if (hasExpired || isDue) {
      await this.#thin(manifest, hasExpired);
      this.#thinnedAtMs = now;
    }
    this.#expiredTo = manifest.start;
    const folder = manifest.compacted?.folder;
    if (folder === undefined || folder === this.#onlyCompacted) return;
    for await (const { key } of listAll(this.#deps.bucket, COMPACTED)) {
      if (key >= folder) break;
      await this.#delete(key);
    }
    this.#onlyCompacted = folder;
  }

  async #removeKept({ kept, writer }: Manifest): Promise<void> {
    const named = new Set(kept?.copies.map(({ folder }) => folder));
    for await (const { key } of listAll(this.#deps.bucket, KEPT)) {
      const folder = folderOf(key).slice(0, -1);
      const owner = writerOfKeptFolder(folder);
      if (owner !== undefined && owner <= writer && !named.has(folder) && !this.#usesKept(folder))
        await this.#delete(key);
    }
    this.#onlyKept = kept;
  }

  /**
   * Decides by the objects' names, so that it also finds what an interrupted upload or a fork has left in the bucket.
   */
  async #removeBelow(prefix: string, { start, writer }: Manifest): Promise<void> {
    for await (const { key } of listAll(this.#deps.bucket, prefix)) {
      const end = endOfKey(key);
      if (end === undefined) continue;
      if (end > start) return;
      if (key.slice(-writer.length) <= writer) await this.#delete(key);
    }
  }

  /**
   * Removes old manifests, going back in time from `newest`: any that is over a day old and not full, and any whose
   * messages have all expired. A manifest may refer to tables in earlier ones, back to the last full manifest. So a
   * manifest is removed only if a full one follows it.
   */
  async #thin(newest: Manifest, hasExpired: boolean): Promise<void> {
    const { bucket, clock } = this.#deps;
    const oldMs = clock.now() - ALL_MANIFESTS_MS;
    const stopAt = hasExpired ? undefined : this.#thinnedFrom;
    let firstOldFull: string | undefined;
    /**
     * The writer of the last old full manifest that the loop has passed. The manifests after a writer's last full one
     * stay, because after a fork only they describe the abandoned log.
     */
    let thinnedWriter: string | undefined;
    let isExpired = false;
    for await (const { key, writer, timeMs, isFull } of manifestNames(bucket, manifestKey(newest))) {
      if (isExpired || (!isFull && writer === thinnedWriter)) await this.#delete(key);
      if (!isFull) continue;
      isExpired ||= timeMs <= (newest.expiredMs ?? 0);
      if (timeMs > oldMs) continue;
      thinnedWriter = writer;
      firstOldFull ??= key;
      if (key === stopAt) break;
    }
    this.#thinnedFrom = firstOldFull;
  }

  #delete(key: string): Promise<void> {
    this.#check();
    return this.#deps.bucket.delete(key);
  }
}
