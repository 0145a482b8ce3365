// Mistakes that can be undone: a deleted topic, by a restore to the time before, a rehearsal that has taken the backup
// over, and a retention that is too short.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeDocument, encodeDocument, restoreStore, verifyBucket } from '../../../../bucket/index.ts';
import { MemoryFileSystem } from '../../../../io/index.ts';
import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import { HOUR_MS } from '../role/group.test.support.ts';
import { BucketBrokers, DAY_MS, range } from './bucket-brokers.test.support.ts';

async function pass(world: BucketBrokers, ms: number): Promise<void> {
  world.group.aheadMs += ms;
  await world.settle();
  await world.broker.internals.keeping.check();
}

/** Deletes T, lets `after` happen, and replaces the broker by a restore to the time before the deletion. */
async function deleteAndRestore(world: BucketBrokers, after: () => Promise<void>, recent = false): Promise<void> {
  await world.broker.internals.backup!.uploader.uploadNow();
  const untilMs = world.clock.now() + HOUR_MS / 2;
  world.group.aheadMs += HOUR_MS;
  await world.ask(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' });
  await after();
  await world.broker.stop();
  const fs = new MemoryFileSystem({ clock: world.clock, directories: ['/store'] });
  await restoreStore(
    world.bucket,
    '/store',
    { untilMs, recent },
    { fs, clock: world.clock, logger: world.group.logger },
  );
  world.broker = await world.add({ fs, config: { gantryBucketTakeOver: 1 } });
}

const AFTERWARDS: Record<string, (world: BucketBrokers) => Promise<void>> = {
  'nothing is sent afterwards': (world) => world.settle(),
  'more is sent': (world) => world.freeze(),
  'the topic is created again': async (world) => {
    await world.setTopic('T');
    await world.fill('T', 200, { bytes: 500 });
    await world.freeze();
  },
  'the catalog is that of an earlier version': async (world) => {
    await world.freeze();
    const key = world.keys('cold/catalog/').at(-1)!;
    const saved = decodeDocument('', key, world.bucket.objects.get(key)!) as object;
    world.bucket.objects.set(key, encodeDocument({ ...saved, deleted: undefined, kept: undefined }));
  },
};

for (const [name, afterwards] of Object.entries(AFTERWARDS)) {
  test(`a topic that is restored from before its deletion outlasts its files on disk: ${name}`, async (t) => {
    const world = await BucketBrokers.start(t);
    await world.setTopic('T');
    await world.fill('T', 200);
    await world.settle();
    // These files are indexed only after the deletion.
    await world.fill('T', 300);
    await deleteAndRestore(world, () => afterwards(world));
    await world.freeze();
    assert.deepEqual([await world.numbers('T'), await world.byKey('T', 'k7')], [range(0, 500), [7]]);
    assert.deepEqual((await verifyBucket(world.bucket))!.problems, []);
  });
}

test('its repacked messages come back too, and a consumer waits for them instead of skipping them', async (t) => {
  const world = await BucketBrokers.start(t);
  await world.setTopic('T', '+gantry.keep=30d');
  await world.fill('T', 200);
  await world.freeze();
  await pass(world, 8 * DAY_MS);
  await world.fill('T', 200);
  await world.freeze();
  await deleteAndRestore(world, () => world.freeze(), true);
  const { code, ext } = await world.pull('T', 0);
  assert.ok(code === ResponseCode.SYSTEM_ERROR || ext['minOffset'] === '0', `${code}`);
  await world.freeze();
  assert.deepEqual(await world.numbers('T'), range(0, 400));
});

test('a restore of the recent log keeps the keys of a compacted topic', async (t) => {
  const world = await BucketBrokers.start(t);
  await world.setTopic('Keys', '+cleanup.policy=COMPACTION');
  await world.fill('Keys', 3);
  await world.freeze();
  await world.broker.stop();
  const fs = new MemoryFileSystem({ clock: world.clock, directories: ['/store'] });
  await restoreStore(world.bucket, '/store', { recent: true }, { fs, clock: world.clock, logger: world.group.logger });
  world.broker = await world.add({ fs, config: { gantryBucketTakeOver: 1 } });
  assert.deepEqual(await world.numbers('Keys'), range(0, 3));
});

test("a topic's shorter time removes nothing until the grace period is over, also across a restart", async (t) => {
  const world = await BucketBrokers.start(t);
  await world.setTopic('T', '+gantry.keep=30d');
  await world.fill('T', 200);
  await world.freeze();
  await pass(world, 8 * DAY_MS);
  await world.setTopic('T', '+gantry.keep=5s');
  await pass(world, 0);
  assert.ok(world.logged(/the bucket keeps T for 7 d instead of 30 d/));
  await world.restart();
  await pass(world, 23 * HOUR_MS);
  await world.setTopic('T', '+gantry.keep=50d');
  await pass(world, 2 * HOUR_MS);
  assert.deepEqual(
    [await world.numbers('T'), world.findings().includes('retention-shortened')],
    [range(0, 200), false],
  );
  await world.setTopic('T', '+gantry.keep=5s');
  await pass(world, 0);
  await pass(world, DAY_MS);
  assert.deepEqual(world.keys('cold/topics/'), []);
});

test('so does a broker that starts with a shorter gantryBucketReservedHours', async (t) => {
  const world = await BucketBrokers.start(t);
  await world.setTopic('T');
  await world.fill('T', 200);
  await world.freeze();
  await world.restart({ store: { gantryBucketReservedHours: 1 } });
  await pass(world, 2 * HOUR_MS);
  await pass(world, 23 * HOUR_MS);
  assert.deepEqual([await world.numbers('T'), world.findings().includes('retention-shortened')], [range(0, 200), true]);
  await pass(world, HOUR_MS);
  assert.deepEqual(await world.numbers('T'), []);
});

test('the original loses nothing to a rehearsal that has taken the backup over, and says what to do', async (t) => {
  const world = await BucketBrokers.start(t);
  await world.setTopic('T', '+gantry.keep=30d');
  await world.fill('T', 200);
  await world.freeze();
  const original = world.broker.internals.fs;
  await world.broker.stop();
  world.group.aheadMs += 8 * DAY_MS;
  const fs = new MemoryFileSystem({ clock: world.clock, directories: ['/store'] });
  await restoreStore(world.bucket, '/store', { recent: true }, { fs, clock: world.clock, logger: world.group.logger });
  // The setting only ends the wait for an answer.
  world.broker = await world.add({ fs, config: { gantryBucketTakeOver: 1 } });
  await world.ask(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' });
  await world.freeze();
  await pass(world, 23 * HOUR_MS);

  await world.restart({ fs: original });
  await assert.rejects(world.settle(), /took the backup over after a restore/);
  assert.ok(world.logged(/has lost nothing: stop that broker and set gantryBucketTakeOver=2. The backup then drops/));
  await world.restart({ config: { gantryBucketTakeOver: 2 } });
  await world.freeze();
  assert.deepEqual([await world.numbers('T'), (await verifyBucket(world.bucket))!.problems], [range(0, 200), []]);
});

test('a restore names the retention times that are written, also with their defaults', async (t) => {
  const world = await BucketBrokers.start(t);
  await world.setTopic('T');
  const named = async (): Promise<unknown[]> => {
    await world.fill('T', 1);
    await world.broker.internals.backup!.uploader.uploadNow();
    const fs = new MemoryFileSystem({ clock: world.clock, directories: ['/store'] });
    const deps = { fs, clock: world.clock, logger: world.group.logger };
    const { settings } = await restoreStore(world.bucket, '/store', {}, deps);
    return [settings['fileReservedTime'], settings['gantryBucketReservedHours']];
  };
  for (const line of ['fileReservedTime=72', 'gantryBucketReservedHours=168']) {
    await world.group.ask(world.broker, RequestCode.UPDATE_BROKER_CONFIG, {}, line);
  }
  assert.deepEqual(await named(), ['72', '168']);
  await world.ask(RequestCode.UPDATE_BROKER_CONFIG, { gantryUnset: 'fileReservedTime' });
  assert.deepEqual(await named(), [undefined, '168']);
});
