// Everything that the broker knows about pops, in one object for all services and request processors.
//
// A pop delivers messages and hides them from the rest of the group for an "invisible time". The group's offset moves
// past them at once, so the offset alone can't bring back a message that is never acknowledged. A check point does
// that: it is a record that says which messages were delivered, to which group, and until when. Acknowledgements are
// records too. When the time is up, the revive service matches the two, and copies every message without an
// acknowledgement to the group's retry topic, which pops read as well.
//
//            nothing to deliver
//   pop ──────────────────────────► waiting ◄── a message arrives, or a blocked queue becomes free
//    │ reads from `nextOffset`
//    ├─ in order ───────► order     blocks the queue until all is acknowledged; needs no check point
//    ├─ merge buffer on ► buffer    matches acknowledgements in memory, and stores only what stays open ─┐
//    ├─ acting master ──► unstored  keeps the pop in memory if no master takes its check point           │
//    └─ otherwise ──────► revive    stores the check point, in the log or in RocksDB ◄───────────────────┘
//                           │
//                           ├─► queues: the group's offset moves, and may be saved once the check point is synced
//                           └─► time is up ─► revive/ ─► retry topic ─► a later pop
//
// One rule holds all of this together: the saved offset of a group passes a message only if that message is
// acknowledged or a durable check point covers it. So a crash can deliver a message twice, but can't lose one.
// `queues` enforces the rule for each queue and group; pop-queue.ts draws its three positions.
//
// `notifications` holds the requests that only ask whether a pop would find something.

import type { Clock, Logger } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { type AckMsg, normalTopicOf } from '../../message/index.ts';
import type { Arrivals } from '../longpolling/arrivals.ts';
import type { ConsumerOffsetManager } from '../offset/consumer-offset-manager.ts';
import type { SubscriptionGroupManager } from '../subscription/subscription-group-manager.ts';
import type { TopicConfigManager } from '../topic/topic-config-manager.ts';
import { type KvPut, openKvStore } from './kv/kv-put.ts';
import { PopBufferMerge } from './pop-buffer-merge.ts';
import { PopLongPolling } from './pop-long-polling.ts';
import { PopQueues } from './pop-queues.ts';
import type { QueueLevelConsumerManager } from './queue-level-consumer-manager.ts';
import { RevivePut, type RevivePutDependencies } from './revive-put.ts';
import { UnstoredPops } from './unstored-pops.ts';

export interface PopStateDependencies extends RevivePutDependencies {
  readonly fs: FileSystem;
  /** Measures how long clients wait. */
  readonly peerClock: Clock;
  readonly logger: Logger;
  readonly arrivals: Arrivals;
  readonly orders: QueueLevelConsumerManager;
  readonly offsets: ConsumerOffsetManager;
  readonly topics: TopicConfigManager;
  readonly groups: SubscriptionGroupManager;
}

export class PopState {
  readonly queues: PopQueues;
  readonly revive: RevivePut;
  readonly buffer: PopBufferMerge;
  readonly unstored: UnstoredPops;
  readonly waiting: PopLongPolling;
  readonly notifications: PopLongPolling;
  readonly order: QueueLevelConsumerManager;
  /** The rows in kvStore, if a setting asks for it. */
  readonly rows: KvPut['rows'] | undefined;

  readonly #deps: PopStateDependencies;
  readonly #kv: KvPut | undefined;

  constructor(deps: PopStateDependencies) {
    this.#deps = deps;
    const { arrivals, clock, config, groups, logger, offsets, orders, peerClock, store, topics } = deps;
    const queuesOf = (topic: string): number => topics.select(topic)?.readQueueNums ?? 0;
    this.waiting = new PopLongPolling({ clock: peerClock, config, arrivals, queuesOf });
    this.notifications = new PopLongPolling({ clock: peerClock, config, arrivals, queuesOf, notifications: true });
    this.order = orders;
    orders.whenFree((topic, group, queueId) => this.wakeIfAny(topic, group, queueId));
    this.#kv = openKvStore(deps);
    this.rows = this.#kv?.rows;
    this.revive = this.#kv ?? new RevivePut(deps);
    this.queues = new PopQueues({
      clock,
      logger,
      store,
      log: this.revive.log,
      offsets,
      hasTopic: (topic) => topics.has(topic),
      hasGroup: (group) => groups.has(group),
      threshold: () =>
        config.enablePopMessageThreshold ? config.popInflightMessageThreshold : Number.POSITIVE_INFINITY,
      onRelief: ({ topic, group, queueId }) => this.wakeIfAny(topic, group, queueId),
    });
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

  /**
   * Tells whether a receipt handle of this broker can contain this revive queue. The topic may have had more queues
   * earlier.
   */
  isReviveQueue(queueId: number): boolean {
    const { config, topics } = this.#deps;
    const queues = Math.max(config.reviveQueueNum, topics.select(this.revive.topic)?.writeQueueNums ?? 0);
    return queueId >= 0 && queueId < queues;
  }

  /**
   * Returns the start of the next pop of a queue, after pops that still wait for their check points, or -1 if the group
   * has no offset.
   */
  nextOffset(topic: string, group: string, queueId: number): number {
    const { offsets } = this.#deps;
    const latest = offsets.hasReset(group, topic, queueId) ? -1 : this.queues.latestOffset(topic, group, queueId);
    return Math.max(offsets.query(group, topic, queueId), latest);
  }

  /**
   * Wakes the requests that wait for a queue that is no longer blocked, if it has messages to pop. RocketMQ calls this
   * notifyLongPollingRequestIfNeed.
   */
  wakeIfAny(topic: string, group: string, queueId: number): void {
    if (this.#deps.store.maxOffsetInQueue(topic, queueId) <= this.nextOffset(topic, group, queueId)) return;
    this.waiting.notifyAnyOr(topic, group, queueId);
    this.notifications.notifyGroups(topic, queueId);
  }

  /** Counts the open pops that are noted in RocksDB, up to `max`. */
  async openInRows(max: number): Promise<number> {
    return (await this.#kv?.rows.findDue(0, Number.MAX_SAFE_INTEGER, max))?.length ?? 0;
  }

  /** Drops all pops and notifications that wait, and any later ones. The broker calls it before it closes its port. */
  stopWaiting(): void {
    this.waiting.stop();
    this.notifications.stop();
  }

  /** Starts the work that only a master does. */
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
