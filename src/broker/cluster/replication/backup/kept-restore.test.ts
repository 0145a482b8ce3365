// The bucket's copies of kept files: their restore, their check and their repair.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { verifyBucket } from '../../../../bucket/index.ts';
import { BucketError } from '../../../../bucket/target/index.ts';
import { readWhole, writeWhole } from '../../../../io/index.ts';
import { RequestCode } from '../../../../remoting/index.ts';
import { HOUR_MS, stored } from '../role/group.test.support.ts';
import { DAY_MS, FILE_BYTES, range } from './bucket-brokers.test.support.ts';
import { KeptWorld } from './kept-world.test.support.ts';

const TAKES_OVER = { gantryBucketTakeOver: 1 };

/** Returns a time that the backup can be restored to, and moves the clock past it. */
async function pointInTime(world: KeptWorld): Promise<number> {
  await world.fill('Busy', 1);
  await world.settle();
  world.group.aheadMs += HOUR_MS;
  return world.clock.now() - HOUR_MS / 2;
}

/** Replaces the broker by a restore. With `recent`, some files of the log stay in the bucket. */
async function replace(world: KeptWorld, recent: boolean): Promise<void> {
  for (let file = 0; file < 3; file++) await world.traffic();
  await world.settle();
  await world.broker.stop();
  const { fs, keptBytes, olderBytes } = await world.restore({ recent });
  assert.deepEqual([keptBytes > 0, olderBytes > 0], [true, recent]);
  assert.ok(fs.stat('/store/gantry/journal/999999999'), 'the mark that keeps 0.12.0 out');
  world.broker = await world.add({ fs, config: TAKES_OVER });
  await world.settle();
}

for (const recent of [false, true]) {
  const restore = recent ? 'a restore with --recent' : 'a restore';

  test(`${restore} has the kept messages, and its broker uploads them no second time`, async (t) => {
    const world = await KeptWorld.withKept(t);
    const [before, objects] = [await world.drain('T'), world.keys('kept/')];
    await replace(world, recent);
    assert.deepEqual([await world.drain('T'), world.keys('kept/')], [before, objects]);
    await world.fill('T', 1);
    assert.deepEqual(await world.numbers('T'), range(0, 9));
  });

  test(`${restore} delivers each kept timed message once`, async (t) => {
    const world = await KeptWorld.withBacklog(t, { store: { gantryBucketReservedHours: 1 } });
    for (const hours of [3, 1, 30, 1, 40]) {
      assert.equal(await world.group.send(world.broker, { TIMER_DELAY_SEC: String(hours * 3600) }, 'Timed'), 0);
    }
    const pass = (hours: number, delivered: number): Promise<void> => {
      world.group.aheadMs += hours * HOUR_MS;
      return world.group.until(() => stored(world.broker, 'Timed') >= delivered);
    };
    await world.traffic();
    await world.settle();
    await world.emptyDisk();
    await pass(2, 2);
    await world.untilExpired();
    await pass(2, 3);
    await replace(world, recent);
    await pass(30, 4);
    assert.equal(stored(world.broker, 'Timed'), 4);
    await pass(10, 5);
    assert.equal(stored(world.broker, 'Timed'), 5);
  });
}

for (const attributes of ['', '+queue.type=BatchCQ']) {
  test(`a restored queue goes on at its end, not after its last kept message ${attributes}`, async (t) => {
    const world = await KeptWorld.withBacklog(t);
    await world.setTopic('Q', attributes);
    await world.fill('Q', 2);
    await world.age();
    await world.untilExpired();
    await world.setTopic('Q', '+gantry.keep=30d');
    await world.fill('Q', 3);
    await world.age();
    await world.untilExpired(2 * FILE_BYTES);
    await world.broker.stop();
    const { fs, messages } = await world.restore();
    world.broker = await world.add({ fs, config: TAKES_OVER });
    assert.deepEqual([stored(world.broker, 'Q'), await world.numbers('Q')], [5, range(0, 5)]);
    const busy = stored(world.broker, 'Busy') - world.broker.internals.store.older.localMin('Busy', 0);
    assert.equal(messages, 8 + 2 + busy);
  });
}

test('a restore to an earlier time has the messages that were waiting then, or says that they are gone', async (t) => {
  const world = await KeptWorld.withBacklog(t);
  await world.age();
  world.group.aheadMs -= 2 * DAY_MS;
  const inLog = await pointInTime(world);
  world.group.aheadMs += 2 * DAY_MS;
  await world.untilExpired();
  const kept = await pointInTime(world);
  world.consume('T', 6);
  await world.shrink();
  const rewritten = await pointInTime(world);
  await world.ask(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' });
  await world.shrink();
  for (const untilMs of [inLog, kept]) assert.deepEqual(await world.restoredNumbers({ untilMs }), range(0, 8));
  assert.deepEqual(await world.restoredNumbers({ untilMs: rewritten }), [6, 7]);
  assert.equal((await world.restore()).keptBytes, 0);

  world.group.aheadMs += DAY_MS - HOUR_MS / 2;
  await world.untilSettled(() => world.keys('kept/').length === 1);
  assert.deepEqual(await world.restoredNumbers({ untilMs: rewritten }), [6, 7]);
  await assert.rejects(world.restore({ untilMs: kept }), /have left .*choose a point after .*--log-start 65536/);
  assert.deepEqual(await world.restoredNumbers({ untilMs: kept, logStart: FILE_BYTES }), [6, 7]);
});

test('a restore to an earlier time names the groups whose messages were consumed and have expired since', async (t) => {
  const world = await KeptWorld.withBacklog(t);
  await world.age();
  world.group.aheadMs -= 2 * DAY_MS;
  const untilMs = await pointInTime(world);
  world.consume('T', 5);
  world.group.aheadMs += 2 * DAY_MS;
  await world.untilExpired();
  assert.deepEqual(await world.restoredNumbers({ untilMs }), range(5, 8));
  assert.ok(world.logged(/the store lacks 5 messages that \w+ had yet to consume at that point/));
});

test('an interrupted restore fetches only the kept files that it lacks, and removes those that are gone', async (t) => {
  const world = await KeptWorld.withKept(t);
  const fs = world.newDisk();
  let gets = 0;
  let isFailing = true;
  world.bucket.before = (operation, key) => {
    if (operation === 'get' && key.startsWith('kept/')) gets++;
    if (operation === 'get' && key.startsWith('log/') && isFailing) throw new BucketError('refusing', 'not now');
  };
  for (const _attempt of [1, 2]) await assert.rejects(world.restore({}, fs), /not now/);
  assert.equal(gets, 1);
  const path = `/store/kept/${world.keptNames()[0]}`;
  const whole = Buffer.from(readWhole(fs, path)!);
  writeWhole(fs, path, whole.subarray(0, 1000));
  await assert.rejects(world.restore({}, fs), /not now/);
  assert.deepEqual(Buffer.from(readWhole(fs, path)!), whole);

  isFailing = false;
  world.consume('T', 6);
  await world.shrink();
  await world.restore({}, fs);
  const [name] = world.keptNames();
  assert.deepEqual(fs.list('/store/kept').sort(), [name, `${name}.index`]);
});

for (const harm of ['lost', 'corrupt'] as const) {
  test(`a ${harm} part of a kept file is named by verify and a restore, and is uploaded again`, async (t) => {
    const world = await KeptWorld.withKept(t);
    const [key] = world.keys('kept/') as [string];
    const intact = world.bucket.objects.get(key);
    const named = async (quick: boolean) =>
      (await verifyBucket(world.bucket, { quick }))!.problems.map((one) => one.key);
    assert.deepEqual([await named(false), (await verifyBucket(world.bucket))!.keptFiles], [[], 1]);
    if (harm === 'lost') world.bucket.objects.delete(key);
    else world.corrupt(key);
    assert.deepEqual([await named(false), await named(true)], [[key], harm === 'lost' ? [key] : []]);
    await assert.rejects(world.restore(), /lacks an intact copy of 1 part of its kept files.*--log-start 65536/);
    assert.deepEqual(await world.restoredNumbers({ logStart: FILE_BYTES }), []);

    await world.group.until(() => world.cold.scrub.step().then(() => world.findings().includes('backup-damaged')));
    await world.settle();
    assert.deepEqual([world.bucket.objects.get(key), world.findings().includes('backup-damaged')], [intact, false]);
  });
}

test('a kept file that is corrupt on the disk is repaired from the bucket, and never uploaded over a lost part', async (t) => {
  const world = await KeptWorld.withKept(t);
  const { fs } = world.broker.internals;
  const path = `/store/kept/${world.keptNames()[0]}`;
  const whole = Buffer.from(readWhole(fs, path)!);
  const [key] = world.keys('kept/') as [string];
  const object = world.bucket.objects.get(key)!;
  writeWhole(fs, path, Buffer.from(whole).fill(7, 700, 720));
  world.bucket.objects.delete(key);
  await world.cold.scrub.step();
  await world.settle();
  assert.deepEqual([world.keys('kept/'), world.findings().includes('backup-damaged')], [[], true]);
  world.bucket.objects.set(key, object);
  assert.deepEqual([await world.numbers('T'), Buffer.from(readWhole(fs, path)!)], [range(0, 8), whole]);
  assert.ok(world.logged(/is repaired from the bucket/));
});
