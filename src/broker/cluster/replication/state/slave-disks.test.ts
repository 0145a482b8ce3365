import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock } from '../../../../common/index.ts';
import type { MessageStore, PerFullLevel } from '../../../../store/index.ts';
import { neededSlaves, roomIn, type SlaveDisk, SlaveDisks } from './slave-disks.ts';

const WROTE = 1000;

function voter(room: number): SlaveDisk {
  return { room: [room, room + 10, room + 15], isLearner: false };
}

function masterOf(needed: number, slaves: readonly SlaveDisk[], copying = slaves.length) {
  const peerClock = new FakeClock();
  const replication: { slavesDiskEnds: PerFullLevel | undefined } = { slavesDiskEnds: undefined };
  const counts = { countSlaves: () => copying, neededSlaves: () => needed };
  const disks = new SlaveDisks({ peerClock, store: { replication, watermarks: { wrote: WROTE } }, ...counts });
  for (const slave of slaves) disks.note(slave, slave);
  return { peerClock, replication };
}

/** Returns how much the master may write before it counts as full. */
function roomOf(...master: Parameters<typeof masterOf>): number {
  return (masterOf(...master).replication.slavesDiskEnds?.[0] ?? Infinity) - WROTE;
}

test('a master goes by the fullest of the emptiest slaves that it needs', () => {
  assert.equal(roomOf(0, [voter(-12)]), Infinity);
  assert.equal(roomOf(1, [voter(-12), voter(50)]), 50);
  assert.equal(roomOf(1, [voter(-12), voter(-1)]), -1);
  assert.equal(roomOf(2, [voter(-12), voter(50)]), -12);
  assert.equal(roomOf(2, [voter(50)]), 50, 'a missing slave is no full disk');
});

test('a slave that tells nothing has room, and a learner does not count', () => {
  assert.equal(roomOf(1, [voter(-1)], 2), Infinity);
  assert.equal(roomOf(1, [voter(-1), { room: roomIn('1,x,3'), isLearner: false }]), Infinity);
  assert.equal(roomOf(1, [voter(-12), voter(50)], 1), 50, 'the full one no longer copies');
  assert.equal(roomOf(1, [voter(-1), { ...voter(50), isLearner: true }]), -1);
  assert.equal(roomOf(1, [{ ...voter(-1), isLearner: true }]), Infinity);
});

test('what a silent slave has said is forgotten', () => {
  const { peerClock, replication } = masterOf(1, [voter(-1)]);
  peerClock.advance(10_000);
  assert.deepEqual(replication.slavesDiskEnds, [999, 1009, 1014]);
  peerClock.advance(60_000);
  assert.equal(replication.slavesDiskEnds, undefined);
});

test('under a controller, a master needs the slaves that it may not drop', () => {
  const needed = (allAckInSyncStateSet: boolean, inSyncReplicas: number, minInSyncReplicas: number): number => {
    const config = { enableControllerMode: true, allAckInSyncStateSet, inSyncReplicas, minInSyncReplicas };
    return neededSlaves({ config } as MessageStore);
  };
  assert.deepEqual([needed(true, 3, 1), needed(true, 1, 2), needed(false, 3, 2), needed(false, 1, 2)], [0, 1, 2, 1]);
});
