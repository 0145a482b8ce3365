// Ordinary tests of applications, in which the test broker's clock, faults and elections meet the clients.

import assert from 'node:assert/strict';
import { TimerMessageService } from '../../../src/broker/produce/timer/timer-message-service.ts';
import { pause, systemClock } from '../../../src/common/index.ts';
import { until } from '../../../src/common/until.test.support.ts';
import { AdminClient, SimpleConsumer, Worker } from '../../../src/entry/client.ts';
import { startCluster } from '../../../src/entry/testing.ts';
import { withClients } from '../../../src/testing/with-clients.test.support.ts';
import { test } from './simulated-process.ts';

for (const cause of ['an advance', 'the recreation of its topic']) {
  test(`a handler is aborted at its next renewal after ${cause}`, async (t) => {
    const { broker, options, started } = await withClients(t);
    const signals: Array<{ aborted: boolean }> = [];
    const worker = new Worker({
      ...options,
      concurrency: 1,
      popInvisibleTime: 6000,
      async handler(_, { signal }) {
        if (signals.push(signal) === 1) await pause(systemClock, 20_000);
      },
    });
    worker.subscribe('T');
    await started(worker);
    await broker.publish('T', 'first');
    await until(() => signals.length === 1);
    if (cause === 'an advance') {
      await broker.advance('1m');
    } else {
      const admin = await started(new AdminClient({ namesrvAddr: options.namesrvAddr }));
      await admin.deleteTopic('T');
      await admin.createTopic('T', { readQueueNums: 1, writeQueueNums: 1 });
      await broker.publish('T', 'second');
    }
    await pause(systemClock, 4000);
    assert.deepEqual(
      signals.map(({ aborted }) => aborted),
      [true, false],
    );
  });
}

test('a topic that is deleted by the address of its broker is not created again on demand', async (t) => {
  const { broker, options, started } = await withClients(t);
  const admin = await started(new AdminClient({ namesrvAddr: options.namesrvAddr }));
  await admin.deleteTopic('T', { brokerAddr: broker.address });
  await admin.deleteTopic('missing', { brokerAddr: broker.address });
  // The broker registers all its topics meanwhile.
  await pause(systemClock, 61_000);
  assert.deepEqual(
    (await admin.topicList()).filter((topic) => topic === 'T' || topic === 'missing'),
    [],
  );
});

test('lag answers after a failed write', async (t) => {
  const { broker, options, started } = await withClients(t);
  const consumer = await started(new SimpleConsumer({ ...options, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' }));
  await consumer.subscribe('T');
  await broker.publish('T', 'popped');
  await consumer.receive();
  await pause(systemClock, 1000);
  broker.disk!.fail({ operation: 'write', path: /commitlog/, code: 'DISK_FULL' });
  await assert.rejects(broker.publish('T', 'refused'));
  assert.equal(broker.lag('G', 'T'), 1);
});

test('while a new master counts, only the lag of pops is unknown, and `messages` waits for it', async (t) => {
  await using cluster = await startCluster({ replicas: 3, topics: ['T'] });
  const options = { namesrvAddr: cluster.namesrvAddress, group: 'pops' };
  const consumer = new SimpleConsumer({ ...options, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' });
  await consumer.subscribe('T');
  await consumer.start();
  await cluster.publish('T', 'popped');
  await consumer.receive();
  await consumer.close();
  await pause(systemClock, 15_000);
  const { pending } = TimerMessageService.prototype;
  t.mock.method(
    TimerMessageService.prototype,
    'pending',
    async function* (this: TimerMessageService, topics: ReadonlySet<string>) {
      await pause(systemClock, 1000);
      yield* pending.call(this, topics);
    },
  );
  await cluster.kill('broker-a');
  await until(() => cluster.members.some(({ role, state }) => state === 'running' && role === 'master'));
  assert.equal(cluster.lag('other', 'T'), 1);
  assert.throws(() => cluster.lag('pops', 'T'), /still counting/);
  await cluster.messages('T');
  assert.equal(cluster.lag('pops', 'T'), 1);
});
