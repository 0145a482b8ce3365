// How far the timer has come, in its queue and in its wheel. The other parts read and move these positions here, and
// every time that the timer reports to others is derived here.
//
//    queue   ─────── read ───────┼─── unread ───┼───────►       wheel   ── delivered ──┼─ overdue ─┼─ not due ─►
//                           queueOffset     catchUpTo                               readMs      writeMs

import type { Clock } from '../../../common/index.ts';
import { MAX_CLOCK_STEP_MS, type RecoveredTimer } from '../../../store/index.ts';

/**
 * Why a message is moved to a later slot of the timer wheel: it can't be read now, it has arrived while its own slot is
 * being delivered, or it is not due and a slave can't store it again.
 */
export type Move = 'unreadable' | 'just arrived' | 'not due';

/** What the progress must know of the slots. */
interface Slots {
  readonly clock: Clock;
  readonly precisionMs: number;
  tick(timeMs: number): number;
  next(fromMs: number, toMs: number): number;
}

export class TimerProgress {
  /** True on a slave. It delivers nothing, so `readMs` moves only when it adopts its master's, in either direction. */
  follows = false;
  /** The offset of the next message to read from the timer's queue. Every earlier one is in a slot, or is delivered. */
  queueOffset: number;
  /**
   * Nothing is delivered, and `readMs` stands still, while `queueOffset` is below this. The unread part of the queue may
   * hold cancellations of due messages.
   */
  catchUpTo: number;
  /**
   * The start of the first slot that is not completely delivered. Every message of an earlier slot has been appended to
   * the log, or was moved to a later slot. Because of such moves, only `doneMs` may be reported to others.
   */
  readMs: number;
  /** The slot that is being delivered, or -1. While there is one, it takes no message and `advance` leaves `readMs`. */
  slotMs = -1;
  /** The start of the current tick. It never goes back, even if the clock does (`isClockBehind`). */
  writeMs: number;
  /** The log offset at which the record of the last delivered message ends. No save may cover more than is durable. */
  deliveredEnd = 0;
  /**
   * The slave that acted as master has delivered the messages before `queueOffset` that were due before `readMs`. This
   * master goes through their slots only to store the other messages again.
   */
  deliveredBySlave: { readonly queueOffset: number; readonly readMs: number } | undefined;

  readonly #slots: Slots;
  readonly #checkpoint: RecoveredTimer['checkpoint'];
  readonly #startMs: number;
  /** The keys are the slots to which messages were moved. Each value is the earliest slot that one of them came from. */
  readonly #moves: Map<number, number>;
  /** The last slot to which a message was moved that may have been due. A start does not know why messages were moved. */
  #dueMovedToMs: number;
  /** The last slot to which a message was moved that had been in an earlier slot. */
  #postponedToMs: number;
  /** The last slot to which this run has moved an unreadable message. */
  #unreadableToMs = -1;

  constructor(slots: Slots, recovered: RecoveredTimer, queueMax: number) {
    this.#slots = slots;
    this.#checkpoint = recovered.checkpoint;
    this.queueOffset = recovered.queueOffset;
    this.catchUpTo = queueMax;
    this.readMs = recovered.readMs;
    this.writeMs = slots.tick(slots.clock.now());
    this.#startMs = recovered.readMs;
    this.#moves = recovered.moves;
    this.#dueMovedToMs = this.#moves.keys().reduce((last, slotMs) => Math.max(last, slotMs), -1);
    this.#postponedToMs = this.#dueMovedToMs;
  }

  /** Returns whether the clock has been set back so far that the timer must be loaded again. */
  get isClockBehind(): boolean {
    return Math.max(this.readMs, this.writeMs) > this.#slots.clock.now() + MAX_CLOCK_STEP_MS;
  }

  /** Whether a message waits whose first slot is over. */
  get hasPostponed(): boolean {
    return this.#postponedToMs >= this.readMs;
  }

  /** Returns whether the messages that were in the timer's queue at startup are still being read. */
  get catchingUp(): boolean {
    return this.queueOffset < this.catchUpTo;
  }

  /** Returns the first slot whose delivery has not begun, so that messages can still be added to it. */
  get openFrom(): number {
    return this.slotMs >= 0 ? this.slotMs + this.#slots.precisionMs : this.readMs;
  }

  /** Updates `writeMs` to the current tick, and moves `readMs` past the slots that are over and empty. */
  advance(): void {
    const slots = this.#slots;
    this.writeMs = Math.max(this.writeMs, slots.tick(slots.clock.now()));
    if (this.slotMs >= 0 || this.catchingUp || this.follows) return;
    const next = slots.next(this.readMs, this.writeMs);
    this.readMs = next < 0 ? Math.max(this.readMs, this.writeMs) : next;
  }

  /** Notes that a message is moved from the slot that is being delivered to the later slot `toMs`. */
  noteMove(toMs: number, why: Move): void {
    if (why !== 'not due') this.#dueMovedToMs = Math.max(this.#dueMovedToMs, toMs);
    if (why === 'unreadable') this.#unreadableToMs = Math.max(this.#unreadableToMs, toMs);
    if (why !== 'just arrived') this.#postponedToMs = Math.max(this.#postponedToMs, toMs);
    const fromMs = why === 'just arrived' ? this.slotMs : this.#beforeMoves(this.slotMs);
    this.#moves.set(toMs, Math.min(fromMs, this.#moves.get(toMs) ?? fromMs));
    for (const slotMs of this.#moves.keys()) if (slotMs < this.#checkpoint.lastReadTimeMs) this.#moves.delete(slotMs);
  }

  /**
   * Returns a time such that all messages that were due before it are delivered. `basis` says what counts: a delivery
   * that is `appended` to the log, one that the checkpoint has `saved`, or those up to an earlier value of `readMs`.
   */
  doneMs(basis: 'appended' | 'saved' | number): number {
    return this.#beforeMoves(this.#readMsBy(basis));
  }

  /**
   * Returns the time since which a delivery is known to be late. Unlike `doneMs`, it ignores the messages that a slave
   * has moved because they were not due, even after a start as master.
   */
  lateSinceMs(): number {
    const doneMs = this.doneMs('appended');
    return this.#unreadableToMs < this.readMs ? this.readMs : doneMs;
  }

  /**
   * A slave that keeps long-delayed messages has a `doneMs` that stays before them. This returns the time before which
   * it has delivered all messages that were due, if that is later.
   */
  get pastKeptMs(): number | undefined {
    const readMs = this.#readMsBy(this.follows ? this.readMs : 'saved');
    const dueMs = this.#dueMovedToMs < readMs ? readMs : this.#beforeMoves(readMs);
    return dueMs > this.#beforeMoves(dueMs) ? dueMs : undefined;
  }

  #readMsBy(basis: 'appended' | 'saved' | number): number {
    if (typeof basis === 'number') return Math.min(basis, this.readMs);
    this.advance();
    if (basis === 'appended') return this.readMs;
    // An idle timer saves nothing, so the saved time may be old, or 0. It is advanced past the empty slots, because a
    // Java slave would otherwise step through every tick since then.
    const next = this.#slots.next(this.#checkpoint.lastReadTimeMs || this.#startMs, this.readMs);
    return next < 0 ? this.readMs : next;
  }

  /**
   * Slaves, retention and pops don't know that a message was moved to a later slot. So while such a message waits, a
   * reported time must not pass its original slot.
   */
  #beforeMoves(readMs: number): number {
    let timeMs = readMs;
    for (const [toMs, fromMs] of this.#moves) if (toMs >= readMs) timeMs = Math.min(timeMs, fromMs);
    return timeMs;
  }
}
