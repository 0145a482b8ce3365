import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Beat, Scene } from './scene.test.support.ts';

/** Describes a log that ends at 100, and lacks unexpired messages before `begin`. */
const from = (begin: number): Beat => ({ gantryLogBegin: begin, gantryLacksBefore: begin });

function afterLossOfMaster(...beats: Beat[]): Scene {
  const scene = new Scene(beats.map((_, at) => at + 1));
  for (const [at, beat] of beats.entries()) scene.beat(at + 1, beat);
  assert.equal(scene.master, 1);
  scene.kill(1);
  return scene;
}

test('an operator can elect a replica that lacks old messages, and that is recorded as unclean', () => {
  const scene = afterLossOfMaster(from(0), from(10));
  assert.equal(scene.master, undefined);
  scene.elect(2, true);
  assert.deepEqual([scene.master, scene.set.uncleanAtMs], [2, scene.clock.now()]);
});

test('no election is clean if one replica lacks old messages and the other may lack acknowledged ones', () => {
  assert.equal(afterLossOfMaster(from(0), from(10), { ...from(0), maxOffset: 90 }).master, undefined);
});

test('if the master has deleted early too, a replica needs only half of its log', () => {
  const { master, set } = afterLossOfMaster(from(20), from(30));
  assert.deepEqual([master, set.uncleanAtMs], [2, undefined]);
  assert.equal(afterLossOfMaster(from(20), from(70)).master, undefined);
});

test('the wait ends when the missing messages would have expired', () => {
  const scene = afterLossOfMaster(from(0), from(10));
  assert.equal(scene.master, undefined);
  scene.beat(2, { gantryLogBegin: 10, gantryLacksBefore: 0 });
  assert.deepEqual([scene.master, scene.set.uncleanAtMs], [2, undefined]);
});
