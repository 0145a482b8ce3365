// Keeps a consumer group as its connected clients describe it: its members and their subscriptions. The name is
// RocketMQ's.
//
// Unlike RocketMQ, a client id is listed once in its group, even while it has two connections.

import type { Caller } from '../../../auth/index.ts';
import type { Findings, Logger } from '../../../common/index.ts';
import { type SubscriptionData, type TagFilter, tagFilterOf } from '../../../protocol/filter/index.ts';
import type { ConsumeBehaviour } from '../../../protocol/heartbeat/index.ts';
import { retryTopic, SUB_ALL } from '../../../protocol/index.ts';
import type { Channel } from '../../../remoting/index.ts';
import { filterKey } from '../filter/member-filters.ts';
import { NOT_SUBSCRIBED, type Variant } from './subscription-difference.ts';

/** A finding is kept for three heartbeat intervals. */
const FINDING_MS = 90_000;

/** A client on one connection. The name is RocketMQ's. */
export interface ClientChannelInfo {
  readonly channel: Channel;
  readonly clientId: string;
  /** The user of the last heartbeat, under access control. */
  caller?: Caller | undefined;
  /** Language and version come from the client's requests. */
  readonly language: string;
  readonly version: number;
  /** How a gRPC client or Gantry's own client describes itself, for diagnosis only. */
  properties?: ReadonlyMap<string, string> | undefined;
  /** True if the connection is one that Gantry's proxy keeps for a gRPC client. */
  readonly isGrpc?: boolean;
  /** The monotonic time of the last heartbeat. */
  lastUpdateMs: number;
  /** The monotonic time at which the connection joined its group. */
  joinedMs?: number;
}

/** A subscription, with the compiled filter for pulls. */
export interface LiveSubscription {
  readonly data: SubscriptionData;
  readonly filter: TagFilter;
}

/** One member's subscription, with its `filterKey`. */
interface MemberSubscription {
  readonly data: SubscriptionData;
  readonly key: string;
}

/** The subscriptions of one member, by topic. */
export type MemberSubscriptions = ReadonlyMap<string, MemberSubscription>;

/**
 * Above this size, a group whose members all have the same filters keeps its subscriptions when one of them leaves,
 * with a version that may be that member's. Looking at all others would make a restart cost the square of the size.
 */
const MAX_SMALL_GROUP = 16;

export class ConsumerGroupInfo {
  readonly groupName: string;
  behaviour: ConsumeBehaviour;
  /** For each topic, the subscription with the highest version that a connected member has. */
  readonly subscriptions: Map<string, LiveSubscription> = new Map();
  readonly channels: Map<Channel, ClientChannelInfo> = new Map();
  /** The subscriptions in each member's last heartbeat. Members that never sent any are missing. */
  readonly #members = new Map<Channel, MemberSubscriptions>();
  /** How many members have each set of topics and filters, and each client id. */
  readonly #signatures = new Map<string, number>();
  readonly #ids = new Map<string, number>();
  /** The newest connection of each client id that was looked for. */
  readonly #found = new Map<string, ClientChannelInfo>();
  /** These disagreements between members have been logged. They are forgotten when the group drops a topic. */
  readonly #told = new Set<string>();
  readonly #logger: Logger;
  readonly #findings: Findings;

  constructor(groupName: string, behaviour: ConsumeBehaviour, logger: Logger, findings: Findings) {
    this.groupName = groupName;
    this.behaviour = behaviour;
    this.#logger = logger;
    this.#findings = findings;
  }

  get isBroadcasting(): boolean {
    return this.behaviour.messageModel === 'BROADCASTING';
  }

  /**
   * Returns the client ids. With `topic`, it omits members known to read only others. Unlike in RocketMQ, each id is
   * listed once: a client that has replaced a dead connection has two, and nobody would read the share of the second.
   */
  clientIds(topic?: string): string[] {
    const reads = ({ channel }: ClientChannelInfo): boolean =>
      topic === undefined || this.#members.get(channel)?.has(topic) !== false;
    return [...new Set([...this.channels.values()].filter(reads).map((client) => client.clientId))];
  }

  findClient(clientId: string): ClientChannelInfo | undefined {
    if (this.#ids.has(clientId) && !this.#found.has(clientId)) {
      this.#found.set(clientId, [...this.channels.values()].findLast((client) => client.clientId === clientId)!);
    }
    return this.#found.get(clientId);
  }

  /** Returns the newest connection with the client id of `channel`, unless that is `channel` itself. */
  successorOf(channel: Channel): Channel | undefined {
    const own = this.channels.get(channel);
    const newest = own && this.findClient(own.clientId)?.channel;
    return newest === channel ? undefined : newest;
  }

  /**
   * Returns the dead connections that the client of `channel` has replaced: those with its id, and without a heartbeat
   * since it has joined. Members that broadcast or use several proxies share ids, and replace nothing.
   */
  predecessorsOf(channel: Channel): Channel[] {
    const own = this.channels.get(channel);
    if (own === undefined || own.isGrpc || this.isBroadcasting || this.#ids.get(own.clientId) === 1) return [];
    return [...this.channels.values()]
      .filter(({ clientId, lastUpdateMs }) => clientId === own.clientId && lastUpdateMs < (own.joinedMs ?? 0))
      .map((client) => client.channel);
  }

  /** Records a heartbeat. Returns true if the connection is new to the group. */
  updateChannel(client: ClientChannelInfo, behaviour: ConsumeBehaviour): boolean {
    this.behaviour = behaviour;
    const known = this.channels.get(client.channel);
    if (known?.clientId !== client.clientId) {
      for (const { clientId } of [known ?? client, client]) this.#found.delete(clientId);
      if (known !== undefined) count(this.#ids, known.clientId, -1);
      count(this.#ids, client.clientId, 1);
    }
    if (known === undefined) {
      client.joinedMs = client.lastUpdateMs;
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
    known.caller = client.caller;
    // A gRPC client may send its heartbeats through several proxies. Members that broadcast share no queues.
    if (!client.isGrpc && !this.isBroadcasting) this.#reportSharedId(client);
    return false;
  }

  /**
   * A client that has reconnected may still be listed with its old connection. So two connections are taken for two
   * clients only if the older one sends a heartbeat after the newer one has joined.
   */
  #reportSharedId({ channel, clientId }: ClientChannelInfo): void {
    if (this.#ids.get(clientId) === 1) return;
    const newest = this.successorOf(channel);
    if (newest === undefined) return;
    this.#findings.raise({
      id: 'client-id-shared',
      subject: `${clientId}@${this.groupName}`,
      severity: 'warning',
      text: `Two members of group ${this.groupName}, at ${channel.remoteAddress} and ${newest.remoteAddress}, have the client id ${clientId}. Both read the same queues.`,
      advice: 'Give each consumer an instanceName of its own. Containers often have the same address and process id.',
      forMs: FINDING_MS,
    });
  }

  /** Whether a member has sent its subscriptions. */
  hasNamedTopics(channel: Channel): boolean {
    return this.#members.has(channel);
  }

  /**
   * Whether the subscription to a topic says nothing of the filter. The pull consumers of Java and C++ register `*`, and
   * name their filter in each pull. Java's has the version 0 then, unlike a lite pull consumer that wants everything.
   * The .NET client NewLife.RocketMQ does the same, although it calls itself a push consumer.
   */
  hasPlaceholder(topic: string): boolean {
    const data = this.subscriptions.get(topic)?.data;
    if (data?.subString !== SUB_ALL) return false;
    const [client] = this.channels.values();
    if (client === undefined || client.isGrpc) return false;
    if (client.language === 'DOTNET') return true;
    return this.behaviour.consumeType === 'CONSUME_ACTIVELY' && (data.subVersion === 0 || client.language === 'CPP');
  }

  subscriptionsOf(channel: Channel): MemberSubscriptions | undefined {
    return this.#members.get(channel);
  }

  /** Returns the different subscriptions of the members to a topic, by `filterKey`. */
  variantsOf(topic: string): Map<string, Variant> {
    const variants = new Map<string, Variant>();
    for (const [channel, subscriptions] of this.#members) {
      const { key = NOT_SUBSCRIBED, data } = subscriptions.get(topic) ?? {};
      if (!variants.has(key)) variants.set(key, { data, clientId: this.channels.get(channel)!.clientId });
      if (this.#signatures.size === 1) break;
    }
    return variants;
  }

  /**
   * Replaces the subscriptions of a member. Returns what has changed: the group's set of topics, only the member's
   * topics or filters, or nothing but versions.
   *
   * In RocketMQ, by contrast, each heartbeat replaces all topics of the group, so members with different topics keep
   * removing each other's subscriptions. And the highest version stays in force after its member has gone.
   */
  updateSubscriptions(channel: Channel, subscriptions: readonly SubscriptionData[]): 'topics' | 'member' | 'nothing' {
    const before = this.#members.get(channel);
    const own = new Map(subscriptions.map((data) => [data.topic, { data, key: filterKey(data) }]));
    this.#members.set(channel, own);
    const isSame = before?.size === own.size && [...own].every(([topic, { key }]) => before.get(topic)?.key === key);
    if (!isSame) {
      if (before !== undefined) count(this.#signatures, signatureOf(before), -1);
      count(this.#signatures, signatureOf(own), 1);
    }
    const isLikeOthers = isSame || (before === undefined && this.#isLargeAndUniform);
    if (isLikeOthers) for (const { data } of own.values()) takeIfNewer(this.subscriptions, data);
    const hasOtherTopics = !isLikeOthers && this.#collectSubscriptions();
    if (own.size < this.subscriptions.size) this.#tellOfDisagreement(channel, own);
    if (isSame) return 'nothing';
    return hasOtherTopics ? 'topics' : 'member';
  }

  /** Removes a member, and its subscriptions with it. */
  forget(channel: Channel): void {
    const clientId = this.channels.get(channel)?.clientId;
    this.channels.delete(channel);
    if (clientId !== undefined) this.#found.delete(clientId);
    // The last heartbeat on a client's broken connection can arrive after the first one on its new connection.
    if (clientId !== undefined && count(this.#ids, clientId, -1) < 2) {
      this.#findings.clear('client-id-shared', `${clientId}@${this.groupName}`);
    }
    const own = this.#members.get(channel);
    if (own === undefined) return;
    const wasLikeOthers = this.#isLargeAndUniform;
    this.#members.delete(channel);
    count(this.#signatures, signatureOf(own), -1);
    if (!wasLikeOthers && this.#members.size > 0) this.#collectSubscriptions();
  }

  get #isLargeAndUniform(): boolean {
    return this.#signatures.size === 1 && this.#members.size > MAX_SMALL_GROUP;
  }

  /** Builds `subscriptions` from those of the members. Returns true if the set of topics has changed. */
  #collectSubscriptions(): boolean {
    const before = [...this.subscriptions.keys()];
    this.subscriptions.clear();
    for (const own of this.#members.values()) {
      for (const { data } of own.values()) takeIfNewer(this.subscriptions, data);
    }
    const dropped = before.filter((topic) => !this.subscriptions.has(topic));
    for (const topic of dropped) this.#logger.info(`group ${this.groupName} no longer subscribes to ${topic}`);
    if (dropped.length > 0) this.#told.clear();
    return dropped.length > 0 || before.length !== this.subscriptions.size;
  }

  /** Logs once that a member doesn't subscribe to topics that others of its group do. */
  #tellOfDisagreement(channel: Channel, named: MemberSubscriptions): void {
    // Only push consumers subscribe to the group's retry topic.
    const isMissing = (topic: string): boolean => !named.has(topic) && topic !== retryTopic(this.groupName);
    const missing = [...this.subscriptions.keys()].filter(isMissing).sort();
    const text = missing.join(', ');
    if (text === '' || this.#told.has(text)) return;
    this.#told.add(text);
    this.#logger.warn(
      `the members of group ${this.groupName} subscribe to different topics: ${this.channels.get(channel)?.clientId} does not read ${text}. ` +
        'The queues of a topic are shared among all members, so those that fall to it are not read',
    );
  }
}

/** Changes a count, and returns the new one. */
function count(counts: Map<string, number>, key: string, by: number): number {
  const sum = (counts.get(key) ?? 0) + by;
  if (sum > 0) counts.set(key, sum);
  else counts.delete(key);
  return sum;
}

function signatureOf(subscriptions: MemberSubscriptions): string {
  return Array.from(subscriptions, ([topic, { key }]) => `${topic.length} ${topic}${key.length} ${key}`)
    .sort()
    .join();
}

function takeIfNewer(subscriptions: Map<string, LiveSubscription>, data: SubscriptionData): void {
  const known = subscriptions.get(data.topic);
  if (known === undefined || data.subVersion > known.data.subVersion) {
    subscriptions.set(data.topic, { data, filter: tagFilterOf(data) });
  }
}
