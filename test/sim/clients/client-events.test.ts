// What a client tells its program: events, readiness, and warnings of mistakes.

import assert from 'node:assert/strict';
import { until } from '../../../src/common/until.test.support.ts';
import {
  AdminClient,
  Producer,
  PullConsumer,
  type Readiness,
  SimpleConsumer,
  TransactionProducer,
} from '../../../src/entry/client.ts';
import { PATIENT, withClients } from '../../../src/testing/with-clients.test.support.ts';
import { test } from './simulated-process.ts';

const POLL = { everyMs: 5 };
const summary = ({ ready, problems }: Readiness): string => [ready, ...problems.map(({ code }) => code)].join(' ');

test('a consumer tells of its connections and queues, and survives a listener that throws', async (t) => {
  const { broker, consumer, started, warnings } = await withClients(t, {
    topics: { T: { readQueueNums: 4, writeQueueNums: 4 } },
  });
  const first = consumer({ handler() {} });
  const events = [] as string[];
  first.on('connected', ({ server }) => events.push(`connected ${server}`));
  first.on('disconnected', ({ server }) => events.push(`disconnected ${server}`));
  first.on('rebalanced', ({ topic, queues, added, removed }) =>
    events.push(`${topic} ${queues.length} +${added.length} -${removed.length}`),
  );
  const off = first.on('rebalanced', () => Promise.reject(new Error('a bug')));
  // @ts-expect-error A consumer has no such event.
  assert.throws(() => first.on('transactionFailed', () => {}), /the event is "transactionFailed"/);
  await started(first);
  off();
  await started(consumer({ handler() {} }));
  await until(() => events.length >= 4, POLL);
  assert.deepEqual(events, ['connected nameServer', 'connected broker', 'T 4 +4 -0', 'T 2 +0 -2']);
  assert.equal(warnings().filter((text) => text.includes('a bug')).length, 1);
  await broker.restart();
  await until(() => events.includes('disconnected broker'), POLL);
});

test('a handler that hangs and an ordered message that keeps failing are stalled', async (t) => {
  const { broker, consumer, started } = await withClients(t);
  await broker.publish('T', 'x');
  let release = (): void => {};
  const hanging = consumer({ stalledAfterMs: 20, handler: () => new Promise<void>((resolve) => (release = resolve)) });
  const failing = consumer({
    group: 'O',
    stalledAfterMs: 200,
    retryDelayMs: 3_600_000,
    orderlyHandler: () => Promise.reject('no'),
  });
  const reasons: string[] = [];
  for (const one of [hanging, failing]) {
    one.on('stalled', ({ reason, message }) => reasons.push(`${reason} ${message.text()}`));
    await started(one);
  }
  await until(() => reasons.length >= 2, POLL);
  assert.equal(summary(await hanging.readiness(PATIENT)), 'true stalled');
  release();
  await broker.waitUntilConsumed('G', PATIENT);
  assert.equal(summary(await hanging.readiness(PATIENT)), 'true');
  assert.deepEqual(reasons.sort(), ['failing x', 'running x']);
});

test('readiness follows the start, the topics, the group and the servers', async (t) => {
  const { broker, consumer, options, started } = await withClients(t, {
    groups: ['G'],
    config: { autoCreateSubscriptionGroup: false, autoCreateTopicEnable: false },
  });
  const producer = new Producer(options);
  assert.equal(summary(await producer.readiness()), 'false not-running');
  await started(producer);
  const admin = await started(new AdminClient({ namesrvAddr: options.namesrvAddr }));
  const simple = new SimpleConsumer(options);
  await simple.subscribe('later');
  await started(simple);
  const unknown = await started(consumer({ group: 'unknown', handler() {} }));
  const clients = [producer, admin, simple, unknown];
  const all = () => Promise.all(clients.map(async (client) => summary(await client.readiness(PATIENT))));
  assert.deepEqual(await all(), ['true', 'true', 'false no-route', 'false no-assignment']);

  const waiting = simple.readiness({ ...PATIENT, waitMs: 30_000 });
  await admin.createTopic('later');
  assert.equal(summary(await waiting), 'true');
  await broker.stop();
  for (const text of await all()) assert.match(text, /^false .*no-name-server/);
  await producer.close();
  assert.equal(summary(await producer.readiness({ waitMs: 3_600_000 })), 'false not-running');
});

test('a producer that has started without a name server says so', async (t) => {
  const { broker, options, started, warnings } = await withClients(t);
  await broker.stop();
  const producer = new Producer(options);
  producer.on('connected', () => assert.fail());
  await started(producer);
  await until(() => warnings().some((text) => text.startsWith('G has started, but no name server answers')), POLL);
});

test('a list of tags gets one warning, and a time in seconds is refused', async (t) => {
  const { options, started, warnings } = await withClients(t);
  const producer = await started(new Producer({ ...options, sendTimeoutMs: 30_000 }));
  const consumer = new PullConsumer(options);
  for (const round of [1, 2]) {
    await producer.send({ topic: 'T', body: 'x', tags: 'paid,shipped' });
    await assert.rejects(producer.send({ topic: 'T', body: 'x', deliverAt: 1_800_000_000 + round }), /not seconds/);
    await producer.send({ topic: 'T', body: 'x', tags: 'paid', deliverAt: 0 });
    await assert.rejects(
      producer.send({ topic: 'T', body: 'x', deliverAt: 1_800_000_000_000.5 }),
      /deliverAt takes ms/,
    );
    await consumer.subscribe('T', 'paid, shipped');
    await consumer.subscribe('U', 'paid || shipped');
  }
  assert.equal(warnings().length, 2);
  assert.match(warnings().join('\n'), /only one tag.*\n.*write "paid \|\| shipped"/);
});

test('members of a group with different topics are warned', async (t) => {
  const { consumer, started, warnings } = await withClients(t, { topics: ['T', 'U'] });
  const other = consumer({ handler() {} });
  other.subscribe('U');
  await started(consumer({ handler() {} }));
  await started(other);
  await until(() => warnings().some((text) => text.includes('different topics: only some read U')), POLL);
});

test('a transaction that throws rejects transact, and is an event', async (t) => {
  const { broker, options, started, warnings } = await withClients(t);
  const producer = await started(
    new TransactionProducer({ ...options, sendTimeoutMs: 30_000, check: async () => 'UNKNOW' }),
  );
  const error = new Error('no database');
  const failed = [] as unknown[];
  producer.on('transactionFailed', (event) => failed.push(event.error));
  const { status, state } = await producer.sendInTransaction({ topic: 'T', body: 'a' }, () => Promise.reject(error));
  assert.deepEqual([status, state], ['SEND_OK', 'UNKNOW']);
  assert.match(warnings()[0]!, /not published unless check commits it/);
  await assert.rejects(
    producer.transact({ topic: 'T', body: 'b' }, () => Promise.reject(error)),
    error,
  );
  assert.deepEqual(failed, [error, error]);
  await assert.rejects(
    producer.transact({ topic: 'T', body: 'c' }, () => 'ROLLBACK_MESSAGE'),
    /use sendInTransaction/,
  );
  assert.equal(await producer.transact({ topic: 'T', body: 'd' }, async () => 17), 17);
  const visible = await until(async () => (await broker.messages('T'))[0], POLL);
  assert.equal(visible.text(), 'd');
});
