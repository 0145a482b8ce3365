import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Uploader } from '../../../src/bucket/backup/index.ts';
import { MemoryBucket } from '../../../src/bucket/target/memory-bucket.test.support.ts';
import { FakeClock, onlyLogging, silentLogger } from '../../../src/common/index.ts';
import { until } from '../../../src/common/until.test.support.ts';
import { MemoryFileSystem } from '../../../src/io/index.ts';
import { Replica } from './replica.ts';

test('a master whose claim was slow does not go on in the epoch of the manifest that it finds', async () => {
  const bucket = new MemoryBucket();
  const clock = new FakeClock();
  const config = { brokerClusterName: 'C', brokerName: 'b', gantryBucketMaxLagMillis: 10_000, gantryBucketTakeOver: 0 };
  const start = (root: string, fraction: number): Uploader => {
    const uploader = new Uploader({
      ...{ bucket, clock, config, ...onlyLogging(silentLogger), term: () => 0, tables: () => [], settings: () => ({}) },
      store: new Replica({ now: () => clock.now(), later: queueMicrotask }, root, false),
      fs: new MemoryFileSystem({ clock }),
      random: { int: () => 0, fraction: () => fraction },
    });
    uploader.start();
    return uploader;
  };
  let release: (() => void) | undefined;
  bucket.before = (operation) => {
    if (operation !== 'put' || release !== undefined) return undefined;
    return new Promise((resolve) => {
      release = resolve;
    });
  };
  const slow = start('/slow', 0.9);
  const slowRound = slow.uploadNow();
  await until(() => release !== undefined);
  const quick = start('/quick', 0.1);
  await quick.uploadNow();
  release!();
  await slowRound;
  assert.deepEqual([quick.status.epoch, slow.status.epoch], [1, 2]);
});
