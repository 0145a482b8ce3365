// After months in which groups and topics come and go, an old broker, proxy and client must behave like fresh ones.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { authConfigOf } from '../../src/auth/index.ts';
import { brokerSnapshot, diagnose, groupSnapshots } from '../../src/broker/index.ts';
import { AdminClient, Producer, Worker } from '../../src/client/index.ts';
import { readBrokerSettings } from '../../src/common/config/index.ts';
import { silentLogger, systemRandom } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { EventCounts } from '../../src/monitoring/metrics/event-counts.ts';
import { startCounters } from '../../src/monitoring/metrics/start-counters.ts';
import { TestCaller } from '../../src/proxy/caller.test.support.ts';
import { clusterBrokers, GrpcProxy } from '../../src/proxy/index.ts';
import { Code } from '../../src/proxy/protocol/codes.ts';
import { startBroker } from '../../src/testing/index.ts';
import { TestClock } from '../../src/testing/test-clock.ts';

const HOUR_MS = 3_600_000;
const MONTH_MS = 30 * 86_400_000;

test('after three months with churn, findings, counters and routes are those of a fresh start', async (t) => {
  const clock = new TestClock();
  const clientClock = new TestClock();
  const mq = await startBroker({ clock, topics: ['jobs'], config: { autoCreateTopicEnable: false } });
  const options = { namesrvAddr: mq.namesrvAddress, logger: silentLogger };
  const admin = new AdminClient(options);
  const producer = new Producer({ ...options, group: 'old', clock: clientClock, sendTimeoutMs: 60_000 });
  t.after(() => Promise.all([admin.close(), producer.close()]).then(() => mq.stop()));
  await Promise.all([admin.start(), producer.start()]);
  const use = async (group: string): Promise<void> => {
    const worker = new Worker({ ...options, group, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET', handler() {} });
    worker.subscribe('jobs');
    await worker.start();
    await mq.waitUntilConsumed(group, { topic: 'jobs', timeoutMs: 60_000 }).finally(() => worker.close());
  };
  const newCounts = () => new EventCounts(clock, 1000, () => {});
  const look = async (counts: EventCounts) => {
    const { internals } = mq.broker;
    const groups = await groupSnapshots(internals);
    await startCounters(counts, internals, groups);
    const all = diagnose(await brokerSnapshot(internals), groups).filter(({ text }) =>
      /left-|gone-|billing/.test(text),
    );
    const counted = [counts.pops, counts.deadLetters].flatMap((tally) => tally.map((_value, _topic, group) => group));
    return {
      findings: all.map(({ figures, id }) => `${id} ${figures['group'] ?? figures['count']}`),
      counted: new Set(counted),
    };
  };

  const startProxy = async (): Promise<TestCaller> => {
    const shared = { clock: clientClock, logger: silentLogger, random: systemRandom };
    const periods = { refreshMs: 20_000, heartbeatMs: 20_000 };
    const auth = authConfigOf(readBrokerSettings({}));
    const brokers = () => clusterBrokers({ ...shared, ...options, ...periods, auth, clusterName: 'DefaultCluster' });
    const proxy = await GrpcProxy.start({ ...shared, brokers, host: '127.0.0.1', port: 0 });
    t.after(() => proxy.close());
    return new TestCaller(t, proxy.port);
  };
  const routesAt = (proxy: TestCaller): Promise<number[]> =>
    Promise.all(['jobs', 'gone-1', 'gone-3'].map(async (topic) => (await proxy.route(topic)).status.code));

  const counts = newCounts();
  const oldProxy = await startProxy();
  for (const month of [1, 2, 3]) {
    const name = `gone-${month}`;
    await admin.createTopic(name);
    for (const topic of ['jobs', name]) await producer.send({ topic, body: 'x' });
    assert.equal((await oldProxy.route(name)).status.code, Code.OK);
    await Promise.all([name, ...[1, 2, 3, 4].map((i) => `left-${month}-${i}`)].map(use));
    assert.ok((await look(counts)).counted.has(name));
    await admin.deleteSubscriptionGroup(name);
    await admin.deleteTopic(name);
    clock.advance(MONTH_MS);
  }
  await use('billing');
  await producer.send({ topic: 'jobs', body: 'waits' });
  clock.advance(HOUR_MS);
  const old = await look(counts);
  assert.deepEqual(old.findings, ['consumers-behind billing', 'groups-abandoned 12']);
  const { routes } = producer.instance;
  for (const topic of routes.topics()) await routes.refresh(topic);
  clientClock.advance(2 * HOUR_MS);
  await until(() => [...routes.topics()].join() === 'jobs');
  assert.deepEqual(await routesAt(oldProxy), await routesAt(await startProxy()));
  await mq.restart();
  assert.deepEqual(await look(newCounts()), old);
});

test('a group that is behind in many topics does not hide another one', async (t) => {
  const clock = new TestClock();
  const topics = Array.from({ length: 12 }, (_, i) => `topic-${i}`);
  const mq = await startBroker({ clock, topics: [...topics, 'jobs'] });
  const producer = new Producer({
    group: 'P',
    namesrvAddr: mq.namesrvAddress,
    logger: silentLogger,
    sendTimeoutMs: 60_000,
  });
  t.after(() => producer.close().then(() => mq.stop()));
  await producer.start();
  const { internals } = mq.broker;
  for (const topic of [...topics, ...topics, 'jobs']) {
    const group = topic === 'jobs' ? 'billing' : 'audit';
    await producer.send({ topic, body: 'waits' });
    internals.groups.findOrCreate(group);
    for (let id = 0; id < internals.topics.select(topic)!.readQueueNums; id++) {
      internals.offsets.commit('test', group, topic, id, 0);
    }
  }
  clock.advance(HOUR_MS);
  const findings = diagnose(await brokerSnapshot(internals), await groupSnapshots(internals));
  const behind = findings.filter(({ id }) => id === 'consumers-behind').map(({ figures }) => figures['group']);
  assert.deepEqual(behind.slice(0, 3), ['audit', 'billing', 'audit']);
});
