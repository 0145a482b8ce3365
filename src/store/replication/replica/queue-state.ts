// What a store knows about its queues that its log doesn't say, or no longer says: which topics were deleted, and
// where a queue ends whose records have expired. A copy gets both beside the log (docs/design/replication.md).

import { canBeFolder, type QueueStores } from '../../derived/consume-queue/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import type { TopicDeletion } from '../../retention/index.ts';
import type { DeletedTopics } from '../../state-files/index.ts';
import type { Checkpointer } from '../../write/pipeline/index.ts';

export interface QueueStateDependencies {
  readonly log: CommitLog;
  readonly queueStores: QueueStores;
  readonly deleted: DeletedTopics;
  readonly deletion: TopicDeletion;
  readonly checkpointer: Checkpointer;
}

export interface QueueEnd {
  readonly topic: string;
  readonly queueId: number;
  /** The queue offset after the last dispatched message. */
  readonly maxOffset: number;
}

export class QueueState {
  readonly #deps: QueueStateDependencies;

  constructor(deps: QueueStateDependencies) {
    this.#deps = deps;
  }

  deletedTopics(): Iterable<string> {
    return this.#deps.deleted.topics();
  }

  /** `TopicDeletion.adopt` describes this. */
  adoptDeletions(ends: ReadonlyMap<string, number>, masterMinimum: number): Promise<void> {
    return this.#deps.deletion.adopt(ends, masterMinimum);
  }

  /** Yields each topic that has queues, once. */
  *topics(): Generator<string> {
    let last: string | undefined;
    for (const { topic } of this.#deps.queueStores.all()) {
      if (topic !== last) yield topic;
      last = topic;
    }
  }

  /**
   * Returns the queues of a topic that have had a message. `maxPhysicalEnd` is the end of the last one's record in the
   * log, or -1 if that is not known.
   */
  endsOf(topic: string): Array<QueueEnd & { readonly maxPhysicalEnd: number }> {
    const { queueStores } = this.#deps;
    return queueStores.has(topic) ? queueStores.of(topic).filter(({ maxOffset }) => maxOffset > 0) : [];
  }

  /** Returns the ids of a topic's queues for which the log has records that are not dispatched yet. */
  awaitingDispatch(topic: string): number[] {
    const { queueStores } = this.#deps;
    const queues = queueStores.has(topic) ? queueStores.of(topic) : [];
    return queues.filter(({ maxOffset, nextOffset }) => nextOffset > maxOffset).map(({ queueId }) => queueId);
  }

  /** Returns the first queue offset whose record is in this log. */
  minOffsetOf(topic: string, queueId: number): number {
    return this.#deps.queueStores.find(topic, queueId)?.minOffset ?? 0;
  }

  /**
   * Lets queues that never had a message here continue at the given ends, durably.
   * @throws GantryError IO, DISK_FULL.
   */
  async continueQueues(ends: readonly QueueEnd[]): Promise<void> {
    const { checkpointer, queueStores, log } = this.#deps;
    if (ends.length === 0) return;
    await checkpointer.changeQueues(() => {
      for (const { topic, queueId, maxOffset } of ends) {
        const queue = canBeFolder(topic) ? queueStores.findOrCreate(topic, queueId) : undefined;
        if (queue === undefined || queue.maxOffset >= maxOffset) continue;
        if (queue.maxOffset > 0 && (queue.isBatch || queue.maxPhysicalEnd >= 0)) continue;
        queueStores.continueAt(queue, maxOffset, log.minimum);
      }
    });
  }
}
