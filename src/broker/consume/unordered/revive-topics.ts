import { reviveTopic } from '../../../message/index.ts';
import { isReviveTopic } from '../../../protocol/index.ts';
import type { PutDependencies } from '../../state/dependencies.ts';

/** Returns the broker's revive topic, and after it those that the store holds from earlier names of the cluster. */
export function reviveTopicsOf({ config, store }: Pick<PutDependencies, 'config' | 'store'>): string[] {
  const stored = [...store.replication.queues.topics()].filter(isReviveTopic);
  return [...new Set([reviveTopic(config.brokerClusterName), ...stored])];
}
