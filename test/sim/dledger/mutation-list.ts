// DLedger's rules, each broken on purpose. `npm run mutations -- --only DLedger` shows that the simulation notices.

import type { Mutation } from '../mutation-list.ts';

const LEADER = 'cluster/replication/dledger/leader.js';
const FOLLOWER = 'cluster/replication/dledger/follower.js';
const MEMBER = 'cluster/replication/dledger/ledger-member.js';
const STANDING = 'store/replication/replica/election-eligibility.js';
const LEDGER = 'store/replication/dledger/ledger.js';

const BROKEN: ReadonlyArray<readonly [name: string, file: string, find: string, replace: string, from?: number]> = [
  ['the leader commits alone', LEADER, 'majorityValue(reached)', 'reached[0]'],
  ['a deposed leader takes messages', LEADER, 'this.#ledger.refusal = reason;', ''],
  ['entries count before they are synced', LEDGER, 'isSync ?', 'false ?'],
  ['answers do not wait for a majority', 'store/engine.js', 'isDLedger ? 1 : 0', '0'],
  ['any entry with the same index is equal', FOLLOWER, 'return entry.equals(', 'return Boolean('],
  ['a longer log is not cut', 'cluster/replication/dledger/pusher.js', '|| theirEnd > common', ''],
  [
    'a vote ignores the logs',
    'cluster/replication/dledger/votes.js',
    '?? term, lastIndex, lastTerm',
    '?? term, lastIndex, lastTerm: 1e9',
  ],
  ['consumers see uncommitted entries', LEDGER, 'replication.confirm(offset)', 'replication.confirm(Infinity)'],
  ['a restored member votes at once', MEMBER, 'this.#probation.isOver || isQuestion', 'true'],
  ['a restored member stands at once', MEMBER, '&& this.#probation.isOver &&', '&&'],
  ['a copied store counts after a wait', STANDING, 'this.origin !== undefined && this.isWaitOver', 'this.isWaitOver'],
];

export const DLEDGER_MUTATIONS: readonly Mutation[] = BROKEN.map(([name, file, find, replace, from = 0]) => ({
  from,
  name: `DLedger: ${name}`,
  changes: [{ file, find, replace }],
  histories: '--dledger',
}));
