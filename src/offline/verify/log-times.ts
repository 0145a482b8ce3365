// Searches by store time in the log of a store that is not open. It works even where the times step back
// (time-order.ts).

import type { FileSystem } from '../../io/index.ts';
import { Verify } from '../../message/index.ts';
import { type Stretch, TimeOrder } from '../../store/index.ts';
import { LogCursor } from './log-cursor.ts';
import type { LogFiles } from './log-files.ts';
import { readBounds, type SavedMarks } from './saved-marks.ts';

/** If no broker has saved the order of store times for a part of the log, that part is scanned, up to this length. */
const MAX_READ_BYTES = 256 * 1024 * 1024;

export class LogTimes {
  /** The number of bytes of the log in which the times are assumed to rise, because reading them would take long. */
  readonly assumedBytes: number;
  readonly #log: LogFiles;
  readonly #stretches: Stretch[];

  constructor(fs: FileSystem, root: string, log: LogFiles, marks: SavedMarks) {
    this.#log = log;
    const end = log.start + new LogCursor(log).total;
    const saved = readBounds(fs, root, marks).times;
    const isKnown = saved !== undefined && marks.flushed !== undefined && end - saved.to <= MAX_READ_BYTES;
    const order = new TimeOrder(isKnown ? saved : undefined);
    const tail = new LogCursor(log).seek((record) => record.physicalOffset > (isKnown ? saved.to : end));
    if (!isKnown) order.beginAt(tail);
    this.#read(order, tail, Number.POSITIVE_INFINITY);
    if (order.from > log.start && order.from - log.start <= MAX_READ_BYTES) {
      order.prepend(this.#read(new TimeOrder(), log.start, order.from));
    }
    this.assumedBytes = Math.max(0, order.from - log.start);
    this.#stretches = order.stretches(log.start);
  }

  /** No record before this physical offset was stored at `time` or later. */
  startOf(time: number): number {
    for (const [i, { newest, slack }] of this.#stretches.entries()) {
      const found = newest < time ? undefined : this.#firstIn(i, time - slack, time);
      if (found !== undefined) return found;
    }
    return this.#log.limit;
  }

  /** No record from this physical offset on was stored before `time`. */
  endOf(time: number): number {
    const i = this.#stretches.findLastIndex(({ oldest }) => oldest < time);
    if (i < 0) return this.#log.start;
    const late = time + this.#stretches[i]!.slack;
    return this.#firstIn(i, late, late) ?? this.#endOfStretch(i);
  }

  /**
   * Searches a stretch for the time `near`, and returns the first record from there on that has `time` or a later one.
   */
  #firstIn(i: number, near: number, time: number): number | undefined {
    const start = this.#stretches[i]!.start;
    const end = this.#endOfStretch(i);
    const cursor = new LogCursor(this.#log);
    const { record } = cursor;
    const isReached = (wanted: number): boolean => record.physicalOffset >= start && record.storeTimestamp >= wanted;
    cursor.seek(() => record.physicalOffset >= end || isReached(near));
    while (cursor.next() && record.physicalOffset < end) if (isReached(time)) return record.physicalOffset;
    return undefined;
  }

  #endOfStretch(i: number): number {
    return this.#stretches[i + 1]?.start ?? Number.POSITIVE_INFINITY;
  }

  #read(order: TimeOrder, from: number, to: number): TimeOrder {
    const cursor = new LogCursor(this.#log, from, { verify: Verify.STRUCTURE });
    const { record } = cursor;
    while (cursor.next() && record.physicalOffset < to) order.note(record.physicalOffset, record.storeTimestamp);
    return order;
  }
}
