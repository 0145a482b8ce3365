// Who has a claim on a message, as real clients and the commands see it.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { AdminRequests, Producer, PushConsumer, Worker } from '../../src/client/index.ts';
import { pause, silentLogger, systemClock } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { dlqTopic, PROXIES_TOPIC, type TopicClaim } from '../../src/protocol/index.ts';
import { RemotingClient, ResponseCode } from '../../src/remoting/index.ts';
import { startBroker, startCluster, type TestBroker, type TestCluster } from '../../src/testing/index.ts';
import { brokerOf } from '../../src/testing/whole.test.support.ts';
import { Gantry } from '../monitoring/gantry.ts';

const topic = 'orders';
const ONE_QUEUE = { readQueueNums: 1, writeQueueNums: 1 };
/** No message counts as recent, so that no queue is young. */
const NOTHING_YOUNG = { accessMessageInMemoryMaxRatio: 0 };

function toolsFor(t: TestContext, servers: TestBroker | TestCluster) {
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  const requests = new AdminRequests((...request) => client.invoke(...request), 10_000);
  const options = { namesrvAddr: servers.namesrvAddress, logger: silentLogger, pollNameServerIntervalMs: 100 };
  const open: Array<{ close(): Promise<void> }> = [];
  t.after(async () => {
    await Promise.all(open.map((one) => one.close()));
    await client.close();
    await servers.stop();
  });
  const started = async <One extends Producer | PushConsumer | Worker>(one: One): Promise<One> => {
    open.push(one);
    await one.start();
    return one;
  };
  const reader = (Kind: typeof Worker | typeof PushConsumer, group: string, name = topic, more = {}) => {
    const got: string[] = [];
    const consumer = new Kind({ ...options, group, handler: (message) => void got.push(message.text()), ...more });
    consumer.subscribe(name);
    return started(consumer).then(() => ({ got, close: () => consumer.close() }));
  };
  const claimsAt = async (address: string, name = topic): Promise<string[]> => {
    const fields = { topic: name, gantryClaims: true };
    const answer = await requests.json<{ gantryClaims: TopicClaim[] }>(address, 'QUERY_TOPIC_CONSUME_BY_WHO', fields);
    return answer!.gantryClaims.map(({ count, group, kind }) => `${group || kind} ${count}`).sort();
  };
  return { claimsAt, gantry: new Gantry(servers.namesrvAddress), options, reader, requests, started };
}

async function setUp(t: TestContext) {
  const topics = { [topic]: ONE_QUEUE, clicks: ONE_QUEUE, [PROXIES_TOPIC]: ONE_QUEUE };
  const broker = await startBroker({ topics, storeConfig: NOTHING_YOUNG });
  const tools = toolsFor(t, broker);
  const address = (): string => brokerOf(broker).address;
  const ask: AdminRequests['ask'] extends (address: string, ...rest: infer Rest) => infer Answer
    ? (...rest: Rest) => Answer
    : never = (...rest) => tools.requests.ask(address(), ...rest);
  return {
    ...tools,
    ask,
    broker,
    claims: (name = topic) => tools.claimsAt(address(), name),
    async publish(count: number, name = topic): Promise<void> {
      for (let n = 0; n < count; n++) await broker.publish(name, `message ${n}`);
    },
    async commit(consumerGroup: string, commitOffset: number, name = topic): Promise<void> {
      brokerOf(broker).internals.groups.findOrCreate(consumerGroup);
      await ask('UPDATE_CONSUMER_OFFSET', { consumerGroup, topic: name, queueId: 0, commitOffset });
    },
    pull(consumerGroup: string, queueOffset: number, name = topic) {
      const fields = { consumerGroup, topic: name, queueId: 0, queueOffset, maxMsgNums: 2, subscription: '*' };
      return ask('PULL_MESSAGE', { ...fields, sysFlag: 4 }, { allowed: [ResponseCode.PULL_NOT_FOUND] });
    },
    /** Joins as Java's consumers do, which name the end unless they are told otherwise. */
    join(groupName: string, names: string[], consumeType = 'CONSUME_ACTIVELY', from = 'CONSUME_FROM_LAST_OFFSET') {
      const subscriptionDataSet = names.map((name) => ({ topic: name, subString: '*', subVersion: 1 }));
      const member = {
        groupName,
        consumeType,
        messageModel: 'CLUSTERING',
        consumeFromWhere: from,
        subscriptionDataSet,
      };
      return ask('HEART_BEAT', {}, { body: JSON.stringify({ clientID: 'java@1', consumerDataSet: [member] }) });
    },
    async offsetFor(consumerGroup: string): Promise<string | undefined> {
      const fields = { consumerGroup, topic, queueId: 0 };
      return (await ask('QUERY_CONSUMER_OFFSET', fields, { allowed: [ResponseCode.QUERY_NOT_FOUND] })).ext['offset'];
    },
  };
}

test('a tool that only looks is no reader, with or without a group beside it', async (t) => {
  const { broker, claims, commit, gantry, join, publish, pull } = await setUp(t);
  await publish(5);
  await join('studio', []);
  await pull('studio', 0);
  assert.deepEqual(await claims(), ['topic 5']);
  await commit('billing', 5);
  assert.deepEqual(await claims(), ['billing 0']);
  assert.doesNotMatch(await gantry.run('lag'), /studio/);
  await commit('studio', 2);
  await broker.restart();
  assert.deepEqual(await claims(), ['billing 0', 'studio 3']);
});

test('a member that never commits claims from its first pull on', async (t) => {
  const { broker, claims, commit, join, publish, pull } = await setUp(t);
  await publish(5);
  await commit('billing', 5);
  await broker.advance('1s');
  await join('quiet', [topic]);
  await pull('quiet', 5);
  await join('replaying', [topic]);
  await pull('replaying', 1);
  await pull('replaying', 3);
  await publish(1);
  await broker.restart();
  assert.deepEqual(await claims(), ['billing 1', 'quiet 1', 'replaying 5']);
});

test("a group claims nothing from before its start in a queue that it has not reached, and RocketMQ's statistics agree", async (t) => {
  const { ask, broker, claims, commit, gantry, publish } = await setUp(t);
  await gantry.run(`topics set ${topic} --queues 2`);
  await publish(5);
  await commit('billing', 0);
  const before = brokerOf(broker).internals.store.maxOffsetInQueue(topic, 0);
  await broker.advance('1s');
  brokerOf(broker).internals.groups.findOrCreate('late');
  await ask('UPDATE_CONSUMER_OFFSET', { consumerGroup: 'late', topic, queueId: 1, commitOffset: 5 - before });
  assert.ok(before > 0);
  assert.deepEqual(await claims(), ['billing 5', 'late 0']);
  const { body } = await ask('GET_CONSUME_STATS', { consumerGroup: 'late' });
  assert.match(Buffer.from(body).toString(), new RegExp(`"brokerOffset":${before},"consumerOffset":${before},`));
});

test("the first group begins with what was kept for it, although Java's client names the end", async (t) => {
  const { commit, gantry, join, offsetFor, publish, pull } = await setUp(t);
  await publish(5);
  await join('by-time', [topic], 'CONSUME_PASSIVELY', 'CONSUME_FROM_TIMESTAMP');
  assert.equal(await offsetFor('by-time'), undefined);
  await join('first', [topic], 'CONSUME_PASSIVELY');
  assert.equal(await offsetFor('first'), '0');
  await pull('first', 0);
  await join('second', [topic], 'CONSUME_PASSIVELY');
  assert.equal(await offsetFor('second'), '5');

  await commit('first', 1);
  await gantry.run('groups delete first');
  await publish(2);
  await join('polling', [topic]);
  assert.equal(await offsetFor('polling'), '5');
});

for (const [who, gantryNewOnly, count] of [
  ["RocketMQ's client", undefined, 5],
  ["Gantry's client, which was told to skip them,", true, 1],
] as const) {
  test(`as the first group, ${who} pops ${count} of 5 waiting messages`, async (t) => {
    const { ask, claims, publish } = await setUp(t);
    await publish(5);
    const fields = { consumerGroup: 'first', topic, queueId: -1, maxMsgNums: 32, invisibleTime: 60_000, initMode: 1 };
    await ask('POP_MESSAGE', { ...fields, bornTime: Date.now(), gantryNewOnly });
    assert.deepEqual(await claims(), [`first ${count}`]);
  });
}

test("Gantry's consumers keep their wish for new messages as the first group", async (t) => {
  for (const Kind of [Worker, PushConsumer]) {
    const { broker, publish, reader } = await setUp(t);
    await publish(5);
    const { got } = await reader(Kind, 'first', topic, { consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET' });
    await until(() => brokerOf(broker).internals.offsets.query('first', topic, 0) >= 0);
    await broker.publish(topic, 'new');
    await until(() => got.includes('new'));
    assert.ok(!got.includes('message 0'), Kind.name);
  }
});

test('dead letters stay claimed whoever reads them, and can be dropped after their group is deleted', async (t) => {
  const { broker, claims, gantry, publish, reader } = await setUp(t);
  const fail = () => Promise.reject(new Error('no such template'));
  const mailer = await reader(Worker, 'mailer', topic, { handler: fail, maxReconsumeTimes: 0 });
  await publish(3);
  await until(async () => (await broker.messages(dlqTopic('mailer')).catch(() => [])).length === 3);
  await mailer.close();
  const alerts = await reader(PushConsumer, 'alerts', dlqTopic('mailer'));
  await until(() => alerts.got.length === 3);
  await alerts.close();
  assert.deepEqual(await claims(dlqTopic('mailer')), ['alerts 0', 'mailer 3']);
  assert.match(await gantry.run('groups delete mailer'), /held by 3 dead letters of mailer/);
  await gantry.run('jobs drop mailer --state dead --yes');
  assert.deepEqual(await claims(dlqTopic('mailer')), ['alerts 0', 'mailer 0']);
  assert.match(await gantry.run('jobs drop nobody --state dead', 1), /there is no group nobody/);
});

test("the proxies' heartbeats are kept for nobody", async (t) => {
  const { claims, publish } = await setUp(t);
  await publish(2, PROXIES_TOPIC);
  await publish(2, 'clicks');
  assert.deepEqual([await claims(PROXIES_TOPIC), await claims('clicks')], [[], ['topic 2']]);
});

test('purge, --keep and groups delete say who loses what, and what holds the log afterwards', async (t) => {
  const { broker, claims, commit, gantry, publish } = await setUp(t);
  await publish(6);
  await broker.advance('1s');
  const between = new Date(broker.now()).toISOString();
  await publish(2);
  await publish(4, 'clicks');
  await commit('billing', 1);
  await commit('audit', 7);
  await commit('test-1', 1, 'clicks');
  await commit('test-2', 3, 'clicks');

  const purge = await gantry.run(`topics purge ${topic} --before ${between}`);
  assert.match(purge, /group billing loses 5 unconsumed messages of orders\.\nAfterwards/);
  assert.match(
    purge,
    /held by 2 messages of orders for the group billing(,| and) 1 message of orders for the group audit\./,
  );
  assert.match(await gantry.run(`topics set ${topic} --keep 1h`), /No group loses a message/);
  assert.deepEqual(await claims(), ['audit 1', 'billing 7', 'keep 8']);

  await gantry.run('groups delete test-1 nobody', 1);
  await commit('test-4', 2, 'clicks');
  await gantry.json('groups delete test-4');
  assert.match(gantry.stderr, /test-4 loses 2/);
  await commit('test-3', 4, 'clicks');
  assert.match(
    await gantry.run('groups delete test-3'),
    /^No group loses .*\nAfterwards .*test-1.*\n[^\n]*is deleted\n$/,
  );
  assert.deepEqual(await claims('clicks'), ['test-1 3', 'test-2 1']);
  const deletion = await gantry.run('groups delete test-1 test-2');
  assert.match(deletion, /test-1 loses 3 .*\n.*test-2 loses 1 .*\nclicks then has no group.*--keep/);
  assert.deepEqual(await claims('clicks'), ['topic 0']);
});

for (const isDownAtFirst of [false, true]) {
  test(`a further broker takes over a topic's subscriptions${isDownAtFirst ? ', although the other was down' : ''}`, async (t) => {
    const cluster = await startCluster({ brokers: 2 });
    const { claimsAt, gantry, options, reader, started } = toolsFor(t, cluster);
    const addressOfB = (): string => brokerOf(cluster.master('broker-b')).address;
    await gantry.run(`topics create ${topic} --queues 1 -b broker-a`);
    for (const group of ['away', 'retired']) {
      const visitor = await reader(Worker, group);
      await cluster.publish(topic, group);
      await until(() => visitor.got.includes(group));
      await visitor.close();
    }
    await gantry.run(`groups unsubscribe retired ${topic}`);
    const first = cluster.master('broker-a');
    if (isDownAtFirst) await cluster.kill(first);
    await gantry.run(`topics create ${topic} --queues 1 -b ${addressOfB()}`);
    if (isDownAtFirst) {
      await pause(systemClock, 500);
      await cluster.restart(cluster.master('broker-b'), 'kill');
      await cluster.restart(first);
    }
    await until(async () => `${await claimsAt(addressOfB())}` === 'away 0');

    const billing = await reader(Worker, 'billing');
    const producer = await started(new Producer({ ...options, group: 'shop' }));
    for (let n = 0; n < 6; n++) await producer.send({ topic, body: 'order' });
    await until(() => billing.got.filter((body) => body === 'order').length === 6);
    await until(async () => `${await claimsAt(addressOfB())}` === 'away 3,billing 0');
    const lag = cluster.lag('away', topic);
    assert.match(await gantry.run('topics route %RETRY%away'), /broker-b/);
    const returned = await reader(Worker, 'away');
    await cluster.waitUntilConsumed('away');
    assert.equal(returned.got.length, lag);
  });
}
