// A compacted topic keeps the newest message of each key, however old that is. So before the log in the bucket expires,
// the bucket gets a copy of the compaction logs: objects with whole records, and a list of them.

import { crc32, isRecord } from '../../common/index.ts';
import type { Bucket } from '../target/index.ts';
import { BucketDamage, getNeeded } from './damage.ts';
import { type CompactedCopy, decodeDocument } from './manifest.ts';

export interface CompactedQueue {
  readonly topic: string;
  readonly queueId: number;
  readonly parts: ReadonlyArray<{ readonly name: string; readonly crc: number }>;
}

export const COMPACTED_LIST = 'list';

/**
 * Returns whether a copy may have been made before the deletion of a topic. `deletedAt` is 0 if there was none. A
 * deletion need not add to the log, so one at `covers` may be later than the copy.
 */
export function mayPredate({ covers }: CompactedCopy, deletedAt: number): boolean {
  return deletedAt > 0 && deletedAt >= covers;
}

/** @throws BucketDamage, BucketError */
export async function readCompactedList(bucket: Bucket, { folder }: CompactedCopy): Promise<CompactedQueue[]> {
  const key = `${folder}/${COMPACTED_LIST}`;
  const list = decodeDocument(bucket.url, key, await getNeeded(bucket, key));
  const isQueue = (item: unknown): boolean =>
    isRecord(item) &&
    /^[\w%|-]+$/.test(String(item['topic'])) &&
    Number.isSafeInteger(item['queueId']) &&
    Array.isArray(item['parts']);
  if (Array.isArray(list) && list.every(isQueue)) return list;
  throw new BucketDamage(bucket.url, key, 'is no valid list');
}

/** Yields the checked records of a queue, an object at a time. @throws BucketDamage, BucketError */
export async function* readCompactedQueue(
  bucket: Bucket,
  { folder }: CompactedCopy,
  { parts }: CompactedQueue,
): AsyncGenerator<Uint8Array> {
  for (const { name, crc } of parts) {
    const key = `${folder}/${name}`;
    const bytes = await getNeeded(bucket, key);
    if (crc32(bytes) !== crc) throw new BucketDamage(bucket.url, key, 'is truncated or corrupt: its checksum is wrong');
    yield bytes;
  }
}
