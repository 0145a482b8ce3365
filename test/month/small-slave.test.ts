import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Producer, PushConsumer } from '../../src/client/index.ts';
import { pause, silentLogger, systemClock } from '../../src/common/index.ts';
import { MemoryFileSystem } from '../../src/io/index.ts';
import { startCluster } from '../../src/testing/index.ts';
import { brokerOf } from '../../src/testing/whole.test.support.ts';

const FILE_BYTES = 512 * 1024;

test('a slave whose smaller disk a backlog has filled follows again when the backlog is consumed', async (t) => {
  const cluster = await startCluster({
    replicas: 3,
    topics: { orders: { readQueueNums: 1, writeQueueNums: 1 } },
    storeConfig: { mappedFileSizeCommitLog: FILE_BYTES, maxHashSlotNum: 100, maxIndexNum: 1000 },
  });
  const options = { namesrvAddr: cluster.namesrvAddress, logger: silentLogger };
  const producer = new Producer({ ...options, group: 'shop', compressMsgBodyOverHowmuch: FILE_BYTES });
  let received = 0;
  const consumer = new PushConsumer({ ...options, group: 'billing', handler: () => void received++ });
  t.after(async () => {
    await Promise.all([producer.close(), consumer.close()]);
    await cluster.stop();
  });
  const until = async (what: string, holds: () => boolean): Promise<void> => {
    for (let round = 0; !holds(); round++) {
      assert.ok(round < 400, `it never happens that ${what}`);
      await pause(systemClock, 50);
      await cluster.advance('10s');
    }
  };
  const master = brokerOf(cluster.master()).internals.store;
  const small = cluster.members.find((member) => member !== cluster.master())!;
  const slave = brokerOf(small).internals.store;
  assert.ok(small.disk instanceof MemoryFileSystem);
  small.disk.fillAfter(8 * FILE_BYTES);

  await producer.start();
  for (let n = 0; n < 96; n++) await producer.send({ topic: 'orders', body: 'x'.repeat(60_000) });
  await until('the disk is full', () => slave.writeRefusal !== undefined);
  await cluster.advance('10m');
  assert.equal(slave.watermarks.minimum, 0);

  consumer.subscribe('orders');
  await consumer.start();
  await until('the backlog is consumed', () => received >= 96);
  await until('the slave has the whole log', () => slave.watermarks.wrote === master.watermarks.wrote);
  assert.ok(slave.watermarks.minimum > 0);
});
