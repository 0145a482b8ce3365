// How far one group has popped one queue. There are three positions, in this order:
//
//   may be saved        committed           next to pop
//        │  check points   │  check points     │
//        │  not synced     │  not stored       │  not popped yet
//
// A pop moves the third position. The committed offset, which everybody else sees, follows when the pop's check point
// is in the log. (With the merge buffer it also follows when all messages are acknowledged.) Pops are committed in
// their order. consumerOffset.json gets an offset only after the check point is synced. So after a power failure, each
// message is popped again or comes back through its check point.
//
// RocketMQ has this in PopBufferMergeService and QueueLockManager, which save offsets without checking what is synced.

import type { ConsumerOffsetManager, GroupOffsets } from '../../state/offset/consumer-offset-manager.ts';
import { ReadLock } from '../popped/read-lock.ts';
import { Place } from './job.ts';
import { type JobTable, Step } from './job-table.ts';

/**
 * Each time this many more pops of a queue are waiting for their offsets to be committed, the finished pops among them
 * are merged to save memory (`#joinFinished`).
 */
const MANY_WAITING = 1024;

/**
 * The range of offsets that one pop has read. It is remembered until the pop's check point is synced, because only then
 * may an offset beyond it be saved to disk.
 */
export interface PoppedRange {
  /** The group's offset before this pop, assuming that earlier pops are committed. */
  readonly start: number;
  readonly next: number;
  /** The end of the check point in the log; 0 if none is needed, -1 if it isn't stored yet. */
  logEnd: number;
  /**
   * Used for a pop that is held in memory (enablePopBufferMerge). If some of its messages have got a stored record of
   * their own, such as a new check point or a retry, this is where the last such record ends in the log. Otherwise it
   * is 0.
   */
  successorsEnd: number;
}

export class PopQueue extends ReadLock {
  readonly topic: string;
  readonly group: string;
  readonly queueId: number;
  /**
   * The popped, unfinished messages of this queue. They survive a reset of the group's offset, because their check
   * points do too.
   */
  readonly jobs: JobTable;
  /**
   * `newestDoneSinceMs` is the latest delivery time among the acknowledged messages. `lastDoneMs` is the time of the
   * last acknowledgement.
   */
  newestDoneSinceMs = 0;
  lastDoneMs = 0;
  /** The wall-clock time in ms of the last pop. */
  usedMs = 0;
  /**
   * When a consumer of the topic last reported that all its handlers were busy. This is recorded only in queue 0, for
   * the whole topic.
   */
  busyMs = 0;
  /**
   * The start offset and the pop time of the last check point. The next check point must differ in one of them, or an
   * acknowledgement could not tell the two apart.
   */
  lastStart = -1;
  lastPopTime = -1;
  /**
   * Whether the group got its first offset in this queue from the current master. If so, it can have no pops from a
   * former master.
   */
  isNew = false;
  /** The physical offset of the last message that was popped. */
  lastPosition = -1;
  /**
   * The offset of the last message that a pop's filter has rejected, and for which the consumers with other filters
   * were woken.
   */
  offeredOffset = -1;
  /**
   * A retry in this queue that lies before this physical offset may follow an attempt that crashed its consumer. Each
   * later one follows a failure that its consumer has reported. Nothing is known of the retries that are older than
   * this object, or than this broker's role as master.
   */
  suspectBelow: number = Number.POSITIVE_INFINITY;
  /**
   * This number rises when earlier knowledge about the queue becomes invalid: its topic or group was deleted, or its
   * offset was reset.
   */
  #generation = 0;
  readonly #positions: ConsumerOffsetManager;
  #offsets: GroupOffsets | undefined;
  /**
   * The offset ranges of the pops whose check points are not known to be synced, oldest first. The group's committed
   * offset has passed the first `#committed` of them.
   */
  #ranges: PoppedRange[] = [];
  #committed = 0;

  constructor(topic: string, group: string, queueId: number, positions: ConsumerOffsetManager, jobs: JobTable) {
    super();
    this.topic = topic;
    this.group = group;
    this.queueId = queueId;
    this.#positions = positions;
    this.jobs = jobs;
  }

  /**
   * A pop that waits for the disk compares this number before and after. If it has changed, what the pop has read is
   * out of date, and must not be delivered.
   */
  get generation(): number {
    if (this.#offsets?.removed === true) this.clear();
    return this.#generation;
  }

  get #groupOffsets(): GroupOffsets {
    const known = this.#offsets;
    if (known !== undefined && !known.removed) return known;
    // The topic or group was deleted, so earlier pops are forgotten.
    if (known !== undefined) this.clear();
    this.#offsets = this.#positions.of(this.group, this.topic);
    return this.#offsets;
  }

  /**
   * Returns the number of pops whose check points are not known to be synced. The offset that is saved to disk must not
   * pass these pops.
   */
  get pending(): number {
    return this.#ranges.length;
  }

  /**
   * Returns the number of pops that the group's committed offset has not passed, because their check point, or that of
   * an earlier pop, is not stored yet.
   */
  get uncommitted(): number {
    return this.#ranges.length - this.#committed;
  }

  /**
   * Returns the offset at which the next pop begins, if that is ahead of the group's committed offset because a check
   * point is not stored yet. Otherwise returns -1. RocketMQ calls this getLatestOffset.
   */
  get latest(): number {
    return this.#offsets?.removed === true || this.uncommitted === 0 ? -1 : this.#ranges.at(-1)!.next;
  }

  /** Returns the group's offset, or -1 if it has none. Pending resets are not considered. */
  get committed(): number {
    return this.#groupOffsets.committed.get(this.queueId) ?? -1;
  }

  /** Returns whether an administrator has reset the offset and no pop has applied it yet. */
  get hasReset(): boolean {
    return this.#groupOffsets.resets?.has(this.queueId) ?? false;
  }

  commit(offset: number): void {
    this.#positions.commitTo(this.#groupOffsets, 'pop', this.queueId, offset);
  }

  /**
   * Records a pop from `start` to `next`. If its check point isn't stored yet (`logEnd` -1), `advance` must be called
   * later.
   */
  add(start: number, next: number, logEnd: number): PoppedRange {
    const offsets = this.#groupOffsets;
    const before = this.latest;
    const from = before < 0 ? (offsets.committed.get(this.queueId) ?? start) : before;
    const range = { start: from, next, logEnd, successorsEnd: 0 };
    if (this.uncommitted % MANY_WAITING === MANY_WAITING - 1) this.#joinFinished();
    this.#ranges.push(range);
    this.advance();
    return range;
  }

  /**
   * Joins neighbouring pops that need no check point into one range. They pile up after a pop whose check point is not
   * stored yet, so one slow message could otherwise fill the memory.
   */
  #joinFinished(): void {
    const joined = this.#ranges.slice(0, this.#committed + 1);
    for (const range of this.#ranges.slice(this.#committed + 1)) {
      const last = joined.at(-1)!;
      if (last.logEnd === 0 && range.logEnd === 0) joined[joined.length - 1] = { ...last, next: range.next };
      else joined.push(range);
    }
    this.#ranges = joined;
  }

  /** Moves the group's offset past all pops whose check points are stored. */
  advance(): void {
    const offsets = this.#groupOffsets;
    const ranges = this.#ranges;
    let at = this.#committed;
    while (at < ranges.length && ranges[at]!.logEnd >= 0) at++;
    if (at === this.#committed) return;
    if (offsets.unsaved === undefined) offsets.unsaved = new Map();
    if (!offsets.unsaved.has(this.queueId)) offsets.unsaved.set(this.queueId, ranges[this.#committed]!.start);
    this.#committed = at;
    this.#positions.commitTo(offsets, 'pop', this.queueId, ranges[at - 1]!.next);
  }

  /**
   * Called when the log is synced up to `flushed`. The group's offset that is saved to disk may now pass the pops whose
   * check points end at or before that position.
   */
  synced(flushed: number): void {
    const offsets = this.#groupOffsets;
    const ranges = this.#ranges;
    let done = 0;
    while (done < this.#committed && ranges[done]!.logEnd <= flushed) done++;
    if (done === 0) return;
    if (done === this.#committed) offsets.unsaved?.delete(this.queueId);
    else offsets.unsaved?.set(this.queueId, ranges[done - 1]!.next);
    ranges.splice(0, done);
    this.#committed -= done;
  }

  /**
   * Called after the log was truncated at `end`. Rewinds the queue to the first pop that has lost its check point, or
   * has lost a later record for one of its messages, such as a retry.
   */
  truncate(end: number): void {
    const offsets = this.#groupOffsets;
    const ranges = this.#ranges;
    const at = ranges.findIndex((range) => Math.max(range.logEnd, range.successorsEnd) > end);
    if (at < 0) return;
    const { start } = ranges[at]!;
    ranges.splice(at);
    // Some of these messages will never be acknowledged, and nobody knows which. Counting too few messages in flight is
    // safe, since that blocks no queue.
    this.jobs.forgetInFlight();
    if (at >= this.#committed) return;
    this.#committed = at;
    this.#positions.commitTo(offsets, 'pop', this.queueId, start);
    if (at === 0) offsets.unsaved?.delete(this.queueId);
  }

  /**
   * Forgets the popped messages that have no check point. The group's offset alone decides whether those messages are
   * delivered again.
   */
  forgetUnstored(): void {
    if (this.jobs.unstored > 0) this.jobs.endIf(Step.FORGET, ({ place }) => place === Place.QUEUE);
  }

  /** Forgets all pops, because the group continues at another offset. RocketMQ calls this clearOffsetQueue. */
  clear(): void {
    this.#offsets?.unsaved?.delete(this.queueId);
    this.#offsets = undefined;
    this.#ranges = [];
    this.#committed = 0;
    this.#generation++;
    this.forgetUnstored();
  }
}
