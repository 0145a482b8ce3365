// A few waiting messages don't hold the log in the bucket: they move into a kept file, which the backup copies.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BucketError } from '../../../../bucket/target/index.ts';
import { SeededRandom } from '../../../../common/index.ts';
import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import { HOUR_MS, stored } from '../role/group.test.support.ts';
import { DAY_MS, FILE_BYTES, range } from './bucket-brokers.test.support.ts';
import { KeptWorld } from './kept-world.test.support.ts';

const SLAVE = { config: { brokerId: 1 }, store: { brokerRole: 'SLAVE' } } as const;
const NO_BUCKET = { config: { gantryBucket: '' }, store: { gantryLocalReservedBytes: 0 } };

function refuseKept(world: KeptWorld, refused: 'get' | 'put'): void {
  world.bucket.before = (operation, key) => {
    if (operation === refused && key.startsWith('kept/')) throw new BucketError('refusing', 'refused by the test');
  };
}

/** Lets a broker without a bucket keep the waiting messages of its closed files aside. */
async function keepOnDisk(world: KeptWorld): Promise<void> {
  await world.traffic();
  world.group.aheadMs += 4 * DAY_MS;
  await world.traffic();
  const { store } = world.broker.internals;
  const last = Math.floor(store.watermarks.wrote / FILE_BYTES) * FILE_BYTES;
  world.group.aheadMs += 4 * DAY_MS;
  await world.traffic();
  await world.group.until(() => {
    store.retention.request();
    return store.watermarks.minimum >= last - FILE_BYTES;
  });
}

test('a small backlog outlasts its log in the bucket unchanged, and leaves the bucket once it is consumed', async (t) => {
  const world = await KeptWorld.withBacklog(t);
  const before = await world.drain('T');
  await world.age();
  assert.deepEqual([world.keptNames(), world.version], [[], 1]);
  await world.untilExpired();
  await world.untilSettled(() => world.keys('log/00000000000000000000/').length === 0);
  assert.deepEqual(await world.drain('T'), before);
  assert.deepEqual([await world.byKey('T', 'k3'), await world.offsetAt('T', 1)], [[3], 0]);
  assert.deepEqual([world.keys('kept/').length, world.version], [1, 2]);
  assert.ok(!world.logged(/unread messages are removed/));

  await world.setTopic('New');
  await world.settle();
  world.consume('T', 8);
  await world.shrink();
  assert.deepEqual([world.keys('kept/').length, world.version], [1, 1]);
  assert.deepEqual(new Set(world.manifest.tables.map(({ key }) => world.versionOf(key))), new Set([1]));
  world.group.aheadMs += DAY_MS;
  await world.untilSettled(() => world.keys('kept/').length === 0);
});

test('the log stays until a manifest and the replicas have the kept file, and is moved only once', async (t) => {
  const world = await KeptWorld.withBacklog(t);
  const { heldLog, store } = world.broker.internals;
  const moves = t.mock.method(store.retention, 'prepareMoveFromOlder');
  const stays = async (where: RegExp): Promise<void> => {
    for (let check = 0; check < 3; check++) await world.settle();
    assert.deepEqual([store.older.minimum, world.keptNames().length], [0, 1], String(where));
  };
  await world.age();
  refuseKept(world, 'put');
  await world.untilSettled(() => world.keptNames().length > 0);
  const movesMade = moves.mock.callCount();
  await stays(/backup/);
  world.group.aheadMs += HOUR_MS;
  await world.untilSettled(() => world.logged(/its kept file has not reached the backup/));
  assert.ok(world.logged(/kept files cannot be copied/));

  const haveKept = t.mock.method(heldLog.replicas, 'haveKept', () => false);
  world.bucket.before = undefined;
  await world.untilSettled(() => world.version === 2);
  await stays(/replica/);
  haveKept.mock.restore();
  await world.untilExpired();
  assert.equal(moves.mock.callCount(), movesMade);
});

for (const change of ['a reset', 'a rewrite'] as const) {
  test(`a range is moved again after ${change} while its kept file waits`, async (t) => {
    const world = await KeptWorld.withBacklog(t);
    world.consume('T', 4);
    const haveKept = t.mock.method(world.broker.internals.heldLog.replicas, 'haveKept', () => false);
    await world.age();
    await world.untilSettled(() => world.version === 2);
    if (change === 'a rewrite') {
      world.consume('T', 7);
      await world.shrink();
    }
    const first = change === 'a reset' ? 0 : 5;
    world.consume('T', first);
    haveKept.mock.restore();
    await world.untilExpired();
    assert.deepEqual([await world.numbers('T'), await world.restoredNumbers()], [range(first, 8), range(first, 8)]);
  });
}

test('a reset while other topics are repacked keeps the range from expiring without its messages', async (t) => {
  const world = await KeptWorld.withBacklog(t);
  await world.setTopic('Long', '+gantry.keep=30d');
  await world.fill('Long', 3);
  world.consume('T', 4);
  await world.age();
  world.bucket.before = (operation, key) => {
    if (operation === 'put' && key.startsWith('cold/topics/')) world.consume('T', 0);
  };
  await world.untilExpired();
  assert.deepEqual([await world.numbers('T'), await world.numbers('Long')], [range(0, 8), range(0, 3)]);
  const [file] = world.broker.internals.store.kept.all;
  assert.deepEqual(
    file!.runs.map(({ topic }) => topic),
    ['T'],
  );
});

test('a file that is full of waiting messages moves once enough of the log has expired behind it', async (t) => {
  const world = await KeptWorld.withBacklog(t);
  await world.fill('T', 60);
  await world.age();
  await world.settle();
  assert.deepEqual([world.manifest.start, world.keptNames()], [0, []]);
  for (let file = 0; file < 8; file++) await world.traffic();
  await world.age();
  await world.untilExpired(8 * FILE_BYTES);
  assert.deepEqual(await world.numbers('T'), range(0, 68));
});

test('the backlog of a deleted topic is not kept for a new topic of its name', async (t) => {
  const world = await KeptWorld.withBacklog(t);
  await world.age();
  await world.ask(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' });
  await world.setTopic('T');
  world.consume('T', 0);
  await world.fill('T', 3);
  const moves = t.mock.method(world.broker.internals.store.retention, 'prepareMoveFromOlder');
  await world.untilExpired();
  assert.deepEqual([moves.mock.callCount(), await world.numbers('T')], [0, range(0, 3)]);
});

test('beyond a written limit a timed message is kept, and only the unread ones are announced as removed', async (t) => {
  const world = await KeptWorld.withBacklog(t, { store: { gantryBucketReservedHours: 168 } });
  const announced = t.mock.method(world.broker.internals.store.retention, 'announce');
  await world.group.send(world.broker, { TIMER_DELAY_SEC: String(2 * 86_400) }, 'Timed');
  world.broker.internals.store.config.gantryBucketReservedHours = 1;
  await world.traffic();
  await world.settle();
  await world.emptyDisk();
  world.group.aheadMs += 2 * HOUR_MS;
  await world.untilExpired();
  assert.deepEqual([await world.numbers('T'), world.keptNames().length], [[], 1]);
  assert.ok(announced.mock.calls[0]!.arguments[0].moves.some(({ topic }) => topic === 'T'));
  assert.ok(world.logged(/unread messages are removed now/));
  world.group.aheadMs += 2 * DAY_MS;
  await world.group.until(() => stored(world.broker, 'Timed') === 1);
});

test('gantryBucketReservedHours limits kept files after its grace period, and fileReservedTime does not', async (t) => {
  const world = await KeptWorld.withKept(t);
  const stays = async (): Promise<void> => {
    await world.settle();
    const { retention } = world.broker.internals.store;
    const limit = t.mock.method(world.broker.internals.heldLog, 'unreadIn');
    await world.group.until(() => {
      retention.request();
      return limit.mock.callCount() > 3;
    });
    assert.deepEqual(await world.numbers('T'), range(0, 8));
  };
  await world.restart({ store: { fileReservedTime: 1 } });
  await stays();
  await world.restart({ store: { gantryBucketReservedHours: 30 * 24 } });
  await stays();
  await world.restart({ store: { gantryBucketReservedHours: 24 } });
  await stays();
  await world.setTopic('T', '+gantry.keep=30d');
  world.group.aheadMs += 2 * DAY_MS;
  await stays();
  await world.setTopic('T', '-gantry.keep');
  await world.shrink();
  assert.deepEqual(await world.numbers('T'), []);
});

test('kept files from before the bucket are uploaded, and the backup is incomplete until then', async (t) => {
  const world = await KeptWorld.withBacklog(t, NO_BUCKET);
  await keepOnDisk(world);
  refuseKept(world, 'put');
  await world.restart();
  await world.settle();
  const { backup } = world.broker.internals;
  assert.deepEqual([world.version, backup!.status.behindBytes > 0], [2, true]);
  await assert.rejects(world.restore(), /had 1 kept file left to upload.*--log-start/);
  world.bucket.before = undefined;
  await backup!.uploadLast();
  assert.deepEqual([backup!.status.behindBytes, await world.restoredNumbers()], [0, range(0, 8)]);
});

test('messages that were kept while the backup was off are not skipped, and outlast the gap', async (t) => {
  const world = await KeptWorld.withBacklog(t);
  await world.traffic();
  await world.fill('T', 1);
  await world.settle();
  await world.restart(NO_BUCKET);
  await world.fill('T', 1);
  await world.setTopic('Only');
  await world.fill('Only', 2);
  await keepOnDisk(world);
  await world.restart();
  await world.fill('T', 2);
  await world.traffic();
  await world.settle();
  await world.emptyDisk();
  const all = [range(0, 12), range(0, 2)];
  assert.deepEqual([await world.numbers('T'), await world.numbers('Only')], all);
  const { minimum } = world.broker.internals.store.watermarks;
  world.group.aheadMs += 8 * DAY_MS;
  await world.untilExpired(minimum);
  assert.deepEqual([await world.numbers('T'), await world.numbers('Only')], all);
});

test('a slave has the kept file before the log expires', async (t) => {
  const world = await KeptWorld.withBacklog(t);
  const slave = await world.add(SLAVE);
  await world.group.until(() => slave.internals.role.hasMaster);
  await world.group.copied(world.broker, slave);
  await world.age();
  await world.untilExpired();
  assert.deepEqual([world.keptNames(slave).length, world.keptNames(slave)], [1, world.keptNames()]);
});

test('a master that has never had a kept file keeps it in the backup, and its readers wait for it', async (t) => {
  const world = await KeptWorld.withKept(t);
  const names = world.keptNames();
  await world.broker.stop();
  world.broker.internals.fs.removeTree('/store/kept');
  let letThrough = (): void => {};
  const held = new Promise<void>((resolve) => {
    letThrough = resolve;
  });
  world.bucket.before = (operation, key) => (operation === 'get' && key.startsWith('kept/') ? held : undefined);
  world.broker = await world.add({ fs: world.broker.internals.fs });
  await world.settle();
  world.group.aheadMs += 2 * DAY_MS;
  await world.settle();
  const { code, remark } = await world.pull('T', 0);
  assert.deepEqual([code, await world.minOffset('T'), world.version], [ResponseCode.SYSTEM_ERROR, 0, 2], remark ?? '');
  await assert.rejects(world.broker.internals.store.older.recordAt(0), /has not fetched the kept file/);
  letThrough();
  await world.untilSettled(() => world.keptNames().length > 0);
  assert.deepEqual([world.keptNames(), await world.numbers('T')], [names, range(0, 8)]);
  assert.equal(world.keys('kept/').length, 1);
});

test('while the bucket is away at a start, the readers of kept messages wait instead of skipping them', async (t) => {
  const world = await KeptWorld.withKept(t);
  await world.fill('T', 2);
  await world.broker.stop();
  world.bucket.outage = 'away';
  world.broker = await world.add({ fs: world.broker.internals.fs });
  assert.equal((await world.pull('T', 0)).code, ResponseCode.SYSTEM_ERROR);
  world.bucket.outage = undefined;
  assert.deepEqual(await world.numbers('T'), range(0, 10));
});

test('with a bucket that fails, loses answers and delivers late, no waiting message is lost or left over', async (t) => {
  for (const seed of [1, 2, 3]) {
    const world = await KeptWorld.withBacklog(t);
    const { bucket } = world;
    const random = new SeededRandom(seed);
    let [read, sent] = [0, 8];
    const fromRead = (numbers: number[]): number[] => numbers.filter((number) => number >= read);
    for (let round = 0; round < 10; round++) {
      bucket.faults = { random, fails: 0.02, losesAnswer: 0.05, arrivesLate: 0.05 };
      await world.fill('T', 4);
      sent += 4;
      read += random.int(4);
      world.consume('T', read);
      await world.traffic();
      world.group.aheadMs += 3 * DAY_MS;
      for (let check = 0; check < 4; check++) {
        await world.settle().catch(() => {});
        world.broker.internals.store.retention.request();
        if (random.int(2) === 0) bucket.deliverLate();
      }
      bucket.faults = undefined;
      if (random.int(4) === 0) await world.restart();
      await world.settle();
      assert.deepEqual(fromRead(await world.numbers('T')), range(read, sent), `seed ${seed}`);
      assert.deepEqual(fromRead(await world.restoredNumbers()), range(read, sent), `seed ${seed}`);
    }
    assert.notDeepEqual(world.keptNames(), []);
    bucket.deliverLate();
    world.consume('T', sent);
    await world.untilSettled(() => {
      world.broker.internals.store.retention.request();
      world.group.aheadMs += HOUR_MS;
      return world.keys('kept/').length === 0;
    });
  }
});
