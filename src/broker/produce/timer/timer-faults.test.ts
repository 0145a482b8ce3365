import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nameBytes } from '../../../message/index.ts';
import { TIMER_TOPIC, TRANS_HALF_TOPIC } from '../../../protocol/index.ts';
import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { PutMessageStatus } from '../../../store/index.ts';
import { applyDelayLevel } from '../../base/internal-put.ts';
import { messageWith } from '../../broker-fixture.test.support.ts';
import { numbered } from '../../broker-rig.test.support.ts';
import { RecordFetch } from './record-fetch.ts';
import { TimerBroker } from './timer-broker.test.support.ts';
import { TimerRecord } from './timer-record.ts';

test('deliveries that the log could not write are made again, none twice', async () => {
  for (const code of ['DISK_FULL', 'IO'] as const) {
    const w = await new TimerBroker({ mappedFileSizeTimerLog: 1 << 16 }).start();
    const due = w.clock.now() + 3000;
    for (let i = 0; i < 300; i++) await w.at(due, `m${i}`);
    await w.pass(1000);
    const fault = w.fs.fail({ operation: 'write', path: 'commitlog', skip: 1, code });
    await w.pass(20_000);
    assert.equal(fault.hits, 1);
    assert.deepEqual((await w.bodies()).sort(), numbered(300).sort(), code);
    assert.equal(w.broker.context.timer.metrics.count('T'), 0);
    await w.stop();
  }
});

test('what comes too late for its slot and could not be written is delivered again', async () => {
  const w = await new TimerBroker({ timerStopEnqueue: true }).start();
  for (let i = 0; i < 5; i++) await w.at(w.clock.now() + 1500, `m${i}`);
  await w.pass(5000);
  assert.deepEqual(await w.bodies(), []);
  w.fs.fail({ operation: 'write', path: 'commitlog' });
  w.broker.context.config.timerStopEnqueue = false;
  await w.pass(10_000);
  assert.deepEqual(await w.bodies(), numbered(5));
  await w.stop();
});

test('a stop whose last sync fails saves no position of what is not on disk', async () => {
  const w = await new TimerBroker(
    {},
    { flushDiskType: 'ASYNC_FLUSH', flushIntervalCommitLog: 100_000, flushCommitLogThoroughInterval: 100_000 },
  ).start();
  const due = w.clock.now() + 3000;
  for (let i = 0; i < 5; i++) await w.at(due, `m${i}`);
  await w.stop();
  await w.start();
  await w.pass(due + 500 - w.clock.now());
  assert.equal((await w.bodies()).length, 5);
  w.fs.fail({ operation: 'sync', path: 'commitlog', times: Number.POSITIVE_INFINITY });
  await w.stop();
  w.die((fs) => fs.powerCut(w.random));
  await w.start();
  await w.pass(3000);
  assert.equal(new Set(await w.bodies()).size, 5);
  await w.stop();
});

test('a stop while the queue is read after a loss forgets none of those that go round', async () => {
  const w = await new TimerBroker({ timerRollWindowSlot: 20, mappedFileSizeTimerLog: 1 << 16 }).start();
  const now = w.clock.now();
  for (let i = 0; i < 600; i++) await w.at(now + (i % 2 === 0 ? 50_000 : 15_000), `m${i}`);
  await w.stop();
  w.fs.removeTree('/store/timerlog');
  w.fs.remove('/store/timerwheel');
  w.fs.remove('/store/config/timercheck');
  await w.start();
  for (let i = 0; i < 8 && w.broker.context.timer.statistics.enqueued < 100; i++) await w.turns(1);
  await w.stop();
  await w.start();
  await w.pass(60_000);
  assert.equal(new Set(await w.bodies()).size, 600);
  await w.stop();
});

test('a clock that jumps ahead makes nothing wait for the old time', async () => {
  const w = await new TimerBroker().start();
  await w.at(w.clock.now() + 3_600_000, 'm');
  await w.pass(2000);
  w.clock.jump(3_600_000);
  await w.pass(3000);
  assert.deepEqual(await w.bodies(), ['m']);
  await w.stop();
});

test('a client that writes its own timer properties gets nothing into topics that are none of its business', async () => {
  const w = await new TimerBroker().start();
  const topics = [TRANS_HALF_TOPIC, 'SCHEDULE_TOPIC_XXXX', '../x', 'a/b', '', 'x'.repeat(200), '.', '..'];
  for (const topic of topics) {
    const properties = new Map([
      ['TIMER_OUT_MS', String(w.clock.now() + 1000)],
      ['REAL_TOPIC', topic],
      ['REAL_QID', '0'],
    ]);
    await w.broker.put(messageWith({ topic: TIMER_TOPIC, properties }));
  }
  await w.at(w.clock.now() + 1500, 'good');
  await w.pass(5000);
  assert.deepEqual(await w.bodies(), ['good']);
  assert.deepEqual([...w.broker.context.store.queues()].map(({ topic }) => topic).sort(), ['T', TIMER_TOPIC].sort());
  assert.equal(w.broker.context.timer.statistics.setAside, topics.length);
  await w.stop();
});

test('a message that waits for a slot of an earlier round does not keep that one from being delivered', async () => {
  const w = await new TimerBroker({ timerStopDequeue: true }).start();
  const due = w.clock.now() + 10_000;
  await w.at(due, 'old');
  await w.pass(2000);
  await w.stop();
  const round = 14 * 86_400_000;
  w.clock.advance(round - 60_000);
  await w.start();
  await w.at(due + round, 'new');
  await w.pass(2000);
  w.broker.context.config.timerStopDequeue = false;
  await w.pass(5000);
  assert.deepEqual(await w.bodies(), ['old']);
  await w.pass(70_000);
  assert.deepEqual(await w.bodies(), ['old', 'new']);
  await w.stop();
});

test('a recalled message stays recalled if the broker is down from its next round until it is due', async () => {
  for (const recallAfterMs of [0, 8000]) {
    const w = await new TimerBroker({ timerRollWindowSlot: 10 }, { flushDiskType: 'SYNC_FLUSH' }).start();
    const due = w.clock.now() + 17_000;
    for (const body of ['recalled', 'kept']) await w.at(due, body);
    await w.pass(recallAfterMs, 500);
    await w.send({ TIMER_DELIVER_MS: String(due), TIMER_DEL_UNIQKEY: 'recalled' }, 'order');
    await w.pass(100);
    await w.stop();
    w.clock.advance(20_000);
    await w.start();
    await w.pass(2000);
    assert.deepEqual(await w.bodies(), ['kept']);
    await w.stop();
  }
});

for (const unreadable of [['recalled'], ['order'], ['recalled', 'order']]) {
  for (const recallAfterMs of [0, 3000]) {
    test(`a recall after ${recallAfterMs} ms holds if the bucket withholds ${unreadable.join(' and ')} from the next round on`, async (t) => {
      let isAway = true;
      const { read } = RecordFetch.prototype;
      t.mock.method(
        RecordFetch.prototype,
        'read',
        async function (this: RecordFetch, ...args: Parameters<typeof read>) {
          const fetched = await read.apply(this, args);
          const record = new TimerRecord();
          for (let k = 0; isAway && k < fetched.length; k++) {
            fetched.open(k, record);
            if (unreadable.includes(record.properties.get(nameBytes('UNIQ_KEY'))!)) {
              fetched.lacks(k, { isLater: true, isCold: true, reason: 'the bucket is away' });
            }
          }
          return fetched;
        },
      );
      const w = await new TimerBroker({ timerRollWindowSlot: 20 }).start();
      const due = w.clock.now() + 30_000;
      for (const body of ['recalled', 'kept']) await w.at(due, body);
      await w.pass(recallAfterMs, 500);
      await w.send({ TIMER_DELIVER_MS: String(due), TIMER_DEL_UNIQKEY: 'recalled' }, 'order');
      await w.pass(60_000, 500);
      isAway = false;
      await w.pass(30_000, 500);
      assert.deepEqual(await w.bodies(), ['kept']);
      await w.stop();
    });
  }
}

test('a restart after a postponement neither repeats newer messages nor reports its slot as done', async (t) => {
  const { read } = RecordFetch.prototype;
  async function withheld(this: RecordFetch, ...args: Parameters<typeof read>) {
    const fetched = await read.apply(this, args);
    fetched.lacks(0, { isLater: true, isCold: true, reason: 'the bucket is away' });
    return fetched;
  }
  // The second outage fills more than a file of the timer log with postponed units.
  for (const outageMs of [5000, 600_000]) {
    const outage = t.mock.method(RecordFetch.prototype, 'read', withheld);
    const w = await new TimerBroker().start();
    await w.at(w.clock.now() + 2000, 'postponed');
    await w.at(w.clock.now() + outageMs + 20_000, 'newer');
    await w.pass(outageMs, 1000);
    const { readMs } = w.broker.context.timer.position!;
    await w.stop();
    outage.mock.restore();
    await w.start();
    assert.equal(w.broker.context.timer.position!.readMs, readMs, 'a slave would skip the message');
    await w.pass(30_000, 1000);
    assert.ok(w.broker.context.timer.position!.readMs > readMs + outageMs);
    assert.deepEqual(await w.bodies(), ['postponed', 'newer']);
    await w.stop();
  }
});

test('a deleted topic keeps its figure while messages wait; a message with a delay level has no time of its own', async () => {
  const w = await new TimerBroker().start();
  const { context } = w.broker;
  await w.at(w.clock.now() + 60_000, 'm');
  await w.pass(500);
  assert.equal(context.timer.metrics.count('T'), 1);
  context.topics.load();
  w.broker.registerRest();
  const answer = await w.settle(w.broker.ask(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' }));
  assert.equal(answer.code, ResponseCode.SUCCESS);
  assert.equal(context.timer.metrics.count('T'), 1);
  await w.pass(62_000);
  await w.settle(w.broker.ask(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' }));
  assert.deepEqual([...context.timer.metrics.topics], []);
  const message = messageWith({
    properties: new Map([
      ['DELAY', '1'],
      ['TIMER_DELIVER_MS', '1'],
      ['TIMER_DELAY_MS', '1'],
      ['TIMER_DELAY_SEC', '1'],
      ['TIMER_OUT_MS', '1'],
    ]),
  });
  applyDelayLevel(message, 18);
  assert.deepEqual([...message.properties.keys()], ['DELAY', 'TIMER_OUT_MS', 'REAL_TOPIC', 'REAL_QID']);
  await w.stop();
});

test('retention keeps a timer message until its delivery is on disk', async (t) => {
  const w = await new TimerBroker(
    {},
    { flushDiskType: 'ASYNC_FLUSH', flushIntervalCommitLog: 100_000, flushCommitLogThoroughInterval: 100_000 },
  ).start();
  const { timer, store } = w.broker.context;
  // The flush that the timer asks for is slow.
  const flush = t.mock.method(store, 'flushLog', () => new Promise(() => {}));
  await w.at(w.clock.now() + 2000, 'm');
  await w.pass(5000);
  assert.deepEqual(await w.bodies(), ['m']);
  const moves = [{ topic: TIMER_TOPIC, queueId: 0, from: 0, to: 1 }];
  const file = { start: 0, end: store.watermarks.wrote, forced: false };
  assert.equal(timer.needed({ ...file, moves }), 1);
  flush.mock.restore();
  await w.stop();
});

test('what retention asks of the timer is counted in turns before, and what comes in between is counted, too', async () => {
  const w = await new TimerBroker().start();
  const { timer, store } = w.broker.context;
  for (let i = 0; i < 3; i++) await w.at(w.clock.now() + 60_000, `m${i}`);
  await w.pass(2000);
  const file = { start: 0, end: store.watermarks.wrote + 100_000, forced: false };
  await timer.prepare(file);
  for (let i = 0; i < 2; i++) await w.at(w.clock.now() + 60_000, `n${i}`);
  await w.pass(2000);
  assert.equal(timer.needed({ ...file, moves: [] }), 5);
  assert.equal(timer.needed({ ...file, moves: [] }), 5, 'none twice');
  await w.stop();
});

test('figures that are counted anew while messages come and go are right at the end', async () => {
  const w = await new TimerBroker().start();
  const { timer } = w.broker.context;
  for (let i = 0; i < 5000; i++) await w.at(w.clock.now() + 60_000, `m${i}`);
  await w.pass(2000);
  timer.metrics.set('T', 17);
  const revised = timer.reviseMetrics();
  timer.metrics.add('T', 1);
  await revised;
  assert.equal(timer.metrics.count('T'), 5001);
  await w.stop();
});

for (const isLate of [false, true]) {
  test(`${isLate ? 'late' : 'due'} deliveries whose write fails while the next one is refused are made again`, async (t) => {
    const w = await new TimerBroker({ timerStopEnqueue: isLate, timerStopDequeue: !isLate }).start();
    const { config, store, timer } = w.broker.context;
    for (const body of numbered(6)) await w.at(w.clock.now() + 1500, body);
    await w.pass(5000);
    const failWrite = () => w.fs.fail({ operation: 'write', path: 'commitlog', code: 'DISK_FULL' });
    // Late messages meet the refusal while they are repeated.
    if (isLate) failWrite();
    let taken = 0;
    t.mock.method(timer.log, 'put', (...[request, result]: Parameters<typeof store.put>) => {
      store.put(request, result);
      if (result.status !== PutMessageStatus.PUT_OK || ++taken !== (isLate ? 8 : 2)) return;
      failWrite();
      const refuse: typeof store.put = (_request, refused) => {
        refused.status = PutMessageStatus.OS_PAGE_CACHE_BUSY;
      };
      t.mock.method(store, 'put', refuse, { times: 1 });
    });
    Object.assign(config, { timerStopEnqueue: false, timerStopDequeue: false });
    await w.pass(40_000, 250);
    assert.deepEqual(await w.bodies(), numbered(6));
    await w.stop();
  });
}

test('retention counts the timers before a file of the timer log that begins with a postponed one', async (t) => {
  const { read } = RecordFetch.prototype;
  t.mock.method(RecordFetch.prototype, 'read', async function (this: RecordFetch, ...args: Parameters<typeof read>) {
    const fetched = await read.apply(this, args);
    fetched.lacks(0, { isLater: true, reason: 'the disk fails' });
    return fetched;
  });
  const w = await new TimerBroker().start();
  const { store, timer } = w.broker.context;
  await w.at(w.clock.now() + 2000, 'postponed');
  const start = store.watermarks.wrote;
  for (const body of numbered(19)) await w.at(w.clock.now() + 60_000, body);
  await w.pass(5000);
  assert.equal(timer.needed({ start, end: store.watermarks.wrote, forced: false, moves: [] }), 19);
  await w.stop();
});

test('a long timer that was sent to two queues reaches both after the timer log is lost', async () => {
  const w = await new TimerBroker({ timerRollWindowSlot: 20 }).start();
  const shared = { UNIQ_KEY: 'K', TIMER_OUT_MS: String(w.clock.now() + 60_000), REAL_TOPIC: 'T' };
  for (const queue of ['0', '1']) {
    const properties = new Map(Object.entries({ ...shared, REAL_QID: queue }));
    await w.broker.put(messageWith({ topic: TIMER_TOPIC, properties }));
  }
  await w.pass(25_000, 500);
  await w.stop();
  w.fs.removeTree('/store/timerlog');
  await w.start();
  await w.pass(40_000, 500);
  assert.deepEqual([(await w.drain('T', 0)).length, (await w.drain('T', 1)).length], [1, 1]);
  await w.stop();
});

test('deliveries are saved after a start with timerStopEnqueue and unread messages', async () => {
  const w = await new TimerBroker().start();
  await w.at(w.clock.now() + 10_000, 'read');
  await w.pass(2000);
  w.broker.context.config.timerStopEnqueue = true;
  await w.at(w.clock.now() + 10_000, 'unread');
  for (const timerStopEnqueue of [true, false]) {
    await w.stop();
    Object.assign(w.config, { timerStopEnqueue });
    await w.start();
    await w.pass(15_000, 500);
  }
  assert.deepEqual(await w.bodies(), ['read', 'unread']);
  await w.stop();
});
