// Moves of stopped stores between files and RocksDB, on the memory disk.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, SeededRandom, silentLogger } from '../../src/common/index.ts';
import { MemoryFileSystem, writeWhole } from '../../src/io/index.ts';
import { type HexRows, readRows } from '../../src/io/rocksdb/rows.test.support.ts';
import { checkStore, type Migration, migrateStore, StoreDirectory, undoLast } from '../../src/offline/index.ts';
import type { QueueKind } from '../../src/offline/verify/index.ts';
import { MessageStore, PutResult, refuseHalfChangedStore } from '../../src/store/index.ts';
import { TABLE_NAMES, versionOf } from '../../src/store/tables/index.ts';
import { putRequest } from '../../src/store/write/put/put-request.test.support.ts';
import { overwrite } from '../compat/golden.ts';
import { assertStarts, cloneOf, contentOf, rangesOf, simulated } from './rocksdb-stores.ts';
import { assertSound, fingerprint, flip, flipInLog, golden, ROOT } from './stores.ts';

const plain = golden('497-plain-clean');
const FIRST = '0'.repeat(20);
const moved = (store: StoreDirectory, to: QueueKind): Promise<Migration> =>
  migrateStore(store.reread(), { to, write: true });

async function assertMoves(store: StoreDirectory, ...kinds: QueueKind[]): Promise<void> {
  const before = contentOf(store);
  for (const to of kinds) {
    const { settings } = await moved(store, to);
    assert.deepEqual(store.reread().savedQueues.kinds, [to]);
    assert.deepEqual(contentOf(store), before);
    await assertSound(store);
    assert.equal((await moved(store, to)).isNeeded, false);
    assert.deepEqual(await assertStarts(cloneOf(store), settings), []);
  }
}

for (const name of ['497-plain-clean', '550-plain-clean', '550-ext', '550-controller', '550-combine']) {
  test(`${name} moves to RocksDB and back`, async () => assertMoves(await simulated(golden(name)), 'rocksdb', 'file'));
}

for (const name of ['550-rocksdb', '550-rdbv2-popkv']) {
  test(`${name} moves to files, and back into the rows that Java wrote`, async () => {
    const store = await simulated(golden(name));
    const rows = async (): Promise<HexRows> => {
      const all = await readRows(store.writableFs, `${ROOT}/consumequeue`);
      // Java writes a minimum only when somebody asks for it.
      return { ...all, offset: all['offset']!.filter(([key]) => !/016d696e01.{8}$/.test(key!)) };
    };
    const before = await rows();
    for (const to of ['file', 'rocksdb'] as const) {
      await assertMoves(store, to);
      assert.ok(store.reread().tables.areOnlyFiles);
    }
    assert.deepEqual(await rows(), before);
  });
}

test('a dry run changes nothing, there and back gives the same files, and undo restores each byte', async () => {
  const store = plain.open();
  const before = fingerprint(store);
  const queues = fingerprint(store, 'consumequeue/');
  assert.equal((await migrateStore(store, { to: 'rocksdb', write: false })).isNeeded, true);
  assert.deepEqual(fingerprint(store), before);
  await moved(store, 'rocksdb');
  await moved(store, 'file');
  assert.deepEqual(fingerprint(store, 'consumequeue/'), queues);
  for (const _ of [1, 2]) undoLast(store.reread(), true);
  assert.deepEqual(fingerprint(store), before);
});

/** `Old` and its light queue have expired altogether, the others in part. */
async function agedStore(settings: object = {}): Promise<StoreDirectory> {
  const fs = new MemoryFileSystem({ directories: [`${ROOT}/config`] });
  const sizes = {
    mappedFileSizeCommitLog: 8192,
    mappedFileSizeConsumeQueue: 1000,
    maxHashSlotNum: 100,
    maxIndexNum: 400,
  };
  const given = { ...sizes, enableLmq: true, enableMultiDispatch: true };
  const store = await MessageStore.open(
    { ...given, ...settings, storePathRootDir: ROOT },
    { fs, logger: silentLogger, clock: new FakeClock() },
  );
  for (const topic of [...Array(7).fill('Old'), ...Array(120).fill('Young')]) {
    const properties = Buffer.from(`INNER_MULTI_DISPATCH\x01%LMQ%${topic}\x02`);
    store.put(
      Object.assign(putRequest(topic, 'x'.repeat(50)), { properties, propertiesEnd: properties.length }),
      new PutResult(),
    );
    await new Promise(setImmediate);
  }
  await store.close();
  fs.remove(`${ROOT}/commitlog/${FIRST}`);
  // A Java broker would not have left these.
  fs.removeTree(`${ROOT}/gantry`);
  const tables = {
    topics: { topicConfigTable: { Old: { topicName: 'Old' }, Young: { topicName: 'Young' } } },
    subscriptionGroup: { subscriptionGroupTable: { G: { groupName: 'G' } }, forbiddenTable: { G: { Old: 4 } } },
    lmqConsumerOffset: { offsetTable: { 'Young@G': { 0: 77 }, '%LMQ%Young@G': { 0: 70 } } },
  };
  for (const [name, json] of Object.entries(tables)) {
    writeWhole(fs, `${ROOT}/config/${name}.json`, JSON.stringify(json));
  }
  return new StoreDirectory(fs, ROOT, given);
}

test('expired and light queues keep their offsets, also if only RocksDB had the light ones', async () => {
  for (const settings of [{}, { rocksdbCQDoubleWriteEnable: true, combineCQUseRocksdbForLmq: true }]) {
    const store = await agedStore(settings);
    assert.match(contentOf(store).queues.join(), /^%LMQ%Old 0 7 7,%LMQ%Young 0 (\d\d) 120,Old 0 7 7,Young 0 \1 120$/);
    await assertMoves(store, 'file', 'rocksdb', 'file');
  }
});

test('the tables end in the files that Java reads with the printed settings', async () => {
  const store = await agedStore();
  const offsetFiles = () => store.fs.list(`${ROOT}/config`).filter((name) => /offset/i.test(name));
  await moved(store, 'rocksdb');
  assert.deepEqual(offsetFiles(), ['consumerOffset.json']);
  for (const name of TABLE_NAMES) assert.equal(versionOf(store.reread().tables.json(name)!).counter, 1);
  await moved(store, 'file');
  assert.deepEqual(offsetFiles(), ['lmqConsumerOffset.json']);
  const { settings } = await moved(await simulated(golden('550-rdbv2-popkv')), 'file');
  assert.equal(settings['configManagerVersion'], 'v1');
});

test('the settings choose a separate folder', async () => {
  const wishes = { useSeparateStorePathForRocksdbCQ: true };
  const store = plain.open();
  await assertMoves(store.reread(wishes), 'rocksdb');
  assert.equal(store.reread().savedQueues.databasePath, `${ROOT}/consumequeue_rocksdb`);
  await assertMoves(store, 'file');
});

for (const name of ['497-plain-crash', '550-midwrite-crash', '550-pool-propcrc-crash']) {
  test(`${name}, with a torn record and lost units, gets the queues that Java recovers`, async () => {
    const source = golden(name);
    const store = await simulated(source);
    const { writableFs: fs, log } = store;
    const { end } = store.logEnd();
    overwrite(fs, log.pathOf(end), end % log.fileBytes, log.read(0, Buffer.alloc(60)));
    const newest = store.queues.reduce((a, b) => (b.physicalEnd > a.physicalEnd ? b : a));
    const { file, byte } = newest.bytes.place((newest.end - 1) * 20);
    overwrite(fs, file, byte, new Uint8Array(20));
    const { settings } = await moved(store, 'rocksdb');
    assert.deepEqual(contentOf(store).queues, rangesOf(source.manifest.javaAfterStart!.queues));
    await assertStarts(store, settings);
  });
}

test('a topic that Java deleted and created again stays empty', async () => {
  const store = plain.open();
  store.writableFs.removeTree(`${ROOT}/consumequeue/GoldenOne`);
  const before = contentOf(store);
  await moved(store, 'rocksdb');
  assert.deepEqual(contentOf(store), before);
});

test('a store that cannot be moved faithfully stays as it is', async () => {
  const cases: Array<[RegExp, (store: StoreDirectory) => unknown]> = [
    [/body CRC is wrong/, (store) => flipInLog(store, 90)],
    [
      /GoldenOne queue 0 offset 1 has another record/,
      ({ writableFs }) => flip(writableFs, `${ROOT}/consumequeue/GoldenOne/0/${FIRST}`, 27),
    ],
    [
      /other delay levels/,
      (store) =>
        flip(store.writableFs, store.queues.find(({ topic }) => topic.startsWith('SCHED'))!.bytes.place(0).file, 19),
    ],
    [
      /topics.json/,
      ({ writableFs }) => ['', '.bak'].map((end) => writeWhole(writableFs, `${ROOT}/config/topics.json${end}`, '{')),
    ],
    [/space|full/i, ({ writableFs }) => (writableFs as MemoryFileSystem).fillAfter(8192)],
  ];
  for (const [reason, spoil] of cases) {
    const store = plain.open();
    spoil(store);
    const before = fingerprint(store);
    await assert.rejects(moved(store, 'rocksdb'), reason);
    assert.deepEqual(fingerprint(store), before);
  }
  await assert.rejects(moved(golden('550-features').open(), 'rocksdb'), /batch queues and compacted topics need files/);
});

for (const to of ['rocksdb', 'file'] as const) {
  test(`a move to ${to} that is cut off at 100 seeded points ends right when it is run again`, async () => {
    const source = await agedStore();
    if (to === 'file') await moved(source, 'rocksdb');
    const expected = contentOf(source);
    let refused = 0;
    for (let seed = 0, cuts = 0; cuts < 100; seed++) {
      const random = new SeededRandom(seed);
      const store = cloneOf(source);
      const fs = store.writableFs as MemoryFileSystem;
      fs.tearsInterrupted = true;
      // The second cut may hit the run that takes the first one back.
      for (const attempt of [0, 1]) {
        fs.powerOffAfter(random.int(attempt === 0 ? 250 : 80));
        await untilEndOrDown(fs, moved(store, to));
        if (fs.isDown && attempt === 0) cuts++;
        if (seed % 3 === 0) fs.kill(random);
        else fs.powerCut(random);
        if (isRefused(fs)) refused++;
        else assert.deepEqual(contentOf(store), expected, `seed ${seed}`);
      }
      const { settings } = await moved(store, to);
      fs.powerCut(random);
      const { savedQueues, tables } = store.reread();
      assert.deepEqual(
        [isRefused(fs), savedQueues.kinds, tables.layout, contentOf(store), (await checkStore(store.reread())).faults],
        [false, [to], 'json', expected, []],
        `seed ${seed}`,
      );
      await assertStarts(store, settings);
    }
    assert.ok(refused >= 20, `${refused} cuts fell into the swap`);
  });
}

/** A disk without power completes nothing, so the work may never end. */
async function untilEndOrDown(fs: MemoryFileSystem, work: Promise<unknown>): Promise<void> {
  let turnsLeft = 50;
  void work
    .catch((error) => assert.ok(fs.isDown, String(error)))
    .finally(() => {
      turnsLeft = 0;
    });
  for (; turnsLeft > 0; turnsLeft -= Number(fs.isDown)) await new Promise(setImmediate);
}

/** As at a broker's start. */
function isRefused(fs: MemoryFileSystem): boolean {
  try {
    refuseHalfChangedStore(fs, ROOT);
    return false;
  } catch (error) {
    assert.match(String(error), /half moved .* run the same gantry store migrate again/);
    return true;
  }
}
