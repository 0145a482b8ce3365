// Restores the messages of compacted topics that are older than the restored log.

import { isRecord, parseJson } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import type { StoreSettings } from '../../offline/index.ts';
import { seedCompactionLog } from '../../store/index.ts';
import { mayPredate, readCompactedList, readCompactedQueue } from '../format/index.ts';
import type { RestorePlan } from './plan.ts';

/** Returns whether the log and the copy of the compaction logs together have every key of the compacted topics. */
export function hasAllKeys({ newest, tablesOf, from, end }: RestorePlan): boolean {
  const covers = newest.compacted?.covers ?? 0;
  // A deletion need not add to the log. So a copy that is newer than the tables may lack a topic that they still have.
  const isTooNew = covers === end ? tablesOf.compacted?.folder !== newest.compacted?.folder : covers > end;
  // A copy that is newer than the end of the log lacks the values that were replaced in between.
  return from === 0 || (from <= covers && !isTooNew);
}

/** @throws BucketDamage, BucketError, GantryError IO, DISK_FULL */
export async function writeCompacted(fs: FileSystem, settings: StoreSettings, plan: RestorePlan): Promise<void> {
  const { bucket } = plan.log;
  const copy = plan.newest.compacted;
  if (copy === undefined || plan.from === 0) return;
  const topics = fieldOf(plan, 'config/topics.json', 'topicConfigTable');
  const deletedAt = fieldOf(plan, 'gantry/deleted-topics.json', 'ends');
  for (const queue of await readCompactedList(bucket, copy)) {
    if (!Object.hasOwn(topics, queue.topic) || mayPredate(copy, Number(deletedAt[queue.topic] ?? 0))) continue;
    await seedCompactionLog(fs, settings, queue, readCompactedQueue(bucket, copy, queue));
  }
}

function fieldOf({ tables }: RestorePlan, table: string, field: string): Record<string, unknown> {
  const json = parseJson(Buffer.from(tables.get(table) ?? Buffer.from('{}')).toString());
  return isRecord(json) && isRecord(json[field]) ? json[field] : {};
}
