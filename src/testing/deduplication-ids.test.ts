// A message with a deduplication id is stored once within the window, or its send throws.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { encodeMessage, type Message, Producer, sendHeader, TransactionProducer } from '../client/index.ts';
import { silentLogger, systemClock } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { encodeBatch } from '../message/index.ts';
import { brokerOfId } from '../protocol/index.ts';
import { RawClient } from '../proxy/grpc-client.test.support.ts';
import { RemotingClient, RequestCode, ResponseCode } from '../remoting/index.ts';
import { type StartBrokerOptions, startBroker } from './index.ts';
import { start, topic } from './jobs.test.support.ts';

const ACCEPTS = { attributes: { 'gantry.deduplication': 'true' } };
const GRPC_OK = 20_000;
const IDS = Array.from({ length: 40 }, (_, n) => `order-${n}`);

async function withProducer(t: TestContext, options: StartBrokerOptions = { topics: { [topic]: ACCEPTS } }) {
  const rig = await start(t, options);
  const newProducer = () => rig.started(new Producer({ ...rig.base, group: 'P', sendTimeoutMs: 30_000 }));
  const producer = await newProducer();
  const once = (deduplicationId: string, more: Partial<Message> = {}) =>
    producer.send({ topic, body: deduplicationId, deduplicationId, ...more });
  const count = async (): Promise<number> => (await rig.mq.messages(topic)).length;
  return { ...rig, producer, newProducer, once, count };
}

test('an id is stored once within the window, also after a crash, and again after it', async (t) => {
  const { count, mq, once } = await withProducer(t);
  const first = await once('a');
  const second = await once('a', { body: 'other' });
  assert.deepEqual(
    [first.isDuplicate, { ...second, transactionId: '' }],
    [false, { ...first, isDuplicate: true, transactionId: '' }],
  );
  assert.equal((await once('a', { shardingKey: 'k' })).isDuplicate, false);
  await mq.restart('kill');
  await mq.advance('9m');
  assert.equal((await once('a')).msgId, first.msgId);
  await mq.advance('2m');
  assert.deepEqual([(await once('a')).isDuplicate, await count()], [false, 3]);
});

test('a delayed message is stored once, and its id is free again when it is recalled', async (t) => {
  const { count, mq, once, producer } = await withProducer(t, {
    topics: { [topic]: ACCEPTS },
    config: { recallMessageEnable: true },
  });
  const first = await once('a', { delayMs: 60_000 });
  const second = await once('a');
  assert.deepEqual([second.isDuplicate, second.recallHandle], [true, first.recallHandle]);
  await producer.recall(topic, first.recallHandle!);
  assert.equal((await once('a', { delayMs: 60_000 })).isDuplicate, false);
  await mq.advance('2m');
  assert.equal(await count(), 1);
});

test('a send whose id cannot be honoured throws, and stores nothing', async (t) => {
  const { admin, base, count, mq, once, producer, started } = await withProducer(t, { topics: [topic] });
  await assert.rejects(once('a'), /does not accept deduplication ids.*topics set mails --deduplication true/);
  await admin.createTopic(topic, ACCEPTS);
  const message = { topic, body: 'x', deduplicationId: 'a' };
  await assert.rejects(producer.sendBatch([message]), /a batch cannot have/);
  await assert.rejects(producer.sendOneway(message), /a one-way send cannot have/);
  await assert.rejects(once('', { body: 'x' }), /deduplication id is empty/);
  const transactions = await started(
    new TransactionProducer({ ...base, group: 'TX', check: async () => 'COMMIT_MESSAGE' }),
  );
  await assert.rejects(
    transactions.sendInTransaction(message, async () => 'COMMIT_MESSAGE'),
    /a transaction/,
  );

  // These are the requests of a stock client.
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => client.close());
  const encoded = await encodeMessage(message, 'ID1', { maxMessageSize: 100, compressOverBytes: 100 });
  const queue = { topic, brokerName: mq.broker.internals.config.brokerName, queueId: 0 };
  const header = sendHeader(encoded, {
    producerGroup: 'P',
    defaultTopic: '',
    defaultTopicQueueNums: 1,
    queue,
    bornTimestamp: 1,
  });
  const ask = (code: number, more: object, body = encoded.body) =>
    client.invoke(mq.address, code, { ...header, ...more }, body, 30_000);
  const half = await ask(RequestCode.SEND_MESSAGE_V2, { i: `${encoded.properties}\x02TRAN_MSG\x01true\x02`, f: 4 });
  const members = encodeBatch([{ flag: 0, body: encoded.body, properties: Buffer.from(encoded.properties) }]);
  const batch = await ask(RequestCode.SEND_BATCH_MESSAGE, { m: true, i: '' }, members);
  assert.deepEqual(
    [half.code, batch.code, await count()],
    [ResponseCode.MESSAGE_ILLEGAL, ResponseCode.MESSAGE_ILLEGAL, 0],
  );
  for (let n = 0; n < 20; n++) assert.equal((await ask(RequestCode.SEND_MESSAGE_V2, {})).code, ResponseCode.SUCCESS);
  assert.equal(await count(), 1);
});

test('a send that is refused for its id creates no topic', async (t) => {
  const { mq, once, producer } = await withProducer(t, { topics: [] });
  // The name server of a test broker that is alone would create the topic when its route is asked for.
  const other = await startBroker({ namesrvAddress: mq.namesrvAddress, config: { brokerName: 'b' } });
  t.after(() => other.stop());
  const exists = (): boolean => [mq, other].some(({ broker }) => broker.internals.topics.has(topic));
  await assert.rejects(once('a'), /the topic mails does not exist.*topics create mails --deduplication true/);
  await assert.rejects(once('a', { shardingKey: 'k' }), /the topic mails does not exist/);
  assert.equal(exists(), false);
  await producer.send({ topic, body: 'without an id' });
  assert.equal(exists(), true);
});

test('a gRPC client gives the id as a property', async (t) => {
  const { count, mq } = await withProducer(t);
  const grpc = new RawClient(mq.grpcAddress);
  t.after(() => grpc.shutdown());
  for (const messageId of ['first', 'second']) {
    const properties = {
      systemProperties: { messageId, messageType: 1 },
      userProperties: { GANTRY_DEDUPLICATION_ID: 'a' },
    };
    const request = { messages: [{ topic: { name: topic }, ...properties, body: Buffer.from('x') }] };
    const { messages } = await grpc.call<{ status: { code: number } }>('SendMessage', request);
    assert.equal(messages[0]?.status.code, GRPC_OK);
  }
  assert.equal(await count(), 1);
});

test('a retry, a dead letter, its replay and a received message are not taken for repeats', async (t) => {
  const { admin, mq, once, producer, waiting, work } = await withProducer(t);
  const runs = await work('G', 60_000, {}, 2);
  await once('bad');
  await waiting('G', 1);
  await mq.advance('70s');
  await until(() => runs.length === 2);
  await waiting('G', 1);
  await admin.deadLetterJobs('G');
  await admin.retryDeadJobs('G');
  await until(() => runs.length === 3);
  const [received] = await mq.messages(topic);
  assert.equal((await producer.send(received!)).isDuplicate, false);
});

test('an id keeps its broker when queues and brokers are added, and fails while that broker is away', async (t) => {
  const { admin, mq, newProducer } = await withProducer(t, { config: { brokerName: 'a' } });
  const join = async (brokerName: string) => {
    const broker = await startBroker({ namesrvAddress: mq.namesrvAddress, config: { brokerName } });
    t.after(() => broker.stop());
    return broker;
  };
  const sendAll = async (): Promise<string[]> => {
    const producer = await newProducer();
    const sends = IDS.map((id) => producer.send({ topic, body: id, deduplicationId: id }, { timeoutMs: 30_000 }));
    return (await Promise.allSettled(sends)).map((one) =>
      one.status === 'rejected' ? one.reason.code : `${one.value.queue.brokerName} ${one.value.isDuplicate}`,
    );
  };
  const b = await join('b');
  await admin.createTopic(topic, ACCEPTS);
  const owners = IDS.map((id) => brokerOfId(['a', 'b'], id));
  assert.deepEqual([new Set(owners).size, await sendAll()], [2, owners.map((name) => `${name} false`)]);
  await join('c');
  await admin.createTopic(topic, { readQueueNums: 11, writeQueueNums: 11, ...ACCEPTS });
  assert.deepEqual(
    await sendAll(),
    owners.map((name) => `${name} true`),
  );
  await b.stop();
  assert.deepEqual(
    await sendAll(),
    owners.map((name) => (name === 'a' ? 'a true' : 'NO_ROUTE')),
  );
});

test('de-duplication by keys says that it has dropped a message, and names the first', async (t) => {
  const config = { gantrySendDeduplicationEnable: true, gantrySendDeduplicationKey: 'KEYS' };
  const { producer } = await withProducer(t, { topics: [topic], config });
  const send = (body: string) => producer.send({ topic, keys: 'account', body });
  const [first, second] = [await send('deposit'), await send('withdrawal')];
  assert.deepEqual([first.isDuplicate, second.isDuplicate, second.msgId], [false, true, first.msgId]);
});
