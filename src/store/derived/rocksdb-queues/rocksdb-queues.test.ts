// Queues in RocksDB and in both kinds, through the store's door. test/sim/queue-layouts.test.ts has the power cuts.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { CollectingLogger, FakeClock, SeededRandom } from '../../../common/index.ts';
import { MemoryFileSystem, writeWhole } from '../../../io/index.ts';
import { SimulatedEngine } from '../../../io/memory-database/simulated-engine.ts';
import { readRows } from '../../../io/rocksdb/rows.test.support.ts';
import { verifyStore } from '../../../offline/verify/index.ts';
import { MessageStore, PutResult } from '../../index.ts';
import { putRequest } from '../../write/put/put-request.test.support.ts';

const ROOT = '/store';
const BASE = {
  storePathRootDir: ROOT,
  mappedFileSizeCommitLog: 16_384,
  mappedFileSizeConsumeQueue: 1000,
  maxHashSlotNum: 100,
  maxIndexNum: 400,
  enableLmq: true,
  enableMultiDispatch: true,
};
const ROCKSDB = { storeType: 'defaultRocksDB' };
const BOTH = { rocksdbCQDoubleWriteEnable: true };
const READS_ROCKSDB = { ...BOTH, combineCQPreferCQType: 'defaultRocksDB' };
const LIGHT_APART = { ...BOTH, combineCQUseRocksdbForLmq: true };

class Disk {
  readonly fs = new MemoryFileSystem({ directories: [ROOT] });
  #clock = new FakeClock();

  open(settings: object): Promise<MessageStore> {
    this.#clock = new FakeClock(this.#clock.now() + 1000);
    return MessageStore.open({ ...BASE, ...settings }, { fs: this.fs, clock: this.#clock });
  }

  /** Opens the store, and sends messages that also go to the topic's light queue. */
  async send(settings: object, topic: string, count: number): Promise<MessageStore> {
    const store = await this.open(settings);
    const properties = Buffer.from(`INNER_MULTI_DISPATCH\x01%LMQ%${topic}\x02`);
    for (let i = 0; i < count; i++) {
      store.put(
        Object.assign(putRequest(topic, 'x'), { properties, propertiesEnd: properties.length }),
        new PutResult(),
      );
      await setImmediate();
    }
    while (store.watermarks.dispatched < store.watermarks.wrote || store.doubleWrite?.progress.isComplete === false) {
      await this.pass(10);
    }
    return store;
  }

  pass(ms: number): Promise<void> {
    this.#clock.advance(ms);
    return setImmediate();
  }

  async closeAndVerify(store: MessageStore): Promise<void> {
    await store.close();
    const { faults, lag } = await verifyStore(this.fs, ROOT, { ...store.config, timerPrecisionMs: 1000 });
    assert.deepEqual({ faults, lag }, { faults: [], lag: 0 });
  }
}

const endsOf = (store: MessageStore, topic: string): number[] =>
  [topic, `%LMQ%${topic}`].map((name) => store.maxOffsetInQueue(name, 0));

test('double writes that begin later get the first record too, and light queues do not stop them', async () => {
  const disk = new Disk();
  await (await disk.send({}, 'T', 3)).close();
  await assert.rejects(disk.open(READS_ROCKSDB), /RocksDB are not complete yet, and cannot serve reads/);
  await assert.rejects(disk.open({ ...BOTH, combineAssignOffsetCQType: 'defaultRocksDB' }), /cannot give out offsets/);
  for (const settings of [BOTH, READS_ROCKSDB]) await disk.closeAndVerify(await disk.send(settings, 'T', 2));
  assert.equal((await readRows(disk.fs, `${ROOT}/consumequeue`))['default']!.length, 14);
});

test('settings that contradict each other or the disk are named', async () => {
  const disk = new Disk();
  await (await disk.send(ROCKSDB, 'T', 1)).close();
  const cases: Array<[object, RegExp]> = [
    [{ storeType: 'tape' }, /storeType=tape must be/],
    [{ ...READS_ROCKSDB, combineCQLoadingCQTypes: 'default' }, /combineCQPreferCQType=defaultRocksDB is not among/],
    [{ ...LIGHT_APART, combineAssignOffsetCQType: 'defaultRocksDB' }, /combineCQUseRocksdbForLmq=true needs/],
    [{ ...ROCKSDB, useSeparateStorePathForRocksdbCQ: true }, /set useSeparateStorePathForRocksdbCQ=false/],
  ];
  for (const [settings, text] of cases) await assert.rejects(disk.open(settings), text);
});

for (const ending of ['a stop', 'a kill', 'a stop that leaves no notes, like that of Java']) {
  test(`after ${ending}, a start of another kind keeps all offsets, also of light and expired queues`, async () => {
    const disk = new Disk();
    await (await disk.send({}, 'Old', 5)).close();
    await (await disk.send({}, 'T', 150)).close();
    disk.fs.remove(`${ROOT}/commitlog/${'0'.repeat(20)}`);
    const runs = [ROCKSDB, ROCKSDB, {}, LIGHT_APART, LIGHT_APART, BOTH, LIGHT_APART, ROCKSDB, {}, LIGHT_APART, {}];
    for (const [i, settings] of runs.entries()) {
      const store = await disk.send(settings, 'T', 30);
      assert.deepEqual(
        [endsOf(store, 'Old'), endsOf(store, 'T')],
        [
          [5, 5],
          [180 + 30 * i, 180 + 30 * i],
        ],
        `run ${i}`,
      );
      if (ending === 'a kill') disk.fs.kill(new SeededRandom(i));
      else await disk.closeAndVerify(store);
      if (ending.endsWith('Java')) disk.fs.removeTree(`${ROOT}/gantry`);
    }
    await disk.closeAndVerify(await disk.open({}));
  });
}

test('a damaged database is built again by the start that meets it', async () => {
  for (const settings of [ROCKSDB, READS_ROCKSDB, LIGHT_APART]) {
    const disk = new Disk();
    await (await disk.send(settings, 'T', 150)).close();
    writeWhole(disk.fs, `${ROOT}/consumequeue/TABLE`, 'rubbish');
    const store = await disk.send(settings, 'T', 1);
    assert.deepEqual(endsOf(store, 'T'), [151, 151]);
    await disk.closeAndVerify(store);
  }
});

test('a topic that is named like a file of RocksDB never shares its folder', async () => {
  const disk = new Disk();
  const both = await disk.send(BOTH, 'T', 1);
  const result = new PutResult();
  both.put(putRequest('CURRENT', 'x'), result);
  assert.match(result.reason, /beside the files of RocksDB/);
  await disk.closeAndVerify(both);
  await disk.closeAndVerify(await disk.send(ROCKSDB, 'CURRENT', 1));
  await assert.rejects(disk.open({}), /the topic CURRENT can have no folder/);
});

/** The 5 messages of `topic` have expired. No notes of Gantry are left, as after a Java broker. */
async function expiredDisk(topic: string): Promise<Disk> {
  const disk = new Disk();
  await (await disk.send(ROCKSDB, topic, 5)).close();
  await (await disk.send(ROCKSDB, 'T', 150)).close();
  disk.fs.remove(`${ROOT}/commitlog/${'0'.repeat(20)}`);
  disk.fs.removeTree(`${ROOT}/gantry`);
  return disk;
}

test('a topic that is named like the checkpoint row keeps its queue', async () => {
  const disk = await expiredDisk('CHECKPOINT_TOPIC');
  const store = await disk.open(ROCKSDB);
  assert.deepEqual(endsOf(store, 'CHECKPOINT_TOPIC'), [5, 5]);
  await disk.closeAndVerify(store);
});

test('expired rows that Java has left are deleted, all but the newest of each queue', async () => {
  const disk = await expiredDisk('Old');
  const store = await disk.open(ROCKSDB);
  const live = 150 - store.minOffsetInQueue('T', 0);
  await disk.closeAndVerify(store);
  assert.equal((await readRows(disk.fs, `${ROOT}/consumequeue`))['default']!.length, 2 * live + 4);
});

test('retention deletes the rows of expired messages, and a compaction follows', async (t) => {
  const compact = t.mock.method(SimulatedEngine.prototype, 'compact');
  const disk = new Disk();
  const store = await disk.send({ ...ROCKSDB, fileReservedTime: 0 }, 'T', 300);
  store.retention.request();
  for (let minutes = 0; compact.mock.callCount() === 0; minutes++) {
    assert.ok(minutes < 200);
    await disk.pass(60_000);
  }
  const live = 300 - store.minOffsetInQueue('T', 0);
  await disk.closeAndVerify(store);
  assert.ok(live < 150);
  assert.equal((await readRows(disk.fs, `${ROOT}/consumequeue`))['default']!.length, 2 * live + 2);
});

test('a flush does not call a queue complete that was emptied meanwhile to be copied again', async () => {
  const disk = new Disk();
  const store = await disk.send(BOTH, 'T', 3);
  const rows = store.doubleWrite!.backends.defaultRocksDB;
  const flushed = new Promise((resolve) => rows.flush(resolve));
  store.doubleWrite!.refill('T', 0);
  await flushed;
  assert.equal(rows.checkpoint, 0);
  await store.close();
});

test('queues with extended units are not written twice', async () => {
  const disk = new Disk();
  await (await disk.send({ enableConsumeQueueExt: true, mappedFileSizeConsumeQueueExt: 4096 }, 'T', 1)).close();
  await assert.rejects(disk.open(BOTH), /extended units cannot be written twice/);
});

test('statRocksDBCQIntervalSec says how often the files are reported', async () => {
  const clock = new FakeClock();
  const logger = new CollectingLogger();
  const fs = new MemoryFileSystem({ directories: [ROOT] });
  const store = await MessageStore.open({ ...BASE, ...ROCKSDB, statRocksDBCQIntervalSec: 3 }, { fs, clock, logger });
  clock.advance(7000);
  assert.equal(logger.texts('debug').filter((text) => text === 'consume queues in RocksDB').length, 2);
  await store.close();
});

test('a queue that is emptied during a sync of cuts is made durable by the next one', async () => {
  const disk = new Disk();
  const store = await disk.send(BOTH, 'T', 3);
  const rows = store.doubleWrite!.backends.defaultRocksDB;
  await new Promise((resolve) => rows.flush(resolve));
  rows.clear(rows.find('T', 0)!);
  const first = rows.syncTruncations();
  rows.clear(rows.find('%LMQ%T', 0)!);
  await first;
  await rows.syncTruncations();
  assert.equal(rows.isDurable, true);
  await store.close();
});

test('a second side that is complete is kept by a start after old messages have expired', async () => {
  const disk = new Disk();
  await (await disk.send(READS_ROCKSDB, 'T', 150)).close();
  disk.fs.remove(`${ROOT}/commitlog/${'0'.repeat(20)}`);
  for (const settings of [READS_ROCKSDB, BOTH]) {
    const store = await disk.open(settings);
    assert.ok(store.minOffsetInQueue('T', 0) > 0);
    assert.equal(store.doubleWrite?.progress.isComplete, true);
    await disk.closeAndVerify(store);
  }
});

test('a side that Java has left behind the other is not taken for complete', async () => {
  const disk = new Disk();
  await (await disk.send(BOTH, 'T', 3)).close();
  await (await disk.send({}, 'Old', 5)).close();
  await (await disk.send({}, 'T', 150)).close();
  for (const name of disk.fs.list(`${ROOT}/gantry`)) {
    if (!disk.fs.stat(`${ROOT}/gantry/${name}`)!.isDirectory) disk.fs.remove(`${ROOT}/gantry/${name}`);
  }
  disk.fs.remove(`${ROOT}/commitlog/${'0'.repeat(20)}`);
  const store = await disk.send(ROCKSDB, 'T', 1);
  assert.deepEqual([store.maxOffsetInQueue('Old', 0), store.maxOffsetInQueue('T', 0)], [5, 154]);
  await disk.closeAndVerify(store);
});
