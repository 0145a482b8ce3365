// Raft's rules, each broken on purpose. `npm run mutations -- --only Raft` shows that the simulation notices.

import type { Mutation } from '../mutation-list.ts';

const ELECTION = 'cluster/raft/election.js';
const LEADER = 'cluster/raft/leadership.js';
const LOG = 'cluster/raft/raft-log.js';
const NODE = 'cluster/raft/raft-node.js';
const FILE = 'cluster/controller/raft-file.js';

const BROKEN: ReadonlyArray<readonly [name: string, file: string, find: string, replace: string, from?: number]> = [
  ['a member votes twice in a term', ELECTION, '&& isFree', ''],
  ['a shorter log gets the vote', ELECTION, '&& lastIndex >= own.index', ''],
  ['a longer log of an older term gets the vote', ELECTION, 'lastTerm === own.term &&', ''],
  ['half of the votes elect', ELECTION, '.length > voters.length', '.length >= voters.length'],
  ['votes of an earlier term count', ELECTION, 'term !== (pre ? this.term + 1 : this.term)', 'false'],
  ['an old leader is followed', ELECTION, 'term < this.term', 'false'],
  ['half of the copies commit', ELECTION, 'values.length >> 1', '(values.length - 1) >> 1'],
  ['copies commit an entry of an earlier term', LEADER, '&& log.termAt(index) === this.#options.term', '', 300],
  ['the leader counts its unsynced entries', LEADER, 'log.durable', 'log.last.index'],
  ['a read needs no majority', LEADER, "this.#majority('read', this.#read)", 'this.#read'],
  ['a new leader answers reads at once', LEADER, 'this.isEstablished ?', 'true ?'],
  ['a repeated append cuts the log', LOG, 'this.termAt(entry.index) === entry.term', 'false'],
  ['replaced entries are not written', LOG, 'this.#unsavedAfter(entry.index - 1);', ''],
  ['a snapshot drops the entries after it', LOG, 'continues ? this.after(snapshot.index) : []', '[]'],
  ['replies leave before the sync', NODE, 'this.#held.push(', 'this.#outbox.push('],
  ['term and vote are not saved', NODE, 'return { ballot, ...', 'return { ballot: { term: 0 }, ...'],
  ['an append need not match the log', NODE, 'log.termAt(prevIndex) !== prevTerm', 'prevIndex > log.last.index'],
  ['a follower commits unchecked entries', NODE, 'Math.min(commit, index)', 'Math.min(commit, log.last.index)'],
  ['replies of an earlier term count', NODE, 'term < this.election.term', 'false'],
  ['changes of members overlap', NODE, 'this.log.membership().index > this.log.commit', 'false'],
  ['several members change at once', NODE, '.length > 1', '.length > 9'],
  ['the log is not synced', FILE, 'this.#file.sync(done)', 'this.#fs.syncDirectoryLater(this.#folder, done)'],
  ['the name of a new log is not synced', 'io/whole-file.js', '.tmp`, path);', '.tmp`, path); return;'],
];

export const RAFT_MUTATIONS: readonly Mutation[] = BROKEN.map(([name, file, find, replace, from = 0]) => ({
  name: `Raft: ${name}`,
  changes: [{ file, find, replace }],
  histories: '--raft',
  from,
}));
