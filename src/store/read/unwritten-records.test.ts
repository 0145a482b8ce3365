// With the transient store pool, a sender has its answer while the record is still in memory only.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RecordView } from '../../message/index.ts';
import { Bench } from '../derived/consume-queue/queue-stores.test.support.ts';

async function withPool(): Promise<Bench> {
  const bench = new Bench(1000, { flushDiskType: 'ASYNC_FLUSH', transientStorePoolEnable: true });
  await bench.open();
  return bench;
}

test('a record that is acknowledged and not yet in the file is found by its offset', async () => {
  const bench = await withPool();
  const { store } = bench;
  const { wroteOffset, wroteBytes } = await bench.put('T');
  assert.equal(store.watermarks.committed, wroteOffset);
  assert.equal((await store.recordAt(wroteOffset))?.length, wroteBytes);
  assert.notEqual(store.recordInMemory(wroteOffset, new RecordView()), undefined);
  assert.equal(await store.recordAt(wroteOffset + 1), undefined);
  assert.equal(await store.recordAt(wroteOffset + wroteBytes), undefined);
  await store.close();
});

test('who waits for the dispatch of a record does not wait for the interval of the pool', async () => {
  const bench = await withPool();
  const { store } = bench;
  for (let n = 1; n <= 10; n++) {
    await bench.put('T', {}, 3000);
    await store.whenDispatched(Number.POSITIVE_INFINITY);
    assert.equal(store.maxOffsetInQueue('T', 0), n);
  }
  await store.close();
});
