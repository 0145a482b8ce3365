// A slave that acts as master can't store check points. If no other master accepts its check points either, its pops
// are recorded only in memory, and the group's offset moves past a message only when it is acknowledged. A message
// whose invisible time is over is popped again from its own queue. So nothing is lost if the slave dies or the master
// returns: the group goes on at its first unacknowledged message.
//
// This is unlike RocketMQ, which hands the messages out and loses their check points.
//
// While no other master accepts check points, the slave keeps up to 10,000 unfinished popped messages of each queue in
// memory (`unstored-pops.ts`). It then refuses acknowledgements of messages that were popped from the old master.
// Without `enableRemoteEscape`, the slave may not send to other masters at all, so it also refuses every pop that needs
// a check point.

import type { Clock, Timer } from '../../../common/index.ts';
import type { PopCheckPoint } from '../../../message/index.ts';
import { type ChangeOutcome, type Handout, MessageState, OpenMessage } from '../popped/open-message.ts';
import type { Change, Receipt } from '../popped/tracker.ts';
import { Job, JobMessage, Place } from './job.ts';
import { Step } from './job-table.ts';
import { messagesOf } from './matcher.ts';
import type { PoppedRange, PopQueue } from './pop-queue.ts';
import type { PopQueues } from './pop-queues.ts';

/**
 * A queue with this many unacknowledged messages delivers no new messages. It only redelivers those whose invisible
 * time is over.
 */
export const MAX_UNACKNOWLEDGED = 10_000;
/** The time in ms between two checks for messages whose invisible time is over. */
const CHECK_INTERVAL_MS = 200;

/** The pop that first delivered a message. `left` counts the messages of that pop that are not acknowledged yet. */
interface FirstPop {
  readonly ck: PopCheckPoint;
  readonly range: PoppedRange;
  left: number;
}

/**
 * Tracks one message that was popped without a check point. Attempts are normally counted in the message's record in
 * the retry topic. This message is redelivered from its own queue instead, so this object counts its attempts in
 * memory.
 */
class UnstoredJob extends Job {
  readonly first: FirstPop;
  readonly #attempts: number;

  constructor(first: FirstPop, { attempts, dueMs, isLeased, lastError, offset, state }: OpenMessage, popTime: number) {
    const handle = { startOffset: offset, popTime, invisibleTimeMs: dueMs - popTime };
    const isFailed = state === MessageState.FAILED;
    const status = { isLease: isLeased, isFailed, suspend: state === MessageState.WAITING };
    super({ ...first.ck, ...handle, ...status, lastError: isFailed ? lastError : undefined }, 0, Place.QUEUE, 0);
    this.first = first;
    this.#attempts = attempts;
  }

  override get attempts(): number {
    return this.#attempts;
  }

  /**
   * Accepts the receipt handle of any delivery of this message by this broker, which is a slave that acts as master. An
   * older handle is rejected, because it comes from a master whose log may have had a different message at this offset.
   */
  override hasHandle({ popTime }: Receipt['handle']): boolean {
    return popTime >= Math.min(this.first.ck.popTime, this.popTime);
  }
}

export class UnstoredPops {
  readonly #clock: Clock;
  readonly #queues: PopQueues;
  readonly #wake: (queue: PopQueue) => void;
  /**
   * The queues with messages that were popped without a check point. The value is a lower bound for when the first of
   * those messages becomes visible again.
   */
  readonly #dueMs = new Map<PopQueue, number>();
  #timer: Timer | undefined;

  /** `wake` is called with each queue that has a message whose invisible time is over. */
  constructor(clock: Clock, queues: PopQueues, wake: (queue: PopQueue) => void) {
    this.#clock = clock;
    this.#queues = queues;
    this.#wake = wake;
  }

  get isUsed(): boolean {
    return this.#dueMs.size > 0;
  }

  /** Records a pop in memory. Returns false if its queue has too many unacknowledged messages. */
  add(ck: PopCheckPoint, queue: PopQueue, next: number, handout: Handout): boolean {
    if (queue.jobs.unstored >= MAX_UNACKNOWLEDGED) return false;
    const first = { ck, range: this.#queues.add(queue, ck.startOffset, next, -1), left: ck.num };
    for (const offset of messagesOf(ck)) this.#deliver(queue, first, undefined, new OpenMessage(offset), handout);
    this.#timer ??= this.#clock.every(CHECK_INTERVAL_MS, () => this.#check());
    return true;
  }

  /** Returns the first run of consecutive messages in a queue whose invisible time is over. */
  due(queue: PopQueue): { offset: number; count: number } | undefined {
    if (queue.jobs.unstored === 0) return undefined;
    const now = this.#clock.now();
    if (now < this.#dueMs.get(queue)!) return undefined;
    const isDue = (offset: number): boolean => (jobAt(queue, offset)?.dueMs ?? now + 1) <= now;
    for (const offset of queue.jobs.offsets()) {
      let count = 0;
      while (isDue(offset + count)) count++;
      if (count > 0) return { offset, count };
    }
    return undefined;
  }

  /** Makes a message invisible again when it is redelivered. Returns the number of its earlier attempts. */
  poppedAgain(queue: PopQueue, offset: number, handout: Handout): number {
    const job = jobAt(queue, offset);
    if (job !== undefined) this.#deliver(queue, job.first, job, new JobMessage(job, offset), handout);
    return job?.attempts ?? 0;
  }

  /**
   * Changes the invisible time of a message, and gives it a new pop time. Returns undefined if this class does not
   * track the message.
   */
  change(queue: PopQueue, change: Change, popTime: number): ChangeOutcome | undefined {
    const { handle, invisibleTimeMs, offset, reason } = change;
    const job = jobAt(queue, offset);
    if (job === undefined) return undefined;
    const message = new JobMessage(job, offset);
    const outcome = job.hasHandle(handle) ? message.change(reason, popTime + invisibleTimeMs) : 'stale';
    if (outcome === 'stale') return outcome;
    const changed = new UnstoredJob(job.first, message, popTime).continues(job);
    changed.answers(handle);
    this.#enter(queue, job, changed);
    return outcome;
  }

  /**
   * Acknowledges messages. `handle` is omitted when the broker itself finishes them. Returns false if this class tracks
   * none of the messages.
   */
  acknowledge(queue: PopQueue, offsets: readonly number[], handle?: Receipt['handle']): boolean {
    let isKept = false;
    for (const offset of offsets) {
      const job = jobAt(queue, offset);
      isKept ||= job !== undefined;
      if (job === undefined || (handle !== undefined && !job.hasHandle(handle))) continue;
      queue.jobs.change(Step.ACKNOWLEDGE, offset, job, undefined);
      if (--job.first.left === 0) job.first.range.logEnd = 0;
    }
    if (isKept) queue.advance();
    return isKept;
  }

  /** Forgets all pops. Nothing is lost, since the groups' offsets have not moved past the unacknowledged messages. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const queue of this.#dueMs.keys()) queue.forgetUnstored();
    this.#dueMs.clear();
  }

  #deliver(queue: PopQueue, first: FirstPop, old: Job | undefined, message: OpenMessage, handout: Handout): void {
    message.deliver(handout);
    const job = new UnstoredJob(first, message, handout.popTime);
    job.holder = handout.holder;
    this.#enter(queue, old, job);
  }

  #enter(queue: PopQueue, old: Job | undefined, job: Job): void {
    queue.jobs.change(old === undefined ? Step.POP : Step.CHANGE_UNSTORED, job.offset, old, job);
    this.#dueMs.set(queue, Math.min(job.dueMs, this.#dueMs.get(queue) ?? job.dueMs));
  }

  #check(): void {
    const now = this.#clock.now();
    for (const [queue, dueMs] of this.#dueMs) {
      if (queue.jobs.unstored === 0) this.#dueMs.delete(queue);
      else if (dueMs <= now) this.#dueMs.set(queue, firstDueMs(queue));
      if (this.due(queue) !== undefined) this.#wake(queue);
    }
    if (this.#dueMs.size === 0) this.stop();
  }
}

function jobAt({ jobs }: PopQueue, offset: number): UnstoredJob | undefined {
  return jobs.unstored === 0 ? undefined : jobs.all(offset).find((job) => job instanceof UnstoredJob);
}

function firstDueMs(queue: PopQueue): number {
  let dueMs = Number.POSITIVE_INFINITY;
  for (const offset of queue.jobs.offsets()) dueMs = Math.min(dueMs, jobAt(queue, offset)?.dueMs ?? dueMs);
  return dueMs;
}
