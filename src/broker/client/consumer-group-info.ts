// Keeps a consumer group as its connected clients describe it: its members and their subscriptions. The name is
// RocketMQ's.

import type { Logger } from '../../common/index.ts';
import { type SubscriptionData, type TagFilter, tagFilterOf } from '../../filter/index.ts';
import type { Channel } from '../../remoting/index.ts';

/** The names of these three types, and their values, are RocketMQ's. */
export type ConsumeType = 'CONSUME_ACTIVELY' | 'CONSUME_PASSIVELY' | 'CONSUME_POP';
export type MessageModel = 'BROADCASTING' | 'CLUSTERING' | 'LITE_SELECTIVE';
export type ConsumeFromWhere =
  | 'CONSUME_FROM_LAST_OFFSET'
  | 'CONSUME_FROM_LAST_OFFSET_AND_FROM_MIN_WHEN_BOOT_FIRST'
  | 'CONSUME_FROM_MIN_OFFSET'
  | 'CONSUME_FROM_MAX_OFFSET'
  | 'CONSUME_FROM_FIRST_OFFSET'
  | 'CONSUME_FROM_TIMESTAMP';

/** How a group's clients consume. A field is undefined if the client sent an unknown name. */
export interface ConsumeBehaviour {
  readonly consumeType: ConsumeType | undefined;
  readonly messageModel: MessageModel | undefined;
  readonly consumeFromWhere: ConsumeFromWhere | undefined;
}

/** A client on one connection. The name is RocketMQ's. */
export interface ClientChannelInfo {
  readonly channel: Channel;
  readonly clientId: string;
  /** Language and version come from the client's requests. */
  readonly language: string;
  readonly version: number;
  /** How a gRPC client describes itself, for diagnosis only. */
  properties?: ReadonlyMap<string, string> | undefined;
  /** The monotonic time of the last heartbeat. */
  lastUpdateMs: number;
}

/** A subscription, with the compiled filter for pulls. */
export interface LiveSubscription {
  readonly data: SubscriptionData;
  readonly filter: TagFilter;
}

export class ConsumerGroupInfo {
  readonly groupName: string;
  behaviour: ConsumeBehaviour;
  readonly subscriptions: Map<string, LiveSubscription> = new Map();
  readonly channels: Map<Channel, ClientChannelInfo> = new Map();
  /** The topics in each member's last heartbeat. Members that never sent subscriptions are missing. */
  readonly #topics = new Map<Channel, ReadonlySet<string>>();
  /** These disagreements between members have been logged. They are forgotten when the group drops a topic. */
  readonly #told = new Set<string>();
  readonly #logger: Logger;

  constructor(groupName: string, behaviour: ConsumeBehaviour, logger: Logger) {
    this.groupName = groupName;
    this.behaviour = behaviour;
    this.#logger = logger;
  }

  get isBroadcasting(): boolean {
    return this.behaviour.messageModel === 'BROADCASTING';
  }

  /** Returns the client ids, one for each connection. */
  clientIds(): string[] {
    return [...this.channels.values()].map((client) => client.clientId);
  }

  findClient(clientId: string): ClientChannelInfo | undefined {
    for (const client of this.channels.values()) if (client.clientId === clientId) return client;
    return undefined;
  }

  /** Records a heartbeat. Returns true if the connection is new to the group. */
  updateChannel(client: ClientChannelInfo, behaviour: ConsumeBehaviour): boolean {
    this.behaviour = behaviour;
    const known = this.channels.get(client.channel);
    if (known === undefined) {
      this.channels.set(client.channel, client);
      this.#logger.info(`consumer ${client.clientId} of group ${this.groupName} is connected`, {
        address: client.channel.remoteAddress,
      });
      return true;
    }
    if (known.clientId !== client.clientId) {
      this.#logger.error(
        `connection ${client.channel.remoteAddress} of group ${this.groupName} was client ${known.clientId} and is now ${client.clientId}`,
      );
      this.channels.set(client.channel, client);
    }
    known.lastUpdateMs = client.lastUpdateMs;
    known.properties = client.properties;
    return false;
  }

  /** Whether a member has sent its subscriptions. */
  hasNamedTopics(channel: Channel): boolean {
    return this.#topics.has(channel);
  }

  /**
   * Applies the subscriptions of a member: adds new topics, and replaces subscriptions by newer versions. Drops topics
   * that no member subscribes to any more. Returns true if the set of topics has changed.
   *
   * In RocketMQ, by contrast, each heartbeat replaces all topics of the group. So members with different topics keep
   * removing each other's subscriptions.
   */
  updateSubscriptions(channel: Channel, subscriptions: readonly SubscriptionData[]): boolean {
    let changed = false;
    const named = new Set<string>();
    for (const data of subscriptions) {
      named.add(data.topic);
      const known = this.subscriptions.get(data.topic);
      if (known === undefined) changed = true;
      else if (data.subVersion <= known.data.subVersion) continue;
      this.subscriptions.set(data.topic, { data, filter: tagFilterOf(data) });
    }
    this.#topics.set(channel, named);
    if (named.size < this.subscriptions.size && this.#dropUnnamed()) changed = true;
    if (named.size < this.subscriptions.size) this.#tellOfDisagreement(channel, named);
    return changed;
  }

  /** Removes a member, and the topics that only it subscribed to. */
  forget(channel: Channel): void {
    this.channels.delete(channel);
    if (this.#topics.delete(channel) && this.#topics.size > 0) this.#dropUnnamed();
  }

  /** Drops topics that no member subscribes to. Returns true if there were any. */
  #dropUnnamed(): boolean {
    const named = new Set<string>();
    for (const topics of this.#topics.values()) for (const topic of topics) named.add(topic);
    let dropped = false;
    for (const topic of this.subscriptions.keys()) {
      if (named.has(topic)) continue;
      this.subscriptions.delete(topic);
      this.#logger.info(`group ${this.groupName} no longer subscribes to ${topic}`);
      dropped = true;
    }
    if (dropped) this.#told.clear();
    return dropped;
  }

  /** Logs once that a member doesn't subscribe to topics that others of its group do. */
  #tellOfDisagreement(channel: Channel, named: ReadonlySet<string>): void {
    const missing = [...this.subscriptions.keys()].filter((topic) => !named.has(topic)).sort();
    const text = missing.join(', ');
    if (this.#told.has(text)) return;
    this.#told.add(text);
    this.#logger.warn(
      `the members of group ${this.groupName} subscribe to different topics: ${this.channels.get(channel)?.clientId} does not read ${text}. ` +
        'The queues of a topic are shared among all members, so those that fall to it are not read',
    );
  }
}
