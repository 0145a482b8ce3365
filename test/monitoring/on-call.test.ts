// What `trace` says of messages that a group has gone past, and the commands that act on single messages.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { PullConsumer, SimpleConsumer } from '../../src/client/index.ts';
import { silentLogger, systemClock } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { type ExtFields, RemotingClient, RequestCode } from '../../src/remoting/index.ts';
import type { StartBrokerOptions, TestBroker } from '../../src/testing/index.ts';
import { FIRST, setUp } from './with-clients.ts';

test('a reset or a seek over messages that no handler has finished is not traced as passed', async (t) => {
  const { admin, fate, own, send, server, started } = await setUp(t);
  for (const key of ['handled', 'fetched']) await send(key);
  const consumer = await started(new PullConsumer({ ...own, ...FIRST, group: 'G', autoCommit: false }));
  const [queue] = await consumer.fetchMessageQueues('T');
  await consumer.assign([queue!]);
  await until(async () => (await consumer.poll(100, 1)).length === 1);
  await consumer.commit();
  await until(() => server.committedOffset('G', 'T') === 1);
  await consumer.close();
  for (const key of ['reset', 'jumped']) await send(key);
  await admin.resetOffset('G', 'T', -1);
  assert.deepEqual(
    [await fate('handled'), await fate('fetched'), await fate('reset')],
    ['passed', 'unknown', 'skipped-by-reset'],
  );
  const next = await started(new PullConsumer({ ...own, group: 'G' }));
  await next.assign([queue!]);
  await send('polled');
  await until(async () => (await next.poll(100)).length === 1);
  await next.close();
  await send('left-out');
  await admin.updateConsumerOffset('G', queue!, 6);
  await until(() => server.committedOffset('G', 'T') === 6);
  assert.deepEqual([await fate('polled'), await fate('left-out')], ['passed', 'skipped-by-reset']);
});

/** Pulls and commits in queue 0 of T as a client of group G does, with nothing fetched ahead. */
function rawClient(t: TestContext, { address }: TestBroker) {
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => client.close());
  const ask = (code: number, fields: ExtFields) =>
    client.invoke(address, code, { consumerGroup: 'G', topic: 'T', queueId: 0, ...fields }, null, 30_000);
  const pull = { sysFlag: 4, commitOffset: 0, suspendTimeoutMillis: 0, subVersion: 0, subscription: '*' };
  return {
    pull: (queueOffset: number, maxMsgNums = 1) => ask(RequestCode.PULL_MESSAGE, { ...pull, queueOffset, maxMsgNums }),
    commit: (commitOffset: number) => ask(RequestCode.UPDATE_CONSUMER_OFFSET, { commitOffset }),
  };
}

type Raw = ReturnType<typeof rawClient>;

async function withFourMessages(t: TestContext, options?: StartBrokerOptions) {
  const all = await setUp(t, options);
  const keys = ['m0', 'm1', 'm2', 'm3'];
  for (const key of keys) await all.send(key);
  await all.admin.createSubscriptionGroup('G');
  const client = rawClient(t, all.server);
  await client.pull(0);
  await client.commit(1);
  return { ...all, client, fates: () => Promise.all(keys.map(all.fate)) };
}

const JUMPS: Record<string, (client: Raw) => Promise<unknown>> = {
  pull: (client) => client.pull(3),
  commit: (client) => client.commit(3).then(() => client.pull(3)),
};

for (const [name, jump] of Object.entries(JUMPS)) {
  for (const when of ['with slave reads', 'first after a restart', 'on a lone broker']) {
    test(`messages that a ${name} jumps over ${when} are not traced as passed, until they are fetched`, async (t) => {
      const config = { slaveReadEnable: when === 'with slave reads' };
      const { client, fates, gantry, server } = await withFourMessages(t, { config });
      if (when === 'first after a restart') await server.restart();
      await jump(client);
      await client.commit(4);
      await until(() => fates().catch(() => undefined));
      const state = when === 'on a lone broker' ? 'skipped-by-reset' : 'unknown';
      assert.deepEqual(await fates(), ['passed', state, state, 'passed']);
      if (when === 'on a lone broker') {
        assert.match(await gantry.run('events --group G'), /jumped .*\n.* past 2 messages .* offsets 1 to 2/);
      }
      await client.pull(2);
      assert.deepEqual(await fates(), ['passed', state, 'passed', 'passed']);
    });
  }
}

test('a seek among fetched messages leaves those before it unknown, and a repeated pull does not', async (t) => {
  const { client, fates } = await withFourMessages(t);
  for (const from of [1, 2, 2]) await client.pull(from, from);
  await client.commit(2);
  await client.pull(3);
  await client.commit(4);
  assert.deepEqual(await fates(), ['passed', 'passed', 'unknown', 'passed']);
});

test('the message at which a listener hangs is still the one that is named after a restart of the broker', async (t) => {
  const { gantry, push, send, server } = await setUp(t);
  await send('first');
  const odd = await send('odd');
  await send('third');
  const handled = new Set<string>();
  let release = (): void => {};
  const hang = new Promise<void>((resolve) => {
    release = resolve;
  });
  await push({
    handler: async (message) => (message.text() === 'odd' ? await hang : void handled.add(message.text())),
  });
  try {
    await until(() => server.committedOffset('G', 'T') === 1);
    await server.restart();
    await until(() => send('later').catch(() => undefined));
    await until(() => handled.has('later') && server.broker.internals.consumers.find('G'));
    await server.advance(61_000);
    assert.ok((await gantry.run('doctor', 1)).includes(`gantry dead-letters move G ${odd.msgId}`));
    assert.match(await gantry.run(`dead-letters move G ${odd.msgId} --yes`), /Done/);
  } finally {
    release();
  }
});

test('what a group has passed under a broker without a history is unknown', async (t) => {
  const { admin, fate, send, server } = await setUp(t);
  for (const key of ['before', 'after']) await send(key);
  await admin.createSubscriptionGroup('G');
  server.broker.internals.offsets.commit('java', 'G', 'T', 0, 1);
  await server.restart();
  const client = rawClient(t, server);
  await client.pull(1);
  await client.commit(2);
  await until(() => fate('after').catch(() => undefined));
  assert.deepEqual([await fate('before'), await fate('after')], ['unknown', 'passed']);
});

test('a filter that comes only with the pulls is traced', async (t) => {
  const { fate, own, send, server, started } = await setUp(t);
  for (const tags of ['refund', 'paid']) await send(tags, { tags });
  const consumer = await started(new PullConsumer({ ...own, ...FIRST, group: 'G' }));
  await consumer.assign(await consumer.fetchMessageQueues('T'), 'paid');
  await until(async () => (await consumer.poll(100)).length === 1);
  await consumer.commit();
  await until(() => server.committedOffset('G', 'T') === 2);
  assert.deepEqual([await fate('refund'), await fate('paid')], ['filtered', 'passed']);
});

/** Returns a consumer of group G that has put the message "odd" among the dead letters. */
async function withDeadLetter(t: TestContext, fifo: boolean, options: StartBrokerOptions = {}) {
  const all = await setUp(t, options);
  const consumer = await all.started(new SimpleConsumer({ ...all.own, ...FIRST, group: 'G', fifo }));
  await consumer.subscribe('T');
  await all.send('odd');
  const receive = async () => {
    for (;;) for (const message of await consumer.receive({ invisibleDurationMs: 60_000 })) return message;
  };
  await consumer.deadLetter(await receive());
  const addReader = async (): Promise<void> => {
    await all.admin.createSubscriptionGroup('other');
    all.server.broker.internals.offsets.commit('test', 'other', 'T', 0, 0);
  };
  return { ...all, addReader, consumer, receive };
}

test('a replay to an ordered group goes to its topic, or to its retry topic if another group would get it too', async (t) => {
  const { addReader, consumer, gantry, receive } = await withDeadLetter(t, true);
  assert.match(await gantry.run('dead-letters replay G'), / {2}T \S+ queue 0 offset 1\n/);
  await consumer.deadLetter(await receive());
  await addReader();
  assert.match(await gantry.run('dead-letters replay G'), / {2}%RETRY%G_T \S+ queue 0 offset 0\n/);
  await consumer.deadLetter(await receive());
  assert.equal((await gantry.json('dead-letters'))[0].waiting, 1);
  assert.match(await gantry.run('dead-letters replay G --to misspelt', 1), /there is no topic misspelt/);
  await gantry.run('dead-letters replay G --to T');
  assert.equal((await receive()).text(), 'odd');
  const [{ messages, waiting }] = await gantry.json('dead-letters');
  assert.deepEqual([messages, waiting], [3, 0]);
});

for (const enableRetryTopicV2 of [false, true]) {
  test(`replays reach a group that pops and has had no retries, and no other (V2: ${enableRetryTopicV2})`, async (t) => {
    const all = await withDeadLetter(t, false, { config: { enableRetryTopicV2 } });
    const { consumer, gantry, receive, server } = all;
    await all.addReader();
    await gantry.run('dead-letters replay G');
    await consumer.deadLetter(await receive());
    await gantry.run('dead-letters replay G');
    const again = await receive();
    assert.deepEqual([again.topic, again.text(), again.reconsumeTimes], ['T', 'odd', 0]);
    await consumer.ack(again);
    await until(async () => (await all.fate('odd')) === 'passed', { limitMs: 5000 });
    assert.match((await all.trace('odd')).groups[0]!.text, /consumed after having been a dead letter/);
    assert.equal((await server.messages('T')).length, 1);
    assert.doesNotMatch(await gantry.run('groups'), /G_T/);
  });
}

test('a cancelled message is not delivered, also after a restart', async (t) => {
  const { gantry, send, server, trace } = await setUp(t);
  const timed = await send('timed', { deliverAt: Date.now() + 3_600_000 });
  const delayed = await send('delayed', { delayLevel: 17 });
  const plain = await send('plain');
  await send('kept', { delayLevel: 17 });
  assert.match(await gantry.run(`cancel T ${timed.msgId}`), /Nothing was changed/);
  assert.equal((await trace('timed')).state, 'scheduled');
  assert.match(await gantry.run(`cancel T ${plain.msgId} --yes`, 1), /in its topic already/);
  for (const { msgId } of [timed, delayed]) assert.match(await gantry.run(`cancel T ${msgId} --yes`), /Done/);
  await server.restart();
  await server.advance(2 * 3_600_000);
  await until(async () => (await server.messages('T')).length > 1);
  assert.deepEqual(
    (await server.messages('T')).map((message) => message.text()),
    ['plain', 'kept'],
  );
  await until(async () => (await trace('delayed').catch(() => undefined))?.state === 'recalled');
  assert.equal((await trace('timed')).state, 'recalled');
  assert.equal((await gantry.json('events --kind cancelled')).length, 2);
});

test('of several messages with one id, cancel takes only the one that is named, or refuses', async (t) => {
  const { gantry, server } = await setUp(t);
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => client.close());
  const nowMs = Date.now();
  const header = {
    producerGroup: 'P',
    topic: 'T',
    defaultTopic: 'TBW102',
    defaultTopicQueueNums: 1,
    queueId: 0,
    sysFlag: 0,
    bornTimestamp: nowMs,
    flag: 0,
  };
  const ids: unknown[] = [];
  for (const [body, minutes] of Object.entries({ a: 10, b: 20, c: 20 })) {
    const properties = `UNIQ_KEY\u0001SAME\u0002TIMER_DELIVER_MS\u0001${nowMs + minutes * 60_000}`;
    ids.push(
      (
        await client.invoke(
          server.address,
          RequestCode.SEND_MESSAGE,
          { ...header, properties },
          Buffer.from(body),
          30_000,
        )
      ).ext['msgId'],
    );
  }
  assert.match(await gantry.run('cancel T SAME --yes', 1), new RegExp(`3 different messages .*${ids.join('.*')}`));
  assert.match(await gantry.run(`cancel T ${ids[1]} --yes`, 1), new RegExp(`could also cancel .*${ids[2]}`));
  assert.match(await gantry.run(`cancel T ${ids[0]} --yes`), /Done/);
  await server.advance(1_800_000);
  await until(async () => (await server.messages('T')).length > 1);
  assert.deepEqual((await server.messages('T')).map((message) => message.text()).sort(), ['b', 'c']);
});

test('a message in the middle of a batch is moved only together with the earlier ones, which are named', async (t) => {
  const { client, fates, gantry, server } = await withFourMessages(t);
  await client.pull(1, 3);
  const [, earlier, bad] = (await server.messages('T')).map(({ msgId }) => msgId);
  assert.match(await gantry.run(`dead-letters move G ${bad} --yes`, 1), new RegExp(`--with-earlier .*${earlier}`));
  assert.match(await gantry.run(`dead-letters move G ${bad} --with-earlier --yes`), new RegExp(`message ${earlier}`));
  assert.deepEqual(await fates(), ['passed', 'dead-letter', 'dead-letter', 'waiting']);
});

test("an operator sets the time of a group's handlers, and ends its subscription", async (t) => {
  const { gantry } = await withFourMessages(t);
  await gantry.run('groups set G --handler-minutes 10');
  assert.equal((await gantry.json('groups show G')).handlerMs, 600_000);
  await gantry.run('groups unsubscribe G misspelt', 1);
  assert.match(await gantry.run('groups unsubscribe G T'), /leaves 3 messages unread/);
  assert.match(await gantry.run('events --group G'), /is unsubscribed from T/);
});
