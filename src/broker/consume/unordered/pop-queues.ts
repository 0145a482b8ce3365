// Holds the pop state of all queues, by topic, group and queue. RocketMQ keeps this in the tables of
// PopBufferMergeService, PopInflightMessageCounter and QueueLockManager.

import {
  assert,
  type BaseDependencies,
  type Clock,
  type FailStop,
  InTurns,
  newList,
  newMap,
  ownText,
  type Timer,
} from '../../../common/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { OwnLog } from '../../base/own-log.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import type { FailingGroups } from '../../state/progress/failing-groups.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { JobBudget } from '../popped/job-budget.ts';
import { type DelayServices, deliveredRetries } from './delayed-retries.ts';
import { Place } from './job.ts';
import { isStored, JobTable, Step } from './job-table.ts';
import { type PoppedRange, PopQueue } from './pop-queue.ts';
import type { Recall } from './retry-recall.ts';

/** As in RocketMQ, the state of a queue is removed when no pop has used it for this long. */
const UNUSED_MS = 300_000;
/** The time between two searches for unused queues. */
const SWEEP_MS = 30_000;
/**
 * A popped message is forgotten once the revive service has passed its deadline by this much without handling it. Its
 * check point must then be corrupt, or on another broker.
 */
const STALE_MS = 10_000;
/**
 * Each time a queue's list of pops grows to a multiple of this length, the pops whose check points are synced are
 * removed from the list.
 */
const MANY_PENDING = 256;

export interface PopQueuesOptions extends BaseDependencies, ConsumptionTables, DelayServices {
  readonly failStop: FailStop;
  readonly store: MessageStore;
  readonly failing: FailingGroups;
  readonly jobBudget: JobBudget;
  /** Where check points are stored. */
  readonly log: OwnLog;
  /** Returns the number of unacknowledged messages in a queue that is popped in order. */
  readonly countOrdered: (queue: GroupQueue) => number;
}

export class PopQueues {
  /** The wall-clock time up to which the revive service has handled all pops whose invisible time has ended. */
  revivedToMs = 0;
  readonly budget: JobBudget;
  readonly #clock: Clock;
  readonly #log: OwnLog;
  readonly #options: PopQueuesOptions;
  readonly #topics = new Map<string, Map<string, PopQueue[]>>();
  /**
   * The queues with pops whose check points are not known to be synced. The offsets that are saved to disk must not
   * pass those pops.
   */
  readonly #pending = new Set<PopQueue>();
  readonly #upkeep: InTurns;
  #timer: Timer | undefined;

  constructor(options: PopQueuesOptions) {
    const { clock, store, offsets } = options;
    this.budget = options.jobBudget;
    this.#clock = clock;
    this.#upkeep = new InTurns(clock);
    this.#log = options.log;
    this.#options = options;
    offsets.beforeEachSave(() => this.#synced());
    store.watchLog({
      truncated: (end) => this.truncate(end),
      topicDeleted: (topic) => this.#forgetTopic(topic),
    });
  }

  start(): void {
    this.revivedToMs = 0;
    for (const queue of this.all()) queue.suspectBelow = this.#options.store.watermarks.wrote;
    this.#timer = this.#clock.every(SWEEP_MS, () => {
      if (!this.#upkeep.isBusy) this.#upkeep.run(this.#sweep());
    });
  }

  stop(): void {
    this.#timer?.cancel();
    this.#upkeep.stop();
    this.budget.releaseCancellations(Number.POSITIVE_INFINITY);
    // A slave that acts as master sends its check points to other brokers. Pops whose check points have not arrived
    // there are undone.
    if (this.#isActing) this.truncate(this.#safeEnd);
  }

  of(topic: string, group: string, queueId: number): PopQueue {
    const groups = this.#topics.getOrInsertComputed(topic, newMap);
    const queues = groups.getOrInsertComputed(group, newList);
    let queue = queues[queueId];
    if (queue === undefined) {
      queue = new PopQueue(
        topic,
        group,
        queueId,
        this.#options.offsets,
        new JobTable(this.budget, this.#options.failStop),
      );
      queue.suspectBelow = this.#options.store.watermarks.wrote;
      queues[queueId] = queue;
    }
    return queue;
  }

  find(topic: string, group: string, queueId: number): PopQueue | undefined {
    return this.#topics.get(topic)?.get(group)?.[queueId];
  }

  /**
   * Returns the offset at which the next pop begins, if that is ahead of the group's committed offset because a check
   * point is not stored yet. Otherwise returns -1. RocketMQ calls this getLatestOffset.
   */
  latestOffset(topic: string, group: string, queueId: number): number {
    return this.find(topic, group, queueId)?.latest ?? -1;
  }

  /**
   * Records that a pop has read the offsets from `start` up to `next`. `logEnd` is where its check point ends in the
   * log: 0 if none is needed, and -1 if it isn't stored yet.
   */
  add(queue: PopQueue, start: number, next: number, logEnd: number): PoppedRange {
    assert(next > start, 'a pop moves forward in its queue', this.#options.failStop);
    const range = queue.add(start, next, logEnd);
    this.#pending.add(queue);
    if (queue.pending % MANY_PENDING === 0) queue.synced(this.#safeEnd);
    return range;
  }

  /**
   * Returns the number of pops, in all queues, that their group's committed offset has not passed, because their check
   * point, or that of an earlier pop, is not stored yet.
   */
  get uncommitted(): number {
    return [...this.#pending].reduce((sum, queue) => sum + queue.uncommitted, 0);
  }

  /** Returns the number of messages that this master has delivered, and that are neither acknowledged nor revived. */
  inFlight(topic: string, group: string, queueId: number): number {
    const queue = this.find(topic, group, queueId);
    return queue === undefined ? 0 : queue.jobs.inFlight + this.#options.countOrdered(queue);
  }

  /** Whether a group has acknowledged a message in any queue of a topic since a time. */
  hasAcknowledged(topic: string, group: string, sinceMs: number): boolean {
    const queues = this.#topics.get(topic)?.get(group) ?? [];
    return queues.some((queue) => queue.lastDoneMs >= sinceMs);
  }

  ofGroup(group: string): PopQueue[] {
    return Array.from(this.#topics.values(), (groups) => groups.get(group) ?? []).flat();
  }

  ofTopic(topic: string): PopQueue[] {
    return [...(this.#topics.get(topic)?.values() ?? [])].flat();
  }

  /** Makes the stored cancellation of a delayed retry take effect in the timer, and counts the memory that this takes. */
  recalled({ key, slotMs }: Recall): void {
    const { timer } = this.#options;
    if (timer.mayRecall(slotMs) && !timer.isRecalled(slotMs, key)) this.budget.chargeCancellation(slotMs);
    timer.recalled(slotMs, ownText(key));
  }

  *all(): Generator<PopQueue> {
    for (const groups of this.#topics.values()) yield* [...groups.values()].flat();
  }

  // --- Maintenance

  get #isActing(): boolean {
    return this.#log.sink !== this.#options.store;
  }

  /**
   * Returns the offset in `#log` up to which check points can't be lost any more. On a slave that acts as master, that
   * is `committed`: a check point there has either reached another broker or failed, and is never kept for a second try
   * (role/escape.ts).
   */
  get #safeEnd(): number {
    return this.#isActing ? this.#log.watermarks.committed : this.#log.safeEnd;
  }

  /**
   * Lets the offsets that are saved to disk pass all pops whose check points are durable. Returns true if the check
   * points of other pops are not durable yet.
   */
  #synced(): boolean {
    const safeEnd = this.#safeEnd;
    for (const queue of this.#pending) {
      queue.synced(safeEnd);
      if (queue.pending === 0) this.#pending.delete(queue);
    }
    if (this.#pending.size > 0) this.#log.requestFlush();
    return this.#pending.size > 0;
  }

  /**
   * Forgets all pops, because another broker serves the groups from now on. If that broker may lack the check point of
   * a pop, the group's offset first goes back to where the pop began.
   */
  forget(): void {
    if (!this.#isActing) this.truncate(this.#log.keptEnd);
    for (const topic of this.#topics.keys()) this.#forgetTopic(topic);
  }

  forgetGroup(group: string): void {
    for (const groups of this.#topics.values()) {
      this.#forget(groups.get(group) ?? []);
      groups.delete(group);
    }
  }

  /** Undoes the pops whose check points lie beyond the log offset `end`, so that their messages are popped again. */
  truncate(end: number): void {
    for (const queue of this.#pending) queue.truncate(end);
    for (const { jobs } of this.all()) jobs.endIf(Step.FORGET, ({ logEnd }) => logEnd > end);
  }

  #forgetTopic(topic: string): void {
    for (const queues of this.#topics.get(topic)?.values() ?? []) this.#forget(queues);
    this.#topics.delete(topic);
  }

  #forget(queues: readonly PopQueue[]): void {
    for (const queue of queues) {
      // The array has gaps if only queues with high ids are popped.
      if (queue === undefined) continue;
      queue.clear();
      // PopBufferMerge still refers to this JobTable. The messages of its buffered pops are removed, so that it stores
      // no check points for them.
      queue.jobs.endIf(Step.FORGET, ({ place }) => place === Place.BUFFER);
      queue.jobs.leaveBudget();
      this.#pending.delete(queue);
    }
  }

  *#endOverdue({ jobs }: PopQueue): Generator<undefined, void> {
    if (jobs.isEmpty) return;
    jobs.endIf(Step.FORGET, (job) => isStored(job) && job.dueMs + STALE_MS < this.revivedToMs);
    for (const retry of jobs.retries.from(0, deliveredRetries(this.#options), true)) {
      jobs.changeRetry(Step.EXPIRE, retry, undefined);
      yield;
    }
    yield;
  }

  /** Removes queues that are no longer popped. */
  *#sweep(): Generator<undefined, void> {
    this.#synced();
    this.#options.failing.sweep();
    this.budget.releaseCancellations(this.#clock.now());
    const before = this.#clock.now() - UNUSED_MS;
    for (const [topic, groups] of this.#topics) {
      for (const [group, queues] of groups) {
        yield;
        for (const queue of queues) if (queue !== undefined) yield* this.#endOverdue(queue);
        // While this generator was paused, the queues may have been removed, and perhaps created again.
        if (groups.get(group) !== queues) continue;
        if (this.#options.topics.has(topic) && this.#options.groups.has(group)) {
          const isUsed = (queue: PopQueue): boolean =>
            queue !== undefined &&
            (queue.isLocked ||
              Math.max(queue.usedMs, queue.busyMs) > before ||
              !queue.jobs.isEmpty ||
              this.#options.countOrdered(queue) > 0 ||
              queue.pending > 0);
          if (queues.some(isUsed)) continue;
        }
        this.#forget(queues);
        groups.delete(group);
      }
      if (groups.size === 0 && this.#topics.get(topic) === groups) this.#topics.delete(topic);
    }
  }
}
