// Asks a name server which brokers it knows, and chooses the masters on which an operation works.

import { compareText } from '../../protocol/index.ts';
import { type BrokerData, type ClusterInfo, MASTER_ID, parseClusterInfo } from '../../remoting/index.ts';
import type { AdminRequests } from './admin-requests.ts';

export interface BrokerPlace {
  readonly cluster: string;
  readonly brokerName: string;
  readonly address: string;
}

export interface RoutedBroker extends BrokerPlace {
  readonly brokerId: number;
}

export interface Routes {
  /** The brokers are sorted by name, and within a name the master comes first. */
  readonly brokers: readonly RoutedBroker[];
  /** These brokers left without a graceful shutdown and have not come back. A Java name server reports none. */
  readonly lost: readonly BrokerPlace[];
  /** These brokers left gracefully and have not come back. */
  readonly stopped: readonly BrokerPlace[];
}

/** Without either field, all clusters are meant. */
export interface Choice {
  readonly cluster?: string | undefined;
  /** A name, or `host:port`. */
  readonly broker?: string | undefined;
}

export interface Scope {
  readonly requests: AdminRequests;
  readonly masters: readonly BrokerPlace[];
  /** The masters that are not chosen. A plan reads them, since a topic may be there too. */
  readonly others: readonly BrokerPlace[];
  /** Whether the caller has named the broker. */
  readonly isNamed: boolean;
  /** The chosen broker groups that have no master now. */
  readonly leftOut: readonly string[];
}

export const NO_ROUTES: Routes = { brokers: [], lost: [], stopped: [] };

export async function routesAt(requests: AdminRequests, nameServer: string): Promise<Routes> {
  return routesIn(await requests.json(nameServer, 'GET_BROKER_CLUSTER_INFO', { gantryLost: true }));
}

/** @param info the answer to GET_BROKER_CLUSTER_INFO with the field `gantryLost` */
export function routesIn(info: unknown = {}): Routes {
  const { gantryLostBrokers: lost = [], gantryStoppedBrokers: stopped = [] } = info as Record<string, BrokerPlace[]>;
  return { brokers: brokersIn(parseClusterInfo(info)), lost, stopped };
}

export function brokersIn(info: { brokers: ClusterInfo['brokers'] | BrokerData[] }): RoutedBroker[] {
  const brokers = Object.values(info.brokers).flatMap(({ brokerAddrs, ...names }) =>
    Object.entries(brokerAddrs).map(([id, address]) => ({ ...names, brokerId: Number(id), address })),
  );
  return brokers.sort((a, b) => compareText(a.brokerName, b.brokerName) || a.brokerId - b.brokerId);
}

export function clusterInfoOf(routed: readonly RoutedBroker[]): ClusterInfo {
  const groups = Array.from(
    Map.groupBy(routed, (one) => one.brokerName),
    ([brokerName, members]): BrokerData => ({
      cluster: members[0]!.cluster,
      brokerName,
      brokerAddrs: Object.fromEntries(members.map(({ address, brokerId }) => [brokerId, address])),
    }),
  );
  const clusters = Array.from(
    Map.groupBy(groups, (one) => one.cluster),
    ([name, members]) => [name, members.map(({ brokerName }) => brokerName).sort()],
  );
  return {
    brokers: Object.fromEntries(groups.map((one) => [one.brokerName, one])),
    clusters: Object.fromEntries(clusters),
  };
}

export function isChosen(place: BrokerPlace, { broker = place.brokerName, cluster = place.cluster }: Choice): boolean {
  return place.cluster === cluster && place.brokerName === broker;
}

export function chosenRoutes({ brokers, lost, stopped }: Routes, choice: Choice): Routes {
  const keeps = (place: BrokerPlace): boolean => isChosen(place, choice);
  return { brokers: brokers.filter(keeps), lost: lost.filter(keeps), stopped: stopped.filter(keeps) };
}

/** A broker that is chosen by its address need not be in the routes. */
export function scopeOf(requests: AdminRequests, routes: Routes, choice: Choice): Scope {
  const all: BrokerPlace[] = routes.brokers.filter(({ brokerId }) => brokerId === MASTER_ID);
  const address = choice.broker ?? '';
  const masters = address.includes(':')
    ? [all.find((one) => one.address === address) ?? { address, brokerName: address, cluster: '' }]
    : all.filter((one) => isChosen(one, choice));
  const others = masters[0]?.cluster === '' ? [] : all.filter((one) => !masters.includes(one));
  return {
    requests,
    masters,
    others,
    isNamed: choice.broker !== undefined,
    leftOut: withoutMaster(chosenRoutes(routes, choice)),
  };
}

/** Returns one broker of each name: the master, or without one the slave that consumers turn to. */
export function servingBrokers(brokers: readonly RoutedBroker[]): RoutedBroker[] {
  return brokers.filter((broker, at) => broker.brokerName !== brokers[at - 1]?.brokerName);
}

/**
 * Returns the brokers that have left a group in which no member is registered now. They may run again, since a member
 * of a group with elections registers only once there is a master.
 */
export function possiblyWaiting({ brokers, lost, stopped }: Routes): BrokerPlace[] {
  return [...lost, ...stopped].filter((gone) => !brokers.some(({ brokerName }) => brokerName === gone.brokerName));
}

/** The names of the broker groups that have only slaves, or whose members are all lost or stopped. */
export function withoutMaster({ brokers, lost, stopped }: Routes): string[] {
  const names = new Set([...brokers, ...lost, ...stopped].map(({ brokerName }) => brokerName));
  for (const { brokerId, brokerName } of brokers) if (brokerId === MASTER_ID) names.delete(brokerName);
  return [...names];
}

/** The names of the broker groups that are in no route. Only Gantry's name server remembers them. */
export function downGroups(routes: Routes): string[] {
  return [...new Set(possiblyWaiting(routes).map(({ brokerName }) => brokerName))];
}
