// Keeps retention from deleting a popped message while it is being processed or waits for its retry.
//
//   the message                    what protects it
//   runs, or waits briefly         retention keeps its record, in the log or in a kept file
//   is unordered, and waits long   its failure stores a delayed retry in the timer (unordered/delayed-retry-put.ts)
//   is ordered, and waits          the same. When its topic's own retention time is over, a retry in the retry topic
//                                  replaces it, and goes on blocking its key or queue (by-key/key-table.ts)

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
  /**
   * The queues whose waiting ordered messages are currently being moved to the retry topic, so that their
   * originals can be hidden.
   */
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

  /**
   * Returns the first offset of a queue that retention must not delete, because a popped message there is unfinished.
   * The result can be lower than `move.from`, if this broker advanced the start of the queue past an unfinished message
   * while it was a slave.
   */
  firstNeeded(move: QueueMove): number {
    if (this.#isUnknown(move)) return Math.min(move.from, move.to);
    const kept = [...this.#orderedIn(move), ...this.#unorderedBefore(move)];
    return kept.reduce((first, { offset }) => Math.min(first, offset), move.to);
  }

  /**
   * Starts to move waiting ordered messages to the retry topic if their topic's retention time is over, so that it
   * can hide their original records.
   */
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
    return this.#queuesOf(move).flatMap((queue) => this.#deps.pending.queries.poppedBefore(queue, move.to));
  }

  #orderedIn(move: QueueMove): Unfinished[] {
    return this.#queuesOf(move).flatMap((queue) => this.#orderedOf(queue, move));
  }

  #orderedOf(queue: GroupQueue, { from, to }: QueueMove): Unfinished[] {
    const { pending, clock } = this.#deps;
    const found = pending.queries.of(queue);
    if (found === undefined || found.order === 'none') return [];
    // If the group is ordered by queue, only the queue's first unfinished message is protected from retention. The
    // later messages are merely blocked by it, and expire like any unconsumed message.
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
   * Returns whether a waiting ordered message may be moved to the retry topic. It must stay in its queue
   * if the move would break its order. That applies to sharding keys in a priority
   * topic, which are not ordered across queues. It also applies to a retry that is followed by other retries of its
   * key, because its new record would come after them.
   */
  #mayReplace({ topic }: GroupQueue, waiting: Unfinished): boolean {
    const { clock, topics } = this.#deps;
    if (waiting.popTime <= 0 || waiting.isHeld(clock.now())) return false;
    if (isRetryTopic(topic)) return waiting.count === 1;
    return waiting.name === undefined || topics.select(topic)?.attributes.get('message.type') !== 'PRIORITY';
  }

  /**
   * Stores a retry of a waiting ordered message, and then finishes the original. A crash between the two steps delivers
   * the message twice.
   */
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
    // The retry is synced first. The fact that the original is finished is saved outside the log, and could otherwise
    // survive a crash that loses the retry.
    await store.flushLog();
    // The original must keep blocking its sharding key or queue until pops can see the retry, which blocks it from then
    // on.
    await store.whenDispatched(store.watermarks.wrote);
    if (this.#isMaster) await pending.interventions.finish(queue, offset);
  }

  #warn({ group, topic }: GroupQueue, error: unknown): void {
    this.#warnings.warn(
      'copy',
      `a retry of ${group} in ${topic} is not copied, so the topic's retention time waits for it: ${errorText(error)}`,
    );
  }
}
