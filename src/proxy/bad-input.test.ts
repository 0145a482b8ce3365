// What clients should not send: each is told so in the way that RocketMQ's clients understand, and everybody else goes
// on.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type TestContext, test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { outcomeOf, RawClient } from './grpc-client.test.support.ts';
import { codecOf } from './protocol/codec.ts';
import { Code, MessageType, QueryOffsetPolicy } from './protocol/codes.ts';
import { GrpcStatus } from './protocol/grpc-status.ts';
import type { AckMessageResponse, SendMessageResponse } from './protocol/responses.test.support.ts';
import type { OffsetResponse, StatusResponse } from './protocol/types.ts';
import { openProxiedBroker, type ProxiedBroker } from './proxied-broker.test.support.ts';
import type { ProxyConfig } from './proxy-config.ts';
import { framed } from './transport/message-reader.ts';

async function clientOf(
  t: TestContext,
  config: Partial<ProxyConfig> = {},
): Promise<{ world: ProxiedBroker; client: RawClient }> {
  const world = await openProxiedBroker(t, config);
  await world.createTopic('topic');
  const client = new RawClient(world.endpoints);
  world.clients.push(client);
  return { world, client };
}

function message(system: object = {}, more: object = {}): object {
  const systemProperties = {
    messageId: 'id',
    messageType: MessageType.NORMAL,
    bodyEncoding: 1,
    bornHost: '',
    ...system,
  };
  return { messages: [{ topic: { name: 'topic' }, systemProperties, body: Buffer.from('x'), ...more }] };
}

async function codeOf(client: RawClient, method: string, request: object, headers = {}): Promise<number> {
  const { grpcStatus, messages } = await client.call<StatusResponse>(method, request, headers);
  assert.equal(grpcStatus, GrpcStatus.OK);
  return messages[0]!.status.code;
}

test('sends are refused for what is wrong with them', async (t) => {
  const { client } = await clientOf(t, { maxMessageSize: 1000 });
  const cases: Array<[code: number, request: object, headers?: object]> = [
    [Code.OK, message()],
    [Code.CLIENT_ID_REQUIRED, message(), { 'x-mq-client-id': ' ' }],
    [Code.MESSAGE_CORRUPTED, { messages: [] }],
    [Code.ILLEGAL_TOPIC, message({}, { topic: { name: 'a b' } })],
    [Code.ILLEGAL_TOPIC, message({}, { topic: { name: 'x'.repeat(128) } })],
    [Code.ILLEGAL_TOPIC, message({}, { topic: { name: 'SCHEDULE_TOPIC_XXXX' } })],
    [Code.ILLEGAL_TOPIC, message({}, { topic: null })],
    [Code.TOPIC_NOT_FOUND, message({}, { topic: { name: 'nowhere' } })],
    [Code.MESSAGE_BODY_EMPTY, message({}, { body: Buffer.alloc(0) })],
    [Code.MESSAGE_BODY_TOO_LARGE, message({}, { body: Buffer.alloc(1001) })],
    [Code.ILLEGAL_MESSAGE_ID, message({ messageId: '' })],
    [Code.ILLEGAL_MESSAGE_ID, message({ messageId: 'a\u0001b' })],
    [Code.ILLEGAL_MESSAGE_TAG, message({ tag: 'a|b' })],
    [Code.ILLEGAL_MESSAGE_KEY, message({ keys: [' '] })],
    [Code.ILLEGAL_MESSAGE_GROUP, message({ messageGroup: 'g'.repeat(64) })],
    [Code.ILLEGAL_DELIVERY_TIME, message({ deliveryTimestamp: { seconds: 99_999_999_999 } })],
    [Code.ILLEGAL_MESSAGE_PROPERTY_KEY, message({}, { userProperties: { DELAY: '3' } })],
    [Code.ILLEGAL_MESSAGE_PROPERTY_KEY, message({}, { userProperties: { a: 'b\u0002TRAN_MSG\u0001true' } })],
    [Code.MESSAGE_PROPERTIES_TOO_LARGE, message({}, { userProperties: { a: 'b'.repeat(17_000) } })],
    [Code.MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, message({ messageGroup: 'g' })],
    [Code.MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, message({ messageType: MessageType.TRANSACTION })],
    [Code.ILLEGAL_LITE_TOPIC, message({ liteTopic: 'a b' })],
    // A type that is not known counts as none.
    [Code.OK, message({ messageType: 99 })],
  ];
  for (const [code, request, headers] of cases) {
    assert.equal(await codeOf(client, 'SendMessage', request, headers), code, JSON.stringify(request).slice(0, 200));
  }
  const distant = await client.call('SendMessage', message({ deliveryTimestamp: { seconds: 99_999_999_999 } }));
  assert.match(JSON.stringify(distant.messages), /maxDelayTimeMills/);
});

test('receipt handles that are forged or too old are refused for good', async (t) => {
  const { client } = await clientOf(t);
  const common = { topic: { name: 'topic' }, group: { name: 'group' } };
  const handles = ['', 'x', '1 2 3', `0 ${Date.now()} 60000 0 9 broker-a 0 0`, '0 1000 60000 0 0 broker-a 0 0 0'];
  for (const receiptHandle of handles) {
    const entries = [{ messageId: 'id', receiptHandle }];
    const { messages } = await client.call<AckMessageResponse>('AckMessage', { ...common, entries });
    assert.equal(messages[0]!.status.code, Code.INVALID_RECEIPT_HANDLE, receiptHandle);
    assert.equal(messages[0]!.entries![0]!.receiptHandle, receiptHandle);
    const change = { ...common, receiptHandle, messageId: 'id', invisibleDuration: { seconds: 20 } };
    assert.equal(await codeOf(client, 'ChangeInvisibleDuration', change), Code.INVALID_RECEIPT_HANDLE);
    const forward = { ...common, receiptHandle, messageId: 'id' };
    assert.equal(await codeOf(client, 'ForwardMessageToDeadLetterQueue', forward), Code.INVALID_RECEIPT_HANDLE);
  }
  const future = `0 ${Date.now()} 60000 0 0 broker-a 0 999999 5`;
  const { messages } = await client.call<AckMessageResponse>('AckMessage', {
    ...common,
    entries: [{ messageId: 'id', receiptHandle: future }],
  });
  assert.notEqual(messages[0]!.status.code, Code.OK);
});

test('what is no message, too long, or for nobody ends its own call alone', async (t) => {
  const { client } = await clientOf(t, { grpcMaxInboundMessageSize: 1_000_000 });
  const send = (bytes: Uint8Array, headers = {}): Promise<{ grpcStatus: number }> =>
    client.send('SendMessage', bytes, headers);
  assert.equal((await send(framed(Buffer.from([0x0a, 0xff, 0xff])))).grpcStatus, GrpcStatus.INTERNAL);
  assert.equal((await send(framed(Buffer.alloc(1_000_001)))).grpcStatus, GrpcStatus.RESOURCE_EXHAUSTED);
  assert.equal((await send(Buffer.from([7, 0, 0, 0, 1, 0]))).grpcStatus, GrpcStatus.INTERNAL);
  assert.equal((await client.send('Nothing', Buffer.alloc(5))).grpcStatus, GrpcStatus.UNIMPLEMENTED);
  const bomb = framed(gzipSync(Buffer.alloc(2_000_000)));
  bomb[0] = 1;
  assert.equal((await send(bomb, { 'grpc-encoding': 'gzip' })).grpcStatus, GrpcStatus.RESOURCE_EXHAUSTED);
  const packed = framed(gzipSync(codecOf('SendMessageRequest').encode(message())));
  packed[0] = 1;
  const { messages } = await client.send<SendMessageResponse>('SendMessage', packed, { 'grpc-encoding': 'gzip' });
  assert.equal(messages[0]!.status.code, Code.OK);
});

test('a message of the longest body goes through, with TLS and without', async (t) => {
  const { world } = await clientOf(t);
  for (const tls of [false, true]) {
    const client = new RawClient(world.endpoints, 'long', { tls });
    world.clients.push(client);
    const request = message({}, { body: Buffer.alloc(4 * 1024 * 1024 - 1, 7) });
    const { messages } = await client.call<SendMessageResponse>('SendMessage', request);
    assert.equal(messages[0]!.status.code, Code.OK, messages[0]!.status.message);
  }
});

test('a call that ends before its request is whole is refused, and not left open', { timeout: 20_000 }, async (t) => {
  const { client } = await clientOf(t);
  const whole = framed(codecOf('SendMessageRequest').encode(message()));
  for (const method of ['SendMessage', 'ReceiveMessage', 'QueryRoute']) {
    for (const length of [0, 3, whole.length - 1]) {
      const { grpcMessage, grpcStatus } = await client.send(method, whole.subarray(0, length));
      const text = length === 0 ? 'Half-closed without a request' : 'the request ends in the middle of a message';
      assert.deepEqual([grpcStatus, grpcMessage], [GrpcStatus.INTERNAL, text]);
    }
  }
});

test('a second request in one call is not carried out, since it would get no answer', async (t) => {
  const { client } = await clientOf(t);
  const bytes = framed(codecOf('SendMessageRequest').encode(message()));
  const stream = client.open('SendMessage');
  const outcome = outcomeOf<SendMessageResponse>(stream, 'SendMessage');
  stream.end(Buffer.concat([bytes, bytes]));
  assert.equal((await outcome).messages[0]!.status.code, Code.OK);
  let stored = 0;
  for (let id = 0; id < 4; id++) {
    const messageQueue = { topic: { name: 'topic' }, id, broker: { name: 'broker-a' } };
    const query = { messageQueue, queryOffsetPolicy: QueryOffsetPolicy.END };
    stored += (await client.call<OffsetResponse>('QueryOffset', query)).messages[0]!.offset ?? 0;
  }
  assert.equal(stored, 1);
});

test('a request of countless empty parts is refused before it fills the memory', async (t) => {
  const { client } = await clientOf(t);
  /** So many empty fields with this tag. */
  const empties = (tag: number, count: number): Buffer => Buffer.alloc(2 * count, Buffer.from([tag, 0]));
  const sendOf = (messages: object[]): Uint8Array => codecOf('SendMessageRequest').encode({ messages });
  const withKeys = (count: number): object => ({ systemProperties: { keys: new Array(count).fill('') } });
  const userProperties = Object.fromEntries(Array.from({ length: 200_001 }, (_, i) => [`p${i}`, '']));
  const cases: Array<[method: string, request: Uint8Array]> = [
    ['SendMessage', empties(0x0a, 200_001)],
    ['SendMessage', sendOf([withKeys(200_001)])],
    ['SendMessage', sendOf(new Array(21).fill(withKeys(10_000)))],
    ['SendMessage', sendOf([{ userProperties }])],
    ['AckMessage', empties(0x1a, 200_001)],
    ['QueryRoute', empties(0x0a, 2_100_000)],
    ['Telemetry', empties(0x0a, 2_100_000)],
  ];
  for (const [method, request] of cases) {
    const stream = client.open(method);
    stream.resume().end(framed(request));
    const [headers] = await once(stream, 'response');
    assert.equal(headers['grpc-status'], String(GrpcStatus.RESOURCE_EXHAUSTED), method);
  }
  assert.equal(await codeOf(client, 'SendMessage', message()), Code.OK);
});
