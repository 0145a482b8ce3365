// Holds the route tables: the addresses of the brokers, and their queues of each topic. RocketMQ calls this
// RouteInfoManager. It has no socket, clock or log: callers pass the time in, and get back which channels to close and
// which brokers to tell.
//
// Unlike RocketMQ, after `mqadmin wipeWritePerm`, `addWritePerm` gives each topic its own permission back. RocketMQ
// opens all of them for reading and writing, which Gantry does only if nothing was wiped.

import { newMap, newSet, removeInner } from '../../common/index.ts';
import { Perm, SYNC_BROKER_MEMBER_PREFIX, TopicSysFlag } from '../../protocol/index.ts';
import { MASTER_ID, type QueueData } from '../../remoting/index.ts';
import {
  addresses,
  type BrokerGroup,
  brokerData,
  dropOtherIds,
  type MinBrokerChange,
  minBrokerChange,
  minimumId,
} from './broker-group.ts';
import {
  type BrokerMemberGroup,
  type ClusterInfo,
  type DataVersion,
  type QueueMappingInfo,
  type RegisteredTables,
  type RegisteredTopic,
  sameDataVersion,
  type TopicList,
  type TopicRouteData,
} from './route-data.ts';

/** A broker counts as gone after this many ms without a heartbeat, unless it names a time of its own. */
export const DEFAULT_BROKER_TIMEOUT_MS = 120_000;

/** The settings that the tables need. They are read at each call, since they can change at run time. */
export interface RouteSettings {
  readonly supportActingMaster: boolean;
  readonly deleteTopicWithBrokerRegistration: boolean;
}

/** Names one broker process. */
export interface BrokerIdentity {
  clusterName: string;
  brokerName: string;
  brokerAddr: string;
  brokerId: number;
}

/** Which broker registers, and what it holds. */
export interface Registration extends BrokerIdentity {
  haServerAddr: string | undefined;
  zoneName: string | undefined;
  /** Undefined for brokers too old to know of acting masters. */
  enableActingMaster: boolean | undefined;
  /** If it is undefined, DEFAULT_BROKER_TIMEOUT_MS applies. */
  heartbeatTimeoutMs: number | undefined;
  /**
   * Only Gantry's DLedger masters send a term. A Java leader has none, and its state version says nothing of its term.
   */
  term?: number | undefined;
  /** Whether this master is known to have a successor, which may have gone since. */
  isReplaced?: boolean;
  tables: RegisteredTables;
  /** The Channel.id of the connection. When it ends, the broker is removed. */
  channelId: number;
}

/**
 * The outcome is `ignored` if another address holds this id with a later term or state version; that is answered as
 * success. It is `refused` for a first registration with exactly one topic, which can only be an increment that came
 * too early.
 */
export interface RegisterResult {
  outcome: 'registered' | 'ignored' | 'refused';
  /** True if this broker was not registered before. */
  fresh: boolean;
  /** A slave gets the address of its master here, if that is alive. */
  masterAddr: string | undefined;
  haServerAddr: string | undefined;
  minBrokerChange: MinBrokerChange | undefined;
}

/** A broker that was removed because it sent no heartbeat for too long. */
export interface ExpiredBroker {
  clusterName: string;
  brokerName: string;
  brokerAddr: string;
  timeoutMs: number;
  channelId: number;
  wasSlave: boolean;
  minBrokerChange: MinBrokerChange | undefined;
}

interface Live extends Omit<ExpiredBroker, 'minBrokerChange' | 'wasSlave'> {
  lastUpdate: number;
  dataVersion: DataVersion;
  term: number | undefined;
  haServerAddr: string | undefined;
}

export class RouteInfo {
  readonly #settings: RouteSettings;
  /** Maps a topic and a broker name to the queues. It never holds an empty inner map. */
  readonly #topics = new Map<string, Map<string, QueueData>>();
  /** Maps a broker name to its addresses. It never holds a group without an address. */
  readonly #groups = new Map<string, BrokerGroup>();
  /** Maps a cluster to its broker names. It never holds an empty set. */
  readonly #clusters = new Map<string, Set<string>>();
  readonly #live = new Map<string, Live>();
  /** Names of brokers whose queues are shown without the write permission. The tables keep what the broker said. */
  readonly #writeWiped = new Set<string>();
  readonly #filterServers = new Map<string, string[]>();
  /** Maps a topic and a broker name to the queue mapping, only for topics in #topics. */
  readonly #queueMappings = new Map<string, Map<string, QueueMappingInfo>>();

  constructor(settings: RouteSettings) {
    this.#settings = settings;
  }

  /**
   * Records a registration. `now` is in ms of the monotonic clock, so that setting the wall clock ahead doesn't make
   * every broker expire.
   */
  registerBroker(r: Registration, now: number): RegisterResult {
    const result: RegisterResult = {
      outcome: 'registered',
      fresh: false,
      masterAddr: undefined,
      haServerAddr: undefined,
      minBrokerChange: undefined,
    };
    const key = liveKey(r.clusterName, r.brokerAddr);
    const known = this.#groups.get(r.brokerName);
    const heldBy = known?.addrs.get(r.brokerId);
    // Unlike RocketMQ, we make these two checks before the tables change, so a refused broker leaves no entry without
    // addresses.
    if (r.isReplaced || (heldBy !== undefined && heldBy !== r.brokerAddr && this.#isOlder(r, heldBy))) {
      if (known !== undefined) dropOtherIds(known, r.brokerAddr, r.brokerId);
      this.#live.delete(key);
      return { ...result, outcome: 'ignored' };
    }
    if (heldBy === undefined && r.tables.topics.length === 1) {
      return { ...result, outcome: 'refused' };
    }

    const group = known ?? this.#newGroup(r);
    this.#clusters.getOrInsertComputed(r.clusterName, newSet).add(r.brokerName);
    group.enableActingMaster = r.enableActingMaster ?? false;
    group.zoneName = r.zoneName;
    const previousMinimum = group.addrs.size === 0 ? MASTER_ID : minimumId(group);
    dropOtherIds(group, r.brokerAddr, r.brokerId);
    group.addrs.set(r.brokerId, r.brokerAddr);
    // A restart gives the write permission back, as in RocketMQ; operators count on it.
    if (r.brokerId === MASTER_ID && heldBy === undefined) this.#writeWiped.delete(r.brokerName);

    const primeSlave =
      r.enableActingMaster !== undefined && r.brokerId !== MASTER_ID && r.brokerId === minimumId(group);
    if (r.brokerId === MASTER_ID || primeSlave) this.#takeTopics(r, group, primeSlave, heldBy === undefined);

    result.fresh = !this.#live.has(key);
    this.#live.set(key, {
      clusterName: r.clusterName,
      brokerName: r.brokerName,
      brokerAddr: r.brokerAddr,
      lastUpdate: now,
      timeoutMs: r.heartbeatTimeoutMs ?? DEFAULT_BROKER_TIMEOUT_MS,
      dataVersion: r.tables.dataVersion,
      term: r.term,
      channelId: r.channelId,
      haServerAddr: r.haServerAddr,
    });
    if (r.tables.filterServers.length === 0) this.#filterServers.delete(key);
    else this.#filterServers.set(key, r.tables.filterServers);
    this.#nameMaster(r, group, result);
    if (r.brokerId < previousMinimum) result.minBrokerChange = minBrokerChange(group, undefined, r.haServerAddr);
    return result;
  }

  /**
   * Removes a broker, and then groups, clusters and topics that are left empty.
   * A group that lost its master and has acting masters keeps its topics, without the write permission.
   */
  unregisterBroker(who: BrokerIdentity): MinBrokerChange | undefined {
    const key = liveKey(who.clusterName, who.brokerAddr);
    this.#live.delete(key);
    this.#filterServers.delete(key);
    const group = this.#groups.get(who.brokerName);
    if (group === undefined) return undefined;
    const wasMinimum = who.brokerId === minimumId(group);
    const before = group.addrs.size;
    for (const [id, addr] of group.addrs) {
      if (addr === who.brokerAddr) group.addrs.delete(id);
    }
    if (group.addrs.size === before) return undefined;
    if (group.addrs.size > 0) {
      this.#wipeWriteWithoutMaster(group);
      const tell = wasMinimum && group.enableActingMaster;
      return tell ? minBrokerChange(group, who.brokerAddr, undefined) : undefined;
    }
    this.#groups.delete(who.brokerName);
    this.#writeWiped.delete(who.brokerName);
    for (const cluster of [...this.#clusters.keys()]) removeInner(this.#clusters, cluster, who.brokerName);
    this.#removeAllQueues(who.brokerName);
    return undefined;
  }

  /** Notes that a broker is alive (BROKER_HEARTBEAT, QUERY_DATA_VERSION). It does nothing for an unknown broker. */
  touch(clusterName: string, brokerAddr: string, now: number): void {
    const live = this.#live.get(liveKey(clusterName, brokerAddr));
    if (live !== undefined) live.lastUpdate = now;
  }

  /** Returns the addresses of the brokers that have neither registered nor sent a heartbeat after this time. */
  unheardSince(time: number): string[] {
    return [...this.#live.values()].filter((live) => live.lastUpdate <= time).map((live) => live.brokerAddr);
  }

  isRouted({ brokerAddr, brokerId, brokerName }: BrokerIdentity): boolean {
    return this.#groups.get(brokerName)?.addrs.get(brokerId) === brokerAddr;
  }

  /** Returns the version that this broker registered last, or undefined if it is not registered. */
  dataVersionOf(clusterName: string, brokerAddr: string): DataVersion | undefined {
    return this.#live.get(liveKey(clusterName, brokerAddr))?.dataVersion;
  }

  /** Removes the brokers that have sent no heartbeat for too long. */
  scanNotActiveBrokers(now: number): ExpiredBroker[] {
    const silent = [...this.#live.values()].filter((live) => live.lastUpdate + live.timeoutMs < now);
    return silent.map((live) => this.#expire(live));
  }

  /**
   * Removes the brokers that registered over a connection that ended. Gantry removes all of them immediately. RocketMQ
   * removes only one, and the others when they have been silent for too long.
   */
  channelClosed(channelId: number): ExpiredBroker[] {
    return [...this.#live.values()].filter((live) => live.channelId === channelId).map((live) => this.#expire(live));
  }

  /** Returns the route of a topic, or undefined if no registered broker has queues of it. */
  pickupTopicRoute(topic: string): TopicRouteData | undefined {
    const queues = this.#topics.get(topic);
    if (queues === undefined) return undefined;
    const groups = [...queues.keys()].flatMap((brokerName) => this.#groups.get(brokerName) ?? []);
    if (groups.length === 0) return undefined;
    // Brokers find their own group by the route of the member topic, so that route never shows an acting master.
    const actingMasters = this.#settings.supportActingMaster && !topic.startsWith(SYNC_BROKER_MEMBER_PREFIX);
    const route: TopicRouteData = { brokerDatas: [], filterServerTable: {}, queueDatas: [] };
    for (const group of groups) {
      const perm = this.#shownPerm(queues.get(group.brokerName)!);
      const acting = actingMasters && group.enableActingMaster && (perm & Perm.WRITE) === 0;
      route.brokerDatas.push(brokerData(group, acting));
      for (const addr of group.addrs.values()) {
        const servers = this.#filterServers.get(liveKey(group.cluster, addr));
        if (servers !== undefined) route.filterServerTable[addr] = servers;
      }
    }
    for (const queue of queues.values()) route.queueDatas.push({ ...queue, perm: this.#shownPerm(queue) });
    const mappings = this.#queueMappings.get(topic);
    if (mappings !== undefined) route.topicQueueMappingByBroker = Object.fromEntries(mappings);
    return route;
  }

  /** Returns all brokers and clusters. */
  clusterInfo(): ClusterInfo {
    const brokers = Array.from(this.#groups, ([name, group]) => [name, brokerData(group, false)] as const);
    const clusters = Array.from(this.#clusters, ([name, members]) => [name, Array.from(members)] as const);
    return { brokerAddrTable: Object.fromEntries(brokers), clusterAddrTable: Object.fromEntries(clusters) };
  }

  /** Returns all addresses of one broker name, or none if it is unknown. As in RocketMQ, the cluster counts only on request. */
  brokerMemberGroup(
    clusterName: string | undefined,
    brokerName: string | undefined,
    checksCluster = false,
  ): BrokerMemberGroup {
    const group = brokerName === undefined ? undefined : this.#groups.get(brokerName);
    const isOwn = group !== undefined && (!checksCluster || group.cluster === clusterName);
    return { brokerAddrs: isOwn ? addresses(group, false) : {}, brokerName, cluster: clusterName };
  }

  allTopics(): TopicList {
    return { topicList: [...this.#topics.keys()] };
  }

  /** Returns the topics with queues on a broker of the cluster, or none if the cluster is unknown. */
  topicsByCluster(clusterName: string): TopicList {
    const members = [...(this.#clusters.get(clusterName) ?? [])];
    return { topicList: this.#topicsWhere((queues) => members.some((name) => queues.has(name))) };
  }

  /** Returns the names of clusters and brokers (each has a topic of that name), and some broker's address. */
  systemTopics(): TopicList {
    const names = new Set([...this.#clusters].flatMap(([cluster, members]) => [cluster, ...members]));
    for (const group of this.#groups.values()) {
      for (const brokerAddr of group.addrs.values()) return { brokerAddr, topicList: [...names] };
    }
    return { topicList: [...names] };
  }

  /**
   * Returns the topics of units (`unit`), those with subscriptions across units (`unitSub`), or those that have such
   * subscriptions but belong to no unit (`unitSubOnly`).
   */
  unitTopics(kind: 'unit' | 'unitSub' | 'unitSubOnly'): TopicList {
    return {
      topicList: this.#topicsWhere((queues) => {
        const flag = queues.values().next().value?.topicSysFlag ?? 0;
        if (kind === 'unit') return (flag & TopicSysFlag.UNIT) !== 0;
        return (flag & TopicSysFlag.UNIT_SUB) !== 0 && (kind === 'unitSub' || (flag & TopicSysFlag.UNIT) === 0);
      }),
    };
  }

  /** Sets the queues of a topic. Returns the names of brokers that are unknown, whose queues are left out. */
  registerTopic(topic: string, queues: readonly QueueData[]): string[] {
    const unknown: string[] = [];
    for (const queue of queues) {
      if (this.#groups.has(queue.brokerName)) this.#putQueue(topic, { ...queue });
      else unknown.push(queue.brokerName);
    }
    return unknown;
  }

  /** Forgets a topic, on all brokers or on those of one cluster. It comes back when a broker registers with it. */
  deleteTopic(topic: string, clusterName?: string): void {
    if (clusterName === undefined) return this.#forgetTopic(topic);
    this.deleteQueues(topic, this.#clusters.get(clusterName) ?? []);
  }

  /** Takes these brokers out of a topic's route. */
  deleteQueues(topic: string, brokerNames: Iterable<string>): void {
    for (const brokerName of brokerNames) this.#removeQueues(topic, brokerName);
  }

  /**
   * Takes the write permission from all topics of a broker, until it is given back or the master restarts. Returns the
   * number of topics. Unlike in RocketMQ, changing a topic at the broker does not restore the permission.
   */
  wipeWritePerm(brokerName: string): number {
    const count = this.#queuesOf(brokerName).length;
    if (count > 0) this.#writeWiped.add(brokerName);
    return count;
  }

  /**
   * Gives the topics of a broker their own permissions back, or read and write if no permission had been wiped. Returns
   * the number of topics. Unlike RocketMQ, we don't always grant read and write, which would let producers write to
   * read-only topics.
   */
  addWritePerm(brokerName: string): number {
    const queues = this.#queuesOf(brokerName);
    const wasWiped = this.#writeWiped.delete(brokerName);
    if (!wasWiped) for (const queue of queues) queue.perm = Perm.READ | Perm.WRITE;
    return queues.length;
  }

  #shownPerm({ brokerName, perm }: QueueData): number {
    return this.#writeWiped.has(brokerName) ? perm & ~Perm.WRITE : perm;
  }

  #isOlder(r: Registration, heldBy: string): boolean {
    const live = this.#live.get(liveKey(r.clusterName, heldBy));
    if (r.brokerId === MASTER_ID && r.term !== undefined && live?.term !== undefined) return live.term > r.term;
    return live !== undefined && live.dataVersion.stateVersion > r.tables.dataVersion.stateVersion;
  }

  #newGroup(r: Registration): BrokerGroup {
    const { clusterName: cluster, brokerName, zoneName } = r;
    const group: BrokerGroup = { cluster, brokerName, addrs: new Map(), enableActingMaster: false, zoneName };
    this.#groups.set(brokerName, group);
    return group;
  }

  #takeTopics(r: Registration, group: BrokerGroup, primeSlave: boolean, first: boolean): void {
    const live = this.#live.get(liveKey(r.clusterName, r.brokerAddr));
    const changed = first || live === undefined || !sameDataVersion(live.dataVersion, r.tables.dataVersion);
    if (this.#settings.deleteTopicWithBrokerRegistration && r.tables.queueMappings.length === 0) {
      this.#removeUnlisted(r.brokerName, r.tables.topics);
    }
    const permMask = primeSlave && group.enableActingMaster ? ~Perm.WRITE : -1;
    for (const t of r.tables.topics) {
      if (!changed && this.#topics.get(t.topicName)?.has(r.brokerName)) continue;
      this.#putQueue(t.topicName, {
        brokerName: r.brokerName,
        perm: t.perm & permMask,
        readQueueNums: t.readQueueNums,
        topicSysFlag: t.topicSysFlag,
        writeQueueNums: t.writeQueueNums,
      });
    }
    for (const info of r.tables.queueMappings) {
      if (!this.#topics.has(info.topic)) continue;
      const byBroker = this.#queueMappings.get(info.topic) ?? new Map<string, QueueMappingInfo>();
      if (changed || !byBroker.has(info.bname)) this.#queueMappings.set(info.topic, byBroker.set(info.bname, info));
    }
  }

  #removeUnlisted(brokerName: string, listed: readonly RegisteredTopic[]): void {
    const names = new Set(Array.from(listed, (topic) => topic.topicName));
    for (const topic of [...this.#topics.keys()]) {
      if (!names.has(topic)) this.#removeQueues(topic, brokerName);
    }
  }

  #nameMaster(r: Registration, group: BrokerGroup, result: RegisterResult): void {
    if (r.brokerId === MASTER_ID) return;
    const masterAddr = group.addrs.get(MASTER_ID);
    if (masterAddr === undefined) return;
    const master = this.#live.get(liveKey(r.clusterName, masterAddr));
    if (master === undefined) return;
    result.masterAddr = masterAddr;
    result.haServerAddr = master.haServerAddr;
  }

  #expire(live: Live): ExpiredBroker {
    const { clusterName, brokerName, brokerAddr, timeoutMs, channelId } = live;
    const wasSlave = [...(this.#groups.get(brokerName)?.addrs ?? [])].some(([id, at]) => id > 0 && at === brokerAddr);
    const minBrokerChange = this.#removeLive(live);
    return { clusterName, brokerName, brokerAddr, timeoutMs, channelId, wasSlave, minBrokerChange };
  }

  #removeLive(live: Live): MinBrokerChange | undefined {
    const members = this.#clusters.get(live.clusterName);
    for (const group of this.#groups.values()) {
      // The table of clusters decides here, and not `group.cluster`. A broker of another cluster may have registered
      // under the same broker name since the group was made.
      if (members?.has(group.brokerName) !== true) continue;
      for (const [brokerId, addr] of group.addrs) {
        if (addr !== live.brokerAddr) continue;
        const { clusterName, brokerAddr } = live;
        return this.unregisterBroker({ clusterName, brokerName: group.brokerName, brokerAddr, brokerId });
      }
    }
    // The address is no longer in any group, because another broker has taken over its id. Unlike RocketMQ, we drop the
    // entry, instead of finding it expired at each scan.
    this.#live.delete(liveKey(live.clusterName, live.brokerAddr));
    return undefined;
  }

  #wipeWriteWithoutMaster(group: BrokerGroup): void {
    if (!group.enableActingMaster || minimumId(group) === MASTER_ID) return;
    for (const queue of this.#queuesOf(group.brokerName)) queue.perm &= ~Perm.WRITE;
  }

  #queuesOf(brokerName: string): QueueData[] {
    return Array.from(this.#topics.values(), (queues) => queues.get(brokerName)).filter((one) => one !== undefined);
  }

  #putQueue(topic: string, queue: QueueData): void {
    this.#topics.getOrInsertComputed(topic, newMap).set(queue.brokerName, queue);
  }

  #removeQueues(topic: string, brokerName: string): void {
    const queues = this.#topics.get(topic);
    if (queues?.delete(brokerName) && queues.size === 0) this.#forgetTopic(topic);
  }

  /** Is called when a broker group has gone. Deleting 100,000 topics one by one takes a tenth of a second. */
  #removeAllQueues(brokerName: string): void {
    if (this.#groups.size === 0) for (const table of [this.#topics, this.#queueMappings]) table.clear();
    for (const [topic, queues] of this.#topics) {
      if (queues.size > 1) queues.delete(brokerName);
      else if (queues.has(brokerName)) this.#forgetTopic(topic);
    }
  }

  #forgetTopic(topic: string): void {
    this.#topics.delete(topic);
    // Unlike RocketMQ, we drop the mapping, so that a later plain topic of the same name doesn't look like a static
    // one.
    this.#queueMappings.delete(topic);
  }

  #topicsWhere(test: (queues: Map<string, QueueData>) => boolean): string[] {
    return [...this.#topics].filter(([, queues]) => test(queues)).map(([topic]) => topic);
  }
}

/** The separator cannot occur in a cluster name. */
function liveKey(clusterName: string, brokerAddr: string): string {
  return `${clusterName}\n${brokerAddr}`;
}
