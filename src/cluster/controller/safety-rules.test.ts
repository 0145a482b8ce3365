// A step that breaks a safety rule trips an assertion, and the same fault on a disk is refused as an error first.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { InvariantError, silentLogger } from '../../common/index.ts';
import { MemoryFileSystem } from '../../io/index.ts';
import { firstSaved, RaftNode } from '../raft/index.ts';
import { RaftFile, readRaftFile } from './raft-file.ts';
import { assertSuccessor, emptySet, withMaster, withSyncStateSet } from './replica-set.ts';

const FIRST = firstSaved({ a: 'a:1', b: 'b:1' }, '[]');

test('the commit index neither falls nor passes the log, and a committed entry is not cut', () => {
  const node = new RaftNode({ id: 'a', random: { int: () => 0 }, electionTicks: 10, entriesPerAppend: 8 }, FIRST);
  const entries = [{ index: 1, term: 1 }];
  node.receive('b', { type: 'append', term: 1, prevIndex: 0, prevTerm: 0, entries, commit: 5, read: 0 });
  const { log } = node;
  assert.equal(log.commit, 1);
  assert.throws(() => Object.assign(log, { commit: 0 }), /never falls/);
  assert.throws(() => Object.assign(log, { commit: 2 }), /never passes/);
  assert.throws(() => log.add({ index: 1, term: 2 }), /never truncated/);
});

test('a decision may not lower an epoch, change the master within one, or leave the master out of the set', () => {
  const set = withMaster(emptySet('cluster', 'broker'), 1);
  assertSuccessor(set, withMaster(set, 2));
  assert.throws(() => assertSuccessor(withMaster(set, 1), set), InvariantError);
  assert.throws(() => assertSuccessor(set, { ...set, masterBrokerId: 2, syncStateSet: [2] }), /new master/);
  assert.throws(() => assertSuccessor(set, withSyncStateSet(set, [2])), /master is in the sync state set/);
});

test('a Raft file that lacks an entry is refused as damaged', () => {
  const fs = new MemoryFileSystem();
  new RaftFile(fs, '/controller', { ...FIRST, entries: [{ index: 2, term: 1 }] }).close();
  assert.throws(() => readRaftFile(fs, '/controller', silentLogger), /entries are missing or out of order/);
});
