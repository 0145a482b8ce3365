import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { metrics } from '@opentelemetry/api';
import { MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics';
import { silentLogger } from 'gantry/client';
import { startBroker } from 'gantry/testing';
import { until } from '../../src/common/until.test.support.ts';
import { Database } from './database.ts';
import { type Bank, GROUP, OrderService } from './service.ts';

const POLL = { everyMs: 5 };

async function start(t: TestContext, bank: Bank) {
  const broker = await startBroker({ topics: ['orders'] });
  const database = new Database();
  const errors = [] as string[];
  const logger = { ...silentLogger, error: (text: string) => void errors.push(text) };
  const service = new OrderService({ namesrvAddr: broker.namesrvAddress, database, bank, logger });
  const url = `http://127.0.0.1:${await service.start(0)}`;
  t.after(() => service.close().then(() => broker.stop()));
  const status = async (path: string, order?: object): Promise<number> => {
    const response = await fetch(url + path, order && { method: 'POST', body: JSON.stringify(order) });
    await response.text();
    return response.status;
  };
  /** Waits until the billing has brought an order into a state. */
  const fate = (id: string, state: string, retry = 0) =>
    until(async () => {
      const group = (await broker.traceMessage(`order-${id}`)).messages[0]?.groups[0];
      return group?.state === state && group.retry === retry && group;
    }, POLL);
  return { broker, database, errors, status, fate };
}

test('an order is billed once, and a wrong or repeated one is never published', async (t) => {
  const charged: string[] = [];
  const { broker, status, fate } = await start(t, async ({ id }) => {
    charged.push(id);
    return 'paid';
  });
  assert.equal(await status('/orders', { id: '17', cents: 2500 }), 201);
  await fate('17', 'passed');
  assert.equal(await status('/orders', { id: '17', cents: 2500 }), 409);
  assert.equal(await status('/orders', { id: '18', cents: -1 }), 400);
  await broker.advance('1m');
  await until(async () => (await broker.traceMessage('order-17')).messages[1]?.state === 'rolled-back', POLL);
  assert.deepEqual([charged, (await broker.messages('orders')).length], [['17'], 1]);
});

test('an order whose save succeeds but reports a failure is billed after the check', async (t) => {
  const { broker, database, status, fate } = await start(t, async () => 'paid');
  const save = database.save.bind(database);
  database.save = (order, msgId) => save(order, msgId).then(() => Promise.reject(new Error('connection lost')));
  assert.equal(await status('/orders', { id: '17', cents: 2500 }), 503);
  await broker.advance('1m');
  await fate('17', 'passed');
  assert.equal(await database.isPaid('17'), true);
});

test('a busy bank is asked again when it says', async (t) => {
  let calls = 0;
  const { broker, status, fate } = await start(t, async () => (++calls === 1 ? { retryAfterMs: 90_000 } : 'paid'));
  await status('/orders', { id: '17', cents: 2500 });
  assert.match((await fate('17', 'retrying', 1)).lastError!, /the bank limits our rate/);
  await broker.advance('91s');
  await fate('17', 'passed', 1);
});

test('a declined card and a foreign body become dead letters at once, with their reasons', async (t) => {
  const { broker, errors, status, fate } = await start(t, async () => 'declined');
  await status('/orders', { id: '17', cents: 2500 });
  await broker.publish('orders', { json: { id: '18' }, tags: 'placed', keys: 'order-18' });
  assert.match((await fate('17', 'dead-letter')).lastError!, /the card is declined/);
  assert.match((await fate('18', 'dead-letter')).lastError!, /cents: must be a positive whole number/);
  assert.equal(errors.filter((text) => text.includes('needs a person')).length, 2);
});

test('the service is ready only while its broker answers', async (t) => {
  const { broker, status } = await start(t, async () => 'paid');
  await until(async () => (await status('/ready')) === 200, POLL);
  await broker.stop();
  assert.equal(await status('/ready'), 503);
});

test("the program's OpenTelemetry gets the service's metrics", async (t) => {
  const reader = new (class extends MetricReader {
    protected async onForceFlush(): Promise<void> {}
    protected async onShutdown(): Promise<void> {}
  })();
  metrics.setGlobalMeterProvider(new MeterProvider({ readers: [reader] }));
  t.after(() => metrics.disable());
  const { status, fate } = await start(t, async () => 'paid');
  await status('/orders', { id: '17', cents: 2500 });
  await fate('17', 'passed');
  const [scope] = (await reader.collect()).resourceMetrics.scopeMetrics;
  const handled = scope!.metrics.find(({ descriptor }) => descriptor.name === 'messaging.process.duration');
  assert.equal(handled!.dataPoints[0]!.attributes['messaging.consumer.group.name'], GROUP);
});
