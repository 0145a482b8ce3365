import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { Controller } from '../../../../cluster/controller/index.ts';
import { readNamesrvSettings } from '../../../../common/config/index.ts';
import { onlyLogging, systemClock, systemRandom } from '../../../../common/index.ts';
import { MemoryFileSystem, readWhole, writeWhole } from '../../../../io/index.ts';
import { parseJson, RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import type { Broker } from '../../../broker.ts';
import { Group, HOUR_MS, stored } from './group.test.support.ts';

const NAMES = { clusterName: 'DefaultCluster', brokerName: 'broker-a' };

async function controlled(t: TestContext, minInSyncReplicas = 1) {
  const group = new Group(t);
  const text = 'controllerDLegerSelfId=n0\ncontrollerDLegerPeers=n0-127.0.0.1:0';
  const controller = await Controller.start({
    settings: readNamesrvSettings({ file: { path: 'controller.conf', text } }),
    storePath: '/controller',
    deps: {
      fs: new MemoryFileSystem({ clock: systemClock }),
      clock: systemClock,
      ...onlyLogging(group.logger),
      random: systemRandom,
    },
  });
  t.after(() => controller.stop());
  const start = async (before?: Broker, brokerName = NAMES.brokerName): Promise<Broker> => {
    const store = { enableControllerMode: true, allAckInSyncStateSet: true, minInSyncReplicas };
    const broker = await group.start({ controllerAddr: controller.address, brokerName }, store, before);
    await group.until(() => broker.internals.role.isOnline);
    return broker;
  };
  const bothInSync = (): Promise<void> =>
    group.until(async () => {
      const { body } = await group.ask(controller, RequestCode.CONTROLLER_GET_REPLICA_INFO, NAMES);
      return (parseJson(body) as { syncStateSet: number[] }).syncStateSet.length === 2;
    });
  return { group, controller, start, bothInSync };
}

test('the slave takes over from a master that stops, and that one returns as slave under its old id', async (t) => {
  const { group, start, bothInSync } = await controlled(t);
  const first = await start();
  const second = await start();
  await bothInSync();
  assert.deepEqual([await group.send(first), await group.send(second)], [ResponseCode.SUCCESS, ResponseCode.SUCCESS]);
  // The slave has forwarded its send.
  await group.until(() => stored(first) === 2);
  const onSlave = await group.ask(second, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' });
  assert.match(onSlave.remark!, /not the master/);
  await first.stop();
  await group.until(async () => (await group.send(second)) === ResponseCode.SUCCESS);
  assert.equal(
    Buffer.from(readWhole(first.internals.fs, '/store/brokerIdentity')!).toString(),
    'DefaultCluster#broker-a#1',
  );
  await assert.rejects(start(first, 'broker-b'), /brokerIdentity holds .* DefaultCluster#broker-b#ID is expected/);
  const again = await start(first);
  await group.until(() => stored(again) === 3);
  assert.deepEqual([again.internals.config.brokerId, second.internals.config.brokerId], [1, 0]);
});

test('a master whose sync has failed hands over to its slave', async (t) => {
  const { group, start, bothInSync } = await controlled(t);
  const first = await start();
  const second = await start();
  await bothInSync();
  assert.equal(await group.send(first), ResponseCode.SUCCESS);
  (first.internals.fs as MemoryFileSystem).fail({ operation: 'sync', path: '/commitlog/' });
  assert.notEqual(await group.send(first), ResponseCode.SUCCESS);
  await group.until(() => first.internals.role.isSlave && !second.internals.role.isSlave);
  assert.equal(await group.send(second), ResponseCode.SUCCESS);
});

test('running brokers swap roles again and again, and news of an old election changes nothing', async (t) => {
  const { group, controller, start, bothInSync } = await controlled(t);
  const brokers = [await start(), await start()];
  for (const brokerId of [2, 1, 2, 1]) {
    await bothInSync();
    await group.ask(controller, RequestCode.CONTROLLER_ELECT_MASTER, { ...NAMES, brokerId, designateElect: true });
    const master = brokers[brokerId - 1]!;
    await group.until(() => brokers.every((broker) => broker.internals.role.isSlave === (broker !== master)));
    for (const wait of [{}, { DELAY: '1' }, { TIMER_DELAY_SEC: '3600' }]) {
      assert.equal(await group.send(master, wait), 0);
    }
  }
  assert.deepEqual(brokers[0]!.internals.role.electors, [controller.address]);
  const old = { masterBrokerId: 2, masterAddress: brokers[1]!.address, masterEpoch: 2, syncStateSetEpoch: 2 };
  await group.ask(brokers[1]!, RequestCode.NOTIFY_BROKER_ROLE_CHANGED, old, '{"syncStateSet":[2]}');
  assert.ok(brokers[1]!.internals.role.isSlave);
  group.aheadMs += 2 * HOUR_MS;
  await group.until(() => brokers.every((broker) => stored(broker) === 12));
});

test('a master whose minimum is lowered takes sends only after the controller has dropped the eligible', async (t) => {
  const { group, controller, start, bothInSync } = await controlled(t, 2);
  const master = await start();
  const slave = await start();
  const eligible = async (): Promise<unknown> => {
    const { body } = await group.ask(controller, RequestCode.CONTROLLER_GET_REPLICA_INFO, NAMES);
    return (parseJson(body) as { gantryEligible?: number[] }).gantryEligible?.join();
  };
  await bothInSync();
  await slave.stop();
  const { config, replication } = master.internals.store;
  await group.until(() => replication.shortage !== undefined);
  assert.equal(await eligible(), '2');
  config.minInSyncReplicas = 1;
  await group.until(() => replication.shortage === undefined);
  assert.deepEqual([await eligible(), await group.send(master)], [undefined, ResponseCode.SUCCESS]);
});

test('a clone of a replica is refused while the original runs, and takes its place once that has stopped', async (t) => {
  const { group, controller, start, bothInSync } = await controlled(t);
  const master = await start();
  const original = await start();
  await bothInSync();
  const fs = new MemoryFileSystem({ clock: systemClock });
  fs.makeDirectory('/store');
  writeWhole(fs, '/store/brokerIdentity', 'DefaultCluster#broker-a#2');
  const store = { enableControllerMode: true, allAckInSyncStateSet: true };
  const clone = await group.start({ controllerAddr: controller.address }, store, { internals: { fs } });
  assert.ok(group.logger.lines.some(({ text }) => text.includes(`belongs to the broker at ${original.address}`)));
  assert.deepEqual([clone.internals.role.isOnline, await group.send(master)], [false, ResponseCode.SUCCESS]);
  await original.stop();
  await group.until(() => stored(clone) === 1);
});

test('a master whose id has passed to a clone steps down, and joins again when the clone is gone', async (t) => {
  const { group, controller, start, bothInSync } = await controlled(t);
  const original = await start();
  const slave = await start();
  await bothInSync();
  // The first registration ends the original's heartbeats, as a partition would.
  const clone = { ...NAMES, brokerId: 1, brokerAddress: '127.0.0.1:1', brokerAddr: '127.0.0.1:1' };
  await group.until(async () => {
    await group.ask(controller, RequestCode.CONTROLLER_REGISTER_BROKER, { ...clone, brokerAddress: original.address });
    return (await group.ask(controller, RequestCode.CONTROLLER_REGISTER_BROKER, clone)).code === ResponseCode.SUCCESS;
  });
  await group.ask(controller, RequestCode.BROKER_HEARTBEAT, { ...clone, heartbeatTimeoutMills: HOUR_MS });
  await group.until(async () => (await group.send(slave)) === ResponseCode.SUCCESS);
  await group.until(() => original.internals.role.isSlave && !original.internals.role.isFollowing());
  await group.ask(controller, RequestCode.BROKER_HEARTBEAT, { ...clone, heartbeatTimeoutMills: 0 });
  await group.until(() => stored(original) === 1);
});

test('the wait for absent members begins only when the controller has admitted a restarted replica', async (t) => {
  const { group, controller, start, bothInSync } = await controlled(t, 2);
  const master = await start();
  const slave = await start();
  await bothInSync();
  await slave.stop();
  await master.stop();
  const holder = { ...NAMES, brokerId: 1, brokerAddress: '127.0.0.1:1', brokerAddr: '127.0.0.1:1' };
  await group.until(
    async () => (await group.ask(controller, RequestCode.CONTROLLER_REGISTER_BROKER, holder)).code === 0,
  );
  const heartbeat = (heartbeatTimeoutMills: number) =>
    group.ask(controller, RequestCode.BROKER_HEARTBEAT, { ...holder, heartbeatTimeoutMills, gantryTrust: 'waiting' });
  await heartbeat(HOUR_MS);
  const store = { enableControllerMode: true, allAckInSyncStateSet: true, gantryElectionWaitMillis: HOUR_MS };
  const { internals } = await group.start({ controllerAddr: controller.address }, store, master);
  group.skippedMs += HOUR_MS;
  await heartbeat(0);
  await group.until(() => group.logger.lines.some(({ text }) => text.startsWith('Resolved: This broker cannot join')));
  assert.equal(internals.store.replication.standing.trust, 'waiting');
  group.skippedMs += HOUR_MS;
  await group.until(() => internals.role.isOnline && !internals.role.isSlave);
});

test('a new master learns from the election itself that it was clean, and moves no consumer back', async (t) => {
  const { group, controller, start, bothInSync } = await controlled(t);
  const master = await start();
  const slave = await start();
  await bothInSync();
  // By this setting alone, any election might have been unclean.
  await group.ask(controller, RequestCode.UPDATE_CONTROLLER_CONFIG, {}, 'enableElectUncleanMaster=true');
  const { body } = await group.ask(controller, RequestCode.GET_CONTROLLER_CONFIG, {});
  assert.match(Buffer.from(body).toString(), /enableElectUncleanMaster=true/);
  await master.stop();
  await group.until(async () => (await group.send(slave)) === ResponseCode.SUCCESS);
  assert.ok(!group.logger.lines.some(({ text }) => text.includes('may have lost their ends')));
});
