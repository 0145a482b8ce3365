// A purge removes what its preview has found, for every reader, with the retries and delayed messages.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { AdminRequests, applyPurge, ClientInstance, Producer, PushConsumer, planPurge } from '../client/index.ts';
import { HOUR_MS, isLoss } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import type { StartBrokerOptions } from './index.ts';
import { AS_CHECK_POINT, AS_DELAYED_RETRY, start, topic } from './jobs.test.support.ts';

const PATIENT = { timeoutMs: 30_000 };

async function withPurges(t: TestContext, options?: StartBrokerOptions) {
  const rig = await start(t, options);
  const { base, mq } = rig;
  const client = new ClientInstance(base);
  client.acquire();
  t.after(() => client.release());
  const requests = new AdminRequests((...request) => client.invokeBroker(...request));
  const masters = [{ address: mq.address, brokerName: 'a', cluster: '' }];
  const plan = (beforeMs?: number) => planPurge({ requests, masters }, topic, beforeMs);
  return {
    ...rig,
    requests,
    plan,
    purge: async (beforeMs?: number) => (await applyPurge(requests, await plan(beforeMs)))[0]!,
    bodies: async () => (await mq.messages(topic)).map((message) => message.text()).sort(),
    /** Returns a time that separates the messages so far from the next ones. */
    async now(): Promise<number> {
      await mq.advance('1s');
      const ms = mq.now();
      await mq.advance('1s');
      return ms;
    },
    async events() {
      const { body } = await requests.ask(mq.address, 'GANTRY_GET_EVENTS', {});
      return JSON.parse(Buffer.from(body).toString()).events as Array<{ kind: 'change'; text: string }>;
    },
  };
}

test('a purge hides what its preview has found from every reader, also after a power failure', async (t) => {
  const { admin, bodies, events, mq, plan, requests, work } = await withPurges(t, {
    storeConfig: { flushDiskType: 'SYNC_FLUSH' },
  });
  const old = await mq.publish(topic, { body: 'old', keys: 'k' });
  await mq.publish(topic, { body: 'timed', delayMs: HOUR_MS });
  await mq.publish(topic, { body: 'level', delayLevel: 14 });
  const preview = await plan();
  assert.deepEqual([preview.brokers[0]!.delayed, await bodies()], [2, ['old']]);
  await mq.advance('1s');
  await mq.publish(topic, { body: 'between', keys: 'k' });
  await mq.publish(topic, { body: 'timed between', delayMs: HOUR_MS });
  assert.deepEqual(await applyPurge(requests, preview), [{ messages: 1, retriesLeft: 0 }]);
  assert.ok((await events()).some(({ text }) => text.startsWith('An operator has purged 1 message of mails')));
  await mq.restart('power cut');
  await mq.advance('2h');
  assert.deepEqual(await bodies(), ['between', 'timed between']);
  assert.deepEqual(
    (await admin.queryMessage(topic, 'k')).map((one) => one.text()),
    ['between'],
  );
  const offset = Number.parseInt(old.offsetMsgId.slice(-16), 16);
  await assert.rejects(requests.ask(mq.address, 'VIEW_MESSAGE_BY_ID', { offset }), /can not find/);
  assert.deepEqual((await mq.traceMessage(old.msgId, topic)).messages, []);
  const runs = await work('G', 0);
  await mq.waitUntilConsumed('G', PATIENT);
  assert.deepEqual(runs.sort(), ['between', 'timed between']);
});

test('the preview of a topic does not purge its successor', async (t) => {
  const { admin, bodies, mq, plan, requests, send } = await withPurges(t);
  await send('a old');
  const preview = await plan();
  await admin.deleteTopic(topic);
  await admin.createTopic(topic);
  await mq.advance('1s');
  await send('a new');
  await assert.rejects(applyPurge(requests, preview), /the preview no longer fits/);
  assert.deepEqual(await bodies(), ['a new']);
});

for (const [name, delayMs, options] of [
  ['as a check point', AS_CHECK_POINT, {}],
  ['in the timer', AS_DELAYED_RETRY, {}],
  ['in order by key', AS_DELAYED_RETRY, { order: 'key' }],
] as const) {
  test(`a purge up to a time drops only the older job that waits ${name}, and records no loss`, async (t) => {
    const { events, mq, now, purge, send, stopWork, waiting, work } = await withPurges(t);
    await send('a bad old');
    const beforeMs = await now();
    await send('b bad new');
    await work('G', delayMs, options);
    await waiting('G', 2);
    await stopWork();
    await purge(beforeMs);
    assert.equal((await mq.listJobs('G')).waiting, 1);
    await mq.restart();
    await waiting('G', 1);
    await send('a next');
    const runs = await work('G', delayMs, options);
    await mq.advance('3h');
    await mq.waitUntilConsumed('G', PATIENT);
    assert.deepEqual([runs.sort(), (await events()).filter(isLoss)], [['a next', 'b bad new#1'], []]);
  });
}

test('a purge releases the queue that a failing message has blocked', async (t) => {
  const { mq, now, purge, send, waiting, work } = await withPurges(t);
  const runs = await work('G', AS_DELAYED_RETRY, { order: 'queue' });
  await send('a bad 1', 'a 2');
  const beforeMs = await now();
  await send('a 3');
  await waiting('G', 1);
  await purge(beforeMs);
  await mq.waitUntilConsumed('G', PATIENT);
  assert.deepEqual(runs, ['a bad 1', 'a 3']);
});

test('the retry of a message that was born before the time, but has arrived after it, stays', async (t) => {
  const { mq, now, purge, waiting, work } = await withPurges(t);
  await mq.publish(topic, { body: 'bad delayed', delayMs: 60_000 });
  const beforeMs = await now();
  await mq.advance('2m');
  const runs = await work('G', AS_DELAYED_RETRY);
  await waiting('G', 1);
  await purge(beforeMs);
  await mq.advance('3h');
  await until(() => runs.includes('bad delayed#1'));
});

for (const [name, waitMs, order, bytes] of [
  ['waiting', 0, [topic, 'other'], 0],
  ['due', 60_000, [topic, 'other'], 0],
  ['due and later', 60_000, ['other', topic], 0],
  ['due, later and long', 60_000, ['other', topic], 3900],
] as const) {
  test(`a purge drops the ${name} retries of a group that pulls, but not those of its other topic`, async (t) => {
    const { base, mq, purge, started } = await withPurges(t, { topics: [topic, 'other'] });
    const runs: string[] = [];
    const consume = async (): Promise<PushConsumer> => {
      const consumer = new PushConsumer({
        ...base,
        group: 'G',
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        handler(message) {
          runs.push(`${message.text()}#${message.reconsumeTimes}`);
          if (message.reconsumeTimes === 0) throw new Error('no');
        },
      });
      for (const one of [topic, 'other']) consumer.subscribe(one);
      return await started(consumer);
    };
    const first = await consume();
    for (const [count, one] of order.entries()) {
      await mq.publish(one, { body: one, properties: { padding: 'x'.repeat(1 + bytes) } });
      await until(() => runs.length > count);
    }
    await first.close();
    if (waitMs > 0) await mq.advance(waitMs);
    await purge();
    await consume();
    await mq.advance('1m');
    await until(() => runs.includes('other#1'));
    await mq.waitUntilConsumed('G', PATIENT);
    await mq.publish(topic, { body: 'new' });
    await until(() => runs.includes('new#0'));
    await until(async () => {
      await mq.advance('10s');
      return runs.includes('new#1');
    });
    assert.deepEqual(runs, [...order.map((one) => `${one}#0`), 'other#1', 'new#0', 'new#1']);
  });
}

test('a purge moves the groups that are behind it, and no other', async (t) => {
  const { mq, now, purge, send, stopWork, work } = await withPurges(t);
  await work('popping', 0);
  await send('a 1');
  await mq.waitUntilConsumed('popping', PATIENT);
  await stopWork();
  await send('a 2');
  const beforeMs = await now();
  await send('a 3');
  const { offsets, store } = mq.broker.internals;
  const queueId = store.queueIdsOf(topic).find((id) => store.maxOffsetInQueue(topic, id) === 3)!;
  offsets.commit('test', 'behind', topic, queueId, 0);
  offsets.commit('test', 'ahead', topic, queueId, 3);
  offsets.commitPull('looking', topic, queueId, 1);
  await purge(beforeMs);
  await mq.restart('power cut');
  const groups = ['popping', 'behind', 'ahead', 'looking'];
  const moved = groups.map((group) => mq.broker.internals.offsets.query(group, topic, queueId));
  assert.deepEqual(moved, [2, 2, 3, -1]);
});

test('a purge does not repeat the later jobs that a group has finished behind a blocked key', async (t) => {
  const { mq, now, purge, send, stopWork, waiting, work } = await withPurges(t, {
    topics: { [topic]: { readQueueNums: 1, writeQueueNums: 1 } },
  });
  await send('a bad 1', 'a 2');
  const beforeMs = await now();
  await send('b 3');
  const before = await work('G', AS_CHECK_POINT, { order: 'key' });
  await waiting('G', 1);
  await until(() => before.includes('b 3'));
  await stopWork();
  await purge(beforeMs);
  await send('a 4');
  const runs = await work('G', AS_CHECK_POINT, { order: 'key' });
  await mq.waitUntilConsumed('G', PATIENT);
  assert.deepEqual(runs, ['a 4']);
});

for (const messageModel of ['CLUSTERING', 'BROADCASTING'] as const) {
  test(`a consumer that pulls in order lets go of a purged message (${messageModel})`, async (t) => {
    const { base, purge, send, started } = await withPurges(t);
    const runs = new Set<string>();
    const consumer = new PushConsumer({
      ...base,
      group: 'G',
      messageModel,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      orderlyHandler(message) {
        runs.add(message.text());
        if (message.text() === 'a bad') throw new Error('no');
      },
    });
    consumer.subscribe(topic);
    await send('a bad');
    await started(consumer);
    await until(() => runs.has('a bad'));
    await purge();
    await send('a good');
    await until(() => runs.has('a good'));
  });
}

test('a purge frees the deduplication ids of its messages', async (t) => {
  const topics = { [topic]: { attributes: { 'gantry.deduplication': 'true' } } };
  const { base, mq, purge, started } = await withPurges(t, { topics });
  const producer = await started(new Producer({ ...base, group: 'P', sendTimeoutMs: 30_000 }));
  const send = () => producer.send({ topic, body: 'x', deduplicationId: 'a' });
  await send();
  await purge();
  const again = await send();
  await mq.restart();
  assert.deepEqual([again.isDuplicate, (await send()).msgId], [false, again.msgId]);
});
