import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { pause, systemClock } from '../../../src/common/index.ts';
import { until } from '../../../src/common/until.test.support.ts';
import { type ReceivedMessage, Worker } from '../../../src/entry/client.ts';
import { withClients } from '../../../src/testing/with-clients.test.support.ts';
import { test } from './simulated-process.ts';

const LEASE_MS = 6000;

for (const order of [undefined, 'key'] as const) {
  test(`with the order ${order}, a job that ends during a renewal is acknowledged with its new handle`, async (t) => {
    const { broker, options, started, warnings } = await withClients(t);
    // The jobs end before, during and after the first renewal.
    const durations = Array.from({ length: 12 }, (_, i) => 1500 + 200 * i);
    for (const ms of durations) await broker.publish('T', { body: `${ms}`, shardingKey: `${ms}` });
    const done: number[] = [];
    const worker = new Worker({
      ...options,
      order,
      popInvisibleTime: LEASE_MS,
      async handler(message) {
        broker.faults.slow = 400;
        await pause(systemClock, Number(message.text()));
        done.push(Number(message.text()));
      },
    });
    worker.subscribe('T');
    await started(worker);
    await until(() => done.length === durations.length);
    await pause(systemClock, 5 * LEASE_MS);
    assert.deepEqual([done, warnings()], [durations, []]);
  });
}

/** Starts a Worker with one slot. After many quick jobs it has prefetched "waiting" behind one that runs until `finish`. */
async function withPrefetched(t: TestContext) {
  const clients = await withClients(t);
  const begun: string[] = [];
  let isFinished = false;
  const start = (name: string): Promise<Worker> => {
    const handler = async (message: ReceivedMessage): Promise<void> => {
      if (message.text() !== 'quick') begun.push(`${name} ${message.text()} ${message.reconsumeTimes}`);
      if (message.text() === 'long') await until(() => isFinished);
    };
    const worker = new Worker({ ...clients.options, concurrency: 1, instanceName: name, handler });
    worker.subscribe('T');
    return clients.started(worker);
  };
  for (const body of [...Array(40).fill('quick'), 'long', 'waiting']) await clients.broker.publish('T', { body });
  await start('first');
  await until(() => begun.length > 0);
  return { ...clients, begun, start, finish: () => (isFinished = true) };
}

test('a prefetched job that finds no slot goes to another Worker, and is no attempt', async (t) => {
  const { begun, finish, options, start } = await withPrefetched(t);
  await start('second');
  await until(() => begun.length === 2);
  finish();
  assert.deepEqual(begun, ['first long 0', 'second waiting 0']);
  assert.deepEqual([...options.logger.texts('warn'), ...options.logger.texts('error')], []);
});
