// Scans the timer log for the units that still wait, and for the slots from which they were moved.

import { TimerUnit } from './timer-format.ts';
import type { TimerLog } from './timer-log.ts';

const MAX_PRECISION_MS = 1000;

/**
 * Returns the time before which all messages are delivered. That is the saved time, unless a message that was due
 * earlier waits in a later slot: because it was postponed, or because it arrived while its own slot was being
 * delivered.
 */
export function doneTime(log: TimerLog, end: number, savedMs: number): number {
  const postponed = new Map<number, number>();
  let doneMs = savedMs;
  const visit = (position: number, { delay, isPostponed, offset, slotTime }: TimerUnit): boolean => {
    if (position >= end) return false;
    if (isPostponed) postponed.set(offset, slotTime);
    else if (slotTime === savedMs && delay <= 0) doneMs = savedMs - MAX_PRECISION_MS;
    return true;
  };
  log.scan(log.first, visit, new TimerUnit(), () => {});
  return Math.min(doneMs, ...movesOf(log, postponed, savedMs).values());
}

/** Returns the position of the first unit whose slot is at `readMs` or later, or else `end`. */
export function firstUnitFrom(log: TimerLog, end: number, readMs: number): number {
  const visit = (position: number, { slotTime }: TimerUnit): boolean => position < end && slotTime < readMs;
  return Math.min(end, log.scan(log.first, visit, new TimerUnit()));
}

/**
 * The first unit of a postponed message names its original slot. The whole log is read only if such a message waits.
 */
export function movesOf(log: TimerLog, postponed: Map<number, number>, readMs: number): Map<number, number> {
  const moves = new Map<number, number>();
  for (const [offset, slotMs] of postponed) if (slotMs < readMs) postponed.delete(offset);
  const visit = (_position: number, { offset, slotTime }: TimerUnit): boolean => {
    const toMs = postponed.get(offset);
    if (toMs !== undefined) moves.set(toMs, Math.min(slotTime, moves.get(toMs) ?? slotTime));
    return true;
  };
  if (postponed.size > 0) log.scan(log.first, visit, new TimerUnit(), () => {});
  return moves;
}
