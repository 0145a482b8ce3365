// Compares two copies of the same queues, unit by unit.

import { countOf } from '../../common/index.ts';
import { CQ_UNIT_BYTES, isLightQueue, queueName, unitDifference } from '../../store/index.ts';
import type { Fault } from './fault.ts';
import type { QueueFiles } from './queue-files.ts';
import { KIND_NAMES, type SavedQueues } from './saved-queues.ts';

const LONG_BLOCK_UNITS = 2048;
const SHORT_BLOCK_UNITS = 32;

export function byName(queues: Iterable<QueueFiles>): Map<string, QueueFiles> {
  return new Map(Array.from(queues, (queue) => [queueName(queue), queue]));
}

/** Yields the queue offsets in [from, to) at which two plain queues differ. */
export function* differences(
  { bytes: a }: QueueFiles,
  { bytes: b }: QueueFiles,
  from: number,
  to: number,
): Generator<{ ordinal: number; field: 'record' | 'tagsCode' }> {
  const long = to - from > LONG_BLOCK_UNITS ? [a, b] : [];
  for (const bytes of long) bytes.widen(LONG_BLOCK_UNITS * CQ_UNIT_BYTES);
  for (let offset = from; offset < to; offset++) {
    const aAt = a.at(offset * CQ_UNIT_BYTES, CQ_UNIT_BYTES);
    const bAt = b.at(offset * CQ_UNIT_BYTES, CQ_UNIT_BYTES);
    const field = unitDifference(a.view, aAt, b.view, bAt);
    if (field !== undefined) yield { ordinal: offset, field };
  }
  for (const bytes of long) bytes.widen(SHORT_BLOCK_UNITS * CQ_UNIT_BYTES);
}

/**
 * In a store that writes its queues both to files and to RocksDB, checks the second copy against the main one. The main
 * copy must be intact.
 */
export function checkSecondKind(
  saved: SavedQueues,
  logStart: number,
  isClean: boolean,
): { faults: Fault[]; notes: string[] } {
  const kind = saved.kinds.find((one) => one !== saved.main);
  if (kind === undefined) return { faults: [], notes: [] };
  const name = KIND_NAMES[kind];
  const mainName = KIND_NAMES[saved.main];
  if (saved.isLeftover(kind)) return { faults: [], notes: [`the queues in ${name} are no longer used`] };
  const queues = [...saved.ofKind(saved.main)];
  if (!isClean || queues.some(({ physicalEnd }) => physicalEnd > saved.reachOf(kind))) {
    return { faults: [], notes: [`the queues in ${name} were not compared: they are behind, or no longer used`] };
  }
  const copies = byName(saved.ofKind(kind));
  const faults: Fault[] = [];
  let partial = 0;
  for (const queue of queues) {
    const copy = copies.get(queueName(queue));
    const [first, copyFirst = 0] = [queue.firstFrom(logStart), copy?.firstFrom(logStart)];
    if ((copyFirst > first || (copy?.end ?? 0) !== queue.end) && !isLightQueue(queue.topic)) partial++;
    if (copy === undefined) continue;
    const [found] = differences(queue, copy, Math.max(first, copyFirst), Math.min(queue.end, copy.end));
    if (found === undefined) continue;
    const reason = `it has another ${found.field} than the unit in ${mainName}`;
    faults.push({ of: 'queue', ...copy.bytes.place(found.ordinal * CQ_UNIT_BYTES), reason });
  }
  return { faults, notes: partial > 0 ? [`the copy in ${name} is not complete for ${countOf(partial, 'queue')}`] : [] };
}
