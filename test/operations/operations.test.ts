// The commands, AdminClient, the dashboard and a file of definitions all get their plans from src/client/operations.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { type TestContext, test } from 'node:test';
import { base } from '../../src/cli/run.test.support.ts';
import { AdminClient, ClientInstance, PushConsumer, Worker } from '../../src/client/index.ts';
import { CollectingLogger, silentLogger } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { world } from '../../src/monitoring/dashboard/dashboard.test.support.ts';
import { RequestCode, ResponseCode } from '../../src/remoting/index.ts';
import { brokerOf } from '../../src/testing/whole.test.support.ts';
import { Gantry } from '../monitoring/gantry.ts';
import { ConfiguredCluster, ok } from '../security/configured-cluster.ts';

const group = 'shipping';
const topic = 'orders';

async function faces(t: TestContext, queues = 1) {
  const { api, mq } = await world(t, { topics: { orders: { readQueueNums: queues, writeQueueNums: queues } } });
  const logger = new CollectingLogger();
  const namesrvAddr = mq.namesrvAddress;
  const admin = new AdminClient({ namesrvAddr, logger });
  t.after(() => admin.close());
  await Promise.all([admin.start(), api.logIn()]);
  const reading = { namesrvAddr, logger: silentLogger, group, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const;
  return { admin, api, gantry: new Gantry(namesrvAddr), logger, mq, reading };
}

test('the command, the dashboard and AdminClient give the same plans, which count what a group is owed', async (t) => {
  const { admin, api, gantry, logger, mq, reading } = await faces(t);
  for (let i = 0; i < 21; i++) await mq.publish(topic, { body: `${i}`, shardingKey: `k${i}` });
  const worker = new Worker({
    ...reading,
    order: 'key',
    retryDelayMs: 3_600_000,
    handler: (message) => assert.notEqual(message.text(), '0'),
  });
  t.after(() => worker.close());
  worker.subscribe(topic);
  await worker.start();
  await until(() => mq.lag(group, topic) === 1);
  await worker.close();

  for (const [word, time, to, skipped, repeated] of [
    ['end', undefined, 21, 1, 0],
    ['start', 0, 0, 0, 20],
  ] as const) {
    const command = await gantry.json(`reset ${group} ${topic} --to ${word}`);
    assert.deepEqual([command.queues[0].to, command.skipped, command.repeated], [to, skipped, repeated]);
    const page = await api.post('reset', { group, topic, time });
    assert.deepEqual([page.moves[0]!.to, page.skipped, page.repeated], [to, skipped, repeated]);
    assert.equal((await admin.resetOffset(group, topic, time ?? -1, true, true))[0]![1], to);
  }
  assert.equal(mq.lag(group, topic), 1);

  const { risks } = await api.post('setOrder', { group, order: 'queue' });
  assert.match(risks.join(), /shipping turns to order by queue/);
  for (const order of ['key', 'queue']) await gantry.run(`groups set ${group} --orderly ${order}`);
  assert.equal(gantry.stderr, `gantry: ${risks}\n`);
  for (const order of ['key', 'queue']) await admin.createSubscriptionGroup(group, { order });
  assert.deepEqual(logger.texts('warn'), risks);
});

test('a reset counts only what the filter wants, and every message on a broker that cannot tell', async (t) => {
  const { gantry, mq, reading } = await faces(t);
  for (const tags of ['paid', 'refund']) await mq.publish(topic, { body: tags, tags });
  const consumer = new PushConsumer({ ...reading, handler() {} });
  t.after(() => consumer.close());
  consumer.subscribe(topic, 'refund');
  await consumer.start();
  await mq.waitUntilConsumed(group);
  await consumer.close();
  for (const tags of ['paid', 'refund', 'paid']) await mq.publish(topic, { body: tags, tags });
  const counts = async () => [
    (await gantry.json(`reset ${group} ${topic} --to start`)).repeated,
    (await gantry.json(`reset ${group} ${topic} --to end`)).skipped,
  ];
  assert.deepEqual(await counts(), [1, 1]);
  brokerOf(mq).server.register(RequestCode.GANTRY_PREVIEW_RESET, (request) =>
    request.respond(ResponseCode.REQUEST_CODE_NOT_SUPPORTED),
  );
  assert.deepEqual(await counts(), [2, 3]);
});

test('a file, the command and AdminClient name the same risks of a change to a topic', async (t) => {
  const { admin, api, gantry, logger } = await faces(t, 2);
  await api.post('send', { topic, body: 'x', queue: 1 });
  writeFileSync(`${base}/fewer.yaml`, 'topics: { orders: { readQueues: 1 } }');
  const { warnings } = await gantry.json(`definitions apply ${base}/fewer.yaml`);
  assert.match(warnings.join(), /more write queues.*messages wait in the queues from 1 on/);
  const ofFile = gantry.stderr;
  await assert.rejects(admin.createTopic(topic, { readQueueNums: 1 }), /keeps its 2 read queues/);
  await gantry.run('topics set orders --read-queues 1 --discard');
  assert.equal(gantry.stderr, ofFile);
  assert.deepEqual(logger.texts('warn'), warnings);
});

test('a change that moves keys names the groups at risk, and no others', async (t) => {
  const cluster = new ConfiguredCluster(t);
  const a = await cluster.broker({});
  await cluster.broker({ brokerName: 'b' }, '/b');
  const gantry = new Gantry(cluster.namesrvAddr);
  const warningOf = (words: string) => gantry.run(words).then(() => gantry.stderr);
  const addReader = async (consumerGroup: string, order: string) => {
    await gantry.run(`groups create ${consumerGroup} --orderly ${order}`);
    await ok(cluster.asker(a.address)('UPDATE_CONSUMER_OFFSET', { consumerGroup, topic, queueId: 0, commitOffset: 0 }));
  };
  await gantry.run('topics create orders --queues 2 -b a');
  await addReader('keyed', 'key');
  const plain = new PushConsumer({
    namesrvAddr: cluster.namesrvAddr,
    logger: silentLogger,
    group: 'plain',
    handler() {},
  });
  cluster.atEnd.push(() => plain.close());
  plain.subscribe(topic);
  await plain.start();
  assert.equal(await warningOf('topics set orders --queues 3 -b a'), '');
  await addReader('queued', 'queue');
  assert.equal(await warningOf('topics set orders --read-queues 4 -b a'), '');
  assert.match(
    await warningOf('topics set orders --queues 4 -b a'),
    /other queues.*wait: queued is orderly by queue\. .*pause the producers/,
  );
  const both = /other brokers.*wait: keyed is orderly by key.*queued is orderly by queue/;
  writeFileSync(`${base}/all.yaml`, 'topics: { orders: {} }');
  for (const words of [`definitions apply ${base}/all.yaml -b b`, 'topics set orders']) {
    assert.match(await warningOf(words), /orders is added to b,/);
    assert.match(gantry.stderr, both);
  }
  for (const words of ['cluster drain -b b', 'writes stop -b b', 'config set brokerPermission 4 -b b']) {
    assert.match(await warningOf(words), both, words);
  }
});

test('a trial broker gets only the topics for which it is named', async (t) => {
  const cluster = new ConfiguredCluster(t);
  await cluster.broker({});
  const { topics } = (await cluster.broker({ brokerName: 'trial', gantryTrialBroker: true }, '/b')).internals;
  const gantry = new Gantry(cluster.namesrvAddr);
  const admin = new AdminClient({ namesrvAddr: cluster.namesrvAddr, logger: silentLogger });
  await admin.start();
  await admin.createTopic('called').finally(() => admin.close());
  writeFileSync(`${base}/trial.yaml`, 'topics: { filed: {}, placed: { brokers: [trial] } }');
  for (const words of [`definitions apply ${base}/trial.yaml --yes`, 'topics set typed', 'topics set named -b trial']) {
    await gantry.run(words);
  }
  assert.deepEqual(
    ['called', 'filed', 'placed', 'typed', 'named'].filter((name) => topics.has(name)),
    ['placed', 'named'],
  );
  await gantry.run('topics set named --queues 9');
  assert.equal(topics.select('named')!.writeQueueNums, 9);
});

async function twoBrokers(t: TestContext) {
  const cluster = new ConfiguredCluster(t);
  const a = await cluster.broker({});
  const b = await cluster.broker({ brokerName: 'b' }, '/b');
  const logger = new CollectingLogger();
  const admin = new AdminClient({ namesrvAddr: cluster.namesrvAddr, logger });
  cluster.atEnd.push(() => admin.close());
  await admin.start();
  await admin.createTopic(topic, { readQueueNums: 1, writeQueueNums: 1 });
  const routed = async () => (await admin.topicRoute(topic))?.queueDatas.map(({ brokerName }) => brokerName);
  await until(async () => (await routed())?.length === 2);
  await admin.createSubscriptionGroup(group, { order: 'key' }, { brokerAddr: a.address });
  return { a, admin, b, logger, routed };
}

for (const knowsField of [true, false]) {
  test(`a topic that is deleted on one broker keeps the other in its route${knowsField ? '' : ', on an older name server'}`, async (t) => {
    const { a, admin, b, logger, routed } = await twoBrokers(t);
    await admin.updateConsumerOffset(group, { topic, brokerName: 'a', queueId: 0 }, 0);
    const invoke = ClientInstance.prototype.invokeBroker;
    const sent = t.mock.method(
      ClientInstance.prototype,
      'invokeBroker',
      function (this: ClientInstance, ...[address, code, ext, ...rest]: Parameters<typeof invoke>) {
        return invoke.call(this, address, code, knowsField ? ext : { ...ext, gantryBrokerNames: undefined }, ...rest);
      },
    );
    await admin.deleteTopic(topic, { brokerAddr: a.address });
    assert.deepEqual(await routed(), ['b']);
    assert.equal(
      sent.mock.calls.some((call) => call.arguments[1] === RequestCode.REGISTER_TOPIC_IN_NAMESRV),
      !knowsField,
    );
    assert.match(logger.texts('warn').join(), /keys of orders move to other brokers/);
    await admin.deleteTopic(topic, { brokerAddr: b.address });
    assert.equal(await routed(), undefined);
  });
}

test('a deletion that one broker refuses leaves just that broker in the route', async (t) => {
  const { a, admin, routed } = await twoBrokers(t);
  a.server.register(RequestCode.DELETE_TOPIC_IN_BROKER, (request) => request.respond(ResponseCode.NO_PERMISSION));
  await assert.rejects(admin.deleteTopic(topic), { responseCode: ResponseCode.NO_PERMISSION });
  assert.deepEqual(await routed(), ['a']);
});

test('AdminClient resets a group also on a broker that lacks it, and creates no unknown group', async (t) => {
  const { a, admin, b } = await twoBrokers(t);
  assert.equal((await admin.resetOffset(group, topic, 0)).length, 2);
  assert.deepEqual(b.internals.groups.find(group), a.internals.groups.find(group));
  await assert.rejects(admin.resetOffset('misspelt', topic, 0), {
    responseCode: ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST,
  });
  b.server.register(RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, (request) => request.respond(ResponseCode.SYSTEM_BUSY));
  await assert.rejects(admin.resetOffset(group, topic, 0), {
    responseCode: ResponseCode.SYSTEM_BUSY,
    message: /done only on a:/,
  });
});

test('AdminClient warns when a group loses its order, and of a quota for nobody', async (t) => {
  const { a, admin, logger } = await twoBrokers(t);
  await admin.createSubscriptionGroup(group, { order: 'key', retryMaxTimes: 2 });
  await admin.setQuota(`Group:${group}`, { deliverMessages: 1 });
  assert.deepEqual(logger.texts('warn'), []);
  await admin.createSubscriptionGroup(group, { retryMaxTimes: 3 });
  assert.equal(a.internals.groups.find(group)!.consumeMessageOrderly, false);
  await admin.setQuota('Group:misspelt', { deliverMessages: 1 });
  assert.match(
    logger.texts('warn').join('\n'),
    /^shipping loses its order by key.*\nthere is no Group:misspelt yet.*$/,
  );
});
