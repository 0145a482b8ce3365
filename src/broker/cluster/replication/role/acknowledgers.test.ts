// Which replicas a send waits for, with and without written settings.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import type { Broker } from '../../../broker.ts';
import { controlledGroup } from '../handover/elected.test.support.ts';
import { Group, stored } from './group.test.support.ts';

/** Returns what the broker reports of a setting. */
async function shown(group: Group, broker: Broker, key: string): Promise<[value: string, isWritten: boolean]> {
  const { body, ext } = await group.ask(broker, RequestCode.GET_BROKER_CONFIG, { gantryWritten: true });
  const [, value] = new RegExp(`^${key}=(.*)$`, 'm').exec(Buffer.from(body).toString())!;
  return [value!, ext['gantryWritten']!.split(',').includes(key)];
}

async function set(group: Group, broker: Broker, line: string): Promise<void> {
  const { code, remark } = await group.ask(broker, RequestCode.UPDATE_BROKER_CONFIG, {}, line);
  // A master without its slave makes the change too, but says that it is not confirmed.
  assert.ok(code === ResponseCode.SUCCESS || remark?.startsWith('the change is in force'), String(remark));
}

test('a SYNC_MASTER waits for one slave, and stores sends while that slave restarts', async (t) => {
  const group = new Group(t);
  const master = await group.start({}, { brokerRole: 'SYNC_MASTER' });
  assert.deepEqual(await shown(group, master, 'inSyncReplicas'), ['2', false]);
  const slave = await group.startSlave();
  await group.until(async () => (await group.send(master)) === ResponseCode.SUCCESS);
  await slave.stop();
  await group.until(async () => (await group.send(master)) === ResponseCode.SLAVE_NOT_AVAILABLE);
  await group.until(() => master.internals.store.watermarks.dispatched === master.internals.store.watermarks.wrote);
  const before = stored(master);
  assert.equal(await group.send(master, { WAIT: 'false' }), ResponseCode.SLAVE_NOT_AVAILABLE);
  await group.until(() => stored(master) === before + 1);
  await group.startSlave({}, slave);
  await group.until(async () => (await group.send(master)) === ResponseCode.SUCCESS);
});

test('the wait follows live changes of the role, until inSyncReplicas is written with its default', async (t) => {
  const group = new Group(t);
  const master = await group.start();
  assert.equal(await group.send(master), ResponseCode.SUCCESS);
  const steps = [
    ['brokerRole=SYNC_MASTER', ['2', false], ResponseCode.SLAVE_NOT_AVAILABLE],
    ['brokerRole=ASYNC_MASTER', ['1', false], ResponseCode.SUCCESS],
    ['brokerRole=SYNC_MASTER', ['2', false], ResponseCode.SLAVE_NOT_AVAILABLE],
    ['inSyncReplicas=1', ['1', true], ResponseCode.SUCCESS],
  ] as const;
  for (const [line, report, code] of steps) {
    await set(group, master, line);
    assert.deepEqual(await shown(group, master, 'inSyncReplicas'), report);
    await group.until(async () => (await group.send(master)) === code);
  }
});

for (const line of ['inSyncReplicas=1', 'allAckInSyncStateSet=false']) {
  test(`under a controller all replicas in sync acknowledge, until ${line} is written and copied`, async (t) => {
    const group = new Group(t);
    const start = await controlledGroup(t, group, { minInSyncReplicas: 1 });
    const [master, slave] = [await start(), await start()];
    const { replication } = master.internals.store;
    await group.until(() => replication.needed === 1);
    for (const broker of [master, slave]) {
      assert.deepEqual(await shown(group, broker, 'allAckInSyncStateSet'), ['true', false]);
      assert.deepEqual(await shown(group, broker, 'inSyncReplicas'), ['1', false]);
    }
    await set(group, master, line);
    await group.until(() => replication.needed === 0 && !slave.internals.store.config.allAckInSyncStateSet);
    const [key, value] = line.split('=');
    for (const broker of [master, slave]) assert.deepEqual(await shown(group, broker, key!), [value, true]);
  });
}

test('a start names the written settings that give up messages, and only those', async (t) => {
  const group = new Group(t);
  const lines = (): string[] => group.logger.texts('info').filter((text) => text.includes('give up'));
  const harmless = { cleanFileForciblyEnable: false, inSyncReplicas: 1, gantryBucketReservedHours: 1 };
  await group.start({ brokerName: 'safe', gantrySubscriptionGracePeriodMs: -1 }, harmless);
  assert.deepEqual(lines(), []);
  const store = {
    fileReservedTime: 72,
    cleanFileForciblyEnable: true,
    gantryLocalReservedBytes: 1 << 30,
    flushDiskType: 'ASYNC_FLUSH',
    inSyncReplicas: 1,
  } as const;
  const config = { transactionCheckMax: 15, gantrySubscriptionGracePeriodMs: 0 };
  await group.start(config, { ...store, brokerRole: 'SYNC_MASTER' });
  assert.deepEqual(
    lines().map((line) => line.match(/\w+=\w+/g)),
    [Object.entries({ ...store, ...config }).map((pair) => pair.join('='))],
  );
});
