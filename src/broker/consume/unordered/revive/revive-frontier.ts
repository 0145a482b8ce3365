// Finds the time up to which all acknowledgements are known. Only for pops that expired by that time is it certain
// which messages must come back. Acknowledgements go through the timer and are due when the pop's time is up. So all
// acknowledgements for a time are known once the timer has delivered every record that was both due and stored by that
// time.
//
//   at the time t, mark the end of the timer's queue ─► the timer has read up to the mark
//                                                       └─► it has delivered its slots up to t ─► `storedMs` = t
//
// This is unlike RocketMQ's PopReviveService, which estimates the time from due times with a margin of 2 s, or from a
// queue that stays empty for 3 s. A broker that was down for a while then revives messages that had been acknowledged.

import { TIMER_TOPIC } from '../../../../protocol/index.ts';
import type { ReviveDependencies } from './revive-dependencies.ts';

export class ReviveFrontier {
  readonly #deps: ReviveDependencies;
  /**
   * The time (ms since 1970) up to which the revive topic is complete: it has every check point and acknowledgement
   * that was both stored and due by then.
   */
  storedMs = 0;
  #mark: { readonly timeMs: number; readonly timerEnd: number; neededMs: number } | undefined;

  constructor(deps: ReviveDependencies) {
    this.#deps = deps;
  }

  reset(): void {
    this.storedMs = 0;
    this.#mark = undefined;
  }

  /**
   * Advances `storedMs`, the time up to which the timer has delivered all acknowledgements. A mark notes a time, and
   * where the timer's queue ended at that time. Once the timer has read up to that end and delivered everything due by
   * that time, `storedMs` moves there, and a new mark is set.
   */
  check(): void {
    const { clock, store, timer } = this.#deps;
    const { position } = timer;
    if (position === undefined) return;
    // The later of the wall clock and the timer's position is used, because the timer stays where it is if the clock is
    // set back a little. After a larger step the timer goes back too, and nothing is known about the times in between.
    const timeMs = Math.max(clock.now(), position.readMs);
    if (timeMs < Math.max(this.storedMs, this.#mark?.timeMs ?? 0)) this.reset();
    const mark = this.#mark;
    if (mark !== undefined) {
      const { precisionMs, queueOffset, readMs, slotMs } = position;
      if (mark.neededMs < 0 && queueOffset >= mark.timerEnd) {
        // A message for a slot of the timer wheel that is already being delivered goes into the next slot, so that slot
        // must be delivered too.
        const last = Math.max(
          Math.floor(mark.timeMs / precisionMs) * precisionMs,
          slotMs < 0 ? 0 : slotMs + precisionMs,
        );
        mark.neededMs = last + precisionMs;
      }
      if (mark.neededMs < 0 || readMs < mark.neededMs) return;
      this.storedMs = Math.max(this.storedMs, mark.timeMs);
    }
    // The end of the timer's queue must include the messages that are not dispatched yet.
    const timerEnd = store.maxOffsetInQueue(TIMER_TOPIC, 0, false);
    this.#mark = { timeMs, timerEnd, neededMs: -1 };
  }
}
