// Connects a delayed retry with the receipt handle that its consumer got for the reported failure.
//
// A push consumer reports a failure and asks for more time with the same request. So a job whose retry waits in the
// timer may still be running, and its consumer then acknowledges or changes it with that handle. No check point has the
// handle. Instead, the retry's timer id is computed from it, so any master finds the retry without a record of the pop.

import { createHash } from 'node:crypto';
import { setNewest } from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import { popRetryTopicV1, popRetryTopicV2 } from '../../../protocol/index.ts';
import type { TimerMessageService } from '../../produce/timer/timer-message-service.ts';
import { slotOf } from '../../produce/timer/timer-put.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { deliveryKey, type Receipt } from '../popped/tracker.ts';
import type { DelayedEntry } from './delayed-retries.ts';
import type { JobRebuild } from './job-rebuild.ts';
import { Step } from './job-table.ts';
import type { PopQueues } from './pop-queues.ts';
import { cancellationOfRetry, type RecallDependencies, recallOf, type WaitingRetry } from './retry-recall.ts';
import type { RevivePut } from './revive-put.ts';

export interface RetryHandleDependencies extends RecallDependencies, Pick<ConsumptionTables, 'topics'> {
  readonly queues: PopQueues;
  readonly rebuild: JobRebuild;
  readonly revive: RevivePut;
  readonly timer: TimerMessageService;
}

/** The pop time and the invisible time of a receipt handle. Their sum is the time at which the retry is due. */
export type RetryTerms = Pick<Receipt['handle'], 'invisibleTimeMs' | 'popTime'>;

/** A timer id has the length of a generated message id, since RocketMQ delivers a retry under its timer id. */
const TIMER_ID_CHARS = 32;
const MAX_REPLACED = 4096;

/** Returns the timer id for the retry of the message at `offset`, whose failure is answered with these terms. */
export function timerIdOf({ group, queueId, topic }: GroupQueue, offset: number, terms: RetryTerms): string {
  const text = `${group} ${topic} ${queueId} ${offset} ${terms.popTime} ${terms.popTime + terms.invisibleTimeMs}`;
  return createHash('sha256').update(text).digest('hex').slice(0, TIMER_ID_CHARS).toUpperCase();
}

export class RetryHandles {
  readonly #deps: RetryHandleDependencies;
  /** The terms of the newest retries, by the delivery and the old handle with which their consumers asked for them. */
  readonly #replaced = new Map<string, RetryTerms>();

  constructor(deps: RetryHandleDependencies) {
    this.#deps = deps;
  }

  /** Returns the delayed retry that a handle stands for, if a JobTable has it. */
  find(queue: GroupQueue, offset: number, terms: RetryTerms): DelayedEntry | undefined {
    const { queues, topics } = this.#deps;
    const { group } = queue;
    const timerId = timerIdOf(queue, offset, terms);
    for (const topic of this.#retryTopicsOf(queue)) {
      for (let queueId = 0; queueId < topics.select(topic)!.writeQueueNums; queueId++) {
        const retries = queues.find(topic, group, queueId)?.jobs.retries.withTimerId(timerId);
        const retry = retries?.find(({ dueMs }) => dueMs === terms.popTime + terms.invisibleTimeMs);
        if (retry !== undefined) return { queue: { group, topic, queueId }, retry };
      }
    }
    return undefined;
  }

  noteReplaced(old: Receipt, offset: number, terms: RetryTerms): void {
    setNewest(this.#replaced, deliveryKey(old, offset, old.handle.popTime), terms, MAX_REPLACED);
  }

  /** Returns the handle of the delayed retry that has replaced a receipt's handle, if that retry still waits. */
  follow(old: Receipt, offset: number): Receipt['handle'] | undefined {
    if (this.#replaced.size === 0) return undefined;
    const terms = this.#replaced.get(deliveryKey(old, offset, old.handle.popTime));
    if (terms === undefined || this.find(old, offset, terms) === undefined) return undefined;
    return { ...terms, startOffset: offset, reviveQueueId: old.handle.reviveQueueId };
  }

  /**
   * Returns whether a new retry must not get these terms, because a retry or a cancellation in the timer has their id.
   * Two deliveries of a message can fail in the same millisecond after a reset.
   */
  isTaken(queue: GroupQueue, offset: number, terms: RetryTerms): boolean {
    if (this.find(queue, offset, terms) !== undefined) return true;
    return this.#possibleRetries(queue, offset, terms).some((waiting) => {
      const { key, slotMs } = recallOf(this.#deps, waiting);
      return this.#deps.timer.isRecalled(slotMs, key);
    });
  }

  /**
   * Cancels the delayed retry that a handle stands for. The result is `cancelled` if a JobTable had the retry, and
   * `refused` if the log refuses the cancellation. Otherwise the handle may still belong to a check point.
   */
  cancel(receipt: Receipt, offset: number): 'cancelled' | 'refused' | undefined {
    const { queues, rebuild, timer } = this.#deps;
    const entry = this.find(receipt, offset, receipt.handle);
    if (entry === undefined) {
      // While the tables are incomplete, the retry is cancelled in case it exists. No other record has its id.
      const possible = rebuild.knows(receipt.group) ? [] : this.#possibleRetries(receipt, offset, receipt.handle);
      return possible.every((waiting) => this.#append(waiting)) ? undefined : 'refused';
    }
    // The timer has begun to deliver the retry, so the request comes too late.
    if (!timer.mayRecall(recallOf(this.#deps, entry).slotMs)) return undefined;
    if (!this.#append(entry)) return 'refused';
    const { group, queueId, topic } = entry.queue;
    queues.of(topic, group, queueId).jobs.changeRetry(Step.RECALL, entry.retry, undefined);
    return 'cancelled';
  }

  #append(waiting: WaitingRetry): boolean {
    const { queues, revive } = this.#deps;
    if (!revive.cancellation(cancellationOfRetry(this.#deps, waiting))) return false;
    queues.recalled(recallOf(this.#deps, waiting));
    return true;
  }

  #possibleRetries(queue: GroupQueue, offset: number, terms: RetryTerms): WaitingRetry[] {
    const slotMs = slotOf(terms.popTime + terms.invisibleTimeMs, this.#deps.timer.precisionMs);
    const retry = { slotMs, hasTimerId: true, recordId: timerIdOf(queue, offset, terms) };
    return this.#retryTopicsOf(queue).map((topic) => ({ queue: { group: queue.group, topic }, retry }));
  }

  /** The retry may have either form of name, because enableRetryTopicV2 may have changed since the failure. */
  #retryTopicsOf({ group, topic }: GroupQueue): string[] {
    const origin = normalTopicOf(topic, group);
    const names = [popRetryTopicV1(origin, group), popRetryTopicV2(origin, group)];
    return names.filter((name) => this.#deps.topics.has(name));
  }
}
