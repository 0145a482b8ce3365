import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { FakeClock, NO_FAIL_STOP, promised, silentLogger } from '../../../common/index.ts';
import { MemoryFileSystem } from '../../../io/index.ts';
import { RangeReader, ReadScheduler } from '../../log/segment/index.ts';
import { ConsumeQueueStore } from './consume-queue-store.ts';

function openQueues(): { fs: MemoryFileSystem; store: ConsumeQueueStore } {
  const fs = new MemoryFileSystem({ directories: ['/s'] });
  const clock = new FakeClock(0);
  const ranges = new RangeReader(new ReadScheduler({ clock, maxBytes: 1, bytesPerSecond: 1 }), clock);
  const store = new ConsumeQueueStore({
    fs,
    clock,
    logger: silentLogger,
    failStop: NO_FAIL_STOP,
    ranges,
    root: '/s/queues',
    fileSize: 200,
  });
  return { fs, store };
}

test('a sync does not count for a queue that has begun again meanwhile', async () => {
  const { fs, store } = openQueues();
  const queue = store.findOrCreate('T', 0);
  for (let n = 0; n < 3; n++) store.put(queue, 100 * n, 100, 0, n);
  const syncs = fs.hold('sync');
  const flushed = promised((done) => store.flush(done));
  while (syncs.waiting === 0) await setImmediate();
  store.clear(queue);
  store.put(queue, 300, 100, 0, 0);
  syncs.end();
  await flushed;
  assert.equal(queue.synced, 0);
  await promised((done) => store.flush(done));
  assert.equal(queue.synced, 1);
});

test('units that take the place of truncated ones are synced, although those were', async () => {
  const { store } = openQueues();
  const queue = store.findOrCreate('T', 0);
  for (let n = 0; n < 3; n++) store.put(queue, 100 * n, 100, 0, n);
  await promised((done) => store.flush(done));
  queue.truncateTo(1, 100);
  store.put(queue, 100, 50, 0, 1);
  assert.deepEqual([queue.synced, queue.maxOffset], [1, 2]);
  await promised((done) => store.flush(done));
  assert.equal(queue.synced, 2);
});
