// How long the bucket and each topic keep messages.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Bucket, verifyBucket } from '../../../../bucket/index.ts';
import { BucketError } from '../../../../bucket/target/index.ts';
import { SeededRandom } from '../../../../common/index.ts';
import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import { GROUP, HOUR_MS, stored } from '../role/group.test.support.ts';
import { BucketBrokers, DAY_MS, FILE_BYTES, range } from './bucket-brokers.test.support.ts';

/** Only a written limit lets unread messages expire. */
const A_WEEK = { store: { gantryBucketReservedHours: 168 } };

function bytesOf(world: BucketBrokers, prefix: string): number {
  return world.keys(prefix).reduce((sum, key) => sum + world.bucket.objects.get(key)!.length, 0);
}

async function pass(world: BucketBrokers, ms: number): Promise<void> {
  world.group.aheadMs += ms;
  await world.settle();
  await world.broker.internals.keeping.check();
}

test('the log expires from the bucket, and a topic that is kept longer is repacked and then expires too', async (t) => {
  const world = await BucketBrokers.start(t, A_WEEK);
  await world.setTopic('T');
  await world.setTopic('Long', '+gantry.keep=30d', 2);
  await world.setTopic('Reserved', '+reserve.time=240');
  for (let round = 0; round < 10; round++) {
    await world.fill('T', 50);
    await world.fill('Reserved', 1);
    for (const queueId of [0, 1]) await world.fill('Long', 3, { queueId });
  }
  await world.freeze();
  world.broker.internals.offsets.commit('test', GROUP, 'T', 0, 100);
  const before = await world.drain('Long');
  const pieces = world.keys('log/');
  await pass(world, 3 * DAY_MS);
  const between = world.clock.now() - DAY_MS;
  await world.fill('T', 5);
  await world.fill('Long', 5);
  await world.freeze();
  assert.equal(await world.minOffset('T'), 0);

  await pass(world, 5 * DAY_MS);
  assert.deepEqual(await world.numbers('T'), range(500, 505));
  await world.group.until(() => world.logged(/unread messages are removed now/));
  await world.group.until(() => world.settle().then(() => !world.bucket.objects.has(pieces[0]!)));
  assert.ok(bytesOf(world, 'cold/topics/') < 100_000);
  await world.restart(A_WEEK);
  assert.deepEqual((await world.drain('Long')).slice(0, 30), before);
  assert.deepEqual(await world.numbers('Long'), range(0, 35));
  assert.deepEqual(await world.numbers('Long', { queueId: 1 }), range(0, 30));
  assert.deepEqual(await world.numbers('Reserved'), range(0, 10));
  assert.deepEqual([await world.byKey('Long', 'k4'), await world.byKey('T', 'k4')], [[4, 4], []]);
  assert.deepEqual([await world.offsetAt('Long', 1), await world.offsetAt('Long', between)], [0, 30]);
  assert.equal((await world.ask(RequestCode.VIEW_MESSAGE_BY_ID, { offset: before[20]!.physicalOffset })).code, 0);

  await pass(world, 23 * DAY_MS);
  assert.deepEqual([await world.numbers('Long'), await world.numbers('Reserved')], [range(30, 35), []]);
  await pass(world, 3 * DAY_MS);
  assert.deepEqual([await world.numbers('Long'), world.keys('cold/topics/'), world.keys('cold/log/')], [[], [], []]);
  const { puts } = world.bucket.counts;
  await world.cold.check();
  assert.equal(world.bucket.counts.puts, puts);
});

test('verify names damaged objects of the cold tier, but none that expire while it runs', async (t) => {
  const world = await BucketBrokers.start(t, A_WEEK);
  await world.setTopic('Long', '+gantry.keep=30d');
  await world.fill('Long', 200);
  await world.freeze();
  await pass(world, 8 * DAY_MS);
  await world.fill('Long', 10);
  await world.freeze();
  const { bucket } = world;
  const named = async (quick: boolean) =>
    (await verifyBucket(bucket, { quick }))!.problems.map(({ key }) => key).sort();
  assert.deepEqual(await named(false), []);

  const index = world.keys('cold/log/').at(-1)!;
  const packed = world.keys('cold/topics/')[0]!;
  const indexBytes = bucket.objects.get(index)!;
  const packedBytes = bucket.objects.get(packed)!;
  assert.ok(packedBytes.length > 40_000, 'the damage lies behind the first block');
  bucket.objects.delete(index);
  bucket.objects.set(packed, packedBytes.subarray(0, -1));
  assert.deepEqual([await named(false), await named(true)], [[index, packed], [index]]);
  bucket.objects.set(index, indexBytes).set(packed, packedBytes);

  const expiring: Bucket = {
    url: bucket.url,
    counts: bucket.counts,
    get: async (key, range) => {
      if (key === packed) await pass(world, 23 * DAY_MS);
      return bucket.get(key, range);
    },
    scan: bucket.scan.bind(bucket),
    list: bucket.list.bind(bucket),
    put: () => assert.fail('verify only reads'),
    delete: () => assert.fail('verify only reads'),
    close: () => {},
  };
  assert.deepEqual([(await verifyBucket(expiring))!.problems, bucket.objects.has(packed)], [[], false]);
});

test('a master that has not noticed its successor lets no repacked topic expire', async (t) => {
  const world = await BucketBrokers.start(t, A_WEEK);
  await world.setTopic('Long', '+gantry.keep=30d');
  await world.fill('Long', 10);
  await world.freeze();
  await pass(world, 8 * DAY_MS);
  const packed = world.keys('cold/topics/');
  assert.notDeepEqual(packed, []);
  // On the successor the topic may be kept for longer by now.
  await world.bucket.put('epochs/0000000002-00000000', Buffer.from('{}'));
  world.group.aheadMs += 30 * DAY_MS;
  await world.cold.check();
  assert.deepEqual(world.keys('cold/topics/'), packed);
  assert.ok(world.logged(/the writer 0000000002-00000000 has taken over/));
});

test('--keep hides messages on the disk too, and reserve.time only those in the bucket', async (t) => {
  const world = await BucketBrokers.start(t, A_WEEK);
  const topics = ['Short', 'Reserved'];
  await world.setTopic('Short', '+gantry.keep=1h');
  await world.setTopic('Reserved', '+reserve.time=1');
  for (const topic of topics) await world.fill(topic, 10);
  await world.freeze();
  for (const topic of topics) await world.fill(topic, 5);
  world.group.aheadMs += 2 * HOUR_MS;
  for (const topic of topics) await world.fill(topic, 1);
  await pass(world, 0);
  assert.deepEqual([await world.numbers('Short'), await world.numbers('Reserved')], [[15], range(10, 16)]);
  assert.deepEqual([await world.byKey('Short', 'all'), await world.byKey('Reserved', 'all')], [[15], range(10, 16)]);
  assert.equal(await world.offsetAt('Short', 1), 15);
  await world.setTopic('Short', '-gantry.keep');
  await pass(world, 0);
  assert.deepEqual(await world.numbers('Short'), range(0, 16));
});

test('without a bucket a topic can be kept for a shorter or a longer time', async (t) => {
  const world = await BucketBrokers.start(t, { config: { gantryBucket: '' } });
  const { keeping, store } = world.broker.internals;
  assert.match((await world.setTopic('T', '+gantry.keep=0d')).remark ?? '', /must be a whole number/);
  assert.equal(store.older.isUsed, false);
  assert.equal((await world.setTopic('T', '+gantry.keep=30d')).code, ResponseCode.SUCCESS);
  assert.equal((await world.setTopic('T', '+gantry.keep=2h')).code, ResponseCode.SUCCESS);
  await world.fill('T', 3);
  world.group.aheadMs += 3 * HOUR_MS;
  await world.fill('T', 1);
  await keeping.check();
  assert.deepEqual(await world.numbers('T'), [3]);
  await world.ask(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' });
  await world.setTopic('T');
  await world.fill('T', 2);
  assert.deepEqual(await world.numbers('T'), [0, 1]);
});

test('a topic that is deleted and created again never gets its old messages', async (t) => {
  const world = await BucketBrokers.start(t, A_WEEK);
  await world.setTopic('T', '+gantry.keep=30d');
  await world.fill('T', 100);
  await world.freeze();
  await pass(world, 8 * DAY_MS);
  await world.fill('T', 100);
  await world.freeze();
  await world.fill('T', 5);
  assert.notDeepEqual(world.keys('cold/topics/'), []);
  await world.ask(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' });
  await world.setTopic('T');
  assert.deepEqual([await world.numbers('T'), await world.byKey('T', 'all')], [[], []]);
  await world.fill('T', 20, { bytes: 10 });
  await world.freeze();
  await world.restart(A_WEEK);
  assert.deepEqual(
    (await world.drain('T')).map(({ body }) => body.length),
    Array(20).fill(10),
  );
  assert.deepEqual([await world.byKey('T', 'k3'), await world.byKey('T', 'k150')], [[3], []]);
  // The repacked messages stay as long as a restore can go back to before the deletion.
  await pass(world, 6 * DAY_MS);
  assert.notDeepEqual(world.keys('cold/topics/'), []);
  await pass(world, 2 * DAY_MS);
  assert.deepEqual(world.keys('cold/topics/'), []);
});

test('the bucket keeps what a timer still needs', async (t) => {
  const world = await BucketBrokers.start(t, { store: { gantryBucketReservedHours: 1 } });
  await world.group.send(world.broker, { TIMER_DELAY_SEC: String(5 * 3600) }, 'Timed');
  await world.freeze();
  await pass(world, 2 * HOUR_MS);
  const { manifest } = world.broker.internals.backup!.uploader;
  assert.deepEqual([manifest!.start, manifest!.kept?.copies.length], [FILE_BYTES, 1]);
  world.group.aheadMs += 4 * HOUR_MS;
  await world.group.until(() => stored(world.broker, 'Timed') === 1);
});

test('with a bucket that fails, loses answers and delivers late, nothing that is kept is lost or left over', async (t) => {
  for (const seed of [1, 2, 3]) {
    const world = await BucketBrokers.start(t, A_WEEK);
    const { bucket } = world;
    const random = new SeededRandom(seed);
    await world.setTopic('Long', '+gantry.keep=300d');
    await world.setTopic('T');
    for (let round = 0; round < 12; round++) {
      bucket.faults = { random, fails: 0.04, losesAnswer: 0.08, arrivesLate: 0.08 };
      await world.fill('Long', 10);
      await world.fill('T', 100);
      world.group.aheadMs += 2 * DAY_MS;
      await world.settle().catch(() => {});
      world.broker.internals.store.retention.request();
      if (random.int(2) === 0) bucket.deliverLate();
      bucket.faults = undefined;
      assert.deepEqual(await world.numbers('Long'), range(0, 10 * (round + 1)), `seed ${seed}`);
    }
    bucket.deliverLate();
    await world.freeze();
    await pass(world, 8 * DAY_MS);
    assert.deepEqual([await world.numbers('Long'), await world.numbers('T')], [range(0, 120), []]);
    await pass(world, 300 * DAY_MS);
    assert.deepEqual([world.keys('cold/topics/'), world.keys('cold/log/')], [[], []]);
  }
});

test('expiry comes before indexing that can wait, but an expiry that fails does not hold the indexing up', async (t) => {
  const world = await BucketBrokers.start(t, A_WEEK);
  await world.setTopic('T');
  await world.fill('T', 1);
  await world.freeze();
  Object.assign(world.broker.internals.store.config, { gantryLocalReservedBytes: 100 * FILE_BYTES });
  world.group.aheadMs += 200 * HOUR_MS;
  const steps: string[] = [];
  world.bucket.before = (operation, key) => {
    if (operation === 'put' && key.startsWith('cold/log/')) steps.push('index');
    if (operation !== 'delete' || !key.startsWith('cold/log/')) return;
    steps.push('sweep');
    throw new BucketError('refusing', 'no right to delete');
  };
  await world.fill('Filler', 1, { bytes: FILE_BYTES * 0.9 });
  await world.settle();
  assert.deepEqual(steps.slice(0, 3), ['sweep', 'index', 'sweep']);
});

test('by default, unread messages stay in the bucket until they are consumed', async (t) => {
  const world = await BucketBrokers.start(t);
  const { groups, offsets } = world.broker.internals;
  await world.setTopic('T');
  await world.fill('T', 200);
  await world.freeze();
  groups.findOrCreate(GROUP);
  offsets.commit('test', GROUP, 'T', 0, 0);
  await pass(world, 30 * DAY_MS);
  assert.deepEqual(await world.numbers('T'), range(0, 200));
  assert.ok(world.logged(/is expired and stays: some of it is still needed by consumers/));
  offsets.commit('test', GROUP, 'T', 0, 200);
  await pass(world, HOUR_MS);
  assert.ok((await world.minOffset('T')) > 0);
});

test('a topic that is kept longer is not named as a holder of the bucket, since it would be repacked', async (t) => {
  const world = await BucketBrokers.start(t);
  const { heldLog } = world.broker.internals;
  await world.setTopic('Long', '+gantry.keep=30d');
  await world.setTopic('T');
  await world.fill('Long', 3);
  await world.fill('T', 200);
  await world.freeze();
  await pass(world, 8 * DAY_MS);
  await world.group.until(() => world.settle().then(() => heldLog.reported.length > 0));
  assert.deepEqual(
    heldLog.reported.map(({ topic }) => topic),
    ['T', 'Filler'],
  );
});

test('timed messages are no longer named as holders of a file once the bucket has it', async (t) => {
  const world = await BucketBrokers.start(t);
  const { heldLog } = world.broker.internals;
  const properties = { TIMER_DELAY_SEC: String(5 * 3600), note: 'x'.repeat(FILE_BYTES / 4) };
  await world.group.send(world.broker, properties, 'Timed');
  const isNamed = (): boolean => heldLog.reported.some(({ kind }) => kind === 'timers');
  await world.group.until(() => {
    heldLog.held({ start: 0, end: FILE_BYTES, isDiskShort: false, isOverLimit: true });
    return isNamed();
  });
  await world.freeze();
  await world.group.until(() => {
    heldLog.onWish();
    return !isNamed();
  });
  // A slave, or a transaction in RocksDB, may still keep the file on a disk.
  const taken = t.mock.method(heldLog, 'takeWishes');
  await world.group.until(() => {
    heldLog.held({ start: 0, end: FILE_BYTES, isDiskShort: false, isOverLimit: true });
    assert.ok(!isNamed());
    return taken.mock.callCount() > 1;
  });
});
