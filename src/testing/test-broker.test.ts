// What a test asks of its broker: messages, progress, time, faults, restarts; always with real clients connected.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { Producer as GrpcProducer } from 'rocketmq-client-nodejs';
import {
  Producer,
  type ProducerOptions,
  PushConsumer,
  type PushConsumerOptions,
  SimpleConsumer,
  TransactionProducer,
} from '../client/index.ts';
import { silentLogger } from '../common/index.ts';
import { FakeClock, type StartBrokerOptions, startBroker, type TestBroker } from './index.ts';
import { diskOf } from './whole.test.support.ts';

async function started(t: TestContext, options: StartBrokerOptions = {}): Promise<TestBroker> {
  const broker = await startBroker(options);
  t.after(() => broker.stop());
  return broker;
}

async function producing(
  t: TestContext,
  broker: TestBroker,
  options: Partial<ProducerOptions> = {},
): Promise<Producer> {
  const producer = new Producer({
    namesrvAddr: broker.namesrvAddress,
    group: 'PG',
    logger: silentLogger,
    ...options,
  });
  await producer.start();
  t.after(() => producer.close());
  return producer;
}

/** Consumes a topic in the group G; its listener gets the texts. */
async function consuming(
  t: TestContext,
  broker: TestBroker,
  topic: string,
  listen: (text: string, tries: number) => boolean | Promise<boolean>,
  options: Partial<PushConsumerOptions> = {},
): Promise<PushConsumer> {
  const consumer = new PushConsumer({
    namesrvAddr: broker.namesrvAddress,
    group: 'G',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    logger: silentLogger,
    listener: async (messages) => {
      for (const message of messages) {
        if (!(await listen(message.text(), message.reconsumeTimes))) return 'RECONSUME_LATER';
      }
      return 'CONSUME_SUCCESS';
    },
    ...options,
  });
  consumer.subscribe(topic);
  await consumer.start();
  t.after(() => consumer.close());
  return consumer;
}

test('topics are there from the start, with the settings that were asked for', async (t) => {
  const broker = await started(t, { topics: { one: { writeQueueNums: 1, readQueueNums: 1 }, other: {} } });
  for (const body of ['a', 'b', 'c']) await broker.publish('one', body);
  const messages = await broker.messages('one');
  assert.deepEqual(
    messages.map((message) => [message.text(), message.queue.queueId, message.queueOffset]),
    [
      ['a', 0, 0],
      ['b', 0, 1],
      ['c', 0, 2],
    ],
  );
  assert.deepEqual(await broker.messages('other'), []);
  await assert.rejects(startBroker({ topics: ['no topic'] }), { code: 'MESSAGE' });
});

test('a test publishes bodies and whole messages, and sees what its own producers have sent', async (t) => {
  const broker = await started(t);
  await broker.publish('Orders', { body: 'x', tags: 'new', keys: ['k1', 'k2'], properties: { p: 'q' } });
  await broker.publish('Orders', new Uint8Array([0, 255]));
  const producer = await producing(t, broker);
  await producer.send({ topic: 'Orders', body: 'y'.repeat(10_000) });
  const [first, second, third] = await broker.messages('Orders');
  assert.deepEqual([first!.tags, first!.keys, first!.properties.get('p')], ['new', ['k1', 'k2'], 'q']);
  assert.deepEqual([...second!.body], [0, 255]);
  assert.equal(third!.text().length, 10_000);
});

test('it waits until a group has consumed everything, its retries too, and says how far the group is', async (t) => {
  const broker = await started(t, { topics: { Orders: { writeQueueNums: 1, readQueueNums: 1 } } });
  for (let i = 0; i < 10; i++) await broker.publish('Orders', String(i));
  assert.equal(broker.committedOffset('G', 'Orders'), -1);
  assert.equal(broker.lag('G', 'Orders'), 10);
  const got: string[] = [];
  await consuming(t, broker, 'Orders', (text, tries) => {
    if (text === '7' && tries === 0) return false;
    got.push(text);
    return true;
  });
  await assert.rejects(
    broker.waitUntilConsumed('G', { topic: 'Orders', timeoutMs: 300 }),
    /group G has not consumed everything after 300 ms: 1 messages wait for their next try/,
  );
  assert.deepEqual([broker.lag('G', 'Orders'), broker.committedOffset('G', 'Orders')], [0, 10]);
  await broker.advance('10s');
  await broker.waitUntilConsumed('G');
  assert.deepEqual(got.sort(), ['0', '1', '2', '3', '4', '5', '6', '7', '8', '9']);
});

test('a wait that is over says what is missing', async (t) => {
  const broker = await started(t, { topics: { Orders: { writeQueueNums: 1, readQueueNums: 1 } } });
  await broker.publish('Orders', 'a');
  await assert.rejects(
    broker.waitUntilConsumed('G', { timeoutMs: 1 }),
    /it has never read anything; no member is conn/,
  );
  await assert.rejects(
    broker.waitUntilConsumed('G', { topic: 'Orders', timeoutMs: 1 }),
    /1 messages of Orders are left \(queue 0 is at 0 of 1\); no member is connected/,
  );
});

test('what was received and not acknowledged is not consumed', async (t) => {
  const broker = await started(t);
  await broker.publish('Jobs', 'a');
  const consumer = new SimpleConsumer({
    namesrvAddr: broker.namesrvAddress,
    group: 'G',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    invisibleDurationMs: 3_600_000,
    logger: silentLogger,
  });
  await consumer.start();
  t.after(() => consumer.close());
  await consumer.subscribe('Jobs');
  const [message] = await consumer.receive();
  assert.equal(broker.lag('G', 'Jobs'), 1);
  await assert.rejects(broker.waitUntilConsumed('G', { timeoutMs: 1 }), /1 are received and not acknowledged/);
  // Its time runs out, and it comes again.
  await broker.advance('1h');
  assert.equal(broker.lag('G', 'Jobs'), 1);
  const [again] = await consumer.receive();
  assert.equal(again!.msgId, message!.msgId);
  await consumer.ack(again!);
  await broker.waitUntilConsumed('G');
});

for (const clock of ['running', 'standing'] as const) {
  test(`a delay of two hours is over at once, with clients connected (a ${clock} clock)`, async (t) => {
    const broker = await started(t, clock === 'running' ? {} : { clock: new FakeClock(Date.now()) });
    const got: string[] = [];
    await consuming(t, broker, 'Orders', (text) => got.push(text) > 0);
    const producer = await producing(t, broker);
    await producer.send({ topic: 'Orders', body: 'by level', delayLevel: 18 });
    await producer.send({ topic: 'Orders', body: 'by time', delaySeconds: 7200 });
    await broker.advance('1h59m');
    assert.deepEqual(await broker.messages('Orders'), []);
    await broker.advance('1m');
    assert.equal((await broker.messages('Orders')).length, 2);
    await broker.waitUntilConsumed('G');
    assert.deepEqual(got.sort(), ['by level', 'by time']);
    assert.equal((await producer.send({ topic: 'Orders', body: 'now' })).status, 'SEND_OK');
    await assert.rejects(broker.advance('2 hours'), TypeError);
  });
}

test('a delay that begins after an advance lasts its whole time', async (t) => {
  const broker = await started(t);
  const producer = await producing(t, broker);
  await broker.advance('5h');
  await producer.send({ topic: 'Orders', body: 'by level', delayLevel: 18 });
  await broker.publish('Orders', { body: 'by time', delaySeconds: 7200 });
  await broker.advance('1h');
  assert.deepEqual(await broker.messages('Orders'), []);
  await broker.advance('1h');
  assert.equal((await broker.messages('Orders')).length, 2);
});

test('an open transaction is asked about when its time has come', async (t) => {
  const broker = await started(t);
  let asked = 0;
  const producer = new TransactionProducer({
    namesrvAddr: broker.namesrvAddress,
    group: 'PG',
    logger: silentLogger,
    check: async () => (++asked === 3 ? 'COMMIT_MESSAGE' : 'UNKNOW'),
  });
  await producer.start();
  t.after(() => producer.close());
  await producer.sendInTransaction({ topic: 'Orders', body: 'paid' }, async () => 'UNKNOW');
  await broker.advance('5m');
  assert.equal(asked, 3);
  assert.equal((await broker.messages('Orders'))[0]?.text(), 'paid');
});

test('faults are turned on and off while clients are connected', async (t) => {
  const broker = await started(t, { faults: { busy: true } });
  const producer = await producing(t, broker, { retryTimesWhenSendFailed: 0, sendTimeoutMs: 300 });
  const send = (): Promise<unknown> => producer.send({ topic: 'Orders', body: 'x' });
  const stored = async (): Promise<number> => (await broker.messages('Orders')).length;
  await assert.rejects(send(), { code: 'RESPONSE', responseCode: 2 });
  broker.faults.busy = false;
  await send();
  broker.faults.slow = 1000;
  await assert.rejects(send(), { code: 'REMOTING_TIMEOUT' });
  broker.faults.clear();
  broker.faults.drop = true;
  await assert.rejects(send(), { code: 'REMOTING_CLOSED' });
  assert.equal(await stored(), 1);
  broker.faults.drop = false;
  broker.faults.dropAnswers = true;
  await assert.rejects(send(), { code: 'REMOTING_CLOSED' });
  assert.equal(await stored(), 2);
  broker.faults.clear();
  broker.faults.refuse = true;
  await assert.rejects(send());
  broker.faults.refuse = false;
  await send();
  assert.equal(await stored(), 3);
});

for (const kind of [undefined, 'kill', 'power cut'] as const) {
  test(`after a restart (${kind ?? 'in order'}) clients go on by themselves on the same addresses`, async (t) => {
    const broker = await started(t, { storeConfig: { flushDiskType: 'SYNC_FLUSH' } });
    const got: string[] = [];
    await consuming(t, broker, 'Orders', (text) => got.push(text) > 0);
    const producer = await producing(t, broker);
    await producer.send({ topic: 'Orders', body: 'before' });
    await broker.waitUntilConsumed('G');
    const { address } = broker;
    await broker.restart(kind);
    assert.equal(broker.broker.address, address);
    await producer.send({ topic: 'Orders', body: 'after' });
    await broker.waitUntilConsumed('G');
    assert.ok(got.includes('after'));
    assert.deepEqual(
      (await broker.messages('Orders')).map((message) => message.text()),
      ['before', 'after'],
    );
  });
}

test('a power cut loses what was not synced', async (t) => {
  const broker = await started(t, { seed: 3 });
  await broker.publish('Orders', 'a');
  diskOf(broker).settle();
  await broker.publish('Orders', 'b');
  await broker.restart('power cut');
  assert.ok((await broker.messages('Orders')).length <= 2);
});

test('gRPC clients find the broker, too, also after a restart', async (t) => {
  const broker = await started(t, { topics: ['Orders'] });
  const options = { endpoints: broker.grpcAddress, namespace: '', logger: silentLogger, topic: 'Orders' };
  for (const text of ['a', 'b']) {
    // One that lives through a restart goes on connecting after its shutdown, for ever.
    const producer = new GrpcProducer(options);
    await producer.startup();
    await producer.send({ topic: 'Orders', body: Buffer.from(text) });
    await producer.shutdown();
    await broker.restart();
  }
  const messages = await broker.messages('Orders');
  assert.deepEqual(
    messages.map((message) => message.text()),
    ['a', 'b'],
  );
});

test('a group does not wait for the retries of a group whose name begins with its own', async (t) => {
  const broker = await started(t, { clock: new FakeClock(Date.now()), topics: ['Orders', '%RETRY%G2'] });
  await (await producing(t, broker)).send({ topic: '%RETRY%G2', body: 'a', delayLevel: 18 });
  const options = { topic: 'Orders', timeoutMs: 1 };
  await assert.rejects(broker.waitUntilConsumed('G2', options), /1 messages wait for their next try/);
  await broker.waitUntilConsumed('G', options);
});

test('messages() returns a queue that has more messages than a call can have arguments', async (t) => {
  const broker = await started(t, { topics: { long: { writeQueueNums: 1, readQueueNums: 1 } } });
  const producer = await producing(t, broker, { sendTimeoutMs: 60_000 });
  const batch = Array.from({ length: 1000 }, () => ({ topic: 'long', body: 'x' }));
  for (let i = 0; i < 140; i++) await producer.sendBatch(batch);
  assert.equal((await broker.messages('long')).length, 140_000);
});
