// The part of the account that an operator's commands use: it lists single jobs, and ends or hastens them. The caller
// stores what takes over from a job before it ends that job here.

import { POP_ORDER_REVIVE_QUEUE } from '../../../message/index.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { Leases } from '../popped/leases.ts';
import type { Receipt, Unfinished } from '../popped/tracker.ts';
import { type DelayServices, deliveredRetries } from '../unordered/delayed-retries.ts';
import type { DelayedRetry, Job } from '../unordered/job.ts';
import { Step } from '../unordered/job-table.ts';
import type { Durability, JobTracker } from '../unordered/job-tracker.ts';
import type { PopQueues } from '../unordered/pop-queues.ts';

export interface InterventionDependencies extends Pick<ConsumptionTables, 'offsets'>, DelayServices {
  readonly jobs: JobTracker;
  readonly leases: Leases;
  readonly queues: PopQueues;
}

export class Interventions {
  readonly #deps: InterventionDependencies;

  constructor(deps: InterventionDependencies) {
    this.#deps = deps;
  }

  /** Returns every queue in which a group may have jobs, some of them twice. */
  queuesOf(group: string): GroupQueue[] {
    const { offsets, queues } = this.#deps;
    const withOffsets = offsets
      .topicsOf(group)
      .flatMap((topic) => Array.from(offsets.find(group, topic)!.committed.keys(), (queueId) => ({ topic, queueId })));
    return [...withOffsets, ...queues.ofGroup(group)].map(({ queueId, topic }) => ({ group, topic, queueId }));
  }

  /** Yields the queues that have jobs without order, of one group or of all. */
  *queuesWithJobs(group?: string): Generator<GroupQueue> {
    const { queues } = this.#deps;
    for (const queue of group === undefined ? queues.all() : queues.ofGroup(group))
      if (!queue.jobs.isEmpty) yield queue;
  }

  /** A new master protects an overdue lease, since its consumer could not renew it. */
  isRunning(job: Unfinished, nowMs: number): boolean {
    return job.isHeld(nowMs) || (job.isLeased && this.#deps.leases.protects(job.popTime));
  }

  /** Lists the messages that were popped without order. It builds no list, unlike `PendingMessages.outstanding`. */
  offsetsIn(queue: GroupQueue): Iterable<number> {
    return this.#tableOf(queue)?.offsets() ?? [];
  }

  /** A message has several entries if it was popped again after a reset or a crash. */
  jobsAt(queue: GroupQueue, offset: number): Job[] {
    return this.#tableOf(queue)?.all(offset) ?? [];
  }

  /** Ends a job without order, for which the last record of the log has taken over. */
  end(
    { group, queueId, topic }: GroupQueue,
    offset: number,
    job: Job,
    onRefusal: (reason: string) => void,
  ): Durability {
    return this.#deps.jobs.endByRecord({ group, topic, queueId, handle: job.handle }, offset, onRefusal);
  }

  /** Yields the copies that still wait for a queue of a retry topic, with their ids. */
  *delayedRetriesIn(queue: GroupQueue): Generator<[string, DelayedRetry]> {
    const isDelivered = deliveredRetries(this.#deps);
    for (const entry of this.#tableOf(queue)?.delayedRetries() ?? []) if (!isDelivered(entry[1])) yield entry;
  }

  hasDelayedRetry(queue: GroupQueue, id: string): boolean {
    return this.#tableOf(queue)?.delayedRetries().has(id) ?? false;
  }

  /** Notes that a copy is recalled from the timer. */
  endDelayedRetry(queue: GroupQueue, id: string): void {
    const jobs = this.#tableOf(queue);
    const retry = jobs?.delayedRetries().get(id);
    if (retry !== undefined) jobs!.change(Step.RECALL, id, retry, undefined);
  }

  /** Whether a pop has taken a message of a topic for the group at or after a time. */
  hasPoppedSince(group: string, topic: string, timeMs: number): boolean {
    return this.#deps.queues.ofGroup(group).some((queue) => queue.topic === topic && queue.usedMs >= timeMs);
  }

  #tableOf({ group, queueId, topic }: GroupQueue) {
    return this.#deps.queues.find(topic, group, queueId)?.jobs;
  }
}

/** Returns the receipt of an ordered delivery, for a change that the broker makes on its own behalf. */
export function orderedReceipt({ group, queueId, topic }: GroupQueue, offset: number, popTime: number): Receipt {
  const handle = { popTime, invisibleTimeMs: 0, reviveQueueId: POP_ORDER_REVIVE_QUEUE, startOffset: offset };
  return { group, topic, queueId, handle };
}
