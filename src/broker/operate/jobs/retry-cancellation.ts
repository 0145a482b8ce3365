// Takes the copies of waiting jobs out of the timer, with RocketMQ's delete order, so that a Java broker heeds it too.
//
// An order deletes every record with its id in its slot. A copy has an id of its own there (src/message/timer-id.ts), so
// the order deletes just that copy. Versions up to 0.9.0 have stored their copies under the id of the message, which the
// retry of another group may share. Such a copy is deleted only if the index shows that it is alone.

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

export function recallOf({ config, timer }: TimerContext, { retry, queue }: DelayedJob): Recall {
  return { slotMs: slotOf(retry.dueMs, timer.precisionMs), key: deleteKey(config, queue.topic, recordIdOf(retry)!) };
}

/** Returns why the delete order for a job could take another message along, or undefined if it takes only that job. */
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
  // These properties let a trace find the order by the id of its message, and tell to which topic that was sent.
  cancellation.properties.set(PropertyName.RETRY_TOPIC, originOf(queue));
  if (retry.msgId !== undefined && retry.timerId !== undefined) {
    cancellation.properties.set(PropertyName.KEYS, retry.msgId).set(PropertyName.REAL_UNIQ_KEY, retry.msgId);
  }
  return cancellation;
}
