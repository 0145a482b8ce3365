// The timer discards its wheel and reads its queue again if the precision has changed, or the clock was set back.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DAY_MS, HOUR_MS } from '../../../common/index.ts';
import { writeWhole } from '../../../io/index.ts';
import { verifyStore } from '../../../offline/verify/index.ts';
import { defaultStoreConfig, recoverTimer, TimerCheckpoint } from '../../../store/index.ts';
import { TimerBroker } from './timer-broker.test.support.ts';

const EARLIER_PROGRESS = '/store/gantry/timer-progress.json';

async function restart(w: TimerBroker, meanwhile: () => void = () => {}): Promise<void> {
  await w.stop();
  meanwhile();
  await w.start();
  await w.pass(200);
}

async function faultsOf(w: TimerBroker): Promise<readonly unknown[]> {
  const { messageDelayLevel } = defaultStoreConfig('/store');
  const timerPrecisionMs = w.config.timerPrecisionMs ?? 1000;
  const options = { maxHashSlotNum: 100, maxIndexNum: 400, messageDelayLevel, timerPrecisionMs };
  return (await verifyStore(w.fs, '/store', options)).faults;
}

const isRebuilt = (w: TimerBroker): boolean =>
  w.broker.logger.texts().some((text) => text.includes('wheel is rebuilt'));

for (const [from, to] of [
  [1000, 100],
  [100, 1000],
  [500, 200],
  [200, 500],
] as const) {
  for (const timerWheelSnapshotFlush of [false, true]) {
    const wheel = timerWheelSnapshotFlush ? 'snapshots' : 'a wheel';
    test(`each message arrives once after the precision of ${wheel} goes from ${from} to ${to} ms`, async () => {
      const w = await new TimerBroker({
        timerPrecisionMs: from,
        timerRollWindowSlot: 20,
        timerWheelSnapshotFlush,
      }).start();
      const start = w.clock.now();
      const delays = [1150, 4150, 4350, 4950, 9050, 33_333];
      for (const delayMs of delays) await w.at(start + delayMs, `${delayMs}`);
      await w.at(start + 12_345, 'recalled');
      await w.send({ TIMER_DELIVER_MS: String(start + 12_345), TIMER_DEL_UNIQKEY: 'recalled' }, 'cancellation');
      await w.pass(4600);
      await restart(w, () => Object.assign(w.config, { timerPrecisionMs: to }));
      assert.ok(isRebuilt(w));
      await restart(w);
      assert.ok(!isRebuilt(w), 'the same precision needs no rebuild');
      await w.pass(32_000);
      assert.deepEqual(await w.bodies(), delays.map(String));
      assert.equal(w.broker.context.timer.metrics.count('T'), 0);
      await w.stop();
      assert.deepEqual(await faultsOf(w), []);
    });
  }
}

test('a timer log of another precision is read from the queue again, if its wheel is missing', async () => {
  const w = await new TimerBroker({ timerPrecisionMs: 100 }).start();
  await w.at(w.clock.now() + 5350, 'm');
  await w.pass(1000);
  await restart(w, () => {
    w.fs.remove('/store/timerwheel');
    w.config.timerPrecisionMs = 1000;
  });
  await w.pass(6000);
  assert.deepEqual(await w.bodies(), ['m']);
  await w.stop();
});

for (const isRunning of [true, false]) {
  const when = isRunning ? 'while the broker runs' : 'before a start';
  test(`a clock that is set back ${when} times new messages, and repeats no old ones`, async () => {
    const w = await new TimerBroker().start();
    await w.at(w.clock.now() + 2000, 'delivered');
    await w.at(w.clock.now() + 60_000, 'old');
    await w.pass(4000);
    if (isRunning) w.clock.jump(-8 * HOUR_MS);
    else await restart(w, () => w.clock.jump(-8 * HOUR_MS));
    await w.at(w.clock.now() + 10_000, 'new');
    await w.pass(9000);
    assert.deepEqual([isRebuilt(w), await w.bodies()], [true, ['delivered']]);
    await w.pass(2000);
    assert.deepEqual(await w.bodies(), ['delivered', 'new']);

    await restart(w, () => w.fs.removeTree('/store/timerlog'));
    await w.stop();
    assert.deepEqual(await faultsOf(w), []);
    await w.start();
    w.clock.jump(8 * HOUR_MS);
    await w.pass(60_000, 500);
    assert.deepEqual(await w.bodies(), ['delivered', 'new', 'old']);
    await restart(w);
    assert.equal(w.fs.stat(EARLIER_PROGRESS), undefined, 'the file ends when the clock has caught up');
    await w.stop();
  });
}

test('a message from a clock that was weeks ahead is not displaced by a new one in its place of the wheel', async () => {
  const w = await new TimerBroker().start();
  const dueMs = w.clock.now() + 10_000;
  await w.at(dueMs, 'old');
  await w.pass(2000);
  w.clock.jump(-14 * DAY_MS);
  await w.at(dueMs - 14 * DAY_MS, 'new');
  await w.pass(12_000);
  assert.deepEqual(await w.bodies(), ['new']);
  w.clock.jump(14 * DAY_MS);
  await w.pass(5000);
  assert.deepEqual(await w.bodies(), ['new', 'old']);
  await w.stop();
});

test('a small step back needs no rebuild and no warning, and makes no message early or double', async () => {
  const w = await new TimerBroker({ timerPrecisionMs: 100 }).start();
  await w.at(w.clock.now() + 1500, 'before');
  await w.pass(2000);
  w.clock.jump(-1000);
  await w.at(w.clock.now() + 500, 'after');
  await w.pass(400);
  assert.deepEqual(await w.bodies(), ['before']);
  await w.pass(1500);
  assert.ok(!isRebuilt(w));
  await restart(w, () => w.clock.jump(-3000));
  await w.pass(5000);
  assert.deepEqual([await w.bodies(), w.broker.logger.texts('warn')], [['before', 'after'], []]);
  await w.stop();
});

test('a stop that meets the rebuild after a step of the clock leaves a timer that is stopped and whole', async () => {
  const w = await new TimerBroker().start();
  await w.at(w.clock.now() + 5000, 'm');
  await w.pass(1000);
  w.clock.jump(-HOUR_MS);
  w.clock.advance(1000);
  await restart(w, () => w.clock.jump(HOUR_MS));
  await w.pass(5000);
  assert.deepEqual(await w.bodies(), ['m']);
  await w.stop();
});

for (const [what, text] of [
  ['is corrupt', '{"delivered":[{"queueOffset":1'],
  ['is ahead of the log', JSON.stringify({ delivered: [{ queueOffset: 1, readMs: 2e12, logEnd: 2 ** 40 }] })],
] as const) {
  test(`an earlier progress that ${what} keeps no message back`, async () => {
    const w = await new TimerBroker().start();
    await w.at(w.clock.now() + 5000, 'm');
    await w.pass(1000);
    await restart(w, () => {
      w.fs.removeTree('/store/timerlog');
      writeWhole(w.fs, EARLIER_PROGRESS, text);
    });
    await w.pass(5000);
    assert.deepEqual(await w.bodies(), ['m']);
    await w.stop();
  });
}

test('a rebuild reads the whole queue if the last message that was done has expired', async () => {
  const w = await new TimerBroker().start();
  await w.at(w.clock.now() + 2000, 'done');
  await w.pass(120_000, 1000);
  await w.at(w.clock.now() + 30_000, 'waits');
  await w.pass(2000);
  const { watermarks } = w.broker.context.store;
  await w.stop();
  const options = { fs: w.fs, logger: w.broker.logger, root: '/store', precisionMs: 1000, logFileBytes: 52 * 20 + 20 };
  const { log, queueOffset } = await recoverTimer(options, {
    logEnd: watermarks.wrote,
    queueMin: 1,
    queueMax: 2,
    nowMs: w.clock.now() - 60_000,
    ordinalOf: async (offset) => (offset === 0 ? undefined : 1),
  });
  log.close();
  assert.equal(queueOffset, 1);
});

test('a stop during the rebuild leaves a checkpoint from which Java reads the waiting messages again', async () => {
  const w = await new TimerBroker().start();
  await w.at(w.clock.now() + 1000, 'done');
  await w.at(w.clock.now() + 20_000, 'waits');
  await w.pass(3000);
  await w.stop();
  const savedOffsets = (): number[] => {
    const checkpoint = new TimerCheckpoint(w.fs, '/store');
    checkpoint.load();
    return [checkpoint.lastTimerQueueOffset, checkpoint.masterTimerQueueOffset];
  };
  Object.assign(w.config, { timerPrecisionMs: 100, timerStopEnqueue: true });
  for (let i = 0; i < 2; i++) {
    await w.start();
    await w.stop();
    assert.deepEqual(savedOffsets(), [2, 0]);
  }
  w.config.timerStopEnqueue = false;
  await w.start();
  await w.pass(20_000);
  await w.stop();
  assert.deepEqual(savedOffsets(), [2, 2]);
  await w.start();
  assert.deepEqual(await w.bodies(), ['done', 'waits']);
  await w.stop();
});

test('a slave that copies its master just after the clock was set back repeats nothing as master', async () => {
  const w = await new TimerBroker().start();
  await w.at(w.clock.now() + 2000, 'delivered');
  await w.pass(6000);
  const { timer } = w.broker.context;
  const progress = timer.checkpoint!;
  await w.settle(timer.stop());
  timer.follow();
  w.clock.jump(-HOUR_MS);
  timer.adopt(progress, undefined, 'all');
  await w.pass(5000);
  await restart(w);
  w.clock.jump(HOUR_MS);
  await w.pass(5000);
  assert.deepEqual(await w.bodies(), ['delivered']);
  await w.stop();
});

for (const [name, meanwhile] of [
  ['its wheel', () => {}],
  ['a rebuilt wheel', (w: TimerBroker) => w.fs.remove('/store/timerwheel')],
] as const) {
  test(`a downtime longer than a revolution loses no long-delayed message of ${name}`, async () => {
    const w = await new TimerBroker({ timerMaxDelaySec: 365 * 86_400 }).start();
    const start = w.clock.now();
    for (const days of [1, 30, 44, 45, 50]) await w.at(start + days * DAY_MS, `day ${days}`);
    await w.pass(2000);
    await restart(w, () => {
      meanwhile(w);
      w.clock.jump(46 * DAY_MS);
    });
    await w.pass(5000);
    assert.deepEqual((await w.bodies()).toSorted(), ['day 1', 'day 30', 'day 44', 'day 45']);
    await restart(w, () => w.clock.jump(5 * DAY_MS));
    await w.pass(5000);
    assert.deepEqual((await w.bodies()).slice(4), ['day 50']);
    await w.stop();
  });
}
