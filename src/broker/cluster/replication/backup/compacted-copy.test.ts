// What a restore makes of the copy of the compaction logs, after a compacted topic was deleted.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { restoreStore } from '../../../../bucket/index.ts';
import { MemoryFileSystem } from '../../../../io/index.ts';
import { HOUR_MS } from '../role/group.test.support.ts';
import { BucketBrokers, FILE_BYTES } from './bucket-brokers.test.support.ts';

/** The bucket has the three messages of Keys only in its copy, which covers the whole log. */
async function withCopy(t: TestContext): Promise<BucketBrokers> {
  const world = await BucketBrokers.start(t);
  await world.setTopic('Keys', '+cleanup.policy=COMPACTION');
  await world.fill('Keys', 3);
  await world.fill('Filler', 3, { bytes: FILE_BYTES / 3 });
  const { uploader } = world.broker.internals.backup!;
  await world.group.until(async () => {
    await uploader.expireBelow(FILE_BYTES);
    return uploader.manifest!.start === FILE_BYTES;
  });
  assert.equal(uploader.manifest!.compacted!.covers, world.broker.internals.store.watermarks.wrote);
  return world;
}

async function restore(world: BucketBrokers, wishes: { logStart?: number; untilMs?: number }): Promise<void> {
  await world.broker.stop();
  const fs = new MemoryFileSystem({ clock: world.clock, directories: ['/store'] });
  await restoreStore(world.bucket, '/store', wishes, { fs, clock: world.clock, logger: world.group.logger });
  world.broker = await world.add({ fs, config: { gantryBucket: '' } });
}

for (const [count, logStart] of [
  [0, FILE_BYTES],
  [1, FILE_BYTES],
  [5, FILE_BYTES],
  [5, 2 * FILE_BYTES],
] as const) {
  test(`keys that were deleted right after the copy stay deleted: ${count} new ones, log from ${logStart}`, async (t) => {
    const world = await withCopy(t);
    world.bucket.before = (operation, key) => {
      if (operation === 'put' && key.startsWith('compacted/')) throw new Error('the copy fails');
    };
    await world.broker.internals.store.deleteTopics(['Keys']);
    await world.fill('Keys', count, { bytes: 10 });
    await world.fill('Filler', 3, { bytes: FILE_BYTES / 3 });
    await world.restart();
    await world.broker.internals.backup!.uploader.uploadNow();
    await restore(world, { logStart });
    await world.fill('Keys', 1, { bytes: 20 });
    assert.deepEqual(
      (await world.drain('Keys')).map(({ body }) => body.length),
      [...Array(logStart === FILE_BYTES ? count : 0).fill(10), 20],
    );
  });
}

function untilReplaced(world: BucketBrokers): Promise<void> {
  const { uploader } = world.broker.internals.backup!;
  return world.group.until(async () => {
    await uploader.uploadNow();
    return !uploader.manifest!.compacted!.topics.includes('Keys');
  });
}

test('the next writer replaces a copy that has a deleted topic', async (t) => {
  const world = await withCopy(t);
  world.broker.internals.backup!.uploader.stop();
  await world.broker.internals.store.deleteTopics(['Keys']);
  await world.restart();
  await untilReplaced(world);
});

test('a restore to just before a deletion warns if the copy was replaced since', async (t) => {
  const world = await withCopy(t);
  const untilMs = world.clock.now() + HOUR_MS / 2;
  world.group.aheadMs += HOUR_MS;
  await world.broker.internals.store.deleteTopics(['Keys']);
  await untilReplaced(world);
  await restore(world, { untilMs });
  assert.ok(world.logged(/Keys, keys may be missing/));
});
