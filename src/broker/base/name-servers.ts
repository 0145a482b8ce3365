// Queries to name servers about topics and other brokers. The name servers are asked one after the other until one
// answers.

import { GantryError } from '../../common/index.ts';
import {
  type ExtFields,
  type Invoke,
  type JsonObject,
  parseJson,
  parseTopicRoute,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
  servingAddress,
  type TopicRoute,
} from '../../remoting/index.ts';

export interface NameServers {
  readonly invoke: Invoke;
  /** The addresses of the name servers that currently know this broker. */
  readonly nameServers: () => readonly string[];
}

/** RocketMQ uses the same timeout for a route. */
const ROUTE_TIMEOUT_MS = 3000;

/**
 * Returns the route of a topic, or undefined if the first name server that answers has none.
 * @throws GantryError FRAME, and as `askNameServers`
 */
export async function topicRoute(
  servers: NameServers,
  topic: string,
  timeoutMs: number = ROUTE_TIMEOUT_MS,
): Promise<TopicRoute | undefined> {
  const json = await askNameServers(servers, RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic }, timeoutMs);
  return json && parseTopicRoute(json);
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

/** Returns one address for each broker group in a route except `ownName`: the master's, or else a slave's. */
export function otherBrokers(route: TopicRoute | undefined, ownName: string): string[] {
  const others = route?.brokerDatas.filter(({ brokerName }) => brokerName !== ownName) ?? [];
  return others.flatMap((broker) => servingAddress(broker) ?? []);
}

/** Creates the error for an unsuccessful response. */
export function refused({ code, remark }: RemotingResponse, who = ''): GantryError {
  return new GantryError('RESPONSE', `${who}code ${code}${remark ? `, ${remark}` : ''}`, {
    responseCode: ResponseCode.SYSTEM_ERROR,
  });
}
