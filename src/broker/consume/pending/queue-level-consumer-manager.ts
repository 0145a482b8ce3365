// Saves the pops that are ordered by queue (config/consumerOrderInfo.json), and owns the state of the pops that are
// ordered by sharding key, so that a reset or a deletion clears both. After a crash, pops resume at the committed
// offsets, and messages may be delivered again.
//
// RocketMQ's class of the same name keeps the state of a deleted topic until the next save, so in RocketMQ a new topic
// with the same name can start blocked.

import type { PrettyBean } from '../../../common/index.ts';
import { type JsonObject, type PrettyDocument, PrettyTable } from '../../../common/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { KeyedManager } from '../../base/entry-table.ts';
import { readObject, toInteger } from '../../base/json-fields.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { KeyOrders } from '../by-key/key-orders.ts';
import { OrderInfo } from '../by-queue/order-info.ts';
import type { GroupOrder, QueueTrackerDependencies } from '../by-queue/queue-tracker.ts';
import { QueueTracker } from '../by-queue/queue-tracker.ts';
import { JobBudget } from '../popped/job-budget.ts';

/** The settings, topics and groups that QueueLevelConsumerManager needs to look up. */
export interface OrderTables extends Pick<QueueTrackerDependencies, 'offsets'> {
  readonly enableNotifyAfterPopOrderLockRelease: () => boolean;
  /** The number of readable queues of a topic; undefined if it doesn't exist. */
  readonly queuesOf: (topic: string) => number | undefined;
  readonly hasGroup: (group: string) => boolean;
}

/** Empty tables, for a caller that only loads the file to check it and has no topics or groups. */
export const NO_ORDER_TABLES: OrderTables = {
  enableNotifyAfterPopOrderLockRelease: () => false,
  queuesOf: () => undefined,
  hasGroup: () => false,
  offsets: { commit() {}, find: () => undefined, hasReset: () => false, query: () => -1 },
};

type OrderBeans = Map<number, PrettyBean>;

export class QueueLevelConsumerManager extends KeyedManager {
  readonly byQueue: QueueTracker;
  readonly byKey: KeyOrders;
  readonly #tables: OrderTables;
  readonly #freeListeners: Array<(queue: GroupQueue) => void> = [];

  /** A caller that only checks the files needs no `budget`. */
  constructor(
    deps: ConfigDependencies,
    tables: OrderTables,
    budget: JobBudget = new JobBudget(Number.POSITIVE_INFINITY),
  ) {
    super(deps, 'consumerOrderInfo.json');
    this.#tables = tables;
    const free = (queue: GroupQueue): void => {
      for (const listener of this.#freeListeners) listener(queue);
    };
    const { enableNotifyAfterPopOrderLockRelease: notifies, offsets } = tables;
    const changed = (key: string): void => this.entryChanged(key);
    this.byQueue = new QueueTracker({ clock: deps.clock, offsets, notifies, free, changed });
    this.byKey = new KeyOrders(deps, budget, free);
  }

  /** Calls `free` whenever a blocked queue or sharding key becomes free. */
  whenFree(free: (queue: GroupQueue) => void): void {
    this.#freeListeners.push(free);
  }

  start(): void {
    this.byQueue.start();
  }

  stop(): void {
    this.byQueue.stop();
    this.byKey.stop();
  }

  /** Unblocks a queue after the group's offset in it has been reset. */
  clearBlock(queue: GroupQueue): void {
    this.byKey.remove(queue);
    this.byQueue.remove(queue);
  }

  /**
   * Forgets the pops that reach beyond the end of their queue, after the queue has lost messages. New messages will
   * reuse those offsets, and a late acknowledgement would skip them.
   */
  clearBeyond(endOf: (topic: string, queueId: number) => number): void {
    this.byKey.removeIf(({ topic, queueId, scanned }) => scanned > endOf(topic, queueId));
    this.byQueue.removeIf(({ topic, queueId }, { end }) => end > endOf(topic, queueId));
  }

  removeTopic(topic: string): void {
    this.removeTopics(new Set([topic]));
  }

  removeTopics(names: ReadonlySet<string>): void {
    this.#removeIf((one) => names.has(one.topic));
  }

  removeGroup(group: string): void {
    this.#removeIf((one) => one.group === group);
  }

  /**
   * Removes the state for topics, groups and queues that no longer exist, and the pops that have been unused for a day.
   */
  clean(): void {
    const { queuesOf, hasGroup } = this.#tables;
    this.#removeIf(({ group, queueId, topic }) => !hasGroup(group) || queueId >= (queuesOf(topic) ?? 0));
    this.byQueue.clean();
  }

  /** Returns each `topic@group` that has saved pops. */
  keys(): Iterable<string> {
    return this.byQueue.table.keys();
  }

  /** Returns the ordered pops of a `topic@group` in the format of the saved file, or undefined if there are none. */
  entry(key: string): OrderBeans | undefined {
    const order = this.byQueue.table.get(key);
    return order && beansOf(order);
  }

  /**
   * Applies the ordered pops of a `topic@group` as replicated from the master, or removes them if `json` is undefined.
   * @throws on invalid content.
   */
  adoptEntry(key: string, json: JsonObject | undefined): void {
    const old = this.byQueue.table.get(key);
    const adopted = json && readGroupOrder(key, json);
    for (const queueId of old?.queues.keys() ?? []) this.byQueue.remove({ ...old!, queueId });
    for (const [queueId, info] of adopted?.queues ?? []) this.byQueue.set({ ...adopted!, queueId }, info);
  }

  /**
   * Takes a slave's ordered pops of a `topic@group` after this master's crash, except where the own pop is further. The
   * slave's copy can be older than this master's file.
   * @throws on invalid content.
   */
  advanceEntry(key: string, json: JsonObject | undefined): void {
    const theirs = json && readGroupOrder(key, json);
    for (const [queueId, info] of theirs?.queues ?? []) {
      const own = this.byQueue.table.get(key)?.queues.get(queueId);
      if (own?.isFurtherThan(info) !== true) this.byQueue.set({ ...theirs!, queueId }, info);
    }
  }

  protected override document(): PrettyDocument {
    const all = [...this.byQueue.table];
    return { orderInfoCount: all.length, orderedConsumptionLevel: 'QUEUE', table: PrettyTable.of(all, beansOf) };
  }

  protected override decode(json: JsonObject): void {
    const table = readObject(json, 'table') ?? {};
    const loaded = Object.keys(table).map((key) => [key, readGroupOrder(key, readObject(table, key) ?? {})] as const);
    for (const [key, order] of loaded) if (order?.queues.size) this.byQueue.table.set(key, order);
  }

  #removeIf(isRemoved: (queue: GroupQueue) => boolean): void {
    this.byKey.removeIf(isRemoved);
    this.byQueue.removeIf(isRemoved);
  }
}

function beansOf({ queues }: GroupOrder): OrderBeans {
  return new Map([...queues].map(([queueId, info]) => [queueId, info.toBean()]));
}

/**
 * Parses the saved pops of one group in one topic. Returns undefined if the key is not of the form `topic@group`.
 * RocketMQ skips such entries too.
 */
function readGroupOrder(key: string, json: JsonObject): GroupOrder | undefined {
  const queues = new Map<number, OrderInfo>();
  for (const queueId of Object.keys(json)) {
    const info = readObject(json, queueId);
    if (info !== undefined) queues.set(toInteger(queueId, key), OrderInfo.of(info));
  }
  const at = key.indexOf('@');
  return at > 0 ? { topic: key.slice(0, at), group: key.slice(at + 1), queues } : undefined;
}
