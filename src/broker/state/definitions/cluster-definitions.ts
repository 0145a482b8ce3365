// Before a broker creates a group or topic by itself, it asks the cluster's other masters how they define it. Otherwise
// an added broker would make an orderly group unordered, as RocketMQ's does. The requests that need the definition are
// held meanwhile, and handled again in their order of arrival on each connection. A master that has no groups yet
// takes all of them when it joins, since the others may be down when it needs one.
//
// The client waits at most a second for that. If a master answers later, within 30 s, the broker still applies that
// master's settings to the new group, unless the group has been changed meanwhile. With access control, the broker asks
// as the user of `innerClientAuthenticationCredentials`.

import { isDeepStrictEqual } from 'node:util';
import { type Attribute, GROUP_ATTRIBUTES, TOPIC_ATTRIBUTES } from '../../../client/definitions/index.ts';
import {
  type Clock,
  errorText,
  isJsonObject,
  isSlaveRole,
  type JsonObject,
  type Logger,
  nextTurn,
  parseJson,
  RateLimitedWarning,
  Rounds,
  within,
} from '../../../common/index.ts';
import { BUILT_IN_GROUP, isRetryOrDeadLetterTopic, Perm } from '../../../protocol/index.ts';
import {
  LoopbackChannel,
  MASTER_ID,
  parseClusterInfo,
  type Request,
  RequestCode,
  ResponseCode,
  ServerRequests,
} from '../../../remoting/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { forEachInTurns } from '../../base/in-turns.ts';
import { askNameServers, type NameServers } from '../../base/name-servers.ts';
import type { ConsumerOffsetManager } from '../offset/consumer-offset-manager.ts';
import { defaultGroupConfig, readGroupConfig } from '../subscription/subscription-group-config.ts';
import type { SubscriptionGroupManager } from '../subscription/subscription-group-manager.ts';
import { isInherited, MAX_QUEUES, type TopicConfig } from '../topic/topic-config.ts';
import type { TopicConfigManager } from '../topic/topic-config-manager.ts';
import { readTopicConfig } from '../topic/topic-json.ts';
import { ALL_TOPICS, type Subscriptions } from '../unconsumed/subscriptions.ts';

export interface ClusterDefinitionsDependencies {
  readonly peerClock: Clock;
  readonly logger: Logger;
  readonly config: BrokerConfig;
  readonly store: Pick<MessageStore, 'config'>;
  readonly reach: NameServers;
  readonly topics: TopicConfigManager;
  readonly groups: SubscriptionGroupManager;
  readonly offsets: ConsumerOffsetManager;
  readonly subscriptions: Subscriptions;
}

/** These functions are called when a look-up ends. */
type Lookup = Array<() => void>;
type GroupsAnswer = Record<string, JsonObject | undefined>;

/** Clients give up after three seconds. */
const MAX_WAIT_MS = 1000;
/** A slow master's answer about a group is still taken after the wait, up to this time. */
const MAX_ANSWER_MS = 30_000;
const MIN_JOIN_PAUSE_MS = 20;
const MASTERS_VALID_MS = 1000;
/** Beyond either limit, a connection is paused until its held request is handled. */
const MAX_HELD_BYTES = 16 * 1024 * 1024;
const MAX_REQUEST_BYTES = 256 * 1024;

export class ClusterDefinitions {
  readonly #deps: ClusterDefinitionsDependencies;
  readonly #requests: ServerRequests;
  readonly #warnings: RateLimitedWarning;
  readonly #groups = new Map<string, Lookup>();
  readonly #topics = new Map<string, Lookup>();
  /** Each handles a held heartbeat whose look-ups have ended. */
  readonly #heartbeats: Array<() => void> = [];
  #masters: readonly string[] = [];
  #mastersAtMs = Number.NEGATIVE_INFINITY;
  #listing: Promise<void> | undefined;
  #heldBytes = 0;
  #isReplaying = false;
  #isStopped = false;

  constructor(deps: ClusterDefinitionsDependencies) {
    this.#deps = deps;
    this.#requests = new ServerRequests((...request) => deps.reach.invoke(...request), MAX_ANSWER_MS);
    this.#warnings = new RateLimitedWarning(deps.peerClock, deps.logger);
  }

  /** Returns the duty of a new master: it asks each other master for its groups until that has answered. */
  joining(): { start(): void; stop(): void } {
    const { config, groups, logger, peerClock: clock } = this.#deps;
    const answered = new Set<string>();
    let rounds: Rounds | undefined;
    const ask = async (address: string): Promise<void> => {
      const answer = await this.#groupsOf(address);
      const names = Object.keys(answer['subscriptionGroupTable'] ?? {}).filter(isUsersGroup);
      await forEachInTurns(clock, names, (name) => {
        if (!groups.has(name) && this.#deps.offsets.starts.deletedMs(name) < 0) {
          this.#adoptGroup(answer, address, name, true);
        }
      });
      answered.add(address);
    };
    const work = async (): Promise<void> => {
      const masters = await this.listMasters();
      await Promise.all((masters ?? []).filter((address) => !answered.has(address)).map(ask));
      if (masters !== undefined) rounds?.stop();
    };
    return {
      start() {
        if (!config.autoCreateSubscriptionGroup) return;
        for (const { groupName } of groups.all()) if (isUsersGroup(groupName)) return;
        // The name servers can be asked only when the broker has registered, which usually takes a moment.
        const sinceMs = clock.monotonic();
        const pauseMs = (): number => Math.min(MAX_ANSWER_MS, MIN_JOIN_PAUSE_MS + clock.monotonic() - sinceMs);
        const failure = "the cluster's groups are not copied yet";
        rounds = new Rounds({ clock, logger, failure, work, pauseMs });
        rounds.start();
      },
      stop: () => rounds?.stop(),
    };
  }

  /** Returns true if it has taken the request over. It allocates nothing for a group that exists. */
  holdsForGroup(request: Request, group: string): boolean {
    return !this.#deps.groups.has(group) && this.holdsForGroups(request, [group]);
  }

  holdsForGroups(request: Request, groups: readonly string[]): boolean {
    const lookups = groups.map((group) => this.#lookUpGroup(group)).filter((lookup) => lookup !== undefined);
    if (lookups.length > 0) this.#hold(request, lookups);
    return lookups.length > 0;
  }

  /** Returns a promise if the caller must wait before it creates the group. */
  ofGroup(group: string): Promise<void> | undefined {
    const lookup = this.#lookUpGroup(group);
    return lookup && new Promise((resolve) => lookup.push(resolve));
  }

  /** Returns true if it has taken over a send that would create its topic from `template`. */
  holdsForTopic(request: Request, topic: string, template: string, queueId: number): boolean {
    const { config, topics } = this.#deps;
    let lookup = this.#topics.get(topic);
    if (lookup === undefined) {
      const mayCreate = config.autoCreateTopicEnable && isInherited(topics.select(template)?.perm ?? 0);
      if (!mayCreate || topics.has(topic) || isRetryOrDeadLetterTopic(topic) || !this.#shouldAsk()) return false;
      const needed = Math.min(queueId + 1, topics.select(template)!.writeQueueNums);
      lookup = this.#begin(this.#topics, topic, (address) => this.#takeTopic(address, topic, needed));
    }
    this.#hold(request, [lookup]);
    return true;
  }

  /** Somebody else may create a topic during its look-up. New sends to it must not overtake those that are held. */
  topicsSaved(topics: readonly TopicConfig[]): void {
    for (const { topicName } of topics) this.#end(this.#topics, topicName);
  }

  stop(): void {
    this.#isStopped = true;
    for (const lookups of [this.#groups, this.#topics]) for (const name of lookups.keys()) this.#end(lookups, name);
  }

  get #mayChange(): boolean {
    return !this.#isStopped && !isSlaveRole(this.#deps.store.config.brokerRole);
  }

  get #knowsMasters(): boolean {
    return this.#deps.peerClock.monotonic() - this.#mastersAtMs < MASTERS_VALID_MS;
  }

  #shouldAsk(): boolean {
    if (this.#isReplaying || !this.#mayChange) return false;
    return this.#masters.length > 0 || (!this.#knowsMasters && this.#deps.reach.nameServers().length > 0);
  }

  #lookUpGroup(group: string): Lookup | undefined {
    const { groups } = this.#deps;
    if (groups.has(group) || BUILT_IN_GROUP.test(group) || !this.#shouldAsk()) return undefined;
    if (groups.findOrDefault(group) === undefined) return undefined;
    return this.#groups.get(group) ?? this.#begin(this.#groups, group, (address) => this.#takeGroup(address, group));
  }

  /** `take` resolves with true if the master at that address has settled the question. */
  #begin(lookups: Map<string, Lookup>, name: string, take: (address: string) => Promise<boolean>): Lookup {
    const lookup: Lookup = [];
    lookups.set(name, lookup);
    const timer = this.#deps.peerClock.after(MAX_WAIT_MS, () => end());
    lookup.push(() => timer.cancel());
    const end = (): void => {
      if (lookups.get(name) === lookup) this.#end(lookups, name);
    };
    const ask = async (address: string): Promise<void> => {
      try {
        if (await take(address)) end();
      } catch (error) {
        if (this.#mayChange) {
          this.#warnings.warn(address, `${address} does not say how it defines ${name}: ${errorText(error)}`);
        }
      }
    };
    void this.#otherMasters()
      .then((masters) => Promise.all(masters.map(ask)))
      .then(end);
    return lookup;
  }

  #end(lookups: Map<string, Lookup>, name: string): void {
    const lookup = lookups.get(name);
    lookups.delete(name);
    for (const done of lookup ?? []) done();
  }

  #hold(request: Request, lookups: readonly Lookup[]): void {
    const held = request.hold();
    const { bytes, channel } = held;
    // The next requests of a connection depend on its heartbeat. That of a closed one would leave a member behind.
    const isHeartbeat = request.code === RequestCode.HEART_BEAT;
    this.#heldBytes += bytes;
    const pauses = isHeartbeat || this.#heldBytes > MAX_HELD_BYTES || bytes > MAX_REQUEST_BYTES;
    if (pauses) channel.holdInput();
    const replay = (): void => {
      this.#heldBytes -= bytes;
      if (pauses) channel.resumeInput();
      if (isHeartbeat && !channel.isOpen) return held.respond(ResponseCode.SYSTEM_ERROR, 'the connection is closed');
      this.#isReplaying = true;
      try {
        held.again();
      } finally {
        this.#isReplaying = false;
      }
    };
    let open = lookups.length;
    const done = (): void => {
      if (--open > 0) return;
      // The connection of a proxy in this process can't be paused.
      if (!isHeartbeat || channel instanceof LoopbackChannel) replay();
      else if (this.#heartbeats.push(replay) === 1) void this.#replayHeartbeats();
    };
    for (const lookup of lookups) lookup.push(done);
  }

  /**
   * A heartbeat is expensive, and thousands can wait for look-ups that end in the same turn, so they are handled in time
   * slices. Nothing overtakes them, because their connections are paused.
   */
  async #replayHeartbeats(): Promise<void> {
    const { peerClock } = this.#deps;
    await nextTurn(peerClock);
    await forEachInTurns(peerClock, this.#heartbeats.splice(0), (replay) => replay());
  }

  /** While the name servers are silent, the last list is used. */
  async #otherMasters(): Promise<readonly string[]> {
    if (this.#knowsMasters) return this.#masters;
    this.#listing ??= this.listMasters().then((masters) => {
      this.#masters = masters ?? this.#masters;
      this.#mastersAtMs = this.#deps.peerClock.monotonic();
      this.#listing = undefined;
    });
    if (this.#masters.length === 0) await this.#listing;
    else await within(this.#deps.peerClock, MAX_WAIT_MS / 2, this.#listing, undefined);
    return this.#masters;
  }

  /**
   * Returns the cluster's other masters, or undefined if no name server answers. All are asked, because that of the broker's own process may know no
   * other broker.
   */
  async listMasters(): Promise<string[] | undefined> {
    const { config, reach } = this.#deps;
    let hasAnswer = false;
    const listed = reach.nameServers().map(async (address) => {
      const one = { invoke: reach.invoke, nameServers: () => [address] };
      const info = await askNameServers(one, RequestCode.GET_BROKER_CLUSTER_INFO, {}, 3 * MAX_WAIT_MS);
      const masters = Object.values(parseClusterInfo(info ?? {}).brokers)
        .filter(({ brokerName, cluster }) => cluster === config.brokerClusterName && brokerName !== config.brokerName)
        .flatMap(({ brokerAddrs }) => brokerAddrs[MASTER_ID] ?? []);
      hasAnswer = true;
      return masters.length > 0 ? masters : Promise.reject(new Error('no other master'));
    });
    return await Promise.any(listed).catch(() => (hasAnswer ? [] : undefined));
  }

  /** RocketMQ ignores `gantryGroup` and sends all groups. Asking it for a single one would create that group there. */
  async #groupsOf(address: string, gantryGroup?: string): Promise<GroupsAnswer> {
    const { body } = await this.#requests.ask(address, 'GET_ALL_SUBSCRIPTIONGROUP_CONFIG', { gantryGroup });
    return parseJson(body) as GroupsAnswer;
  }

  async #takeGroup(address: string, name: string): Promise<boolean> {
    return this.#adoptGroup(await this.#groupsOf(address, name), address, name, this.#groups.has(name));
  }

  #adoptGroup(answer: GroupsAnswer, address: string, name: string, mayCreate: boolean): boolean {
    const { groups, logger, subscriptions } = this.#deps;
    const json = answer['subscriptionGroupTable']?.[name];
    if (!isJsonObject(json)) return false;
    const group = readGroupConfig(json, name);
    const usual = defaultGroupConfig(name);
    const handlerMs = Number(answer['gantryHandlerMs']?.[name]) || undefined;
    // That master may have invented its defaults too, so another one's answer may still count.
    if (isDeepStrictEqual(group, usual) && handlerMs === undefined) return false;
    const present = mayCreate ? groups.findOrDefault(name) : groups.find(name);
    if (!this.#mayChange || !isDeepStrictEqual(present, usual)) return true;
    groups.update([{ ...group, attributes: additions(group.attributes, GROUP_ATTRIBUTES) }]);
    if (handlerMs !== undefined) subscriptions.change(name, ALL_TOPICS, { handlerMs });
    logger.info(`subscription group ${name} has taken its settings from ${address}`);
    return true;
  }

  async #takeTopic(address: string, name: string, minQueues: number): Promise<boolean> {
    const { logger, topics } = this.#deps;
    const json = await this.#requests.topicConfig(address, name);
    if (json === undefined || isJsonObject(json['mappingDetail'])) return false;
    if (!this.#mayChange || !this.#topics.has(name) || topics.has(name) || topics.creationFault(name)) return true;
    const found = readTopicConfig(json, name);
    const queues = Math.min(MAX_QUEUES, Math.max(1, minQueues, found.writeQueueNums));
    // The permission says whether a topic is moving to or from that broker, and so is not copied.
    const topic = found.with({ perm: Perm.READ | Perm.WRITE, readQueueNums: queues, writeQueueNums: queues });
    // The sends wait for the save, and are told if it fails.
    topics.update([{ topic, attributes: additions(found.attributes, TOPIC_ATTRIBUTES) }]).catch(() => {});
    logger.info(`topic ${name} has taken its settings from ${address}`);
    return true;
  }
}

function isUsersGroup(name: string): boolean {
  return !BUILT_IN_GROUP.test(name);
}

function additions(
  attributes: ReadonlyMap<string, string>,
  known: ReadonlyMap<string, Attribute>,
): Map<string, string> {
  return new Map([...attributes].filter(([name]) => known.has(name)).map(([name, value]) => [`+${name}`, value]));
}
