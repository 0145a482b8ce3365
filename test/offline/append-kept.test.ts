// `gantry store append-kept` leaves a log that has all that waited, and tables that fit it.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { attempt, crc32, DAY_MS, SeededRandom, silentLogger } from '../../src/common/index.ts';
import { readWhole, writeWhole } from '../../src/io/index.ts';
import { SysFlag } from '../../src/message/index.ts';
import { readConfigFile } from '../../src/offline/config-files.ts';
import { appendKept, checkStore, journaled, rebuild, StoreDirectory, undoLast } from '../../src/offline/index.ts';
import {
  PURGED_MARK,
  SCHEDULE_TOPIC,
  TIMER_TOPIC,
  TRANS_GROUP,
  TRANS_HALF_TOPIC,
  TRANS_OP_HALF_TOPIC,
} from '../../src/protocol/index.ts';
import { Store } from '../../src/store/embedded/index.ts';
import { refuseHalfChangedStore } from '../../src/store/index.ts';
import { PackedRows } from '../../src/store/tables/index.ts';
import { flipKept, keptStore, listed, ORDERS, type Put, type Recipe, SIZES } from './kept-stores.ts';
import { fingerprint, messagesOf } from './stores.ts';

const append = (store: StoreDirectory) => appendKept(store.reread(), { write: true });
const tableOf = ({ fs, root }: StoreDirectory, name: string, field = 'table') =>
  JSON.parse(JSON.stringify(readConfigFile(fs, `${root}/config/${name}`).json![field]));
const offsetsOf = (store: StoreDirectory) => tableOf(store, 'consumerOffset.json', 'offsetTable');
const withOffsets = (offsets: Record<string, number>) => ({
  'consumerOffset.json': {
    offsetTable: Object.fromEntries(Object.entries(offsets).map(([reader, offset]) => [reader, { 0: offset }])),
  },
});

/** Reads a queue as a broker does. */
async function read({ writableFs: fs, clock, root }: StoreDirectory, topic: string): Promise<string[]> {
  await using store = await Store.open(root, SIZES, { fs, clock, logger: silentLogger });
  return await Array.fromAsync(store.read(topic), ({ body, offset }) => `${offset}:${body}`);
}

for (const [files, movesLog] of [
  [12, false],
  [1, true],
] as const) {
  test(`kept messages come before those of the log, which ${movesLog ? 'moves' : 'stays'}`, async () => {
    const store = await keptStore({
      files,
      old(put, clock) {
        ORDERS.old(put, clock);
        for (const topic of ['whole', 'whole', 'gone', 'expired']) put(topic, topic === 'expired' ? '-' : 'old');
      },
      async later(put, open) {
        ORDERS.later!(put, open);
        put('gone', 'deleted too');
        await open.deleteTopics(['gone']);
        put('gone', 'new');
      },
      settings: { enabledAppendPropCRC: true },
      tables: withOffsets({ 'orders@a': 0, 'orders@b': 1, 'orders@c': 3, 'orders@d': 5, 'orders@e': 7, 'whole@a': 1 }),
    });
    const before = fingerprint(store);
    const times = () => messagesOf(store, { topic: 'orders' }).map(({ storeTimestamp }) => storeTimestamp);
    const oldTimes = times();
    const preview = await appendKept(store, { write: false });
    assert.deepEqual([preview.movesLog, fingerprint(store)], [movesLog, before]);
    assert.deepEqual(preview.queues, [
      { topic: 'orders', queueId: 0, first: 3, messages: 3, renumbered: 3, placeholders: 0 },
      { topic: 'whole', queueId: 0, first: 0, messages: 2, renumbered: 0, placeholders: 0 },
    ]);
    await append(store);
    undoLast(store.reread(), true);
    assert.deepEqual(fingerprint(store), before);

    const { journal: _, ...done } = await append(store);
    assert.deepEqual([done, times()], [preview, oldTimes]);
    assert.deepEqual([store.fs.stat('/store/kept'), store.fs.list('/store/gantry/journal')], [undefined, ['1']]);
    assert.deepEqual(
      Object.values(offsetsOf(store)).flatMap((queues) => Object.values(queues!)),
      [3, 4, 5, 6, 7, 1],
    );
    assert.deepEqual(await read(store, 'orders'), ['3:first', '4:second', '5:third', '6:new']);
    assert.deepEqual([await read(store, 'whole'), await read(store, 'gone')], [['0:old', '1:old'], ['0:new']]);
    assert.equal(store.reread().queues.find(({ topic }) => topic === 'expired')!.maxOffset, 1);
    assert.deepEqual((await checkStore(store.reread())).faults, []);
  });
}

test('light queues and batches get their new offsets in their properties', async () => {
  const light = (put: Put, body: string, names: string) => put('parent', body, { INNER_MULTI_DISPATCH: names });
  const store = await keptStore({
    old(put) {
      for (const body of ['a', ...Array(10).fill('-'), 'b', '-']) light(put, body, '%LMQ%room,%LMQ%gone');
      for (const body of ['three', '-']) put('batches', body, { INNER_NUM: '3' }, SysFlag.INNER_BATCH);
    },
    async later(put, open) {
      await open.deleteTopics(['%LMQ%gone']);
      light(put, 'c', '%LMQ%room');
    },
    settings: { enabledAppendPropCRC: true },
  });
  await append(store);
  assert.deepEqual([await read(store, '%LMQ%room'), await read(store, '%LMQ%gone')], [['11:a', '12:b', '13:c'], []]);
  const [batch] = messagesOf(store, { topic: 'batches' });
  assert.deepEqual([batch!.queueOffset, batch!.properties.get('INNER_BASE')], [3, '3']);
});

test('an ordered group forgets its state only where its offsets change', async () => {
  const tables = {
    ...withOffsets({ 'orders@stuck': 0, 'orders@ahead': 6 }),
    'gantryKeyOrders.json': { table: { 'orders@stuck@0': {}, 'orders@ahead@0': {} } },
    'consumerOrderInfo.json': { table: { 'orders@stuck': { 0: {} }, 'orders@ahead': { 0: {} } } },
    'gantryResets.json': { table: { 'orders@stuck': { 0: 0 } } },
  };
  const store = await keptStore({ ...ORDERS, tables });
  assert.match((await append(store)).notes.join(), /orders@stuck is ordered, and may repeat/);
  assert.deepEqual(tableOf(store, 'gantryKeyOrders.json'), { 'orders@ahead@0': {} });
  assert.deepEqual(tableOf(store, 'consumerOrderInfo.json'), { 'orders@stuck': {}, 'orders@ahead': { 0: {} } });
  assert.deepEqual(tableOf(store, 'gantryResets.json'), { 'orders@stuck': { 0: 3 } });
});

test('a key that its ordered group has finished does not end on an older message', async () => {
  const keys = new PackedRows(9, Buffer.alloc(0));
  keys.row[4] = 1;
  keys.write(1);
  keys.at += keys.bytes.write('a', keys.at);
  const entry = { keys: keys.bytes.toString('base64', 0, keys.at), open: 1, scanned: 4 };
  const store = await keptStore({
    old(put) {
      for (const body of ['a1', 'b1', 'a2', '-b2', 'c1']) put('orders', body, { __SHARDINGKEY: body.at(-2)! });
    },
    tables: { ...withOffsets({ 'orders@tills': 0 }), 'gantryKeyOrders.json': { table: { 'orders@tills@0': entry } } },
  });
  await append(store);
  assert.deepEqual(listed(store, { topic: 'orders' }), ['2:a1', '3:a2', '4:c1']);
});

/** The third order is popped and unfinished. */
const POPPED: Recipe = {
  old: ORDERS.old,
  later(put) {
    const point = { bm: 0, c: 'poppers', d: [0], it: 1000, n: 1, pt: 1, q: 0, ro: 0, so: 4, t: 'orders' };
    put('rmq_sys_REVIVE_LOG_c', JSON.stringify(point), { TAGS: 'ck' });
  },
};

test('a popped message keeps its offset, unless a group would get the placeholders', async () => {
  const store = await keptStore({ ...POPPED, tables: withOffsets({ 'orders@poppers': 6 }) });
  assert.equal((await append(store)).queues[0]!.placeholders, 1);
  assert.deepEqual(listed(store, { topic: 'orders' }), ['2:first', '3:second', '4:third', '5:']);
  const behind = await keptStore({ ...POPPED, tables: withOffsets({ 'orders@slow': 5 }) });
  await assert.rejects(append(behind), /slow would get 1 placeholder/);
});

test('what was purged, settled, cancelled or delivered since the move does not come back', async () => {
  const store = await keptStore({
    old(put) {
      for (const body of ['purged', 'open']) put('orders', body);
      for (const body of ['replayed', 'open', 'dropped']) put('%DLQ%g', body);
      for (const body of ['delivered', 'open', 'cancelled', 'deleted']) {
        put(SCHEDULE_TOPIC, body, { REAL_TOPIC: body, REAL_QID: '0', UNIQ_KEY: body });
      }
      put('deleted', '-');
    },
    later: (_, open) => open.deleteTopics(['deleted']),
    tables: {
      ...withOffsets({ [`orders@${PURGED_MARK}`]: 1, '%DLQ%g@gantry-replay-g': 1 }),
      'gantryReplayed.json': { table: { 'g@0': { 2: 500 } } },
      'delayOffset.json': { offsetTable: { 1: 1 } },
      'gantryCancelled.json': { table: { '1 2 cancelled': { atMs: 1 } } },
    },
  });
  await append(store);
  const left = ['orders', '%DLQ%g', SCHEDULE_TOPIC].flatMap((topic) => listed(store, { topic }));
  assert.deepEqual([left, tableOf(store, 'gantryReplayed.json')], [['1:open', '2:open', '3:open'], {}]);
  assert.deepEqual(tableOf(store, 'delayOffset.json', 'offsetTable'), { 1: 3 });
});

test('timed messages and their cancellations wait in the new timer', async () => {
  const store = await keptStore({
    old(put, clock) {
      const at = (days: number) => ({
        TIMER_OUT_MS: String(clock.now() + days * DAY_MS),
        REAL_TOPIC: 'T',
        REAL_QID: '0',
      });
      const later = at(5);
      put(TIMER_TOPIC, 'waits', later);
      put(TIMER_TOPIC, 'delivered', at(-1));
      put(TIMER_TOPIC, 'cancels', { ...later, TIMER_DEL_UNIQKEY: 'id' });
      put(TIMER_TOPIC, '-', later);
    },
  });
  await journaled(store, 'rebuild', (journal) => rebuild(store, journal, { parts: ['timer'] }));
  await append(store);
  const { faults, timerUnits } = await checkStore(store.reread());
  assert.deepEqual([listed(store, { topic: TIMER_TOPIC }), timerUnits, faults], [['2:waits', '3:cancels'], 2, []]);
  assert.equal(store.reread().marks.timer.lastTimerQueueOffset, 4);
});

for (const files of [12, 1]) {
  test(`open transactions go to the end of their queue, after ${files} files`, async () => {
    const store = await keptStore({
      files,
      old(put) {
        for (const body of ['passed', 'open', '-', 'ended', 'ended later']) put(TRANS_HALF_TOPIC, body);
        put(TRANS_OP_HALF_TOPIC, '2,3,');
      },
      later: (put) => put(TRANS_OP_HALF_TOPIC, '4,'),
      tables: withOffsets({ [`${TRANS_HALF_TOPIC}@${TRANS_GROUP}`]: 1, [`${TRANS_OP_HALF_TOPIC}@${TRANS_GROUP}`]: 0 }),
    });
    assert.equal((await append(store)).openTransactions, 1);
    assert.deepEqual(listed(store, { topic: TRANS_HALF_TOPIC }), ['5:open']);
    assert.deepEqual(Object.values(offsetsOf(store)), [{ 0: 5 }, { 0: 1 }]);
  });
}

test('the first epoch begins where the log does', async () => {
  const store = await keptStore(ORDERS);
  const { start } = store.log;
  writeWhole(store.writableFs, '/store/epochFileCheckpoint', `2\n0\n3-${start}\n4-${start + 100}\n`, true);
  assert.match((await append(store)).notes.at(-1)!, /other members/);
  const lines = `3-${store.reread().log.start}\n4-${start + 100}\n`;
  const text = Buffer.from(readWhole(store.fs, '/store/epochFileCheckpoint')!).toString();
  assert.equal(text, `2\n${crc32(Buffer.from(lines))}\n${lines}`);
});

test('a crash, a bucket, a full disk and a corrupt record are refused, and nothing changes', async () => {
  const store = await keptStore(ORDERS);
  const fs = store.disk;
  for (const [name, reason] of [
    ['abort', /not shut down gracefully/],
    ['gantry/bucket.json', /has a bucket/],
  ] as const) {
    writeWhole(fs, `/store/${name}`, '{}', true);
    await assert.rejects(append(store), reason);
    fs.remove(`/store/${name}`);
  }
  Object.assign(fs, { reportedBytes: 1e6, reportedUsedFraction: 0.99 });
  await assert.rejects(append(store), { code: 'DISK_FULL' });
  fs.reportedUsedFraction = 0.1;
  flipKept(store, 'second');
  const before = fingerprint(store);
  await assert.rejects(append(store), /--skip-damaged/);
  assert.deepEqual(fingerprint(store), before);
  await appendKept(store.reread(), { write: true, skipDamaged: true });
  assert.deepEqual(await read(store, 'orders'), ['4:first', '5:third', '6:new']);
});

for (const files of [12, 1]) {
  test(`after a power cut at any rename, the store is whole or refuses a start until the undo, after ${files} files`, async () => {
    const { disk, root, given, clock } = await keptStore({ ...ORDERS, files });
    for (let steps = 0; ; steps++) {
      const fs = disk.clone();
      const store = new StoreDirectory(fs, root, given, clock);
      const fault = fs.fail({ operation: 'rename', skip: steps, times: Number.POSITIVE_INFINITY });
      const isDone = await append(store).then(
        () => true,
        () => false,
      );
      fault.clear();
      fs.powerCut(new SeededRandom(steps));
      if (attempt(() => [refuseHalfChangedStore(fs, root)]) === undefined) undoLast(store.reread(), true);
      const bodies = (await read(store, 'orders')).map((text) => text.slice(2));
      assert.deepEqual(bodies, ['first', 'second', 'third', 'new'], `step ${steps}`);
      if (isDone) return assert.ok(steps > 5);
    }
  });
}
