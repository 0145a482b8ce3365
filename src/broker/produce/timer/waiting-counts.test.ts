import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestCode } from '../../../remoting/index.ts';
import { TimerBroker } from './timer-broker.test.support.ts';

async function countsOf(w: TimerBroker): Promise<Record<string, number>> {
  const counts = await w.settle(w.broker.context.timer.countWaiting({ has: () => true }));
  return Object.fromEntries(Array.from(counts, ([topic, { count }]) => [topic, count]));
}

function cancel(w: TimerBroker, key: string, dueMs: number): Promise<unknown> {
  return w.send({ TIMER_DELIVER_MS: String(dueMs), TIMER_DEL_UNIQKEY: key }, `cancels ${key}`);
}

test('cancellations that go round the wheel leave both the count and the statistics right', async () => {
  const w = await new TimerBroker({ timerRollWindowSlot: 20 }).start();
  const dueMs = w.clock.now() + 70_000;
  for (const id of ['a', 'b', 'c']) await w.at(dueMs, id);
  await w.pass(3000);
  for (const key of ['a', 'T+b']) await cancel(w, key, dueMs);
  for (let round = 0; round < 3; round++) {
    await w.pass(20_000, 250);
    assert.deepEqual([await countsOf(w), w.broker.context.timer.metrics.count('T')], [{ T: 1 }, 1]);
  }
  await w.pass(10_000, 250);
  assert.deepEqual([await w.bodies(), await countsOf(w), w.broker.context.timer.metrics.count('T')], [['c'], {}, 0]);
  await w.stop();
});

test('a cancellation that names no message hides none, also from the move of a topic', async () => {
  const w = await new TimerBroker().start();
  const dueMs = w.clock.now() + 60_000;
  await w.at(dueMs, 'm');
  await w.at(dueMs, 'other', 'U');
  await cancel(w, 'unknown', dueMs);
  await w.pass(1000);
  assert.equal(w.broker.context.timer.metrics.count('T'), 0);
  assert.deepEqual(await countsOf(w), { T: 1, U: 1 });
  w.broker.registerRest();
  const { body } = await w.settle(w.broker.ask(RequestCode.GET_TIMER_METRICS, { gantryTopic: 'T' }));
  const { timingCount } = JSON.parse(Buffer.from(body).toString());
  assert.deepEqual([Object.keys(timingCount), timingCount.T.count], [['T'], 1]);
  await w.stop();
});
