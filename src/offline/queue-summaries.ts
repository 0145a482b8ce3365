// Sums the sizes of each queue's records from its units. A running broker keeps the newest units in memory, and so does
// one that has crashed. Their records are read from the end of the log.

import { sumBy } from '../common/index.ts';
import { isCounted, SysFlag, toMessage } from '../message/index.ts';
import { BATCH_UNIT_BYTES, CQ_UNIT_BYTES } from '../store/index.ts';
import { hiddenEnds } from './consumer-offsets.ts';
import { type KeptQueue, keptFrom, queueKey } from './kept-queues.ts';
import { offsetsTaken } from './message-json.ts';
import type { Progress, StoreDirectory } from './store-directory.ts';
import { LogCursor } from './verify/index.ts';

export interface QueueSummary {
  readonly topic: string;
  readonly queueId: number;
  minOffset: number;
  maxOffset: number;
  /** The size of the queue's records, in the log and in kept files. */
  bytes: number;
  /** The number of messages. It is below `maxOffset - minOffset` if kept files have only some of them. */
  messages: number;
}

const UNITS_PER_REPORT = 65_536;
const MIN_READ_UNITS = 32;
const MAX_READ_UNITS = 8192;

/** Leaves out the messages that a broker hides, because they are purged or have a newer copy. */
export function summarizeQueues(
  store: StoreDirectory,
  kept: ReadonlyMap<string, KeptQueue>,
  progress?: Progress,
): QueueSummary[] {
  const firstShown = hiddenEnds(store);
  const total = sumBy(store.queues, ({ end, first }) => end - first);
  let done = 0;
  const summaries = store.queues.map((queue): QueueSummary => {
    const { topic, queueId, maxOffset, end } = queue;
    const shown = firstShown(topic, queueId);
    const first = queue.find((unit) => unit.physicalOffset >= store.log.start && unit.queueOffset >= shown);
    let bytes = 0;
    const unitBytes = queue.isBatch ? BATCH_UNIT_BYTES : CQ_UNIT_BYTES;
    const isLong = end - first > MIN_READ_UNITS;
    if (isLong) queue.bytes.widen(Math.min(MAX_READ_UNITS, end - first) * unitBytes);
    for (let n = first; n < end; n++) {
      if (++done % UNITS_PER_REPORT === 0) progress?.(done * CQ_UNIT_BYTES, total * CQ_UNIT_BYTES);
      bytes += queue.unit(n)?.size ?? 0;
    }
    // A store may have many thousands of queues.
    if (isLong) queue.bytes.widen(MIN_READ_UNITS * unitBytes);
    return { topic, queueId, minOffset: queue.unit(first)?.queueOffset ?? maxOffset, maxOffset, bytes, messages: 0 };
  });
  if (!store.marks.isClean && store.savedQueues.isReadable) addUnlisted(store, summaries, firstShown);
  for (const summary of summaries) {
    const queue = kept.get(queueKey(summary));
    summary.messages = summary.maxOffset - summary.minOffset + keptFrom(queue, 0);
    summary.minOffset = queue?.runs[0]?.[0] ?? summary.minOffset;
    summary.bytes += queue?.bytes ?? 0;
  }
  return summaries;
}

/** Adds the records behind the checkpoint that their queues' files lack. */
function addUnlisted(
  store: StoreDirectory,
  summaries: QueueSummary[],
  firstShown: ReturnType<typeof hiddenEnds>,
): void {
  const { log, marks } = store;
  const byName = new Map(summaries.map((one) => [`${one.queueId} ${one.topic}`, one]));
  const { logicsMsgTimestamp, logicsPhysicalOffset } = marks.checkpoint;
  // RocketMQ 4 notes only the time.
  const listedTo = logicsPhysicalOffset || (logicsMsgTimestamp > 0 ? store.offsetAt(logicsMsgTimestamp) : 0);
  const cursor = new LogCursor(log, Math.max(log.start, listedTo));
  while (cursor.next()) {
    const { topic, record } = cursor;
    const { physicalOffset, queueId, queueOffset, sysFlag, totalSize } = record;
    if (!isCounted(sysFlag) || physicalOffset < marks.deleted.endOf(topic)) continue;
    const name = `${queueId} ${topic}`;
    const summary = byName.get(name) ?? {
      topic,
      queueId,
      minOffset: queueOffset,
      maxOffset: queueOffset,
      bytes: 0,
      messages: 0,
    };
    if (!byName.has(name)) summaries.push(byName.set(name, summary).get(name)!);
    if (queueOffset < summary.maxOffset) continue;
    summary.maxOffset =
      queueOffset + (sysFlag & SysFlag.INNER_BATCH ? offsetsTaken(toMessage(cursor.bytes, record)) : 1);
    if (queueOffset < firstShown(topic, queueId)) summary.minOffset = summary.maxOffset;
    else summary.bytes += totalSize;
  }
}
