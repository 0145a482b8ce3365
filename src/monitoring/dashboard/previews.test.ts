// An action does what its preview has shown, whatever happens in between.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { AdminRequests, applyReset, changeJobs, holdReset, planReset, previewJobs } from '../../client/index.ts';
import { HOUR_MS, silentLogger, systemClock } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { RetryLaterError, Worker } from '../../entry/client.ts';
import { EXPECTED_FIELD } from '../../protocol/index.ts';
import { isOutdated, RemotingClient } from '../../remoting/index.ts';
import { storeLetters } from '../../testing/dead-letters.test.support.ts';
import { brokerOf } from '../../testing/whole.test.support.ts';
import { position, world } from './dashboard.test.support.ts';

const topic = 'orders';
const group = 'billing';
const POLL = { everyMs: 10 };

/** Both queues have ten messages. `isOld` makes the broker look like one that does not know the field. */
async function backlog(t: TestContext, isOld = false) {
  const { api, mq } = await world(t);
  await api.logIn();
  const send = async (): Promise<void> => {
    for (let i = 0; i < 20; i++) await api.post('send', { topic, body: `${i}`, queue: i % 2 });
    await mq.advance('1s');
  };
  await send();
  position(brokerOf(mq), group, topic, 0);
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => client.close());
  const requests = new AdminRequests(async (address, code, ext, ...rest) => {
    if (!isOld) return client.invoke(address, code, ext, ...rest);
    const answer = await client.invoke(address, code, { ...ext, [EXPECTED_FIELD]: undefined }, ...rest);
    const { [EXPECTED_FIELD]: _, ...known } = answer.ext;
    return { ...answer, ext: known };
  });
  const stand = (...offsets: number[]): void => {
    for (const [queue, offset] of offsets.entries())
      mq.broker.internals.offsets.commit('test', group, topic, queue, offset);
  };
  const offsets = () => [0, 1].map((queue) => mq.committedOffset(group, topic, queue));
  return { api, mq, offsets, requests, send, stand };
}

test('the broker itself refuses a skip that the group has passed, and a repeat that would now skip', async (t) => {
  const { mq, offsets, requests, stand } = await backlog(t);
  for (const [before, target, after] of [
    [2, 3, 6],
    [2, 3, 3],
    [8, 5, 1],
    [4, 6, 2],
  ] as const) {
    stand(before, 0);
    const plan = holdReset(await planReset(requests, [mq.address], { group, topic, queue: 0, offset: target }));
    stand(after, 0);
    await assert.rejects(applyReset(requests, plan), isOutdated);
    assert.deepEqual(offsets(), [after, 0]);
  }
  assert.deepEqual(
    mq.broker.internals.history.all().filter(({ kind }) => kind === 'reset'),
    [],
  );
});

for (const isOld of [false, true]) {
  test(`a busy group can be reset, and repeats nothing unasked, on a broker that ${isOld ? 'ignores' : 'obeys'} the preview`, async (t) => {
    const { mq, offsets, requests, send, stand } = await backlog(t, isOld);
    const spec = { group, topic, to: mq.now() };
    const plan = () => planReset(requests, [mq.address], spec);
    stand(2, 10);
    const { expected } = holdReset(await plan());
    await mq.advance('1s');
    await send();
    stand(4, 17);
    // A broker that obeys needs no fresh plan.
    const held = isOld ? holdReset(await plan(), expected) : { ...(await plan()), expected: expected! };
    await applyReset(requests, held);
    assert.deepEqual(offsets(), [10, 17]);
  });
}

test('a reset that drops retries delivers the later messages again, whose retries it may drop', async (t) => {
  const { api, mq, offsets, send, stand } = await backlog(t);
  stand(2, 10);
  const { expected, time } = await api.post('reset', { group, topic });
  await mq.advance('1s');
  await send();
  stand(4, 17);
  await api.post('reset', { group, topic, time, expected, dropRetries: true, apply: true });
  assert.deepEqual(offsets(), [10, 10]);
});

test('the API answers an outdated reset with 412, and rewinds a group that has gone on', async (t) => {
  const { api, offsets, stand } = await backlog(t);
  stand(2, 5);
  const skip = { group, topic, queue: 0, offset: 3 };
  const [ofSkip, ofRewind] = [await api.post('reset', skip), await api.post('reset', { group, topic, time: 0 })];
  stand(6, 9);
  const outdated = { ...skip, expected: ofSkip.expected, apply: true };
  await assert.rejects(api.post('reset', outdated), /412 The group has moved from offset 2 to 6 in queue 0/);
  assert.equal(((await api.follow('reset', outdated)).answer as { status?: number }).status, 412);
  await assert.rejects(api.post('reset', { ...outdated, expected: { a: { moves: [[1]] } } }), /400 expected must/);
  await assert.rejects(api.post('reset', { ...outdated, expected: {} }), /412 The preview has not shown the master/);
  assert.deepEqual(offsets(), [6, 9]);
  const { repeated } = await api.post('reset', { group, topic, time: 0, expected: ofRewind.expected, apply: true });
  assert.deepEqual([repeated, offsets()], [15, [0, 0]]);
});

for (const [kind, order, delayMs] of [
  ['check points', undefined, HOUR_MS / 2],
  ['delayed retries', undefined, 2 * HOUR_MS],
  ['blocked keys', 'key', HOUR_MS / 2],
] as const) {
  test(`an action on ${kind} leaves the jobs that fail after its preview`, async (t) => {
    let worker: Worker | undefined;
    t.after(() => worker?.close());
    const { api, mq } = await world(t);
    await api.logIn();
    const handler = () => Promise.reject(new RetryLaterError(delayMs, 'down'));
    worker = new Worker({ namesrvAddr: mq.namesrvAddress, group, order, logger: silentLogger, handler });
    worker.subscribe(topic);
    await worker.start();
    const waiting = async () => (await mq.listJobs(group, { state: 'waiting' })).jobs.map(({ key }) => key).sort();
    const fail = async (...keys: string[]): Promise<void> => {
      for (const shardingKey of keys) await mq.publish(topic, { body: 'x', shardingKey });
      await until(
        async () => (await waiting().catch(() => [''])).filter((key) => keys.includes(key!)).length === keys.length,
        POLL,
      );
    };
    await fail('old-1', 'old-2');
    const { changed, expected } = await api.post('changeJobs', { group, action: 'drop' });
    await mq.advance('2s');
    await fail('new-1', 'new-2', 'new-3', 'new-4');
    const done = await api.post('changeJobs', { group, action: 'drop', expected, apply: true });
    assert.deepEqual([changed, done.changed, await waiting()], [2, 2, ['new-1', 'new-2', 'new-3', 'new-4']]);
  });
}

for (const isOld of [false, true]) {
  test(`letters that come after a preview are ${isOld ? 'a reason to refuse it, if the broker ignores it' : 'left'}`, async (t) => {
    const { mq, requests } = await backlog(t, isOld);
    const store = (errors: string[]) => storeLetters(mq.broker.internals, { group, topic }, errors);
    const scope = { requests, masters: [mq.address], group };
    await store(['old', 'old']);
    const { expected } = await previewJobs(scope, 'drop', { state: 'dead' });
    await store(['new']);
    const check = previewJobs(scope, 'drop', { state: 'dead', expected });
    await (isOld ? assert.rejects(check, isOutdated) : check);
    // Even without that check, no more are changed than were shown.
    assert.equal((await changeJobs(scope, 'drop', { state: 'dead', expected })).changed, 2);
    assert.deepEqual((await mq.listDeadJobs(group)).errors, [{ error: 'new', count: 1 }]);
  });
}

test('a message that no longer waits or blocks is refused in a sentence', async (t) => {
  const { api, mq, stand } = await backlog(t);
  await api.post('send', { topic, body: 'soon', delay: 600 });
  const { place } = (await api.get('waiting')).timed.rows[0]!;
  await mq.advance('11m');
  await assert.rejects(api.post('cancel', place), /412 It is too late to cancel, because/);
  stand(5);
  await assert.rejects(api.post('move', { group, topic, queue: 0, offset: 2 }), /412 The message blocks no queue/);
});
