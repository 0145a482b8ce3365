// Knows where store times step back in the log: a clock was set back, or a master with an earlier clock took over. A
// binary search by time, which is all that RocketMQ does, skips messages there. So the log is divided into stretches in
// which the times rise, and a search looks at each stretch by itself.
//
//   time   ╱      ╱        ╱
//         ╱     ╱│       ╱
//       ╱│    ╱  │     ╱          Nearly every log is one stretch.
//      ╱ │  ╱    │   ╱
//   ─────┴───────┴──────── log
//
// The number of stretches is limited. Beyond the limit, a step back in time begins no new stretch. It is recorded as
// the `slack` of the present stretch instead, and a search allows for that much disorder there.
//
// A Java broker does not note these steps. In a part of the log that Java wrote, the background pass of self-repair
// finds them. Until then, that part is searched as in RocketMQ, and the broker logs one warning. If that part has at
// most 32 MiB, or the background pass is off, the first search starts a scan for the steps, and waits up to 1.5 s for
// it. The scan stays within the budget for reads from disk.

/**
 * A step back of up to a second begins a new stretch only while there are few stretches. There can be very many such
 * steps, because a Java broker with DLedger reads the clock before it locks the log.
 */
const SMALL_STEP_MS = 1000;
const MAX_STRETCHES_FOR_SMALL_STEPS = 64;
const MAX_STRETCHES = 256;

/** A part of the log. It ends where the next one starts. */
export interface Stretch {
  /** The physical offset of its first record. */
  start: number;
  /** No record in it has a store time outside of these two. */
  oldest: number;
  newest: number;
  /** No record in it is older than an earlier one by more than this many milliseconds. */
  slack: number;
}

/** The form in `gantry/queue-bounds.json`. It covers the records that begin from the physical offset `from` to `to`. */
export interface SavedTimeOrder {
  from: number;
  to: number;
  stretches: Array<[start: number, oldest: number, newest: number, slack: number]>;
}

export class TimeOrder {
  /**
   * The records from this physical offset on are known. The order of older ones has not been examined yet
   * (time-survey.ts).
   */
  from = 0;
  /** The physical offset of the last record that is known. */
  #to = -1;
  #stretches: Stretch[] = [];
  /** The last stretch, or undefined if the next record starts a new one. */
  #open: Stretch | undefined;

  constructor(saved?: SavedTimeOrder) {
    if (saved === undefined) return;
    this.from = saved.from;
    this.#to = saved.to;
    this.#stretches = saved.stretches.map(([start, oldest, newest, slack]) => ({ start, oldest, newest, slack }));
    // If the last stretch has slack, new records begin a new stretch, unless the limit is reached. So the slack goes
    // away when the records of the old stretch expire.
    const last = this.#stretches.at(-1);
    if (last?.slack === 0 || this.#stretches.length >= MAX_STRETCHES) this.#open = last;
  }

  get saved(): SavedTimeOrder {
    const stretches = this.#stretches.map(({ start, oldest, newest, slack }) => [start, oldest, newest, slack]);
    return { from: this.from, to: this.#to, stretches } as SavedTimeOrder;
  }

  /** Call this for each record, in the order of the log. Records that are known already are ignored. */
  note(physicalOffset: number, time: number): void {
    if (physicalOffset <= this.#to) return;
    this.#to = physicalOffset;
    const open = this.#open;
    if (open !== undefined && time >= open.newest) open.newest = time;
    else this.#append({ start: physicalOffset, oldest: time, newest: time, slack: 0 });
  }

  #append(next: Stretch): void {
    const open = this.#open;
    const step = open === undefined ? 0 : open.newest - next.oldest;
    const limit = step > SMALL_STEP_MS ? MAX_STRETCHES : MAX_STRETCHES_FOR_SMALL_STEPS;
    if (open === undefined || (step > 0 && this.#stretches.length < limit)) {
      this.#stretches.push(next);
      this.#open = next;
      return;
    }
    open.slack = Math.max(open.slack, next.slack, step);
    open.oldest = Math.min(open.oldest, next.oldest);
    open.newest = Math.max(open.newest, next.newest);
  }

  /** Forgets everything. The next records that are noted are those from `offset` on. */
  beginAt(offset: number): void {
    this.from = offset;
    this.#to = offset - 1;
    this.#stretches = [];
    this.#open = undefined;
  }

  /** Adds what is known of the records that come right before `from`. */
  prepend(older: TimeOrder): void {
    const newer = this.#stretches;
    this.from = older.from;
    this.#stretches = older.#stretches;
    this.#open = older.#open;
    for (const stretch of newer) this.#append(stretch);
  }

  /** Called when the log is truncated at `end`. */
  truncate(end: number): void {
    this.from = Math.min(this.from, end);
    if (this.#to < end) return;
    this.#to = end - 1;
    this.#stretches = this.#stretches.filter(({ start }) => start < end);
    this.#open = this.#stretches.at(-1);
  }

  /** Forgets the stretches that end at or below `minimum`, where the log begins now. */
  dropBelow(minimum: number): void {
    while (this.#stretches.length > 1 && this.#stretches[1]!.start <= minimum) this.#stretches.shift();
  }

  /**
   * Returns the stretches of a log that begins at `minimum`. The part that is not known is treated as one stretch, with
   * rising times.
   */
  stretches(minimum: number): Stretch[] {
    this.dropBelow(minimum);
    const known = this.#stretches.map((stretch) => ({ ...stretch }));
    if (this.from <= minimum && known.length > 0) return known;
    return [{ start: minimum, oldest: 0, newest: Number.POSITIVE_INFINITY, slack: 0 }, ...known];
  }

  /** No known record is older than an earlier one by more than this many milliseconds. */
  get longestStep(): number {
    let newest = 0;
    let longest = 0;
    for (const stretch of this.#stretches) {
      longest = Math.max(longest, stretch.slack, newest - stretch.oldest);
      newest = Math.max(newest, stretch.newest);
    }
    return longest;
  }
}
