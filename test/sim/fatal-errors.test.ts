// Tests what a store does after a fatal error, and after the conditions that look like one. fault-pairs.test.ts
// combines more faults.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PutMessageStatus } from '../../src/store/index.ts';
import { LOG_FILE_BYTES } from './engine.ts';
import { MODE_NAMES, runFaults } from './fault-pairs.ts';
import { SmallStore } from './small-store.ts';

const KILOBYTE = { body: Buffer.alloc(1000) };

for (const mode of MODE_NAMES) {
  test(`a graceful stop after a failed sync saves no checkpoint for unsynced records (${mode})`, async () => {
    await runFaults({ faults: ['failed sync of the log'], mode, recovers: true }, 0);
  });
}

test('a truncation that fails halfway is reported as that, and not as a sync', async () => {
  const small = await SmallStore.create();
  const sent = await small.sendMany(10);
  small.fs.fail({ operation: 'write', path: 'commitlog' });
  await assert.rejects(small.world.settle(small.store.truncateTo(sent[5]!.wroteOffset), 'the truncation ends'));
  assert.match(small.put().reason, /a truncation of the CommitLog failed halfway/);
});

test('a stop waits for a running truncation, and refuses a later one', async () => {
  const small = await SmallStore.create();
  const sent = await small.sendMany(10);
  const { store } = small;
  const truncation = store.truncateTo(sent[5]!.wroteOffset);
  const stopped = small.stop();
  await assert.rejects(store.truncateTo(sent[2]!.wroteOffset), { code: 'STORE_CLOSED' });
  await stopped;
  assert.deepEqual([await small.world.settle(truncation, 'the truncation ends'), store.failure], [true, undefined]);
  await small.start();
  assert.equal(small.store.recovery.clean, true);
  await small.expectQueue(0, 5);
});

test('retention frees a disk that is full when a killed store starts', async () => {
  const small = await SmallStore.create({ cleanResourceInterval: 1000 });
  for (let n = 0; n < 8; n++) await small.sendMany(16, () => KILOBYTE);
  await small.stop();
  await small.start();
  await small.sendMany(3, () => KILOBYTE);
  small.kill();
  await small.start();
  small.fs.fail({ operation: 'sync', path: 'consumequeue', code: 'DISK_FULL', times: Number.POSITIVE_INFINITY });
  small.fs.usedFraction = () => 0.99;
  await small.world.until(() => small.store.watermarks.minimum >= LOG_FILE_BYTES, 'the oldest file is removed');
  assert.equal(small.put().status, PutMessageStatus.SERVICE_NOT_AVAILABLE);
});

test('writes that wait for the checkpoint go on when a failed write of the checkpoint has been repeated', async () => {
  const small = await SmallStore.create({ flushDiskType: 'ASYNC_FLUSH' });
  const { store, world } = small;
  const fault = small.fs.fail({ operation: 'write', path: '/checkpoint', times: Number.POSITIVE_INFINITY });
  while (store.watermarks.wrote < 10 * LOG_FILE_BYTES) small.put(KILOBYTE);
  const { wrote } = store.watermarks;
  const stalledUntil = world.clock.now() + 20_000;
  await world.until(() => world.clock.now() > stalledUntil, 'time passes');
  assert.ok(store.watermarks.committed < wrote);
  fault.clear();
  await world.until(() => store.watermarks.committed === wrote, 'the log is written');
});
