// Deletes topics. Their messages stay in the log until retention removes them; `notes/deleted-topics.ts` makes sure
// that no start brings them back.

import { GantryError } from '../../common/index.ts';
import type { CommitLog } from '../commit-log/commit-log.ts';
import { canBeFolder, type QueueKinds } from '../consume-queue/index.ts';
import type { LogDispatcher } from '../dispatch/dispatcher.ts';
import type { AckQueue } from '../flush/ack-queue.ts';
import type { PutGuard } from '../flush/put-guard.ts';
import type { Turns } from '../flush/turns.ts';
import type { DeletedTopics } from '../notes/deleted-topics.ts';
import { type MessageAppender, PutMessageStatus } from '../put/index.ts';

export interface TopicDeletionDependencies {
  log: CommitLog;
  kinds: QueueKinds;
  deleted: DeletedTopics;
  dispatcher: LogDispatcher;
  appender: MessageAppender;
  guard: PutGuard;
  acks: AckQueue;
  turns: Turns;
  /** Messages to the topics in this set are refused. */
  deleting: Set<string>;
  /** Called for each topic before its queues are removed. */
  onDeleted: (topic: string) => void;
}

export class TopicDeletion {
  readonly #deps: TopicDeletionDependencies;
  #last: Promise<void> = Promise.resolve();

  constructor(deps: TopicDeletionDependencies) {
    this.#deps = deps;
  }

  /**
   * Deletions run one after the other, so that a repeated one is not answered before the first is durable.
   * @throws GantryError IO, DISK_FULL.
   */
  async delete(topics: readonly string[], shouldDelete: (topic: string) => boolean = () => true): Promise<void> {
    const deletion = this.#last.then(() => this.#delete(topics.filter(shouldDelete)));
    this.#last = deletion.catch(() => {});
    await deletion;
  }

  async #delete(topics: readonly string[]): Promise<void> {
    const { log, kinds, deleted, dispatcher, appender, guard, deleting, onDeleted } = this.#deps;
    if (guard.closing) throw new GantryError('STORE_CLOSED', 'the store is being closed');
    // A topic without queues is deleted, too: the log may have messages of it, which must not come back when queues are
    // built again.
    const chosen = topics.filter((topic) => kinds.has(topic) || (canBeFolder(topic) && log.wrote > log.minimum));
    if (chosen.length === 0) return;
    for (const topic of chosen) deleting.add(topic);
    try {
      const end = log.wrote;
      await this.#durable(end);
      deleted.add(chosen, end, log.minimum);
      dispatcher.forgetTopics();
      for (const topic of chosen) {
        onDeleted(topic);
        const watched = kinds.of(topic).filter((queue) => queue.watched);
        kinds.remove(topic);
        appender.queuesRemoved();
        for (const { queueId } of watched) kinds.findOrCreate(topic, queueId).watched = true;
      }
    } finally {
      for (const topic of chosen) deleting.delete(topic);
    }
  }

  /** Resolves when everything below `offset` is synced, also with ASYNC_FLUSH. @throws GantryError IO, DISK_FULL. */
  async #durable(offset: number): Promise<void> {
    const { log, acks, turns } = this.#deps;
    await new Promise<void>((resolve, reject) => {
      const settle = (status: PutMessageStatus, reason: string): void => {
        if (status !== PutMessageStatus.PUT_OK) return reject(new GantryError('IO', reason));
        log.syncTo(offset, (error) => (error === undefined ? resolve() : reject(error)));
      };
      acks.park(offset, false, { settle });
      turns.ask();
    });
  }
}
