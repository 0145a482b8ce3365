// Builds routes for remoting clients, with the proxy's address in place of each broker's. RocketMQ calls this
// GetTopicRouteActivity.

import {
  addressText,
  type Channel,
  type JsonObject,
  parseJson,
  RequestCode,
  splitAddress,
} from '../../remoting/index.ts';
import type { TopicInfo } from '../brokers/brokers.ts';
import type { LinkDependencies } from '../brokers/client-link.ts';
import { expectSuccess } from '../protocol/proxy-error.ts';

const FAQ = 'See https://rocketmq.apache.org/docs/bestPractice/06FAQ for further details.';

/** Returns the address to advertise. A port or host that `host` lacks is the one that the client connected to. */
export function proxyAddress(channel: Pick<Channel, 'localAddress'>, host: string): string {
  if (/^(\[.*\]|[^:]+):\d+$/.test(host)) return host;
  const came = splitAddress(channel.localAddress);
  return addressText(host === '' ? came.host : host, came.port);
}

/** Returns the text with which a name server says that it has no route. */
export function noRouteText(topic: string): string {
  return `No topic route info in name server for the topic: ${topic}\n${FAQ}`;
}

/** Returns a TopicRouteData in which every broker has the proxy's address. */
export async function routeThrough(
  { cluster, own }: Pick<LinkDependencies, 'cluster' | 'own'>,
  topic: string,
  { queues }: TopicInfo,
  address: string,
): Promise<object> {
  const listed = cluster?.client.routes.get(topic);
  const hasMaster = (name: string): boolean => own?.isMasterOf(name) || cluster?.masterOf(name) !== undefined;
  // Producers avoid a broker name that shows only a slave. So if no broker has a master, all are listed as masters.
  // Otherwise producers would stop sending until their next poll of the route, long after the election.
  const isAnyLed = queues.some(({ brokerName }) => hasMaster(brokerName));
  const brokerDatas = queues.map(({ brokerName }) => ({
    brokerAddrs: { [isAnyLed && !hasMaster(brokerName) ? 1 : 0]: address },
    brokerName,
    cluster:
      listed?.brokerDatas.find((data) => data.brokerName === brokerName)?.cluster ??
      own?.broker.internals.config.brokerClusterName,
    enableActingMaster: false,
  }));
  const route = { brokerDatas, filterServerTable: {}, orderTopicConf: listed?.orderTopicConf, queueDatas: queues };
  if (cluster === undefined || !listed?.logicQueues.length) return route;
  // Our client converts the mapping of a static topic to a form of its own. So the name server's original is passed on.
  const ext = { topic, acceptStandardJsonOnly: true };
  const { body } = expectSuccess(
    await cluster.client.nameServers.invoke(RequestCode.GET_ROUTEINFO_BY_TOPIC, ext, null),
  );
  return { ...route, topicQueueMappingByBroker: (parseJson(body) as JsonObject)['topicQueueMappingByBroker'] };
}
