// A reset moves a group's offsets, and on request drops the retries from before it.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AdminClient } from '../client/index.ts';
import { silentLogger } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { type ReceivedMessage, RetryLaterError, Worker } from '../entry/client.ts';
import { AS_CHECK_POINT, AS_DELAYED_RETRY, start, topic } from './jobs.test.support.ts';

const START = 0;
const END = -1;

function resetAndDrop(admin: AdminClient, to: number): Promise<unknown> {
  return admin.resetOffset('G', topic, to, true, false, true);
}

test('a reset says which retries stay or run twice, and drops them on request', async (t) => {
  const { base, mq, send, started, waiting, work } = await start(t);
  const warnings: string[] = [];
  const admin = await started(
    new AdminClient({ ...base, logger: { ...silentLogger, warn: (text) => void warnings.push(text) } }),
  );
  const handler = (message: ReceivedMessage): never => {
    throw new RetryLaterError(Number(message.text()), 'no');
  };
  const worker = new Worker({ ...base, group: 'G', handler });
  worker.subscribe(topic);
  await started(worker);
  await send(`${AS_CHECK_POINT}`, `${AS_DELAYED_RETRY}`, `${60_000}`);
  await waiting('G', 3);
  await worker.close();
  await mq.advance('2m');
  assert.equal((await admin.listJobs('G')).ready, 1);

  await admin.resetOffset('G', topic, 0);
  assert.match(
    warnings.pop()!,
    /^3 retries stay, and will still run\. The reset delivers the messages of 3 of them again/,
  );
  await admin.resetOffset('G', topic, -1, true, true);
  assert.match(warnings.pop()!, /^3 retries stay, and will still run\. The argument dropsRetries drops them\.$/);
  await admin.resetOffset('G', topic, -1, true, false, true);
  const runs = await work('G', 0);
  await send('new');
  await mq.advance('3h');
  await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
  assert.deepEqual({ runs, warnings }, { runs: ['new'], warnings: [] });
});

test('a reset drops a retry that falls due while it runs', async (t) => {
  const { admin, base, mq, send, started, waiting, work } = await start(t);
  const worker = new Worker({ ...base, group: 'G', handler: () => Promise.reject(new RetryLaterError(60_000, 'no')) });
  worker.subscribe(topic);
  await started(worker);
  await send('a');
  await waiting('G', 1);
  await worker.close();
  const { pending } = mq.broker.internals.pop;
  // The plan and the preview make the first two calls. The drop makes the third, when the offsets have been moved.
  t.mock.method(pending.queries, 'rebuilt').mock.mockImplementationOnce(() => mq.advance('2m'), 2);
  await admin.resetOffset('G', topic, -1, true, false, true);
  const runs = await work('G', 0);
  await send('new');
  await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
  assert.deepEqual(runs, ['new']);
});

for (const order of ['key', 'queue'] as const) {
  test(`a reset that drops retries releases no message that it skips, in order by ${order}`, async (t) => {
    const { admin, mq, send, waiting, work } = await start(t);
    const runs = await work('G', AS_DELAYED_RETRY, { order });
    await send('a bad 1', 'a 2', 'a 3');
    await waiting('G', 1);
    // If the head were dropped first, the Worker would get its successors while the broker syncs.
    const finish = t.mock.method(mq.broker.internals.pop.pending.interventions, 'finish');
    await resetAndDrop(admin, END);
    await send('a 4');
    await mq.advance('3h');
    await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
    assert.deepEqual({ runs, finished: finish.mock.callCount() }, { runs: ['a bad 1', 'a 4'], finished: 0 });
  });

  test(`a reset to the start that drops retries keeps the order by ${order}, and the new failure of the head`, async (t) => {
    const { admin, mq, send, waiting, work } = await start(t);
    const runs = await work('G', AS_DELAYED_RETRY, { order });
    await send('a bad 1', 'a 2', 'a 3');
    await waiting('G', 1);
    const failedAgain = () => until(() => runs.length === 2).then(() => waiting('G', 1));
    const { pending } = mq.broker.internals.pop;
    const rebuilt = t.mock.method(pending.queries, 'rebuilt');
    rebuilt.mock.mockImplementationOnce(async () => void (await failedAgain()), 2);
    await resetAndDrop(admin, START);
    await mq.advance('3h');
    await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
    assert.deepEqual(runs, ['a bad 1', 'a bad 1', 'a bad 1#1', 'a 2', 'a 3']);
  });
}

for (const delayMs of [AS_CHECK_POINT, AS_DELAYED_RETRY]) {
  test(`a reset drops the old retry of a repeated message, but not its new one, if both wait ${delayMs} ms`, async (t) => {
    const { admin, fate, mq, send, waiting, work } = await start(t);
    const runs = await work('G', delayMs);
    const [msgId] = await send('a bad');
    await waiting('G', 1);
    await mq.advance('10m');
    const [old] = (await admin.listJobs('G')).jobs;
    const hasFailedAgain = async () =>
      runs.length === 2 && (await admin.listJobs('G', { state: 'running' })).running === 0;
    const rebuilt = t.mock.method(mq.broker.internals.pop.pending.queries, 'rebuilt');
    rebuilt.mock.mockImplementationOnce(async () => void (await until(hasFailedAgain)), 2);
    await resetAndDrop(admin, START);
    const { jobs } = await admin.listJobs('G');
    assert.deepEqual(
      jobs.map(({ dueMs }) => dueMs > old!.dueMs),
      [true],
    );
    assert.equal((await fate(msgId!, 'G')).state, 'retrying');
    await mq.advance('3h');
    await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
    assert.deepEqual(runs, ['a bad', 'a bad', 'a bad#1']);
  });

  for (const [to, state] of [
    [START, 'passed'],
    [END, 'skipped-by-reset'],
  ] as const) {
    test(`after a reset to ${to} has dropped a retry that waited ${delayMs} ms, a trace says ${state}`, async (t) => {
      const { admin, fate, mq, send, stopWork, waiting, work } = await start(t);
      await work('G', delayMs);
      const [msgId] = await send('a bad');
      await waiting('G', 1);
      await stopWork();
      await mq.advance('1m');
      await resetAndDrop(admin, to);
      await work('G', delayMs, {}, 0);
      await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
      assert.equal((await fate(msgId!, 'G')).state, state);
    });
  }
}

test('a reset does not skip the due retry of a message that has failed again since', async (t) => {
  const { admin, mq, send, stopWork, waiting, work } = await start(t);
  await work('G', 60_000);
  await send('a bad');
  await waiting('G', 1);
  await stopWork();
  const failAgain = async (): Promise<void> => {
    const runs = await work('G', 60_000);
    await until(async () => runs.length > 0 && (await admin.listJobs('G', { state: 'running' })).running === 0);
    await stopWork();
    await mq.advance('2m');
  };
  t.mock.method(mq.broker.internals.pop.pending.queries, 'rebuilt').mock.mockImplementationOnce(failAgain, 2);
  await resetAndDrop(admin, START);
  const runs = await work('G', 60_000);
  await mq.waitUntilConsumed('G', { timeoutMs: 30_000 });
  assert.ok(runs.includes('a bad#1'));
});
