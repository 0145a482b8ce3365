// Searches in the index that lies in RocksDB.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loadRows, readRows } from '../../../io/rocksdb/rows.test.support.ts';
import { decodeMessages, type StoredMessage } from '../../../message/index.ts';
import { RequestCode } from '../../../remoting/index.ts';
import { type Answer, messageWith } from '../../broker-fixture.test.support.ts';
import { BrokerRig, numbered } from '../../broker-rig.test.support.ts';
import { registerQueryMessage } from './query-message.ts';

const DB = '/store/rocksdbstore';
const HOUR_MS = 3_600_000;
type Fields = Record<string, string | number | boolean>;

class RowIndexBroker extends BrokerRig {
  constructor(seed?: number) {
    super({}, { indexRocksDBEnable: true, indexFileWriteEnable: false, mappedFileSizeCommitLog: 65_536 }, seed);
  }

  async start(): Promise<this> {
    await this.open();
    registerQueryMessage(this.broker, this.broker.context);
    return this;
  }

  async stopAndReadRows(): Promise<ReadonlyArray<readonly string[]>> {
    await this.broker.context.store.close();
    return (await readRows(this.fs, DB))['default']!;
  }

  async startAfter(ms: number): Promise<void> {
    await this.stopAndReadRows();
    this.clock.advance(ms);
    await this.start();
  }

  async put(id: string, keys = 'k', bytes = 1): Promise<number> {
    const properties = new Map(Object.entries({ UNIQ_KEY: id, KEYS: keys, TAGS: 'tag' }));
    const { wroteOffset } = await this.broker.put(messageWith({ topic: 'T', properties, body: Buffer.alloc(bytes) }));
    return wroteOffset;
  }

  ask(fields: Fields): Promise<Answer> {
    const all = { topic: 'T', key: 'k', maxNum: 64, beginTimestamp: 0, endTimestamp: '9223372036854775807' };
    return this.broker.ask(RequestCode.QUERY_MESSAGE, { ...all, ...fields });
  }

  async ids(fields: Fields = {}): Promise<string> {
    return decodeMessages((await this.ask(fields)).body)
      .map(({ messageId }) => messageId)
      .join(' ');
  }
}

test('messages are found by key, tag, id and time, also those from before the setting', async () => {
  const w = new RowIndexBroker();
  Object.assign(w.store, { indexRocksDBEnable: false, transRocksDBEnable: true });
  await (await w.start()).put('a', 'k  k 键');
  w.store.indexRocksDBEnable = true;
  await w.startAfter(100 * HOUR_MS);
  const now = w.clock.now();
  await w.put('b');
  await w.put('c', 'k@x');
  const cases: Array<[Fields, string]> = [
    [{}, 'a b'],
    [{ key: '键' }, 'a'],
    [{ key: 'k@x' }, 'c'],
    [{ key: 'tag', indexType: 'T' }, 'a b c'],
    [{ key: 'tag' }, ''],
    [{ key: 'b', _UNIQUE_KEY_QUERY: true }, 'b'],
    [{ key: 'b' }, 'b'],
    [{ beginTimestamp: now }, 'b'],
    [{ endTimestamp: now - 1 }, 'a'],
    [{ beginTimestamp: '9223372036854775807' }, ''],
    [{ maxNum: -1 }, ''],
  ];
  for (const [fields, ids] of cases) assert.equal(await w.ids(fields), ids, JSON.stringify(fields));
  const isWarned = (): boolean => w.broker.logger.texts('warn').join().includes('may leave out older messages');
  assert.equal(isWarned(), false);
  w.broker.context.store.config.maxRocksDBIndexQueryDays = 1;
  assert.deepEqual([await w.ids(), isWarned()], ['b', true]);
  assert.match((await w.ask({ lastKey: '5@T@K@k@a@0' })).remark!, /^lastKey must have the form/);
});

test('lastKey leads through all messages, each once', async () => {
  const w = await new RowIndexBroker().start();
  for (const id of numbered(150)) {
    if (id === 'm100') await w.startAfter(3 * HOUR_MS);
    await w.put(id);
  }
  const found: StoredMessage[] = [];
  for (let page = 0, lastKey = ''; page < 4; page++) {
    found.push(...decodeMessages((await w.ask({ lastKey })).body));
    const { storeTimestamp, messageId, physicalOffset } = found.at(-1)!;
    lastKey = `${storeTimestamp - (storeTimestamp % HOUR_MS)}@T@K@k@${messageId}@${physicalOffset}`;
  }
  assert.deepEqual(found.map(({ messageId }) => messageId).sort(), numbered(150).sort());
});

test('rows go some time after their file of the log', async () => {
  const w = await new RowIndexBroker().start();
  await w.put('old', 'k', 40_000);
  await w.startAfter(100 * HOUR_MS);
  await w.put('new', 'k', 40_000);
  w.broker.context.store.config.fileReservedTime = 0;
  w.broker.context.store.retention.request();
  await w.pass(3000);
  assert.deepEqual([await w.ids(), (await w.stopAndReadRows()).length], ['new', 3 + 2]);
});

test('damage that a search finds is named, and the next start builds the index again', async () => {
  const w = await new RowIndexBroker().start();
  await w.put('a');
  const [first, ...rest] = await w.stopAndReadRows();
  await loadRows(w.fs, DB, { default: [[first![0]!, '00'], ...rest] });
  assert.match((await (await w.start()).ask({})).remark!, /rocksdbstore: the row \w+ of the family default/);
  await w.startAfter(0);
  assert.equal(await w.ids(), 'a');
});

test('after cuts and power cuts the rows are those that the log alone gives', async () => {
  for (let seed = 1; seed <= Number(process.env['SEEDS'] ?? 20); seed++) {
    const w = await new RowIndexBroker(seed).start();
    for (let run = 0; run < 4; run++) {
      const offsets: number[] = [];
      for (const id of numbered(10)) {
        offsets.push(await w.put(`${run}${id}`, 'k', w.random.int(9000)));
        await w.pass(w.random.int(400), 400);
      }
      // RocketMQ leaves the rows of a log that it truncates.
      const ahead = w.random.int(4) === 0 ? await w.stopAndReadRows() : undefined;
      if (ahead) await w.start();
      if (ahead || w.random.int(2) === 0) await w.broker.context.store.truncateTo(offsets[w.random.int(10)]!);
      w.die((fs) => fs.powerCut(w.random));
      if (ahead) await loadRows(w.fs, DB, { default: ahead });
      await w.start();
    }
    await w.put('last');
    const kept = await w.stopAndReadRows();
    w.fs.removeTree(DB);
    assert.deepEqual(kept, await (await w.start()).stopAndReadRows(), `seed ${seed}`);
  }
});

test('a very long id is not repeated in the row of each key', async () => {
  const w = await new RowIndexBroker().start();
  const id = 'x'.repeat(16_000);
  await w.put(id, numbered(1000).join(' '));
  for (const key of ['m999', id]) assert.equal(await w.ids({ key }), id);
  const bytes = (await w.stopAndReadRows()).reduce((sum, [key]) => sum + key!.length / 2, 0);
  assert.ok(bytes < 200_000, `${bytes} bytes of keys`);
});
