// Ordinary operations on a real broker make our client skip no message, and what it can't get it names.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import {
  AdminClient,
  Producer,
  PullConsumer,
  PushConsumer,
  type PushConsumerOptions,
  SimpleConsumer,
  TransactionProducer,
} from '../../../src/client/index.ts';
import { CollectingLogger } from '../../../src/common/index.ts';
import { until } from '../../../src/common/until.test.support.ts';
import { MemoryFileSystem } from '../../../src/io/index.ts';
import { startBroker } from '../../../src/testing/index.ts';
import { brokerOf } from '../../../src/testing/whole.test.support.ts';
import { test } from './simulated-process.ts';

const WAIT = { timeoutMs: 20_000 };
const queues = (count: number) => ({ readQueueNums: count, writeQueueNums: count });
const queue = (queueId: number, topic = 'T') => ({ topic, brokerName: 'broker-a', queueId });

async function start(t: TestContext, count: number, config: object = {}) {
  const broker = await startBroker({ topics: { T: queues(count) }, config: { brokerName: 'broker-a', ...config } });
  const logger = new CollectingLogger();
  const base = { namesrvAddr: broker.namesrvAddress, logger, fs: new MemoryFileSystem(), localOffsetStoreDir: '/own' };
  const open: Array<{ close(): Promise<void> }> = [];
  const started = async <C extends { start(): Promise<void>; close(): Promise<void> }>(client: C): Promise<C> => {
    open.push(client);
    await client.start();
    return client;
  };
  t.after(async () => {
    await Promise.all(open.map((client) => client.close()));
    await broker.stop();
  });
  const admin = await started(new AdminClient(base));
  const producer = await started(new Producer({ ...base, group: 'P', sendTimeoutMs: 20_000 }));
  return {
    broker,
    base,
    admin,
    producer,
    started,
    warned: (pattern: RegExp) => until(() => logger.texts('warn').some((text) => pattern.test(text))),
    send: (body: string, queueId = 0, topic = 'T') => producer.send({ topic, body }, { queue: queue(queueId, topic) }),
    async setQueues(topic: string, number: number): Promise<void> {
      await admin.createTopic(topic, queues(number));
      await brokerOf(broker).registration.registerAll();
    },
    async member(options: Partial<PushConsumerOptions> = {}, topics = ['T']) {
      const got: string[] = [];
      const handler = options.orderlyHandler ? {} : { handler: (one: { text(): string }) => got.push(one.text()) };
      const consumer = new PushConsumer({ ...base, group: 'G', closeTimeoutMs: 1000, ...handler, ...options });
      for (const topic of topics) consumer.subscribe(topic);
      await started(consumer);
      const has = (text: string) => until(() => got.includes(text));
      return { consumer, got, has };
    },
  };
}

const BROADCAST = { messageModel: 'BROADCASTING' } as const;

test('a broadcasting member gets the first messages of new queues and topics, also after a restart', async (t) => {
  const { member, send, setQueues } = await start(t, 1);
  await send('before the first start');
  const first = await member(BROADCAST, ['T', 'U', 'V']);
  await Promise.all([setQueues('T', 2), setQueues('U', 1)]);
  await Promise.all([send('new queue', 1), send('new topic', 0, 'U')]);
  await Promise.all(['T', 'U'].map((topic) => first.consumer.instance.routes.refresh(topic)));
  await first.consumer.instance.rebalanceNow();
  await Promise.all([first.has('new queue'), first.has('new topic')]);
  await first.consumer.close();
  await Promise.all([setQueues('T', 3), setQueues('V', 1)]);
  await Promise.all([send('a', 0), send('b', 2), send('c', 0, 'V')]);
  const second = await member(BROADCAST, ['T', 'U', 'V']);
  await Promise.all([...'abc'].map(second.has));
  assert.deepEqual([first.got.length, second.got.length], [2, 3]);
});

for (const bodies of ['a', 'ab', 'abc']) {
  test(`stopped and paused broadcasting members get all ${bodies.length} of a recreated topic once`, async (t) => {
    const { admin, member, send, setQueues } = await start(t, 1);
    const named = (instanceName: string) => member({ ...BROADCAST, instanceName });
    const [stopped, ...paused] = [await named('stopped'), await named('x'), await named('y')];
    await send('old');
    await Promise.all(paused.map(({ has }) => has('old')));
    for (const { consumer } of paused) consumer.pause();
    await send('old, last');
    await stopped.has('old, last');
    await stopped.consumer.close();
    await admin.deleteTopic('T');
    await setQueues('T', 1);
    for (const body of bodies) await send(body);
    for (const { consumer } of paused) consumer.resume();
    for (const { consumer, got, has } of [...paused, await named('stopped')]) {
      await has(bodies.at(-1)!);
      await consumer.close();
      assert.equal(got.filter((text) => !text.startsWith('old')).join(''), bodies);
    }
    await send('later');
    const again = await named('stopped');
    await again.has('later');
    assert.deepEqual(again.got, ['later']);
  });
}

test('as in RocketMQ, a filter does not see the messages inside a batch that is stored as one record', async (t) => {
  const { admin, base, broker, producer, started } = await start(t, 1);
  await admin.createTopic('B', { ...queues(1), attributes: { 'queue.type': 'BatchCQ' } });
  await brokerOf(broker).registration.registerAll();
  const got: string[] = [];
  const handler = (one: { text(): string }) => got.push(one.text());
  const consumer = new PushConsumer({ ...base, group: 'G', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET', handler });
  for (const topic of ['B', 'T']) {
    await producer.sendBatch([{ topic, tag: 'a', body: `${topic} batch` }]);
    await producer.send({ topic, tag: 'a', body: `${topic} single` });
    consumer.subscribe(topic, 'a');
  }
  await started(consumer);
  await until(() => got.includes('B single') && got.includes('T single'));
  assert.deepEqual(got.sort(), ['B single', 'T batch', 'T single']);
});

test('two broadcasting workers with one client id keep their own offsets', async (t) => {
  const { member, send, warned } = await start(t, 1);
  const first = await member(BROADCAST);
  const second = await member(BROADCAST);
  await warned(/keeps its offsets in \/own\/.*@DEFAULT\/G\/offsets-2\.json/);
  await second.consumer.close();
  await send('missed');
  await first.has('missed');
  await first.consumer.instance.consumer('G')!.persistOffsets(true);
  await (await member(BROADCAST)).has('missed');
});

test("a broadcasting worker takes over the offsets of one that has died, even if another has that one's pid", async (t) => {
  const { base, member, send } = await start(t, 1);
  const { consumer } = await member(BROADCAST);
  await consumer.close();
  const folder = `/own/${consumer.client.clientId}/G`;
  const reused = process.platform === 'linux' ? [`${process.pid}.1`] : [];
  for (const owner of ['2147483646.', ...reused]) base.fs.open(`${folder}/worker.1.${owner}.x`, 'create').close();
  await send('missed');
  await (await member(BROADCAST)).has('missed');
  assert.deepEqual(base.logger.texts('warn'), []);
});

test('a reset moves every member of a broadcasting group, or the next one to start if none is connected', async (t) => {
  const { admin, broker, member, send } = await start(t, 1);
  const members = [
    await member({ ...BROADCAST, instanceName: 'a' }),
    await member({ ...BROADCAST, instanceName: 'b' }),
  ];
  await send('x');
  await Promise.all(members.map(({ has }) => has('x')));
  await admin.resetOffset('G', 'T', 0);
  await until(() => members.every(({ got }) => got.length === 2));
  assert.equal(
    broker.broker.internals.offsets.query('G', 'T', 0),
    -1,
    'an offset that never moves would look like lag',
  );
  broker.broker.internals.broadcasts.scan();
  await Promise.all(members.map(({ consumer }) => consumer.close()));
  await admin.resetOffset('G', 'T', 0);
  await (await member({ ...BROADCAST, instanceName: 'a' })).has('x');
});

test('a paused member gives up the queues that fall to another', async (t) => {
  const { member } = await start(t, 4);
  const { consumer } = await member();
  consumer.pause();
  await member();
  await until(() => consumer.assignment.filter(({ topic }) => topic === 'T').length === 2);
});

test('a reset reaches an ordered member that is stuck at a message with a full buffer', async (t) => {
  const { admin, member, send } = await start(t, 1);
  for (const body of ['poison', 'b', 'c']) await send(body);
  const got: string[] = [];
  let hasFailed = false;
  await member({
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    pullThresholdForQueue: 1,
    orderlyHandler: (message) => {
      hasFailed = true;
      if (message.text() === 'poison') throw new Error('never');
      got.push(message.text());
    },
  });
  await until(() => hasFailed);
  await admin.resetOffset('G', 'T', -1);
  await send('after');
  await until(() => got.length > 0);
  assert.deepEqual(got, ['after']);
});

test('a reset empties the buffer of a pull consumer that does not poll', async (t) => {
  const { admin, base, send, started } = await start(t, 1);
  for (const body of 'abc') await send(body);
  const options = { group: 'G', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET', pullThresholdForQueue: 1 } as const;
  const consumer = await started(new PullConsumer({ ...base, ...options }));
  await consumer.subscribe('T');
  await consumer.poll(20_000, 1);
  await admin.resetOffset('G', 'T', -1);
  await until(() => consumer.position(queue(0)) === 3);
});

test('a loop over a SimpleConsumer outlives the suspension of its group', async (t) => {
  const { admin, base, send, started, warned } = await start(t, 1);
  await admin.createSubscriptionGroup('G', { consumeEnable: false });
  await send('x');
  const consumer = new SimpleConsumer({ ...base, group: 'G', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' });
  await (await started(consumer)).subscribe('T');
  const next = consumer.messages().next();
  await warned(/consumeEnable of the group is false.*it tries again/);
  await admin.createSubscriptionGroup('G', { consumeEnable: true });
  assert.equal((await next).value?.text(), 'x');
});

test('a producer takes another queue when one is gone, unless the program named the queue', async (t) => {
  const { base, broker, send, setQueues, started } = await start(t, 8);
  const stale = async (): Promise<Producer> => {
    const producer = await started(new Producer({ ...base, group: 'P', retryTimesWhenSendFailed: 0 }));
    await producer.publishQueues('T');
    return producer;
  };
  const plain = await stale();
  const keyed = await stale();
  await setQueues('T', 1);
  for (const shardingKey of 'abc') {
    await plain.send({ topic: 'T', body: 'x' }, WAIT);
    await keyed.send({ topic: 'T', body: 'x', shardingKey }, WAIT);
  }
  await assert.rejects(send('x', 5), /queueId\[5\] is illegal/);
  assert.equal((await broker.messages('T')).length, 6);
});

test('a member is told that its group does not exist, or that its client id is taken', async (t) => {
  const { admin, member, warned } = await start(t, 2, { autoCreateSubscriptionGroup: false });
  await member({ group: 'pulls' });
  await member({ group: 'pops', clientRebalance: false });
  for (const group of ['pulls', 'pops']) await warned(new RegExp(`\\[${group}\\] does not exist.*autoCreateSub`));
  await admin.createSubscriptionGroup('G');
  for (let i = 0; i < 2; i++) await member({ instanceName: 'same' });
  await warned(/G has several members with the client id .*@same.*instanceName/);
});

test('errors of handlers, transactions and checks are logged with their stacks and causes', async (t) => {
  const { base, broker, member, send, started, warned } = await start(t, 1);
  function priceOf(): never {
    throw new Error('no price', { cause: new Error('no list') });
  }
  const trace = ': no price\\n +at .*priceOf[^]*caused by: no list\\n +at ';
  await member({ handler: priceOf, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' });
  await send('x');
  await warned(new RegExp(`the listener failed on .*${trace}`));
  const producer = await started(new TransactionProducer({ ...base, group: 'X', check: priceOf, topics: ['T'] }));
  await producer.sendInTransaction({ topic: 'T', body: 'x' }, priceOf);
  await warned(new RegExp(`the transaction of \\w+ failed${trace}`));
  await broker.advance('2m');
  await warned(new RegExp(`checking \\w+ failed${trace}`));
});

test('the admin client pages through a query by key, and warns of a reset to the future', async (t) => {
  const { admin, base, broker, producer, warned } = await start(t, 1);
  await Promise.all(Array.from({ length: 70 }, () => producer.send({ topic: 'T', body: 'x', keys: 'k' })));
  await broker.messages('T');
  assert.equal((await admin.queryMessage('T', 'k', { maxNum: 64 })).length, 64);
  assert.equal((await admin.queryMessage('T', 'k', { maxNum: 200 })).length, 70);
  assert.deepEqual(base.logger.texts('warn'), []);
  await admin.createSubscriptionGroup('G');
  await admin.resetOffset('G', 'T', Date.now() + 3_600_000);
  await warned(/which is in the future/);
});

test('a consumer whose group is beyond gantryMaxGroups is told of that limit', async (t) => {
  const { member, warned } = await start(t, 2, { gantryMaxGroups: 1 });
  await member({ group: 'pulls' });
  await warned(/gets no messages.*gantryMaxGroups/);
});
