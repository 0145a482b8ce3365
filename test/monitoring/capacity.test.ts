import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Forecast } from '../../src/cli/commands/capacity.ts';
import { startBroker } from '../../src/testing/index.ts';
import { Gantry } from './gantry.ts';

const HOUR_MS = 3_600_000;
const FILE_BYTES = 65_536;

test('capacity uses the busiest hour and the real size of queues and index, also after a restart', async (t) => {
  const storeConfig = {
    mappedFileSizeCommitLog: FILE_BYTES,
    maxMessageSize: 4096,
    maxHashSlotNum: 100,
    maxIndexNum: 100_000,
  };
  const broker = await startBroker({ storeConfig });
  t.after(() => broker.stop());
  const gantry = new Gantry(broker.namesrvAddress);
  const keys = Array.from({ length: 10 }, (_, i) => `key-${i}`);
  const wrote = (): number => broker.broker.internals.store.watermarks.wrote;
  let count = 0;
  let peakAtMs = 0;
  for (const files of [1, 1, 6, 1, 1]) {
    if (files === 6) peakAtMs = broker.broker.internals.clock.now();
    const end = (Math.floor(wrote() / FILE_BYTES) + files) * FILE_BYTES;
    for (; wrote() < end - 2000; count++) await broker.publish('orders', { body: 'x'.repeat(200), keys });
    await broker.advance('1h');
    for (; wrote() < end; count++) await broker.publish('orders', { body: 'x'.repeat(200), keys });
  }
  // A message has a unit in its queue, and in the index one for its id and one for each key.
  const real = 1 + (count * 20 * (2 + keys.length)) / wrote();
  for (const isRestarted of [false, true]) {
    if (isRestarted) await broker.restart();
    Object.assign(broker.disk!, { reportedBytes: 1000e9, reportedUsedFraction: 0.25 });
    const [{ forecast }] = (await gantry.json('capacity')) as [{ forecast: Forecast }];
    assert.equal(forecast.withDerived.toFixed(1), real.toFixed(1));
    assert.equal(Math.round(forecast.bytesPerDay / forecast.withDerived / 24 / FILE_BYTES), 6);
    assert.equal(Math.round(Math.abs(forecast.peakAtMs! - peakAtMs) / HOUR_MS), 0);
  }
  assert.match(await gantry.run('capacity'), /\npeak +this rate began at .*\nderived +queues and index add \d+/);
});
