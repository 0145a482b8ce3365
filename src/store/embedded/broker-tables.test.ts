// A broker on the directory of a `Store` serves its topics and keeps its retention, and the other way round.

import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { type TestContext, test } from 'node:test';
import { AdminRequests, applyPurge, ClientInstance, planPurge } from '../../client/index.ts';
import { SeededRandom, silentLogger, systemClock } from '../../common/index.ts';
import { MemoryFileSystem, readWhole } from '../../io/index.ts';
import { consumedHours, limitHours } from '../../protocol/index.ts';
import { crashDisk } from '../../testing/crash.ts';
import { startBroker } from '../../testing/index.ts';
import type { MessageStoreConfig } from '../index.ts';
import { entriesOf, layoutsIn, readTable } from '../tables/index.ts';
import { leaveRows } from '../tables/rows.test.support.ts';
import { Store } from './index.ts';

const storeConfig = {
  mappedFileSizeCommitLog: 1 << 16,
  mappedFileSizeConsumeQueue: 2000,
  maxHashSlotNum: 100,
  maxIndexNum: 400,
};
const FOR_EVER = 2 ** 31 - 1;

function directory(t: TestContext) {
  const dir = mkdtempSync(`${tmpdir()}/gantry-`);
  t.after(() => rmSync(dir, { recursive: true }));
  const open = (more: Partial<MessageStoreConfig> = {}) => Store.open(`${dir}/store`, { ...storeConfig, ...more });
  const serve = (more: Partial<MessageStoreConfig> = {}) =>
    startBroker({ dir, storeConfig: { ...storeConfig, ...more } });
  const retention = async (more: Partial<MessageStoreConfig> = {}) => {
    await using broker = await serve(more);
    const { store } = broker.broker.internals;
    return [consumedHours(store), limitHours(store), store.config.cleanFileForciblyEnable];
  };
  return { dir, open, serve, retention };
}

test('a broker serves the topics of a Store, also of one that has recorded none', async (t) => {
  const { dir, open, serve } = directory(t);
  const store = await open();
  await store.append([0, 5].map((queueId) => ({ topic: 'ledger', queueId, body: 'event' })));
  const queues = [0, 5].map((queueId) => ({ queueId, firstOffset: 0, nextOffset: 1 }));
  assert.deepEqual(await store.topics(), [{ topic: 'ledger', queues }]);
  await store.close();
  rmSync(`${dir}/store/config`, { recursive: true });
  await (await open()).close();
  await using broker = await serve();
  assert.equal(broker.broker.internals.topics.select('ledger')?.readQueueNums, 6);
  assert.equal((await broker.messages('ledger')).length, 2);
});

test('a Store imports the tables that Java has left in RocksDB before it adds a topic', async () => {
  const fs = new MemoryFileSystem({ directories: ['/store/config'] });
  const topics = { topicConfigTable: { old: { topicName: 'old' } } };
  await leaveRows(fs, '/store', 'v1', { topics, consumerOffsets: { offsetTable: { 'old@G': { 0: 1 } } } });
  const deps = { fs, clock: systemClock, logger: silentLogger };
  const store = await Store.open('/store', storeConfig, deps);
  await store.append({ topic: 'new', body: 'event' });
  await store.close();
  const names = [
    ...entriesOf(readTable(deps, '/store', 'topics')?.json, 'topicConfigTable').keys(),
    ...entriesOf(readTable(deps, '/store', 'consumerOffsets')?.json, 'offsetTable').keys(),
  ];
  assert.deepEqual([names.sort(), layoutsIn(fs, '/store')], [['new', 'old', 'old@G'], ['json']]);
});

test('the queue of an acknowledged message is in the table after a power failure', async () => {
  const fs = new MemoryFileSystem();
  const store = await Store.open('/s', storeConfig, { fs, logger: silentLogger });
  fs.fail({ operation: 'write', path: /topics\.json/, times: 1 });
  await assert.rejects(store.append({ topic: 'ledger', body: 'event' }), /the table of topics cannot be saved/);
  await store.commit([{ topic: 'ledger', queueId: 2, body: 'event' }]);
  const saved = readWhole(crashDisk(fs, 'power cut', new SeededRandom(1)), '/s/config/topics.json')!;
  assert.equal(JSON.parse(Buffer.from(saved).toString()).topicConfigTable.ledger.readQueueNums, 3);
});

test('a broker has the retention of the Store that ran last, unless it is given another', async (t) => {
  const { open, retention } = directory(t);
  await (await open()).close();
  assert.deepEqual(await retention(), [FOR_EVER, Infinity, false]);
  await (await open({ fileReservedTime: 168 })).close();
  assert.deepEqual(await retention(), [168, 168, false]);
  await (await open()).close();
  assert.deepEqual(await retention(), [FOR_EVER, Infinity, false]);
  assert.deepEqual(await retention({ fileReservedTime: 24 }), [24, 24, false]);
});

test("a Store reads a broker's compressed bodies, and leaves its retention and its topics as they are", async (t) => {
  const { open, serve, retention } = directory(t);
  const text = 'x'.repeat(5000);
  const first = await serve();
  await first.publish('orders', text);
  const orders = first.broker.internals.topics.select('orders');
  await first.stop();
  const store = await open();
  const [{ topic, queues }] = (await store.topics()) as [Awaited<ReturnType<Store['topics']>>[0]];
  const [message] = await Array.fromAsync(store.read(topic, { queueId: queues[0]!.queueId }));
  assert.deepEqual([message!.body.toString(), message!.sysFlag], [text, 0]);
  await store.append([
    { topic, body: 'event' },
    { topic: 'ledger', body: 'event' },
  ]);
  await store.close();
  assert.deepEqual(await retention(), [72, Infinity, true]);
  await using broker = await serve();
  const { topics } = broker.broker.internals;
  assert.deepEqual([topics.select('orders'), topics.has('ledger')], [orders, true]);
});

test('the events of a Store that has recorded only its fileReservedTime stay, and that record stays too', async (t) => {
  const { dir, open, retention } = directory(t);
  await (await open()).close();
  const path = `${dir}/store/config/gantrySettings.json`;
  const saved = () => JSON.parse(readFileSync(path, 'utf8')).table;
  const { gantryKeepConsumedHours: _, ...table } = saved();
  assert.equal(table.fileReservedTime.value, String(FOR_EVER));
  writeFileSync(path, JSON.stringify({ table }));
  for (let start = 0; start < 2; start++) assert.deepEqual(await retention(), [FOR_EVER, Infinity, false]);
  assert.deepEqual(saved().fileReservedTime, table.fileReservedTime);
});

test('a Store finds no message that a broker has purged', async (t) => {
  const { open, serve } = directory(t);
  const first = await open();
  const purged = await first.append({ topic: 'orders', keys: 'k', body: 'purged' });
  await first.append({ topic: 'other', keys: 'k', body: 'other' });
  await first.close();
  const broker = await serve();
  const client = new ClientInstance({ namesrvAddr: broker.namesrvAddress });
  client.acquire();
  const requests = new AdminRequests((...request) => client.invokeBroker(...request));
  const masters = [{ address: broker.address, brokerName: 'a', cluster: '' }];
  await applyPurge(requests, await planPurge({ requests, masters }, 'orders', undefined));
  await client.release();
  await broker.stop();
  await using store = await open();
  await store.commit([{ topic: 'orders', keys: 'k', body: 'new' }], {
    ifLast: [{ topic: 'orders', key: 'k', id: null }],
  });
  const found = [
    ...(await Array.fromAsync(store.read('orders'))),
    ...(await store.findByKey('orders', 'k')),
    ...(await store.findByKey('other', 'k')),
  ];
  assert.deepEqual(
    found.map(({ body }) => body.toString()),
    ['new', 'new', 'other'],
  );
  assert.equal(await store.findById(purged.id), undefined);
  assert.deepEqual(await store.offsets('orders'), { queueId: 0, firstOffset: 1, nextOffset: 2 });
});
