// Calls that the other tests do not make, by a client that shows every field.

import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { checkServerIdentity, type TLSSocket } from 'node:tls';
import { RequestCode, selfSignedCertificate } from '../remoting/index.ts';
import { outcomeOf, RawClient } from './grpc-client.test.support.ts';
import { codecOf } from './protocol/codec.ts';
import {
  ClientType,
  Code,
  MessageType,
  Permission,
  QueryOffsetPolicy,
  TransactionResolution,
} from './protocol/codes.ts';
import type {
  PullMessageResponse,
  ReceiveMessageResponse,
  SendMessageResponse,
} from './protocol/responses.test.support.ts';
import type {
  ChangeInvisibleDurationResponse,
  Message,
  OffsetResponse,
  QueryAssignmentResponse,
  QueryRouteResponse,
  RecallMessageResponse,
  StatusResponse,
} from './protocol/types.ts';
import { openProxiedBroker, type ProxiedBroker } from './proxied-broker.test.support.ts';
import { framed } from './transport/message-reader.ts';

const group = { name: 'readers' };
const endpoints = { scheme: 3, addresses: [{ host: 'broker.example', port: 443 }] };

async function open(t: TestContext): Promise<{ world: ProxiedBroker; client: RawClient }> {
  const world = await openProxiedBroker(t, {}, { enableMixedMessageType: true, recallMessageEnable: true });
  const client = new RawClient(world.endpoints);
  world.clients.push(client);
  return { world, client };
}

async function ask<T extends StatusResponse>(
  client: RawClient,
  method: string,
  request: object,
  code: number = Code.OK,
): Promise<T> {
  const { messages } = await client.call<T>(method, request);
  assert.equal(messages[0]!.status.code, code, messages[0]!.status.message);
  return messages[0]!;
}

async function send(client: RawClient, topic: string, body: string, system: object = {}): Promise<SendMessageResponse> {
  const systemProperties = {
    messageId: `id-${body}`,
    messageType: MessageType.NORMAL,
    bodyEncoding: 1,
    bornHost: '',
    ...system,
  };
  return ask(client, 'SendMessage', {
    messages: [{ topic: { name: topic }, systemProperties, body: Buffer.from(body) }],
  });
}

async function receive(client: RawClient, topic: string): Promise<Message[]> {
  const { messages } = await client.call<ReceiveMessageResponse>('ReceiveMessage', {
    group,
    messageQueue: { topic: { name: topic }, id: -1 },
    batchSize: 32,
    invisibleDuration: { seconds: 30 },
    longPollingTimeout: { seconds: 5 },
  });
  assert.ok(messages.at(-1)!.deliveryTimestamp, 'the time of delivery comes last');
  return messages.flatMap(({ message }) => (message ? [message] : []));
}

test('a route leads back to where the client came by, and begins with a queue for both ways', async (t) => {
  const { world, client } = await open(t);
  await world.createTopic('orders', 'MIXED', 3);
  const route = await ask<QueryRouteResponse>(client, 'QueryRoute', { topic: { name: 'orders' }, endpoints });
  assert.equal(route.messageQueues!.length, 3);
  const [queue] = route.messageQueues!;
  assert.equal(queue!.id, 0);
  assert.equal(queue!.permission, Permission.READ_WRITE);
  assert.deepEqual([...queue!.acceptMessageTypes!], [1, 2, 3, 4]);
  assert.equal(queue!.broker!.endpoints!.addresses[0]!.host, 'broker.example');
  await ask(client, 'QueryRoute', { topic: { name: 'nowhere' }, endpoints }, Code.TOPIC_NOT_FOUND);
});

test('a group in order is assigned queues, any other one a broker', async (t) => {
  const { world, client } = await open(t);
  await world.createTopic('orders', 'FIFO', 3);
  await world.createGroup('orderly', { consumeMessageOrderly: true });
  const ids = async (name: string): Promise<number[]> => {
    const request = { topic: { name: 'orders' }, group: { name }, endpoints };
    const { assignments } = await ask<QueryAssignmentResponse>(client, 'QueryAssignment', request);
    return assignments!.map(({ messageQueue }) => messageQueue.id);
  };
  assert.deepEqual(await ids('orderly'), [0, 1, 2]);
  assert.deepEqual(await ids('others'), [-1]);
});

test('a transaction is ended by the id that its half message was given, also twice', async (t) => {
  const { world, client } = await open(t);
  await world.createTopic('payments', 'TRANSACTION');
  const half = async (body: string): Promise<object> => {
    const { entries } = await send(client, 'payments', body, { messageType: MessageType.TRANSACTION });
    const { messageId, transactionId } = entries![0]!;
    return { topic: { name: 'payments' }, messageId, transactionId };
  };
  const kept = await half('kept');
  const dropped = await half('dropped');
  await ask(client, 'EndTransaction', { ...dropped, resolution: TransactionResolution.ROLLBACK });
  await ask(client, 'EndTransaction', { ...kept, resolution: TransactionResolution.COMMIT });
  await ask(client, 'EndTransaction', { ...kept, resolution: TransactionResolution.COMMIT });
  const messages = await receive(client, 'payments');
  assert.deepEqual(
    messages.map(({ body }) => Buffer.from(body).toString()),
    ['kept'],
  );
  assert.equal(messages[0]!.systemProperties!.messageType, MessageType.TRANSACTION);
  const forged = { topic: { name: 'payments' }, messageId: 'x', resolution: TransactionResolution.COMMIT };
  await ask(client, 'EndTransaction', forged, Code.INVALID_TRANSACTION_ID);
  await ask(client, 'EndTransaction', { ...forged, transactionId: 'forged' }, Code.INTERNAL_SERVER_ERROR);
});

test('a delayed message is recalled by its handle', async (t) => {
  const { world, client } = await open(t);
  await world.createTopic('later', 'DELAY');
  const deliveryTimestamp = { seconds: Math.floor(Date.now() / 1000) + 3600 };
  const { entries } = await send(client, 'later', 'x', { messageType: MessageType.DELAY, deliveryTimestamp });
  const { recallHandle } = entries![0]!;
  const recalled = await ask<RecallMessageResponse>(client, 'RecallMessage', {
    topic: { name: 'later' },
    recallHandle,
  });
  assert.equal(recalled.messageId, 'id-x');
});

test('a changed invisible time makes a new handle, and only that one counts', async (t) => {
  const { world, client } = await open(t);
  await world.createTopic('jobs');
  await send(client, 'jobs', 'x');
  const [message] = await receive(client, 'jobs');
  const { messageId, receiptHandle } = message!.systemProperties!;
  const common = { group, topic: { name: 'jobs' } };
  const change = { ...common, messageId, receiptHandle, invisibleDuration: { seconds: 60 } };
  const changed = await ask<ChangeInvisibleDurationResponse>(client, 'ChangeInvisibleDuration', change);
  assert.notEqual(changed.receiptHandle, receiptHandle);
  await ask(client, 'AckMessage', { ...common, entries: [{ messageId, receiptHandle: changed.receiptHandle }] });
});

test('queues can be pulled, and offsets kept', async (t) => {
  const { world, client } = await open(t);
  await world.createTopic('log', 'NORMAL', 1);
  for (const body of ['a', 'b', 'c']) await send(client, 'log', body);
  const messageQueue = { topic: { name: 'log' }, id: 0, broker: { name: 'broker-a' } };
  const pull = { group, messageQueue, offset: 1, batchSize: 10, longPollingTimeout: { seconds: 5 } };
  const { messages } = await client.call<PullMessageResponse>('PullMessage', pull);
  assert.deepEqual(
    messages.flatMap(({ message }) => (message ? [Buffer.from(message.body).toString()] : [])),
    ['b', 'c'],
  );
  assert.equal(messages.at(-1)!.nextOffset, 3);
  await ask(client, 'GetOffset', { group, messageQueue }, Code.OFFSET_NOT_FOUND);
  await ask(client, 'UpdateOffset', { group, messageQueue, offset: 2 });
  assert.equal((await ask<OffsetResponse>(client, 'GetOffset', { group, messageQueue })).offset, 2);
  const end = await ask<OffsetResponse>(client, 'QueryOffset', {
    messageQueue,
    queryOffsetPolicy: QueryOffsetPolicy.END,
  });
  assert.equal(end.offset, 3);
});

test('settings are completed; a client without any is told why and not left waiting', async (t) => {
  const { world, client } = await open(t);
  await world.createTopic('orders');
  const tell = (settings: object): ReturnType<RawClient['tell']> => client.tell(settings);
  const producer = await tell({ clientType: ClientType.PRODUCER, publishing: { topics: [{ name: 'orders' }] } });
  assert.equal(producer.status!.code, Code.OK);
  assert.equal(producer.settings!.publishing!.maxBodySize, 4 * 1024 * 1024);
  assert.equal(producer.settings!.backoffPolicy!.exponentialBackoff!.multiplier, 2);
  const subscription = {
    group,
    subscriptions: [{ topic: { name: 'orders' }, expression: { type: 1, expression: '*' } }],
  };
  const consumer = await tell({ clientType: ClientType.PUSH_CONSUMER, subscription });
  assert.equal(consumer.settings!.backoffPolicy!.maxAttempts, 17);
  assert.equal(consumer.settings!.subscription!.fifo, false);
  assert.equal((await tell({ clientType: ClientType.PRODUCER })).status!.code, Code.BAD_REQUEST);
  const illegal = { ...subscription, group: { name: 'a b' } };
  const refused = await tell({ clientType: ClientType.PUSH_CONSUMER, subscription: illegal });
  assert.equal(refused.status!.code, Code.ILLEGAL_CONSUMER_GROUP);
});

test('heartbeats count without settings, and a receive whose client has gone takes nothing', async (t) => {
  const { world, client } = await open(t);
  await world.createTopic('orders');
  await ask(client, 'Heartbeat', { group, clientType: ClientType.PUSH_CONSUMER });
  assert.ok(world.broker.internals.consumers.find('readers')?.findClient('raw'));
  await ask(client, 'Heartbeat', {});
  const stream = client.open('ReceiveMessage');
  const messageQueue = { topic: { name: 'orders' }, id: -1 };
  const request = {
    group,
    messageQueue,
    batchSize: 1,
    invisibleDuration: { seconds: 30 },
    longPollingTimeout: { seconds: 20 },
  };
  const ended = outcomeOf(stream, 'ReceiveMessage');
  stream.end(framed(codecOf('ReceiveMessageRequest').encode(request)), () => stream.close(8));
  await ended;
  await send(client, 'orders', 'x');
  assert.equal((await receive(client, 'orders')).length, 1);
  await ask(client, 'NotifyClientTermination', { group });
  assert.equal(world.broker.internals.consumers.find('readers'), undefined);
});

test('a load balancer may say who the client is', async (t) => {
  const { world } = await open(t);
  await world.createTopic('orders');
  const port = world.proxy.port;
  for (const tls of [false, true]) {
    const client = new RawClient(world.endpoints, `proxied-${tls}`, {
      tls,
      first: `PROXY TCP4 10.1.2.3 10.0.0.1 777 ${port}\r\n`,
    });
    world.clients.push(client);
    await ask(client, 'Heartbeat', { group, clientType: ClientType.PUSH_CONSUMER });
    const known = world.broker.internals.consumers.find('readers')!.findClient(`proxied-${tls}`);
    assert.equal(known!.channel.remoteAddress, '10.1.2.3:777');
  }
});

test('texts in any script come back as they were sent, and a system property wins over a user property', async (t) => {
  const { world, client } = await open(t);
  await world.createTopic('orders', 'FIFO');
  const texts = { tag: '标签', keys: ['ключ', '🔑'], messageId: 'é'.repeat(200), bornHost: 'büro' };
  const system = { ...texts, messageGroup: '组', traceContext: '\ufefftrace' };
  const own = { 名字: '值 😀', ['__proto__']: 'x'.repeat(300), 7: ' ' };
  const userProperties = { ...own, __SHARDINGKEY: 'other', TRACE_CONTEXT: 'other' };
  const message = { topic: { name: 'orders' }, userProperties, systemProperties: system, body: Buffer.from('x') };
  const { entries } = await ask<SendMessageResponse>(client, 'SendMessage', { messages: [message] });
  assert.equal(entries![0]!.messageId, system.messageId);
  const [received] = await receive(client, 'orders');
  assert.deepEqual(Object.entries(received!.userProperties).sort(), Object.entries(own).sort());
  for (const [name, value] of Object.entries(system)) {
    assert.deepEqual(received!.systemProperties![name as keyof typeof system], value);
  }
  const { body } = await world.order(RequestCode.VIEW_MESSAGE_BY_ID, { topic: 'orders', offset: 0 });
  assert.ok(!Buffer.from(body).includes('other'), 'the record has each property once');
});

test('a message that is forwarded becomes a dead letter', async (t) => {
  const { world, client } = await open(t);
  await world.createTopic('jobs');
  await send(client, 'jobs', 'x', { tag: 'tag' });
  const [message] = await receive(client, 'jobs');
  const { messageId, receiptHandle } = message!.systemProperties!;
  await ask(client, 'ForwardMessageToDeadLetterQueue', { group, topic: { name: 'jobs' }, messageId, receiptHandle });
  const messageQueue = { topic: { name: '%DLQ%readers' }, id: 0, broker: { name: 'broker-a' } };
  const pull = { group, messageQueue, offset: 0, batchSize: 1, longPollingTimeout: { seconds: 5 } };
  const { messages } = await client.call<PullMessageResponse>('PullMessage', pull);
  const { body, systemProperties } = messages[1]!.message!;
  assert.deepEqual(
    [Buffer.from(body).toString(), systemProperties!.tag, systemProperties!.messageId],
    ['x', 'tag', 'id-x'],
  );
});

test('a receive waits no longer than its deadline, and one without time to wait is refused', async (t) => {
  const world = await openProxiedBroker(t, {
    grpcClientConsumerMinLongPollingTimeoutMillis: 500,
    grpcClientConsumerMaxLongPollingTimeoutMillis: 3_600_000,
  });
  const client = new RawClient(world.endpoints);
  world.clients.push(client);
  await world.createTopic('orders');
  const request = {
    group,
    messageQueue: { topic: { name: 'orders' }, id: -1 },
    batchSize: 1,
    invisibleDuration: { seconds: 30 },
    longPollingTimeout: { seconds: 3600 },
  };
  const codeOf = async (headers: Record<string, string>): Promise<number> =>
    (await client.call<StatusResponse>('ReceiveMessage', request, headers)).messages[0]!.status.code;
  assert.equal(await codeOf({ 'grpc-timeout': '400m' }), Code.ILLEGAL_POLLING_TIME);
  assert.equal(await codeOf({ 'grpc-timeout': '400m', 'x-mq-client-version': '5.0.2' }), Code.BAD_REQUEST);
  assert.equal(await codeOf({ 'grpc-timeout': '2S' }), Code.MESSAGE_NOT_FOUND);
});

test('a client that keeps no table of headers is answered', { timeout: 20_000 }, async (t) => {
  const { client } = await open(t);
  await ask(client, 'Heartbeat', {});
  client.session.settings({ headerTableSize: 0 });
  await once(client.session, 'localSettings');
  for (let i = 0; i < 2; i++) await ask(client, 'Heartbeat', {});
});

test('clients see the certificate that the settings name', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'gantry-proxy-tls-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const { cert, key } = selfSignedCertificate(Date.now());
  const tlsCertPath = join(folder, 'cert.pem');
  const tlsKeyPath = join(folder, 'key.pem');
  writeFileSync(tlsCertPath, cert);
  writeFileSync(tlsKeyPath, key);
  const world = await openProxiedBroker(t, { tlsTestModeEnable: false, tlsCertPath, tlsKeyPath });
  const client = new RawClient(world.endpoints, 'secure', { tls: true });
  world.clients.push(client);
  await ask(client, 'Heartbeat', {});
  const shown = (client.session.socket as TLSSocket).getPeerCertificate();
  assert.equal(shown.fingerprint256, new X509Certificate(cert).fingerprint256);
});

test('the certificate that the proxy makes is for the loopback, because the C++ client compares the name', async (t) => {
  const world = await openProxiedBroker(t);
  const client = new RawClient(world.endpoints, 'secure', { tls: true });
  world.clients.push(client);
  await ask(client, 'Heartbeat', {});
  const shown = (client.session.socket as TLSSocket).getPeerCertificate();
  const names = ['localhost', '127.0.0.1', 'gantry', 'mq.example.com', '192.0.2.1'];
  const accepted = names.filter((name) => checkServerIdentity(name, shown) === undefined);
  assert.deepEqual(accepted, ['localhost', '127.0.0.1', 'gantry']);
  assert.equal(new X509Certificate(shown.raw).checkIP('::1'), '::1');
});
