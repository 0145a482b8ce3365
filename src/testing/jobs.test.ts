// An operator finds waiting jobs, and retries, drops or dead-letters them, wherever they wait.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { orderedReceipt } from '../broker/consume/pending/interventions.ts';
import { JobBudget } from '../broker/consume/popped/job-budget.ts';
import { PushConsumer, SimpleConsumer } from '../client/index.ts';
import { HOUR_MS } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { type ReceivedMessage, RetryLaterError, Worker } from '../entry/client.ts';
import { MemoryFileSystem } from '../io/index.ts';
import { AS_CHECK_POINT, AS_DELAYED_RETRY, start, topic } from './jobs.test.support.ts';

for (const [where, delayMs, order] of [
  ['as check points', AS_CHECK_POINT, undefined],
  ['as delayed retries', AS_DELAYED_RETRY, undefined],
  ['as delayed retries for several rounds of the timer', 168 * HOUR_MS, undefined],
  ['at the heads of their keys', AS_DELAYED_RETRY, 'key'],
] as const) {
  test(`jobs that wait ${where} are listed and changed once, and that outlasts a kill`, async (t) => {
    const { admin, fate, mq, send, waiting, work } = await start(t);
    const runs = await work('G', delayMs, { order });
    const [, dropped, buried] = await send('a bad x', 'b bad y', 'c bad y', 'd bad x');
    await waiting('G', 4);
    await mq.advance('20s');
    const list = await admin.listJobs('G', { count: 3 });
    const rest = await admin.listJobs('G', { after: list.next });
    assert.deepEqual(
      {
        errors: list.errors.map(({ count, error }) => `${count} ${error}`).sort(),
        jobs: [...list.jobs, ...rest.jobs].map(({ attempt, key, state }) => `${key} ${state} ${attempt}`).sort(),
        next: rest.next,
        lag: (await admin.consumerProgress('G', topic)).lag,
      },
      {
        errors: ['2 RetryLaterError: no x', '2 RetryLaterError: no y'],
        jobs: ['a waiting 2', 'b waiting 2', 'c waiting 2', 'd waiting 2'],
        next: undefined,
        lag: 4,
      },
    );

    assert.equal((await admin.retryJobs('G', { error: 'NO X', dryRun: true })).changed, 2);
    assert.equal((await admin.dropJobs('G', { msgId: dropped! })).changed, 1);
    assert.equal((await admin.deadLetterJobs('G', { key: 'c' })).changed, 1);
    assert.equal((await admin.retryJobs('G', { error: 'NO X' })).changed, 2);
    await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
    await mq.advance('20s');
    await mq.restart('kill');
    assert.equal((await mq.listJobs('G')).waiting, 0);
    await mq.advance(delayMs + HOUR_MS);
    await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });

    const letters = await mq.messages('%DLQ%G');
    assert.deepEqual(
      {
        retries: runs.filter((run) => run.includes('#')).sort(),
        letters: letters.map(
          (one) => `${one.text()}#${one.reconsumeTimes} ${one.lastError} ${one.properties.get('RETRY_TOPIC')}`,
        ),
        dropped: (await fate(dropped!, 'G')).droppedBy,
        buried: (await fate(buried!, 'G')).state,
      },
      {
        retries: ['a bad x#1', 'd bad x#1'],
        letters: ['c bad y#1 RetryLaterError: no y mails'],
        dropped: '127.0.0.1',
        buried: 'dead-letter',
      },
    );
    const events = mq.broker.internals.history.all().filter(({ text }) => text.includes('waiting job'));
    assert.deepEqual(events.map(({ count, kind }) => `${kind} ${count}`).sort(), [
      'cancelled 1',
      'change 2',
      'dead-lettered 1',
    ]);
  });
}

for (const order of ['key', 'queue'] as const) {
  test(`a head that is retried now keeps its order by ${order}, and a dropped one lets its successors go on`, async (t) => {
    const { mq, send, waiting, work } = await start(t);
    const runs = await work('G', AS_DELAYED_RETRY, { order });
    await send('a bad 1', 'a bad 2', 'a 3');
    await waiting('G', 1);
    await mq.retryJobs('G');
    await until(async () => (await mq.listJobs('G', { error: 'no 2' })).waiting === 1);
    await mq.dropJobs('G');
    await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
    assert.deepEqual(runs, ['a bad 1', 'a bad 1#1', 'a bad 2', 'a 3']);
  });
}

test('an ordered head that was given back unseen is no job, and one of a killed consumer must be named', async (t) => {
  const { base, mq, send, started } = await start(t);
  const simple = await started(new SimpleConsumer({ ...base, group: 'G', fifo: true }));
  await simple.subscribe(topic);
  await send('a', 'b');
  const received: ReceivedMessage[] = [];
  while (received.length < 2) received.push(...(await simple.receive(2, 60_000)));
  const { pending } = mq.broker.internals.pop;
  const {
    queue: { queueId },
    queueOffset: offset,
  } = received.find((one) => one.text() === 'a')!;
  const queue = { group: 'G', topic, queueId };
  const receipt = orderedReceipt(
    queue,
    offset,
    pending.queries.of(queue)!.unfinished.find((one) => one.offset === offset)!.popTime,
  );
  pending.receipts.changeInOrder({
    ...receipt,
    offset,
    reason: { kind: 'unseen' },
    invisibleTimeMs: 0,
    isLease: false,
  });
  await simple.close();
  await mq.advance('2m');
  const { changed, left, waiting } = await mq.dropJobs('G');
  assert.deepEqual({ changed, waiting }, { changed: 0, waiting: 1 });
  assert.match(left[0]!.reason, /select such a job by its id or key/);
  assert.equal((await mq.dropJobs('G', { key: 'a' })).changed, 0);
  assert.equal((await mq.dropJobs('G', { key: 'b' })).changed, 1);
});

test('one command drops only the head of a key, however soon its successors fail', async (t) => {
  const { mq, send, waiting, work } = await start(t);
  await work('G', AS_DELAYED_RETRY, { order: 'key' });
  await send('a bad 1', 'a bad 2', 'a bad 3');
  await waiting('G', 1);
  const { pending } = mq.broker.internals.pop;
  const finish = pending.interventions.finish.bind(pending.interventions);
  t.mock.method(pending.interventions, 'finish', async (...args: Parameters<typeof finish>) => {
    await delay(5);
    const isDone = await finish(...args);
    await waiting('G', 1);
    return isDone;
  });
  assert.equal((await mq.dropJobs('G')).changed, 1);
});

test('a job whose retry the store refuses is named, and holds up no other', async (t) => {
  const { mq, send, waiting, work } = await start(t, { config: { defaultTopicQueueNums: 1 } });
  await work('G', AS_CHECK_POINT);
  const { msgId } = await mq.publish(topic, { body: 'a bad', shardingKey: 'a', properties: { p: 'x'.repeat(32_600) } });
  await send('a bad');
  await waiting('G', 2);
  const { changed, left } = await mq.deadLetterJobs('G');
  assert.deepEqual({ changed, left: left.map(({ msgIds }) => msgIds) }, { changed: 1, left: [[msgId]] });
});

test('a job whose properties have no room for those of a retry can still be retried now', async (t) => {
  const { mq, waiting, work } = await start(t);
  const runs = await work('G', AS_CHECK_POINT);
  await mq.publish(topic, { body: 'a bad', properties: { p: 'x'.repeat(32_650) } });
  await waiting('G', 1);
  assert.equal((await mq.retryJobs('G')).changed, 1);
  await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
  assert.deepEqual(runs, ['a bad', 'a bad#1']);
});

test('a job in the merge buffer stays, since its end would not outlast a kill', async (t) => {
  const { base, mq, send, started } = await start(t, { config: { enablePopBufferMerge: true } });
  const simple = await started(new SimpleConsumer({ ...base, group: 'S' }));
  await simple.subscribe(topic);
  await send('a');
  await until(async () => (await simple.receive(1, HOUR_MS)).length > 0);
  assert.match((await mq.dropJobs('S', { withHeld: true })).left[0]!.reason, /merge buffer/);
  await mq.advance('1m');
  assert.equal((await mq.dropJobs('S', { withHeld: true })).changed, 1);
});

test('a long failure becomes no delayed retry while the broker could not recognise its repetition', async (t) => {
  const { mq, send, work } = await start(t);
  const { pop } = mq.broker.internals;
  t.mock.getter(pop.rebuild, 'isKnown', () => false);
  await work('G', AS_DELAYED_RETRY);
  await send('a bad');
  const queues = () => pop.pending.queries.queuesOf('G').map((queue) => pop.pending.queries.outstanding(queue, 1));
  await until(() => queues().some(({ retrying }) => retrying > 0));
  assert.ok(queues().every(({ delayed }) => delayed.count === 0));
});

test("dropping a delayed retry leaves another group's delayed retry of the same message in the same slot", async (t) => {
  const { mq, send, waiting, work } = await start(t);
  const dueMs = (Math.floor(mq.now() / 1000) + 3 * 3600) * 1000 + 500;
  const runs: Record<string, number> = { A: 0, B: 0, C: 0 };
  const failUntilDue = (group: string) =>
    work(group, 0, {
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      handler({ reconsumeTimes }: ReceivedMessage) {
        if (reconsumeTimes === 0) throw new RetryLaterError(dueMs - mq.now(), 'later');
        runs[group]!++;
      },
    });
  await send('a');
  for (const group of ['A', 'B']) await failUntilDue(group).then(() => waiting(group, 1));
  assert.equal((await mq.dropJobs('A')).changed, 1);
  // This failure comes after the cancellation, and after a restart.
  await mq.restart();
  await failUntilDue('C').then(() => waiting('C', 1));
  assert.equal((await mq.listJobs('B')).waiting, 1);
  await mq.advance('4h');
  for (const group of ['B', 'C']) await mq.waitUntilConsumed(group, { timeoutMs: 30_000 });
  assert.deepEqual(runs, { A: 0, B: 1, C: 1 });
});

for (const delayMs of [AS_CHECK_POINT, AS_DELAYED_RETRY]) {
  test(`a job that fails again for ${delayMs} ms while others are retried now is not retried again`, async (t) => {
    const { mq, send, waiting, work } = await start(t);
    const runs = await work('G', delayMs, {}, 9);
    await send(...Array.from({ length: 300 }, (_, i) => `k${i} bad`));
    await waiting('G', 300);
    // The retry topic exists from the second round on, and the scan comes to it.
    for (const round of [1, 2]) {
      assert.equal((await mq.retryJobs('G')).changed, 300);
      await until(() => runs.length >= 300 * (round + 1));
      await waiting('G', 300);
    }
    assert.equal(runs.length, 900);
  });
}

test('a running job is left alone, and that of a simple consumer unless it is asked for', async (t) => {
  const { base, mq, send, started, work } = await start(t);
  let release = (): void => {};
  await work('G', 0, { handler: () => new Promise<void>((resolve) => (release = resolve)) });
  const simple = await started(
    new SimpleConsumer({ ...base, group: 'S', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' }),
  );
  await simple.subscribe(topic);
  await send('a');
  const [held] = await until(() => simple.receive(1, HOUR_MS).then((got) => got.length > 0 && got));
  await simple.changeInvisibleDuration(held!, 2 * HOUR_MS);
  await until(async () => (await mq.listJobs('G', { state: 'running' }).catch(() => undefined))?.jobs.length === 1);
  const countsOf = async (group: string, withHeld: boolean) => {
    const { changed, held, running } = await mq.retryJobs(group, { withHeld });
    return { changed, held, running };
  };
  assert.deepEqual(await countsOf('G', true), { changed: 0, held: 0, running: 1 });
  assert.deepEqual(await countsOf('S', false), { changed: 0, held: 1, running: 1 });
  assert.deepEqual(await countsOf('S', true), { changed: 1, held: 1, running: 1 });
  const [again] = await until(() => simple.receive(1, HOUR_MS).then((got) => got.length > 0 && got));
  assert.equal(again!.reconsumeTimes, 1);
  release();
});

test('a delayed retry at a delay level stays and is named', async (t) => {
  const { mq, send, waiting, work } = await start(t);
  // The timer refuses the copy, which then waits where an earlier release has put it.
  t.mock.method(mq.broker.internals.timer, 'pendingAt', (slotMs: number) =>
    slotMs > mq.now() + HOUR_MS ? 2 ** 40 : 0,
  );
  const runs = await work('G', AS_DELAYED_RETRY);
  const ids = await send('a bad');
  await waiting('G', 1);
  const { changed, left } = await mq.retryJobs('G', { key: 'a' });
  assert.deepEqual({ changed, ids: left[0]!.msgIds }, { changed: 0, ids });
  assert.match(left[0]!.reason, /delay level/);
  await mq.advance('3h');
  await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
  assert.deepEqual(runs, ['a bad', 'a bad#1']);
});

test('an action is refused for a group that pulls, a mistaken selection, uncounted jobs and a failed record', async (t) => {
  const { admin, base, mq, send, started, waiting, work } = await start(t);
  const puller = new PushConsumer({ ...base, group: 'P', fs: new MemoryFileSystem(), handler: () => {} });
  puller.subscribe(topic);
  await started(puller);
  await work('G', AS_CHECK_POINT);
  await send('a bad');
  await waiting('G', 1);
  await mq.waitUntilConsumed('P', { timeoutMs: 30_000 });
  await assert.rejects(admin.dropJobs('P'), /P pulls mails.*Worker/);
  await assert.rejects(admin.dropJobs('nobody'), /there is no group nobody/);
  for (const selection of [
    { eror: 'x' },
    { key: '' },
    { msgId: undefined },
    { state: 'failed' },
    { msgIds: [] },
    { keys: ['a', ''] },
    { keys: undefined },
    { limit: 0 },
  ]) {
    await assert.rejects(admin.dropJobs('G', selection as object), { code: 'CONFIG_VALUE' });
  }
  const { pop } = mq.broker.internals;
  const unknown = t.mock.getter(pop.rebuild, 'isKnown', () => false);
  await assert.rejects(admin.dropJobs('G'), /still counting/);
  assert.equal((await admin.consumerProgress('G', topic)).lag, undefined);
  unknown.mock.restore();
  const refusing = t.mock.method(pop.revive, 'ack', () => false);
  await assert.rejects(admin.dropJobs('G'), /not stored safely/);
  refusing.mock.restore();
  await waiting('G', 1);
});

test('a second action on a group is refused while one runs, so no ordered job gets two dead letters', async (t) => {
  const { admin, mq, send, waiting, work } = await start(t);
  await work('G', AS_DELAYED_RETRY, { order: 'key' });
  await send('a bad', 'b bad');
  await waiting('G', 2);
  const { store } = mq.broker.internals;
  const flushLog = store.flushLog.bind(store);
  let second: unknown;
  t.mock.method(store, 'flushLog').mock.mockImplementationOnce(async () => {
    second = await admin.deadLetterJobs('G').catch((error: unknown) => error);
    await flushLog();
  });
  await admin.deadLetterJobs('G');
  assert.match(String(second), /another action/);
  assert.equal((await mq.messages('%DLQ%G')).length, 2);
});

test('the lag counts the jobs of a group whose first offsets a kill has taken', async (t) => {
  const { admin, base, mq, send, started, waiting } = await start(t);
  const handler = () => Promise.reject(new RetryLaterError(AS_CHECK_POINT, 'no'));
  const worker = new Worker({ ...base, group: 'G', handler });
  worker.subscribe(topic);
  await started(worker);
  await send('a', 'b');
  await waiting('G', 2);
  await worker.close();
  await mq.restart('kill');
  await waiting('G', 2);
  assert.equal((await admin.consumerProgress('G')).lag, 2);
});

for (const delayMs of [AS_CHECK_POINT, AS_DELAYED_RETRY]) {
  const config = { flushConsumerOffsetInterval: HOUR_MS };

  test(`jobs that wait ${delayMs} ms stay dropped if the broker is killed before its next save of offsets`, async (t) => {
    const { mq, send, stopWork, waiting, work } = await start(t, { config });
    await work('G', delayMs);
    await send('a bad', 'b bad');
    await waiting('G', 2);
    await stopWork();
    const { changed, repeated } = await mq.dropJobs('G');
    await mq.restart('kill');
    const runs = await work('G', delayMs, {}, 0);
    await send('a new');
    await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
    assert.deepEqual({ changed, repeated, runs }, { changed: 2, repeated: undefined, runs: ['a new'] });
  });

  test(`a drop says that an earlier kill repeats the message of a job that waits ${delayMs} ms`, async (t) => {
    // An idle log is not synced then, so no offset is saved before the kill.
    const storeConfig = { flushDiskType: 'ASYNC_FLUSH' } as const;
    const { mq, send, stopWork, waiting, work } = await start(t, { config, storeConfig });
    await work('G', delayMs);
    await send('a bad');
    await waiting('G', 1);
    await stopWork();
    await mq.restart('kill');
    const { changed, repeated } = await mq.dropJobs('G');
    const runs = await work('G', delayMs, {}, 0);
    await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
    assert.deepEqual({ changed, repeated, runs }, { changed: 1, repeated: 1, runs: ['a bad'] });
  });

  test(`jobs that wait ${delayMs} ms beyond the budget block only the largest group, until there is room again`, async (t) => {
    const { admin, mq, send, waiting, work } = await start(t);
    // Each group fits alone. The errors of the first make it the larger, and the second exceeds the budget.
    const noRoom = t.mock.getter(JobBudget.prototype, 'limitBytes', () => 1800);
    const runs: string[] = [];
    const handler = (message: ReceivedMessage): void => {
      runs.push(message.text());
      if (message.reconsumeTimes === 0) throw new RetryLaterError(delayMs, message.text().repeat(90));
    };
    await work('full', 0, { handler });
    await send('a bad', 'b bad');
    await waiting('full', 2);
    await work('other', delayMs);
    await waiting('other', 2);
    const lagOf = async (group: string) => (await admin.consumerProgress(group, topic)).lag;
    const findings = () =>
      mq.broker.internals.findings.list().flatMap(({ group, id }) => (id === 'too-many-jobs' ? group : []));

    assert.deepEqual(findings(), ['full']);

    // A rebuild meets the limit too, and so does each recount.
    await mq.advance('20s');
    await mq.restart();
    await waiting('other', 2);
    await mq.advance('2m');
    await assert.rejects(admin.dropJobs('full'), /more unfinished jobs than the broker can keep track of/);
    assert.deepEqual(
      { findings: findings(), full: await lagOf('full'), other: await lagOf('other') },
      { findings: ['full'], full: undefined, other: 2 },
    );
    assert.equal((await admin.dropJobs('other', { key: 'a' })).changed, 1);

    noRoom.mock.restore();
    await mq.advance('2m');
    await waiting('full', 2);
    assert.deepEqual({ findings: findings(), other: await lagOf('other') }, { findings: [], other: 1 });

    // The jobs are retried even while they are not counted.
    t.mock.getter(JobBudget.prototype, 'limitBytes', () => 1);
    await send('c bad');
    await until(() => findings().includes('full') && runs.length === 3);
    await until(async () => {
      await mq.advance('1h');
      return runs.length >= 6;
    });
    assert.deepEqual(runs.sort(), ['a bad', 'a bad', 'b bad', 'b bad', 'c bad', 'c bad']);
  });
}

test('dropped retries count towards the budget until their time, and a rebuild does not count them twice', async (t) => {
  const { admin, mq, send, waiting, work } = await start(t);
  const usedBytes = (): number => mq.broker.internals.pop.queues.budget.usedBytes;
  await work('G', AS_DELAYED_RETRY);
  await send(...Array.from({ length: 100 }, (_, n) => `k${n} bad`));
  await waiting('G', 100);
  const ofTables = usedBytes();
  t.mock.getter(JobBudget.prototype, 'limitBytes', () => 1.5 * ofTables);
  assert.equal((await admin.dropJobs('G')).changed, 100);
  const ofCancellations = usedBytes();
  assert.ok(ofCancellations > 0.8 * ofTables && ofCancellations < ofTables);
  await mq.advance('1m');
  await mq.restart();
  await until(() => mq.broker.internals.pop.rebuild.isKnown);
  assert.deepEqual([mq.broker.internals.pop.rebuild.knows('G'), usedBytes()], [true, ofCancellations]);
  await mq.advance('3h');
  await until(() => usedBytes() === 0);
});

for (const place of ['the timer', 'a delay level']) {
  test(`with enableRetryTopicV2, a job that waits as a delayed retry in ${place} runs when it is due`, async (t) => {
    const { mq, send, waiting, work } = await start(t, { config: { enableRetryTopicV2: true } });
    const isRefused = (slotMs: number): boolean => place !== 'the timer' && slotMs > mq.now() + HOUR_MS;
    t.mock.method(mq.broker.internals.timer, 'pendingAt', (slotMs: number) => (isRefused(slotMs) ? 2 ** 40 : 0));
    const runs = await work('G', AS_DELAYED_RETRY);
    await send('a bad');
    await waiting('G', 1);
    await mq.advance('3h');
    await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
    assert.deepEqual(runs, ['a bad', 'a bad#1']);
  });
}
