// Rules of replication, broken on purpose. `npm run mutations -- --only replication` shows that each is noticed.
//
// Two rules need events that are too rare for that: a slave doesn't follow the master of an older epoch, and a master
// remembers a proposal that got no answer. cluster/auto-switch.test.ts arranges both. The route
// watch and a name server's choice of the master only shorten an outage, so they have direct tests too.

import type { Mutation } from '../mutation-list.ts';

const FOLLOWER = 'cluster/replication/ha/follower.js';
const SERVICE = 'cluster/replication/ha/auto-switch-ha-service.js';
const CANDIDATES = 'cluster/controller/candidates.js';
const SYNC_STATE = 'cluster/replication/ha/sync-state.js';

function fault(name: string, file: string, find: string, replace: string, from = 0): Mutation {
  return { name: `replication: ${name}`, histories: '--cluster', from, changes: [{ file, find, replace }] };
}

export const CLUSTER_MUTATIONS: readonly Mutation[] = [
  fault('answer without the slaves', SERVICE, 'replication.needed = 1', 'replication.needed = 0'),
  fault('answer with too few in sync', SERVICE, 'isShort ? 0 : acked', 'acked'),
  fault('a master shows what is not confirmed', SERVICE, 'this.confirm(acked)', 'this.confirm(Infinity)'),
  fault('a slave shows what is not confirmed', FOLLOWER, 'Math.min(header.confirmOffset, wrote)', 'wrote'),
  fault('a start shows what is not confirmed', 'store/recovery/startup/replay.js', '> input.confirmed', '> Infinity'),
  fault('a slave reports before its sync', FOLLOWER, '? flushed : committed', '? committed : committed'),
  fault('append to a log that differs', FOLLOWER, '!(await comparer.matches(offset, known))', 'false', 311),
  fault(
    'cut at the start of the common epoch',
    'store/log/history/epochs.js',
    'Math.min(own.endOffset, other.endOffset)',
    'own.startOffset',
  ),
  fault('a slave saves no epochs', FOLLOWER, 'count === this.#savedEpochs', 'true'),
  fault('propose a slave that lacks messages', SYNC_STATE, 'replica.acked >= replica.joinsAt', 'true'),
  fault(
    'drop a slave before the controller does',
    SYNC_STATE,
    'return this.#set.members.includes(id)',
    'return (this.#proposed ?? this.#set.members).includes(id)',
  ),
  fault('wait for a slave only once it is a member', SYNC_STATE, '|| mayBeMember || joinsAt !== undefined', ''),
  fault(
    'elect a broker that is not in sync',
    'cluster/controller/controller-core.js',
    'this.#rules.enableElectUncleanMaster ? candidates',
    'true ? candidates',
  ),
  fault('elect a restored store at once', CANDIDATES, "gantryTrust === 'current'", 'true'),
  fault('elect a restored store without the absent', CANDIDATES, 'this.absent.length > 0', 'false'),
  fault('a controller does not relearn', 'cluster/controller/controller-core.js', 'forMs >= RELEARN_MS', 'false'),
];
