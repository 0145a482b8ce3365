// Takes the copies of waiting jobs out of the timer, with RocketMQ's delete order, so that a Java broker heeds it too.
//
// An order deletes every message with its id in its slot. Another group may have failed the same message in the same
// second, and must keep its retry. So all records with that id and slot are looked up, and those that are not meant move
// to the next slot first. From the look-up on, the timer takes no further retry with that id into the slot.

import { CRC_PROPERTY_NAME, PropertyName, type StoredMessage } from '../../../message/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import { copyOf, type InternalMessage } from '../../base/internal-put.ts';
import { messageAt } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { orderOf } from '../../produce/send/recall-message.ts';
import { deleteKey, slotOf } from '../../produce/timer/timer-put.ts';
import { type CopiedJob, originOf } from './job-scan.ts';
import { Left } from './job-tally.ts';

export type TimerContext = Pick<BrokerContext, 'clock' | 'config' | 'store' | 'storeHost' | 'timer'>;

/** A producer that fills one object many times gives all its messages one id. */
const MAX_RECORDS = 2000;

/** The records of one message's rounds through the timer differ in these properties. */
const OF_A_ROUND: ReadonlySet<string> = new Set([
  PropertyName.TIMER_ENQUEUE_MS,
  PropertyName.TIMER_DEQUEUE_MS,
  PropertyName.TIMER_ROLL_TIMES,
  PropertyName.WAIT,
  CRC_PROPERTY_NAME,
]);

/** What a delete order names. */
export interface Recall {
  readonly slotMs: number;
  readonly key: string;
}

export function recallOf({ config, timer }: TimerContext, { copy, queue }: CopiedJob): Recall {
  return { slotMs: slotOf(copy.dueMs, timer.precisionMs), key: deleteKey(config, queue.topic, copy.msgId!) };
}

/** Returns each message that the order for a job would delete, or why they are not known. */
export async function recalledRecords(context: TimerContext, job: CopiedJob): Promise<StoredMessage[] | string> {
  const { config, store } = context;
  const { key, slotMs } = recallOf(context, job);
  const positions: number[] = [];
  try {
    for await (const position of store.keyCandidates(TIMER_TOPIC, job.copy.msgId!)) {
      if (positions.push(position) > MAX_RECORDS) return Left.NO_ID;
    }
  } catch {
    return Left.NO_INDEX;
  }
  // The timer stores a message again for each round. Only the newest of those records is kept here.
  const messages = new Map<string, StoredMessage>();
  for (const position of positions.sort((a, b) => a - b)) {
    const record = await messageAt(store, position);
    if (record?.topic !== TIMER_TOPIC || Number(record.properties.get(PropertyName.TIMER_OUT_MS)) !== slotMs) continue;
    const { properties } = record;
    const realTopic = properties.get(PropertyName.REAL_TOPIC) ?? '';
    if (properties.has(PropertyName.TIMER_DEL_UNIQKEY)) continue;
    if (deleteKey(config, realTopic, properties.get(PropertyName.UNIQ_KEY) ?? '') !== key) continue;
    if (record.physicalOffset >= store.deletedBelow(realTopic)) messages.set(identityOf(record), record);
  }
  return [...messages.values()];
}

function identityOf({ bodyCrc, bornTimestamp, properties, reconsumeTimes }: StoredMessage): string {
  const lasting = [...properties].filter(([name]) => !OF_A_ROUND.has(name)).map((pair) => pair.join('='));
  return JSON.stringify([bornTimestamp, bodyCrc, reconsumeTimes, ...lasting.sort()]);
}

/** Returns a record of the timer again, for the next slot in which its id is not recalled. */
export function inLaterSlot({ timer }: TimerContext, record: StoredMessage, { key, slotMs }: Recall): InternalMessage {
  const later = copyOf(record);
  const laterMs = timer.openSlotFor(slotMs + timer.precisionMs, key);
  const deliverMs = Number(record.properties.get(PropertyName.TIMER_DELIVER_MS));
  later.properties.set(PropertyName.TIMER_OUT_MS, String(laterMs));
  if (deliverMs > 0) later.properties.set(PropertyName.TIMER_DELIVER_MS, String(deliverMs + laterMs - slotMs));
  return later;
}

export function deleteOrder(context: TimerContext, job: CopiedJob): InternalMessage {
  const { config, storeHost } = context;
  const { key, slotMs } = recallOf(context, job);
  const { copy, queue } = job;
  const handle = {
    topic: queue.topic,
    brokerName: config.brokerName,
    timestamp: `${slotMs + 1}`,
    messageId: copy.msgId!,
  };
  const order = orderOf(context, handle, key, slotMs, '', storeHost);
  // By this, a trace knows the order for one of the message.
  order.properties.set(PropertyName.RETRY_TOPIC, originOf(queue));
  return order;
}
