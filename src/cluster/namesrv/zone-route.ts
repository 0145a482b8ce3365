// Filters routes for clients that want the brokers of their own zone. RocketMQ calls this ZoneRouteRPCHook.

import { MASTER_ID } from '../../remoting/index.ts';
import type { TopicRouteData } from './route-data.ts';

/**
 * Leaves out brokers of other zones, with their queues and filter servers.
 * Groups without a master stay in the route, whatever their zone.
 */
export function filterByZone(route: TopicRouteData, zoneName: string): TopicRouteData {
  const wanted = zoneName.toLowerCase();
  const others = route.brokerDatas.filter(
    (broker) => broker.brokerAddrs[MASTER_ID] !== undefined && broker.zoneName?.toLowerCase() !== wanted,
  );
  const removed = new Set(others.map((broker) => broker.brokerName));
  const removedAddrs = new Set(others.flatMap((broker) => Object.values(broker.brokerAddrs)));
  const filterServers = Object.entries(route.filterServerTable).filter(([addr]) => !removedAddrs.has(addr));
  return {
    ...route,
    brokerDatas: route.brokerDatas.filter((broker) => !removed.has(broker.brokerName)),
    filterServerTable: Object.fromEntries(filterServers),
    queueDatas: route.queueDatas.filter((queue) => !removed.has(queue.brokerName)),
  };
}
