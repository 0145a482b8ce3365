// Priorities, lite topics and the commands of the telemetry stream: beside a broker, and over the network.

import assert from 'node:assert/strict';
import { on } from 'node:events';
import { type TestContext, test } from 'node:test';
import { type MessageView, Producer, SimpleConsumer } from 'rocketmq-client-nodejs';
import { RequestCode } from '../remoting/index.ts';
import { RawClient } from './grpc-client.test.support.ts';
import { codecOf } from './protocol/codec.ts';
import { ClientType, Code } from './protocol/codes.ts';
import type { ReceiveMessageResponse } from './protocol/responses.test.support.ts';
import type { StatusResponse, TelemetryCommand } from './protocol/types.ts';
import { clusterProxyOf, nameServerOf, openProxiedBroker } from './proxied-broker.test.support.ts';
import type { ProxyConfig } from './proxy-config.ts';
import { framed, MessageReader } from './transport/message-reader.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };
const topic = 'orders';
const consumerGroup = 'readers';

async function open(t: TestContext, mode: string, messageType: string, config: Partial<ProxyConfig> = {}) {
  const nameServer = await nameServerOf(t);
  const world = await openProxiedBroker(t, config, {}, false, nameServer.address);
  await world.createTopic(topic, messageType);
  const proxy = mode === 'local' ? world.proxy : await clusterProxyOf(t, nameServer, config);
  const options = { endpoints: `127.0.0.1:${proxy.port}`, namespace: '', requestTimeout: 30_000, logger };
  const producer = new Producer({ ...options, topic });
  await producer.startup();
  return { world, proxy, options, producer };
}

/** A consumer's telemetry stream, after the exchange of settings. */
async function telemetryOf(client: RawClient, clientType: number) {
  const codec = codecOf<TelemetryCommand>('TelemetryCommand');
  const stream = client.open('Telemetry');
  const reader = new MessageReader(1 << 20, undefined);
  const commands = on(stream, 'command');
  stream.on('data', (chunk: Buffer) => reader.read(chunk, (bytes) => void stream.emit('command', codec.decode(bytes))));
  const say = (command: object): void => void stream.write(framed(codec.encode(command)));
  const next = async (): Promise<TelemetryCommand> => (await commands.next()).value![0];
  const subscriptions = [{ topic: { name: topic }, expression: { type: 1, expression: '*' } }];
  say({ settings: { clientType, subscription: { group: { name: consumerGroup }, subscriptions } } });
  assert.equal((await next()).status?.code, Code.OK);
  return { say, next };
}

for (const mode of ['local', 'cluster']) {
  test(`messages of higher priority come first (${mode} mode)`, async (t) => {
    const { world, options, producer } = await open(t, mode, 'PRIORITY');
    const consumer = new SimpleConsumer({ ...options, consumerGroup, subscriptions: new Map([[topic, '*']]) });
    world.clients.push(producer, consumer);
    for (const priority of [1, 3, 1, 2]) await producer.send({ topic, priority, body: Buffer.from(`${priority}`) });
    await consumer.startup();
    const messages: MessageView[] = [];
    while (messages.length < 4) messages.push(...(await consumer.receive(1, 600_000)));
    assert.equal(messages.map(({ body }) => body).join(), '3,2,1,1');
  });

  test(`with enableBatchAck the valid entries of a call are stored, and each has its status (${mode} mode)`, async (t) => {
    const { world, options, producer } = await open(t, mode, 'NORMAL', { enableBatchAck: true });
    const consumer = new SimpleConsumer({ ...options, consumerGroup, subscriptions: new Map([[topic, '*']]) });
    const client = new RawClient(options.endpoints);
    world.clients.push(producer, consumer, client);
    for (let n = 0; n < 9; n++) await producer.send({ topic, body: Buffer.from('x') });
    await consumer.startup();
    const held: MessageView[] = [];
    while (held.length < 9) held.push(...(await consumer.receive(9, 600_000)));
    const stored = t.mock.method(world.broker.internals.pop.revive, 'batchAck');
    const entries = [{ receiptHandle: 'forged' }, ...held.map(({ receiptHandle }) => ({ receiptHandle }))];
    const request = { topic: { name: topic }, group: { name: consumerGroup }, entries };
    const { messages } = await client.call<StatusResponse & { entries: StatusResponse[] }>('AckMessage', request);
    assert.deepEqual(
      [messages[0]!, ...messages[0]!.entries].map(({ status }) => status.code),
      [Code.MULTIPLE_RESULTS, Code.INVALID_RECEIPT_HANDLE, ...held.map(() => Code.OK)],
    );
    assert.deepEqual(
      stored.mock.calls
        .flatMap(({ arguments: [ack] }) => ack.ackOffsets!.map((offset) => `${ack.queueId} ${offset}`))
        .sort(),
      held.map(({ receiptHandle }) => receiptHandle.split(' ').slice(6, 8).join(' ')).sort(),
    );
  });

  test(`with enableBatchAck a group in order goes on after its acknowledgements (${mode} mode)`, async (t) => {
    const { world, options, producer } = await open(t, mode, 'FIFO', { enableBatchAck: true });
    await world.createGroup(consumerGroup, { consumeMessageOrderly: true });
    const client = new RawClient(options.endpoints);
    world.clients.push(producer, client);
    for (const body of 'abcd') await producer.send({ topic, messageGroup: 'g', body: Buffer.from(body) });
    const names = { topic: { name: topic }, group: { name: consumerGroup } };
    const receive = { ...names, messageQueue: { ...names, id: -1 }, batchSize: 2, invisibleDuration: { seconds: 600 } };
    for (const wanted of ['a,b', 'c,d']) {
      const { messages } = await client.call<ReceiveMessageResponse>('ReceiveMessage', receive);
      const got = messages.flatMap(({ message }) => message ?? []);
      assert.equal(got.map(({ body }) => Buffer.from(body)).join(), wanted);
      await client.call('AckMessage', { ...names, entries: got.map(({ systemProperties }) => systemProperties) });
    }
  });

  test(`a lite simple consumer receives, gives back and acknowledges (${mode} mode)`, async (t) => {
    const { world, options, producer } = await open(t, mode, 'LITE');
    await world.createGroup(consumerGroup, { attributes: { '+lite.bind.topic': topic } });
    const client = new RawClient(options.endpoints);
    world.clients.push(producer, client);
    const names = { topic: { name: topic }, group: { name: consumerGroup } };
    await telemetryOf(client, ClientType.LITE_SIMPLE_CONSUMER);
    await client.call('SyncLiteSubscription', { ...names, liteTopicSet: ['anna'] });
    const receive = { ...names, messageQueue: names, batchSize: 1, invisibleDuration: { seconds: 600 } };
    const next = async () => {
      const { messages } = await client.call<ReceiveMessageResponse>('ReceiveMessage', receive);
      const { body, systemProperties } = messages.flatMap(({ message }) => message ?? [])[0]!;
      return { text: `${Buffer.from(body)}#${systemProperties!.deliveryAttempt}`, entry: systemProperties };
    };
    for (const body of ['a', 'b']) await producer.send({ topic, liteTopic: 'anna', body: Buffer.from(body) });
    const first = await next();
    await client.call('ChangeInvisibleDuration', { ...names, ...first.entry, invisibleDuration: { nanos: 1e7 } });
    const again = await next();
    await client.call('AckMessage', { ...names, entries: [again.entry] });
    assert.deepEqual([first.text, again.text, (await next()).text], ['a#1', 'a#2', 'b#1']);
  });

  test(`a lite consumer gets only its lite topic, and hears when another takes it over (${mode} mode)`, async (t) => {
    const { world, options, producer } = await open(t, mode, 'LITE');
    await world.createGroup(consumerGroup, {
      attributes: { '+lite.bind.topic': topic, '+lite.sub.model': 'Exclusive' },
    });
    world.clients.push(producer);
    const names = { topic: { name: topic }, group: { name: consumerGroup } };
    const subscribe = async (clientId: string) => {
      const client = new RawClient(options.endpoints, clientId);
      world.clients.push(client);
      const telemetry = await telemetryOf(client, ClientType.LITE_PUSH_CONSUMER);
      await client.call('SyncLiteSubscription', { ...names, liteTopicSet: ['anna'] });
      return { client, telemetry };
    };
    const { client, telemetry } = await subscribe('first');
    const receive = { ...names, messageQueue: { ...names, id: -1 }, batchSize: 8, autoRenew: true };
    for (const n of [1, 2]) {
      for (const liteTopic of ['bert', 'anna']) {
        await producer.send({ topic, liteTopic, body: Buffer.from(liteTopic + n) });
      }
      const { messages } = await client.call<ReceiveMessageResponse>('ReceiveMessage', receive);
      const got = messages.flatMap(({ message }) => message ?? []);
      assert.equal(got.map(({ body }) => Buffer.from(body)).join(), `anna${n}`);
      await client.call('AckMessage', { ...names, entries: [got[0]!.systemProperties] });
    }
    const second = await subscribe('second');
    assert.equal((await telemetry.next()).notifyUnsubscribeLiteCommand?.liteTopic, 'anna');
    const subscribed = async (): Promise<boolean> => {
      const who = { parentTopic: topic, group: consumerGroup, clientId: 'second', maxCount: 10 };
      return Buffer.from((await world.order(RequestCode.GET_LITE_CLIENT_INFO, who)).body).includes('anna');
    };
    assert.equal(await subscribed(), true);
    await second.client.call('NotifyClientTermination', names);
    assert.equal(await subscribed(), false);
  });
}

test("a client's properties are listed with its connection, and refused beyond their limits", async (t) => {
  const world = await openProxiedBroker(t);
  const client = new RawClient(world.endpoints);
  world.clients.push(client);
  const publishing = { topics: [{ name: topic }] };
  const codeOf = async (clientProperties: object) =>
    (await client.tell({ clientType: ClientType.PRODUCER, publishing, clientProperties })).status?.code;
  const many = (count: number, value: string) =>
    Object.fromEntries(Array.from({ length: count }, (_, i) => [`key${i}`, value]));
  for (const good of [many(32, ''), { ['k'.repeat(64)]: '語'.repeat(256) }, { 'app.zone': 'north' }]) {
    assert.equal(await codeOf(good), Code.OK);
  }
  const { body } = await world.order(RequestCode.GET_PRODUCER_CONNECTION_LIST, { producerGroup: topic });
  assert.match(Buffer.from(body).toString(), /"gantryClientProperties":\{"app.zone":"north"\}/);
  const long = 'v'.repeat(256);
  for (const bad of [many(33, ''), many(16, long), { a: `${long}v` }, { '1a': '' }, { ['k'.repeat(65)]: '' }]) {
    assert.equal(await codeOf(bad), Code.INVALID_CLIENT_PROPERTIES);
  }
});

for (const mode of ['local', 'cluster']) {
  test(`a client is asked for its stack, to verify a message, and to reconnect at a stop (${mode} mode)`, async (t) => {
    const { world, proxy, options, producer } = await open(t, mode, 'NORMAL');
    await producer.send({ topic, body: Buffer.from('first') });
    await producer.shutdown();
    const client = new RawClient(options.endpoints);
    world.clients.push(client);
    const { say, next } = await telemetryOf(client, ClientType.PUSH_CONSUMER);
    const who = { consumerGroup, clientId: client.clientId };
    // The proxy waits only briefly for a broker in another process to register the client.
    while (world.broker.internals.consumers.find(consumerGroup) === undefined) await client.call('Heartbeat', {});

    const info = world.order(RequestCode.GET_CONSUMER_RUNNING_INFO, { ...who, jstackEnable: true });
    const { nonce } = (await next()).printThreadStackTraceCommand!;
    say({ status: { code: Code.OK }, threadStackTrace: { nonce, threadStackTrace: 'at main' } });
    assert.match(Buffer.from((await info).body).toString(), /"jstack":"at main"/);

    // An id ends with the message's offset in the log.
    const msgId = '7F00000100002A9F0000000000000000';
    const result = world.order(RequestCode.CONSUME_MESSAGE_DIRECTLY, { ...who, topic, msgId });
    const verify = (await next()).verifyMessageCommand!;
    assert.equal(Buffer.from(verify.message!.body).toString(), 'first');
    say({ status: { code: Code.FAILED_TO_CONSUME_MESSAGE }, verifyMessageResult: { nonce: verify.nonce } });
    assert.match(Buffer.from((await result).body).toString(), /CR_LATER/);

    await proxy.close();
    assert.ok((await next()).reconnectEndpointsCommand);
  });
}
