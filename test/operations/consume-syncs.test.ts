import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../src/common/until.test.support.ts';
import { Gantry } from '../monitoring/gantry.ts';
import { ConfiguredCluster, createTopic, ok, sendFields } from '../security/configured-cluster.ts';
import { countSyncs } from './sync-count.ts';

const COUNT = 96;

test("the acknowledgements of consume --pop share the syncs of the master's slave", async (t) => {
  const world = new ConfiguredCluster(t);
  const master = await world.broker({ brokerRole: 'SYNC_MASTER', inSyncReplicas: 2, totalReplicas: 2 }, '/master');
  await world.broker({ brokerRole: 'SLAVE', brokerId: 1, haMasterAddress: master.haAddress! }, '/slave');
  const ask = world.asker(master.address);
  await until(() =>
    createTopic(ask, 'orders').then(
      () => true,
      () => false,
    ),
  );
  const send = () => ask('SEND_MESSAGE_V2', sendFields('orders'), 'order');
  await until(async () => (await send()).code === 0);
  await Promise.all(Array.from({ length: COUNT }, () => ok(send())));

  const syncs = countSyncs(world.fs, /^\/slave\/commitlog/);
  const lines = await new Gantry(world.namesrvAddr).run(`consume orders --group shop --pop --count ${COUNT}`);
  assert.equal(lines, 'order\n'.repeat(COUNT));
  assert.equal(master.internals.pop.queues.inFlight('orders', 'shop', 0), 0);
  assert.ok(syncs() > 0 && syncs() < COUNT / 2, `${syncs()} syncs`);
});
