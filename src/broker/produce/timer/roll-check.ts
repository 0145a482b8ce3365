// Limits the timer progress that a slave adopts from its master: `run` checks the slots that the master has passed, and
// `limit` returns the first that the slave may not skip yet.
//
// This keeps a slave from dropping a timed message that its master has not rolled yet. A message that is due beyond
// the wheel's range waits in an intermediate slot, and is then "rolled": stored again for another round.
//
// A slave skips each slot that its master has passed. That is safe for a message in the slot of its due time, but not
// for a message in an intermediate slot. The master may use a later intermediate slot, if it runs Java or an earlier
// release, or has another timerRollWindowSlot. So a slave skips an intermediate slot only after it has received the
// rolled record of every message in that slot. Until then, a failover repeats the deliveries since that slot.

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

/**
 * A slave that is applying its master's timer progress waits at most this long for the check that it may skip the same
 * slots of the timer wheel. After that, the check continues in the background.
 */
const WAIT_MS = 50;
/**
 * A message that is due beyond the timer wheel's range is stored again ("rolled") at a time that follows from its store
 * time. The master usually does that within this many ticks of that time.
 */
const NEAR_TICKS = 3;
const MAX_ROLLED = 100_000;

type Progress = Pick<PeerProgress, 'readMs' | 'queueOffset'>;

/**
 * Checks which slots of the timer wheel a slave may skip without losing a message. The results become invalid after a
 * truncation or a change of role, so the timer then creates a new instance.
 */
export class RollCheck {
  readonly #state: TimerState;
  readonly #slot = new TimerSlot();
  /**
   * The slots of the timer wheel that this slave has checked and may skip. The value is the position of the slot's last
   * entry in the timer log at the time of the check, which shows whether entries were added since.
   */
  readonly #checked = new Map<number, number>();
  readonly #rolled: RolledRecords;
  #master: Progress = { readMs: 0, queueOffset: 0 };
  /**
   * The running check of which slots of the timer wheel this slave may skip. The generator yields whenever it needs
   * more progress from the master.
   */
  #steps: AsyncGenerator<void> | undefined;
  #step: Promise<void> | undefined;
  #fetch: RecordFetch | undefined;

  constructor(state: TimerState) {
    this.#state = state;
    this.#rolled = new RolledRecords(state);
  }

  /**
   * Returns the time, at most `readMs`, before which the slave may skip all slots of the timer wheel without losing a
   * message.
   */
  limit(readMs: number): number {
    for (const slotMs of this.#checked.keys()) if (slotMs < this.#state.progress.readMs) this.#checked.delete(slotMs);
    return this.#unchecked(this.#state.progress.readMs, readMs) ?? readMs;
  }

  /**
   * Checks whether the slave may skip the slots of the timer wheel that the master has delivered. The promise never
   * rejects.
   */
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

  /**
   * Returns the first slot of the timer wheel in [fromMs, toMs) that a slave may not skip yet: it may hold messages
   * that are due later, and the slave has not verified that the master has stored those again.
   */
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
    let slotMs = this.#unchecked(state.progress.readMs, this.#master.readMs);
    for (; slotMs !== undefined && this.#isFollowing; slotMs = this.#unchecked(slotMs, this.#master.readMs)) {
      const { lastPos } = this.#slot;
      const rolls = (await dueUnits(state, slice, slotMs, () => {})).having(TimerMagic.ROLL);
      for (let i = 0; i < rolls.count;) {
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

  /**
   * Waits, by yielding, for a message that was due beyond the timer wheel's range, until the master has either stored
   * it again in the timer's queue or delivered it.
   */
  async *#untilRolled(message: TimerRecord, slotMs: number): AsyncGenerator<void> {
    const state = this.#state;
    const dueMs = state.tick(message.number(PropertyBytes.TIMER_OUT_MS));
    const isDone = () => dueMs < this.#master.readMs || this.#rolled.has(message);
    if (isDone()) return;
    const nearMs = NEAR_TICKS * state.precisionMs;
    const usualMs = rollSlot(dueMs, state.tick(message.storeTimestamp), state.slots.windowMs, state.precisionMs);
    const usual = await state.store.offsetInQueueByTime(TIMER_TOPIC, 0, usualMs - nearMs, 'LOWER');
    this.#rolled.cover(Math.max(usual, message.queueOffset));
    for (let isWide = false; !isDone();) {
      // The search for the message's newer record stops at the master's position in the timer's queue, because a record
      // beyond it may not be durable on this slave.
      if (this.#isFollowing && (await this.#rolled.readOn(this.#master.queueOffset, MAX_ROLLED))) continue;
      if (isWide) this.#warn(`the master has not rolled the message ${message.messageId} yet`);
      if (isWide || this.#master.readMs <= slotMs + nearMs) yield;
      else {
        // The master may have stored the message's newer record earlier than usual, so the search for that record is
        // widened to begin at the message itself.
        isWide = true;
        this.#rolled.cover(message.queueOffset);
      }
    }
  }

  get #isFollowing(): boolean {
    return this.#state.running && this.#state.progress.follows;
  }

  #warn(reason: string): void {
    const { warnings } = this.#state;
    const { readMs } = this.#state.progress;
    const text = `timer: a failover would repeat the timed messages since ${new Date(readMs).toISOString()}: ${reason}`;
    if (this.#isFollowing) warnings.warn('roll', text);
  }
}
