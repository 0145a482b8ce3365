// Finds the records of waiting timed messages by their place in the log, from the timer log and the rows in RocksDB. It
// reads no message, works in slices, and also serves a timer that is switched off.

import { type Clock, TimeSlice } from '../../../common/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import { type MessageStore, QueueUnits, type TimerUnit } from '../../../store/index.ts';
import type { CopyMark } from './copy-mark.ts';
import type { DeliveredTimers } from './timer-retention.ts';

/** `timeMs` is the record's slot in the wheel, or the due time of its row. Returns false to end the search. */
export type WaitingVisitor = (offset: number, size: number, timeMs: number, isRow: boolean) => boolean;

export class WaitingRecords {
  readonly #progress: DeliveredTimers;
  readonly #store: MessageStore;
  readonly #mark: CopyMark;
  readonly #clock: Clock;
  /** No unit of the timer log before `position` waits, as long as neither the progress nor the mark goes back. */
  #skipped = { position: 0, doneMs: 0, below: 0 };
  /** The row with the lowest offset. New rows have higher ones, so it stays the first for as long as it waits. */
  #firstRow: { offset: number; timeMs: number; id: string } | undefined;

  constructor(progress: DeliveredTimers, store: MessageStore, mark: CopyMark, clock: Clock) {
    this.#progress = progress;
    this.#store = store;
    this.#mark = mark;
    this.#clock = clock;
  }

  /** Returns the physical offset of the first record that the timer needs, or Infinity. @throws GantryError IO */
  async first(): Promise<number> {
    const below = Math.max(this.#mark.releasedBelow, this.#store.older.minimum);
    const unread = await this.firstUnread();
    return Math.min(unread, await this.#firstInWheel(below), await this.#firstInRows(below));
  }

  /** Returns the physical offset of the first record that the timer has not read yet, or Infinity. */
  async firstUnread(): Promise<number> {
    const store = this.#store;
    const offset = Math.max(this.#progress.queueOffset, store.minOffsetInQueue(TIMER_TOPIC, 0));
    if (offset >= store.maxOffsetInQueue(TIMER_TOPIC, 0)) return Infinity;
    const units = new QueueUnits();
    await store.cursor().units(TIMER_TOPIC, 0, offset, 1, units);
    return units.count === 1 ? units.positions[0]! : Infinity;
  }

  /** Visits the waiting records before the physical offset `end` that have no copy yet. @throws GantryError IO */
  async visitBefore(end: number, visit: WaitingVisitor): Promise<void> {
    const { doneMs } = this.#progress;
    const below = Math.max(this.#mark.below, this.#store.older.minimum);
    let goesOn = true;
    await this.#scanWheel(below, ({ offset, size, slotTime, isPostponed }) => {
      if (offset >= end) return false;
      // A postponed message holds `doneMs` back, so its first unit stands for it.
      if (offset >= below && slotTime >= doneMs && !isPostponed) goesOn = visit(offset, size, slotTime, false);
      return goesOn;
    });
    if (!goesOn) return;
    await this.#scanRows(
      (timeMs, offset, size) => offset < below || offset >= end || visit(offset, size, timeMs, true),
    );
  }

  async #firstInWheel(below: number): Promise<number> {
    const { doneMs } = this.#progress;
    let first = Infinity;
    const position = await this.#scanWheel(below, ({ offset, slotTime }) => {
      if (offset >= below && slotTime >= doneMs) first = offset;
      return first === Infinity;
    });
    this.#skipped = { position, doneMs, below };
    return first;
  }

  async #scanWheel(below: number, visit: (unit: TimerUnit) => boolean): Promise<number> {
    const { log, doneMs } = this.#progress;
    const skipped = this.#skipped;
    const from = doneMs >= skipped.doneMs && below >= skipped.below ? skipped.position : 0;
    try {
      return await log.scanOnInSlices(
        from,
        (_, unit) => visit(unit),
        new TimeSlice(this.#clock),
        () => {},
      );
    } finally {
      log.close();
    }
  }

  async #firstInRows(below: number): Promise<number> {
    const rows = this.#store.rows?.timer;
    const known = this.#firstRow;
    if (rows !== undefined && known !== undefined && known.offset >= below && known.timeMs >= (rows.doneMs ?? 0)) {
      if (rows.find(known.timeMs, known.id) === known.offset) return known.offset;
    }
    let first: { offset: number; timeMs: number; id: string } | undefined;
    await this.#scanRows((timeMs, offset, _size, key) => {
      const isFirst = offset >= below && offset < (first?.offset ?? Infinity);
      if (isFirst) first = { offset, timeMs, id: key.toString('utf8', 8) };
      return true;
    });
    this.#firstRow = first;
    return first?.offset ?? Infinity;
  }

  async #scanRows(visit: (timeMs: number, offset: number, size: number, key: Buffer) => boolean): Promise<void> {
    const rows = this.#store.rows?.timer;
    if (rows?.isUsed !== true) return;
    await rows.write();
    await rows.scan(rows.doneMs ?? 0, undefined, visit);
  }
}
