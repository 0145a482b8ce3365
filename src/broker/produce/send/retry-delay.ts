// Makes a retry wait for the time that its consumer has chosen. RocketMQ knows only delay levels here.

import type { Clock } from '../../../common/index.ts';
import { PropertyName } from '../../../message/index.ts';
import { applyDelayLevel, type Destination } from '../../base/internal-put.ts';
import type { ScheduleMessageService } from '../schedule/schedule-message-service.ts';
import type { TimerMessageService } from '../timer/timer-message-service.ts';
import type { TimerPutDependencies } from '../timer/timer-put.ts';
import { MAX_OWN_DELAY_MS, timerSlotOf, toTimerTopic } from '../timer/timer-put.ts';

export type RetryDelayContext = TimerPutDependencies & {
  readonly clock: Clock;
  readonly timer: TimerMessageService;
  readonly schedule: ScheduleMessageService;
};

/** An earlier wait has left these in the message, and they would decide the next one too. */
const OF_EARLIER_WAITS = [
  PropertyName.DELAY,
  PropertyName.TIMER_DELAY_SEC,
  PropertyName.TIMER_DELAY_MS,
  PropertyName.TIMER_DELIVER_MS,
  PropertyName.TIMER_OUT_MS,
  PropertyName.TIMER_ENQUEUE_MS,
  PropertyName.TIMER_DEQUEUE_MS,
  PropertyName.TIMER_ROLL_TIMES,
  PropertyName.REAL_UNIQ_KEY,
  PropertyName.TIMER_ID,
  PropertyName.FAILED_POP,
];

export function withoutEarlierWait<Retry extends Destination>(retry: Retry): Retry {
  for (const name of OF_EARLIER_WAITS) retry.properties.delete(name);
  return retry;
}

/**
 * Redirects a retry to the timer, or to a delay level of exactly that length. If the timer is off or refuses it, the
 * retry takes the shortest level that is long enough, or else the longest. timerMaxDelaySec limits only senders.
 * `isRecallable` prefers the timer to every level, since only the timer can give a message up. Returns the delay that
 * applies. In the timer, the delay counts from `now`.
 */
export function delayRetry(
  context: RetryDelayContext,
  retry: Destination,
  delayMs: number,
  isRecallable = false,
  now: number = context.clock.now(),
): number {
  const { schedule } = context;
  withoutEarlierWait(retry);
  if (delayMs <= 0) return delayMs;
  const levels = Array.from({ length: schedule.maxDelayLevel }, (_, at) => at + 1);
  levels.sort((a, b) => schedule.delayOf(a) - schedule.delayOf(b));
  const level = levels.find((one) => schedule.delayOf(one) >= delayMs) ?? levels.at(-1) ?? 0;
  const fitsLevel = !isRecallable && schedule.delayOf(level) === delayMs;
  const slot = fitsLevel ? undefined : timerSlotOf(context, now + delayMs, now, MAX_OWN_DELAY_MS);
  if (typeof slot === 'number') {
    retry.properties.set(PropertyName.TIMER_DELIVER_MS, String(now + delayMs));
    toTimerTopic(retry, slot);
    return delayMs;
  }
  retry.properties.set(PropertyName.DELAY, String(level));
  applyDelayLevel(retry, schedule.maxDelayLevel);
  return schedule.delayOf(level);
}
