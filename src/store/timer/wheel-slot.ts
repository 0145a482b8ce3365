// Says which slot of the wheel a message takes. RocketMQ does this in TimerMessageStore#doEnqueue.

import { BLANK_SLOTS, WHEEL_SLOTS_TOTAL } from './timer-wheel.ts';

/**
 * Returns how many ms ahead a message may be due and still go straight into its own slot. A later message is "rolled":
 * it waits in an intermediate slot, and is stored again from there. RocketMQ calls this timerRollWindowSlots.
 */
export function rollWindow(timerRollWindowSlot: number, precisionMs: number): number {
  const maxSlots = WHEEL_SLOTS_TOTAL - BLANK_SLOTS;
  return (timerRollWindowSlot > maxSlots || timerRollWindowSlot < 2 ? maxSlots : timerRollWindowSlot) * precisionMs;
}

/** Returns the intermediate slot for a message that is due beyond the window, or -1 if it can go to its own slot. */
export function rollSlot(dueMs: number, writeMs: number, windowMs: number, precisionMs: number): number {
  const beyond = dueMs - writeMs - windowMs;
  if (beyond < 0) return -1;
  const slots = windowMs / precisionMs;
  // If little time would remain after a full window, roll after half a window.
  const near = beyond < Math.floor(slots / 3) * precisionMs;
  return writeMs + (near ? Math.floor(slots / 2) * precisionMs : windowMs);
}
