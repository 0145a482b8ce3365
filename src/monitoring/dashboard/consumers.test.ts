// The dashboard's routes for groups of simple consumers, over the remoting protocol and over gRPC.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimpleConsumer as GrpcConsumer, Producer as GrpcProducer } from 'rocketmq-client-nodejs';
import { SimpleConsumer } from '../../client/index.ts';
import { silentLogger } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import type { TestBroker } from '../../testing/index.ts';
import { world } from './dashboard.test.support.ts';

const topic = 'orders';
const group = 'billing';
const name = group;
const INVISIBLE_MS = 1_800_000;
const POLL = { everyMs: 10 };
const GRPC = { namespace: '', requestTimeout: 30_000, logger: { debug() {}, info() {}, warn() {}, error() {} } };

interface Consumer {
  receive(): Promise<Array<{ body: string; ack(): Promise<unknown> }>>;
  close(): Promise<unknown>;
}

const CONSUMERS: Record<string, (mq: TestBroker) => Promise<Consumer>> = {
  async remoting({ namesrvAddress: namesrvAddr }) {
    const times = { awaitDurationMs: 1000, invisibleDurationMs: INVISIBLE_MS };
    const consumer = new SimpleConsumer({ namesrvAddr, group, logger: silentLogger, ...times });
    await consumer.subscribe(topic);
    await consumer.start();
    return {
      receive: async () =>
        (await consumer.receive()).map((one) => ({ body: one.text(), ack: () => consumer.ack(one) })),
      close: () => consumer.close(),
    };
  },
  async gRPC({ grpcAddress: endpoints }) {
    const subscriptions = new Map([[topic, '*']]);
    const consumer = new GrpcConsumer({ ...GRPC, endpoints, consumerGroup: group, subscriptions, awaitDuration: 5000 });
    await consumer.startup();
    return {
      receive: async () =>
        (await consumer.receive(16, INVISIBLE_MS)).map((one) => ({
          body: `${one.body}`,
          ack: () => consumer.ack(one),
        })),
      close: () => consumer.shutdown(),
    };
  },
};

for (const [protocol, open] of Object.entries(CONSUMERS)) {
  test(`an operator sees and changes the work of a simple consumer over ${protocol}`, async (t) => {
    let consumer: Consumer | undefined;
    t.after(() => consumer?.close());
    const { api, mq } = await world(t, { topics: { orders: { readQueueNums: 1, writeQueueNums: 1 } } });
    await api.logIn();
    consumer = await open(mq);
    const receive = async (count: number): ReturnType<Consumer['receive']> => {
      const got: Awaited<ReturnType<Consumer['receive']>> = [];
      await until(async () => got.push(...(await consumer!.receive())) >= count, POLL);
      return got;
    };
    const bodies = async (count: number) => (await receive(count)).map(({ body }) => body);
    const act = async (request: object) => {
      const { expected } = await api.post('changeJobs', { group, ...request });
      return (await api.post('changeJobs', { group, ...request, expected, apply: true })).changed;
    };
    for (const body of ['done', 'again', 'poison', 'junk']) await api.post('send', { topic, body, keys: body });
    await (await receive(4))[0]!.ack();

    const detail = await api.get('group', { name });
    assert.deepEqual([detail.group.lag, detail.running, detail.topics[0]], [3, 3, topic]);
    await until(async () => (await api.get('group', { name })).clients.length === 1, POLL);
    assert.deepEqual((await api.get('topic', { name: topic })).groups, [{ name, lag: 3 }]);
    assert.deepEqual(
      (await api.get('groups')).rows.map((row) => [row.name, row.lag, row.clients]),
      [[name, 3, 1]],
    );
    assert.equal((await api.get('overview')).lag, 3);
    const { held, jobs } = (await api.get('jobs', { name })).list!;
    assert.deepEqual([held, jobs.map(({ key }) => key).sort()], [3, ['again', 'junk', 'poison']]);
    const stateAt = async (offset: number) =>
      (await api.get('message', { topic, queue: 0, offset })).trace.messages[0]!.groups[0]!.state;
    assert.deepEqual([await stateAt(0), await stateAt(1)], ['passed', 'in-flight']);

    assert.equal(await act({ action: 'drop' }), 0);
    assert.equal(await act({ action: 'drop', key: 'junk', withHeld: true }), 1);
    assert.equal(await act({ action: 'dead-letter', key: 'poison', withHeld: true }), 1);
    assert.equal(await act({ action: 'retry', key: 'again', withHeld: true }), 1);
    assert.deepEqual(await bodies(1), ['again']);
    const { brokers, rows } = await api.get('deadLetters', { name, filter: 'poison' });
    assert.deepEqual(
      rows.map(({ origin }) => origin),
      [topic],
    );
    assert.equal(await act({ action: 'retry', state: 'dead', brokers, msgId: rows[0]!.offsetId }), 1);
    assert.deepEqual(await bodies(1), ['poison']);

    const rewind = { group, topic, queue: 0, offset: 3 };
    const { expected, repeated } = await api.post('reset', rewind);
    await api.post('reset', { ...rewind, expected, apply: true });
    assert.deepEqual([repeated, await bodies(1)], [1, ['junk']]);
  });
}

test('the timed message of a gRPC producer is listed, found and cancelled', async (t) => {
  let producer: GrpcProducer | undefined;
  t.after(() => producer?.shutdown());
  const { api, mq } = await world(t, { topics: { orders: { attributes: { 'message.type': 'DELAY' } } } });
  await api.logIn();
  producer = new GrpcProducer({ ...GRPC, endpoints: mq.grpcAddress, topic });
  await producer.startup();
  const { messageId } = await producer.send({ topic, body: Buffer.from('later'), keys: ['k'], delay: 600_000 });
  const { id, place } = (await api.get('waiting')).timed.rows[0]!;
  const fates = async (query: object) => (await api.get('messages', { topic, ...query })).rows.map(({ fate }) => fate);
  assert.deepEqual([id, await fates({ by: 'id', id })], [messageId, [{ topic, state: 'scheduled' }]]);
  await api.post('cancel', place);
  assert.deepEqual(await fates({ by: 'key', key: 'k' }), [{ topic, state: 'recalled' }]);
});
