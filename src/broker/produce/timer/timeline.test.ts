import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loadRows, readRows } from '../../../io/rocksdb/rows.test.support.ts';
import { RequestCode } from '../../../remoting/index.ts';
import type { MessageStoreConfig } from '../../../store/index.ts';
import { messageWith } from '../../broker-fixture.test.support.ts';
import { numbered } from '../../broker-rig.test.support.ts';
import { Group, HOUR_MS, stored } from '../../cluster/replication/role/group.test.support.ts';
import { registerTimerAdmin } from '../../operate/admin/timer-admin.ts';
import { TimerBroker } from './timer-broker.test.support.ts';

const DB = '/store/rocksdbstore';
const ROWS = { timerRocksDBEnable: true };

function started(store: Partial<MessageStoreConfig> = {}, seed?: number): Promise<TimerBroker> {
  return new TimerBroker({}, { ...ROWS, ...store }, seed).start();
}

async function switchTo(w: TimerBroker, engine: string): Promise<void> {
  registerTimerAdmin(w.broker, w.broker.context);
  assert.equal((await w.broker.ask(RequestCode.SWITCH_TIMER_ENGINE, { E_T: engine })).code, 0);
}

async function recall(w: TimerBroker, timeMs: number, id: string): Promise<void> {
  await w.send({ TIMER_DELIVER_MS: String(timeMs), TIMER_DEL_UNIQKEY: id }, id);
}

/** Begins a new file of the log. */
async function fill(w: TimerBroker): Promise<void> {
  for (let i = 0; i < 2; i++) await w.broker.put(messageWith({ topic: 'Filler', body: Buffer.alloc(150_000) }));
}

test('rows are delivered oldest first, never early, and as RocketMQ leaves them', async () => {
  const w = await started();
  const due = w.clock.now() + 5500;
  for (const id of ['c', 'a', 'gone', 'b']) await w.at(due, id);
  await recall(w, due, 'gone');
  await w.pass(5400);
  const { timer } = w.broker.context;
  assert.deepEqual([await w.bodies(), timer.metrics.count('T'), timer.runtime()['timerCongestNum']], [[], 3, '3']);
  timer.metrics.set('T', 9);
  await timer.reviseMetrics();
  assert.deepEqual([timer.metrics.count('T'), timer.dueBefore([due + 2000])], [3, [3]]);
  await w.pass(1500);
  assert.deepEqual([await w.bodies(), timer.metrics.count('T')], [['c', 'a', 'b'], 0]);
  const names = [...(await w.drain())[0]!.properties.keys()];
  assert.deepEqual(names.sort(), ['TIMER_DELIVER_MS', 'TIMER_OUT_MS', 'UNIQ_KEY']);
  await w.pass(HOUR_MS, 600_000);
  await w.stop();
  assert.equal((await readRows(w.fs, DB))['timer']!.length, 2, 'only the positions stay');
});

test('a deposed master with unconfirmed deliveries still knows its rows when it leads again', async (t) => {
  const w = await started({ flushDiskType: 'SYNC_FLUSH' });
  const { timer } = w.broker.context;
  await w.at(w.clock.now() + 5000, 'unconfirmed');
  await w.at(w.clock.now() + 60_000, 'later');
  await w.pass(3000, 500);
  const { wrote } = timer.log.watermarks;
  const partition = t.mock.getter(timer.log, 'keptEnd', () => wrote);
  await w.pass(5000, 500);
  await w.settle(timer.stop());
  await w.settle(timer.forget());
  partition.mock.mockImplementation(() => Number.POSITIVE_INFINITY);
  timer.start();
  await w.pass(60_000, 1000);
  assert.deepEqual(await w.bodies(), ['unconfirmed', 'unconfirmed', 'later']);
  await w.stop();
});

test('messages with the same id and time, or without an id, are all delivered', async () => {
  const w = await started();
  const due = w.clock.now() + 3000;
  for (const topic of ['T', 'U']) await w.at(due, 'same', topic);
  for (const body of ['x', 'y']) await w.send({ UNIQ_KEY: '', TIMER_DELIVER_MS: String(due) }, body);
  for (let i = 0; i < 2; i++) await w.at(due, 'repeated');
  await recall(w, due, 'repeated');
  await w.pass(5000);
  assert.deepEqual([await w.bodies(), await w.bodies('U')], [['same', 'x', 'y'], ['same']]);
});

const MISHAPS: Record<string, (w: TimerBroker, older: Awaited<ReturnType<typeof readRows>>) => unknown> = {
  nothing: () => {},
  'the setting is turned off': (w) => Object.assign(w.store, { timerRocksDBEnable: false }),
  'the database is missing': (w) => w.fs.removeTree(DB),
  'the database is behind': (w, older) => loadRows(w.fs, DB, older),
  'the database is damaged': (w) => loadRows(w.fs, DB, { timer: [['00000fff0000000041', '00']] }),
  'the wheel is missing': (w) => w.fs.removeTree('/store/timerlog'),
};

for (const [name, mishap] of Object.entries(MISHAPS)) {
  test(`after switches and recalls, each message comes once: ${name}`, async () => {
    const w = await started();
    const due = w.clock.now() + 60_000;
    await w.stop();
    const older = await readRows(w.fs, DB);
    await w.start();
    await w.at(w.clock.now() + 1500, 'done');
    for (const [i, engine] of [...'RFRFR'].entries()) {
      await switchTo(w, engine);
      await w.at(due + 500 * i, `m${i}`);
      if (i < 4) await w.at(due, `gone${i}`);
      if (i > 0) await recall(w, due, `gone${i - 1}`);
      await w.pass(1000);
    }
    await w.stop();
    await mishap(w, older);
    await w.start();
    await w.pass(65_000, 500);
    await w.stop();
    w.store.timerRocksDBEnable = true;
    await w.start();
    await w.pass(3000);
    assert.deepEqual((await w.bodies()).sort(), ['done', ...numbered(5)]);
  });
}

test('a long delay is stored again, and retention keeps a file only until then', async () => {
  const w = await started({ fileReservedTime: 0 });
  const { store, timer } = w.broker.context;
  const due = w.clock.now() + 4 * HOUR_MS;
  for (const id of ['far', 'gone']) await w.at(due, id);
  await fill(w);
  await w.pass(2000);
  store.retention.request();
  await w.pass(2000);
  assert.match(store.retention.obstacle!, /^2 of its records are still needed by timer messages/);
  await w.pass(HOUR_MS, 60_000);
  await w.pass(61_000, 1000);
  store.retention.request();
  await recall(w, due, 'gone');
  await w.pass(2000);
  assert.deepEqual([timer.statistics.rolled, timer.metrics.count('T'), store.retention.counts.files], [2, 1, 1]);
  await w.stop();
  w.fs.removeTree(DB);
  await w.start();
  await w.pass(3 * HOUR_MS, 600_000);
  await w.pass(2000);
  assert.deepEqual(await w.bodies(), ['far']);
});

test('a delivered row is not stored again when the clock has been set back', async () => {
  const w = await started();
  await w.at(w.clock.now() + 2000, 'm');
  await fill(w);
  await w.pass(5000);
  w.clock.jump(-8 * HOUR_MS);
  await w.pass(3000);
  await w.pass(HOUR_MS + 120_000, 60_000);
  assert.deepEqual([w.broker.context.timer.statistics.rolled, await w.bodies()], [0, ['m']]);
  await w.stop();
});

test('a stop in the middle of a slot repeats nothing', async () => {
  const w = await started({ timerRocksDBTimeExpiredMaxTps: 10 });
  const due = w.clock.now() + 1000;
  for (const id of numbered(40)) await w.at(due, id);
  await w.pass(2500);
  const { length } = await w.bodies();
  assert.ok(length > 0 && length < 40, `${length} are delivered`);
  await w.stop();
  await w.start();
  await w.pass(8000);
  assert.deepEqual(await w.bodies(), numbered(40));
});

test('messages wait while the database cannot be written', async () => {
  const w = await started();
  const fault = w.fs.fail({ operation: 'write', path: DB, code: 'DISK_FULL', times: Number.POSITIVE_INFINITY });
  await w.at(w.clock.now() + 2000, 'a');
  await w.pass(5000);
  assert.ok(fault.hits > 0);
  fault.clear();
  await w.pass(3000);
  assert.deepEqual(await w.bodies(), ['a']);
});

test('power cuts lose no synced message, and bring back none that was recalled', async () => {
  for (let seed = 1; seed <= Number(process.env['SEEDS'] ?? 12); seed++) {
    const w = await started({}, seed);
    const wanted = new Set<string>();
    for (let run = 0; run < 4; run++) {
      for (let i = 0; i < 8; i++) {
        const id = `m${run}.${i}`;
        const due = w.clock.now() + 2000 + w.random.int(6000);
        if (w.random.int(4) === 0) await switchTo(w, 'RF'[w.random.int(2)]!);
        await w.at(due, id);
        await w.pass(w.random.int(1200), 200);
        if (i % 3 === 0) await recall(w, due, id);
        else wanted.add(id);
      }
      await w.broker.context.store.flushLog();
      await w.at(w.clock.now() + 3000, 'unsynced');
      await w.pass(w.random.int(100));
      w.clock.advance(1000);
      await w.turns(w.random.int(12));
      w.die((fs) => fs.powerCut(w.random));
      await w.start();
    }
    await w.pass(12_000, 200);
    const delivered = new Set((await w.bodies()).filter((body) => body !== 'unsynced'));
    assert.deepEqual([...delivered].sort(), [...wanted].sort(), `seed ${seed}`);
  }
});

test('a slave delivers no row, follows a cut of its log, and as master delivers the rest', async (t) => {
  const group = new Group(t);
  const master = await group.start({}, ROWS);
  const slave = await group.start({ brokerId: 1 }, { ...ROWS, brokerRole: 'SLAVE' });
  const { role, store, timer, clock } = slave.internals;
  const later = { TIMER_DELIVER_MS: String(clock.now() + 2 * HOUR_MS) };
  await group.send(master, { TIMER_DELAY_SEC: '600' });
  await group.send(master, { ...later, UNIQ_KEY: 'kept' });
  await group.until(() => timer.position!.queueOffset === 2);
  group.aheadMs += HOUR_MS;
  await group.until(() => stored(slave) === 1 && clock.now() - timer.position!.readMs < 60_000);
  const { wrote } = store.watermarks;
  await group.send(master, { ...later, TIMER_DEL_UNIQKEY: 'kept' });
  await group.send(master, { ...later, UNIQ_KEY: 'cut' });
  await group.until(() => store.rows!.timer.queueOffset === 4);
  await master.stop();
  assert.ok(await store.truncateTo(wrote));
  await role.become({ brokerRole: 'ASYNC_MASTER', brokerId: 0 });
  group.aheadMs += 2 * HOUR_MS;
  await group.until(() => clock.now() - timer.position!.readMs < 60_000);
  assert.deepEqual([timer.statistics.delivered, timer.statistics.setAside], [1, 0]);
  assert.ok(Buffer.from((await store.recordAt(wrote))!).includes('kept'));
});

for (const topic of ['T', 'U']) {
  test(`a recall that names the topic ${topic} spares another topic's message with that id`, async () => {
    const w = await new TimerBroker({ appendTopicForTimerDeleteKey: true }, ROWS).start();
    const due = w.clock.now() + 3000;
    for (const one of ['T', 'U']) await w.at(due, 'same', one);
    await w.send({ TIMER_DELIVER_MS: String(due), TIMER_DEL_UNIQKEY: `${topic}+same` }, 'order', topic);
    await w.pass(5000);
    assert.deepEqual([await w.bodies(topic), await w.bodies(topic === 'T' ? 'U' : 'T')], [[], ['same']]);
    await w.stop();
  });
}

test('a recall reaches a second record that still waits for its last round', async () => {
  const w = await new TimerBroker({ timerRollWindowSlot: 20 }, ROWS).start();
  const due = w.clock.now() + 30_000;
  for (let i = 0; i < 2; i++) await w.at(due, 'twice');
  await w.pass(15_000, 500);
  await recall(w, due, 'twice');
  await w.pass(20_000, 500);
  assert.deepEqual(await w.bodies(), []);
  await w.stop();
});
