import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AdminClient } from '../../client/index.ts';
import { FakeClock, silentLogger } from '../../common/index.ts';
import { startCluster } from '../../testing/index.ts';
import { brokerOf } from '../../testing/whole.test.support.ts';
import { serveInFront } from './dashboard.test.support.ts';
import { serveParts } from './index.ts';

test('a test cluster, the dashboard and the admin client set the order of a group', async (t) => {
  const cluster = await startCluster({ brokers: 2, groups: { shipping: { order: 'key', retryMaxTimes: 3 } } });
  t.after(() => cluster.stop());
  for (const broker of cluster.members.map(brokerOf)) t.after(serveParts(broker, new FakeClock()));
  const api = await serveInFront(t, cluster.namesrvAddress);
  const shown = async () => (await api.get('group', { name: 'shipping' })).order ?? 'none';
  assert.equal(await shown(), 'key');
  await assert.rejects(api.post('setOrder', { group: 'shipping', order: 'none' }), /401/);
  await api.logIn();
  for (const order of ['queue', 'none', 'key']) {
    await api.post('setOrder', { group: 'shipping', order });
    assert.equal(await shown(), order);
  }
  for (const broker of cluster.members.map(brokerOf))
    assert.equal(broker.internals.groups.find('shipping')!.retryMaxTimes, 3);
  await assert.rejects(api.post('setOrder', { group: 'shipping', order: 'time' }), /none, queue or key/);
  await assert.rejects(api.post('setOrder', { group: 'missing', order: 'key' }), /no such group/);

  const admin = new AdminClient({ namesrvAddr: cluster.namesrvAddress, logger: silentLogger });
  t.after(() => admin.close());
  await admin.start();
  for (const order of ['queue', 'queue', 'key']) {
    await admin.createSubscriptionGroup('shipping', { order });
    assert.equal(await shown(), order);
  }
});
