// Topics, groups and offsets as rows of RocksDB.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { gunzipSync } from 'node:zlib';
import { type JsonObject, parseJson, SeededRandom, toJson } from '../common/index.ts';
import { readWhole } from '../io/index.ts';
import { type HexRows, loadRows, readRows } from '../io/rocksdb/rows.test.support.ts';
import { RequestCode } from '../remoting/index.ts';
import { readCopy, readTable, TABLE_NAMES, writeTable } from '../store/tables/index.ts';
import { GROUP, Group, offsetOf, TOPIC } from './cluster/replication/role/group.test.support.ts';
import { BrokerTables, ROOT, ROW_LAYOUTS } from './table-layouts.test.support.ts';

const GOLDEN: Record<string, Record<string, HexRows>> = JSON.parse(
  gunzipSync(readFileSync('test/fixtures/broker-config/550-rows.json.gz')).toString(),
);
const hex = (text: string): string => Buffer.from(text).toString('hex');
/** RocketMQ reads them only for statistics. */
const V2_PULL_OFFSETS = '010002';

for (const [store, layout] of [
  ['550-rocksdb', 'v1'],
  ['550-rdbv2-popkv', 'v2'],
] as const) {
  test(`the rows of ${store} are read, and written again byte for byte`, async () => {
    const java = new BrokerTables();
    const ours = await new BrokerTables().start(layout);
    for (const [path, rows] of Object.entries(GOLDEN[store]!)) await loadRows(java.fs, `${ROOT}/${path}`, rows);
    await java.start(layout);
    assert.deepEqual(java.logger.lines, []);
    for (const [i, table] of ours.all.entries()) table.replace(parseJson(java.all[i]!.text()) as JsonObject);
    for (const world of [java, ours]) {
      await world.stop();
      for (const [path, families] of Object.entries(GOLDEN[store]!)) {
        const written = await readRows(world.fs, `${ROOT}/${path}`);
        for (const [family, rows] of Object.entries(families)) {
          const wanted = rows.filter(([key]) => world === java || !key!.startsWith(V2_PULL_OFFSETS));
          assert.deepEqual(
            written[family]!.filter(([key]) => wanted.some((row) => row[0] === key)),
            wanted,
          );
        }
      }
    }
  });
}

for (const layout of ROW_LAYOUTS) {
  test(`${layout}: a power cut at any point keeps what was answered`, async () => {
    for (let seed = 0; seed < 40; seed++) {
      const world = await new BrokerTables().start(layout);
      let answered = 0;
      await world.add('gone', 1);
      await world.remove('gone');
      world.fs.powerOffAfter(seed);
      await assert.rejects(async () => {
        for (; ; answered++) await world.add('T', answered + 1);
      });
      await setImmediate();
      world.fs.powerCut(new SeededRandom(seed));
      const { topics, groups, offsets } = await new BrokerTables(world.fs.clone()).start(layout);
      const found = [
        topics.select('T')?.writeQueueNums,
        groups.find('T')?.retryMaxTimes,
        offsets.find('T', 'T')?.committed.get(3),
      ];
      for (const value of found) assert.ok([answered, answered + 1].includes(value ?? 0), `seed ${seed}: ${found}`);
      assert.ok(!topics.has('gone') && !groups.has('gone') && !offsets.has('gone@gone'));
    }
  });

  test(`${layout}: a save writes only the rows that changed`, async () => {
    const world = await new BrokerTables().start(layout);
    for (let i = 0; i < 100; i++) await world.add(`T${i}`, 1);
    await world.restart(layout);
    const logged = (): number =>
      [...new Set(world.all.map(({ path }) => path))].reduce(
        (sum, path) => sum + world.fs.stat(`${path}/WAL`)!.size,
        0,
      );
    const before = logged();
    for (const table of world.all) await table.saved();
    assert.equal(logged(), before);
    await world.add('T7', 2);
    assert.ok(logged() > before && logged() < before + 1500);
  });

  test(`${layout}: a refused write is reported, and is part of the next save`, async () => {
    const world = await new BrokerTables().start(layout);
    const fault = world.fs.fail({ operation: 'write', path: 'WAL', code: 'DISK_FULL', times: Infinity });
    await assert.rejects(world.putTopic('T'), { code: 'DISK_FULL' });
    assert.ok(world.topics.isUnsaved('T'));
    fault.clear();
    await world.putTopic('U');
    world.fs.powerCut(new SeededRandom(1));
    assert.ok((await new BrokerTables(world.fs.clone()).start(layout)).topics.has('T'));
  });

  test(`${layout}: unknown fields stay; a damaged row is named, skipped and kept`, async () => {
    const world = new BrokerTables();
    const topicConfigTable = { Newer: { long: 2n ** 63n - 1n }, Bad: { perm: 'all' } };
    await writeTable(world, ROOT, 'topics', { topicConfigTable }, { layout });
    await world.start(layout);
    assert.match(world.logger.texts('error').join(), /config\/\w+: the row ".*Bad" of topicConfigTable .*perm/);
    assert.ok(!world.topics.has('Bad'));
    await world.putTopic('Newer', 5);
    assert.match(
      toJson(readTable(world, ROOT, 'topics')!.json),
      /"Bad":\{"perm":"all"\}.*"long":9223372036854775807[^}]*"writeQueueNums":5/,
    );
    await world.restart(layout);
    await world.putTopic('Bad');
    await world.restart(layout);
    assert.ok(world.topics.has('Bad'));
    const kept = Buffer.from(readWhole(world.fs, `${world.topics.path}.damaged`)!).toString();
    assert.match(kept, new RegExp(`^\\w*${hex('Bad')} \\w*${hex('{"perm":"all"}')}\n$`));
  });
}

test('a save that overtakes a long one leaves the newest rows', async (t) => {
  const world = await new BrokerTables().start('v2');
  let ms = 0;
  const slow = t.mock.method(world.clock, 'monotonic', () => (ms += 5));
  const names = Array.from({ length: 300 }, (_, i) => `T${i}`);
  for (const name of names) world.topics.createInSendBack(name, 1, 6, false, 0);
  const long = world.topics.saved();
  for (const name of ['T0', 'T299']) world.topics.delete(name);
  world.topics.persist();
  await long;
  slow.mock.restore();
  const { topics } = await new BrokerTables(world.fs.clone()).start('v2');
  assert.deepEqual(
    names.filter((name) => !topics.has(name)),
    ['T0', 'T299'],
  );
});

test('offsets that are ahead of durable messages are held back', async () => {
  const { fs, offsets } = await new BrokerTables().start('v1');
  offsets.commit('', 'G', 'T', 0, 9);
  offsets.beforeEachSave(() => {
    offsets.of('G', 'T').unsaved = new Map([[0, 4]]);
    return true;
  });
  await offsets.saved();
  assert.ok(offsets.changed);
  assert.equal((await new BrokerTables(fs.clone()).start('v1')).offsets.query('G', 'T', 0), 4);
});

test('an offset whose name fits no row does not hold up the others', async () => {
  const world = await new BrokerTables().start('v2');
  for (const group of ['g'.repeat(40_000), 'G']) world.offsets.commit('', group, 'T', 0, 9);
  await world.restart('v2');
  assert.deepEqual(world.offsets.groupsOf('T'), ['G']);
  assert.match(world.logger.texts('error')[0]!, /"T@g+" of offsetTable cannot be written/);
});

test('odd rows of v1: unknown fields of offsets, a torn value, and the "null" of a lifted ban', async () => {
  const world = new BrokerTables();
  const path = `${ROOT}/config/consumerOffsets`;
  const rows = (offset: number) =>
    [
      ['A@G', '{"offsetT'],
      ['B@G', `{"newer":1,"offsetTable":{"0":${offset}}}`],
    ].map((row) => row.map(hex));
  await loadRows(world.fs, path, { default: rows(1) });
  await loadRows(world.fs, `${ROOT}/config/subscriptionGroups`, { forbidden: [[hex('G'), hex('null')]] });
  await world.start('v1');
  world.offsets.commit('', 'G', 'B', 0, 2);
  await world.stop();
  assert.deepEqual((await readRows(world.fs, path))['default'], rows(2));
  assert.deepEqual((await readRows(world.fs, world.groups.path))['forbidden'], []);
  assert.equal(world.logger.texts('error').length, 1);
});

test('a slave keeps the tables of its master in RocksDB, and exports them on request', async (t) => {
  const group = new Group(t);
  const v2 = { configManagerVersion: 'v2' };
  const master = await group.start();
  const slave = await group.startSlave(v2);
  for (const topic of [TOPIC, 'Gone']) await group.send(master, {}, topic);
  await group.pull(master, 0);
  await group.until(() => slave.internals.topics.has('Gone'));
  await group.ask(master, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'Gone' });
  master.internals.offsets.commit('', GROUP, TOPIC, 0, 1);
  await group.until(() => offsetOf(slave) === 1 && !slave.internals.topics.has('Gone'));
  const answer = await group.ask(slave, RequestCode.EXPORT_ROCKSDB_CONFIG_TO_JSON, {
    configType: TABLE_NAMES.join(';'),
  });
  assert.equal(answer.remark, 'export done.');
  await slave.stop();
  for (const name of TABLE_NAMES) {
    const [file, rows] = (['json', 'v2'] as const).map((layout) => readCopy(slave.internals, ROOT, name, { layout })!);
    assert.deepEqual(file!.json, rows!.json);
  }
  await master.stop();
  const again = await group.start(v2, {}, slave);
  const { topics, groups } = again.internals;
  assert.deepEqual([topics.has(TOPIC), topics.has('Gone'), groups.has(GROUP), offsetOf(again)], [true, false, true, 1]);
});
