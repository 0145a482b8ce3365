// Asks a name server which brokers it knows.

import type { AdminRequests } from '../../client/index.ts';
import type { Conflict, MissingTopic } from '../../cluster/namesrv/index.ts';
import { compareText } from '../../protocol/index.ts';
import { MASTER_ID, parseClusterInfo } from '../../remoting/index.ts';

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
  /** Consumers ask for these topics, which no broker has registered. A Java name server reports none. */
  readonly missingTopics?: readonly MissingTopic[];
  readonly conflicts?: readonly Conflict[] | undefined;
}

export async function routesAt(requests: AdminRequests, nameServer: string): Promise<Routes> {
  type Gone = Partial<Record<'gantryLostBrokers' | 'gantryStoppedBrokers', BrokerPlace[]>>;
  const info = await requests.json<Gone & { gantryMissingTopics?: MissingTopic[]; gantryConflicts?: Conflict[] }>(
    nameServer,
    'GET_BROKER_CLUSTER_INFO',
    { gantryLost: true },
  );
  const brokers = Object.values(parseClusterInfo(info ?? {}).brokers).flatMap(({ brokerAddrs, ...names }) =>
    Object.entries(brokerAddrs).map(([id, address]) => ({ ...names, brokerId: Number(id), address })),
  );
  brokers.sort((a, b) => compareText(a.brokerName, b.brokerName) || a.brokerId - b.brokerId);
  const missingTopics = info?.gantryMissingTopics ?? [];
  return {
    brokers,
    lost: info?.gantryLostBrokers ?? [],
    stopped: info?.gantryStoppedBrokers ?? [],
    missingTopics,
    conflicts: info?.gantryConflicts,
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
