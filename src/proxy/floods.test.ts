// Clients that ask for too much, or take too little: others do not notice, and memory stays small.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { systemClock } from '../common/index.ts';
import { outcomeOf, RawClient } from './grpc-client.test.support.ts';
import { codecOf } from './protocol/codec.ts';
import { Code } from './protocol/codes.ts';
import type { ReceiveMessageResponse, SendMessageResponse } from './protocol/responses.test.support.ts';
import { openProxiedBroker } from './proxied-broker.test.support.ts';
import { framed } from './transport/message-reader.ts';

const topic = { name: 'topic' };
const receive = {
  group: { name: 'group' },
  messageQueue: { topic, id: -1, broker: { name: 'broker-a' } },
  batchSize: 1,
  invisibleDuration: { seconds: 30 },
  longPollingTimeout: { seconds: 20 },
};

function sendOf(body: Uint8Array): object {
  return {
    messages: [{ topic, systemProperties: { messageId: 'id', messageType: 1, bodyEncoding: 1, bornHost: '' }, body }],
  };
}

test('a thousand receives wait, and each message wakes one of them', async (t) => {
  const world = await openProxiedBroker(t);
  await world.createTopic('topic');
  const waiting = new RawClient(world.endpoints, 'waiting');
  const sender = new RawClient(world.endpoints, 'sender');
  world.clients.push(waiting, sender);
  const bytes = framed(codecOf('ReceiveMessageRequest').encode(receive));
  const answers: Array<Promise<{ messages: ReceiveMessageResponse[] }>> = [];
  for (let i = 0; i < 1000; i++) {
    const stream = waiting.open('ReceiveMessage');
    answers.push(outcomeOf(stream, 'ReceiveMessage'));
    stream.end(bytes);
  }
  const { messages } = await sender.call<SendMessageResponse>('SendMessage', sendOf(Buffer.from('x')));
  assert.equal(messages[0]!.status.code, Code.OK);
  const first = await Promise.race(answers);
  assert.equal(Buffer.from(first.messages[1]!.message!.body).toString(), 'x');
});

test('a flood of cancelled calls ends its own connection', async (t) => {
  const world = await openProxiedBroker(t);
  await world.createTopic('topic');
  const flood = new RawClient(world.endpoints, 'flood');
  const other = new RawClient(world.endpoints, 'other');
  world.clients.push(flood, other);
  const closed = new Promise<void>((resolve) => flood.session.once('close', resolve));
  const bytes = framed(codecOf('ReceiveMessageRequest').encode(receive));
  // The allowance grows with time, so on a busy machine the flood could be too slow to exceed it.
  const start = systemClock.monotonic();
  const frozen = t.mock.method(systemClock, 'monotonic', () => start);
  for (let i = 0; i < 5000 && !flood.session.destroyed && !flood.session.closed; i++) {
    const stream = flood.open('ReceiveMessage');
    stream.write(bytes, () => stream.close(8));
    if (i % 100 === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  await closed;
  frozen.mock.restore();
  const { messages } = await other.call<SendMessageResponse>('SendMessage', sendOf(Buffer.from('x')));
  assert.equal(messages[0]!.status.code, Code.OK);
});

test('what is no HTTP/2 is hung up on', async (t) => {
  const world = await openProxiedBroker(t);
  for (const bytes of [
    Buffer.from('GET / HTTP/1.1\r\n\r\n'),
    Buffer.alloc(100),
    Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\xff\xff\xff\x00\x00'),
  ]) {
    const socket = connect(world.proxy.port, '127.0.0.1');
    socket.on('error', () => {});
    socket.resume();
    socket.write(Buffer.concat([bytes, Buffer.alloc(100, 0xff)]));
    await once(socket, 'close');
  }
});

test('who takes no messages is given no more of them', async (t) => {
  const world = await openProxiedBroker(t);
  await world.createTopic('topic');
  const other = new RawClient(world.endpoints, 'other');
  const lazy = new RawClient(world.endpoints, 'lazy', { window: 1000 });
  world.clients.push(other, lazy);
  const count = 24;
  for (let i = 0; i < count; i++) await other.call('SendMessage', sendOf(Buffer.alloc(2_000_000)));
  const bytes = framed(codecOf('ReceiveMessageRequest').encode(receive));
  for (let i = 0; i < count; i++) lazy.open('ReceiveMessage').end(bytes);
  let received = 0;
  while (received < count / 2) {
    const { messages } = await other.call<ReceiveMessageResponse>('ReceiveMessage', receive);
    received += messages.filter(({ message }) => message).length;
  }
});
