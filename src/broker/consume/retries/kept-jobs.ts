// Keeps a popped message from expiring while it runs, or waits for its retry.
//
//   it runs, or waits briefly        retention leaves its file alone
//   it waits long, without order     at the failure, a copy goes through the timer to the retry topic
//                                    (unordered/delayed-retry-put.ts)
//   it waits in order                when its file is to go, a copy in the retry topic takes its place. That holds back
//                                    its key or queue (by-key/key-table.ts)
//
// So no job holds the log for weeks.

import { type BaseDependencies, errorText, RateLimitedWarning, sumBy } from '../../../common/index.ts';
import { popQueueKey } from '../../../message/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import type { QueueMove, Removal, RetentionFloor } from '../../../store/index.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { DUE_PROPERTY, HELD_QUEUE_PROPERTY } from '../by-key/key-queue.ts';
import type { PendingMessages } from '../pending/pending-messages.ts';
import { messageInQueue } from '../popped/message-in-queue.ts';
import { LONG_WAIT_MS, popRetryOf, type RetryDependencies, storeRetry } from '../popped/retry-message.ts';
import type { Unfinished } from '../popped/tracker.ts';

interface Dependencies extends RetryDependencies, BaseDependencies {
  readonly pending: PendingMessages;
}

export class KeptJobs implements RetentionFloor {
  readonly name = 'popped messages that run or wait for a retry';
  readonly #deps: Dependencies;
  readonly #warnings: RateLimitedWarning;
  /** The queues in which ordered messages are being replaced. */
  readonly #replacing = new Set<string>();
  #isMaster = false;

  constructor(deps: Dependencies) {
    this.#deps = deps;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
  }

  start(): void {
    this.#isMaster = true;
  }

  stop(): void {
    this.#isMaster = false;
  }

  needed({ moves }: Removal): number {
    return sumBy(moves, (move) => {
      if (this.#isUnknown(move)) return move.to - move.from;
      return (
        this.#orderedIn(move).length + this.#unorderedBefore(move).filter(({ offset }) => offset >= move.from).length
      );
    });
  }

  /** The result is before `move.from` if this broker has hidden an unfinished message while it was a slave. */
  firstNeeded(move: QueueMove): number {
    if (this.#isUnknown(move)) return Math.min(move.from, move.to);
    const kept = [...this.#orderedIn(move), ...this.#unorderedBefore(move)];
    return kept.reduce((first, { offset }) => Math.min(first, offset), move.to);
  }

  /** Begins to replace the ordered messages that wait, so that a later look finds them gone. */
  moveOutOf({ moves }: Pick<Removal, 'moves'>): void {
    if (!this.#isMaster) return;
    for (const move of moves.filter((one) => !this.#isUnknown(one))) {
      for (const queue of this.#queuesOf(move)) {
        const kept = this.#orderedOf(queue, move);
        if (kept.length > 0) void this.#replaceAll(queue, kept);
      }
    }
  }

  #isUnknown({ topic }: QueueMove): boolean {
    const { pending, offsets } = this.#deps;
    return offsets.groupsOf(topic).some((group) => pending.queries.isCounting(group));
  }

  #queuesOf({ queueId, topic }: QueueMove): GroupQueue[] {
    return this.#deps.offsets.groupsOf(topic).map((group) => ({ group, queueId, topic }));
  }

  #unorderedBefore(move: QueueMove): Unfinished[] {
    return this.#queuesOf(move).flatMap((queue) => this.#deps.pending.queries.outstanding(queue, move.to).popped);
  }

  #orderedIn(move: QueueMove): Unfinished[] {
    return this.#queuesOf(move).flatMap((queue) => this.#orderedOf(queue, move));
  }

  #orderedOf(queue: GroupQueue, { from, to }: QueueMove): Unfinished[] {
    const { pending, clock } = this.#deps;
    const found = pending.queries.of(queue);
    if (found === undefined || found.order === 'none') return [];
    // In order by queue, the others are successors of the first.
    const heads = found.order === 'queue' ? found.unfinished.slice(0, 1) : found.unfinished;
    return heads.filter(({ dueMs, offset }) => offset >= from && offset < to && dueMs + LONG_WAIT_MS > clock.now());
  }

  async #replaceAll(queue: GroupQueue, kept: readonly Unfinished[]): Promise<void> {
    const id = popQueueKey(queue.topic, queue.group, queue.queueId);
    if (this.#replacing.has(id)) return;
    this.#replacing.add(id);
    try {
      for (const message of kept) if (this.#mayReplace(queue, message)) await this.#replace(queue, message);
    } catch (error) {
      this.#warn(queue, error);
    }
    this.#replacing.delete(id);
  }

  /**
   * Where a copy could not keep its place, the message holds its file: the queues of a priority topic are not merged, and
   * a renewed copy would come after the other copies of its key.
   */
  #mayReplace({ topic }: GroupQueue, waiting: Unfinished): boolean {
    const { clock, topics } = this.#deps;
    if (waiting.popTime <= 0 || waiting.isHeld(clock.now())) return false;
    if (isRetryTopic(topic)) return waiting.count === 1;
    return waiting.name === undefined || topics.select(topic)?.attributes.get('message.type') !== 'PRIORITY';
  }

  /** A failure in between repeats the message. */
  async #replace(queue: GroupQueue, waiting: Unfinished): Promise<void> {
    const { pending, store } = this.#deps;
    const { attempts, dueMs, lastError, name, offset, popTime } = waiting;
    const message = await messageInQueue(store, queue, offset);
    const delivery = { group: queue.group, popTime, attempts, lastError, countsUnseen: false };
    const retry = message && (await popRetryOf(this.#deps, message, delivery));
    if (retry === undefined || waiting.offset !== offset || waiting.popTime !== popTime) return;
    retry.properties.set(DUE_PROPERTY, String(dueMs));
    if (!name && !isRetryTopic(queue.topic)) retry.properties.set(HELD_QUEUE_PROPERTY, String(queue.queueId));
    await storeRetry(this.#deps, retry);
    // What ends the original is saved outside the log, so the copy is synced first.
    await store.flushLog();
    // The successors may go on only when a pop can see the copy that holds them back.
    await store.whenDispatched(store.watermarks.wrote);
    if (this.#isMaster) await pending.interventions.finish(queue, offset);
  }

  #warn({ group, topic }: GroupQueue, error: unknown): void {
    this.#warnings.warn(
      'copy',
      `a retry of ${group} in ${topic} is not copied, and holds its log file: ${errorText(error)}`,
    );
  }
}
