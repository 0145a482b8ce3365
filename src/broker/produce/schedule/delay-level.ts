// The working state of one delay level. A level reads its queue in runs of a few messages, and stores those that are
// due in their real topics. It doesn't wait for the disk after each run, so it has two positions in its queue:
//
//   delivered offset (DelayOffsets)               `offset`
//          │  run 1  │  run 2  │  run 3  │           │
//          └─ `runs`: stored, but may still be lost ─┴─ not read yet
//
// The delivered offset passes the runs in their order. If the store loses a run, `offset` goes back to its start.

import type { Timer } from '../../../common/index.ts';
import { GetResult, QueueUnits } from '../../../store/index.ts';
import type { DelayOffsets } from './delay-offsets.ts';

/** One run reads at most this many messages. */
export const RUN_MESSAGES = 32;

/** The deliveries of one run, until the delivered offset has passed them. */
export interface PendingRun {
  /** The queue offset after the run. */
  next: number;
  readonly count: number;
  /** Where the last of the deliveries ends in the log. */
  readonly end: number;
  /** Whether the deliveries are as durable as the flush mode promises. */
  done: boolean;
}

export class DelayLevel {
  readonly level: number;
  readonly delayMs: number;
  /** The next queue offset to read. */
  offset: number;
  timer: Timer | undefined;
  /** The wall-clock time in ms at which `timer` is due. */
  wakeMs = 0;
  /** True while a run is under way, or while the next run waits for its turn or for earlier deliveries. */
  busy = false;
  /** The oldest run comes first. */
  runs: PendingRun[] = [];
  /** The number of messages in the runs that are not done. */
  pending = 0;
  /** Is set while the level waits because `pending` is too high. It is the time at which the next run is due. */
  heldUntilMs: number | undefined;
  /** How often the store has refused the message at `offset`. */
  tries = 0;
  /** The number of messages to read in the next run: many while the level lags, one while it is on time. */
  readCount: number = RUN_MESSAGES;
  readonly result: GetResult = new GetResult();
  readonly units: QueueUnits = new QueueUnits();
  readonly #offsets: DelayOffsets;

  constructor(level: number, delayMs: number, offsets: DelayOffsets) {
    this.level = level;
    this.delayMs = delayMs;
    this.offset = offsets.of(level);
    this.#offsets = offsets;
  }

  /**
   * Continues reading at `next`, after a run that has stored `count` messages up to `end` in the log. Returns that run,
   * or undefined if it has stored nothing.
   */
  advance(next: number, count: number, end: number): PendingRun | undefined {
    this.offset = next;
    this.pending += count;
    if (count > 0) {
      const run: PendingRun = { next, count, end, done: false };
      this.runs.push(run);
      return run;
    }
    const last = this.runs.at(-1);
    if (last === undefined) this.#offsets.set(this.level, next);
    else last.next = next;
    return undefined;
  }

  /**
   * Moves the delivered offset past the oldest runs that are done. The log can't be truncated below `keptEnd` any more.
   */
  settle(keptEnd: number): void {
    const { runs } = this;
    while (runs[0]?.done && runs[0].end <= keptEnd) this.#offsets.set(this.level, runs.shift()!.next);
    // On a slave that acts as master, any number of finished runs may pile up after a run that no master accepts. They
    // are merged into one.
    while (runs[0]?.done && runs[1]?.done && runs[2]?.done) runs.splice(1, 1);
  }

  /** Goes back to the first run that is not done, so that its messages and all later ones are read again. */
  rewind(): void {
    this.runs.length = this.runs.findIndex((run) => !run.done);
    this.pending = 0;
    this.offset = this.runs.at(-1)?.next ?? this.#offsets.of(this.level);
  }
}
