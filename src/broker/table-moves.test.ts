// Changes of the layout of topics, groups and offsets, and the copies that RocketMQ leaves behind.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../common/index.ts';
import { STRIDE } from '../common/seeds.test.support.ts';
import { writeWhole } from '../io/index.ts';
import { layoutsIn, TABLE_LAYOUTS, type TableLayout, writeTable } from '../store/tables/index.ts';
import { BrokerTables, ROOT } from './table-layouts.test.support.ts';

/** Its backups, if it has any, hold what was deleted or changed since. */
async function used(layout: TableLayout): Promise<BrokerTables> {
  const world = await new BrokerTables().start(layout);
  for (const name of ['A', '__proto__', 'Gone']) await world.add(name, 7);
  await world.remove('Gone');
  return world;
}

for (const from of TABLE_LAYOUTS) {
  for (const to of TABLE_LAYOUTS.filter((layout) => layout !== from)) {
    test(`from ${from} to ${to} and back, past an outdated export`, async () => {
      const world = await used(from);
      for (const [i, layout] of [to, from, to].entries()) {
        await world.add('B', 9);
        for (const table of world.all) await table.exportToJson();
        if (i === 1) await world.remove('B');
        await world.add('A', 5 - i);
        const state = world.state();
        await world.restart(layout);
        assert.deepEqual(world.state(), state);
      }
    });

    test(`from ${from} to ${to}: after a power cut at any point, every layout has it all`, async () => {
      const origin = await used(from);
      await origin.stop();
      for (let point = 0, isDone = false; !isDone; point += STRIDE) {
        const fs = origin.fs.clone();
        fs.powerOffAfter(point);
        await new BrokerTables(fs).start(to).catch((error) => assert.ok(fs.isDown, error));
        isDone = !fs.isDown;
        fs.powerCut(new SeededRandom(point));
        for (const layout of TABLE_LAYOUTS) {
          const world = await new BrokerTables(fs.clone()).start(layout);
          assert.deepEqual(world.state(), origin.state(), `point ${point}, then ${layout}`);
          assert.deepEqual(layoutsIn(world.fs, ROOT), [layout]);
        }
      }
    });
  }
}

type Version = [layout: TableLayout, counter: number, timestamp: number];

/** The settings name the first copy. It has the offsets own=1 and both=5; the second has other=1 and both=3. */
const LEFTOVERS: Array<[what: string, own: Version, other: Version, outcome: string]> = [
  ['a file that RocketMQ has imported', ['v1', 9, 20], ['json', 5, 10], 'both=5 own=1'],
  ['a file with a greater counter', ['v1', 9, 20], ['json', 10, 10], 'both=3 other=1 own=1'],
  ['separate databases with a greater counter', ['single', 9, 20], ['v1', 10, 30], 'both=3 other=1 own=1'],
  ['a file begun anew by mistake', ['v1', 9, 20], ['json', 1, 30], 'both=5 other=1 own=1'],
  ['a file that RocketMQ did not import, for its counter is 0', ['v1', 0, 0], ['json', 0, 10], 'both=5 other=1 own=1'],
  ['a database that went on from the file', ['json', 5, 10], ['v1', 9, 20], 'both=3 other=1'],
  ['a database that was given up', ['json', 5, 30], ['v1', 9, 20], 'both=5 own=1'],
  ['a file from before v2', ['v2', 1, 20], ['json', 9, 10], 'both=5 own=1'],
  ['v2, which began empty', ['json', 9, 10], ['v2', 20, 20], 'both=3 other=1 own=1'],
];

for (const [what, own, other, outcome] of LEFTOVERS) {
  test(`${own[0]} beside ${what}`, async () => {
    const world = new BrokerTables();
    const write = ([layout, counter, timestamp]: Version, topic: string, both: number) => {
      const offsetTable = { [`${topic}@G`]: { 0: 1 }, 'both@G': { 0: both } };
      return writeTable(
        world,
        ROOT,
        'consumerOffsets',
        { dataVersion: { counter, timestamp }, offsetTable },
        { layout },
      );
    };
    await write(own, 'own', 5);
    await write(other, 'other', 3);
    const { offsets } = await world.start(own[0], false);
    const found = Array.from(offsets.entries(), ({ topic, committed }) => `${topic}=${committed.get(0)}`);
    assert.equal(found.sort().join(' '), outcome);
    for (const key of ['own@G', 'both@G', 'other@G']) assert.ok(world.logger.texts('warn').join().includes(key), key);
    assert.equal(world.fs.list(`${ROOT}/config/gantry-old/1`).length, 2);
  });
}

test('of two copies with the same version, the further offset counts', async () => {
  const world = new BrokerTables();
  const dataVersion = { counter: 4, timestamp: 10 };
  for (const [layout, queues] of [
    ['json', { 0: 1, 1: 8 }],
    ['v1', { 0: 6, 1: 2 }],
  ] as const) {
    await writeTable(world, ROOT, 'consumerOffsets', { dataVersion, offsetTable: { 'T@G': queues } }, { layout });
  }
  assert.deepEqual([...(await world.start('v1')).offsets.of('G', 'T').committed.values()], [6, 8]);
});

test('an export stays through a restart, and restores a database that is gone', async () => {
  const world = await used('v2');
  const state = world.state();
  for (const table of world.all) await table.exportToJson();
  await world.restart('v2');
  assert.deepEqual(world.logger.texts('warn'), []);
  await world.stop();
  world.fs.remove(`${ROOT}/config/rdb/CURRENT`);
  world.fs.rename(`${ROOT}/config/rdb/TABLE`, `${ROOT}/config/rdb/000009.sst`);
  for (const layout of TABLE_LAYOUTS) await assert.rejects(world.start(layout), /config\/rdb.*CURRENT/);
  world.fs.removeTree(`${ROOT}/config/rdb`);
  assert.deepEqual((await world.start('v2')).state(), state);
});

test('a leftover that cannot be read is named, and stays where it is', async () => {
  const world = await used('json');
  const state = world.state();
  world.fs.makeDirectory(`${ROOT}/config/rdb`);
  writeWhole(world.fs, `${ROOT}/config/rdb/000009.sst`, 'rows');
  await world.restart('json');
  assert.deepEqual(world.state(), state);
  assert.match(world.logger.texts('warn')[0]!, /topics.json is used. Another copy may be newer.*config\/rdb/);
  assert.deepEqual(layoutsIn(world.fs, ROOT), ['json', 'v2']);
});

test('a leftover that cannot be read refuses the start only if no table has a file', async () => {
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

for (const [from, to] of [
  ['json', 'v2'],
  ['v2', 'json'],
] as const) {
  test(`from ${from} to ${to}: after a power cut, no table begins empty beside a database that cannot be read`, async () => {
    const origin = await used(from);
    await origin.stop();
    for (let point = 0, isDone = false; !isDone; point++) {
      const fs = origin.fs.clone();
      fs.powerOffAfter(point);
      await new BrokerTables(fs).start(to).catch((error) => assert.ok(fs.isDown, error));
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
}

test('an export does not bring old offsets back when enableLmq is turned on again', async () => {
  const world = await used('v2');
  await world.offsets.exportToJson();
  await world.stop();
  await world.start('json', false);
  await world.add('A', 20);
  await world.restart('json');
  assert.equal(world.offsets.query('A', 'A', 3), 20);
});

test('the least offset that a client can commit does not take the other queues with it', async () => {
  const world = await new BrokerTables().start('json');
  for (const layout of ['v1', 'v1', 'v2'] as const) {
    world.offsets.commit('', 'G', 'T', 0, -(2 ** 63));
    world.offsets.commit('', 'G', 'T', 1, 7);
    await world.restart(layout);
    assert.equal(world.offsets.query('G', 'T', 1), 7);
  }
});

for (const layout of ['json', 'v2'] as const) {
  test(`the offsets are taken over when enableLmq goes and comes, in the layout ${layout}`, async () => {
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

const PLAIN = `${ROOT}/config/consumerOffset.json`;
const LIGHT = `${ROOT}/config/lmqConsumerOffset.json`;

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
