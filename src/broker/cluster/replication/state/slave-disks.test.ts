import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock } from '../../../../common/index.ts';
import { DiskLevel, type MessageStore } from '../../../../store/index.ts';
import { neededSlaves, type SlaveDisk, SlaveDisks } from './slave-disks.ts';

const { ROOM, FULL, RESERVE } = DiskLevel;

function voter(level: DiskLevel): SlaveDisk {
  return { level, isLearner: false };
}

function masterOf(needed: number, slaves: readonly SlaveDisk[], copying = slaves.length) {
  const peerClock = new FakeClock();
  const replication: { slavesDiskLevel: DiskLevel } = { slavesDiskLevel: ROOM };
  const counts = { countSlaves: () => copying, neededSlaves: () => needed };
  const disks = new SlaveDisks({ peerClock, store: { replication }, ...counts });
  for (const slave of slaves) disks.note(slave, slave);
  return { peerClock, replication };
}

function levelOf(...master: Parameters<typeof masterOf>): DiskLevel {
  return masterOf(...master).replication.slavesDiskLevel;
}

test('a master goes by the fullest of the emptiest slaves that it needs', () => {
  assert.equal(levelOf(0, [voter(RESERVE)]), ROOM);
  assert.equal(levelOf(1, [voter(RESERVE), voter(ROOM)]), ROOM);
  assert.equal(levelOf(1, [voter(RESERVE), voter(FULL)]), FULL);
  assert.equal(levelOf(2, [voter(RESERVE), voter(ROOM)]), RESERVE);
  assert.equal(levelOf(2, [voter(ROOM)]), ROOM, 'a missing slave is no full disk');
});

test('a slave that tells nothing has room, and a learner does not count', () => {
  assert.equal(levelOf(1, [voter(FULL)], 2), ROOM);
  assert.equal(levelOf(1, [voter(RESERVE), voter(ROOM)], 1), ROOM, 'the full one no longer copies');
  assert.equal(levelOf(1, [voter(FULL), { level: ROOM, isLearner: true }]), FULL);
  assert.equal(levelOf(1, [{ level: FULL, isLearner: true }]), ROOM);
});

test('what a silent slave has said is forgotten', () => {
  const { peerClock, replication } = masterOf(1, [voter(FULL)]);
  peerClock.advance(10_000);
  assert.equal(replication.slavesDiskLevel, FULL);
  peerClock.advance(60_000);
  assert.equal(replication.slavesDiskLevel, ROOM);
});

test('under a controller, a master needs the slaves that it may not drop', () => {
  const needed = (allAckInSyncStateSet: boolean, inSyncReplicas: number, minInSyncReplicas: number): number => {
    const config = { enableControllerMode: true, allAckInSyncStateSet, inSyncReplicas, minInSyncReplicas };
    return neededSlaves({ config } as MessageStore);
  };
  assert.deepEqual([needed(true, 3, 1), needed(true, 1, 2), needed(false, 3, 2), needed(false, 1, 2)], [0, 1, 2, 1]);
});
