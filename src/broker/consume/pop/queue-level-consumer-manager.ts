// State of ordered pops (config/consumerOrderInfo.json): the delivered messages of each topic, group and queue, and
// timers that report when a queue is no longer blocked. It is saved from time to time. After a crash, pops resume at
// the committed offsets, and messages may be delivered again.
//
// RocketMQ's class of the same name keeps the state of a deleted topic until the next save, so in RocketMQ a new topic
// with the same name can start blocked.

import { getOrCreate, type JsonObject, type PrettyDocument, PrettyTable, type Timer } from '../../../common/index.ts';
import { addItem, offsetOrderCountItem, queueOrderCountItem } from '../../../message/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { KeyedManager } from '../../base/entry-table.ts';
import { readObject, toInteger } from '../../base/json-fields.ts';
import { Acknowledged, OrderInfo } from '../../state/offset/order-info.ts';
import { KeyOrders } from './keys/key-orders.ts';
import { keyQueueId } from './keys/key-queue.ts';

/** The state of a queue is kept this long after its last pop. RocketMQ calls this CLEAN_SPAN_FROM_LAST. */
const KEPT_MS = 24 * 3600 * 1000;
const NOTHING_CONSUMED: ReadonlyMap<number, number> = new Map();

/** What this table asks about settings, topics and groups. */
export interface OrderTables {
  readonly enableNotifyAfterPopOrderLockRelease: () => boolean;
  /** The number of readable queues of a topic; undefined if it doesn't exist. */
  readonly queuesOf: (topic: string) => number | undefined;
  readonly hasGroup: (group: string) => boolean;
}

/** For a caller that only loads the file to check it, and has no topics or groups. */
export const NO_ORDER_TABLES: OrderTables = {
  enableNotifyAfterPopOrderLockRelease: () => false,
  queuesOf: () => undefined,
  hasGroup: () => false,
};

/** Called when a blocked queue becomes free. */
export type QueueFree = (topic: string, group: string, queueId: number) => void;

interface QueueOrder {
  info: OrderInfo;
  timer: Timer | undefined;
}

interface GroupOrder {
  readonly topic: string;
  readonly group: string;
  readonly queues: Map<number, QueueOrder>;
}

type OrderBeans = Map<number, ReturnType<OrderInfo['toBean']>>;

export class QueueLevelConsumerManager extends KeyedManager {
  /** The groups that are ordered by key have a table of their own. What is removed here is removed there too. */
  readonly byKey: KeyOrders;
  readonly #tables: OrderTables;
  /** The keys are `topic@group`. */
  readonly #table = new Map<string, GroupOrder>();
  readonly #freeListeners: QueueFree[] = [];
  #running = false;

  constructor(deps: ConfigDependencies, tables: OrderTables) {
    super(deps, 'consumerOrderInfo.json');
    this.#tables = tables;
    this.byKey = new KeyOrders(deps, ({ topic, group, queueId }) => this.#reportFree(topic, group, queueId));
  }

  /** Calls `free` whenever a blocked queue becomes free. */
  whenFree(free: QueueFree): void {
    this.#freeListeners.push(free);
  }

  /** Starts reporting queues that become free, including those that were blocked before the start. */
  start(): void {
    this.#running = true;
    for (const { topic, group, queues } of this.#table.values()) {
      for (const [queueId, order] of queues) this.#retime(topic, group, queueId, order);
    }
  }

  stop(): void {
    this.#running = false;
    this.byKey.stop();
    for (const { queues } of this.#table.values()) for (const order of queues.values()) order.timer?.cancel();
  }

  /**
   * Records the messages that a pop delivers from a queue, with ascending `offsets`. Returns the items for the
   * response: how often each message was delivered before, and the lowest of these numbers. RocketMQ calls this update.
   */
  popped(
    attemptId: string | undefined,
    topic: string,
    group: string,
    queueId: number,
    popTime: number,
    invisibleTime: number,
    offsets: readonly number[],
    isLease = false,
  ): string {
    const { queues } = this.#of(topic, group);
    const info = new OrderInfo(attemptId, popTime, invisibleTime, offsets, this.deps.clock.now());
    info.isLease = isLease;
    let order = queues.get(queueId);
    if (order === undefined) {
      order = { info, timer: undefined };
      queues.set(queueId, order);
    } else {
      info.follow(order.info);
      order.info = info;
    }
    this.#changed(topic, group, queueId, order);
    const consumed = info.consumed ?? NOTHING_CONSUMED;
    let least = consumed.size === offsets.length ? Number.MAX_SAFE_INTEGER : 0;
    let items = '';
    for (const [offset, count] of consumed) {
      items = addItem(items, offsetOrderCountItem(topic, queueId, offset, count));
      least = Math.min(least, count);
    }
    return addItem(items, queueOrderCountItem(topic, queueId, least));
  }

  /** Returns whether a pop must skip this queue. RocketMQ calls this checkBlock. */
  isBlocked(
    attemptId: string | undefined,
    topic: string,
    group: string,
    queueId: number,
    invisibleTime: number,
  ): boolean {
    return this.lastPop(topic, group, queueId)?.blocks(attemptId, invisibleTime, this.deps.clock.now()) ?? false;
  }

  lastPop(topic: string, group: string, queueId: number): OrderInfo | undefined {
    return this.#find(topic, group, queueId)?.info;
  }

  /** Returns the offset after the messages of the last pop, or 0 if there was none. */
  deliveredTo(topic: string, group: string, queueId: number): number {
    return (this.#find(topic, group, queueId)?.info.offsets.at(-1) ?? -1) + 1;
  }

  /** Unblocks a queue after the group's offset in it has been reset. */
  clearBlock(topic: string, group: string, queueId: number): void {
    this.byKey.remove(keyQueueId(topic, group, queueId));
    this.takeLastPop(topic, group, queueId);
  }

  /** Removes and returns the last pop of a queue. */
  takeLastPop(topic: string, group: string, queueId: number): OrderInfo | undefined {
    const order = this.#find(topic, group, queueId);
    if (order === undefined) return undefined;
    order.timer?.cancel();
    this.#of(topic, group).queues.delete(queueId);
    this.entryChanged(keyOf(topic, group));
    return order.info;
  }

  /** Forgets the pops of messages that are lost. Their acknowledgements would move the offset past new messages. */
  clearBeyond(endOf: (topic: string, queueId: number) => number): void {
    this.byKey.removeIf(({ topic, queueId, scanned }) => scanned > endOf(topic, queueId));
    for (const { topic, group, queues } of this.#table.values()) {
      for (const queueId of queues.keys())
        if (this.deliveredTo(topic, group, queueId) > endOf(topic, queueId)) this.clearBlock(topic, group, queueId);
    }
  }

  /** Records an acknowledgement. Returns the offset to commit, or a value of `Acknowledged`. */
  commitAndNext(topic: string, group: string, queueId: number, offset: number, popTime: number): number {
    const order = this.#find(topic, group, queueId);
    if (order === undefined) return Acknowledged.UNKNOWN;
    const next = order.info.acknowledge(offset, popTime);
    // If this acknowledgement has freed the queue, the caller wakes the waiting pops.
    if (next >= 0) this.#changed(topic, group, queueId, order, true);
    return next;
  }

  /** Sets when a delivered message becomes visible again. */
  updateNextVisibleTime(
    topic: string,
    group: string,
    queueId: number,
    offset: number,
    popTime: number,
    nextVisibleTime: number,
  ): void {
    const order = this.#find(topic, group, queueId);
    // Unlike RocketMQ, we ignore an offset that was not delivered.
    if (order === undefined || popTime !== order.info.popTime || !order.info.offsets.includes(offset)) return;
    order.info.nextVisible.set(offset, nextVisibleTime);
    this.#changed(topic, group, queueId, order);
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
   * Removes topics, groups and queues that no longer exist, and queues without a pop for a day. RocketMQ calls this
   * autoClean.
   */
  clean(): void {
    const { queuesOf, hasGroup } = this.#tables;
    const now = this.deps.clock.now();
    this.byKey.removeIf(({ topic, group }) => !hasGroup(group) || queuesOf(topic) === undefined);
    for (const [key, { topic, group, queues }] of this.#table) {
      const count = hasGroup(group) ? (queuesOf(topic) ?? 0) : 0;
      for (const [queueId, order] of queues) {
        const usedMs = Math.max(order.info.lastConsumeMs, ...order.info.nextVisible.values());
        if (queueId < count && now - usedMs <= KEPT_MS) continue;
        order.timer?.cancel();
        queues.delete(queueId);
        this.entryChanged(key);
      }
      if (queues.size === 0) this.#table.delete(key);
    }
  }

  /** Returns the keys `topic@group` of all entries. */
  keys(): Iterable<string> {
    return this.#table.keys();
  }

  /** Returns an entry as the file has it, or undefined if there is none. */
  entry(key: string): OrderBeans | undefined {
    const order = this.#table.get(key);
    return order === undefined || order.queues.size === 0 ? undefined : beansOf(order);
  }

  /** Takes an entry from the master; undefined removes it. @throws on invalid content. */
  adoptEntry(key: string, json: JsonObject | undefined): void {
    const adopted = json && readGroupOrder(key, json);
    this.#remove(key);
    if (adopted === undefined) return;
    this.#table.set(key, adopted);
    for (const [queueId, order] of adopted.queues) this.#changed(adopted.topic, adopted.group, queueId, order);
  }

  protected override document(): PrettyDocument {
    const kept = [...this.#table].filter(([, { queues }]) => queues.size > 0);
    return { orderInfoCount: kept.length, orderedConsumptionLevel: 'QUEUE', table: PrettyTable.of(kept, beansOf) };
  }

  protected override decode(json: JsonObject): void {
    const table = readObject(json, 'table') ?? {};
    const loaded = Object.keys(table).map((key) => [key, readGroupOrder(key, readObject(table, key) ?? {})] as const);
    for (const [key, order] of loaded) if (order !== undefined) this.#table.set(key, order);
  }

  #of(topic: string, group: string): GroupOrder {
    const key = keyOf(topic, group);
    return getOrCreate(this.#table, key, () => ({ topic, group, queues: new Map() }));
  }

  #find(topic: string, group: string, queueId: number): QueueOrder | undefined {
    return this.#table.size === 0 ? undefined : this.#table.get(keyOf(topic, group))?.queues.get(queueId);
  }

  #removeIf(isRemoved: (order: Pick<GroupOrder, 'group' | 'topic'>) => boolean): void {
    this.byKey.removeIf(isRemoved);
    for (const [key, order] of this.#table) {
      if (isRemoved(order)) this.#remove(key);
    }
  }

  #remove(key: string): void {
    for (const { timer } of this.#table.get(key)?.queues.values() ?? []) timer?.cancel();
    if (this.#table.delete(key)) this.entryChanged(key);
  }

  #changed(topic: string, group: string, queueId: number, order: QueueOrder, callerWakes = false): void {
    this.entryChanged(keyOf(topic, group));
    this.#retime(topic, group, queueId, order, callerWakes);
  }

  /**
   * Sets the timer for the end of a block. `callerWakes` is true if the caller itself wakes pops when the queue is
   * already free.
   */
  #retime(topic: string, group: string, queueId: number, order: QueueOrder, callerWakes = false): void {
    if (!this.#running || !(order.info.isLease || this.#tables.enableNotifyAfterPopOrderLockRelease())) return;
    const { clock } = this.deps;
    const now = clock.now();
    const freeAt = order.info.freeAt(now);
    if (freeAt === undefined) return;
    order.timer?.cancel();
    order.timer = undefined;
    if (callerWakes && freeAt <= now) return;
    order.timer = clock.after(Math.min(freeAt - now, KEPT_MS), () => {
      order.timer = undefined;
      // Another message of the pop may block for longer, and a timer may fire before the wall clock has got there.
      this.#retime(topic, group, queueId, order, true);
      this.#reportFree(topic, group, queueId);
    });
  }

  #reportFree(topic: string, group: string, queueId: number): void {
    for (const free of this.#freeListeners) free(topic, group, queueId);
  }
}

function beansOf({ queues }: GroupOrder): OrderBeans {
  return new Map([...queues].map(([queueId, { info }]) => [queueId, info.toBean()]));
}

/**
 * Reads one entry of the file. Returns undefined if its key is not of the form `topic@group`; RocketMQ skips such
 * entries too.
 */
function readGroupOrder(key: string, json: JsonObject): GroupOrder | undefined {
  const queues = new Map<number, QueueOrder>();
  for (const queueId of Object.keys(json)) {
    const info = readObject(json, queueId);
    if (info !== undefined) queues.set(toInteger(queueId, key), { info: OrderInfo.of(info), timer: undefined });
  }
  const at = key.indexOf('@');
  return at > 0 ? { topic: key.slice(0, at), group: key.slice(at + 1), queues } : undefined;
}

function keyOf(topic: string, group: string): string {
  return `${topic}@${group}`;
}
