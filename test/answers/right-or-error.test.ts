// Calls that once gave a wrong result with a warning now give the right one, or fail.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { complete } from '../../src/cli/run.test.support.ts';
import { AdminClient, Producer, replayDeadLetters, Worker } from '../../src/client/index.ts';
import { silentLogger } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { type StartBrokerOptions, startBroker } from '../../src/testing/index.ts';

async function world(t: TestContext, options: StartBrokerOptions = {}) {
  const mq = await startBroker({ topics: { orders: { readQueueNums: 8, writeQueueNums: 8 } }, ...options });
  const connection = { namesrvAddr: mq.namesrvAddress, logger: silentLogger };
  const producer = new Producer({ ...connection, group: 'shop' });
  const admin = new AdminClient(connection);
  const clients: Array<{ close(): Promise<unknown> }> = [producer, admin];
  t.after(async () => {
    await Promise.all(clients.map((client) => client.close()));
    await mq.stop();
  });
  await Promise.all([producer.start(), admin.start()]);
  return { admin, clients, connection, mq, producer };
}

const range = (count: number): number[] => [...Array(count).keys()];

test('a mistaken delay or option is refused', async (t) => {
  const { connection, mq, producer } = await world(t);
  const mistakes = [{ deliverAt: 1_900_000_000 }, { delaySecond: 60 }, { delayTimeLevel: 3 }, { delayLevel: 19 }];
  for (const mistake of mistakes) {
    await assert.rejects(producer.send({ topic: 'orders', body: 'x', ...mistake }), /not seconds|did you mean|only 18/);
  }
  await producer.send({ topic: 'orders', body: 'past', deliverAt: mq.now() - 1000, ...{ customer: 7 } });
  await producer.send({ topic: 'orders', body: 'last', delayLevel: 18 });
  await mq.advance('3h');
  assert.deepEqual((await mq.messages('orders')).map((one) => one.text()).sort(), ['last', 'past']);
  for (const mistake of [{ orderly: true }, { useTLS: true }]) {
    assert.throws(
      () => new Worker({ ...connection, group: 'g', handler() {}, ...mistake }),
      /did you mean (order|tls)/,
    );
  }
});

test('each message of a batch goes to the queue of its key', async (t) => {
  const { mq, producer } = await world(t);
  const message = (n: number) => ({ topic: 'orders', shardingKey: `order-${n % 5}`, body: `${n}` });
  const { msgIds } = await producer.sendBatch(range(20).map(message));
  const stored = await mq.messages('orders');
  for (const n of range(20)) {
    const { queue } = await producer.send(message(n));
    const inBatch = stored.find((one) => one.text() === `${n}`)!;
    assert.deepEqual([inBatch.queue.queueId, inBatch.msgId], [queue.queueId, msgIds[n]]);
  }
});

for (const order of ['key', 'queue'] as const) {
  test(`a Worker without an order of its own keeps its group's order by ${order}`, async (t) => {
    const { clients, connection, mq, producer } = await world(t);
    await complete(['groups', 'set', 'billing', '--orderly', order, '-n', mq.namesrvAddress]);
    const events = ['created', 'paid', 'shipped'];
    for (const body of events) await producer.send({ topic: 'orders', shardingKey: 'order-17', body });
    const done: string[] = [];
    const worker = new Worker({
      ...connection,
      group: 'billing',
      retryDelayMs: 200,
      handler(message) {
        if (message.text() === 'created' && message.reconsumeTimes === 0) throw new Error('away');
        done.push(message.text());
      },
    });
    clients.push(worker);
    worker.subscribe('orders');
    await worker.start();
    await until(() => done.length === 3);
    assert.deepEqual(done, events);
  });
}

for (const [index, storeConfig] of Object.entries({
  files: {},
  'files, although the settings ask for RocksDB': { indexRocksDBEnable: true, indexFileWriteEnable: false },
})) {
  test(`a look-up finds all messages of a key, and none of a deleted topic, with the index in ${index}`, async (t) => {
    const { admin, mq, producer } = await world(t, { storeConfig });
    const message = (body: string) => ({ topic: 'orders', keys: 'order-17', body });
    await producer.sendBatch(range(70).map(() => message('deleted')));
    await admin.deleteTopic('orders');
    await admin.createTopic('orders');
    // They are stored in the same millisecond.
    await producer.sendBatch(range(150).map((n) => message(`${n}`)));
    const found = async (maxNum?: number) =>
      (await admin.queryMessage('orders', 'order-17', maxNum ? { maxNum } : {})).map((one) => Number(one.text()));
    await until(async () => (await found(1))[0] === 149);
    assert.deepEqual(
      [await found(), await found(1000), await found(100)],
      [range(150), range(150), range(150).slice(50)],
    );
    const { stdout } = await complete([
      'find',
      'orders ',
      'order-17\r',
      '--count',
      '999',
      '--json',
      '-n',
      mq.namesrvAddress,
    ]);
    assert.equal(JSON.parse(stdout).length, 150);
  });
}

test('a reset without force moves only the queues that go back', async (t) => {
  const { admin, mq, producer } = await world(t);
  const queues = (await admin.topicQueues('orders')).slice(0, 2);
  const fill = async () => {
    for (const queue of queues)
      await producer.sendBatch(
        range(5).map(() => ({ topic: 'orders', body: 'x' })),
        { queue },
      );
  };
  await fill();
  await mq.advance('1m');
  const time = mq.now();
  await fill();
  const where = ['-n', mq.namesrvAddress];
  const resets = {
    program: () => admin.resetOffset('program', 'orders', time, false),
    command: () =>
      complete(['resetOffsetByTime', '-g', 'command', '-t', 'orders', '-s', `${time}`, '-f', 'false', ...where]),
    mqadmin: async () => {
      const fields = { group: 'mqadmin', topic: 'orders', timestamp: time, isForce: false };
      await admin.instance.invokeBroker(mq.address, RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, fields, null);
    },
  };
  for (const [group, reset] of Object.entries(resets)) {
    await complete(['groups', 'set', group, ...where]);
    for (const [at, offset] of [2, 9].entries()) await admin.updateConsumerOffset(group, queues[at]!, offset);
    await reset();
    assert.deepEqual(
      range(2).map((queueId) => mq.committedOffset(group, 'orders', queueId)),
      [2, 5],
      group,
    );
  }
});

test('a replayed dead letter returns to its queue, whichever hash has chosen that', async (t) => {
  const { admin, clients, connection, mq, producer } = await world(t);
  const queues: number[] = [];
  const worker = new Worker({
    ...connection,
    group: 'ledger',
    order: 'queue',
    maxReconsumeTimes: 0,
    handler({ queue }) {
      if (queues.push(queue.queueId) <= 8) throw new Error('away');
    },
  });
  clients.push(worker);
  worker.subscribe('orders');
  await worker.start();
  for (const queue of await admin.topicQueues('orders')) {
    await producer.send({ topic: 'orders', shardingKey: 'one key', body: 'x' }, { queue });
  }
  await until(async () => (await mq.messages('%DLQ%ledger').catch(() => [])).length === 8);
  await assert.rejects(replayDeadLetters({ ...connection, group: 'ledger', topic: 'ordres' }), /no topic ordres/);
  assert.equal(await replayDeadLetters({ ...connection, group: 'ledger' }), 8);
  await until(() => queues.length === 16);
  assert.deepEqual(queues.slice(8).sort(), range(8));
});
