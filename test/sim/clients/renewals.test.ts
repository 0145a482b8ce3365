import assert from 'node:assert/strict';
import { pause, systemClock } from '../../../src/common/index.ts';
import { until } from '../../../src/common/until.test.support.ts';
import { Worker } from '../../../src/entry/client.ts';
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
