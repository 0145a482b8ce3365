// Reads and writes the files of the timer wheel, which the broker uses for timed messages.
//
// The engine does not use them.

export { EarlierProgress } from './earlier-progress.ts';
export { TimerCheckpoint } from './timer-checkpoint.ts';
export { TimerMagic, TimerUnit } from './timer-format.ts';
export { TimerLog } from './timer-log.ts';
export {
  checkTimerFiles,
  type IdleTimer,
  MAX_CLOCK_STEP_MS,
  type RecoveredTimer,
  readIdleTimer,
  recoverTimer,
} from './timer-recovery.ts';
export { TimerSlot, TimerWheel } from './timer-wheel.ts';
export { doneTime } from './waiting-units.ts';
export { rollSlot, rollWindow } from './wheel-slot.ts';
