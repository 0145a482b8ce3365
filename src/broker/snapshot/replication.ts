import type { BrokerContext } from '../broker-context.ts';
import type { ReplicationState } from './types.ts';

export type ReplicationSource = Pick<BrokerContext, 'config' | 'store'>;

export function replicationState({ config, store }: ReplicationSource): ReplicationState {
  return { role: store.config.brokerRole, brokerId: config.brokerId, replicas: [], needed: 0, master: undefined };
}
