import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { readBrokerSettings } from '../common/config/index.ts';
import { silentLogger } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import {
  type BrokerEvents,
  brokerSnapshot,
  createBrokerContext,
  groupSnapshots,
  registerProcessors,
  runtimeTable,
  topicSnapshots,
} from '../entry/broker.ts';
import { AdminClient } from '../entry/client.ts';
import { RequestCode } from '../entry/remoting.ts';
import { startBroker, startCluster, type TestBroker } from '../entry/testing.ts';

async function started(t: TestContext, warnings: string[] = []): Promise<TestBroker> {
  const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) };
  const server = await startBroker({ topics: ['orders', 'old'], groups: ['billing'], logger });
  t.after(() => server.stop());
  return server;
}

test('the tables of the context are those of the running broker', async (t) => {
  const server = await started(t);
  const { groups, offsets, role, settings, topics } = server.broker.context;
  await server.publish('orders', 'one');
  const orders = topics.select('orders')!;
  await topics.update([{ topic: orders.with({ readQueueNums: 9, writeQueueNums: 9 }), attributes: new Map() }]);
  assert.equal(server.broker.internals.topics.select('orders')?.writeQueueNums, 9);
  assert.equal(topics.size, [...topics.all()].length);
  assert.equal(groups.find('billing')?.groupName, 'billing');
  offsets.commit('test', 'billing', 'orders', 0, 1);
  assert.equal(server.committedOffset('billing', 'orders'), 1);
  assert.deepEqual(
    [role.isSlave, role.isOnline, topics.lightQueues],
    [false, true, server.broker.context.store.config.enableLmq],
  );
  assert.equal(settings.value('fileReservedTime'), 72);
  assert.equal(server.broker.context.watch.network().listenHost, '127.0.0.1');
});

test('the hooks that a release let a program assign are called', async (t) => {
  const server = await started(t);
  const { offsets, timer, topics } = server.broker.context;
  const calls: string[] = [];
  const before = topics.onDeleted;
  topics.onDeleted = (topic) => {
    calls.push(`deleted ${topic}`);
    before(topic);
  };
  const admin = new AdminClient({ namesrvAddr: server.namesrvAddress, logger: silentLogger });
  await admin.start();
  t.after(() => admin.close());
  await admin.deleteTopic('old');
  assert.deepEqual(calls.splice(0), ['deleted old']);

  offsets.beforeSave = () => calls.push('saving') < 0;
  offsets.persist();
  assert.ok(calls.includes('saving'));

  timer.figures.events = new Proxy({} as BrokerEvents, { get: (_, name) => () => calls.push(String(name)) });
  await server.publish('orders', { body: 'later', deliverAt: server.broker.context.clock.now() + 60_000 });
  await until(() => calls.includes('timerEnqueued'));
});

test('a slave reports its master to onMaster, and beforeLeading runs before it takes over', async (t) => {
  const cluster = await startCluster({ replicas: 3 });
  t.after(() => cluster.stop());
  const slaves = cluster.members.filter(({ role }) => role === 'slave');
  const master = cluster.members.find(({ role }) => role === 'master')!;
  const calls: string[] = [];
  for (const { broker } of slaves) {
    broker.registration.onMaster = (address) => void calls.push(address);
    broker.context.role.beforeLeading = async () => void calls.push('leading');
  }
  await slaves[0]!.broker.registration.registerAll();
  assert.ok(calls.includes(master.broker.address));
  await cluster.failover();
  assert.ok(calls.includes('leading'));
});

test('an assignment to a hook that no longer exists is logged, and a replaced method is used', async (t) => {
  const warnings: string[] = [];
  const server = await started(t, warnings);
  const { offsets, revive } = server.broker.context;
  warnings.length = 0;
  const query = offsets.query;
  offsets.query = (...args) => query.apply(offsets, args) + 100;
  assert.equal(server.committedOffset('billing', 'orders'), 99);
  assert.deepEqual(warnings, []);
  revive.onLanded = () => {};
  assert.deepEqual(warnings, ['context.revive.onLanded does not exist, so setting it has no effect']);
});

test('the functions of gantry/broker take the context, a copy or a part of it', async (t) => {
  const server = await started(t);
  await server.publish('orders', 'one');
  const { context } = server.broker;
  const { clock, store, topics, traffic } = context;
  const snapshot = await brokerSnapshot({ ...context, brokerAddress: 'elsewhere:1' });
  assert.equal(snapshot.address, 'elsewhere:1');
  assert.equal(runtimeTable(context, snapshot)['commitLogMaxOffset'], String(store.watermarks.wrote));
  assert.equal((await groupSnapshots(context, 'billing'))[0]?.group, 'billing');
  assert.equal((await topicSnapshots({ clock, store, topics, traffic }, 'orders'))[0]?.topic, 'orders');
});

test('a context that a program creates serves requests', async (t) => {
  const { clock, config, fs, logger, random, store, storeHost } = (await started(t)).broker.context;
  const context = createBrokerContext({ clock, config, fs, logger, random, store, storeHost, registerTopics() {} });
  const codes: number[] = [];
  registerProcessors({ register: (code) => void codes.push(code) }, context);
  assert.ok(codes.includes(RequestCode.GET_MAX_OFFSET));
});

test('a queue has the fields that releases declared', async (t) => {
  const server = await started(t);
  await server.publish('orders', 'one');
  const { livesAt, livesFrom, rebuilt } = server.broker.context.store.queuesOf('orders').find(Boolean)!;
  assert.deepEqual([livesFrom, livesAt, rebuilt], [0, -1, false]);
});

test('Settings.change changes a live setting, and refuses one that only a start reads', () => {
  const settings = readBrokerSettings({});
  assert.equal(settings.change('fileReservedTime', '100', 'a test'), 100);
  assert.equal(settings.origin('fileReservedTime'), 'a test');
  assert.throws(() => settings.change('flushDiskType', 'SYNC_FLUSH', 'a test'), { code: 'CONFIG_UNSUPPORTED' });
  assert.throws(() => settings.change('fileReservedTime', 'three', 'a test'), { code: 'CONFIG_VALUE' });
  assert.deepEqual([settings.value('flushDiskType'), settings.saved()], ['ASYNC_FLUSH', {}]);
});
