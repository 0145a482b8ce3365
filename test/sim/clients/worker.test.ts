// A message belongs to its running handler: across deployments, pauses, restarts and time limits.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { Leases } from '../../../src/client/fetch/leases.ts';
import { PopProtocol } from '../../../src/client/fetch/pop-protocol.ts';
import { pause, systemClock } from '../../../src/common/index.ts';
import { until } from '../../../src/common/until.test.support.ts';
import {
  Producer,
  type ReceivedMessage,
  RetryLaterError,
  SimpleConsumer,
  silentLogger,
  UnrecoverableError,
  Worker,
  type WorkerOptions,
} from '../../../src/entry/client.ts';
import { type StartBrokerOptions, startCluster } from '../../../src/testing/index.ts';
import { PATIENT, withClients } from '../../../src/testing/with-clients.test.support.ts';
import { test } from './simulated-process.ts';

const POLL = { everyMs: 5 };

/** A job whose text begins with "long" runs until `finish` is called. */
async function jobs(t: TestContext, more?: StartBrokerOptions) {
  let finish = (): void => {};
  const finished = new Promise<void>((resolve) => (finish = resolve));
  t.after(() => finish());
  const clients = await withClients(t, more);
  const begun: ReceivedMessage[] = [];
  const handler = async (message: ReceivedMessage): Promise<void> => {
    begun.push(message);
    if (message.text().startsWith('long')) await finished;
  };
  return {
    ...clients,
    begun,
    handler,
    finish,
    texts: () => begun.map((message) => message.text()),
    count: (count: number) => until(() => begun.length >= count, POLL),
    async add(...bodies: string[]) {
      for (const body of bodies) await clients.broker.publish('T', { body, shardingKey: body.at(-1)! });
    },
    worker(own: Partial<WorkerOptions> = {}) {
      const worker = new Worker({ ...clients.options, handler, ...own });
      worker.subscribe('T');
      return clients.started(worker);
    },
  };
}

test('a new group gets the jobs that wait, and a closing Worker leaves all but its running one to the next', async (t) => {
  const w = await jobs(t);
  await w.add('long', 'b', 'c');
  const first = await w.worker({ concurrency: 1 });
  await w.count(1);
  const closing = first.close();
  await w.worker();
  await w.count(3);
  w.finish();
  await closing;
  await w.broker.waitUntilConsumed('G', PATIENT);
  assert.deepEqual(w.texts().sort(), ['b', 'c', 'long']);
  assert.deepEqual(w.warnings(), []);
});

for (const order of [undefined, 'key', 'queue'] as const) {
  test(`with the order ${order}, a job outlasts its lease and a restart of the broker`, async (t) => {
    const w = await jobs(t);
    await w.add('long');
    await w.worker({ order, popInvisibleTime: 5000 });
    await w.worker({ order });
    await w.count(1);
    const firstExpiry = w.begun[0]!.visibleAt!;
    await w.broker.restart();
    await until(() => w.begun[0]!.visibleAt! > firstExpiry + 5000, POLL);
    w.finish();
    await w.broker.waitUntilConsumed('G', PATIENT);
    assert.deepEqual(w.texts(), ['long']);
  });

  test(`with the order ${order}, what reaches a paused Worker goes to another, and is no attempt`, async (t) => {
    const w = await jobs(t);
    const paused = await w.worker({ order, handler: () => assert.fail('a handler began during the pause') });
    await paused.readiness(PATIENT);
    paused.pause();
    await w.add('a');
    await w.worker({ order });
    await w.count(1);
    assert.equal(w.begun[0]!.reconsumeTimes, 0);
  });

  test(`with the order ${order}, attempts, delay and error outlast the Worker`, async (t) => {
    const w = await jobs(t);
    await w.add('a');
    const failing = (error: Error) => async (message: ReceivedMessage) => {
      await w.handler(message);
      throw error;
    };
    const first = await w.worker({ order, handler: failing(new RetryLaterError(600_000, 'HTTP 429')) });
    await w.count(1);
    await first.close();
    await w.worker({ order, handler: failing(new UnrecoverableError('blocked')) });
    await w.broker.advance('9m');
    assert.equal(w.begun.length, 1);
    await w.broker.advance('2m');
    await w.count(2);
    assert.deepEqual([w.begun[1]!.reconsumeTimes, w.begun[1]!.lastError], [1, 'RetryLaterError: HTTP 429']);
    const dead = await until(async () => (await w.broker.messages('%DLQ%G'))[0], POLL);
    assert.equal(dead.lastError, 'UnrecoverableError: blocked');
  });
}

for (const order of [undefined, 'key'] as const) {
  test(`with the order ${order}, jobs of two brokers run once through a failover`, async (t) => {
    const cluster = await startCluster({
      brokers: 2,
      replicas: 3,
      topics: { T: { readQueueNums: 1, writeQueueNums: 1 } },
    });
    const begun: ReceivedMessage[] = [];
    let isOver = false;
    const handler = async (message: ReceivedMessage): Promise<void> => {
      begun.push(message);
      await until(() => isOver, POLL);
    };
    const options = { namesrvAddr: cluster.namesrvAddress, group: 'G', logger: silentLogger };
    const worker = new Worker({ ...options, order, handler, popInvisibleTime: 6000, closeTimeoutMs: 1000 });
    t.after(() => worker.close().then(() => cluster.stop()));
    for (const key of ['0', '1']) await cluster.publish('T', { body: key, shardingKey: key });
    worker.subscribe('T');
    await worker.start();
    await until(() => begun.length === 2, POLL);
    const firstExpiry = begun[1]!.visibleAt!;
    // A failover may repeat the pops of its last second.
    await until(() => begun[1]!.visibleAt! > firstExpiry, POLL);
    await cluster.failover();
    await until(() => begun.length > 2 || begun.every(({ visibleAt }) => visibleAt! > firstExpiry + 7000), POLL);
    isOver = true;
    await cluster.waitUntilConsumed('G', PATIENT);
    assert.deepEqual(begun.map(({ queue }) => queue.brokerName).sort(), ['broker-a', 'broker-b']);
  });
}

test('a time limit aborts the signal and frees the slot, but no successor starts beside the handler', async (t) => {
  const w = await jobs(t);
  await w.add('long x', 'second x', 'other y');
  const signals: AbortSignal[] = [];
  await w.worker({
    order: 'key',
    concurrency: 1,
    consumeTimeoutMinutes: 0.002,
    maxReconsumeTimes: 0,
    handler(message, { signal }) {
      signals.push(signal);
      return w.handler(message);
    },
  });
  await w.count(2);
  await w.add('later z');
  await w.count(3);
  assert.deepEqual(w.texts(), ['long x', 'other y', 'later z']);
  assert.equal(signals[0]!.reason.name, 'TimeoutError');
  w.finish();
  await w.count(4);
  assert.match((await w.broker.messages('%DLQ%G'))[0]!.lastError!, /did not return within 120 ms/);
});

test('a close that stops waiting aborts the signal, and the interrupted job is not a failed one', async (t) => {
  const w = await jobs(t);
  await w.add('a');
  const first = await w.worker({
    closeTimeoutMs: 0,
    maxReconsumeTimes: 0,
    async handler(message, { signal }) {
      await w.handler(message);
      await new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
    },
  });
  await w.count(1);
  await first.close();
  await w.worker();
  await w.count(2);
  assert.equal(w.begun[1]!.reconsumeTimes, 0);
});

test('a handler may await the close of its own Worker', async (t) => {
  const w = await jobs(t);
  const worker: Worker = await w.worker({
    async handler(message) {
      await worker.close();
      await w.handler(message);
    },
  });
  await w.add('a');
  await w.broker.waitUntilConsumed('G', PATIENT);
  assert.deepEqual(w.texts(), ['a']);
});

for (const kind of ['handler', 'orderlyHandler'] as const) {
  test(`a pulling ${kind} hands over its idle queues while it closes, and keeps the busy one`, async (t) => {
    const w = await jobs(t, { topics: { T: { readQueueNums: 2, writeQueueNums: 2 } } });
    const first = await w.started(w.consumer({ [kind]: w.handler, closeTimeoutMs: 600_000 }));
    await w.add('long 0');
    await w.count(1);
    const closing = first.close();
    const second = await w.started(w.consumer({ [kind]: w.handler, instanceName: 'z' }));
    await w.add('next 0', 'other 1');
    await w.count(2);
    await until(() => first.instance.consumer('G') === undefined, POLL);
    await second.instance.rebalanceNow();
    assert.deepEqual(w.texts(), ['long 0', 'other 1']);
    w.finish();
    await closing;
    await w.count(3);
    assert.deepEqual(w.texts(), ['long 0', 'other 1', 'next 0']);
  });

  test(`a paused ${kind} starts none of the messages that it has pulled`, async (t) => {
    const w = await jobs(t);
    await w.add('long', 'b');
    const consumer = await w.started(w.consumer({ [kind]: w.handler, concurrency: 1 }));
    await w.count(1);
    consumer.pause();
    w.finish();
    await until(() => w.broker.committedOffset('G', 'T') >= 1, POLL);
    assert.deepEqual(w.texts(), ['long']);
    consumer.resume();
    await w.count(2);
  });
}

for (const closeTimeoutMs of [0, 60_000]) {
  test(`a loop's body acknowledges beside a close that waits ${closeTimeoutMs} ms, and the rest is given back`, async (t) => {
    const w = await jobs(t);
    await w.add('long', 'b');
    const consumer = new SimpleConsumer({
      ...w.options,
      closeTimeoutMs,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    });
    await consumer.subscribe('T');
    await w.started(consumer);
    const loop = (async () => {
      for await (const message of consumer.messages({ maxMessages: 2, invisibleDurationMs: 600_000 })) {
        await w.handler(message);
        await consumer.ack(message);
      }
    })();
    await w.count(1);
    const closing = consumer.close();
    await w.worker();
    await w.count(2);
    w.finish();
    await Promise.all([loop, closing]);
    await w.broker.waitUntilConsumed('G', PATIENT);
    assert.deepEqual(w.texts(), ['long', 'b']);
  });
}

test('sends with a sendTimeoutMs wait for a broker that is down, and keep their order', async (t) => {
  const cluster = await startCluster({ replicas: 1, topics: ['T'] });
  const options = { namesrvAddr: cluster.namesrvAddress, group: 'P', logger: silentLogger };
  const patient = new Producer({ ...options, sendTimeoutMs: 60_000 });
  const hasty = new Producer(options);
  t.after(() => Promise.all([patient.close(), hasty.close(), cluster.stop()]));
  await Promise.all([patient.start(), hasty.start()]);
  const send = (producer: Producer, body: string) => producer.send({ topic: 'T', body, shardingKey: 'k' });
  await Promise.all([patient.publishQueues('T'), hasty.publishQueues('T')]);
  const member = await cluster.kill(cluster.master());
  const sends = [send(patient, '1'), send(patient, '2')];
  await assert.rejects(send(hasty, 'never'));
  await cluster.restart(member);
  await Promise.all([...sends, send(patient, '3')]);
  assert.deepEqual(
    (await cluster.messages('T')).map((message) => message.text()),
    ['1', '2', '3'],
  );
});

test('no ordered send fails or is stored twice when the broker restarts under load', async (t) => {
  const w = await jobs(t);
  const producer = await w.started(new Producer({ ...w.options, sendTimeoutMs: 60_000 }));
  let sent = 0;
  let isOver = false;
  const senders = Promise.all(
    ['a', 'b', 'c'].map(async (shardingKey) => {
      while (!isOver) await producer.send({ topic: 'T', body: String(sent++), shardingKey });
    }),
  );
  for (let round = 0; round < 3; round++) {
    const before = sent;
    await Promise.race([senders, until(() => sent > before + 10, POLL).then(() => w.broker.restart())]);
  }
  isOver = true;
  await senders;
  assert.equal((await w.broker.messages('T')).length, sent);
});

test('last attempts after a crash do not run side by side, and waiting costs them nothing', async (t) => {
  const w = await jobs(t);
  await w.add('a', 'b', 'c');
  const crashed = new SimpleConsumer({ ...w.options, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' });
  await crashed.subscribe('T');
  assert.equal((await (await w.started(crashed)).receive()).length, 3);
  await crashed.close();
  await w.broker.advance('2m');
  const events: string[] = [];
  await w.worker({
    maxReconsumeTimes: 1,
    async handler({ reconsumeTimes }) {
      events.push(`begin ${reconsumeTimes}`);
      await w.broker.messages('T');
      events.push('end');
    },
  });
  await until(() => events.length === 6, POLL);
  assert.deepEqual(events, Array(3).fill(['begin 1', 'end']).flat());
});

test("the test broker's clock waits for a short handler", async (t) => {
  const w = await jobs(t);
  await w.add('a');
  await w.worker({ handler: (message) => w.handler(message).then(() => pause(systemClock, 100)) });
  await w.count(1);
  await w.broker.advance('5m');
  assert.deepEqual(w.texts(), ['a']);
});

test('without an order, jobs of one key run side by side', async (t) => {
  const w = await jobs(t);
  await w.add('long 1a', 'long 2a');
  await w.worker();
  await w.count(2);
  assert.deepEqual(w.texts(), ['long 1a', 'long 2a']);
});

test('a job that succeeds just after its retry has arrived does not run again', async (t) => {
  const w = await jobs(t);
  t.mock.method(PopProtocol.prototype, 'renew', async () => true);
  const { mock } = t.mock.method(Leases.prototype, 'hold');
  await w.add('long');
  await w.worker({ popInvisibleTime: 5000 });
  await until(() => mock.calls.some((call) => call.arguments[0][0]?.reconsumeTimes === 1), POLL);
  w.finish();
  await w.broker.waitUntilConsumed('G', PATIENT);
  assert.deepEqual(w.texts(), ['long']);
});

test('handlers that compute before they wait all start, and none of their jobs is given back', async (t) => {
  const w = await jobs(t);
  const { mock } = t.mock.method(Leases.prototype, 'giveBackUnstarted');
  const clock = { ...systemClock, monotonic: () => systemClock.monotonic() + 50 * w.begun.length };
  await w.add('long 1a', 'long 2a', 'long 3a');
  await w.worker({ clock });
  await w.count(3);
  assert.equal(mock.callCount(), 0);
});
