// Elections after the sync state set has fallen below its minimum.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ResponseCode } from '../../remoting/index.ts';
import { eligibleOf } from './replica-set.ts';
import { type Beat, Scene } from './scene.test.support.ts';

const STRICT = { gantryMinInSync: 2 };

/** Broker 1 is master, and has lost the slaves in this order. */
function short(...steps: number[][]): Scene {
  const scene = new Scene([1, 2, 3]);
  for (const id of [1, 2, 3]) scene.beat(id, STRICT);
  for (const members of steps) assert.equal(scene.alter(members, 2), ResponseCode.SUCCESS);
  return scene;
}

/** The master has been short for `ms`, and the two slaves reach each other. */
function cutOff(scene: Scene, ms: number, slave: Beat = {}): number | undefined {
  const { masterBrokerId = 0, masterEpoch } = scene.set;
  const slaves = [1, 2, 3].filter((id) => id !== masterBrokerId);
  scene.beat(masterBrokerId, { ...STRICT, gantryMasterEpoch: masterEpoch, gantryShortMs: ms });
  for (const id of slaves) scene.beat(id, { ...STRICT, gantryReaches: slaves.filter((one) => one !== id), ...slave });
  return scene.master;
}

test('a slave that left the set as it fell below its minimum is elected, and one that left before is not', () => {
  const scene = short([1, 2], [1]);
  scene.beat(3, { ...STRICT, maxOffset: 500 });
  assert.equal(scene.elect(3, true), ResponseCode.CONTROLLER_ELECT_MASTER_FAILED);
  scene.kill(1);
  assert.deepEqual([scene.master, scene.set.uncleanAtMs, eligibleOf(scene.set)], [2, undefined, [1]]);
});

test('nobody stays eligible once the master can acknowledge without them', () => {
  assert.deepEqual(eligibleOf(short([1], [1, 3]).set), []);
  const lowered = short([1]);
  assert.deepEqual([eligibleOf(lowered.set), lowered.alter([1], 1), eligibleOf(lowered.set)], [[2, 3], 0, []]);
  const underJava = short([1]);
  underJava.beat(2);
  underJava.elect(2, true);
  assert.deepEqual([underJava.master, eligibleOf(underJava.set)], [2, []]);
});

test('the list that a controller of an earlier release has carried along is not used', () => {
  const scene = short([1]);
  scene.core.apply({ brokerName: 'b', set: { ...scene.set, syncStateSetEpoch: scene.set.syncStateSetEpoch + 2 } });
  scene.kill(1);
  assert.equal(scene.master, undefined);
});

test('an eligible replica that has restarted is compared with the others first', () => {
  const scene = short([1]).killAll();
  scene.restart(2, { maxOffset: 10 });
  assert.equal(scene.master, undefined);
  scene.restart(3, { gantryTrust: 'waited' });
  assert.equal(scene.master, 3);
});

test('a master without slaves yields to each eligible replica in turn, and ever later', () => {
  const scene = short([1]);
  assert.deepEqual(
    [4999, 5000, 9999, 10_000, 19_999, 20_000].map((ms) => cutOff(scene, ms)),
    [1, 2, 2, 3, 3, 1],
  );
  assert.equal(scene.set.uncleanAtMs, undefined);
});

test('a master does not yield to slaves that could take no sends either', () => {
  for (const slave of [{ gantryReaches: undefined }, { gantryUnfit: true }, { gantryTrust: 'waiting' } as const]) {
    assert.equal(cutOff(short([1]), 60_000, slave), 1);
  }
});

test('a replica that lacks old messages is elected only if no other is', () => {
  const scene = short();
  scene.beat(2, { ...STRICT, maxOffset: 200, gantryLacksBefore: 64 });
  scene.beat(3, { ...STRICT, gantryLacksBefore: 0 });
  scene.kill(1);
  assert.equal(scene.master, 3);
  scene.kill(3);
  assert.equal(scene.master, 2);
});
