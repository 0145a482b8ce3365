// Filters routes for clients that want the brokers of their own zone. RocketMQ calls this ZoneRouteRPCHook.

import { MASTER_ID } from '../remoting/index.ts';
import type { TopicRouteData } from './route-data.ts';

/**
 * Leaves out brokers of other zones, with their queues and filter servers.
 * Groups without a master stay in the route, whatever their zone.
 */
export function filterByZone(route: TopicRouteData, zoneName: string): TopicRouteData {
  const wanted = zoneName.toLowerCase();
  const removed = new Set<string>();
  const removedAddrs = new Set<string>();
  for (const broker of route.brokerDatas) {
    const masterThere = broker.brokerAddrs[MASTER_ID] !== undefined;
    if (!masterThere || broker.zoneName?.toLowerCase() === wanted) continue;
    removed.add(broker.brokerName);
    for (const addr of Object.values(broker.brokerAddrs)) removedAddrs.add(addr);
  }
  const filterServers = Object.entries(route.filterServerTable).filter(([addr]) => !removedAddrs.has(addr));
  return {
    ...route,
    brokerDatas: route.brokerDatas.filter((broker) => !removed.has(broker.brokerName)),
    filterServerTable: Object.fromEntries(filterServers),
    queueDatas: route.queueDatas.filter((queue) => !removed.has(queue.brokerName)),
  };
}
