// Subscriptions of clients to lite topics, by client and by queue. They are kept in memory only. Clients renew them
// regularly, and a subscription that is not renewed expires.
//
//   client ─► Subscription { group, topic, queues }          queue ─► clients that subscribe to it
//
// A wildcard group consumes all lite topics of its parent. Its clients are listed under the made-up queue name
// <topic>@<group>. RocketMQ calls this class LiteSubscriptionRegistryImpl.

import { type BaseDependencies, newMap, newSet, removeInner } from '../../../common/index.ts';
import { type Channel, RequestCode } from '../../../remoting/index.ts';
import type { ConsumerOffsetManager } from '../../state/offset/consumer-offset-manager.ts';
import type { SubscriptionGroupManager } from '../../state/subscription/subscription-group-manager.ts';
import { liteParts } from '../../state/topic/lite-names.ts';
import type { QueueTracker } from '../by-queue/queue-tracker.ts';
import { clientQuota, isExclusive, isReset, isWildcardGroup } from './lite-metadata.ts';
import type { LiteSettings } from './lite-settings.ts';

export interface ClientGroup {
  readonly clientId: string;
  readonly group: string;
}

export interface LiteSubscription {
  readonly group: string;
  readonly topic: string;
  /** The names of the light queues that the client subscribes to. */
  readonly queues: Set<string>;
  /** The wall-clock time in ms of the last renewal. */
  updatedAt: number;
}

/**
 * Where a new subscription begins to read: at the start or the end (POLICY), at an offset, or `value` messages before
 * the group's offset (TAIL_N).
 */
export interface OffsetOption {
  readonly type: 'POLICY' | 'OFFSET' | 'TAIL_N' | 'TIMESTAMP';
  readonly value: number;
}

const POLICY_MIN = 1;
const POLICY_MAX = 2;
const FROM_MIN: OffsetOption = { type: 'POLICY', value: POLICY_MIN };

/** Is notified of every change of a subscription. RocketMQ calls this LiteCtlListener. */
export interface SubscriptionListener {
  subscribed(clientId: string, group: string, queue: string): void;
  unsubscribed(clientId: string, group: string, queue: string): void;
  /** The client has no subscriptions any more. */
  gone(clientId: string): void;
}

export interface LiteSubscriptionsOptions extends BaseDependencies {
  readonly config: LiteSettings;
  readonly groups: SubscriptionGroupManager;
  readonly offsets: ConsumerOffsetManager;
  readonly order: QueueTracker;
  /**
   * Returns the listener. This is a function because the listener needs the subscriptions, and so is constructed after
   * them.
   */
  readonly listener: () => SubscriptionListener;
  /** Whether a lite topic belongs to this broker or has messages here. RocketMQ calls this isSubscriptionActive. */
  readonly isActive: (topic: string, queue: string) => boolean;
  /** The queue offset after the last message. */
  readonly endOf: (queue: string) => number;
}

export class LiteSubscriptions {
  readonly #options: LiteSubscriptionsOptions;
  readonly #channels = new Map<string, Channel>();
  readonly #clients = new Map<string, LiteSubscription>();
  /** Holds the subscribers by queue and client id. A client belongs to one group. */
  readonly #queues = new Map<string, Map<string, ClientGroup>>();
  /** For each topic that contains lite topics: the groups that read all of those lite topics, and have a subscriber. */
  readonly #wildcards = new Map<string, Set<string>>();
  #count = 0;

  constructor(options: LiteSubscriptionsOptions) {
    this.#options = options;
  }

  /** Returns the number of pairs of client and lite topic. */
  get count(): number {
    return this.#count;
  }

  /** Returns the number of clients whose connection is known. */
  get connections(): number {
    return this.#channels.size;
  }

  of(clientId: string): LiteSubscription | undefined {
    return this.#clients.get(clientId);
  }

  clientsOf(group: string): string[] {
    const clients: string[] = [];
    for (const [clientId, subscription] of this.#clients) if (subscription.group === group) clients.push(clientId);
    return clients;
  }

  /** Remembers the connection through which a client is notified when it loses a subscription. */
  heardFrom(clientId: string, channel: Channel): void {
    this.#channels.set(clientId, channel);
  }

  /**
   * Returns why a client may not subscribe to these lite topics, or undefined. If `whole` is true, the lite topics
   * replace its present subscriptions. The quota applies to what the client would have afterwards. Unlike Gantry,
   * RocketMQ checks only additions, and allows any number in one request.
   */
  overQuota(
    clientId: string,
    group: string,
    topic: string,
    queues: ReadonlySet<string>,
    whole: boolean,
  ): string | undefined {
    const { config, groups, isActive } = this.#options;
    const own = this.#clients.get(clientId)?.queues;
    let fresh = 0;
    let known = 0;
    for (const queue of queues) {
      if (own?.has(queue) === true) known++;
      else if (isActive(topic, queue)) fresh++;
    }
    if (fresh === 0) return undefined;
    const before = own?.size ?? 0;
    const after = fresh + (whole ? known : before);
    if (this.#count - before + after > config.maxLiteSubscriptionCount) {
      return `lite subscription quota exceeded ${config.maxLiteSubscriptionCount} (maxLiteSubscriptionCount)`;
    }
    const quota = clientQuota(groups.find(group));
    if (after <= quota) return undefined;
    return `lite subscription quota exceeded ${quota} (lite.sub.client.quota of the group ${group}, for the client ${clientId})`;
  }

  /** Adds subscriptions of a client. Lite topics of other brokers are ignored. */
  add(clientId: string, group: string, topic: string, queues: ReadonlySet<string>, from?: OffsetOption): void {
    const subscription = this.#subscription(clientId, group, topic);
    const client = { clientId, group: subscription.group };
    const exclusive = isExclusive(this.#options.groups.find(group));
    for (const queue of queues) {
      if (!this.#options.isActive(topic, queue)) continue;
      if (exclusive) this.#exclude(client, queue);
      if (from !== undefined) this.#moveTo(queue, group, from);
      subscription.queues.add(queue);
      this.#link(client, queue);
    }
  }

  /** Renews the subscriptions of a client. */
  renew(clientId: string): void {
    const subscription = this.#clients.get(clientId);
    if (subscription !== undefined) subscription.updatedAt = this.#options.clock.now();
  }

  /** Removes subscriptions of a client. */
  remove(clientId: string, group: string, topic: string, queues: ReadonlySet<string>): void {
    if (!this.#clients.has(clientId)) return;
    const subscription = this.#subscription(clientId, group, topic);
    const reset = isReset(this.#options.groups.find(group), 'unsubscribe');
    for (const queue of queues) {
      subscription.queues.delete(queue);
      if (this.#unlink(clientId, queue) && reset) this.#moveTo(queue, subscription.group, FROM_MIN);
    }
  }

  /** Replaces all subscriptions of a client. For a wildcard group, this means all lite topics of the parent. */
  replace(clientId: string, group: string, topic: string, queues: ReadonlySet<string>): void {
    const wildcard = isWildcardGroup(this.#options.groups.find(group));
    let wanted = queues;
    if (wildcard) {
      wanted = new Set([wildcardName(topic, group)]);
      this.#wildcards.getOrInsertComputed(topic, newSet).add(group);
    } else {
      wanted = new Set([...queues].filter((queue) => this.#options.isActive(topic, queue)));
    }
    const subscription = this.#subscription(clientId, group, topic);
    const client = { clientId, group: subscription.group };
    for (const queue of [...subscription.queues]) {
      if (wanted.has(queue)) continue;
      subscription.queues.delete(queue);
      this.#unlink(clientId, queue);
    }
    for (const queue of wanted) {
      subscription.queues.add(queue);
      this.#link(client, queue);
    }
  }

  /**
   * Forgets all subscriptions and pops when the broker changes its role. They would become outdated, because clients
   * unsubscribe and acknowledge only at the current master.
   */
  forget(): void {
    this.#options.order.forget();
    for (const clientId of [...this.#clients.keys()]) this.removeAll(clientId);
  }

  /** Removes all subscriptions of a client. */
  removeAll(clientId: string): void {
    this.#channels.delete(clientId);
    const subscription = this.#clients.get(clientId);
    if (subscription === undefined) return;
    this.#clients.delete(clientId);
    for (const queue of subscription.queues) this.#unlink(clientId, queue);
    this.#options.listener().gone(clientId);
  }

  /** Removes the subscriptions to a deleted lite topic. */
  removeQueue(queue: string): void {
    const clients = this.#queues.get(queue);
    if (clients === undefined) return;
    this.#queues.delete(queue);
    for (const { clientId, group } of clients.values()) {
      this.#clients.get(clientId)?.queues.delete(queue);
      this.#count--;
      this.#options.listener().unsubscribed(clientId, group, queue);
    }
  }

  /** Returns the clients of one group that subscribe to a queue. */
  subscribers(group: string, queue: string): ClientGroup[] {
    const parent = liteParts(queue)?.parent ?? '';
    if (isWildcardGroup(this.#options.groups.find(group))) return this.wildcardSubscribers(group, parent);
    return [...(this.#queues.get(queue)?.values() ?? [])].filter((client) => client.group === group);
  }

  /** Returns the clients that subscribe to a queue, by group. */
  allSubscribers(queue: string): Map<string, ClientGroup[]> {
    const byGroup = Map.groupBy(this.#queues.get(queue)?.values() ?? [], ({ group }) => group);
    if (this.#wildcards.size === 0) return byGroup;
    const parent = liteParts(queue)?.parent ?? '';
    for (const group of this.#wildcards.get(parent) ?? []) {
      const clients = this.wildcardSubscribers(group, parent);
      if (clients.length > 0 && !byGroup.has(group)) byGroup.set(group, clients);
    }
    return byGroup;
  }

  wildcardSubscribers(group: string, topic: string): ClientGroup[] {
    return [...(this.#queues.get(wildcardName(topic, group))?.values() ?? [])];
  }

  get isEmpty(): boolean {
    return this.#queues.size === 0 && this.#wildcards.size === 0;
  }

  /** Removes subscriptions that were not renewed, and connections of clients without subscriptions. */
  clean(): void {
    const { clock, config, logger } = this.#options;
    const oldest = clock.now() - config.liteSubscriptionCheckTimeoutMills;
    for (const [clientId, { group, topic, updatedAt }] of this.#clients) {
      if (updatedAt >= oldest) continue;
      logger.info(`lite subscriptions of ${clientId} (group ${group}, topic ${topic}) end: it did not renew them`);
      this.removeAll(clientId);
    }
    // A client has a connection but no subscription if it was refused, or if another client took over its only lite
    // topic.
    for (const clientId of this.#channels.keys()) if (!this.#clients.has(clientId)) this.#channels.delete(clientId);
  }

  #subscription(clientId: string, group: string, topic: string): LiteSubscription {
    const now = this.#options.clock.now();
    const subscription = this.#clients.getOrInsertComputed(clientId, () => ({
      group,
      topic,
      queues: new Set(),
      updatedAt: now,
    }));
    subscription.updatedAt = now;
    return subscription;
  }

  #link(client: ClientGroup, queue: string): void {
    const clients = this.#queues.getOrInsertComputed(queue, newMap);
    if (clients.has(client.clientId)) return;
    clients.set(client.clientId, client);
    this.#count++;
    this.#options.listener().subscribed(client.clientId, client.group, queue);
  }

  #unlink(clientId: string, queue: string): boolean {
    const clients = this.#queues.get(queue);
    const client = clients?.get(clientId);
    if (clients === undefined || client === undefined) return false;
    clients.delete(clientId);
    this.#count--;
    this.#options.listener().unsubscribed(clientId, client.group, queue);
    if (clients.size > 0) return true;
    this.#queues.delete(queue);
    // If this was the entry of a wildcard group, <topic>@<group>, the group has lost its last client. The name is split
    // at its last "@", since a group's name never contains one.
    const at = queue.lastIndexOf('@');
    if (at >= 0) removeInner(this.#wildcards, queue.slice(0, at), queue.slice(at + 1));
    return true;
  }

  /**
   * In an exclusive group, only one client may subscribe to each lite topic. This takes a lite topic away from its
   * present client, and notifies that client.
   */
  #exclude(newcomer: ClientGroup, queue: string): void {
    const { groups, logger } = this.#options;
    for (const { clientId, group } of [...(this.#queues.get(queue)?.values() ?? [])]) {
      // Unlike in RocketMQ, a client that repeats its own subscription is not notified, because it would drop the
      // subscription.
      if (group !== newcomer.group || clientId === newcomer.clientId) continue;
      const subscription = this.#clients.get(clientId);
      subscription?.queues.delete(queue);
      this.#unlink(clientId, queue);
      if (subscription?.queues.size === 0) this.#clients.delete(clientId);
      const reset = isReset(groups.find(group), 'exclusive');
      logger.info(
        `${queue} of group ${group} goes from ${clientId} to ${newcomer.clientId}${reset ? ', from its beginning' : ''}`,
      );
      this.#channels.get(clientId)?.sendOneway(RequestCode.NOTIFY_UNSUBSCRIBE_LITE, {
        clientId,
        consumerGroup: group,
        liteTopic: liteParts(queue)?.lite,
      });
      if (reset) this.#moveTo(queue, group, FROM_MIN);
    }
  }

  /** Resets a group's offset in a queue. As in RocketMQ's resetOffset, the option TIMESTAMP has no effect. */
  #moveTo(queue: string, group: string, { type, value }: OffsetOption): void {
    const { endOf, logger, offsets, order } = this.#options;
    const current = offsets.query(group, queue, 0);
    let target = -1;
    if (type === 'POLICY' && value === POLICY_MIN) target = 0;
    else if (type === 'POLICY' && value === POLICY_MAX) target = endOf(queue);
    else if (type === 'OFFSET') target = value;
    else if (type === 'TAIL_N' && current >= 0) target = Math.max(0, current - value);
    if (target < 0 || target === current) return;
    logger.info(`offset of ${queue}@${group} is moved from ${current} to ${target}`);
    offsets.assignReset(group, queue, 0, target);
    order.remove({ group, topic: queue, queueId: 0 });
  }
}

function wildcardName(topic: string, group: string): string {
  return `${topic}@${group}`;
}
