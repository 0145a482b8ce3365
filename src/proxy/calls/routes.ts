// QueryRoute and QueryAssignment tell a client a topic's queues and their endpoints. RocketMQ calls this RouteActivity.

import { ANY_QUEUE, isOrderedByKey, Perm } from '../../protocol/index.ts';
import { splitAddress } from '../../remoting/index.ts';
import type { TopicInfo, TopicQueues } from '../brokers/brokers.ts';
import { readable, writable } from '../brokers/queue-choice.ts';
import { acceptedTypes } from '../messages/message-type.ts';
import { groupName, topicName } from '../messages/names.ts';
import { Code, Permission } from '../protocol/codes.ts';
import { OK, ProxyError } from '../protocol/proxy-error.ts';
import type {
  Endpoints,
  MessageQueue,
  QueryAssignmentRequest,
  QueryAssignmentResponse,
  QueryRouteRequest,
  QueryRouteResponse,
  Resource,
} from '../protocol/types.ts';
import type { Caller, ProxyDependencies } from './proxy-dependencies.ts';

/** Returns the topic from the cache, if it is there. @throws as `lookUpTopic` */
export async function topicOf(deps: ProxyDependencies, name: string): Promise<TopicInfo> {
  return deps.brokers.knownTopic(name) ?? (await lookUpTopic(deps, name));
}

/** @throws ProxyError TOPIC_NOT_FOUND, with a name server's text; GantryError if no server answers */
export async function lookUpTopic({ brokers }: ProxyDependencies, name: string): Promise<TopicInfo> {
  const topic = await brokers.topic(name);
  if (topic !== undefined) return topic;
  const text = `CODE: 17  DESC: No topic route info in name server for the topic: ${name}`;
  throw new ProxyError(Code.TOPIC_NOT_FOUND, `${text}\nTopics are not created by gRPC clients: create it first.`);
}

export async function queryRoute(
  deps: ProxyDependencies,
  caller: Caller,
  request: QueryRouteRequest,
): Promise<QueryRouteResponse> {
  const { awaitsMaster, messageType, queues } = await lookUpTopic(deps, topicName(request.topic));
  const endpoints = endpointsFor(request.endpoints, caller);
  const acceptMessageTypes = acceptedTypes(messageType);
  // While the masters are away, the queues are still shown as writable. A producer that got no writable queue would not
  // send until its next poll of the route, long after a master is back.
  const shown = awaitsMaster ? queues.map((data) => ({ ...data, perm: data.perm | Perm.WRITE })) : queues;
  const messageQueues = shown.flatMap((data) => queuesOf(data, request.topic!, endpoints, acceptMessageTypes));
  return { status: OK, messageQueues };
}

/**
 * Returns the queues of one broker. Unlike RocketMQ, we list no slaves, and number the writable queues first. The Node
 * client sends only to queues with the number 0, even if they are read-only.
 */
function queuesOf(
  data: TopicQueues,
  topic: Resource,
  endpoints: Endpoints,
  acceptMessageTypes: readonly number[],
): MessageQueue[] {
  const reads = readable(data) ? data.readQueueNums : 0;
  const writes = writable(data) ? data.writeQueueNums : 0;
  const both = Math.min(reads, writes);
  const isClosed = !readable(data) && !writable(data);
  const count = isClosed ? Math.max(1, data.readQueueNums, data.writeQueueNums) : Math.max(reads, writes);
  const rest = isClosed ? Permission.NONE : reads > writes ? Permission.READ : Permission.WRITE;
  const broker = { name: data.brokerName, id: 0, endpoints };
  return Array.from({ length: count }, (_, id) => {
    return { topic, id, permission: id < both ? Permission.READ_WRITE : rest, broker, acceptMessageTypes };
  });
}

export async function queryAssignment(
  deps: ProxyDependencies,
  caller: Caller,
  request: QueryAssignmentRequest,
): Promise<QueryAssignmentResponse> {
  const name = topicName(request.topic);
  const group = await deps.brokers.group(groupName(request.group));
  const { queues } = await lookUpTopic(deps, name);
  const endpoints = endpointsFor(request.endpoints, caller);
  const isByQueue =
    group?.consumeMessageOrderly === true && !isOrderedByKey(group) && !group.attributes.has('lite.bind.topic');
  const assignments = queues
    .filter((data) => readable(data) && data.readQueueNums > 0)
    .flatMap((data) => {
      const permission = writable(data) ? Permission.READ_WRITE : Permission.READ;
      const ids = isByQueue ? Array.from({ length: data.readQueueNums }, (_, id) => id) : [ANY_QUEUE];
      const broker = { name: data.brokerName, id: 0, endpoints };
      return ids.map((id) => ({ messageQueue: { topic: request.topic!, id, permission, broker } }));
    });
  if (assignments.length === 0) throw new ProxyError(Code.FORBIDDEN, 'no readable queue');
  return { status: OK, assignments };
}

/**
 * Returns the endpoints that the client connected to. Unlike RocketMQ, we don't substitute our own port, which would be
 * wrong behind a mapped port.
 */
function endpointsFor(asked: Endpoints | null, { call }: Caller): Endpoints {
  if (asked !== null && asked.addresses.length > 0) return asked;
  const { host, port } = splitAddress(call.peer.localAddress);
  const scheme = host.includes(':') ? 2 : 1;
  return { scheme, addresses: [{ host, port }] };
}
