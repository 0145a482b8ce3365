// Objects of the backup that are lost or corrupt.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Section } from '../../../../bucket/cold/index.ts';
import { manifestKey, verifyBucket } from '../../../../bucket/index.ts';
import { decodeMessages } from '../../../../message/index.ts';
import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import { ByteCache } from '../../../../store/index.ts';
import { BucketBrokers, DAY_MS, FILE_BYTES, range } from './bucket-brokers.test.support.ts';

const problemsOf = async ({ bucket }: BucketBrokers) => (await verifyBucket(bucket))!.problems.map(({ text }) => text);

function alter({ bucket }: BucketBrokers, key: string): void {
  const bytes = Buffer.from(bucket.objects.get(key)!);
  bytes[bytes.length >> 1]! ^= 0x10;
  bucket.objects.set(key, bytes);
}

const DAMAGES = { lost: (world: BucketBrokers, key: string) => void world.bucket.objects.delete(key), altered: alter };

async function withMessages(t: Parameters<typeof BucketBrokers.start>[0], count: number): Promise<BucketBrokers> {
  const world = await BucketBrokers.start(t);
  await world.setTopic('T');
  await world.fill('T', count);
  await world.broker.internals.backup!.uploader.uploadNow();
  return world;
}

for (const [how, damage] of Object.entries(DAMAGES)) {
  test(`a piece that is ${how} is uploaded again when its file is indexed, and before the file leaves`, async (t) => {
    const world = await withMessages(t, 300);
    damage(world, world.keys('log/')[0]!);
    await world.settle();
    assert.deepEqual([await problemsOf(world), world.keys('cold/log/').length], [[], 2]);
    damage(world, world.keys('log/')[1]!);
    await world.emptyDisk();
    assert.deepEqual([await problemsOf(world), await world.numbers('T')], [[], range(0, 300)]);
  });

  test(`the scrub repairs pieces, sections and the manifest that are ${how}`, async (t) => {
    const world = await withMessages(t, 500);
    await world.settle();
    const manifest = manifestKey(world.broker.internals.backup!.uploader.manifest!);
    for (const key of [...world.keys('log/'), ...world.keys('cold/log/').slice(0, 2)]) damage(world, key);
    if (how === 'lost') damage(world, manifest);
    for (let n = 0; n < 25; n++) {
      await world.cold.scrub.step();
      await world.cold.check();
    }
    assert.deepEqual([await problemsOf(world), world.findings().includes('backup-damaged')], [[], false]);
    assert.equal((await verifyBucket(world.bucket))!.manifest.end, world.broker.internals.store.watermarks.wrote);
    await world.emptyDisk();
    assert.deepEqual([await world.numbers('T'), await world.byKey('T', 'k150')], [range(0, 500), [150]]);
  });
}

test('a file stays on the disk while its lost piece cannot be uploaded again', async (t) => {
  const world = await withMessages(t, 200);
  await world.settle();
  const { store } = world.broker.internals;
  world.bucket.objects.delete(world.keys('log/')[0]!);
  world.bucket.outage = 'full';
  await world.group.until(() => {
    store.retention.request();
    return world.logged(/of its bytes are still needed by the backup, which has not verified their upload/);
  });
  assert.equal(store.watermarks.minimum, 0);
});

test('a lost section blocks no other file, and is rebuilt with its own messages only', async (t) => {
  const world = await withMessages(t, 150);
  await world.ask(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' });
  await world.setTopic('T');
  await world.fill('T', 700);
  await world.freeze();
  const all = await world.drain('T');
  await world.restart();
  await world.settle();
  const lost = [1, 3];
  const sections = world.keys('cold/log/');
  for (const number of lost) world.bucket.objects.delete(sections[number]!);
  for (const { queueOffset, physicalOffset } of all.filter((_, i) => i % 25 === 0)) {
    const { code, body } = await world.pull('T', queueOffset, { maxMsgNums: 1 });
    const isLost = lost.includes(Math.floor(physicalOffset / FILE_BYTES));
    assert.equal(code, isLost ? ResponseCode.SYSTEM_ERROR : ResponseCode.SUCCESS, `offset ${queueOffset}`);
    if (!isLost) assert.equal(decodeMessages(body)[0]!.queueOffset, queueOffset);
  }
  await world.settle();
  assert.deepEqual([await world.drain('T'), await problemsOf(world)], [all, []]);
});

test('a running master stores a lost catalog again', async (t) => {
  const world = await withMessages(t, 200);
  await world.freeze();
  for (const key of world.keys('cold/catalog/')) world.bucket.objects.delete(key);
  await world.cold.scrub.step();
  await world.cold.check();
  await world.restart();
  assert.deepEqual(await world.numbers('T'), range(0, 200));
});

test('a lost page is made again from the pieces that it listed', async (t) => {
  const world = await BucketBrokers.start(t, { store: { mappedFileSizeCommitLog: 4096 } });
  await world.fill('T', 70, { bytes: 3000 });
  await world.broker.internals.backup!.uploader.uploadNow();
  const [page] = world.keys('index/');
  const bytes = Buffer.from(world.bucket.objects.get(page!)!);
  world.bucket.objects.delete(page!);
  await world.cold.scrub.step();
  await world.cold.check();
  assert.deepEqual(Buffer.from(world.bucket.objects.get(page!)!), bytes);
});

test('objects that cannot be repaired are all named, and counted until they are put back', async (t) => {
  const world = await withMessages(t, 500);
  await world.freeze();
  const lost = world
    .keys('log/')
    .slice(0, 3)
    .map((key) => [key, world.bucket.objects.get(key)!] as const);
  for (const [key] of lost) world.bucket.objects.delete(key);
  const scrub = async (): Promise<number | undefined> => {
    await world.cold.scrub.step();
    await world.cold.check();
    return world.broker.internals.backup!.status.damagedObjects;
  };
  assert.equal(await scrub(), 3);
  const waitAndCountErrors = async (): Promise<number> => {
    const queue = { consumerGroup: 'G', topic: 'T', queueId: 0, maxMsgNums: 1, initMode: 0 };
    await world.ask(RequestCode.POP_MESSAGE, { ...queue, invisibleTime: 60_000, pollTime: 0, bornTime: 0 });
    await world.pull('T', 0);
    return world.group.logger.texts('error').length;
  };
  assert.equal(await waitAndCountErrors(), await waitAndCountErrors(), 'a waiting consumer adds no lines to the log');
  const { text } = world.broker.internals.findings.list().find(({ id }) => id === 'backup-damaged')!;
  assert.ok(
    lost.every(([key]) => text.includes(key)),
    text,
  );
  for (const [key, bytes] of lost) world.bucket.objects.set(key, bytes);
  for (let n = 1; n < lost.length; n++) await scrub();
  assert.equal(await scrub(), 0);
});

test('a message that was corrupt before its upload is skipped by every kind of cold read, and named', async (t) => {
  const world = await BucketBrokers.start(t, { store: { gantrySelfRepair: false } });
  await world.setTopic('T');
  await world.fill('T', 10);
  const { store } = world.broker.internals;
  const { physicalOffset } = (await world.drain('T'))[4]!;
  const readRaw = store.readRaw.bind(store);
  t.mock.method(store, 'readRaw', (...[offset, target, ...rest]: Parameters<typeof readRaw>) => {
    const count = readRaw(offset, target, ...rest);
    if (offset === 0) target[physicalOffset + 200]! ^= 1;
    return count;
  });
  await world.freeze();
  assert.deepEqual(await world.numbers('T'), range(0, 10).toSpliced(4, 1));
  assert.deepEqual([await world.byKey('T', 'k4'), await store.recordAt(physicalOffset)], [[], undefined]);
  assert.ok(
    world.logged(
      new RegExp(`record at offset ${physicalOffset} of the CommitLog was already corrupt when it was uploaded`),
    ),
  );
});

test('a section that expires while it is being read is not reported as damage', async (t) => {
  const world = await withMessages(t, 200);
  await world.freeze();
  await world.restart({ store: { gantryBucketReservedHours: 168 } });
  await world.settle();
  let resume = (): void => {};
  const expiry = new Promise<void>((resolve) => (resume = resolve));
  const { first } = Section;
  // Expiry reads the sections too, and leaves them in the broker's cache.
  const cache = new ByteCache(() => FILE_BYTES);
  const searchLate: typeof first = (deps, ...rest) =>
    expiry.then(() => first.call(Section, { ...deps, cache }, ...rest));
  const search = t.mock.method(Section, 'first', searchLate, { times: 1 });
  const pull = world.pull('T', 150);
  await world.group.until(() => search.mock.callCount() === 1);
  await world.group.until(async () => {
    world.group.aheadMs += 8 * DAY_MS;
    await world.settle();
    return world.keys('cold/log/').length === 0;
  });
  resume();
  const { code, remark } = await pull;
  assert.notEqual(code, ResponseCode.SYSTEM_ERROR, String(remark));
  assert.deepEqual([world.logged(/lost or corrupt/), world.findings().includes('cold-read-failed')], [false, false]);
});
