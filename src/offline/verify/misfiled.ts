// No CRC covers a record's topic, queue id and queue offset. If one of them is damaged, only the queue's unit still has
// the right value, and a rebuild would lose it. This file finds such records.

import { foldName, type NameRules } from '../../io/index.ts';
import { isLightQueue } from '../../store/index.ts';
import { LogCursor } from './log-cursor.ts';
import type { LogFiles } from './log-files.ts';
import type { QueueFiles } from './queue-files.ts';

/** At most this many records are looked up, because each costs a search in all queues. */
export const MAX_SUSPECTS = 100;

/** Returns the records among `suspects` that contradict a unit pointing to them, each with the reason. */
export function findMisfiled(
  log: LogFiles,
  queues: Iterable<QueueFiles>,
  suspects: readonly number[],
  rules: NameRules,
): Map<number, string> {
  const found = new Map<number, string>();
  if (suspects.length === 0) return found;
  const cursor = new LogCursor(log);
  const { record } = cursor;
  /** Returns in how many of the three fields unit `n` and its record differ, or -1 if the unit names no record. */
  const differences = (queue: QueueFiles, n: number): number => {
    const unit = queue.unit(n);
    if (unit === undefined || !cursor.at(unit.physicalOffset) || record.totalSize !== unit.size) return -1;
    const same = [
      // If two topics have shared a folder, the unit is at fault and not the record.
      foldName(rules, cursor.topic) === foldName(rules, queue.topic),
      record.queueId === queue.queueId,
      record.queueOffset === unit.queueOffset,
    ];
    return same.filter((isSame) => !isSame).length;
  };
  for (const queue of queues) {
    if (isLightQueue(queue.topic)) continue;
    for (const offset of suspects) {
      const n = queue.firstFrom(offset);
      const unit = queue.unit(n);
      if (unit?.physicalOffset !== offset || differences(queue, n) <= 0) continue;
      const says = `${JSON.stringify(cursor.topic)} queue ${record.queueId} offset ${record.queueOffset}`;
      // If its neighbours are wrong too, the queue's file is at fault.
      const neighbours = [differences(queue, n - 1), differences(queue, n + 1)];
      if (Math.max(...neighbours) !== 0) continue;
      found.set(
        offset,
        `it says ${says}, but was stored as ${queue.topic} queue ${queue.queueId} offset ${unit.queueOffset}`,
      );
    }
  }
  return found;
}
