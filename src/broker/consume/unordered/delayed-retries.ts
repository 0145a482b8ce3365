// A popped message that has failed and must wait a long time is stored as a delayed retry: a new record of the message,
// which waits in the timer or at a delay level and then goes to the retry topic. Otherwise the message would keep its
// log file from being deleted for all that time. These functions convert such a record into the DelayedRetry that
// tracks it in a JobTable.

import { normalTopicOf, PropertyName, type StoredMessage } from '../../../message/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import type { ScheduleMessageService } from '../../produce/schedule/schedule-message-service.ts';
import type { TimerMessageService } from '../../produce/timer/timer-message-service.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { keyBitsOf, selectableKeysOf, shownKeyOf } from '../popped/key-names.ts';
import { type DelayedRetry, Place } from './job.ts';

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
  readonly id: string;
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
  const timerId = failedPop === undefined ? undefined : uniqueKey;
  const sinceMs = failedPop?.sinceMs ?? record.storeTimestamp;
  const key = shownKeyOf(properties);
  const keyBits = keyBitsOf(selectableKeysOf(properties));
  const lastError = properties.get(PropertyName.LAST_ERROR);
  return {
    queue: { group, topic, queueId: Number(properties.get(PropertyName.REAL_QID)) },
    // During a long wait the timer stores the record again, at a new queue offset. So a retry in the timer is
    // identified by its offset only if it has no id. A producer can give one id to messages of different born times.
    id: level === 0 && uniqueKey ? tableIdOf(timerId ?? `${msgId} ${bornMs}`, dueMs) : `${level} ${queueOffset}`,
    retry: {
      place: Place.DELAYED,
      msgId,
      timerId,
      key,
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
 * Returns the id under which a JobTable tracks a retry in the timer. Its name alone is not enough: when RocketMQ or
 * release 0.9.0 stores the next retry of a message, that record inherits the timer id of the previous retry.
 */
export function tableIdOf(name: string, dueMs: number): string {
  return `${name} ${dueMs}`;
}

/**
 * Returns the id under which a delayed retry is stored in the timer. Cancellations and the index refer to the record by
 * this id.
 */
export function recordIdOf({ msgId, timerId }: Pick<DelayedRetry, 'msgId' | 'timerId'>): string | undefined {
  return timerId ?? msgId;
}

/**
 * Returns the delayed retry in `waiting` that is for the same attempt of the same message, or the last one if there are
 * several. A message without an id can't be recognized, so the result is undefined for it.
 */
export function sameAttemptIn(
  waiting: Iterable<DelayedRetry>,
  { bornTimestamp, properties, reconsumeTimes }: Pick<DelayedRecord, 'bornTimestamp' | 'properties' | 'reconsumeTimes'>,
): DelayedRetry | undefined {
  const id = properties.get(PropertyName.UNIQ_KEY);
  if (!id) return undefined;
  let last: DelayedRetry | undefined;
  for (const retry of waiting) {
    if (retry.bornMs === bornTimestamp && retry.failures === reconsumeTimes && retry.msgId === id) last = retry;
  }
  return last;
}

/**
 * Returns a function that tells whether a delayed retry has already been delivered to its retry topic, judging by the
 * progress of the timer or of the delay level.
 */
export function deliveredRetries({ schedule, timer }: DelayServices): (retry: DelayedRetry) => boolean {
  const { queueOffset: readTo = 0, readMs = 0 } = timer.position ?? {};
  return ({ dueMs, level, queueOffset }) =>
    level > 0 ? queueOffset < schedule.nextOffset(level) : queueOffset < readTo && dueMs <= readMs;
}
