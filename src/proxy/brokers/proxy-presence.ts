// Registers a proxy with the brokers as a member of the group that reads heartbeatSyncerTopicName, as a Java proxy is.
// Consoles such as RocketMQ Studio list the connections of that group to find the proxies of a cluster.

import type { Clock, Timer } from '../../common/index.ts';
import { buildSubscription } from '../../protocol/filter/index.ts';
import { MASTER_ID, RequestCode } from '../../remoting/index.ts';
import type { Cluster } from './cluster.ts';
import type { ClusterTables } from './cluster-tables.ts';

export interface PresenceDependencies {
  readonly clock: Clock;
  readonly cluster: Cluster;
  readonly tables: ClusterTables;
  readonly topic: string;
  readonly heartbeatMs: number;
}

/** Sends the first heartbeat at once. The membership ends when the proxy's connections close. */
export function announceProxy({ clock, cluster, tables, topic, heartbeatMs }: PresenceDependencies): Timer {
  const { client } = cluster;
  const consumer = {
    groupName: `CID_${topic}`,
    consumeType: 'CONSUME_PASSIVELY',
    messageModel: 'BROADCASTING',
    consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET',
    unitMode: false,
    // A Java broker keeps one subscription for a group. Version 0 never replaces that of the Java proxies.
    subscriptionDataSet: [buildSubscription(topic, '*', 'TAG', 0)],
  };
  const body = Buffer.from(
    JSON.stringify({ clientID: client.clientId, producerDataSet: [], consumerDataSet: [consumer] }),
  );
  const send = async (): Promise<void> => {
    const masters = (await tables.brokers()).flatMap(({ brokerAddrs }) => brokerAddrs[MASTER_ID] ?? []);
    await Promise.all(masters.map((address) => client.invokeBroker(address, RequestCode.HEART_BEAT, {}, body)));
  };
  // The requests of the proxy's clients report a server that can't be reached.
  const beat = (): void => void send().catch(() => {});
  beat();
  return clock.every(heartbeatMs, beat);
}
