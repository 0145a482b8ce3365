import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NewEvent } from '../../../../common/index.ts';
import { ackUniqueId, encodeAckMsg, encodeCheckPoint } from '../../../../message/index.ts';
import { REVIVE_GROUP } from '../../../../protocol/index.ts';
import { PutMessageStatus } from '../../../../store/index.ts';
import { interceptReads } from '../../../../store/read/cursor.test.support.ts';
import { numbered } from '../../../broker-rig.test.support.ts';
import { EarlierRetries } from './earlier-retries.ts';
import { ReviveBroker, ROUNDS_MS } from './revive-broker.test.support.ts';
import type { ReviveDependencies } from './revive-dependencies.ts';

/** Messages m0 to m9 of T. */
async function tenMessages(world: ReviveBroker): Promise<ReviveBroker> {
  await world.start();
  world.make(['T', 'U']);
  await world.send(10);
  return world;
}

test('what is not acknowledged in time comes back once, with one more try counted', async () => {
  const w = await tenMessages(new ReviveBroker());
  const ck = await w.pop([0, 1, 2, 3, 4]);
  await w.ack(ck, [0, 3]);
  await w.pass(4900, 100);
  assert.deepEqual(await w.revivedBodies(), [], 'not before its time');
  await w.pass(ROUNDS_MS, 100);
  const revived = await w.revived();
  assert.deepEqual(
    revived.map(({ body }) => Buffer.from(body).toString()),
    ['m1', 'm2', 'm4'],
  );
  const [first] = revived;
  assert.equal(first!.topic, '%RETRY%G_T');
  assert.equal(first!.reconsumeTimes, 1);
  assert.equal(first!.bornTimestamp, 1);
  assert.equal(first!.bornHost, w.broker.context.brokerAddress);
  assert.deepEqual(Object.fromEntries(first!.properties), {
    UNIQ_KEY: 'T-1',
    TAGS: 'A',
    '1ST_POP_TIME': String(ck.popTime),
    ORIGIN_GROUP: 'G',
  });
  assert.equal(w.broker.context.topics.select('%RETRY%G_T')?.writeQueueNums, 1);
  assert.equal(w.broker.context.offsets.query('G', '%RETRY%G_T', 0), 0);
  const [saved, end] = w.position();
  assert.deepEqual([saved, end], [2, 3], 'as RocketMQ saves it: the last record that is done');
  await w.pass(60_000, 500);
  assert.equal((await w.revived()).length, 3);
  assert.deepEqual({ ...w.counts }, { ...w.counts, checkPoints: 1, acks: 2, revived: 3, strays: 0, dropped: 0 });
});

test('an acknowledgement that comes with the very last moment counts', async () => {
  const w = await tenMessages(new ReviveBroker());
  const ck = await w.pop([0, 1, 2]);
  await w.pass(4990, 10);
  await w.ackTogether(ck, [0, 1]);
  await w.pass(ROUNDS_MS, 100);
  assert.deepEqual(await w.revivedBodies(), ['m2']);
});

test('enableRetryTopicV2: the retry topic is that of the new kind; useSeparateRetryQueue: one queue for each of the topic', async () => {
  const w = await new ReviveBroker({ enableRetryTopicV2: true, useSeparateRetryQueue: true }).start();
  w.make(['T'], 3);
  await w.send(4, 'T', { queueId: 2 });
  await w.pop([1], { queueId: 2 });
  await w.pass(5000 + ROUNDS_MS, 100);
  assert.equal(w.broker.context.topics.select('%RETRY%G+T')?.writeQueueNums, 3);
  const [message] = await w.drain('%RETRY%G+T', 2);
  assert.equal(message?.properties.get('UNIQ_KEY'), 'T-1');
  assert.equal(w.broker.context.offsets.query('G', '%RETRY%G+T', 2), 0);
});

test('a message of a retry topic goes back into it; one that is suspended is not counted as tried', async () => {
  const w = await tenMessages(new ReviveBroker());
  w.broker.context.topics.createInSendBack('%RETRY%G_T', 1, 6, false, 0);
  w.broker.context.topics.persistIfChanged();
  const properties = new Map([['1ST_POP_TIME', '7']]);
  await w.send(2, '%RETRY%G_T', { reconsumeTimes: 3, properties });
  await w.pop([0], { topic: '%RETRY%G_T', suspend: true });
  await w.pop([1], { topic: '%RETRY%G_T' });
  await w.pass(5000 + ROUNDS_MS, 100);
  const [, , suspended, tried] = await w.revived();
  assert.deepEqual([suspended?.reconsumeTimes, tried?.reconsumeTimes], [3, 4]);
  assert.equal(suspended?.properties.get('1ST_POP_TIME'), '7');
});

test('bodies that are no check point and no acknowledgement are set aside by name and stop nothing behind them', async () => {
  const w = await tenMessages(new ReviveBroker());
  const at = w.clock.now() + 4000;
  const bodies = [
    ['ck', '{"so":'],
    ['ck', '[]'],
    ['ck', 'null'],
    ['ck', '{"so":1,"n":1}'],
    ['ck', `${'['.repeat(20_000)}`],
    ['ck', encodeCheckPoint(w.popOf([0], { num: 2_000_000_000, offsetDiffs: [] }))],
    ['ck', encodeCheckPoint(w.popOf([0], { offsetDiffs: [-7] }))],
    ['ck', encodeCheckPoint(w.popOf([0], { startOffset: -1, offsetDiffs: [] }))],
    ['ck', '{"so":99999999999999999999,"n":1,"t":"T","c":"G"}'],
    ['ck', `{"t":"${'x'.repeat(70_000)}"}`],
    ['ack', 'ack'],
    ['bAck', '{"t":"T","c":"G","aol":"none"}'],
    ['nack', '{}'],
  ] as const;
  for (const [i, [tag, body]] of bodies.entries()) await w.put(tag, body, at, `k${i}`);
  await w.pop([7]);
  await w.pass(5000 + ROUNDS_MS, 100);
  assert.deepEqual(await w.revivedBodies(), ['m7']);
  assert.equal(w.counts.setAside, bodies.length);
  assert.equal(w.lines('is set aside').length, bodies.length);
  assert.deepEqual(w.position(), [bodies.length, bodies.length + 1]);
});

test('a check point that claims more messages than it lists, or lists the same, brings back what is there', async () => {
  const w = await tenMessages(new ReviveBroker());
  await w.pop([1], { num: 9 });
  await w.pop([2, 4], { bitMap: 1, popTime: w.clock.now() + 1 });
  await w.pass(5000 + ROUNDS_MS, 100);
  assert.deepEqual(await w.revivedBodies(), ['m1', 'm4']);
});

test('offsets that never were, below and beyond the queue, in queues that are not there: dropped with one line for a pop', async () => {
  const w = await tenMessages(new ReviveBroker());
  await w.pop([8, 9, 10, 11]);
  await w.pop([100]);
  await w.pop([0], { queueId: 5 });
  await w.pop([Number.MAX_SAFE_INTEGER - 1]);
  await w.pass(5000 + ROUNDS_MS, 100);
  assert.deepEqual(await w.revivedBodies(), ['m8', 'm9']);
  assert.equal(w.counts.gone, 5);
  assert.equal(w.lines('come back no more: they are gone').length, 4);
  assert.equal(w.lines('with their deleted topic').length, 0, 'the topic was never deleted, so these are losses');
  assert.deepEqual(w.position(), [3, 4]);
});

test('pops of a deleted topic or group are dropped; popReviveSkipIfGroupAbsent=false brings those of a group back', async () => {
  for (const popReviveSkipIfGroupAbsent of [true, false]) {
    const w = await tenMessages(new ReviveBroker({ popReviveSkipIfGroupAbsent }));
    let expired = 0;
    w.broker.context.pop.jobs.expired = () => void expired++;
    await w.pop([0], { topic: 'V' });
    await w.pop([1], { group: 'H' });
    await w.pop([2]);
    await w.pass(5000 + ROUNDS_MS, 100);
    assert.equal(expired, 3, 'none of them is in flight');
    assert.deepEqual(await w.revivedBodies(), ['m2']);
    assert.deepEqual(await w.revivedBodies('T', 'H'), popReviveSkipIfGroupAbsent ? [] : ['m1']);
    assert.equal(w.counts.dropped, popReviveSkipIfGroupAbsent ? 2 : 1);
    assert.equal(w.lines('come back no more').length, w.counts.dropped);
  }
});

test('an acknowledgement that stands before its check point counts, also over a kill', async () => {
  for (const kill of [false, true]) {
    const w = await tenMessages(new ReviveBroker());
    const ck = w.popOf([0, 1], { invisibleTimeMs: 8000 });
    const ack = { ...ck, ackOffset: 0 };
    // This happens if the timer lags: messages that it reads too late are delivered before those in its wheel.
    await w.put('ack', encodeAckMsg(ack), ck.popTime + 8000, ackUniqueId(ack), 0, true);
    await w.pass(4000, 100);
    assert.deepEqual(w.position(), [-1, 1], 'it is needed until its check point comes, or cannot come any more');
    if (kill) {
      w.die((fs) => fs.kill(w.random));
      await w.start();
    }
    await w.pop([0, 1], { popTime: ck.popTime, invisibleTimeMs: 8000 });
    await w.pass(8000 + ROUNDS_MS, 100);
    assert.deepEqual(await w.revivedBodies(), ['m1']);
    assert.deepEqual(w.position(), [1, 2]);
    assert.equal(w.counts.strays, 0);
  }
});

test('a broker that was away for an hour knows what was acknowledged before', async () => {
  const w = await tenMessages(new ReviveBroker());
  for (let offset = 0; offset < 10; offset++) {
    const ck = await w.pop([offset], { invisibleTimeMs: 3000 + offset * 700 });
    if (offset % 2 === 0) await w.ack(ck, [offset]);
    else await w.ackTogether(ck, []);
  }
  await w.pass(300, 100);
  w.die((fs) => fs.kill(w.random));
  w.clock.advance(3_600_000);
  await w.start();
  await w.pass(ROUNDS_MS, 100);
  assert.deepEqual((await w.revivedBodies()).sort(), ['m1', 'm3', 'm5', 'm7', 'm9']);
});

test('stops, kills and power cuts at any time: all that is not acknowledged comes back, and nothing else', async () => {
  for (let seed = 0; seed < 12; seed++) {
    const w = await tenMessages(new ReviveBroker({}, { flushDiskType: 'SYNC_FLUSH' }, seed));
    const ck = await w.pop([0, 1, 2, 3, 4, 5]);
    await w.ack(ck, [1, 4]);
    await w.pass(3500 + seed * 450, 50);
    if (seed % 3 === 0) await w.stop();
    w.die((fs) => (seed % 3 === 1 ? fs.kill(w.random) : fs.powerCut(w.random)));
    await w.start();
    await w.pass(5000 + ROUNDS_MS, 100);
    const bodies = await w.revivedBodies();
    assert.deepEqual([...new Set(bodies)], ['m0', 'm2', 'm3', 'm5'], `seed ${seed}`);
    assert.equal(bodies.length, 4, `nothing comes twice, seed ${seed}`);
    const [saved, end] = w.position();
    assert.equal(saved, end - 1, `seed ${seed}`);
    await w.stop();
  }
});

test('what an earlier run has revived is remembered of so many messages alone', async () => {
  const w = await new ReviveBroker().start();
  w.make(['R1', 'R2']);
  for (const topic of ['R1', 'R2']) await w.send(3, topic);
  const { clock, store } = w.broker.context;
  const copies = new EarlierRetries({ clock, store } as ReviveDependencies, 3);
  for (const [topic, isKnown] of [
    ['R1', true],
    ['R2', false],
    ['R1', true],
  ] as const) {
    const [message] = await w.drain(topic);
    const original = { ...message!, physicalOffset: -1 };
    assert.equal(await copies.has(topic, 0, original, 0, message!.storeTimestamp), isKnown, topic);
  }
  await w.stop();
});

test('a kill before the position is saved: what was revived is not stored once more, whatever became of the retry', async () => {
  const w = await tenMessages(new ReviveBroker());
  await w.pop([0, 1, 2]);
  while ((await w.revivedBodies()).length < 3) await w.pass(50, 50);
  assert.equal(w.position()[0], -1);
  w.die((fs) => fs.kill(w.random));
  await w.start();
  await w.pop([3]);
  await w.pass(5000 + ROUNDS_MS, 100);
  assert.deepEqual(await w.revivedBodies(), ['m0', 'm1', 'm2', 'm3']);
  assert.ok(w.counts.done >= 3);
});

test('an orderly stop at any moment repeats nothing, whatever the order of the times', async () => {
  for (let ms = 5000; ms < 9000; ms += 200) {
    const w = await tenMessages(new ReviveBroker());
    // Both are due within the same second of the timer, in reverse order.
    const first = w.clock.now() % 1000;
    await w.pop([0, 1], { invisibleTimeMs: 6900 - first });
    await w.pop([2, 3], { invisibleTimeMs: 6100 - first });
    await w.pass(ms, 50);
    await w.stop();
    w.die(() => {});
    await w.start();
    await w.pass(ROUNDS_MS, 100);
    assert.deepEqual(await w.revivedBodies(), ['m0', 'm1', 'm2', 'm3'], `stopped after ${ms} ms`);
    await w.stop();
  }
});

test('a power cut before the log is flushed: the saved position is behind what was revived, which comes again', async (t) => {
  let lost = 0;
  for (let seed = 0; seed < 10; seed++) {
    const w = await tenMessages(
      new ReviveBroker({}, { flushDiskType: 'ASYNC_FLUSH', flushCommitLogThoroughInterval: 600_000 }, seed),
    );
    await w.pop([0, 1]);
    while (w.position()[1] === 0) await w.pass(50, 50);
    // Everything except the retries is on disk.
    w.fs.settle();
    // The flush that the service asks for is still under way at the power cut.
    t.mock.method(w.broker.context.store, 'flushLog', () => new Promise(() => {}));
    while ((await w.revivedBodies()).length === 0) await w.pass(50, 50);
    await w.pass(100, 50);
    assert.equal(w.position()[0], -1);
    w.broker.context.offsets.persist();
    w.die((fs) => fs.powerCut(w.random));
    await w.start();
    if ((await w.revivedBodies()).length === 0) lost++;
    await w.pass(ROUNDS_MS, 100);
    assert.deepEqual([...new Set(await w.revivedBodies())], ['m0', 'm1'], `seed ${seed}`);
  }
  assert.ok(lost > 0, 'copies were lost');
});

test('a position beyond the end of the queue skips nothing that is put in its place', async () => {
  const w = await tenMessages(new ReviveBroker());
  w.broker.context.offsets.commit('test', REVIVE_GROUP, w.topic, 0, 17);
  await w.stop();
  w.die((fs) => fs.kill(w.random));
  await w.start();
  await w.pop([3]);
  await w.pass(5000 + ROUNDS_MS, 100);
  assert.deepEqual(await w.revivedBodies(), ['m3']);
});

test('a store that takes nothing for a while: pops wait, and come back when it does', async () => {
  const w = await tenMessages(new ReviveBroker());
  await w.pop([0, 1]);
  await w.pass(4500, 100);
  const full = w.fs.fail({
    operation: 'write',
    path: '/commitlog/',
    code: 'DISK_FULL',
    times: Number.POSITIVE_INFINITY,
  });
  await w.pass(60_000, 500);
  full.clear();
  await w.pass(90_000, 500);
  assert.deepEqual([...new Set(await w.revivedBodies())], ['m0', 'm1']);
  const [saved, end] = w.position();
  assert.equal(saved, end - 1);
});

test('messages that no retry topic takes are tried again after longer and longer; skipWhenCKRePutReachMaxTimes ends that', async () => {
  for (const skip of [false, true]) {
    const w = await tenMessages(new ReviveBroker({ skipWhenCKRePutReachMaxTimes: skip }));
    await w.send(1, 'T', { body: Buffer.alloc(5000) });
    const { store } = w.broker.context;
    const put = store.put.bind(store);
    store.put = (request, result) => {
      if (request.bodyEnd - request.bodyStart < 5000) return put(request, result);
      result.status = PutMessageStatus.MESSAGE_ILLEGAL;
    };
    await w.pop([10]);
    await w.pop([1]);
    await w.pass(5000 + ROUNDS_MS, 100);
    assert.deepEqual(await w.revivedBodies(), ['m1']);
    assert.equal(w.counts.rePut, 2);
    await w.pass(130_000, 500);
    assert.equal(w.counts.rePut, 5, 'after 10, 20, 30 and 60 s');
    const [saved, end] = w.position();
    assert.equal(saved, end - 1, 'the position does not wait for it');
    let expired = 0;
    w.broker.context.pop.jobs.expired = () => void expired++;
    await w.pop([10], { rePutTimes: '17' });
    await w.pass(5000 + ROUNDS_MS, 100);
    assert.deepEqual([w.counts.rePut, w.counts.dropped], skip ? [5, 1] : [6, 0]);
    assert.equal(expired, skip ? 1 : 0, 'what is given up is in flight no longer');
  }
});

test('a message whose properties leave no room for the marks of a pop comes back without them, in the retry topic that no other group shares', async () => {
  const w = await tenMessages(new ReviveBroker());
  const properties = new Map([
    ['UNIQ_KEY', 'full'],
    ['long', 'x'.repeat(32_740)],
  ]);
  await w.send(1, 'T', { properties, body: Buffer.from('full') });
  await w.pop([9, 10]);
  await w.pass(5000 + ROUNDS_MS, 100);
  const [marked, full] = [...(await w.revived()), ...(await w.drain('%RETRY%G+T'))];
  assert.equal(full!.topic, '%RETRY%G+T');
  assert.deepEqual([marked!.properties.get('ORIGIN_GROUP'), Buffer.from(full!.body).toString()], ['G', 'full']);
  assert.deepEqual([full!.reconsumeTimes, full!.properties.get('long')?.length], [1, 32_740]);
  assert.deepEqual([...full!.properties.keys()].sort(), ['UNIQ_KEY', 'long']);
  assert.equal(w.counts.rePut, 0);
});

test('a check point that is far ahead holds nobody up, and still comes back', async () => {
  const w = await tenMessages(new ReviveBroker());
  const ck = w.popOf([0], { invisibleTimeMs: 200_000 });
  // Stored without the timer, as after a change of the clock.
  await w.put('ck', encodeCheckPoint(ck), w.clock.now() - 1, 'far');
  await w.pop([1]);
  await w.pass(9000, 100);
  assert.deepEqual(await w.revivedBodies(), ['m1']);
  await w.pass(ROUNDS_MS, 500);
  assert.deepEqual(w.position(), [1, 2], 'it has gone into the timer');
  await w.pass(190_000, 500);
  assert.deepEqual(await w.revivedBodies(), ['m1', 'm0']);
});

test('more pops than may be open at once: none is lost, and acknowledgements far behind them count', async () => {
  const w = new ReviveBroker();
  w.maxOpen = 4;
  await w.start();
  w.make(['T']);
  await w.send(40);
  const cks = [];
  for (let i = 0; i < 40; i++) cks.push(await w.pop([i], { invisibleTimeMs: 8000 }));
  for (const [i, ck] of cks.entries()) if (i % 3 > 0) await w.ack(ck, [i]);
  await w.pass(60_000, 250);
  const expected = numbered(40).filter((_, i) => i % 3 === 0);
  assert.deepEqual(await w.revivedBodies(), expected);
  const [saved, end] = w.position();
  assert.equal(saved, end - 1);
});

test('retention leaves the records of pops under way', async () => {
  const w = await tenMessages(
    new ReviveBroker({}, { mappedFileSizeCommitLog: 16_384, fileReservedTime: 0, deleteWhen: '' }),
  );
  await w.pop([0], { invisibleTimeMs: 600_000 });
  await w.put('ck', encodeCheckPoint(w.popOf([1], { invisibleTimeMs: 4000 })), w.clock.now() - 1, 'k');
  const { revive } = w.broker.context;
  assert.equal(revive.needed({ moves: [{ topic: w.topic, queueId: 0, from: 0, to: 5 }] } as never), 5);
  await w.pass(2000, 100);
  assert.equal(revive.needed({ moves: [{ topic: w.topic, queueId: 0, from: 0, to: 1 }] } as never), 1);
});

test('idle: no reads at all; while pops are open, at most one a second for each queue', async () => {
  const w = await tenMessages(new ReviveBroker({ reviveQueueNum: 8 }));
  const { store } = w.broker.context;
  let reads = 0;
  interceptReads(store, {
    select(request, select) {
      if (request.topic === w.topic) reads++;
      return select(request);
    },
  });
  await w.pass(60_000, 500);
  assert.equal(reads, 0);
  await w.pop([0], { invisibleTimeMs: 30_000 });
  await w.pass(60_000, 500);
  assert.ok(reads <= 2, `${reads} reads`);
});

test('disappearTimeAfterStart: nothing comes back until that time is over', async () => {
  const w = await tenMessages(new ReviveBroker({ disappearTimeAfterStart: 60_000 }));
  await w.pop([0]);
  await w.pass(55_000, 500);
  assert.deepEqual(await w.revivedBodies(), []);
  await w.pass(15_000, 500);
  assert.deepEqual(await w.revivedBodies(), ['m0']);
});

test('a suspended retry that a master with a later clock has stored is not taken for its own retry', async () => {
  const w = await new ReviveBroker().start();
  const topic = '%RETRY%G_T';
  w.make(['T', topic]);
  await w.send(1, topic);
  await w.stop();
  w.clock.jump(-4000);
  await w.start();
  await w.pop([0], { topic, suspend: true, invisibleTimeMs: 1000 });
  await w.pass(ROUNDS_MS, 100);
  assert.deepEqual(await w.revivedBodies(), ['m0', 'm0']);
});

test('the pops of a group are a loss if the group is missing, but not if an operator has deleted it', async () => {
  const w = await tenMessages(new ReviveBroker());
  const { findings, offsets } = w.broker.context;
  const events: NewEvent[] = [];
  findings.sendEventsTo((event) => events.push(event));
  await w.pop([0], { group: 'Missing' });
  await w.pop([1], { group: 'Deleted' });
  await w.pass(10);
  offsets.starts.groupDeleted('Deleted');
  offsets.starts.groupDeleted('AtOnce');
  await w.pop([2], { group: 'AtOnce' });
  await w.pop([3], { group: 'OnSlowDisk' });
  offsets.starts.beingDeleted.add('OnSlowDisk');
  await w.pass(5000 + ROUNDS_MS, 100);
  assert.equal(w.lines('come back no more').length, 4);
  const losses = events.filter(({ kind }) => kind === 'discarded');
  assert.deepEqual(
    losses.map(({ group }) => group),
    ['Missing'],
  );
});

test('records that lie in the revive topic of an earlier cluster name are revived once', async () => {
  const w = await tenMessages(new ReviveBroker({ reviveInterval: 600_000 }));
  await w.ack(await w.pop([0, 1]), [0]);
  await w.pass(7000, 100);
  assert.deepEqual([w.position(), await w.revivedBodies()], [[-1, 2], []]);
  for (let starts = 0; starts < 2; starts++) {
    await w.stop();
    Object.assign(w.config, { brokerClusterName: 'shop', reviveInterval: 1000 });
    await w.start();
    await w.pass(ROUNDS_MS, 100);
    assert.deepEqual([w.position(), await w.revivedBodies()], [[1, 2], ['m1']]);
  }
});

test('after the clock is set back by hours, pops expire on time, and not before their acknowledgements', async () => {
  const w = await tenMessages(new ReviveBroker());
  await w.pass(5000, 100);
  // This one has no check point, and is in the revive topic when the clock steps.
  const stray = { ...w.popOf([9]), ackOffset: 9 };
  await w.put('ack', encodeAckMsg(stray), w.clock.now(), ackUniqueId(stray), 0, true);
  w.clock.jump(-8 * 3_600_000);
  await w.ack(await w.pop([0, 1], { invisibleTimeMs: 10_000 }), [0]);
  await w.pass(9000, 100);
  assert.deepEqual(await w.revivedBodies(), []);
  await w.pass(ROUNDS_MS, 100);
  assert.deepEqual(await w.revivedBodies(), ['m1']);
});
