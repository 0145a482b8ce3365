// Keeps the connected consumers, by group. Heartbeats add them. They are removed when they unregister, when
// their connection closes, or after two minutes without a heartbeat. When the members or topics of a group change, all
// its clients are notified, so that they divide the queues again ("rebalance").
//
// RocketMQ has this in ConsumerManager, DefaultConsumerIdsChangeListener and ClientHousekeepingService.

import {
  type Clock,
  type Findings,
  InTurns,
  type Logger,
  type RecordEvent,
  type Timer,
} from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import type { SubscriptionData } from '../../../protocol/filter/index.ts';
import type { ConsumeBehaviour } from '../../../protocol/heartbeat/index.ts';
import type { Channel } from '../../../remoting/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { ChannelGroups, CLIENT_SCAN_INTERVAL_MS } from './channel-groups.ts';
import { type ClientChannelInfo, ConsumerGroupInfo, type LiveSubscription } from './consumer-group-info.ts';
import { MemberNotices } from './member-notices.ts';
import { NOT_SUBSCRIBED } from './subscription-difference.ts';
import { RECONNECT_MS, SubscriptionDifferences } from './subscription-differences.ts';

/** Notifications go out this often if `realTimeNotifyConsumerChange` is off. */
const NOTIFY_INTERVAL_MS = 15_000;

/**
 * A listener learns of all subscriptions of a group, after each heartbeat that has any and when a member leaves. It
 * also learns of a group whose last client has gone.
 */
export interface SubscriptionListener {
  register(group: string, subscriptions: readonly SubscriptionData[]): void;
  unregister(group: string): void;
}

type MemberListener = (group: string, clientId: string, how: 'joined' | 'unregistered' | 'gone') => void;

export class ConsumerManager {
  readonly differences: SubscriptionDifferences;
  readonly #config: BrokerConfig;
  readonly #clock: Clock;
  readonly #scanning: InTurns;
  readonly #logger: Logger;
  readonly #findings: Findings;
  readonly #groups = new Map<string, ConsumerGroupInfo>();
  readonly #channelGroups: ChannelGroups;
  readonly #notices: MemberNotices;
  readonly #toNotify = new Set<string>();
  readonly #listener: SubscriptionListener | undefined;
  #memberListener: MemberListener | undefined;
  #timers: Timer[] = [];

  constructor(
    config: BrokerConfig,
    clock: Clock,
    logger: Logger,
    findings: Findings,
    recordEvent: RecordEvent,
    listener?: SubscriptionListener,
  ) {
    this.#listener = listener;
    this.#config = config;
    this.#clock = clock;
    this.#scanning = new InTurns(clock);
    this.#logger = logger;
    this.#findings = findings;
    this.#notices = new MemberNotices(clock);
    this.differences = new SubscriptionDifferences(config, clock, findings, recordEvent);
    this.#channelGroups = new ChannelGroups('consumer', config, logger, (group, channel) =>
      this.#leave(group, channel),
    );
  }

  /** Starts checking for clients without heartbeats. */
  start(): void {
    this.differences.start();
    this.#timers = [
      this.#clock.every(CLIENT_SCAN_INTERVAL_MS, () => this.scanNotActive()),
      this.#clock.every(NOTIFY_INTERVAL_MS, () => this.#notifyWaiting()),
    ];
  }

  stop(): void {
    this.differences.stop();
    this.#notices.stop();
    for (const timer of this.#timers) timer.cancel();
    this.#timers = [];
  }

  /** `listener` is called when a connection joins or leaves a group, before the subscriptions are compared. */
  onMemberChange(listener: MemberListener): void {
    this.#memberListener = listener;
  }

  askToRebalance(group: string): void {
    const info = this.find(group);
    if (info?.isBroadcasting === false) this.#notify(info);
  }

  /** Returns a topic that some connected members of a group subscribe to and others don't, if there is one. */
  unsharedTopic(group: string): string | undefined {
    const info = this.find(group);
    return [...(this.differences.ofGroup(group)?.keys() ?? [])].find((topic) => {
      const variants = info?.variantsOf(topic);
      return variants !== undefined && variants.size > 1 && variants.has(NOT_SUBSCRIBED);
    });
  }

  find(group: string): ConsumerGroupInfo | undefined {
    return this.#groups.get(group);
  }

  groups(): IterableIterator<ConsumerGroupInfo> {
    return this.#groups.values();
  }

  /** Returns a connected group's subscription to a topic, with its filter. */
  subscription(group: string, topic: string): LiveSubscription | undefined {
    return this.#groups.get(group)?.subscriptions.get(topic);
  }

  /** Returns true if the group is connected but no longer subscribes to the topic. */
  hasLeft(group: string, topic: string): boolean {
    const subscriptions = this.#groups.get(group)?.subscriptions;
    if (subscriptions === undefined || subscriptions.size === 0 || subscriptions.has(topic)) return false;
    // A pop consumer of a topic also reads its retry topic, without subscribing to it. RocketMQ calls this
    // compensateSubscribeData.
    return !subscriptions.has(normalTopicOf(topic, group));
  }

  groupsOn(channel: Channel): ConsumerGroupInfo[] {
    return [...this.#channelGroups.of(channel)].flatMap((group) => this.#groups.get(group) ?? []);
  }

  /** Returns the connected groups that subscribe to a topic. */
  groupsOfTopic(topic: string): string[] {
    return [...this.#groups.values()].filter((info) => info.subscriptions.has(topic)).map((info) => info.groupName);
  }

  /**
   * Records one group of a heartbeat. Returns true if its members or topics have changed.
   * @param subscriptions undefined if the heartbeat has none; the known ones stay
   * @param notify whether the group wants notifications of changes
   */
  register(
    group: string,
    client: ClientChannelInfo,
    behaviour: ConsumeBehaviour,
    subscriptions: readonly SubscriptionData[] | undefined,
    notify: boolean,
  ): boolean {
    const info = this.#groups.getOrInsertComputed(
      group,
      () => new ConsumerGroupInfo(group, behaviour, this.#logger, this.#findings),
    );
    this.#channelGroups.add(client.channel, group);
    const newChannel = info.updateChannel(client, behaviour);
    if (newChannel) this.#memberListener?.(group, client.clientId, 'joined');
    const change = subscriptions === undefined ? 'nothing' : info.updateSubscriptions(client.channel, subscriptions);
    const newTopics = change === 'topics';
    if (change !== 'nothing') this.differences.compare(info, 0);
    if ((newChannel || newTopics) && notify && !info.isBroadcasting) this.#notify(info);
    if (subscriptions !== undefined) this.#tellListener(info);
    return newChannel || newTopics;
  }

  /** Removes a client from a group at its own request. */
  unregister(group: string, channel: Channel, notify: boolean): void {
    const info = this.#groups.get(group);
    if (info === undefined) return;
    for (const one of [...info.predecessorsOf(channel), channel]) {
      this.#channelGroups.delete(one, group);
      this.#remove(info, one, 'unregistered');
    }
    if (notify && !info.isBroadcasting) this.#notify(info);
  }

  /** Closes connections without a heartbeat for `channelExpiredTimeout` ms, and removes their clients. */
  scanNotActive(): void {
    if (!this.#scanning.isBusy) this.#scanning.run(this.#closeSilent());
  }

  *#closeSilent(): Generator<void, void> {
    const now = this.#clock.monotonic();
    for (const info of this.#groups.values()) {
      for (const client of info.channels.values()) {
        if (now - client.lastUpdateMs > this.#config.channelExpiredTimeout) {
          this.#channelGroups.close(
            client.channel,
            `no heartbeat of consumer ${client.clientId}, group ${info.groupName}`,
          );
        }
        yield;
      }
    }
  }

  /** Removes a closed connection from one of its groups. */
  #leave(group: string, channel: Channel): void {
    const info = this.#groups.get(group);
    if (info === undefined) return;
    this.#remove(info, channel, 'gone');
    // As in RocketMQ, the members are notified here even if the group has turned `notifyConsumerIdsChangedEnable` off.
    if (!info.isBroadcasting) this.#notify(info);
  }

  #remove(info: ConsumerGroupInfo, channel: Channel, how: 'unregistered' | 'gone'): void {
    const client = info.channels.get(channel);
    if (client !== undefined) {
      info.forget(channel);
      this.#memberListener?.(info.groupName, client.clientId, how);
      this.#logger.info(`consumer ${client.clientId} of group ${info.groupName} is ${how}`, {
        address: channel.remoteAddress,
      });
      this.differences.compare(info, how === 'gone' ? RECONNECT_MS : 0);
    }
    if (info.channels.size > 0) this.#tellListener(info);
    else if (this.#groups.delete(info.groupName)) this.#listener?.unregister(info.groupName);
  }

  #tellListener({ groupName, subscriptions }: ConsumerGroupInfo): void {
    this.#listener?.register(
      groupName,
      Array.from(subscriptions.values(), ({ data }) => data),
    );
  }

  #notify(info: ConsumerGroupInfo): void {
    if (!this.#config.notifyConsumerIdsChangedEnable) return;
    if (this.#config.realTimeNotifyConsumerChange) this.#notices.tell(info);
    else this.#toNotify.add(info.groupName);
  }

  #notifyWaiting(): void {
    for (const group of this.#toNotify) {
      const info = this.#groups.get(group);
      if (info !== undefined) this.#notices.tell(info);
    }
    this.#toNotify.clear();
  }
}
