// The write queues of a topic in the whole cluster, in the order that Java clients use. RocketMQ calls this
// TopicRouteInfoManager and MQClientInstance#topicRouteData2TopicPublishInfo.

import { publishQueues } from '../../../remoting/index.ts';
import { type NameServers, topicRoute } from '../../base/name-servers.ts';
import type { WriteQueues } from './lite-sharding.ts';

/**
 * Returns a function that asks the name servers known at the time of the call. If there are none, the function finds no
 * route, and the broker treats all lite topics as its own.
 */
export function writeQueues(servers: NameServers): WriteQueues {
  return async (topic) => {
    const route = servers.nameServers().length === 0 ? undefined : await topicRoute(servers, topic);
    // RocketMQ ignores the logic queues of a static topic here.
    return route && publishQueues(topic, { ...route, logicQueues: [] }).map(({ brokerName }) => brokerName);
  };
}
