// Cancels delayed retries in the timer. The cancellation is RocketMQ's own delete record (TIMER_DEL_UNIQKEY), so a Java
// broker honours it too.
//
// A cancellation deletes every record that has its id and is due in its timer slot. Each delayed retry has a unique id
// in the timer (src/message/timer-id.ts), so only that retry is deleted. Releases up to 0.9.0 stored a delayed retry
// under the id of its message, which another group's retry may share. Such a retry is cancelled only if the index shows
// that no other message would be deleted with it.

import { CRC_PROPERTY_NAME, PropertyName, type StoredMessage } from '../../../message/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import type { InternalMessage } from '../../base/internal-put.ts';
import { messageAt } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { DelayedJob } from '../../consume/pending/job-list.ts';
import { recordIdOf } from '../../consume/unordered/delayed-retries.ts';
import { cancellationOf } from '../../produce/send/recall-message.ts';
import { deleteKey, slotOf } from '../../produce/timer/timer-put.ts';
import { originOf } from './found-job.ts';
import { Left } from './job-tally.ts';

export type TimerContext = Pick<BrokerContext, 'clock' | 'config' | 'store' | 'storeHost' | 'timer'>;

/**
 * At most this many records with the same id are examined. There can be many, because a producer that reuses one
 * message object gives all its messages the same id.
 */
const MAX_RECORDS = 2000;

/**
 * The properties that change when the timer stores a long-waiting message again. They are ignored when deciding whether
 * two records are the same message.
 */
const OF_A_ROUND: ReadonlySet<string> = new Set([
  PropertyName.TIMER_ENQUEUE_MS,
  PropertyName.TIMER_DEQUEUE_MS,
  PropertyName.TIMER_ROLL_TIMES,
  PropertyName.WAIT,
  CRC_PROPERTY_NAME,
]);

/** The target of a cancellation: a slot of the timer wheel, and the key of the records to delete in that slot. */
export interface Recall {
  readonly slotMs: number;
  readonly key: string;
}

export function recallOf({ config, timer }: TimerContext, { retry, queue }: DelayedJob): Recall {
  return { slotMs: slotOf(retry.dueMs, timer.precisionMs), key: deleteKey(config, queue.topic, recordIdOf(retry)!) };
}

/**
 * Returns the reason why cancelling a delayed retry might also delete another message, or undefined if the cancellation
 * is safe.
 */
export async function whyNotAlone(context: TimerContext, job: DelayedJob): Promise<string | undefined> {
  if (job.retry.timerId !== undefined) return undefined;
  const { config, store } = context;
  const { key, slotMs } = recallOf(context, job);
  const positions: number[] = [];
  try {
    for await (const position of store.keyCandidates(TIMER_TOPIC, job.retry.msgId!, 'U')) {
      if (positions.push(position) > MAX_RECORDS) return Left.SHARED_ID;
    }
  } catch {
    return Left.NO_INDEX;
  }
  const messages = new Set<string>();
  for (const position of positions) {
    const record = await messageAt(store, position);
    if (record?.topic !== TIMER_TOPIC || Number(record.properties.get(PropertyName.TIMER_OUT_MS)) !== slotMs) continue;
    const { properties } = record;
    const realTopic = properties.get(PropertyName.REAL_TOPIC) ?? '';
    if (properties.has(PropertyName.TIMER_DEL_UNIQKEY)) continue;
    if (deleteKey(config, realTopic, properties.get(PropertyName.UNIQ_KEY) ?? '') !== key) continue;
    if (record.physicalOffset >= store.deletedBelow(realTopic)) messages.add(identityOf(record));
  }
  if (messages.size === 0) return Left.NO_INDEX;
  return messages.size > 1 ? Left.SHARED_ID : undefined;
}

function identityOf({ bodyCrc, bornTimestamp, properties, reconsumeTimes }: StoredMessage): string {
  const lasting = [...properties].filter(([name]) => !OF_A_ROUND.has(name)).map((pair) => pair.join('='));
  return JSON.stringify([bornTimestamp, bodyCrc, reconsumeTimes, ...lasting.sort()]);
}

export function cancellationOfRetry(context: TimerContext, job: DelayedJob): InternalMessage {
  const { config, storeHost } = context;
  const { key, slotMs } = recallOf(context, job);
  const { retry, queue } = job;
  const handle = {
    topic: queue.topic,
    brokerName: config.brokerName,
    timestamp: `${slotMs + 1}`,
    messageId: recordIdOf(retry)!,
  };
  const cancellation = cancellationOf(context, handle, key, slotMs, '', storeHost);
  // These properties let `gantry trace` find the cancellation by the message's id, and tell the trace to which topic
  // the message was sent.
  cancellation.properties.set(PropertyName.RETRY_TOPIC, originOf(queue));
  if (retry.msgId !== undefined && retry.timerId !== undefined) {
    cancellation.properties.set(PropertyName.KEYS, retry.msgId).set(PropertyName.REAL_UNIQ_KEY, retry.msgId);
  }
  return cancellation;
}
