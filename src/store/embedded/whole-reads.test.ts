// A `Store` waits for its disk, and its reads are whole or say that they are not.

import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { type TestContext, test } from 'node:test';
import { CollectingLogger, FakeClock, NO_FAIL_STOP } from '../../common/index.ts';
import { reaching } from '../../common/marks.test.support.ts';
import { until } from '../../common/until.test.support.ts';
import { MemoryFileSystem, nodeFileSystem } from '../../io/index.ts';
import { decodeOffsetMessageId } from '../../message/index.ts';
import { startBroker } from '../../testing/index.ts';
import { IndexLayout, IndexService } from '../derived/index-file/index.ts';
import { type MessageStoreConfig, queryHash } from '../index.ts';
import { flip } from '../recovery/repair/rot.test.support.ts';
import { Store, type StoreMessage } from './index.ts';

const SMALL = {
  mappedFileSizeCommitLog: 1 << 16,
  mappedFileSizeConsumeQueue: 20_000,
  maxHashSlotNum: 100,
  maxIndexNum: 4000,
  gantrySelfRepair: false,
};
const FIRST_FILE = `/s/commitlog/${'0'.repeat(20)}`;
const ALL = [...Array(100).keys()];

/** Opens a store whose first file has 100 events with one key, which are no longer in memory. */
async function events(t: TestContext, settings: Partial<MessageStoreConfig> = {}) {
  const clock = new FakeClock();
  const logger = new CollectingLogger();
  const disk = { holdsNext: false, held: undefined as (() => void) | undefined };
  const schedule = (task: () => void): void => {
    if (disk.holdsNext) [disk.held, disk.holdsNext] = [task, false];
    else setImmediate(task);
  };
  const fs = new MemoryFileSystem({ clock, schedule });
  const open = () => Store.open('/s', { ...SMALL, ...settings }, { fs, clock, logger });
  const first = await open();
  const places = await first.append(ALL.map((i) => ({ topic: 't', keys: i < 64 ? ['k', 'few'] : 'k', body: 'event' })));
  await first.append(Array(3).fill({ topic: 'other', keys: 'k', body: Buffer.alloc(60_000, 1) }));
  await first.close();
  const store = await open();
  t.after(() => store.close());
  return { store, clock, disk, fs, places, warnings: () => logger.texts('warn') };
}

async function offsets(messages: AsyncIterable<StoreMessage>, into: number[] = []): Promise<number[]> {
  for await (const { offset } of messages) into.push(offset);
  return into;
}

test('an append has no deadline unless one is set', async (t) => {
  for (const [settings, status] of [
    [{}, 'fulfilled'],
    [{ syncFlushTimeout: 1000 }, 'rejected'],
  ] as const) {
    const { store, clock } = await events(t, settings);
    const appended = store.append({ topic: 't', body: 'a' });
    clock.advance(60_000);
    assert.equal((await Promise.allSettled([appended]))[0].status, status);
  }
});

for (const [index, settings] of Object.entries({
  files: {},
  'files, although the settings ask for RocksDB': { indexRocksDBEnable: true, indexFileWriteEnable: false },
})) {
  test(`readByKey and findByKey give all messages, with the index in ${index}`, async (t) => {
    const { store, warnings } = await events(t, settings);
    await store.append({ topic: 't', keys: 'k', body: 'new' });
    assert.deepEqual(await offsets(store.readByKey('t', 'k')), [...ALL, 100]);
    const found = (await store.findByKey('t', 'k')).map(({ offset }) => offset);
    assert.deepEqual([found, warnings()], [[...ALL, 100], []]);
  });
}

test('readByKey throws if the index is off or cannot be read', async (t) => {
  await assert.rejects(offsets((await events(t, { messageIndexEnable: false })).store.readByKey('t', 'k')), {
    code: 'CONFIG_VALUE',
  });
  const { store, fs } = await events(t);
  fs.fail({ operation: 'read' });
  await assert.rejects(offsets(store.readByKey('t', 'k')), { code: 'IO' });
});

const SKIP = { onCorrupt: 'skip' } as const;

for (const bad of [0, 50, 99]) {
  test(`a read throws at the corrupt message ${bad}, unless it is told to skip it`, async (t) => {
    const { store, fs, places } = await events(t);
    flip(fs, FIRST_FILE, decodeOffsetMessageId(places[bad]!.id).offset + 90);
    for (const read of [store.read.bind(store, 't'), store.readByKey.bind(store, 't', 'k')]) {
      assert.deepEqual(await offsets(read(SKIP)), ALL.toSpliced(bad, 1));
      const before: number[] = [];
      await assert.rejects(offsets(read(), before), { code: 'STORE_DAMAGED' });
      assert.deepEqual(before, ALL.slice(0, bad));
    }
  });
}

test('no read returns a message whose header or properties are corrupt', async (t) => {
  const { store, fs, places, warnings } = await events(t);
  // This is the last letter of the key "few".
  flip(fs, FIRST_FILE, decodeOffsetMessageId(places[50]!.id).offset + 106);
  for (const read of [store.read.bind(store, 't'), store.readByKey.bind(store, 't', 'k')]) {
    assert.deepEqual(await offsets(read(SKIP)), ALL.toSpliced(50, 1));
    await assert.rejects(offsets(read()), { code: 'STORE_DAMAGED' });
  }
  assert.equal(await store.findById(places[50]!.id), undefined);
  await assert.rejects(store.findByKey('t', 'k'), { code: 'STORE_DAMAGED' });
  assert.match(warnings().join(), /its property CRC is wrong/);
});

test("a read throws at a corrupt property of a broker's message, which has no checksum of its own", async (t) => {
  const dir = mkdtempSync(`${tmpdir()}/gantry-`);
  t.after(() => rmSync(dir, { recursive: true }));
  const storeConfig = { ...SMALL, gantrySelfRepair: true };
  const broker = await startBroker({ dir, storeConfig, topics: { t: { readQueueNums: 1, writeQueueNums: 1 } } });
  for (const i of ALL) await broker.publish('t', { body: 'x'.repeat(1000), keys: `key-${i}` });
  await broker.stop();
  const path = `${dir}/store/commitlog/${'0'.repeat(20)}`;
  flip(nodeFileSystem, path, readFileSync(path).indexOf('key-20'));
  const store = await Store.open(`${dir}/store`, storeConfig, { logger: new CollectingLogger() });
  await assert.rejects(
    offsets(store.read('t')).finally(() => store.close()),
    { code: 'STORE_DAMAGED' },
  );
});

test('a corrupt queue offset in a record hides no later message, and is reported at its own place', async (t) => {
  for (const byte of [25, 27]) {
    const { store, fs, places } = await events(t, { enabledAppendPropCRC: false });
    flip(fs, FIRST_FILE, decodeOffsetMessageId(places[50]!.id).offset + byte);
    assert.deepEqual((await offsets(store.read('t', SKIP))).toSpliced(50, 1), ALL.toSpliced(50, 1));
    await assert.rejects(offsets(store.read('t', { onCorrupt: 'throw' })), /the message at offset 50 /);
  }
});

test('a key with a lone surrogate finds its message', async (t) => {
  const { store } = await events(t);
  await store.append({ topic: 't', keys: 'a\ud800', body: 'event' });
  assert.deepEqual(await offsets(store.readByKey('t', 'a\ud800')), [100]);
  assert.equal((await store.findByKey('t', 'a\ud800')).length, 1);
});

test('readByKey tells a corrupt topic from a key with the same hash', async (t) => {
  const { store, fs, places } = await events(t);
  await store.append(['Aa', 'BB'].map((keys) => ({ topic: 't', keys, body: 'event' })));
  flip(fs, FIRST_FILE, decodeOffsetMessageId(places[50]!.id).offset + 94);
  await assert.rejects(offsets(store.readByKey('t', 'k', { onCorrupt: 'throw' })), { code: 'STORE_DAMAGED' });
  assert.deepEqual(await offsets(store.readByKey('t', 'Aa', { onCorrupt: 'throw' })), [100]);
});

test('a read throws at the placeholder of a message that was too short for its mark', async (t) => {
  const deps = { fs: new MemoryFileSystem(), logger: new CollectingLogger() };
  const first = await Store.open('/s', SMALL, deps);
  const places = await first.append(['+1', '+100', '+2'].map((body) => ({ topic: 't', body })));
  await first.close();
  flip(deps.fs, FIRST_FILE, decodeOffsetMessageId(places[1]!.id).offset + 90);
  deps.fs.removeTree('/s/consumequeue');
  const store = await Store.open('/s', { ...SMALL, gantryDamagedRecord: 'skip' }, deps);
  t.after(() => store.close());
  assert.deepEqual(await offsets(store.read('t', SKIP)), [0, 1, 2]);
  await assert.rejects(offsets(store.read('t')), /the message at offset 1 /);
});

for (const from of [undefined, 0]) {
  test(`a read from ${from} meets messages that expire while it waits for the disk`, async (t) => {
    const { store, clock, disk, fs } = await events(t, { gantryLocalReservedBytes: 1 << 16 });
    await store.append({ topic: 't', body: 'new' });
    await reaching("retention removes a file under a Store's read", async () => {
      fs.onOperation = (operation, path) => {
        if (operation === 'open' && path === FIRST_FILE) disk.holdsNext = disk.held === undefined;
      };
      const reading = offsets(store.read('t', { from })).catch((error) => `${error.code}: ${error.message}`);
      await until(() => disk.held);
      await until(() => fs.stat(FIRST_FILE) === undefined, { step: () => clock.advance(1000) }).finally(disk.held);
      const gap = 'OFFSET_RANGE: the offsets 0 to 99 of queue 0 of t have expired';
      assert.deepEqual(await reading, from === undefined ? [100] : gap);
    });
  });
}

test('a read fails where its queue has no offset, and at a gap that retention leaves', async (t) => {
  const { store, clock, fs, places } = await events(t, { gantryLocalReservedBytes: 1 << 16 });
  assert.deepEqual(await offsets(store.read('t', { from: 100 })), []);
  await assert.rejects(offsets(store.follow('t', { from: 101 })), /has no offset 101; its next one is 100/);
  const begun = [store.read('other'), store.readByKey('other', 'k')];
  await store.append(Array(40).fill({ topic: 'other', keys: 'k', body: Buffer.alloc(60_000, 1) }));
  for (const read of begun) assert.equal((await read.next()).value?.offset, 0);
  const ifLast = (id: string | null) => ({ ifLast: [{ topic: 't', key: 'k', id }] });
  await store.commit([], ifLast(places[99]!.id));

  await until(() => fs.list('/s/commitlog').length < 5, { step: () => clock.advance(1000) });
  for (const read of begun) await assert.rejects(offsets(read), { code: 'OFFSET_RANGE' });
  await assert.rejects(offsets(store.follow('t', { from: 10 })), /the offsets 10 to 99 .* have expired/);
  assert.deepEqual(await store.offsets('t'), { queueId: 0, firstOffset: 100, nextOffset: 100 });
  await assert.rejects(store.commit([], ifLast(places[99]!.id)), { code: 'CONFLICT', message: /has no message/ });
  await store.commit([], ifLast(null));
});

test('a written retention time deletes at any hour', async (t) => {
  const { store, clock, fs } = await events(t, { fileReservedTime: 1 });
  const startHour = new Date(clock.now()).getHours();
  clock.advance((startHour < 5 ? 6 : 2 + (startHour > 21 ? 6 : 0)) * 3_600_000);
  await until(() => fs.stat(FIRST_FILE) === undefined, { step: () => clock.advance(100) });
  assert.notEqual(new Date(clock.now()).getHours(), 4);
  assert.equal((await store.offsets('t')).firstOffset, 100);
});

test('a long read gives other work its turns, and concurrent steps get their messages in order', async (t) => {
  const { store } = await events(t);
  await store.append(Array(6000).fill({ topic: 'long', body: 'x' }));
  let hasTurned = false;
  const read = store.read('long');
  const steps = await Promise.all(Array.from({ length: 600 }, () => read.next()));
  assert.deepEqual(
    steps.map(({ value }) => value?.offset),
    [...Array(600).keys()],
  );
  setImmediate(() => {
    hasTurned = true;
  });
  for await (const { offset } of read) if (offset === 5000) break;
  assert.deepEqual([hasTurned, await read.next()], [true, { value: undefined, done: true }]);
});

test('readByKey reads messages of any mixture of sizes', async (t) => {
  const { store } = await events(t);
  const sizes = Array.from({ length: 600 }, (_, i) => (i % 7 === 0 ? 40_000 : (i * 37) % 900));
  await store.append(sizes.map((size) => ({ topic: 'mixed', keys: 'k', body: Buffer.alloc(size, 1) })));
  assert.deepEqual(
    (await store.findByKey('mixed', 'k')).map(({ body }) => body.length),
    sizes,
  );
});

test('keys that RocketMQ has dropped from the index in a recovery are indexed again', async () => {
  const logger = new CollectingLogger();
  const fs = new MemoryFileSystem();
  const add = async (count: number): Promise<void> => {
    await using store = await Store.open('/s', SMALL, { fs, logger });
    await store.append(Array(count).fill({ topic: 't', keys: 'k', body: 'x'.repeat(1000) }));
  };
  await add(100);
  // RocketMQ deletes the newest file, and indexes only the last records again.
  const options = {
    fs,
    logger,
    clock: new FakeClock(),
    failStop: NO_FAIL_STOP,
    path: '/s/index',
    indexMsgTimestamp: 0,
  };
  const open = () => IndexService.open({ ...options, layout: new IndexLayout(100, 4000), lastExitClean: true });
  const [last] = await open().allCandidates('t', 'k', 1);
  fs.removeTree('/s/index');
  const index = open();
  index.beginMessage(last!);
  index.putKey(queryHash('t', 'k', 'K'), last!, Date.now());
  await index.close();
  fs.remove('/s/gantry/durable');
  fs.remove('/s/gantry/queue-bounds.json');

  await add(0);
  await add(0);
  await using store = await Store.open('/s', SMALL, { fs, logger });
  assert.deepEqual(await offsets(store.readByKey('t', 'k')), ALL);
  assert.equal(logger.texts('warn').filter((text) => text.includes('the index lacks keys')).length, 1);
});

test('a test broker locks its store, and says so if its folder is another one', async (t) => {
  const dir = mkdtempSync(`${tmpdir()}/gantry-locks-`);
  t.after(() => rmSync(dir, { recursive: true }));
  const store = await Store.open(`${dir}/store`, SMALL);
  await assert.rejects(startBroker({ dir }), { code: 'STORE_LOCKED' });
  const logger = new CollectingLogger();
  await (await startBroker({ dir: `${dir}/store`, logger })).stop();
  await store.close();
  assert.match(logger.texts('warn').join(), /is a store, which this broker neither opens nor locks/);
});
