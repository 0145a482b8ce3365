// The import of topics, groups and offsets from RocksDB, and the copies that RocketMQ leaves behind.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { crc32, type JsonObject, parseJson, SeededRandom, toJson, toJsonBytes } from '../common/index.ts';
import { readWhole, writeWhole } from '../io/index.ts';
import { type HexRows, loadRows, readRows } from '../io/rocksdb/rows.test.support.ts';
import { RequestCode } from '../remoting/index.ts';
import { layoutsIn, readTable, TABLE_NAMES, type TableLayout, versionOf, writeTable } from '../store/tables/index.ts';
import { leaveRows, turnIntoRows } from '../store/tables/rows.test.support.ts';
import { GROUP, Group, TOPIC } from './cluster/replication/role/group.test.support.ts';
import { BrokerTables, ROOT, ROW_LAYOUTS } from './table-layouts.test.support.ts';

const PLAIN = `${ROOT}/config/consumerOffset.json`;
const LIGHT = `${ROOT}/config/lmqConsumerOffset.json`;
const hex = (text: string): string => Buffer.from(text).toString('hex');
const fileOf = ({ fs }: BrokerTables, path: string): JsonObject =>
  parseJson(Buffer.from(readWhole(fs, path)!).toString()) as JsonObject;

/** Returns a stopped store. Its backups, if it has any, hold what was deleted or changed since. */
async function used(layout: TableLayout): Promise<BrokerTables> {
  const world = await new BrokerTables().start('json');
  for (const name of ['A', '__proto__', 'Gone']) await world.add(name, 7);
  await world.remove('Gone');
  await world.stop();
  if (layout !== 'json') await turnIntoRows(world.fs, ROOT, layout);
  return world;
}

/** Adds the files from before RocketMQ began to use a database. */
function addOutdatedFiles({ fs }: BrokerTables): void {
  const dataVersion = { counter: 0, timestamp: 1 };
  writeTable(fs, ROOT, 'topics', { dataVersion, topicConfigTable: { Gone: { topicName: 'Gone' } } });
  for (const isLight of [false, true, true]) {
    writeTable(fs, ROOT, 'consumerOffsets', { dataVersion, offsetTable: { 'A@A': { 3: 99 } } }, isLight);
  }
}

for (const from of ROW_LAYOUTS) {
  for (const settings of [from, 'json'] as const) {
    test(`${from} is imported once with the settings of ${settings}, and one line says so`, async () => {
      const world = await used(from);
      const state = world.state();
      await world.start(settings);
      assert.deepEqual(world.state(), state);
      await world.remove('A');
      const changed = world.state();
      await world.restart(settings);
      assert.deepEqual([world.state(), layoutsIn(world.fs, ROOT)], [changed, ['json']]);
      const [line, ...others] = world.logger.texts('warn');
      assert.match(line!, /were imported from RocksDB \(\/store\/config\/.*gantry-old\/1/);
      assert.deepEqual([line!.includes('Remove configManagerVersion=v2'), others], [from === 'v2', []]);
    });
  }

  test(`${from}: a power cut at any point of the import loses nothing, and no table begins empty`, async () => {
    const origin = await used(from);
    addOutdatedFiles(origin);
    for (let point = 0, isDone = false; !isDone; point++) {
      const fs = origin.fs.clone();
      fs.powerOffAfter(point);
      await new BrokerTables(fs).start(from).catch((error) => assert.ok(fs.isDown, error));
      isDone = !fs.isDown;
      fs.powerCut(new SeededRandom(point));
      const world = await new BrokerTables(fs.clone()).start(from);
      assert.deepEqual([world.state(), layoutsIn(world.fs, ROOT)], [origin.state(), ['json']], `point ${point}`);
    }
  });
}

test('after a power cut in the import, no table begins empty beside a database that cannot be read', async () => {
  const origin = await used('v2');
  for (let point = 0, isDone = false; !isDone; point++) {
    const fs = origin.fs.clone();
    fs.powerOffAfter(point);
    await new BrokerTables(fs).start('json').catch((error) => assert.ok(fs.isDown, error));
    isDone = !fs.isDown;
    fs.powerCut(new SeededRandom(point));
    const world = new BrokerTables(fs.clone());
    world.fs.fail({ operation: 'read', path: 'config/rdb', times: Infinity });
    await world.start('json').then(
      () => assert.deepEqual(world.state(), origin.state(), `point ${point}`),
      (error) => assert.match(error.message, /config\/rdb/),
    );
  }
});

const GOLDEN: Record<string, Record<string, HexRows>> = JSON.parse(
  gunzipSync(readFileSync('test/fixtures/broker-config/550-rows.json.gz')).toString(),
);
/** RocketMQ reads them only for statistics. */
const V2_PULL_OFFSETS = '010002';

for (const [store, layout] of [
  ['550-rocksdb', 'v1'],
  ['550-rdbv2-popkv', 'v2'],
] as const) {
  test(`the files that are imported from ${store} hold every row that Java wrote`, async () => {
    const world = new BrokerTables();
    for (const [path, rows] of Object.entries(GOLDEN[store]!)) await loadRows(world.fs, `${ROOT}/${path}`, rows);
    await world.start(layout);
    assert.equal(world.logger.lines.length, 1);
    await turnIntoRows(world.fs, ROOT, layout);
    for (const [path, families] of Object.entries(GOLDEN[store]!)) {
      const written = await readRows(world.fs, `${ROOT}/${path}`);
      for (const [family, rows] of Object.entries(families)) {
        const wanted = rows.filter(([key]) => !key!.startsWith(V2_PULL_OFFSETS));
        assert.deepEqual(written[family]?.filter(([key]) => wanted.some((row) => row[0] === key)) ?? [], wanted);
      }
    }
  });
}

type Version = [layout: TableLayout, counter: number, timestamp: number];

/** Each copy has a topic with the name of its layout, and offsets whose version tells nothing. */
async function leave({ fs }: BrokerTables, [layout, counter, timestamp]: Version): Promise<void> {
  const topics = { dataVersion: { counter, timestamp }, topicConfigTable: { [layout]: { topicName: layout } } };
  const consumerOffsets = { offsetTable: { [`${layout}@G`]: { 0: 1 } } };
  if (layout !== 'json') return leaveRows(fs, ROOT, layout, { topics, consumerOffsets });
  writeTable(fs, ROOT, 'topics', topics);
  writeTable(fs, ROOT, 'consumerOffsets', consumerOffsets);
}

/** The settings name the first copy. */
const LEFTOVERS: Array<[what: string, own: Version, other: Version, outcome: TableLayout | 'refused']> = [
  ['a file that RocketMQ has imported', ['v1', 9, 20], ['json', 5, 10], 'v1'],
  ['a file that RocketMQ has exported', ['v1', 9, 20], ['json', 9, 20], 'v1'],
  ['a file that RocketMQ has not imported yet', ['v1', 9, 20], ['json', 10, 30], 'json'],
  ['separate databases that went on', ['single', 9, 20], ['v1', 10, 30], 'v1'],
  ['a file begun anew by mistake', ['v1', 9, 20], ['json', 1, 30], 'v1'],
  ['a database that went on from the file', ['json', 5, 10], ['v1', 9, 20], 'v1'],
  ['a database that was given up', ['json', 5, 30], ['v1', 9, 20], 'json'],
  ['a file from before v2', ['v2', 1, 20], ['json', 9, 10], 'v2'],
  ['v2, which was given up', ['json', 9, 30], ['v2', 20, 20], 'json'],
  ['v2, which began empty', ['json', 9, 10], ['v2', 20, 20], 'refused'],
  ['a file that was changed later', ['v2', 9, 10], ['json', 1, 20], 'refused'],
];

for (const [what, own, other, outcome] of LEFTOVERS) {
  test(`${own[0]} beside ${what}: ${outcome}`, async () => {
    const world = new BrokerTables();
    for (const copy of [own, other]) await leave(world, copy);
    if (outcome === 'refused') return assert.rejects(world.start(own[0], false), /either may be the right one/);
    const { topics, offsets } = await world.start(own[0], false);
    const found = [own[0], other[0]].filter((topic) => topics.has(topic));
    assert.deepEqual([found, offsets.topicsOf('G'), layoutsIn(world.fs, ROOT)], [[outcome], [outcome], ['json']]);
  });
}

for (const origin of ['v2', 'json'] as const) {
  test(`the tables that Java begins anew with v2 do not replace Gantry's files, which came from ${origin}`, async () => {
    const world = await (await used(origin)).start('v2');
    const state = world.state();
    await world.stop();
    if (origin === 'json') {
      world.fs.makeDirectory(`${ROOT}/gantry`);
      writeWhole(world.fs, `${ROOT}/gantry/broker-name`, 'golden-a\n');
    }
    await leave(world, ['v2', 1, world.clock.now() + 1000]);
    await assert.rejects(world.start('v2'), /To go on with \S+topics.json, move \S+config\/rdb out of/);
    world.fs.removeTree(`${ROOT}/config/rdb`);
    assert.deepEqual((await world.start('v2')).state(), state);
  });
}

test('with storeType=defaultRocksDB, the offsets are in a file that RocketMQ imports', async () => {
  const counterOf = (world: BrokerTables): number => versionOf(fileOf(world, PLAIN)).counter;
  const fresh = await new BrokerTables().start('v1');
  await fresh.add('A', 7);
  assert.deepEqual([counterOf(fresh), fresh.fs.stat(LIGHT)], [1, undefined]);
  assert.match(toJson(fileOf(fresh, PLAIN)['offsetTable']), /"%LMQ%ä@b@%LMQ%A"/);

  const fromFiles = await new BrokerTables().start('json');
  await fromFiles.add('A', 7);
  await fromFiles.restart('v1');
  await fromFiles.stop();
  assert.deepEqual([fromFiles.state(), counterOf(fromFiles), fromFiles.fs.stat(LIGHT)], [fresh.state(), 1, undefined]);

  const fromRows = new BrokerTables();
  await leave(fromRows, ['v1', 1, 1]);
  assert.equal(counterOf(await fromRows.start('v1')), 1);
});

test('the export of an earlier release is used only if its database is gone', async () => {
  const world = await used('v2');
  const topics = { dataVersion: { counter: 99, timestamp: 2 ** 50 }, topicConfigTable: { Old: { topicName: 'Old' } } };
  writeWhole(world.fs, `${ROOT}/config/topics.json`, toJson({ ...topics, gantryExport: crc32(toJsonBytes(topics)) }));
  assert.deepEqual((await new BrokerTables(world.fs.clone()).start('json')).state(), world.state());
  world.fs.removeTree(`${ROOT}/config/rdb`);
  world.fs.makeDirectory(`${ROOT}/config/rdb`);
  writeWhole(world.fs, `${ROOT}/config/rdb/000009.sst`, 'rows');
  for (const layout of ['json', ...ROW_LAYOUTS] as const) {
    await assert.rejects(world.start(layout), /config\/rdb.*CURRENT/);
  }
  world.fs.removeTree(`${ROOT}/config/rdb`);
  assert.ok((await world.start('v2')).topics.has('Old'));
});

for (const layout of ROW_LAYOUTS) {
  test(`${layout}: unknown fields are imported; a damaged row is named, skipped and kept`, async () => {
    const world = new BrokerTables();
    const topicConfigTable = { Newer: { long: 2n ** 63n - 1n }, Bad: { perm: 'all' } };
    await leaveRows(world.fs, ROOT, layout, { topics: { topicConfigTable } });
    await world.start(layout);
    assert.match(world.logger.texts('error').join(), /config\/\w+: the row ".*Bad" of topicConfigTable .*perm/);
    assert.ok(!world.topics.has('Bad'));
    await world.putTopic('Newer', 5);
    assert.match(toJson(readTable(world, ROOT, 'topics')!.json), /"long":9223372036854775807[^}]*"writeQueueNums":5/);
    const [kept] = world.fs.list(`${ROOT}/config/gantry-old/1`);
    assert.ok(toJson(await readRows(world.fs, `${ROOT}/config/gantry-old/1/${kept}`)).includes(hex('{"perm":"all"}')));
  });

  test(`${layout}: the least offset that a client can commit does not take the other queues with it`, async () => {
    const world = new BrokerTables();
    const offsetTable = { 'T@G': { 0: -(2n ** 63n), 1: 7 } };
    await leaveRows(world.fs, ROOT, layout, { consumerOffsets: { offsetTable } });
    assert.equal((await world.start(layout)).offsets.query('G', 'T', 1), 7);
  });
}

test('odd rows of v1: unknown fields of offsets, a torn value, and the "null" of a lifted ban', async () => {
  const world = new BrokerTables();
  const rows = [
    ['A@G', '{"offsetT'],
    ['B@G', '{"newer":1,"offsetTable":{"0":1}}'],
  ];
  await loadRows(world.fs, `${ROOT}/config/consumerOffsets`, { default: rows.map((row) => row.map(hex)) });
  await loadRows(world.fs, `${ROOT}/config/subscriptionGroups`, { forbidden: [[hex('G'), hex('null')]] });
  const { offsets } = await world.start('v1');
  assert.deepEqual([offsets.topicsOf('G'), offsets.query('G', 'B', 0)], [['B'], 1]);
  assert.equal(world.logger.texts('error').length, 1);
});

test('a broker imports its tables, and an export on request saves their latest changes', async (t) => {
  const group = new Group(t);
  const first = await group.start();
  await group.send(first);
  await group.pull(first, 0);
  await first.stop();
  await turnIntoRows(first.internals.fs, ROOT, 'v2');
  const broker = await group.start({ configManagerVersion: 'v2' }, {}, first);
  const { fs, topics, groups, offsets } = broker.internals;
  assert.deepEqual([topics.has(TOPIC), groups.has(GROUP), layoutsIn(fs, ROOT)], [true, true, ['json']]);
  offsets.commit('', GROUP, TOPIC, 0, 1);
  const configType = TABLE_NAMES.join(';');
  const answer = await group.ask(broker, RequestCode.EXPORT_ROCKSDB_CONFIG_TO_JSON, { configType });
  assert.deepEqual([answer.remark, offsets.changed], ['export done.', false]);
});

test('a leftover that cannot be read is named, and stays where it is', async () => {
  const world = await used('json');
  const state = world.state();
  world.fs.makeDirectory(`${ROOT}/config/rdb`);
  writeWhole(world.fs, `${ROOT}/config/rdb/000009.sst`, 'rows');
  await assert.rejects(world.start('v2'), { code: 'STORE_DAMAGED' });
  await world.start('json');
  assert.deepEqual(world.state(), state);
  assert.match(world.logger.texts('warn')[0]!, /topics.json is used. Another copy may be newer.*config\/rdb/);
  assert.deepEqual(layoutsIn(world.fs, ROOT), ['json', 'v2']);
});

test('a leftover that cannot be read refuses the start only if the topics have no file', async () => {
  const world = await new BrokerTables().start('json');
  world.fs.makeDirectory(`${ROOT}/config/rdb`);
  writeWhole(world.fs, `${ROOT}/config/rdb/000009.sst`, 'rows');
  await assert.rejects(new BrokerTables(world.fs.clone()).start('json'), { code: 'STORE_DAMAGED' });
  await world.putTopic('T');
  await world.restart('json');
  assert.ok(world.topics.has('T'));
  assert.match(world.logger.texts('warn').join(), /consumerOffsets has no file/);
  assert.deepEqual(layoutsIn(world.fs, ROOT), ['json', 'v2']);
});

for (const layout of ['json', 'v1'] as const) {
  test(`the offsets are taken over when enableLmq goes and comes, with the settings of ${layout}`, async () => {
    const world = await new BrokerTables().start('json', false);
    await world.add('Gone', 5);
    // The second value goes back, as after a reset.
    for (const [i, value] of [50, 3, 60, 70].entries()) {
      const before = world.state();
      await world.stop();
      await world.start(i === 0 ? 'json' : layout, i % 2 === 0);
      assert.deepEqual(world.state(), before);
      await world.add('A', value);
    }
  });
}

for (const [name, plain, plainIsNewerMs, wanted] of [
  ['a broker has gone on without enableLmq', 90, 60_000, 90],
  ['a broker has gone on without enableLmq, and the store was copied', 90, -5, 90],
  ['the store was copied', 10, 5, 50],
  ['the clock has stepped back', 10, 60_000, 50],
  ['the group was reset under enableLmq', 90, -60_000, 50],
] as const) {
  test(`of two files of offsets the current one is used if ${name}`, async () => {
    const world = new BrokerTables();
    writeWhole(world.fs, PLAIN, `{"offsetTable":{"T@G":{0:${plain}}}}`, true);
    writeWhole(world.fs, LIGHT, '{"offsetTable":{"T@G":{0:50}},"lmqOffsetTable":{"%LMQ%T@%LMQ%G":4}}', true);
    world.fs.setModified(LIGHT, 1_000_000);
    world.fs.setModified(PLAIN, 1_000_000 + plainIsNewerMs);
    for (const enableLmq of [false, true]) {
      const { offsets } = await world.start('json', enableLmq);
      assert.deepEqual([offsets.query('G', 'T', 0), offsets.query('%LMQ%G', '%LMQ%T', 0)], [wanted, 4]);
      await world.stop();
    }
  });
}
