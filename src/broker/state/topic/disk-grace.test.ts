// Without a bucket, a lower limit of the log's size deletes nothing until its grace period is over.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { until } from '../../../common/until.test.support.ts';
import type { MessageStoreConfig } from '../../../store/index.ts';
import { BrokerFixture, messageWith } from '../../broker-fixture.test.support.ts';

const HOUR_MS = 3_600_000;
const EVERY_HOUR = Array.from({ length: 24 }, (_, hour) => String(hour).padStart(2, '0')).join(';');
const LOWER = { gantryLocalReservedBytes: 1 };

async function open(t: TestContext, store: Partial<MessageStoreConfig> = {}, before?: BrokerFixture) {
  const broker = await BrokerFixture.open({
    ...(before && { fs: before.fs, clock: before.clock }),
    store: { deleteWhen: EVERY_HOUR, ...store },
  });
  const { keeping } = broker.context;
  keeping.start();
  t.after(() => keeping.stop());
  await keeping.check();
  return broker;
}

/** Returns a broker whose log has one finished file. */
async function filled(t: TestContext): Promise<BrokerFixture> {
  const broker = await open(t);
  for (let n = 0; n < 3; n++) await broker.put(messageWith({ body: Buffer.alloc(100_000) }));
  await broker.dispatched();
  return broker;
}

/** Lets retention look several times at the end of that time, and returns whether the first file is still there. */
async function keepsAfter({ clock, context }: BrokerFixture, hours: number): Promise<boolean> {
  await context.keeping.check();
  clock.jump(hours * HOUR_MS);
  for (let n = 0; n < 100; n++) {
    clock.advance(1000);
    await turn();
  }
  return context.store.watermarks.minimum === 0;
}

test('a lower fileReservedTime acts at once', async (t) => {
  const broker = await filled(t);
  assert.equal(await keepsAfter(broker, 2), true);
  broker.context.store.config.fileReservedTime = 1;
  assert.equal(await keepsAfter(broker, 0), false);
});

test('a lower gantryLocalReservedBytes says what will go, and can be undone for a day', async (t) => {
  const broker = await filled(t);
  const { config } = broker.context.store;
  const old = { ...config };
  Object.assign(config, LOWER);
  assert.equal(await keepsAfter(broker, 23), true);
  assert.ok(broker.logger.texts().some((text) => /From .* on, gantryLocalReservedBytes=1 .*deletes/.test(text)));
  Object.assign(config, old);
  assert.equal(await keepsAfter(broker, 2), true);
  Object.assign(config, LOWER);
  assert.deepEqual([await keepsAfter(broker, 23), await keepsAfter(broker, 1)], [true, false]);
});

test('a start with a lower gantryLocalReservedBytes begins the period, and a further start does not extend it', async (t) => {
  let broker = await filled(t);
  for (const [hours, isKept] of [
    [23, true],
    [1, false],
  ] as const) {
    broker.context.keeping.stop();
    await broker.context.store.close();
    broker = await open(t, LOWER, broker);
    assert.equal(await keepsAfter(broker, hours), isKept);
  }
});

test('a request to remove expired files does not wait for the period', async (t) => {
  const broker = await filled(t);
  const { store } = broker.context;
  Object.assign(store.config, LOWER);
  assert.equal(await keepsAfter(broker, 2), true);
  store.retention.request();
  await until(() => store.watermarks.minimum > 0, { step: () => broker.clock.advance(100) });
});

test('nor does a disk that is nearly full, even if nothing may be deleted by force', async (t) => {
  const broker = await filled(t);
  Object.assign(broker.context.store.config, { ...LOWER, cleanFileForciblyEnable: false });
  t.mock.method(broker.fs, 'usedFraction', () => 0.8);
  assert.equal(await keepsAfter(broker, 2), true);
  t.mock.method(broker.fs, 'usedFraction', () => 0.87);
  assert.equal(await keepsAfter(broker, 0), false);
});
