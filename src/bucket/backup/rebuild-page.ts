// Makes a lost page again from the objects that it listed. Their names give their ranges and writers, and their
// contents give the rest. The page's checksum, which its parent has, shows whether the result is right.

import { crc32 } from '../../common/index.ts';
import { logBytesOf } from '../../store/index.ts';
import {
  BucketDamage,
  type BucketLog,
  decodeDocument,
  type Entry,
  encodeDocument,
  getNeeded,
  isEntryList,
  logObjectFolder,
  PAGES,
  type Page,
  pageKey,
  rangeOfKey,
  scanBlocks,
} from '../format/index.ts';
import { type Bucket, listAll } from '../target/index.ts';
import { logObjectOf } from './delimit-log-object.ts';

type Listed = NonNullable<ReturnType<typeof rangeOfKey>> & { readonly key: string; readonly size: number };

/**
 * Returns the page's object, or undefined if the bucket's objects don't add up to it. @throws BucketError, BucketDamage
 */
export async function rebuildPage({ bucket, manifest }: BucketLog, page: Page): Promise<Uint8Array | undefined> {
  const { fileSize } = manifest;
  const folders = page.level > 1 ? [PAGES] : [];
  for (let at = page.start - (page.start % fileSize); page.level === 1 && at < page.end; at += fileSize) {
    folders.push(logObjectFolder(at));
  }
  const listed: Listed[] = [];
  for (const folder of folders) {
    for await (const { key, size } of listAll(bucket, folder)) {
      const range = rangeOfKey(key);
      if (range?.level === page.level - 1 && range.end <= page.end && range.writer <= page.writer) {
        listed.push({ ...range, key, size });
      }
    }
  }
  // Several objects can begin at the same offset: a later writer's object replaces an earlier writer's, and a merged
  // log object replaces the small objects.
  listed.sort((a, b) => a.start - b.start || b.writer.localeCompare(a.writer) || b.end - a.end);
  const entries: Entry[] = [];
  for (const object of listed) {
    if (object.start < (entries.at(-1)?.end ?? page.start)) continue;
    const entry = await entryOf(bucket, object, fileSize);
    if (entry !== undefined) entries.push(entry);
  }
  const bytes = encodeDocument(entries);
  return crc32(bytes) === page.crc ? bytes : undefined;
}

async function entryOf(bucket: Bucket, object: Listed, fileSize: number): Promise<Entry | undefined> {
  const { key, level, start, end, writer } = object;
  if (level === 0) {
    const bytes = Buffer.allocUnsafe(logBytesOf(object.size));
    await scanBlocks(bucket, { key, stored: bytes.length }, 0, bytes.length, (part, at) => bytes.set(part, at));
    return logObjectOf(bytes, start, end, writer, fileSize);
  }
  const bytes = await getNeeded(bucket, key);
  const entries = decodeDocument(bucket.url, key, bytes);
  if (!isEntryList(entries, level)) throw new BucketDamage(bucket.url, pageKey(object), 'is no valid page');
  return entries.length === 0 ? undefined : describePage(entries, bytes, writer);
}

/** Returns the entry for the page that lists `entries`, and whose object is `bytes`. */
export function describePage(entries: readonly Entry[], bytes: Uint8Array, writer: string): Page {
  const { level, start } = entries[0]!;
  const newestMs = Math.max(...entries.map((entry) => entry.newestMs));
  return { level: level + 1, start, end: entries.at(-1)!.end, writer, newestMs, crc: crc32(bytes) };
}
