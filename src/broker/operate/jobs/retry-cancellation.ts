// Decides whether an operator can cancel a delayed retry in the timer.
//
// A cancellation deletes every record that has its id and is due in its timer slot. Each delayed retry has a unique id
// in the timer (src/message/timer-id.ts), so only that retry is deleted. Releases up to 0.9.0 stored a delayed retry
// under the id of its message, which another group's retry may share. Such a retry is cancelled only if the index shows
// that no other message would be deleted with it.

import { CRC_PROPERTY_NAME, PropertyName, type StoredMessage } from '../../../message/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import { messageAt } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { DelayedJob } from '../../consume/pending/job-list.ts';
import { recallOf } from '../../consume/unordered/retry-recall.ts';
import { deleteKey } from '../../produce/timer/timer-put.ts';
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

/**
 * Returns the reason why cancelling a delayed retry might also delete another message, or undefined if the cancellation
 * is safe.
 */
export async function whyNotAlone(context: TimerContext, job: DelayedJob): Promise<string | undefined> {
  if (job.retry.hasTimerId) return undefined;
  const { config, store } = context;
  const { key, slotMs } = recallOf(context, job);
  const positions = await store.keyCandidates(TIMER_TOPIC, job.retry.recordId!, MAX_RECORDS + 1).catch(() => undefined);
  if (positions === undefined) return Left.NO_INDEX;
  if (positions.length > MAX_RECORDS) return Left.SHARED_ID;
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
