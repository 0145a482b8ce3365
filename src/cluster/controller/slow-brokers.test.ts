// A closed connection and a hanging disk, each beside the healthy situation that looks alike.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Scene } from './scene.test.support.ts';

test('a master whose connection closes keeps its role until its exit is confirmed, or its limit has passed', () => {
  for (const hasExited of [true, false]) {
    const scene = new Scene([1, 2, 3]);
    scene.beat(1, { heartbeatTimeoutMills: 10_000 });
    const [suspect] = scene.core.liveness.disconnected(1);
    scene.clock.advance(9999);
    assert.equal(scene.master, 1);
    if (hasExited) suspect!.exited();
    else scene.clock.advance(2);
    assert.equal(scene.master, 2);
  }
});

test('a new heartbeat ends the suspicion, and a late one from a replaced connection does not', () => {
  const scene = new Scene([1, 2, 3]);
  scene.beat(1, { gantrySequence: 5 });
  const [suspect] = scene.core.liveness.disconnected(1);
  scene.beat(1, { gantrySequence: 4 });
  assert.equal(suspect!.isOpen(), true);
  scene.beat(1, { gantrySequence: 6 });
  assert.equal(suspect!.isOpen(), false);
});

test('a master whose disk hangs yields only if enough others are far faster', () => {
  const scene = new Scene([1, 2, 3]);
  scene.beat(1, { gantryMinInSync: 2, gantryUnfit: true, gantryStalledMs: 6500, confirmOffset: 100, maxOffset: 900 });
  const masterWith = (second: number, third: number): number | undefined => {
    scene.beat(2, { gantryDiskMs: second });
    scene.beat(3, { gantryDiskMs: third });
    return scene.master;
  };
  assert.deepEqual([masterWith(4900, 4900), masterWith(5, 4900), masterWith(5, 5)], [1, 1, 2]);
});

test('a controller that was long without a leader gives a silent master time to reconnect', () => {
  for (const [leaderlessMs, master] of [
    [5000, 2],
    [12_000, 1],
  ] as const) {
    const scene = new Scene([1, 2, 3]);
    const { liveness } = scene.core;
    scene.beat(1, { heartbeatTimeoutMills: 4000 });
    liveness.noteLeader(false);
    scene.clock.advance(leaderlessMs);
    liveness.noteLeader(false);
    liveness.noteLeader(true);
    assert.equal(scene.master, master);
    scene.clock.advance(3001);
    assert.equal(scene.master, 2);
  }
});

test('a replica that is leaving is elected only if no other has all acknowledged messages', () => {
  const winnerWith = (gantryMinInSync: number | undefined, isThirdLeaving: boolean): number | undefined => {
    const scene = new Scene([1, 2, 3]);
    scene.beat(2, { gantryMinInSync, gantryLeaving: true, maxOffset: 900 });
    scene.beat(3, { gantryMinInSync, gantryLeaving: isThirdLeaving, maxOffset: 800 });
    scene.core.liveness.disconnected(1)[0]!.exited();
    return scene.master;
  };
  assert.deepEqual([winnerWith(2, false), winnerWith(2, true), winnerWith(undefined, false)], [3, 2, 2]);
});
