// Copies the dead letters of a group, or the messages of a topic without a group, to the end of their own queues, and
// then hides the originals. The whole backlog is copied, because the copies of a part would come after the rest.

import { TimeSlice } from '../../../common/index.ts';
import { COPIED_MARK, keepOf, REPLAY_GROUP_PREFIX } from '../../../protocol/index.ts';
import type { QueueMove } from '../../../store/index.ts';
import { copyOf } from '../../base/internal-put.ts';
import type { LogHolder } from '../../base/log-holder.ts';
import { batchesFrom } from '../../base/queue-batches.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { asCopyOf, measure, storeAgain } from './copies.ts';
import type { Backlog } from './list-backlogs.ts';

export type QueueCopyContext = Pick<
  BrokerContext,
  'clock' | 'consumers' | 'holds' | 'logger' | 'mappings' | 'offsets' | 'replayed' | 'store' | 'storeHost' | 'topics'
>;

export class QueueCopy implements Pick<LogHolder, 'bytesToCopy' | 'copyOut'> {
  readonly #context: QueueCopyContext;
  readonly #backlog: Backlog;
  readonly #isWanted: () => boolean;
  readonly #deletedBelow: number;

  constructor(context: QueueCopyContext, backlog: Backlog, isWanted: () => boolean) {
    this.#context = context;
    this.#backlog = backlog;
    this.#isWanted = isWanted;
    this.#deletedBelow = context.store.deletedBelow(backlog.topic);
  }

  async bytesToCopy(_end: number, maxBytes: number): Promise<number> {
    const { clock, store } = this.#context;
    if (!this.#mayCopy() || this.#areLettersInUse()) return Number.POSITIVE_INFINITY;
    const slice = new TimeSlice(clock);
    let bytes = 0;
    for (const queue of this.#ranges()) {
      for (const open of this.#openParts(queue)) {
        bytes += (await measure(store, open, { maxBytes: maxBytes - bytes, slice })).bytes;
      }
    }
    return bytes;
  }

  async copyOut(): Promise<void> {
    const { replayed, store } = this.#context;
    const { group, kind, topic } = this.#backlog;
    if (kind === 'topic') await store.retention.whileCopying(topic, () => this.#copy());
    // A letter that was replayed or dropped during its copy would come back.
    else if (!this.#areLettersInUse()) await replayed.alone(group, () => this.#copy());
  }

  #areLettersInUse(): boolean {
    const { consumers, replayed } = this.#context;
    const { group, kind } = this.#backlog;
    if (kind !== 'dead-letters') return false;
    return (
      replayed.runningAction(group) !== undefined || Boolean(consumers.find(REPLAY_GROUP_PREFIX + group)?.channels.size)
    );
  }

  #mayCopy(): boolean {
    const { holds, mappings, store, topics } = this.#context;
    const { queues, topic } = this.#backlog;
    const config = topics.select(topic);
    // The programs that write a topic through a Store rely on its offsets. So do static topics and lite topics.
    if (config === undefined || mappings.find(topic) !== undefined || queues[0]!.topic !== topic) return false;
    // A topic's own retention time goes by the store times, and releases the messages by itself.
    if (keepOf(config.attributes)?.appliesToLog) return false;
    return this.#isWanted() && holds.readersOf(topic).length === 0 && store.deletedBelow(topic) === this.#deletedBelow;
  }

  /** Returns what waits in each queue now, with the messages that are stored but not dispatched yet. */
  #ranges(): QueueMove[] {
    const { holds, store } = this.#context;
    return this.#backlog.queues.map(({ queueId, topic }) => {
      const queue = { topic, queueId, from: 0, to: store.maxOffsetInQueue(topic, queueId, false) };
      return { ...queue, from: holds.waitingIn(queue)[0]?.first ?? queue.to };
    });
  }

  /** Leaves out the dead letters that have been replayed or dropped. */
  *#openParts(queue: QueueMove): Generator<QueueMove> {
    const { group, kind } = this.#backlog;
    let { from } = queue;
    for (const [first, last] of kind === 'topic' ? [] : this.#context.replayed.settled(group, queue.queueId).ranges) {
      if (first > from) yield { ...queue, from, to: first };
      from = Math.max(from, last + 1);
    }
    yield { ...queue, from };
  }

  async #copy(): Promise<void> {
    const { logger, offsets, store, storeHost } = this.#context;
    const { topic } = this.#backlog;
    for (const queue of this.#ranges()) {
      const { queueId } = queue;
      let count = 0;
      for (const { from, to } of [...this.#openParts(queue)]) {
        for await (const messages of batchesFrom(store, topic, queueId, from, to)) {
          if (!this.#mayCopy()) return;
          await storeAgain(
            store,
            messages.map((one) => asCopyOf(one, copyOf(one))),
            storeHost,
          );
          count += messages.length;
        }
      }
      if (!this.#mayCopy()) return;
      offsets.commit('', COPIED_MARK, topic, queueId, queue.to);
      offsets.reportAsChange(COPIED_MARK, topic);
      await offsets.saved();
      logger.info(`${count} waiting messages of ${topic} queue ${queueId} are copied to the end of the log`);
    }
  }
}
