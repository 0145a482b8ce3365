// Keeps a slave from dropping a timed message that its master has not rolled yet.
//
// A slave skips each slot that its master has passed. That is safe for a message in the slot of its due time, but not
// for one in an intermediate slot: the master's may be later, if Java or an earlier version has chosen it, or if
// timerRollWindowSlot differs. So a slave passes an intermediate slot only when its queue has the copy for the next
// round of each message there. Until then, a failover repeats the deliveries since that slot.

import { errorText, TimeSlice, within } from '../../../common/index.ts';
import { PropertyBytes } from '../../../message/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import { rollSlot, TimerMagic, TimerSlot } from '../../../store/index.ts';
import { dueUnits } from './due-units.ts';
import type { PeerProgress } from './peer-progress.ts';
import { RecordFetch } from './record-fetch.ts';
import { RolledRecords } from './rolled-records.ts';
import { TimerRecord } from './timer-record.ts';
import type { TimerState } from './timer-state.ts';

/** The adoption of the other state waits this long for a check, which then continues in the background. */
const WAIT_MS = 50;
/** The master's slot is usually within this many ticks of the one that follows from the store time. */
const NEAR_TICKS = 3;
const MAX_ROLLED = 100_000;

type Progress = Pick<PeerProgress, 'readMs' | 'queueOffset'>;

/** What it has found is void after a truncation or a change of role, so the timer then takes a new one. */
export class RollCheck {
  readonly #state: TimerState;
  readonly #slot = new TimerSlot();
  /** The slots that may be passed, each with the position of its last unit at the time of the check. */
  readonly #checked = new Map<number, number>();
  readonly #rolled: RolledRecords;
  #master: Progress = { readMs: 0, queueOffset: 0 };
  /** The check in progress. It yields whenever it must wait for the master. */
  #steps: AsyncGenerator<void> | undefined;
  #step: Promise<void> | undefined;
  #fetch: RecordFetch | undefined;

  constructor(state: TimerState) {
    this.#state = state;
    this.#rolled = new RolledRecords(state);
  }

  /** Returns the time, at most `readMs`, before which the slave may skip all slots. */
  limit(readMs: number): number {
    for (const slotMs of this.#checked.keys()) if (slotMs < this.#state.readMs) this.#checked.delete(slotMs);
    return this.#unchecked(this.#state.readMs, readMs) ?? readMs;
  }

  /** Checks the slots that the master has passed. It never rejects. */
  async run(master: Progress): Promise<void> {
    this.#master = master;
    if (this.#step !== undefined || this.limit(master.readMs) === master.readMs) return;
    this.#step = this.#takeStep();
    await within(this.#state.clock, WAIT_MS, this.#step, undefined);
  }

  async #takeStep(): Promise<void> {
    this.#steps ??= this.#checkSlots();
    const { done } = await this.#steps.next().catch((error: unknown) => {
      this.#warn(errorText(error));
      return { done: true };
    });
    if (done) this.#steps = undefined;
    this.#step = undefined;
  }

  /** Returns the first slot in [fromMs, toMs) that needs a check. */
  #unchecked(fromMs: number, toMs: number): number | undefined {
    const { wheel, slots, precisionMs } = this.#state;
    for (let at = wheel.next(fromMs, toMs); at >= 0; at = wheel.next(at + precisionMs, toMs)) {
      wheel.read(at, this.#slot);
      if (this.#slot.firstPos < slots.rollsEnd && this.#checked.get(at) !== this.#slot.lastPos) return at;
    }
    return undefined;
  }

  async *#checkSlots(): AsyncGenerator<void> {
    const state = this.#state;
    const message = new TimerRecord();
    const slice = new TimeSlice(state.clock);
    let slotMs = this.#unchecked(state.readMs, this.#master.readMs);
    for (; slotMs !== undefined && this.#isFollowing; slotMs = this.#unchecked(slotMs, this.#master.readMs)) {
      const { lastPos } = this.#slot;
      const rolls = (await dueUnits(state, slice, slotMs, () => {})).having(TimerMagic.ROLL);
      for (let i = 0; i < rolls.count; ) {
        this.#fetch ??= new RecordFetch(state.store, state.clock);
        const batch = await this.#fetch.read(rolls, i);
        for (let k = 0; k < batch.length; k++, i++) {
          const missing = batch.open(k, message);
          if (missing?.isLater) return this.#warn(missing.reason);
          if (missing === undefined) yield* this.#untilRolled(message, slotMs);
        }
        if (slice.step(batch.length)) await slice.next();
      }
      this.#checked.set(slotMs, lastPos);
      if (slice.step()) await slice.next();
    }
  }

  /** Ends when the master has stored the message again, or has delivered it. */
  async *#untilRolled(message: TimerRecord, slotMs: number): AsyncGenerator<void> {
    const state = this.#state;
    const dueMs = state.tick(message.number(PropertyBytes.TIMER_OUT_MS));
    const isDone = () => dueMs < this.#master.readMs || this.#rolled.has(message);
    if (isDone()) return;
    const nearMs = NEAR_TICKS * state.precisionMs;
    const usualMs = rollSlot(dueMs, state.tick(message.storeTimestamp), state.slots.windowMs, state.precisionMs);
    const usual = await state.store.offsetInQueueByTime(TIMER_TOPIC, 0, usualMs - nearMs, 'LOWER');
    this.#rolled.cover(Math.max(usual, message.queueOffset));
    for (let isWide = false; !isDone(); ) {
      // A copy beyond the master's position may not be durable here.
      if (this.#isFollowing && (await this.#rolled.readOn(this.#master.queueOffset, MAX_ROLLED))) continue;
      if (isWide) this.#warn(`the master has not rolled the message ${message.messageId} yet`);
      if (isWide || this.#master.readMs <= slotMs + nearMs) yield;
      else {
        // The master's slot may have been earlier than usual.
        isWide = true;
        this.#rolled.cover(message.queueOffset);
      }
    }
  }

  get #isFollowing(): boolean {
    return this.#state.running && this.#state.follows;
  }

  #warn(reason: string): void {
    const { readMs, warnings } = this.#state;
    const text = `timer: a failover would repeat the timed messages since ${new Date(readMs).toISOString()}: ${reason}`;
    if (this.#isFollowing) warnings.warn('roll', text);
  }
}
