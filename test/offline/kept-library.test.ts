// A `Store` opens a directory in which a broker has kept messages aside.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { DAY_MS, type FakeClock, silentLogger } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import type { StoreDirectory } from '../../src/offline/index.ts';
import { Store, type StoreMessage } from '../../src/store/embedded/index.ts';
import type { MessageStoreConfig } from '../../src/store/index.ts';
import { flipKept, keptStore, ORDERS, SIZES } from './kept-stores.ts';

const ALL = ['0:first', '1:second', '4:third', '6:new'];

async function open(
  t: TestContext,
  { writableFs: fs, clock, root }: StoreDirectory,
  settings: Partial<MessageStoreConfig> = {},
) {
  const store = await Store.open(root, { ...SIZES, ...settings }, { fs, clock, logger: silentLogger });
  t.after(() => store.close());
  return store;
}

async function texts(messages: AsyncIterable<StoreMessage>): Promise<string[]> {
  return await Array.fromAsync(messages, ({ body, offset }) => `${offset}:${body}`);
}

test('every read finds kept messages, and passes over their gaps', async (t) => {
  const store = await open(t, await keptStore(ORDERS));
  assert.deepEqual(await texts(store.read('orders')), ALL);
  assert.deepEqual(await texts(store.read('orders', { from: 2 })), ALL.slice(2));
  assert.deepEqual(await texts(store.readByKey('orders', 'all')), ALL);
  const [third] = await store.findByKey('orders', 'key-third');
  assert.equal((await store.findById(third!.id))!.offset, 4);
  assert.equal((await store.findByTime('orders', third!.storeTimestamp - 1500))!.offset, 4);
});

test('a condition sees a kept last message', async (t) => {
  const store = await open(t, await keptStore(ORDERS));
  const key = 'key-second';
  const commit = (id: string | null) =>
    store.commit([{ topic: 'orders', keys: key, body: 'next' }], { ifLast: [{ topic: 'orders', key, id }] });
  await assert.rejects(commit(null), { code: 'CONFLICT' });
  await commit((await store.findByKey('orders', key))[0]!.id);
});

for (const [body, others] of [
  ['second', ['0:first', '4:third', '6:new']],
  ['third', ['0:first', '1:second', '6:new']],
] as const) {
  test(`the corrupt ${body} kept message is not taken for a gap, and passes no condition`, async (t) => {
    const directory = await keptStore(ORDERS);
    flipKept(directory, body);
    const store = await open(t, directory);
    await assert.rejects(texts(store.read('orders')), { code: 'STORE_DAMAGED' });
    assert.deepEqual(await texts(store.read('orders', { onCorrupt: 'skip' })), others);
    const ifLast = [{ topic: 'orders', key: `key-${body}`, id: null }];
    await assert.rejects(store.commit([{ topic: 'orders', body: 'next' }], { ifLast }), { code: 'STORE_DAMAGED' });
  });
}

test('kept messages expire only by a retention that is set, and their keys then have no message', async (t) => {
  const directory = await keptStore(ORDERS);
  const clock = directory.clock as FakeClock;
  const step = (): void => clock.advance(10_000);
  const unlimited = await open(t, directory);
  clock.jump(100 * DAY_MS);
  let steps = 0;
  await until(() => ++steps > 100, { step });
  assert.deepEqual(await texts(unlimited.read('orders')), ALL);
  await unlimited.close();

  const store = await open(t, directory, { fileReservedTime: 24 });
  const ifLast = [{ topic: 'orders', key: 'key-first', id: null }];
  await assert.rejects(store.commit([{ topic: 'other', body: 'a' }], { ifLast }), { code: 'CONFLICT' });
  await until(() => directory.fs.list(`${directory.root}/kept`).length === 0, { step });
  assert.deepEqual(await texts(store.read('orders')), ['6:new']);
  await store.commit([{ topic: 'other', body: 'a' }], { ifLast });
});
