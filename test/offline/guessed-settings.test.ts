// Without -c, the tools take a store's settings from its files. None of them may make an intact store look corrupt.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, silentLogger } from '../../src/common/index.ts';
import { MemoryFileSystem, writeWhole } from '../../src/io/index.ts';
import { checkStore, StoreDirectory } from '../../src/offline/index.ts';
import { settingsOf } from '../../src/offline/settings.ts';
import { listIndexFiles } from '../../src/offline/verify/index.ts';
import { MessageStore, PutResult } from '../../src/store/index.ts';
import { putRequest } from '../../src/store/write/put/put-request.test.support.ts';
import { startBroker } from '../../src/testing/index.ts';
import { MEMORY_DIR } from '../../src/testing/start-parts.ts';
import { assertSound, flip, ROOT } from './stores.ts';

async function storeWith(messages: number, settings: object): Promise<StoreDirectory> {
  const fs = new MemoryFileSystem({ directories: [`${ROOT}/config`] });
  const sizes = { mappedFileSizeCommitLog: 8192, mappedFileSizeConsumeQueue: 1000, ...settings };
  const deps = { fs, logger: silentLogger, clock: new FakeClock() };
  const store = await MessageStore.open({ ...sizes, storePathRootDir: ROOT }, deps);
  for (let n = 0; n < messages; n++) {
    const properties = Buffer.from(`KEYS\x01k${n % 50}\x02`);
    store.put(Object.assign(putRequest('T', 'x'), { properties, propertiesEnd: properties.length }), new PutResult());
    await new Promise(setImmediate);
  }
  await store.close();
  return new StoreDirectory(fs, ROOT);
}

// The length of a file with 16 and 85 is also that of one with 21 and 84, which is RocketMQ's ratio.
for (const [maxHashSlotNum, maxIndexNum] of [
  [1, 50],
  [16, 85],
  [16, 4000],
  [1000, 1000],
  [50_003, 70],
] as const) {
  test(`an index with ${maxHashSlotNum} slots and ${maxIndexNum} units is recognised`, async () => {
    for (const messages of [1, 2, 120]) {
      const store = await storeWith(messages, { maxHashSlotNum, maxIndexNum });
      const guessed = settingsOf(store);
      assert.deepEqual([guessed.maxHashSlotNum, guessed.maxIndexNum], [maxHashSlotNum, maxIndexNum], `${messages}`);
      assert.equal((await checkStore(store)).indexUnits, messages);
      await assertSound(store);
    }
  });
}

test('a corrupt index of unusual sizes is still reported', async () => {
  const store = await storeWith(120, { maxHashSlotNum: 16, maxIndexNum: 4000 });
  flip(store.writableFs, listIndexFiles(store.fs, ROOT)[0]!.path, 40 + 16 * 4 + 60 * 20 + 19);
  assert.match((await checkStore(store.reread())).faults[0]!.reason, /^unit 60 follows/);
});

test('an index file without units is intact, whatever its sizes', async () => {
  const store = await storeWith(0, {});
  store.writableFs.removeTree(`${ROOT}/index`);
  store.writableFs.makeDirectory(`${ROOT}/index`);
  const empty = Buffer.alloc(40 + 17 * 4 + 4000 * 20);
  empty.writeInt32BE(1, 36);
  writeWhole(store.writableFs, `${ROOT}/index/20260101000000000`, empty);
  await assertSound(store);
});

test("the timer's precision is recognised", async (t) => {
  const disk = new MemoryFileSystem();
  const broker = await startBroker({
    disk,
    topics: ['T'],
    clock: new FakeClock(1_769_847_300_000),
    config: { timerPrecisionMs: 200 },
  });
  t.after(() => broker.stop());
  await broker.publish('T', { body: 'x', delaySeconds: 3600 });
  await broker.advance('2s');
  await broker.stop();
  const store = new StoreDirectory(disk, `${MEMORY_DIR}/store`);
  assert.equal(settingsOf(store).timerPrecisionMs, 200);
  assert.equal((await checkStore(store)).timerUnits, 1);
  await assertSound(store);
  assert.notDeepEqual((await checkStore(store.reread({ timerPrecisionMs: 1000 }))).faults, []);
});

test('a timer with another precision is sound although it has had no message', async (t) => {
  const disk = new MemoryFileSystem();
  const broker = await startBroker({
    disk,
    clock: new FakeClock(1_769_847_300_600),
    config: { timerPrecisionMs: 200 },
  });
  t.after(() => broker.stop());
  await broker.advance('2s');
  await broker.stop();
  const store = new StoreDirectory(disk, `${MEMORY_DIR}/store`);
  assert.deepEqual((await checkStore(store)).faults, []);
  assert.notDeepEqual((await checkStore(store.reread({ timerPrecisionMs: 1000 }))).faults, []);
});
