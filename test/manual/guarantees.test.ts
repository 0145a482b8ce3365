// Shows the limits on the page of guarantees that no test of a feature shows: what a weaker set-up loses or repeats.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BucketBrokers } from '../../src/broker/cluster/replication/backup/bucket-brokers.test.support.ts';
import { Group, stored } from '../../src/broker/cluster/replication/role/group.test.support.ts';
import { PullConsumer } from '../../src/client/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { ResponseCode } from '../../src/remoting/index.ts';
import { startBroker } from '../../src/testing/index.ts';

const HOUR_MS = 3_600_000;

test('a failover loses what an asynchronous slave lacks', async (t) => {
  const group = new Group(t);
  const master = await group.start({}, { flushDiskType: 'SYNC_FLUSH' });
  const slave = await group.startSlave();
  await group.send(master);
  await group.copied(master, slave);
  await slave.stop();
  assert.equal(await group.send(master), ResponseCode.SUCCESS);
  assert.equal(stored(master), 2);
  await master.stop();

  const promoted = await group.start({}, {}, slave);
  assert.equal(stored(promoted), 1);
});

test('a crash repeats what was consumed since the last save, and a graceful shutdown does not', async (t) => {
  const broker = await startBroker({ topics: ['T'], config: { flushConsumerOffsetInterval: HOUR_MS } });
  t.after(() => broker.stop());
  const consume = async (body: string): Promise<void> => {
    await broker.publish('T', body);
    const options = { group: 'G', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const;
    const consumer = new PullConsumer({ namesrvAddr: broker.namesrvAddress, ...options });
    await consumer.subscribe('T');
    await consumer.start();
    for await (const message of consumer) {
      assert.equal(message.text(), body);
      await consumer.commit();
      break;
    }
    await consumer.close();
    await until(() => broker.lag('G', 'T') === 0);
  };
  await consume('saved');
  await broker.restart();
  assert.equal(broker.lag('G', 'T'), 0);

  await consume('not saved');
  await broker.restart('kill');
  assert.equal(broker.lag('G', 'T'), 1);
});

test('without its bucket a broker warns, and consumers skip the cold tier', async (t) => {
  const world = await BucketBrokers.start(t);
  await world.setTopic('T');
  await world.fill('T', 100);
  await world.freeze();
  assert.equal(await world.minOffset('T'), 0);

  await world.restart({ config: { gantryBucket: '' } });
  assert.equal((await world.pull('T', 0)).code, ResponseCode.PULL_OFFSET_MOVED);
  assert.equal(await world.minOffset('T'), 100);
  assert.ok(world.logged(/this store used a bucket before/));
});
