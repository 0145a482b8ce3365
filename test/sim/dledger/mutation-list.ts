// DLedger's rules, each broken on purpose. `npm run mutations -- --only DLedger` shows that the simulation notices.

import type { Mutation } from '../mutation-list.ts';

const LEADER = 'dledger/leader.js';
const FOLLOWER = 'dledger/follower.js';
const LEDGER = 'store/ledger/ledger.js';

const BROKEN: ReadonlyArray<readonly [name: string, file: string, find: string, replace: string]> = [
  ['the leader commits alone', LEADER, 'majorityValue(reached)', 'reached[0]'],
  ['a deposed leader takes messages', LEADER, 'this.#ledger.refusal = reason;', ''],
  ['entries count before they are synced', LEDGER, 'isSync ?', 'false ?'],
  ['answers do not wait for a majority', LEDGER, 'replicas.needed = 1', 'replicas.needed = 0'],
  ['any entry with the same index is equal', FOLLOWER, 'return entry.equals(', 'return Boolean('],
  ['a longer log is not cut', 'dledger/pusher.js', '|| theirEnd > common', ''],
  ['a vote ignores the logs', 'dledger/votes.js', '?? term, lastIndex, lastTerm', '?? term, lastIndex, lastTerm: 1e9'],
  ['consumers see uncommitted entries', LEDGER, 'replication.confirm(offset)', 'replication.confirm(Infinity)'],
];

export const DLEDGER_MUTATIONS: readonly Mutation[] = BROKEN.map(([name, file, find, replace]) => ({
  name: `DLedger: ${name}`,
  changes: [{ file, find, replace }],
  histories: '--dledger',
}));
