// The write queues of a topic in the whole cluster, in the order that Java clients use. RocketMQ calls this
// TopicRouteInfoManager and MQClientInstance#topicRouteData2TopicPublishInfo.

import type { JsonObject } from '../../remoting/index.ts';
import { readText } from '../json-fields.ts';
import { brokerAddresses, type NameServers, routeQueues, topicRoute } from '../name-servers.ts';
import { isWriteable, MAX_QUEUES } from '../topic/topic-config.ts';
import type { WriteQueues } from './lite-sharding.ts';

/**
 * Returns a function that asks the name servers known at the time of the call. If there are none, the function finds no
 * route, and the broker keeps all lite topics.
 */
export function writeQueues(servers: NameServers): WriteQueues {
  return async (topic) => {
    const route = servers.nameServers().length === 0 ? undefined : await topicRoute(servers, topic);
    return route && brokersOfQueues(route);
  };
}

/**
 * Returns the broker name of each write queue in a TopicRouteData.
 * @throws GantryError CONFIG_FILE if it is invalid.
 */
export function brokersOfQueues(route: JsonObject): string[] {
  const order = readText(route, 'orderTopicConf') ?? '';
  const brokers: string[] = [];
  const add = (name: string, count: number): void => {
    for (let i = 0; i < Math.min(MAX_QUEUES, count); i++) brokers.push(name);
  };
  if (order !== '') {
    for (const part of order.split(';')) {
      const [name, count] = part.split(':');
      if (name !== undefined && name !== '') add(name, Number(count) || 0);
    }
    return brokers;
  }
  const queues = routeQueues(route).sort((a, b) =>
    a.brokerName < b.brokerName ? -1 : Number(a.brokerName > b.brokerName),
  );
  for (const { brokerName, perm, writeQueueNums } of queues) {
    if (isWriteable(perm) && brokerAddresses(route, brokerName).has(0)) add(brokerName, writeQueueNums);
  }
  return brokers;
}
