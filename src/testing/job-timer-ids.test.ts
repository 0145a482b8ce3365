// A long retry waits in the timer under an id of its own, so that the cancellation of an action takes nothing else.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { putInternal } from '../broker/base/internal-put.ts';
import { messageInQueue } from '../broker/consume/popped/message-in-queue.ts';
import { popRetryOf } from '../broker/consume/popped/retry-message.ts';
import { Step } from '../broker/consume/unordered/job-table.ts';
import { delayRetry } from '../broker/produce/send/retry-delay.ts';
import { HOUR_MS, silentLogger, systemClock } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { type ReceivedMessage, RetryLaterError, Worker } from '../entry/client.ts';
import { RemotingClient, RequestCode } from '../entry/remoting.ts';
import type { MessageFate } from '../protocol/index.ts';
import { startCluster } from './index.ts';
import { AS_DELAYED_RETRY, type JobBroker, start, topic } from './jobs.test.support.ts';

const ONE_QUEUE = { topics: { [topic]: { readQueueNums: 1, writeQueueNums: 1 } } };

/** Returns a time three hours ahead, in the middle of a slot of the timer. */
function laterSecond({ mq }: JobBroker): number {
  return (Math.floor(mq.now() / 1000) + 3 * 3600) * 1000 + 500;
}

/** Starts a Worker whose first `failures` attempts wait until `dueMs`. Returns the messages of all attempts. */
async function failUntil(
  { mq, work }: JobBroker,
  group: string,
  dueMs: number,
  failures = 1,
): Promise<ReceivedMessage[]> {
  const attempts: ReceivedMessage[] = [];
  await work(group, 0, {
    handler(message: ReceivedMessage) {
      attempts.push(message);
      if (message.reconsumeTimes < failures) throw new RetryLaterError(dueMs - mq.now(), 'later');
    },
  });
  return attempts;
}

/** Stores a retry of the topic's first message as version 0.9.0 does, under the id of the message. */
async function storeAsRelease({ admin, mq }: JobBroker, group: string, dueMs: number, attempts = 1): Promise<void> {
  await admin.createSubscriptionGroup(group);
  const context = mq.broker.internals;
  const message = await messageInQueue(context.store, { topic, queueId: 0 }, 0);
  const delivery = { group, popTime: mq.now(), attempts, lastError: 'later', countsUnseen: false };
  const retry = await popRetryOf(context, message!, delivery);
  delayRetry(context, retry, dueMs - mq.now(), true);
  await new Promise((resolve) => putInternal(context.store, retry, context.storeHost, resolve));
  context.timer.noted();
  context.offsets.commit('test', group, topic, 0, 1);
}

test(`lists, traces and consumers show the id of the message, while its retry waits in the timer and afterwards`, async (t) => {
  const world = await start(t);
  const { mq, waiting } = world;
  const attempts = await failUntil(world, 'G', mq.now() + 168 * HOUR_MS);
  const { msgId } = await mq.publish(topic, { body: 'a', keys: 'order-17' });
  await waiting('G', 1);
  const traceOf = async (name: string) =>
    (await mq.traceMessage(name, topic)).messages.map((one) => ({
      msgId: one.msgId,
      state: one.groups[0]!.state,
      events: [...new Set(one.events.map(({ kind }) => kind))],
    }));
  await mq.advance('20s');
  for (const pass of [async () => {}, () => mq.advance('50h'), () => mq.restart()]) {
    await pass();
    await waiting('G', 1);
    const traced = [{ msgId, state: 'retrying', events: ['visible', 'failed'] }];
    assert.deepEqual(
      {
        listed: (await mq.listJobs('G')).jobs[0]!.msgId,
        byId: await traceOf(msgId),
        byKey: await traceOf('order-17'),
      },
      { listed: msgId, byId: traced, byKey: traced },
    );
  }
  await mq.advance('120h');
  await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
  assert.deepEqual(
    attempts.map(({ keys, msgId, properties }) => ({ msgId, keys, real: properties.get('GANTRY_REAL_UNIQ_KEY') })),
    [0, 1].map(() => ({ msgId, keys: ['order-17'], real: undefined })),
  );
  assert.deepEqual(await traceOf(msgId), [{ msgId, state: 'passed', events: ['visible', 'failed', 'retry'] }]);
});

test(`a retried job that fails again for the same second runs then, with the timer`, async (t) => {
  const world = await start(t);
  const { fate, mq, send } = world;
  const dueMs = laterSecond(world);
  const attempts = await failUntil(world, 'G', dueMs, 2);
  const [msgId] = await send('a');
  const waitingAt = (attempt: number) =>
    until(async () => (await mq.listJobs('G', { state: 'waiting' })).jobs.find((job) => job.attempt === attempt));
  const first = await waitingAt(2);
  await mq.retryJobs('G');
  const second = await waitingAt(3);
  await mq.advance('20s');
  await mq.restart();
  await waitingAt(3);
  assert.equal(Math.floor(second.dueMs / 1000), Math.floor(first.dueMs / 1000));
  assert.equal((await fate(msgId!, 'G')).state, 'retrying');
  await mq.advance('4h');
  await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
  assert.deepEqual(
    attempts.map((one) => `${one.msgId} ${one.reconsumeTimes}`),
    [0, 1, 2].map((n) => `${msgId} ${n}`),
  );
});

test('a timed message with the id and the second of a dropped job is delivered', async (t) => {
  const world = await start(t, { topics: [topic, 'reminders'] });
  const { mq, send, waiting } = world;
  const dueMs = laterSecond(world);
  await failUntil(world, 'G', dueMs);
  const [msgId] = await send('a');
  await waiting('G', 1);
  await mq.dropJobs('G');
  const client = new RemotingClient();
  t.after(() => client.close());
  const properties = `UNIQ_KEY\u0001${msgId}\u0002TIMER_DELIVER_MS\u0001${dueMs}\u0002`;
  const fields = { a: 'shop', b: 'reminders', c: 'TBW102', d: 4, e: 0, f: 0, g: 1, h: 0, i: properties };
  await client.invoke(mq.broker.address, RequestCode.SEND_MESSAGE_V2, fields, Buffer.from('reminder'), 60_000);
  await mq.advance('4h');
  assert.deepEqual(
    (await mq.messages('reminders')).map((one) => one.text()),
    ['reminder'],
  );
});

test('two groups whose retries share their messages and their second are retried side by side', async (t) => {
  const world = await start(t);
  const { admin, mq, send, waiting } = world;
  const dueMs = laterSecond(world);
  const groups = ['A', 'B'];
  const attempts = await Promise.all(groups.map((group) => failUntil(world, group, dueMs)));
  await send(...Array.from({ length: 50 }, (_, at) => `k${at}`));
  for (const group of groups) await waiting(group, 50);
  const changes = await Promise.all(groups.map((group) => admin.retryJobs(group)));
  await mq.advance('4h');
  for (const group of groups) await mq.waitUntilConsumed(group, { timeoutMs: 30_000 });
  assert.deepEqual(
    changes.map(({ changed, left }, at) => ({ changed, left, attempts: attempts[at]!.length })),
    groups.map(() => ({ changed: 50, left: [], attempts: 100 })),
  );
});

test('a delayed retry is found by its key and retried without the index', async (t) => {
  const { mq, send, waiting, work } = await start(t, { storeConfig: { messageIndexEnable: false } });
  const runs = await work('G', AS_DELAYED_RETRY);
  await send('a bad');
  await waiting('G', 1);
  assert.equal((await mq.retryJobs('G', { key: 'a' })).changed, 1);
  await mq.advance('3h');
  await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
  assert.deepEqual(runs, ['a bad', 'a bad#1']);
});

test('a delayed retry is retried after retention has removed the record of its first round in the timer', async (t) => {
  const { mq, send, waiting, work } = await start(t);
  const runs = await work('G', 168 * HOUR_MS);
  await send('a bad');
  await waiting('G', 1);
  await mq.advance('50h');
  const { queries } = mq.broker.internals.pop.pending;
  const [queue] = queries.queuesWithJobs('G');
  // Like an expired offset, this one does not yield the copy. It is that of the check point of the first pop.
  const [retry] = queries.delayedRetriesIn(queue!);
  const { jobs } = mq.broker.internals.pop.queues.of(queue!.topic, 'G', queue!.queueId);
  jobs.changeRetry(Step.FIND, undefined, { ...retry!, recordId: retry!.recordId, queueOffset: 0 });
  assert.equal((await mq.retryJobs('G', { key: 'a' })).changed, 1);
  await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
  assert.deepEqual(runs, ['a bad', 'a bad#1']);
});

test(`a retry that 0.9.0 has stored is changed if the index has no other message with its id and second`, async (t) => {
  const world = await start(t, ONE_QUEUE);
  const { mq, send, waiting, work } = world;
  await send('a');
  const dueMs = laterSecond(world);
  // An earlier attempt and the retry of another group have the same id, but other seconds.
  await storeAsRelease(world, 'G', mq.now() + 5000);
  await storeAsRelease(world, 'other', dueMs + 1000);
  await storeAsRelease(world, 'G', dueMs, 2);
  await mq.advance('10s');
  await mq.restart();
  await waiting('G', 1);
  const { changed, left } = await mq.retryJobs('G');
  assert.deepEqual({ changed, left }, { changed: 1, left: [] });
  const runs = { G: await work('G', 0), other: await work('other', 0) };
  await mq.advance('4h');
  for (const group of ['G', 'other']) await mq.waitUntilConsumed(group, { timeoutMs: 30_000 });
  assert.deepEqual({ G: runs.G.sort(), other: runs.other }, { G: ['a#1', 'a#2'], other: ['a#1'] });
});

for (const [why, groups, storeConfig, reason] of [
  ['another group shares its id and second', ['G', 'other'], {}, /same id and second/],
  ['there is no index', ['G'], { messageIndexEnable: false }, /without the index/],
] as const) {
  test(`a retry that 0.9.0 has stored stays and is named if ${why}`, async (t) => {
    const world = await start(t, { ...ONE_QUEUE, storeConfig });
    const { mq, send, waiting, work } = world;
    const ids = await send('a');
    const dueMs = laterSecond(world);
    for (const group of groups) await storeAsRelease(world, group, dueMs);
    await mq.restart();
    await waiting('G', 1);
    for (const dryRun of [true, false]) {
      const { changed, left } = await mq.dropJobs('G', { dryRun });
      assert.deepEqual({ dryRun, changed, ids: left[0]?.msgIds }, { dryRun, changed: 0, ids });
      assert.match(left[0]!.reason, reason);
    }
    await mq.advance('4h');
    for (const group of groups) {
      const runs = await work(group, 0);
      await mq.waitUntilConsumed(group, { timeoutMs: 30_000 });
      assert.deepEqual(runs, ['a#1']);
    }
  });
}

// A failure that can't wait in the timer gets a check point, which can't wait longer than timerMaxDelaySec (three days).
for (const [hours, maxBytes] of [
  [2, 32_600],
  [168, 32_480],
] as const) {
  test(`a retry after ${hours} hours comes at its time, however little room its properties leave`, async (t) => {
    const { mq, stopWork, waiting, work } = await start(t);
    const bodies: string[] = [];
    for (let bytes = 32_250; bytes <= maxBytes; bytes += 10) {
      bodies.push(`bad ${bytes}`);
      await mq.publish(topic, { body: bodies.at(-1)!, properties: { p: 'x'.repeat(bytes) } });
    }
    await work('G', hours * HOUR_MS);
    await waiting('G', bodies.length);
    await stopWork();
    await mq.advance((hours - 1) * HOUR_MS);
    assert.equal((await mq.listJobs('G')).waiting, bodies.length);
    await mq.advance('2h');
    const runs = await work('G', 0);
    await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
    assert.deepEqual(
      runs.sort(),
      bodies.map((body) => `${body}#1`),
    );
  });
}

test('a trace by id on a slave finds the waiting retry of a message with a key, and of no other message', async (t) => {
  const cluster = await startCluster({
    replicas: 2,
    topics: [topic],
    config: { controllerHeartBeatTimeoutMills: 60_000 },
  });
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  const handler = (): never => {
    throw new RetryLaterError(AS_DELAYED_RETRY, 'later');
  };
  const worker = new Worker({ namesrvAddr: cluster.namesrvAddress, group: 'G', logger: silentLogger, handler });
  t.after(async () => {
    await Promise.all([worker.close(), client.close()]);
    await cluster.stop();
  });
  await cluster.publish(topic, { body: 'other', keys: 'order-17' });
  const { msgId } = await cluster.publish(topic, { body: 'a', keys: 'order-17' });
  worker.subscribe(topic);
  await worker.start();
  const slave = cluster.members.find((member) => member !== cluster.master())!;
  const statesOf = async (key: string): Promise<string> => {
    const { body } = await client.invoke(slave.address, RequestCode.GANTRY_TRACE_MESSAGE, { key, topic }, null, 30_000);
    const messages: MessageFate[] = JSON.parse(Buffer.from(body).toString()).messages;
    // A broker gives a verdict for each stored record of a message. The last verdict is that of the retry.
    return messages.map(({ groups }) => groups.at(-1)?.state).join();
  };
  await until(async () => (await statesOf('order-17')) === 'retrying,retrying');
  assert.equal(await statesOf(msgId), 'retrying');
});
