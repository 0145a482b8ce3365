// Everything the broker knows about current pops, in one object for all services and processors that need it.

import type { Logger } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { type AckMsg, normalTopicOf } from '../../message/index.ts';
import type { ConsumerOffsetManager } from '../offset/consumer-offset-manager.ts';
import type { SubscriptionGroupManager } from '../subscription/subscription-group-manager.ts';
import type { TopicConfigManager } from '../topic/topic-config-manager.ts';
import { type KvPut, openKvStore } from './kv/kv-put.ts';
import { PopBufferMerge } from './pop-buffer-merge.ts';
import { NO_ORDER, NO_WAITING, type PopOrder, type PopWaiting } from './pop-parts.ts';
import { PopQueues } from './pop-queues.ts';
import { RevivePut, type RevivePutDependencies } from './revive-put.ts';
import { UnstoredPops } from './unstored-pops.ts';

export interface PopStateDependencies extends RevivePutDependencies {
  readonly fs: FileSystem;
  readonly logger: Logger;
  readonly offsets: ConsumerOffsetManager;
  readonly topics: TopicConfigManager;
  readonly groups: SubscriptionGroupManager;
}

export class PopState {
  readonly queues: PopQueues;
  readonly revive: RevivePut;
  readonly buffer: PopBufferMerge;
  readonly unstored: UnstoredPops;
  /** Both are set at startup, by PopWaits. */
  waiting: PopWaiting = NO_WAITING;
  order: PopOrder = NO_ORDER;
  /** Wakes waiting pops of a queue that is no longer blocked, if it has messages. */
  wakeIfAny: (topic: string, group: string, queueId: number) => void = () => {};

  readonly #parts: PopStateDependencies;
  readonly #kv: KvPut | undefined;

  constructor(parts: PopStateDependencies) {
    this.#parts = parts;
    const { clock, groups, offsets, store, topics } = parts;
    this.#kv = openKvStore(parts);
    this.revive = this.#kv ?? new RevivePut(parts);
    this.queues = new PopQueues({
      clock,
      store,
      log: this.revive.log,
      offsets,
      hasTopic: (topic) => topics.has(topic),
      hasGroup: (group) => groups.has(group),
      threshold: () =>
        parts.config.enablePopMessageThreshold ? parts.config.popInflightMessageThreshold : Number.POSITIVE_INFINITY,
      onRelief: ({ topic, group, queueId }) => this.wakeIfAny(topic, group, queueId),
    });
    const { config, logger } = parts;
    const { queues, revive } = this;
    this.buffer = new PopBufferMerge({ config, clock, logger, queues, revive, hasGroup: (group) => groups.has(group) });
    this.unstored = new UnstoredPops(clock, queues, ({ topic, group, queueId }) => {
      const asked = normalTopicOf(topic, group);
      if (!this.waiting.notify(asked, group, queueId)) this.waiting.notify(asked, group, -1);
    });
  }

  /** Applies the acknowledgements of a pop that is kept in memory. Returns false if they must be stored instead. */
  ackInMemory(ack: AckMsg, offsets: readonly number[]): boolean {
    return this.unstored.ack(ack, offsets) || this.buffer.ack(ack, offsets);
  }

  /** Whether a receipt handle of this broker can contain this revive queue. The topic may have had more queues earlier. */
  isReviveQueue(queueId: number): boolean {
    const { config, topics } = this.#parts;
    const queues = Math.max(config.reviveQueueNum, topics.select(this.revive.topic)?.writeQueueNums ?? 0);
    return queueId >= 0 && queueId < queues;
  }

  /** Start of the next pop of a queue, after pops that still wait for their check points; -1 if the group has no offset. */
  nextOffset(topic: string, group: string, queueId: number): number {
    const { offsets } = this.#parts;
    const latest = offsets.hasReset(group, topic, queueId) ? -1 : this.queues.latestOffset(topic, group, queueId);
    return Math.max(offsets.query(group, topic, queueId), latest);
  }

  start(): void {
    this.#kv?.start();
    this.queues.start();
    this.buffer.start();
  }

  /** Stores what is still in memory. */
  stop(): void {
    this.buffer.stop();
    this.unstored.stop();
    this.queues.stop();
  }

  async close(): Promise<void> {
    await this.#kv?.rows.close();
  }
}
