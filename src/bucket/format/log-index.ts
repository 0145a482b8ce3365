// Finds log objects. A manifest lists the newest log objects itself, and older ones through pages, which form a tree.
//
//   manifest:  [ page of level 2 ] [ page of level 1 ] [ page of level 1 ] [ log object ] [ log object ]
//                 64 pages            64 log objects           64 log objects

import { crc32, setNewest } from '../../common/index.ts';
import type { Bucket } from '../target/index.ts';
import { BucketDamage, getNeeded } from './damage.ts';
import { decodeDocument, type Entry, isEntryList, isLogObject, type LogObject, type Page } from './manifest.ts';
import { pageKey } from './names.ts';

/** A page takes about 10 KB of memory. */
const MAX_CACHED_PAGES = 128;

export class LogIndex {
  readonly #bucket: Bucket;
  /** The page that was used last comes last. */
  readonly #pages = new Map<string, Promise<readonly Entry[]>>();

  constructor(bucket: Bucket) {
    this.#bucket = bucket;
  }

  /** Yields the log objects that overlap [from, to), in order. @throws BucketDamage, BucketError */
  async *logObjects(entries: readonly Entry[], from: number, to: number): AsyncGenerator<LogObject> {
    for (const entry of entries) {
      if (entry.start >= to) return;
      if (entry.end <= from) continue;
      if (isLogObject(entry)) yield entry;
      else yield* this.logObjects(await this.entriesOf(entry), from, to);
    }
  }

  /** Returns the first log object from `from` on that has a record stored after `timeMs`. */
  async firstAfter(entries: readonly Entry[], from: number, timeMs: number): Promise<LogObject | undefined> {
    for (const entry of entries) {
      if (entry.end <= from || entry.newestMs <= timeMs) continue;
      const logObject = isLogObject(entry) ? entry : await this.firstAfter(await this.entriesOf(entry), from, timeMs);
      if (logObject !== undefined) return logObject;
    }
    return undefined;
  }

  /** Returns entries for the log objects that end at or before `end`. */
  async below(entries: readonly Entry[], end: number): Promise<Entry[]> {
    const kept = entries.filter((entry) => entry.end <= end);
    const next = entries[kept.length];
    if (next === undefined || next.start >= end || isLogObject(next)) return kept;
    return [...kept, ...(await this.below(await this.entriesOf(next), end))];
  }

  /** @throws BucketDamage, BucketError */
  entriesOf(page: Page): Promise<readonly Entry[]> {
    const key = pageKey(page);
    let entries = this.#pages.get(key);
    if (entries === undefined) {
      entries = this.#fetch(key, page);
      entries.catch(() => this.#pages.delete(key));
    }
    setNewest(this.#pages, key, entries, MAX_CACHED_PAGES);
    return entries;
  }

  async #fetch(key: string, page: Page): Promise<readonly Entry[]> {
    const { url } = this.#bucket;
    const bytes = await getNeeded(this.#bucket, key);
    if (crc32(bytes) !== page.crc) throw new BucketDamage(url, key, 'is truncated or corrupt: its checksum is wrong');
    const entries = decodeDocument(url, key, bytes);
    if (!isEntryList(entries, page.level)) throw new BucketDamage(url, key, 'is no valid page');
    return entries;
  }
}
