import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ResponseCode } from '../../remoting/index.ts';
import { NAMES, Scene } from './scene.test.support.ts';

const { CONTROLLER_BROKER_ID_INVALID: REFUSED, SUCCESS } = ResponseCode;

function register(scene: Scene, brokerAddress: string, gantryRunId?: number): number {
  return scene.take(scene.core.registerBroker({ ...NAMES, brokerId: 1, brokerAddress, gantryRunId }));
}

test('a clone of the master is refused at any address, changes nothing, and is named until it stops', () => {
  const scene = new Scene([1, 2, 3]);
  const rivals = (): string => JSON.stringify([...Object.values(scene.core.getSyncStateData(['b']).body!)[0].values()]);
  scene.beat(1, { gantryRunId: 7 });
  const before = scene.set;
  assert.deepEqual(
    [register(scene, 'clone', 8), register(scene, 'host1', 8), register(scene, 'java')],
    [REFUSED, REFUSED, REFUSED],
  );
  assert.equal(scene.set, before);
  assert.match(rivals(), /"address":"clone","owner":"host1"/);
  scene.clock.advance(15_000);
  assert.doesNotMatch(rivals(), /clone/);
});

test('a broker that has moved gets its id when the old heartbeats have ended, and a Java broker may restart', () => {
  const scene = new Scene([1, 2, 3]);
  scene.beat(1, { gantryRunId: 7, heartbeatTimeoutMills: 3000 });
  assert.equal(register(scene, 'moved', 8), REFUSED);
  scene.clock.advance(3001);
  assert.equal(register(scene, 'moved', 8), SUCCESS);
  scene.beat(1, { brokerAddr: 'moved', gantryRunId: 8 });
  assert.equal(register(scene, 'moved'), SUCCESS);
});

test('an original that returns after its clone has taken the id is refused, and is never elected', () => {
  const scene = new Scene([1, 2]);
  scene.kill(1);
  assert.deepEqual(
    [register(scene, 'clone', 8), scene.master, scene.alter([1, 2])],
    [SUCCESS, 2, ResponseCode.CONTROLLER_BROKER_NOT_ALIVE],
  );
  scene.beat(1, { gantryRunId: 7 });
  scene.beat(1, { brokerAddr: 'clone', gantryRunId: 8 });
  assert.equal(scene.alter([1, 2]), SUCCESS);
  scene.killAll().beat(1, { gantryRunId: 7 });
  assert.equal(scene.master, undefined);
  assert.equal(scene.core.refuseDisplaced('b', { brokerId: 1, brokerAddress: 'host1', gantryRunId: 7 })?.code, REFUSED);
});
