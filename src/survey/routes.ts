// Asks a name server which brokers it knows.

import type { AdminRequests } from './requests.ts';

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

interface ClusterInfo {
  brokerAddrTable?: Record<string, { cluster: string; brokerName: string; brokerAddrs?: object }>;
  gantryLostBrokers?: BrokerPlace[];
  gantryStoppedBrokers?: BrokerPlace[];
}

export const MASTER_ID = 0;

export async function routesAt(requests: AdminRequests, nameServer: string): Promise<Routes> {
  const info = await requests.json<ClusterInfo>(nameServer, 'GET_BROKER_CLUSTER_INFO', { gantryLost: true });
  const brokers = Object.values(info?.brokerAddrTable ?? {}).flatMap(({ cluster, brokerName, brokerAddrs = {} }) => {
    const entries: Array<[unknown, string]> =
      brokerAddrs instanceof Map ? [...brokerAddrs] : Object.entries(brokerAddrs);
    return entries.map(([id, address]) => ({ cluster, brokerName, brokerId: Number(id), address }));
  });
  brokers.sort((a, b) =>
    a.brokerName === b.brokerName ? a.brokerId - b.brokerId : a.brokerName < b.brokerName ? -1 : 1,
  );
  return { brokers, lost: info?.gantryLostBrokers ?? [], stopped: info?.gantryStoppedBrokers ?? [] };
}

/** Returns one broker of each name: the master, or without one the slave that consumers turn to. */
export function servingBrokers(brokers: readonly RoutedBroker[]): RoutedBroker[] {
  return brokers.filter((broker, at) => broker.brokerName !== brokers[at - 1]?.brokerName);
}

/** The names of the broker groups that have only slaves, or whose members are all lost or stopped. */
export function withoutMaster({ brokers, lost, stopped }: Routes): string[] {
  const names = new Set([...brokers, ...lost, ...stopped].map(({ brokerName }) => brokerName));
  for (const { brokerId, brokerName } of brokers) if (brokerId === MASTER_ID) names.delete(brokerName);
  return [...names];
}
