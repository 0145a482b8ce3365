// Reads what a name server says about a topic or the cluster, and lists the queues in a route. Clients, brokers, the
// proxy and the tools share this. In RocketMQ, see TopicRouteData, TopicPublishInfo and ClusterInfo.

import { GantryError } from '../common/index.ts';
import { compareText, LOGIC_BROKER_PREFIX, type MessageQueue, Perm } from '../protocol/index.ts';

/** The queues of a topic on one broker name. */
export interface QueueData {
  /** The broker that has these queues. */
  brokerName: string;
  /** Consumers read the queues with ids below this number. */
  readQueueNums: number;
  /** Producers write to the queues with ids below this number. */
  writeQueueNums: number;
  /** The permission bits: 4 allows reads, 2 allows writes, and 1 lets new topics inherit from this one. */
  perm: number;
  /** RocketMQ's system flags of the topic, usually 0. */
  topicSysFlag: number;
}

/** The brokers of one name. Id 0 is the master. */
export interface BrokerData {
  /** The name of the cluster that the broker belongs to. */
  cluster: string;
  /** The name that a master and its slaves share. */
  brokerName: string;
  /** Maps each broker id, as text, to its `ip:port`. */
  brokerAddrs: Readonly<Record<string, string>>;
}

/** A queue of a static topic. It keeps its number and offsets when it moves to another broker. */
export interface LogicQueue {
  /** This name is made up for clients, and stays the same when the queue moves. */
  readonly brokerName: string;
  /** Its number in the static topic, counted from 0. */
  readonly queueId: number;
  /** The real name of its broker, or undefined if no broker has the queue. */
  readonly at: string | undefined;
}

/** Which brokers have a topic, and how many queues each of them has. */
export interface TopicRoute {
  /** An ordered topic has its queue layout here, such as `brokerA:4;brokerB:4`. */
  orderTopicConf: string | undefined;
  /** The numbers of queues, with one entry for each broker name. */
  queueDatas: QueueData[];
  /** The addresses, with one entry for each broker name. */
  brokerDatas: BrokerData[];
  /** The queues of a static topic; empty for other topics. */
  logicQueues: LogicQueue[];
}

/** Lists the brokers and clusters that a name server knows. */
export interface ClusterInfo {
  /** Maps each broker name to its addresses. */
  brokers: Record<string, BrokerData>;
  /** Maps each cluster to its broker names. */
  clusters: Record<string, string[]>;
}

/** The broker id of a master. */
export const MASTER_ID = 0;
/** Unlike RocketMQ, we limit the number of queues, because readers of a route hold all of them in memory. */
const MAX_QUEUES = 65_536;

function record(value: unknown, what: string): Record<string, unknown> {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Record<string, unknown>;
  throw new GantryError('FRAME', `${what} is not an object`);
}

function list(value: unknown): unknown[] {
  return Array.isArray(value) ? value : [];
}

function count(value: unknown): number {
  const number = Number(value ?? 0);
  return Number.isInteger(number) && number > 0 ? Math.min(number, MAX_QUEUES) : 0;
}

/** Reads one BrokerData object. @throws GantryError FRAME */
export function parseBrokerData(value: unknown): BrokerData {
  const data = record(value, 'a BrokerData');
  const brokerAddrs: Record<string, string> = {};
  for (const [id, address] of Object.entries(record(data['brokerAddrs'] ?? {}, 'brokerAddrs'))) {
    brokerAddrs[id] = String(address);
  }
  return { cluster: String(data['cluster'] ?? ''), brokerName: String(data['brokerName'] ?? ''), brokerAddrs };
}

/** Reads a ClusterInfo that was parsed from JSON. @throws GantryError FRAME when it is malformed. */
export function parseClusterInfo(json: unknown): ClusterInfo {
  const table = <T>(name: string, parse: (value: unknown) => T): Record<string, T> => {
    const entries = Object.entries(record(record(json, 'the cluster')[name] ?? {}, name));
    return Object.fromEntries(entries.map(([key, value]) => [key, parse(value)]));
  };
  return {
    brokers: table('brokerAddrTable', parseBrokerData),
    clusters: table('clusterAddrTable', (names) => list(names).map(String).sort()),
  };
}

/** Returns the address of the master, or without one that of the slave that consumers turn to. */
export function servingAddress(broker: BrokerData | undefined): string | undefined {
  // An object lists keys that are whole numbers in ascending order.
  return Object.values(broker?.brokerAddrs ?? {})[0];
}

/** Returns the masters of a route that take sends, sorted by name. */
export function writableMasters(route: TopicRoute | undefined): Array<QueueData & BrokerData & { address: string }> {
  const brokers = new Map(route?.brokerDatas.map((broker) => [broker.brokerName, broker]));
  const masters = (route?.queueDatas ?? []).flatMap((queues) => {
    const broker = brokers.get(queues.brokerName);
    const address = broker?.brokerAddrs[MASTER_ID];
    return address === undefined || (queues.perm & Perm.WRITE) === 0 ? [] : { ...queues, ...broker!, address };
  });
  return masters.sort((a, b) => compareText(a.brokerName, b.brokerName));
}

/** Reads a TopicRouteData that was parsed from JSON. @throws GantryError FRAME when it is malformed. */
export function parseTopicRoute(json: unknown): TopicRoute {
  const route = record(json, 'the route');
  const order = route['orderTopicConf'];
  return {
    orderTopicConf: typeof order === 'string' && order !== '' ? order : undefined,
    queueDatas: list(route['queueDatas']).map((item) => {
      const data = record(item, 'a QueueData');
      return {
        brokerName: String(data['brokerName'] ?? ''),
        readQueueNums: count(data['readQueueNums']),
        writeQueueNums: count(data['writeQueueNums']),
        perm: count(data['perm']),
        topicSysFlag: count(data['topicSysFlag']),
      };
    }),
    brokerDatas: list(route['brokerDatas']).map(parseBrokerData),
    logicQueues: parseLogicQueues(route['topicQueueMappingByBroker'] ?? {}),
  };
}

const GLOBAL_SCOPE = '__global__';

export function isLogicBroker(brokerName: string): boolean {
  return brokerName.startsWith(LOGIC_BROKER_PREFIX);
}

/**
 * Reads the queues of a static topic. If several brokers list a queue, the one with the highest epoch has it. RocketMQ
 * calls this topicRouteData2EndpointsForStaticTopic.
 */
function parseLogicQueues(mappings: unknown): LogicQueue[] {
  const infos = Object.values(record(mappings, 'topicQueueMappingByBroker')).map((value) => {
    const info = record(value, 'a TopicQueueMappingInfo');
    return {
      scope: String(info['scope'] ?? GLOBAL_SCOPE),
      bname: String(info['bname'] ?? ''),
      epoch: Number(info['epoch'] ?? 0),
      totalQueues: count(info['totalQueues']),
      ids: Object.keys(record(info['currIdMap'] ?? {}, 'currIdMap')).map(Number),
    };
  });
  infos.sort((a, b) => a.epoch - b.epoch);
  const queues: LogicQueue[] = [];
  for (const scope of new Set(infos.map((info) => info.scope))) {
    const ofScope = infos.filter((info) => info.scope === scope);
    const at = new Map<number, string>();
    for (const { bname, ids } of ofScope) for (const id of ids) at.set(id, bname);
    const brokerName = LOGIC_BROKER_PREFIX + (scope === GLOBAL_SCOPE ? scope.slice(2) : scope);
    const total = Math.max(...ofScope.map((info) => info.totalQueues));
    for (let queueId = 0; queueId < total; queueId++) queues.push({ brokerName, queueId, at: at.get(queueId) });
  }
  return queues.sort((a, b) => a.queueId - b.queueId);
}

function logicQueues(topic: string, route: TopicRoute): MessageQueue[] {
  return route.logicQueues.map(({ brokerName, queueId }) => ({ topic, brokerName, queueId }));
}

function queuesOf(topic: string, brokerName: string, queueCount: number): MessageQueue[] {
  return Array.from({ length: queueCount }, (_, queueId) => ({ topic, brokerName, queueId }));
}

/**
 * Returns the queues to send to: those of the order configuration, else all writable ones whose broker has a master.
 */
export function publishQueues(topic: string, route: TopicRoute): MessageQueue[] {
  if (route.orderTopicConf !== undefined) {
    return route.orderTopicConf
      .split(';')
      .filter((part) => part !== '')
      .flatMap((part) => {
        const [brokerName, number] = part.split(':');
        return queuesOf(topic, brokerName!, count(number));
      });
  }
  if (route.logicQueues.length > 0) return logicQueues(topic, route);
  return writableMasters(route).flatMap((data) => queuesOf(topic, data.brokerName, data.writeQueueNums));
}

/** Returns the queues to read from. They need no master: slaves serve them too. */
export function subscribeQueues(topic: string, route: TopicRoute): MessageQueue[] {
  if (route.logicQueues.length > 0) return logicQueues(topic, route);
  return route.queueDatas
    .filter((data) => (data.perm & Perm.READ) !== 0)
    .flatMap((data) => queuesOf(topic, data.brokerName, data.readQueueNums));
}

/** Returns the route that a new topic will get, made from that of the default topic (TBW102). */
export function cappedRoute(route: TopicRoute, queueNums: number): TopicRoute {
  const queueDatas = route.queueDatas.map((data) => {
    const capped = Math.min(queueNums, data.readQueueNums);
    return { ...data, readQueueNums: capped, writeQueueNums: capped };
  });
  return { ...route, queueDatas };
}
