// The tools on stores with queues and tables in RocksDB, on the memory disk.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { faultText } from '../../src/cli/store/output.ts';
import { type Database, openDatabase, WriteBatch } from '../../src/io/rocksdb/index.ts';
import { savedOffsets } from '../../src/offline/consumer-offsets.ts';
import {
  checkStore,
  convertStore,
  importMessages,
  journaled,
  migrateStore,
  rebuild,
  StoreDirectory,
  storeSource,
  undoLast,
} from '../../src/offline/index.ts';
import { boundKey, unitKey } from '../../src/store/derived/rocksdb-queues/index.ts';
import { turnIntoRows } from '../../src/store/tables/rows.test.support.ts';
import { contentOf, rangesOf, simulated } from './rocksdb-stores.ts';
import { assertSound, fingerprint, flip, flipInLog, golden, messagesOf, ROOT, repair } from './stores.ts';

const rocksDb = golden('550-rocksdb');
const combine = golden('550-combine');
const plain = golden('497-plain-clean');
const faultsOf = async (store: StoreDirectory): Promise<string> =>
  (await checkStore(store.reread())).faults.map(faultText).join('\n');
type Change = (batch: WriteBatch, database: Database) => unknown;

async function changeRows({ writableFs: fs }: StoreDirectory, folder: string, change: Change): Promise<void> {
  const database = openDatabase({ fs }, `${ROOT}/${folder}`, { families: {}, neededBy: 'this test' });
  const batch = new WriteBatch();
  change(batch, database);
  database.writeSync(batch, 'synced');
  await database.close();
}

const flipUnit =
  (at: number): Change =>
  (batch, database) => {
    const family = database.family('default');
    const key = unitKey('GoldenOne', 0, 5);
    const value = Buffer.from(database.getSync(family, key)!);
    value[at]! ^= 1;
    batch.put(family, key, value);
  };

for (const [name, source] of Object.entries({ rocksDb, combine, v2: golden('550-rdbv2-popkv'), single: plain })) {
  const open = async (): Promise<StoreDirectory> => {
    const store = await simulated(source);
    if (name === 'single') {
      await migrateStore(store, { to: 'rocksdb', write: true });
      await turnIntoRows(store.writableFs, ROOT, 'single');
    }
    return store.reread();
  };

  test(`${name}: the tools see what Java sees, and change nothing`, async () => {
    const store = await open();
    const before = fingerprint(store);
    const { queues } = source.manifest.javaAfterStart!;
    assert.deepEqual(contentOf(store).queues, rangesOf(queues));
    const { faults, lag, notes, units } = await checkStore(store);
    assert.deepEqual([faults, lag, notes, units], [[], 0, [], queues.reduce((sum, one) => sum + one.maxOffset, 0)]);
    assert.ok(store.queues.some(({ topic }) => store.topics.has(topic)) && savedOffsets(store).length > 0);
    for (const { topic, queueId: queue, maxOffset } of store.queues) {
      assert.equal(messagesOf(store, { topic, queue, offset: 1 }).length, maxOffset - 1);
    }
    assert.deepEqual(fingerprint(store), before);
  });

  test(`${name}: convert, rebuild and import keep the kind of queues, and are undone`, async () => {
    const store = await open();
    const kindOf = ({ savedQueues, tables }: StoreDirectory): unknown[] => [savedQueues.kinds, tables.layout];
    const before = fingerprint(store);
    const content = contentOf(store);
    const kind = kindOf(store);
    await convertStore(store, '/copy', { dLegerSelfId: 'n0' });
    const copy = new StoreDirectory(store.writableFs, '/copy');
    assert.deepEqual(
      [contentOf(copy), kindOf(copy), fingerprint(copy, 'kvStore/')],
      [content, kind, fingerprint(store, 'kvStore/')],
    );
    const { topic } = store.queues[0]!;
    const notes: string[] = [];
    await journaled(store, 'rebuild', async (journal) =>
      notes.push(...(await rebuild(store, journal, { parts: ['queues', 'offsets'], readers: [`${topic}@Late`] }))),
    );
    assert.equal(notes.join().includes('Remove configManagerVersion=v2'), name === 'v2');
    assert.deepEqual(contentOf(store).queues, content.queues);
    const { each } = storeSource(plain.open(), { topic: 'GoldenOne', endOffset: 3 }, { onFault: () => {} });
    await importMessages(
      store.reread(),
      { each: (take) => each((message) => take({ ...message, topic: 'New' })) },
      true,
    );
    await assertSound(store);
    assert.deepEqual(kindOf(store.reread()), [kind[0], 'json']);
    assert.ok(store.reread().topics.has('New') && contentOf(store).queues.includes('New 0 0 3'));
    assert.ok(savedOffsets(store.reread()).some(({ group }) => group === 'Late'));
    for (const _ of [1, 2]) undoLast(store.reread(), true);
    assert.deepEqual(fingerprint(store), before);
  });
}

test('damaged rows are named and repaired', async () => {
  const cases: Array<[typeof rocksDb, string, Change, RegExp]> = [
    [rocksDb, 'consumequeue', flipUnit(7), /GoldenOne queue 0 offset 5: it names/],
    [rocksDb, 'consumequeue', flipUnit(27), /offset 5: its store time/],
    [
      rocksDb,
      'consumequeue',
      (batch, db) => batch.delete(db.family('default'), unitKey('GoldenOne', 0, 5)),
      /offset 5: 1 units are missing/,
    ],
    [
      rocksDb,
      'consumequeue',
      (batch, db) => batch.put(db.family('offset'), boundKey('GoldenOne', 0, 'max'), Buffer.of(1)),
      /no bound of a queue/,
    ],
    [combine, 'consumequeue', flipUnit(19), /offset 5: it has another tagsCode than the unit in files/],
    [
      rocksDb,
      'config/topics',
      (batch, db) => batch.put(db.family('default'), Buffer.from('Bad'), Buffer.from('{')),
      /the row "Bad"/,
    ],
  ];
  for (const [source, folder, change, fault] of cases) {
    const store = await simulated(source);
    const before = contentOf(store);
    await changeRows(store, folder, change);
    assert.match(await faultsOf(store), fault);
    await repair(store);
    await assertSound(store);
    assert.deepEqual(contentOf(store), before);
  }
});

test('a database of queues that is gone or unreadable is built again; one of topics is left to the operator', async () => {
  const store = await simulated(rocksDb);
  const { writableFs: fs } = store;
  const before = contentOf(store);
  for (const spoil of [() => fs.removeTree(`${ROOT}/consumequeue`), () => flip(fs, `${ROOT}/consumequeue/TABLE`, 0)]) {
    spoil();
    await repair(store);
    assert.deepEqual([contentOf(store), store.reread().savedQueues.kinds], [before, ['rocksdb']]);
  }
  flip(fs, `${ROOT}/config/topics/TABLE`, 0);
  assert.match((await repair(store)).advice.join(), /restore \/store\/config\/topics from a copy/);
});

test('a damaged record is replaced at the offset that its row names', async () => {
  const store = await simulated(rocksDb);
  const { queues } = contentOf(store);
  flipInLog(store, 90);
  await repair(store);
  await assertSound(store);
  assert.deepEqual(contentOf(store).queues, queues);
});

test('undo is refused after a broker has changed a table in RocksDB', async () => {
  const store = await simulated(rocksDb);
  await journaled(store, 'rebuild', (journal) => rebuild(store, journal, { parts: ['queues'] }));
  await changeRows(store, 'config/topics', (batch, db) =>
    batch.put(db.family('default'), Buffer.from('T'), Buffer.from('{}')),
  );
  assert.throws(() => undoLast(store.reread(), true), /was used after the rebuild/);
});

test('a log whose timed messages wait in RocksDB is not converted', async () => {
  const store = await simulated(golden('550-rocksmessage'));
  await assert.rejects(convertStore(store, '/copy', { dLegerSelfId: 'n0' }), /timed messages in RocksDB.*start Gantry/);
});
