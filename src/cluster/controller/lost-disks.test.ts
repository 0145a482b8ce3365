// The controller's decisions when a disk is emptied, restored or full: that of a broker, or its own.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { toJson } from '../../common/index.ts';
import { ResponseCode } from '../../remoting/index.ts';
import { NAMES, Scene } from './scene.test.support.ts';

test('a restored broker that starts first is not elected, and then the longest log is', () => {
  const scene = new Scene([1, 2, 3]).killAll();
  scene.restart(2, { maxOffset: 10 });
  assert.equal(scene.elect(2, false), ResponseCode.CONTROLLER_ELECT_MASTER_FAILED);
  assert.match(scene.core.whyNoMaster(scene.set), /\[2\] have restarted, .* with those of \[1,3\]/);
  scene.restart(3, {});
  assert.equal(scene.master, undefined);
  scene.restart(1, { maxOffset: 90 });
  assert.equal(scene.master, 3);
});

test('the wait for an absent broker is ended by one on its own store, or by an operator', () => {
  const scene = new Scene([1, 2, 3]).killAll();
  scene.restart(2, { maxOffset: 10 });
  scene.restart(3, { gantryTrust: 'waited' });
  assert.equal(scene.master, 3);
  scene.killAll().restart(3, {});
  assert.deepEqual([scene.master, scene.elect(3, true), scene.master], [undefined, ResponseCode.SUCCESS, 3]);
});

test('a restored broker loses to those that left the set, if it was the only one in sync', () => {
  const scene = new Scene([1]).killAll();
  scene.restart(1, { maxOffset: 10 });
  scene.restart(2, { maxOffset: 50, gantryTrust: 'waited' });
  assert.equal(scene.master, undefined);
  scene.restart(3, {});
  assert.equal(scene.master, 3);
});

test('nobody waits for the old id of an emptied store, and it is dropped', () => {
  const scene = new Scene([1]).killAll();
  for (const id of [2, 3]) scene.restart(id, { maxOffset: 10 * id });
  scene.join(4, 'host1', { gantryTrust: 'waiting' });
  assert.equal(scene.master, 3);
  scene.alter([2, 3, 4]);
  assert.deepEqual(
    scene.set.replicas.map(({ id }) => id),
    [2, 3, 4],
  );
});

function moveTo(scene: Scene, brokerId: number, brokerAddress: string): void {
  scene.kill(brokerId);
  assert.equal(scene.take(scene.core.registerBroker({ ...NAMES, brokerId, brokerAddress })), 0);
  scene.beat(brokerId, { brokerAddr: brokerAddress });
}

test('a replica that fails at the first address of another is not forgotten', () => {
  const scene = new Scene([1, 2, 3]);
  moveTo(scene, 3, 'host9');
  moveTo(scene, 2, 'host3');
  scene.kill(2);
  assert.equal(scene.alter([1, 3]), 0);
  assert.equal(scene.set.replicas.length, 3);
});

test('a replica that is down stays missing when another one gets its address', () => {
  const scene = new Scene([1, 2, 3]);
  scene.kill(2);
  moveTo(scene, 3, 'host2');
  assert.equal(scene.alter([1, 3]), 0);
  assert.match(toJson(scene.core.getSyncStateData(['b']).body), /"gantryAddressReused":\[2\]/);
});

test('a replica that registers again was not replaced by the empty store at its address', () => {
  const scene = new Scene([1, 2, 3]);
  scene.kill(2);
  scene.join(4, 'host2');
  scene.kill(4);
  moveTo(scene, 2, 'host2');
  scene.kill(2);
  assert.equal(scene.alter([1, 3]), 0);
  assert.equal(scene.set.replicas.length, 4);
});

test('a replica without its snapshot is elected only by an operator', () => {
  const scene = new Scene([1, 2, 3]);
  scene.beat(2, { gantryIncomplete: true });
  scene.kill(1);
  assert.equal(scene.master, 3);

  const alone = new Scene([1, 2]).killAll();
  alone.restart(2, { gantryTrust: 'waited', gantryIncomplete: true });
  assert.equal(alone.master, undefined);
  assert.match(alone.core.whyNoMaster(alone.set), /broker 2 has the newest log, but has not copied the rest/);
  assert.equal(alone.elect(2, true), ResponseCode.SUCCESS);
});

test('a new replica that is ahead of the only member in sync holds up the election only until the wait is over', () => {
  const scene = new Scene([1]).killAll();
  scene.restart(2, { gantryTrust: 'waiting', gantryIncomplete: true, maxOffset: 200 });
  scene.restart(3, { gantryTrust: 'waiting', maxOffset: 0 });
  scene.restart(1, { gantryTrust: 'waiting' });
  assert.equal(scene.master, undefined);
  scene.beat(1, { gantryTrust: 'waited' });
  assert.equal(scene.master, 1);
});

test('a member in sync that needs a new snapshot holds up the election only until a complete one has waited', () => {
  const scene = new Scene([1, 2, 3]).killAll();
  scene.restart(2, { gantryTrust: 'waited', gantryIncomplete: true, maxOffset: 200 });
  scene.restart(3, { maxOffset: 150 });
  scene.restart(1, {});
  assert.equal(scene.master, undefined, 'both complete members may be on restored disks');
  scene.beat(1, { gantryTrust: 'waited' });
  assert.equal(scene.master, 3);
});

test('a master with a full disk is relieved by a replica with room and its whole log, and by no other', () => {
  const scene = new Scene([1, 2, 3]);
  scene.beat(1, { gantryUnfit: true });
  scene.beat(2, { gantryUnfit: true });
  scene.beat(3, { maxOffset: 99 });
  assert.equal(scene.master, 1);
  scene.beat(3);
  assert.equal(scene.master, 3);
});

for (const how of ['lost', 'restored']) {
  test(`a controller whose store is ${how} takes over what the running master knows, and not a deposed one`, () => {
    const scene = how === 'lost' ? new Scene([1]).loseStore() : new Scene([1]);
    scene.beat(1, { epoch: 6, gantrySyncStateSet: [1], gantrySyncStateSetEpoch: 9 });
    assert.equal(scene.core.getReplicaInfo('b').code, ResponseCode.CONTROLLER_BROKER_METADATA_NOT_EXIST);
    scene.beat(2, { epoch: 7, gantrySyncStateSet: [2, 3], gantrySyncStateSetEpoch: 11 });
    scene.beat(3, { epoch: 7 });
    scene.clock.advance(3000);
    assert.deepEqual([scene.master, scene.set.masterEpoch, scene.set.syncStateSetEpoch], [2, 7, 11]);
    scene.kill(2);
    assert.deepEqual([scene.master, scene.set.masterEpoch], [3, 8]);
  });
}

test('without such a master it compares two logs at least, and goes beyond the epochs and ids that it has heard', () => {
  const scene = new Scene([1]).loseStore();
  scene.restart(1, { epoch: 6, gantryTrust: 'waited' });
  scene.clock.advance(3000);
  assert.deepEqual([scene.master, scene.elect(1, false)], [undefined, ResponseCode.CONTROLLER_ELECT_MASTER_FAILED]);
  scene.beat(2, { epoch: 7 });
  assert.equal(scene.master, 2);
  const { masterEpoch, syncStateSetEpoch, nextBrokerId } = scene.set;
  assert.ok(masterEpoch > 1000 && syncStateSetEpoch > masterEpoch && nextBrokerId > 3);
});

test('a broker that an operator has removed is not learnt again from its heartbeats', () => {
  const scene = new Scene([1, 2, 3]);
  scene.take(
    scene.core.cleanBrokerData({ brokerName: 'b', brokerControllerIdsToClean: '3', isCleanLivingBroker: true }),
  );
  scene.beat(3);
  scene.clock.advance(3000);
  assert.deepEqual([scene.master, scene.set.replicas.length], [1, 2]);
});

test('the loss of a lone master is on record through later elections, until it is acknowledged', () => {
  const scene = new Scene([1]).killAll();
  assert.equal(scene.set.uncleanAtMs, undefined);
  scene.restart(2, {});
  scene.restart(3, { maxOffset: 90 });
  scene.join(4, 'host1');
  assert.equal(scene.master, 2);
  const electedAt = scene.clock.now();
  scene.clock.advance(1000);
  scene.alter([2, 3]);
  scene.elect(3, true);
  assert.deepEqual([scene.master, scene.set.uncleanAtMs], [3, electedAt]);
  scene.take(scene.core.acknowledgeUnclean('b'));
  scene.alter([2, 3]);
  scene.elect(2, true);
  assert.deepEqual([scene.master, scene.set.uncleanAtMs], [2, undefined]);
});
