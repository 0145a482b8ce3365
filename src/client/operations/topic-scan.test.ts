// Reads a topic from two brokers.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { silentLogger, sumBy } from '../../common/index.ts';
import { bodyContaining, type MessageSelection, type StoredMessage } from '../../message/index.ts';
import { RequestCode } from '../../remoting/index.ts';
import { startBroker } from '../../testing/index.ts';
import { AdminRequests, ClientInstance, Producer, type ScanOptions, scanTopic } from '../index.ts';

const topic = 'orders';

async function withBrokers(t: TestContext, attributes: Record<string, string> = {}) {
  const topics = { [topic]: { readQueueNums: 3, writeQueueNums: 3, attributes } };
  const a = await startBroker({ topics });
  const b = await startBroker({ topics, namesrvAddress: a.namesrvAddress, config: { brokerName: 'b' } });
  const base = { namesrvAddr: a.namesrvAddress, logger: silentLogger };
  const client = new ClientInstance(base);
  const producer = new Producer({ ...base, client, group: 'P', sendTimeoutMs: 30_000 });
  await producer.start();
  t.after(async () => {
    await producer.close();
    await Promise.all([b.stop(), a.stop()]);
  });
  const requests = new AdminRequests((...request) => client.invokeBroker(...request));
  const queues = async () =>
    (await Promise.all([a, b].map(({ address }) => requests.queuesAt(address, topic, true)))).flat();
  const scan = async (wanted: MessageSelection = {}, options?: ScanOptions): Promise<StoredMessage[]> => {
    const found: StoredMessage[] = [];
    for await (const batch of scanTopic(requests, await queues(), wanted, options)) found.push(...batch);
    return found;
  };
  return { a, client, producer, queues, scan };
}

test('a scan merges all queues by time, decompresses, selects, and needs no more memory than it gets', async (t) => {
  const { a, producer, scan } = await withBrokers(t);
  for (let n = 0; n < 240; n++) {
    await producer.send({ topic, body: `m${n};`.padEnd(n % 50 === 0 ? 9000 : 0), tags: n % 2 === 0 ? 'even' : 'odd' });
  }
  const all = await scan();
  const times = all.map(({ storeTimestamp }) => storeTimestamp);
  assert.deepEqual(
    [new Set(all.map(({ messageId }) => messageId)).size, times],
    [240, times.toSorted((x, y) => x - y)],
  );
  assert.deepEqual(await scan({}, { maxHeldBytes: 1 }), all);
  assert.deepEqual(
    (await scan({ body: bodyContaining('m50;'), tag: 'even' })).map(({ body }) => body.length),
    [9000],
  );
  const [since, until] = [times[60]!, times[200]!];
  const ids = (messages: typeof all) => messages.map(({ messageId }) => messageId).sort();
  assert.deepEqual(
    ids(await scan({ since, until })),
    ids(all.filter((_, at) => times[at]! >= since && times[at]! < until)),
  );
  assert.equal((await scan({ queue: 1, offset: 5, endOffset: 8 })).length, 6);
  assert.deepEqual(a.broker.internals.claims.readersOf(topic), []);
  await assert.rejects(scan({}, { signal: AbortSignal.abort() }), { name: 'AbortError' });
});

test("a queue's size is the sum of its records, also beyond one block of units", async (t) => {
  const { producer, queues, scan } = await withBrokers(t);
  const [queue] = await producer.publishQueues(topic);
  await producer.send({ topic, body: crypto.getRandomValues(new Uint8Array(60_000)) }, { queue: queue! });
  for (let round = 0; round < 2; round++) {
    await producer.sendBatch(
      Array.from({ length: 17_000 }, () => ({ topic, body: 'x' })),
      { queue: queue! },
    );
    assert.equal(
      sumBy(await queues(), ({ bytes }) => bytes!),
      sumBy(await scan(), ({ storeSize }) => storeSize),
    );
  }
});

test('a scan unpacks the batches of a batch queue, which count once in its size', async (t) => {
  const { a, producer, queues, scan } = await withBrokers(t, { 'queue.type': 'BatchCQ' });
  const queue = (await producer.publishQueues(topic)).find(({ brokerName }) => brokerName !== 'b')!;
  const before = a.broker.internals.store.watermarks.wrote;
  for (const name of 'ab')
    await producer.sendBatch(
      [1, 2, 3].map((n) => ({ topic, body: name + n })),
      { queue },
    );
  const bodies = async (wanted = {}) => (await scan(wanted)).map(({ body }) => Buffer.from(body).toString()).join();
  assert.deepEqual([await bodies(), await bodies({ offset: 1, endOffset: 4 })], ['a1,a2,a3,b1,b2,b3', 'a2,a3,b1']);
  assert.equal(
    sumBy(await queues(), ({ bytes }) => bytes!),
    a.broker.internals.store.watermarks.wrote - before,
  );
});

test('a scan reads on if the search for its end has stopped among messages of the same time', async (t) => {
  const { client, producer, queues, scan } = await withBrokers(t);
  const [queue] = await producer.publishQueues(topic);
  // The messages of a batch have one store time.
  await producer.sendBatch(Array(10).fill({ topic, body: 'x' }), { queue: queue! });
  const all = await scan();
  const until = all.at(-1)!.storeTimestamp + 1;
  // RocketMQ 4 answers with any of the messages that are nearest in time, and limits the messages of a pull.
  const requests = new AdminRequests(async (address, code, fields, ...rest) => {
    const answer = await client.invokeBroker(address, code, { ...fields, maxMsgNums: 3 }, ...rest);
    return code === RequestCode.SEARCH_OFFSET_BY_TIMESTAMP ? { ...answer, ext: { offset: '1' } } : answer;
  });
  const found = await Array.fromAsync(scanTopic(requests, await queues(), { until }));
  assert.deepEqual([all.length, found.flat()], [10, all]);
});
