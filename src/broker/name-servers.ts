// Queries to name servers about topics and other brokers. The name servers are asked one after the other until one
// answers.

import { GantryError } from '../common/index.ts';
import {
  type ExtFields,
  type JsonObject,
  parseJson,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
} from '../remoting/index.ts';
import { readInteger, readList, readStringMap, readText } from './json-fields.ts';
import { MAX_QUEUES, type TopicConfig } from './topic/topic-config.ts';

/** Sends a request to `host:port`. Rejects with GantryError REMOTING_... */
export type Invoke = (
  address: string,
  code: number,
  ext: ExtFields,
  body: Uint8Array | null,
  timeoutMs: number,
) => Promise<RemotingResponse>;

export interface NameServers {
  readonly invoke: Invoke;
  /** The addresses of the name servers that currently know this broker. */
  readonly nameServers: () => readonly string[];
}

/** RocketMQ uses the same timeout for a route. */
const ROUTE_TIMEOUT_MS = 3000;

/**
 * Returns the TopicRouteData of a topic, or undefined if the first name server that answers has none. @throws
 * GantryError as `askNameServers`
 */
export function topicRoute(
  servers: NameServers,
  topic: string,
  timeoutMs: number = ROUTE_TIMEOUT_MS,
): Promise<JsonObject | undefined> {
  return askNameServers(servers, RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic }, timeoutMs);
}

/**
 * Returns the object in the first response, or undefined for TOPIC_NOT_EXIST.
 * @param timeoutMs timeout for each name server
 * @throws GantryError REMOTING_..., RESPONSE or JSON if none answers properly; the reason is that of the last one
 */
export async function askNameServers(
  { invoke, nameServers }: NameServers,
  code: number,
  ext: ExtFields,
  timeoutMs: number,
): Promise<JsonObject | undefined> {
  let failure: unknown = new GantryError('REMOTING_CONNECT', 'no name server knows this broker', {
    responseCode: ResponseCode.SYSTEM_ERROR,
  });
  for (const address of nameServers()) {
    try {
      const response = await invoke(address, code, ext, null, timeoutMs);
      if (response.code === ResponseCode.TOPIC_NOT_EXIST) return undefined;
      if (response.code === ResponseCode.SUCCESS) return parseJson(response.body) as JsonObject;
      failure = refused(response, `${address}: `);
    } catch (error) {
      failure = error;
    }
  }
  throw failure;
}

/** Returns the names of the broker groups in a TopicRouteData. */
export function brokerNames(route: JsonObject): string[] {
  return ((readList(route, 'brokerDatas') ?? []) as JsonObject[]).flatMap((data) => readText(data, 'brokerName') ?? []);
}

/** Returns the addresses of the brokers of one name in a TopicRouteData, by id, the lowest first. */
export function brokerAddresses(route: JsonObject, brokerName: string): Map<number, string> {
  const groups = (readList(route, 'brokerDatas') ?? []) as JsonObject[];
  const group = groups.find((data) => readText(data, 'brokerName') === brokerName) ?? {};
  return new Map([...readStringMap(group, 'brokerAddrs')].map(([id, address]) => [Number(id), address]));
}

/** Creates the error for an unsuccessful response. */
export function refused({ code, remark }: RemotingResponse, who = ''): GantryError {
  return new GantryError('RESPONSE', `${who}code ${code}${remark ? `, ${remark}` : ''}`, {
    responseCode: ResponseCode.SYSTEM_ERROR,
  });
}

/** The queues that one broker group has of a topic. */
export type RouteQueues = Pick<TopicConfig, 'perm' | 'readQueueNums' | 'writeQueueNums'> & {
  readonly brokerName: string;
};

/** Returns the `queueDatas` of a route. Their counts are limited, because callers make an entry for each queue. */
export function routeQueues(route: JsonObject): RouteQueues[] {
  return ((readList(route, 'queueDatas') ?? []) as JsonObject[]).map((data) => ({
    brokerName: readText(data, 'brokerName') ?? '',
    perm: readInteger(data, 'perm') ?? 0,
    readQueueNums: Math.min(MAX_QUEUES, readInteger(data, 'readQueueNums') ?? 0),
    writeQueueNums: Math.min(MAX_QUEUES, readInteger(data, 'writeQueueNums') ?? 0),
  }));
}
