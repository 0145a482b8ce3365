// Quotas as the dashboard, the admin client and a test cluster set and show them.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { QuotaTable } from '../../broker/state/quota/quota-table.ts';
import { AdminClient, Producer } from '../../client/index.ts';
import { FakeClock, silentLogger } from '../../common/index.ts';
import { startCluster } from '../../testing/index.ts';
import { brokerOf } from '../../testing/whole.test.support.ts';
import { serveInFront } from './dashboard.test.support.ts';
import { serveParts } from './index.ts';

test('quotas are set on all masters, summed over them, and survive a failover', async (t) => {
  const cluster = await startCluster({ brokers: 2, replicas: 3, topics: ['orders'] });
  t.after(() => cluster.stop());
  for (const broker of cluster.members.map(brokerOf)) t.after(serveParts(broker, new FakeClock()));
  const options = { namesrvAddr: cluster.namesrvAddress, logger: silentLogger };
  const admin = new AdminClient(options);
  const producer = new Producer({ ...options, group: 'p', sendTimeoutMs: 60_000 });
  t.after(() => Promise.all([admin.close(), producer.close()]));
  await Promise.all([admin.start(), producer.start()]);
  const api = await serveInFront(t, cluster.namesrvAddress);
  await assert.rejects(api.post('setQuota', { resource: 'Group:g', deliverMessages: 1 }), /401/);
  await api.logIn();

  await admin.setQuota('topic:orders', { sendMessages: 5, sendBytes: 100 });
  await cluster.setQuota('Group:*', { deliverMessages: 1 });
  // A change reads back only its own quota, so its cost does not grow with the table.
  const lists = t.mock.method(QuotaTable.prototype, 'list');
  await admin.setQuota('Topic:orders', { sendMessages: 5 });
  assert.deepEqual(new Set(lists.mock.calls.map(({ result }) => result!.length)), new Set([1]));
  const changes = [
    { resource: 'Topic:orders', sendMessages: '20', sendBytes: null },
    { resource: 'Topic:orders', sendMessages: '', deliverBytes: 'unlimited' },
    { resource: 'Group:*', deliverMessages: null },
  ];
  for (const change of changes) assert.equal((await api.post('setQuota', change)).isChanged, true);
  for (const change of [...changes, { resource: 'Topic:orders' }]) {
    assert.equal((await api.post('setQuota', change)).isChanged, false);
  }
  await assert.rejects(api.post('setQuota', { resource: 'Group:g', sendBytes: 1 }), /a group has no limit sendBytes/);
  await assert.rejects(admin.setQuota('Topic:orders', { sendMessages: 0 }), { code: 'CONFIG_VALUE' });
  const limits = { sendMessages: 20, deliverBytes: 'unlimited' };
  const brokers = ['broker-a', 'broker-b'];
  const expected = [
    { resource: 'Topic:orders', ...limits, brokers, total: { ...limits, sendMessages: 40 }, limited: [] },
  ];
  assert.deepEqual((await api.get('quotas')).rows, expected);
  assert.deepEqual(await admin.listQuotas(), expected);

  // More than twice as many as may wait, so some are refused, and the producer backs off until they are stored.
  await Promise.all(Array.from({ length: 50 }, () => producer.send({ topic: 'orders', body: 'x' })));
  assert.equal((await cluster.messages('orders')).length, 50);
  assert.deepEqual(cluster.listQuotas()[0]!.limited, ['Topic:orders']);

  await cluster.failover('broker-a');
  assert.deepEqual({ ...cluster.listQuotas()[0], limited: [] }, expected[0]);
});
