// Takes a master out of the routes while it can acknowledge no send and reaches no controller. The other replicas have
// then probably elected a successor, of which this broker can't learn. A name server on its side of the partition would
// go on sending clients here. A master that has lost only its controllers, or only its slaves, stays in the routes.
// DLedger needs no such watch: its leader steps down under the same condition, and then registers as a slave.

import { type AutoSwitchHAService, PASSING_TROUBLE_MS } from '../../../../cluster/replication/ha/index.ts';
import type { MessageStore } from '../../../../store/index.ts';
import type { Member, Registration } from './member.ts';

type Dependencies = Pick<Member, 'config' | 'peerClock' | 'findings'> & { readonly store: MessageStore };

/** The broker's side of the elections. */
interface Elected {
  readonly ha: Pick<AutoSwitchHAService, 'syncStateSet' | 'runtimeInfo'>;
  /** For how many ms every request to the leading controller has failed. */
  readonly controllerLostMs: number;
  /** Whether another process has taken this broker's id. It leaves the routes to that one. */
  readonly isDisplaced?: boolean;
}

const POLL_INTERVAL_MS = 250;
const WITHDRAWN = {
  id: 'master-withdrawn',
  severity: 'error',
  text:
    'This master can reach neither its slaves nor the controller leader. ' +
    "It cannot acknowledge sends, so it has removed itself from the name servers' routes.",
  advice:
    'Check that the slaves and controllers are running, and that this machine can ' +
    'reach them. The master then registers again by itself.',
} as const;

/** Returns the function that ends the watch. */
export function withdrawWhenCutOff(deps: Dependencies, elected: Elected, registration: Registration): () => void {
  let isWithdrawn = false;
  const timer = deps.peerClock.every(POLL_INTERVAL_MS, () => {
    // No successor is elected before the controller's limit has passed.
    const limitMs = Math.max(PASSING_TROUBLE_MS, deps.config.controllerHeartBeatTimeoutMills);
    const isCutOff = elected.controllerLostMs >= limitMs && lacksSlaves(deps.store, elected.ha);
    const mustLeave = isCutOff || elected.isDisplaced === true;
    if (isCutOff) deps.findings.raise(WITHDRAWN);
    else deps.findings.clear(WITHDRAWN.id);
    if (mustLeave === isWithdrawn) return;
    isWithdrawn = mustLeave;
    registration.setWithdrawn(mustLeave);
  });
  return () => timer.cancel();
}

/** Whether this broker is a master, and a slave for which each send waits is not connected. */
function lacksSlaves({ config, replication }: MessageStore, ha: Elected['ha']): boolean {
  const set = ha.syncStateSet;
  if (set === undefined) return false;
  if (replication.shortage !== undefined) return true;
  const { haConnectionInfo, inSyncSlaveNums } = ha.runtimeInfo();
  if (config.allAckInSyncStateSet) return inSyncSlaveNums < set.members.length - 1;
  return haConnectionInfo.length < config.inSyncReplicas - 1;
}
