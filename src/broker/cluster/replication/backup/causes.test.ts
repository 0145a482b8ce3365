// What a broker with a bucket tells its operator.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BucketError } from '../../../../bucket/index.ts';
import type { BucketOperation } from '../../../../bucket/target/memory-bucket.test.support.ts';
import { brokerSnapshot, diagnose } from '../../../operate/diagnosis/index.ts';
import { BucketBrokers, DAY_MS, range } from './bucket-brokers.test.support.ts';

async function bucketFindings(world: BucketBrokers): Promise<string[]> {
  const findings = diagnose(await brokerSnapshot(world.broker.internals));
  return findings.filter(({ id }) => /^(backup|cold)-/.test(id)).map(({ text }) => text);
}

function deny(world: BucketBrokers, denied: BucketOperation): void {
  world.bucket.before = (operation) => {
    if (operation === denied) throw new BucketError('refusing', 'AccessDenied');
  };
}

for (const right of ['get', 'delete'] as const) {
  test(`a missing right to ${right} is named until it is granted, and the check stores nothing`, async (t) => {
    const world = await BucketBrokers.start(t);
    const { rights } = world.broker.internals.backup!;
    await world.settle();
    deny(world, right);
    const { puts } = world.bucket.counts;
    await rights.check();
    assert.equal(world.bucket.counts.puts, puts);
    for (let file = 0; file < 4; file++) {
      assert.match(
        (await bucketFindings(world)).join('\n'),
        RegExp(`^The bucket does not let this broker ${right} .*$`),
      );
      await world.fill('T', 3, { bytes: 22_000 });
      await world.settle();
    }
    assert.ok(!world.logged(/Resolved: (Indexing or expiry|The bucket)/));

    world.bucket.before = undefined;
    await world.settle();
    await rights.check();
    assert.deepEqual(await bucketFindings(world), []);
    const counts = { ...world.bucket.counts };
    await rights.check();
    assert.deepEqual(world.bucket.counts, counts);
  });
}

test('while the right to get is missing, the granted right to delete is not tried at every look', async (t) => {
  const world = await BucketBrokers.start(t);
  let tries = 0;
  world.bucket.before = (operation, key) => {
    if (operation === 'get') throw new BucketError('refusing', 'AccessDenied');
    if (operation === 'delete' && key === 'no-such-object') tries++;
  };
  for (let look = 0; look < 3; look++) await world.broker.internals.backup!.rights.check();
  assert.equal(tries, 1);
});

test('reads from the bucket do not count as reads that compete for the disk', async (t) => {
  const world = await BucketBrokers.start(t);
  await world.setTopic('T');
  await world.fill('T', 10);
  await world.freeze();
  assert.deepEqual(await world.numbers('T'), range(0, 10));
  assert.equal(world.broker.internals.stats.coldBytes, 0);
});

test('the size of the bucket includes a topic that is kept longer than the log', async (t) => {
  const world = await BucketBrokers.start(t, { store: { gantryBucketReservedHours: 168 } });
  const backup = world.broker.internals.backup!;
  await world.setTopic('Long', '+gantry.keep=30d');
  await world.fill('Long', 200);
  await world.freeze();
  world.group.aheadMs += 8 * DAY_MS;
  await world.settle();
  await backup.coldSize.check();
  const stored = world.keys('cold/').reduce((sum, key) => sum + world.bucket.objects.get(key)!.length, 0);
  const { bytes, coldBytes } = (await brokerSnapshot(world.broker.internals)).bucket!;
  assert.ok(stored > 200 * 400 && stored > bytes);
  assert.equal(coldBytes, stored);
  const { lists } = world.bucket.counts;
  await backup.coldSize.check();
  assert.equal(world.bucket.counts.lists, lists);
});

test('a slave loads the newest catalog before it says that the bucket lacks a file', async (t) => {
  const world = await BucketBrokers.start(t);
  await world.fill('T', 1);
  await world.settle();
  const slave = await world.add({ config: { brokerId: 1 }, store: { brokerRole: 'SLAVE' } });
  await world.group.copied(world.broker, slave);
  await slave.internals.backup!.cold.check();
  await world.fill('T', 3, { bytes: 22_000 });
  await world.group.copied(world.broker, slave);
  await world.settle();
  // The slave makes no look of its own within the test, so only retention can have loaded the catalog.
  await world.emptyDisk(slave);
  assert.ok(slave.internals.store.watermarks.minimum > 0);
});
