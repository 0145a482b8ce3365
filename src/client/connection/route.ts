// Reads the route of a topic, as a name server sends it, and lists the queues in it. In RocketMQ, see TopicRouteData
// and TopicPublishInfo.

import { GantryError } from '../../common/index.ts';
import { LOGIC_BROKER_PREFIX, Perm } from '../../protocol/index.ts';
import { compareText, type MessageQueue } from '../message/queues.ts';

/** The queues of a topic on one broker name. */
export interface QueueData {
  brokerName: string;
  /** Consumers read the queues with ids below this number. */
  readQueueNums: number;
  /** Producers write to the queues with ids below this number. */
  writeQueueNums: number;
  /** The permission bits: 4 allows reads, 2 allows writes, and 1 lets new topics inherit from this one. */
  perm: number;
  topicSysFlag: number;
}

/** The brokers of one name. Id 0 is the master. */
export interface BrokerData {
  cluster: string;
  brokerName: string;
  /** Maps each broker id, as text, to its `ip:port`. */
  brokerAddrs: Readonly<Record<string, string>>;
}

/** A queue of a static topic. It keeps its number and offsets when it moves to another broker. */
export interface LogicQueue {
  /** This name is made up for clients, and stays the same when the queue moves. */
  readonly brokerName: string;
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

/** The master's key in `brokerAddrs`. */
export const MASTER_ID = '0';

function record(value: unknown, what: string): Record<string, unknown> {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Record<string, unknown>;
  throw new GantryError('FRAME', `${what} is not an object`);
}

function list(value: unknown): unknown[] {
  return Array.isArray(value) ? value : [];
}

function count(value: unknown): number {
  const number = Number(value ?? 0);
  return Number.isInteger(number) && number > 0 ? number : 0;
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
/** Unlike RocketMQ, we limit the number of queues, because every client holds all of them in memory. */
const MAX_LOGIC_QUEUES = 65_536;

export function isLogicBroker(brokerName: string): boolean {
  return brokerName.startsWith(LOGIC_BROKER_PREFIX);
}

/**
 * Reads the queues of a static topic. If several brokers claim a queue, the one with the highest epoch has it. RocketMQ
 * calls this topicRouteData2EndpointsForStaticTopic.
 */
function parseLogicQueues(mappings: unknown): LogicQueue[] {
  const infos = Object.values(record(mappings, 'topicQueueMappingByBroker')).map((value) => {
    const info = record(value, 'a TopicQueueMappingInfo');
    return {
      scope: String(info['scope'] ?? GLOBAL_SCOPE),
      bname: String(info['bname'] ?? ''),
      epoch: Number(info['epoch'] ?? 0),
      totalQueues: Math.min(count(info['totalQueues']), MAX_LOGIC_QUEUES),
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
  const masters = new Set<string>();
  for (const data of route.brokerDatas) if (data.brokerAddrs[MASTER_ID] !== undefined) masters.add(data.brokerName);
  return [...route.queueDatas]
    .sort((a, b) => compareText(a.brokerName, b.brokerName))
    .filter((data) => (data.perm & Perm.WRITE) !== 0 && masters.has(data.brokerName))
    .flatMap((data) => queuesOf(topic, data.brokerName, data.writeQueueNums));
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
