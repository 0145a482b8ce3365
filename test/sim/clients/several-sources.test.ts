// A SimpleConsumer with several topics takes a message only for an open call, and still gets it at once.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { PopProtocol, type PopRequest } from '../../../src/client/fetch/pop-protocol.ts';
import { GantryError, pause, systemClock, within } from '../../../src/common/index.ts';
import { type ReceivedMessage, SimpleConsumer } from '../../../src/entry/client.ts';
import { withClients } from '../../../src/testing/with-clients.test.support.ts';
import { test } from './simulated-process.ts';

const ONE_QUEUE = { readQueueNums: 1, writeQueueNums: 1 };
const TOPICS = { A: ONE_QUEUE, B: ONE_QUEUE, C: ONE_QUEUE };

const texts = (messages: readonly ReceivedMessage[]): string[] => messages.map((message) => message.text());
const soon = (received: Promise<ReceivedMessage[]>) => within(systemClock, 300, received.then(texts), ['too late']);

async function setUp(t: TestContext) {
  const { broker, options, started } = await withClients(t, { topics: TOPICS });
  const member = async (fifo = false): Promise<SimpleConsumer> => {
    const consumer = await started(new SimpleConsumer({ ...options, fifo }));
    for (const topic of Object.keys(TOPICS)) await consumer.subscribe(topic);
    assert.deepEqual(await consumer.receive({ awaitDurationMs: 0 }), []);
    return consumer;
  };
  return { broker, member, givenBack: t.mock.method(PopProtocol.prototype, 'giveBack').mock };
}

for (const fifo of [false, true]) {
  test(`with fifo ${fifo}, what arrives beside an answer or after it is left to other members`, async (t) => {
    const { broker, givenBack, member } = await setUp(t);
    const busy = await member(fifo);
    const other = await member(fifo);
    const received = busy.receive();
    await pause(systemClock, 500);
    await Promise.all(['A', 'B'].map((topic) => broker.publish(topic, topic)));
    const all = await soon(received);
    await broker.publish('C', 'C');
    await pause(systemClock, 500);
    for (const _ of [1, 2]) all.push(...texts(await other.receive({ awaitDurationMs: 0 })));
    assert.deepEqual(all.sort(), ['A', 'B', 'C']);
    assert.equal(givenBack.callCount(), 0);
  });
}

test('a member that has aborted its call does not delay one that waits', async (t) => {
  const { broker, member } = await setUp(t);
  const waiting = (await member()).receive();
  await pause(systemClock, 200);
  const controller = new AbortController();
  const aborted = (await member()).receive({ signal: controller.signal });
  await pause(systemClock, 200);
  controller.abort();
  await assert.rejects(aborted);
  await broker.publish('B', 'b');
  assert.deepEqual(await soon(waiting), ['b']);
});

test('concurrent calls of different sizes take no surplus', async (t) => {
  const { broker, givenBack, member } = await setUp(t);
  const consumer = await member();
  for (const topic of 'AAABBBCCC') await broker.publish(topic, topic);
  await Promise.all([consumer.receive(32), consumer.receive(1)]);
  await pause(systemClock, 3000);
  assert.equal(givenBack.callCount(), 0);
});

test('a slow broker is not taken for a silent one', async (t) => {
  const { broker, givenBack, member } = await setUp(t);
  const consumer = await member();
  broker.faults.slow = 800;
  await consumer.receive({ awaitDurationMs: 0 });
  for (const topic of 'ABC') await broker.publish(topic, topic);
  assert.equal((await consumer.receive()).length, 1);
  await pause(systemClock, 3000);
  assert.equal(givenBack.callCount(), 0);
});

test('sources that have stayed silent hold up no other again', async (t) => {
  const { broker, member } = await setUp(t);
  const consumer = await member();
  const { pop } = PopProtocol.prototype;
  t.mock.method(PopProtocol.prototype, 'pop', async function (this: PopProtocol, request: PopRequest) {
    if (request.queue.topic === 'A') return await pop.call(this, request);
    await pause(systemClock, 3000);
    throw new GantryError('REMOTING_CONNECT', 'no answer');
  });
  await consumer.receive({ awaitDurationMs: 0 });
  for (const _ of [1, 2]) {
    await broker.publish('A', 'a');
    assert.deepEqual(await soon(consumer.receive()), ['a']);
  }
});

test('the idle topics of a stalled broker are not waited for one after the other', async (t) => {
  const { broker, member } = await setUp(t);
  const consumer = await member();
  const { mock } = t.mock.method(PopProtocol.prototype, 'pop');
  broker.faults.slow = 5000;
  const received = consumer.receive({ awaitDurationMs: 0 });
  await pause(systemClock, 600);
  assert.equal(mock.callCount(), 3);
  broker.faults.slow = 0;
  assert.deepEqual(await received, []);
});

test('announcements of messages that no pop finds cause no busy loop', async (t) => {
  const consumer = await (await setUp(t)).member();
  const { mock } = t.mock.method(PopProtocol.prototype, 'notification', async () => 'found' as const);
  assert.deepEqual(await consumer.receive({ awaitDurationMs: 1000 }), []);
  assert.ok(mock.callCount() > 3 && mock.callCount() < 70, `${mock.callCount()} notifications`);
});

test('on a slow link, a message does not wait behind the pops of idle topics', async (t) => {
  const topics = Array.from({ length: 30 }, (_, at) => `T${at}`);
  const { broker, options, started } = await withClients(t, { topics });
  const consumer = await started(new SimpleConsumer(options));
  for (const topic of topics) await consumer.subscribe(topic);
  broker.faults.slow = 100;
  for (let round = 0; round < 12; round++) {
    const received = consumer.receive();
    await pause(systemClock, 4000);
    await broker.publish(topics[(13 * round) % topics.length]!, 'x');
    assert.deepEqual(await within(systemClock, 500, received.then(texts), [`late in round ${round}`]), ['x']);
  }
});
