// The requests that delete lists of topics and groups.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../src/common/until.test.support.ts';
import { ACL_CONF, ADMIN, ConfiguredCluster, createShop, createTopic, grant, ok, SHOP } from './configured-cluster.ts';

test('a list is deleted only if every name is allowed and valid', async (t) => {
  const world = new ConfiguredCluster(t);
  const broker = await world.broker(ACL_CONF);
  const { groups, offsets, topics } = broker.internals;
  const admin = world.asker(broker.address, ADMIN);
  const shop = world.asker(broker.address, SHOP);
  await createShop(admin);
  await createTopic(admin, 'orders2');
  for (const groupName of ['shop1', 'shop2', 'other']) {
    await ok(admin('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName }));
  }
  await ok(admin('UPDATE_CONSUMER_OFFSET', { consumerGroup: 'shop1', topic: 'secret', queueId: 0, commitOffset: 0 }));
  for (const resource of ['Topic:orders*', 'Group:shop*']) await grant(admin, resource, 'Delete');

  assert.match((await shop(5002, {}, { topicList: ['orders', 'secret'] })).remark!, /no permission.*Topic:secret/);
  assert.match((await shop(5003, {}, { groupNameList: ['shop1', 'other'] })).remark!, /no permission.*Group:other/);
  for (const topicList of [[], ['orders', ' '], ['orders', 'TBW102'], Array(10_001).fill('orders')]) {
    assert.equal((await admin(5002, {}, { topicList })).code, 29);
  }
  assert.equal((await admin(5003, {}, { groupNameList: ['shop1', null] })).code, 29);
  assert.deepEqual([topics.has('orders'), groups.has('shop1')], [true, true]);

  await ok(shop(5002, {}, { topicList: ['orders', 'orders2', 'orders', 'orders-never-made'] }));
  assert.deepEqual(
    ['orders', 'orders2', 'secret'].filter((name) => topics.has(name)),
    ['secret'],
  );
  await ok(shop(5003, {}, { groupNameList: ['shop1', 'shop2'], cleanOffset: true }));
  assert.deepEqual(
    ['shop1', 'shop2', 'other'].filter((name) => groups.has(name)),
    ['other'],
  );
  assert.equal(offsets.query('shop1', 'secret', 0), -1);
});

test('a list waits between deletions, and a stop of the broker ends it', async (t) => {
  const world = new ConfiguredCluster(t);
  const broker = await world.broker({ batchDeleteTopicMaxRate: 0.001 });
  const ask = world.asker(broker.address);
  for (const topic of ['one', 'two']) await createTopic(ask, topic);
  const isRefused = assert.rejects(ask(5002, {}, { topicList: ['one', 'two'] }), { code: 'REMOTING_CLOSED' });
  await until(() => !broker.internals.topics.has('one'));
  await broker.stop();
  await isRefused;
  await until(() => world.logger.lines.some(({ text }) => text.startsWith('only the first 1 of 2 names')));
  assert.equal(broker.internals.topics.has('two'), true);
});
