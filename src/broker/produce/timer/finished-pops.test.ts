import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sumBy } from '../../../common/index.ts';
import { EventCounts } from '../../../monitoring/metrics/event-counts.ts';
import { numbered } from '../../broker-rig.test.support.ts';
import { PopBroker } from '../../consume/pop/pop-broker.test.support.ts';
import type { DueUnits } from './due-units.ts';
import { FinishedPops } from './finished-pops.ts';

const INVISIBLE_MS = 20_000;

async function withPop(options: Parameters<typeof PopBroker.open>[0] = {}) {
  const w = await PopBroker.open(options);
  w.context.revive.start();
  await w.send(numbered(3));
  return { w, popped: (await w.settle(w.pop({ invisibleTime: INVISIBLE_MS }))).popped };
}

/** Lets the pop expire, and returns how many records the revive topic has got, and which messages have come back. */
async function outcome(w: PopBroker) {
  await w.pass(INVISIBLE_MS + 10_000, 250);
  const { pop, store } = w.context;
  const forwarded = sumBy(store.queueIdsOf(pop.revive.topic), (id) => store.maxOffsetInQueue(pop.revive.topic, id));
  return { forwarded, revived: await w.bodies('%RETRY%G_T') };
}

for (const [where, options] of Object.entries({
  'the wheel': {},
  'a wheel of 100 ms': { broker: { timerPrecisionMs: 100 } },
})) {
  test(`a finished pop does not pass from ${where} to the revive topic`, async () => {
    const { popped, w } = await withPop(options);
    await w.settle(w.ackTogether([popped[0]!, popped[0]!, popped[1]!]));
    await w.settle(w.ack(popped[2]!));
    await w.settle(w.context.store.flushLog());
    assert.deepEqual(await outcome(w), { forwarded: 0, revived: [] });
    assert.equal(w.context.timer.metrics.count(w.context.pop.revive.topic), 0);
  });
}

test('the dropped records of a finished pop count as having left the wheel, and as read', async (t) => {
  const { popped, w } = await withPop();
  const events = new EventCounts(w.clock, 100, assert.fail);
  w.context.stats.events = events;
  const left = t.mock.method(events, 'timerDelivered');
  const read = t.mock.method(events, 'reviveRead');
  await w.settle(w.ackTogether(popped));
  await w.settle(w.context.store.flushLog());
  assert.deepEqual(await outcome(w), { forwarded: 0, revived: [] });
  assert.equal(left.mock.callCount(), 2);
  assert.deepEqual(
    read.mock.calls.map(({ arguments: [{ group, topic }, type] }) => `${topic}@${group} ${type}`),
    ['T@G CK', 'T@G ACK'],
  );
});

test('a pop with one job left is forwarded with its acknowledgements, however often the others are acknowledged', async () => {
  const { popped, w } = await withPop();
  await w.settle(w.ackTogether([popped[0]!, popped[0]!, popped[1]!]));
  await w.settle(w.ack(popped[1]!));
  await w.settle(w.context.store.flushLog());
  assert.deepEqual(await outcome(w), { forwarded: 3, revived: ['m2'] });
});

test('a pop whose last acknowledgement is not durable in time is forwarded', async (t) => {
  const { popped, w } = await withPop();
  const safeEnd = w.context.store.watermarks.wrote;
  t.mock.getter(w.context.timer.log, 'safeEnd', () => safeEnd);
  await w.settle(w.ackTogether(popped));
  assert.deepEqual(await outcome(w), { forwarded: 2, revived: [] });
});

test('a pop is forwarded if only its earlier acknowledgements are durable in time', async (t) => {
  const { popped, w } = await withPop();
  await w.settle(w.ackTogether(popped.slice(0, 2)));
  const safeEnd = w.context.store.watermarks.wrote;
  t.mock.getter(w.context.timer.log, 'safeEnd', () => safeEnd);
  await w.settle(w.ack(popped[2]!));
  assert.deepEqual(await outcome(w), { forwarded: 3, revived: [] });
});

test('a job comes back if a failed write has taken its acknowledgement, and the others of its pop end later', async () => {
  const { popped, w } = await withPop();
  const fault = w.fs.fail({
    operation: 'write',
    path: /commitlog/,
    code: 'DISK_FULL',
    times: Number.POSITIVE_INFINITY,
  });
  assert.notEqual((await w.settle(w.ack(popped[0]!))).code, 0);
  fault.clear();
  while ((await w.settle(w.ackTogether(popped.slice(1))))[0]!.code !== 0) await w.pass(500);
  await w.settle(w.context.store.flushLog());
  assert.deepEqual((await outcome(w)).revived, ['m0']);
});

test('the acknowledgements of a check point that the timer has read late are forwarded too', async () => {
  const w = await PopBroker.open();
  const { config, revive, store, timer } = w.context;
  revive.start();
  await w.send(numbered(2));
  await w.pass(1100 - (w.clock.now() % 1000), 1);
  const dueMs = w.clock.now() + INVISIBLE_MS;
  // This pop stays open, so that the slot is in the wheel.
  await w.pop({ invisibleTime: INVISIBLE_MS, maxMsgNums: 1 });
  await w.pass(50, 10);
  config.timerStopEnqueue = true;
  await w.ackTogether((await w.pop({ invisibleTime: INVISIBLE_MS })).popped);
  await w.settle(store.flushLog());
  await w.pass(dueMs + 200 - w.clock.now(), 50);
  config.timerStopEnqueue = false;
  timer.noted();
  assert.deepEqual(await outcome(w), { forwarded: 3, revived: ['m0'] });
});

test('a change that is stored twice with one handle needs one acknowledgement', async () => {
  const { popped, w } = await withPop();
  const answers = await Promise.all([w.change(popped[0]!, 10_000), w.change(popped[0]!, 10_000)]);
  const first = answers[0].ext['popTime'];
  const handle = ['0', first, '10000', ...popped[0]!.handle.split(' ').slice(3)].join(' ');
  await w.settle(w.ackTogether([{ ...popped[0]!, handle }, ...popped.slice(1)]));
  assert.equal(w.context.pop.pending.queries.outstanding({ group: 'G', topic: 'T', queueId: 0 }, 3).count, 0);
  await w.settle(w.context.store.flushLog());
  assert.deepEqual((await outcome(w)).revived, []);
});

for (let atMs = INVISIBLE_MS - 1500; atMs <= INVISIBLE_MS + 2500; atMs += 500) {
  test(`a kill ${atMs} ms after a finished pop brings nothing back`, async () => {
    const { popped, w } = await withPop();
    await w.settle(w.ackTogether(popped));
    await w.settle(w.context.store.flushLog());
    w.context.groups.persist();
    await w.pass(atMs, 100);
    await w.kill();
    w.context.revive.start();
    assert.deepEqual((await outcome(w)).revived, []);
  });
}

test('a pop that ends while its slot waits to be repeated is not dropped', () => {
  const finished = new FinishedPops();
  const due = { count: 1, offsets: [100], sizes: [50] } as unknown as DueUnits;
  finished.begin(5000, due, 1000);
  finished.add(5000, 5000, 150, [300], { topic: 'T', group: 'G' }, 0);
  finished.begin(5000, due, 1000);
  assert.equal(finished.begin(6000, due, 1000), undefined);
});
