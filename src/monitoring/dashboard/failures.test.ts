import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replayDeadLetters, Worker } from '../../client/index.ts';
import { silentLogger } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { storeLetters } from '../../testing/dead-letters.test.support.ts';
import { brokerOf } from '../../testing/whole.test.support.ts';
import { guardedDashboard, PASSWORD, position, world } from './dashboard.test.support.ts';

const name = 'billing';
const REPLAY = { group: name, state: 'dead', action: 'retry', apply: true };
const POLL = { everyMs: 10 };

for (const order of [undefined, 'key'] as const) {
  test(`with the order ${order}, the page and the command together replay each dead letter once`, async (t) => {
    let worker: Worker | undefined;
    t.after(() => worker?.close());
    const { mq, api } = await world(t);
    const options = { namesrvAddr: mq.namesrvAddress, logger: silentLogger, group: name, requestTimeoutMs: 30_000 };
    const errors = ['HTTP 404', 'no order 17', 'HTTP 503', 'no order a-18', 'HTTP 500'];
    const handled: string[] = [];
    let isFixed = false;
    worker = new Worker({
      ...options,
      order,
      maxReconsumeTimes: 0,
      handler(message) {
        if (!isFixed) throw new Error(message.text());
        handled.push(message.text());
      },
    });
    for (const body of errors) await mq.publish('orders', { body, shardingKey: 'k' });
    worker.subscribe('orders');
    await worker.start();
    await until(async () => (await api.get('deadLetters', { name })).total === 5, POLL);
    isFixed = true;
    const { kinds, rows } = await api.get('deadLetters', { name, filter: 'http 503' });
    assert.deepEqual([kinds.length, rows.length], [5, 1]);

    await api.logIn();
    await api.post('resend', rows[0]!.place);
    const chosen = { ...REPLAY, kind: 'Error: no order #' };
    assert.deepEqual(
      [(await api.post('changeJobs', chosen)).changed, (await api.post('changeJobs', chosen)).changed],
      [2, 0],
    );
    assert.equal((await api.get('group', { name })).group.deadLettersWaiting, 2);
    await until(() => handled.length === 3, POLL);
    await mq.waitUntilConsumed(name, { timeoutMs: 60_000 });
    await mq.restart();
    assert.equal(await replayDeadLetters(options), 2);
    await until(() => handled.length >= 5, POLL);
    assert.deepEqual(handled.sort(), errors.sort());
    assert.equal(mq.broker.internals.replayed.size, 0);
  });
}

test('the page finds and replays dead letters behind thousands of others, and drops a single letter', async (t) => {
  const { mq, api } = await world(t);
  position(brokerOf(mq), name, 'orders', 0);
  const errors = [...Array(2100).fill('poison'), ...Array(400).fill('away'), ''];
  await storeLetters(mq.broker.internals, { group: name, topic: 'orders' }, errors);
  const { brokers, kinds, pages, read, rows, total } = await api.get('deadLetters', { name, kind: 'away', page: 8 });
  assert.deepEqual([read, total, pages, rows.length, rows.at(-1)!.preview], [2501, 400, 8, 50, 'letter-2499']);
  const counted = kinds.map(({ count, kind, lastAt }) => `${kind} ${count} ${lastAt > 0}`);
  assert.deepEqual(counted, ['poison 2100 true', 'away 400 true', '– 1 true']);
  assert.equal((await api.get('deadLetters', { name, page: 30 })).rows[0]!.preview, 'letter-1450');
  assert.equal((await api.get('deadLetters', { name, filter: 'LETTER-249' })).total, 11);

  await api.logIn();
  const chosen = { ...REPLAY, brokers, kind: 'away' };
  assert.match(
    (await api.post('changeJobs', chosen)).left[0]!.reason,
    /cannot tell whether the group reads a retry topic/,
  );
  assert.equal((await api.post('changeJobs', { ...chosen, to: 'topic' })).changed, 400);
  assert.equal((await api.post('changeJobs', { ...REPLAY, kind: '–', to: 'topic', apply: false })).changed, 1);
  assert.equal((await mq.messages('orders')).length, 400);
  const [withoutError] = (await api.get('deadLetters', { name, kind: '–' })).rows;
  const drop = { group: name, state: 'dead', msgId: withoutError!.offsetId, action: 'drop', apply: true };
  assert.equal((await api.post('changeJobs', drop)).changed, 1);
  assert.equal((await api.get('deadLetters', { name })).waiting, 2100);
  // A single letter can be sent once more, also after its drop.
  await api.post('resend', { ...withoutError!.place, to: 'topic' });
  assert.equal((await mq.messages('orders')).length, 401);
});

test('a replay says so if the broker refuses one letter, and replays the others', async (t) => {
  const { mq, api } = await world(t);
  position(brokerOf(mq), name, 'orders', 0);
  await storeLetters(mq.broker.internals, { group: name, topic: 'orders' }, ['away']);
  await storeLetters(mq.broker.internals, { group: name, topic: '' }, ['away']);
  await api.logIn();
  const { changed, left } = await api.post('changeJobs', { ...REPLAY, to: 'topic' });
  assert.deepEqual([changed, left.map(({ count }) => count)], [1, [1]]);
  assert.equal((await mq.messages('orders')).length, 1);
});

test('a blocking message is moved to the dead letters, and delayed ones are cancelled', async (t) => {
  const { mq, api } = await world(t, { topics: { orders: { readQueueNums: 1, writeQueueNums: 1 } } });
  await mq.publish('orders', 'poison');
  position(brokerOf(mq), name, 'orders', 0);
  await api.logIn();
  await api.post('move', { group: name, topic: 'orders', queue: 0, offset: 0 });
  assert.equal((await api.get('deadLetters', { name })).rows[0]!.preview, 'poison');

  for (const delay of [{ delaySeconds: 300 }, { delayLevel: 9 }]) {
    await mq.publish('orders', { body: 'never', ...delay });
  }
  const listed = async () => {
    const { delayed, timed } = await api.get('waiting');
    return [...delayed.rows, ...timed.rows];
  };
  await until(async () => (await listed()).length === 2, POLL);
  for (const { place } of await listed()) await api.post('cancel', place);
  await until(async () => (await listed()).length === 0, POLL);
  await mq.advance('6m');
  assert.equal((await mq.messages('orders')).length, 1);
  assert.match(await api.raw({ path: '/runbooks.html' }), /<h2 id="disk-full">/);
});

test('a user who may only look can neither move nor cancel, nor read the dead letters of others', async (t) => {
  const { api } = await guardedDashboard(t);
  await api.logIn(PASSWORD, 'reader');
  const place = { topic: 'orders', queue: 0, offset: 0 };
  await assert.rejects(api.post('move', { ...place, group: name }), /403 .* Update on Group/);
  await assert.rejects(api.post('cancel', place), /403 .* Update on Topic/);
  await assert.rejects(api.get('deadLetters', { name: 'secret-group' }), /403 /);
  await assert.rejects(api.post('changeJobs', { ...REPLAY, group: 'secret-group' }), /403 /);
});
