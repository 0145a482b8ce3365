// A popped message that has failed and must wait a long time is stored as a delayed retry: a new record of the message,
// which waits in the timer or at a delay level and then goes to the retry topic. Otherwise the message would keep its
// log file from being deleted for all that time. These functions convert such a record into the DelayedRetry that
// tracks it in a JobTable.

import { normalTopicOf, PropertyName, type StoredMessage } from '../../../message/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import type { ScheduleMessageService } from '../../produce/schedule/schedule-message-service.ts';
import type { TimerMessageService } from '../../produce/timer/timer-message-service.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { idHashOf, keyBitsOf, selectableKeysOf } from '../popped/key-names.ts';
import { type DelayedRetry, Place } from './job.ts';
import type { IsDelivered, RetryRows } from './retry-rows.ts';

export interface DelayServices {
  readonly schedule: ScheduleMessageService;
  readonly timer: TimerMessageService;
}

type DelayedRecord = Pick<
  StoredMessage,
  'bornTimestamp' | 'properties' | 'queueId' | 'queueOffset' | 'reconsumeTimes' | 'storeTimestamp' | 'topic'
>;

export interface DelayedEntry {
  readonly queue: GroupQueue;
  readonly retry: DelayedRetry;
}

/** Identifies the failed delivery for which a delayed retry was stored. `topic` may itself be a retry topic. */
export interface FailedPop extends Omit<GroupQueue, 'group'> {
  readonly offset: number;
  readonly sinceMs: number;
}

export function setFailedPop(properties: Map<string, string>, { offset, queueId, sinceMs, topic }: FailedPop): void {
  properties.set(PropertyName.FAILED_POP, `${sinceMs} ${topic} ${queueId} ${offset}`);
}

export function failedPopOf(properties: ReadonlyMap<string, string>): FailedPop | undefined {
  const [, sinceMs, topic, queueId, offset] =
    /^(\d+) (\S+) (\d+) (\d+)$/.exec(properties.get(PropertyName.FAILED_POP) ?? '') ?? [];
  return topic === undefined
    ? undefined
    : { sinceMs: Number(sinceMs), topic, queueId: Number(queueId), offset: Number(offset) };
}

/**
 * Builds the object with which a JobTable tracks a retry that waits in the timer or at a delay level. Returns undefined
 * if the record is not the delayed retry of a popped message.
 */
export function delayedEntryOf({ schedule }: DelayServices, record: DelayedRecord): DelayedEntry | undefined {
  const { bornTimestamp: bornMs, properties, queueOffset, reconsumeTimes: failures } = record;
  const topic = properties.get(PropertyName.REAL_TOPIC) ?? '';
  const group = properties.get(PropertyName.ORIGIN_GROUP);
  if (group === undefined || normalTopicOf(topic, group) === topic) return undefined;
  const level = record.topic === TIMER_TOPIC ? 0 : record.queueId + 1;
  const dueMs =
    level === 0
      ? Number(properties.get(PropertyName.TIMER_DELIVER_MS) ?? properties.get(PropertyName.TIMER_OUT_MS))
      : record.storeTimestamp + schedule.delayOf(level);
  const uniqueKey = properties.get(PropertyName.UNIQ_KEY);
  const msgId = properties.get(PropertyName.REAL_UNIQ_KEY) ?? uniqueKey;
  const failedPop = level === 0 ? failedPopOf(properties) : undefined;
  const hasTimerId = failedPop !== undefined && Boolean(uniqueKey);
  const sinceMs = failedPop?.sinceMs ?? record.storeTimestamp;
  const keyBits = keyBitsOf(selectableKeysOf(properties));
  const lastError = properties.get(PropertyName.LAST_ERROR);
  return {
    queue: { group, topic, queueId: Number(properties.get(PropertyName.REAL_QID)) },
    retry: {
      place: Place.DELAYED,
      recordId: level === 0 && uniqueKey ? (hasTimerId ? uniqueKey : msgId) : undefined,
      hasTimerId,
      idHash: msgId ? idHashOf(msgId) : 0,
      keyBits,
      failures,
      lastError,
      bornMs,
      sinceMs,
      dueMs,
      slotMs: level === 0 ? Number(properties.get(PropertyName.TIMER_OUT_MS)) : 0,
      level,
      queueOffset,
    },
  };
}

/**
 * Returns the delayed retry in `waiting` that is for the same attempt of the same message, or the last one if there are
 * several. A message without an id can't be recognized, so the result is undefined for it.
 */
export function sameAttemptIn(
  waiting: Pick<RetryRows, 'withIdHashes'>,
  { bornTimestamp, properties, reconsumeTimes }: Pick<DelayedRecord, 'bornTimestamp' | 'properties' | 'reconsumeTimes'>,
): DelayedRetry | undefined {
  const id = properties.get(PropertyName.UNIQ_KEY);
  if (!id) return undefined;
  const ofMessage = waiting.withIdHashes(new Set([idHashOf(id)]));
  return ofMessage.findLast(({ bornMs, failures }) => bornMs === bornTimestamp && failures === reconsumeTimes);
}

/**
 * Returns a function that tells whether a delayed retry has already been delivered to its retry topic, judging by the
 * progress of the timer or of the delay level.
 */
export function deliveredRetries({ schedule, timer }: DelayServices): IsDelivered {
  const { queueOffset: readTo = 0, readMs = 0 } = timer.position ?? {};
  return (level, queueOffset, dueMs) =>
    level > 0 ? queueOffset < schedule.nextOffset(level) : queueOffset < readTo && dueMs <= readMs;
}
