// One question tells what has happened to a message, and what each group has done with it. No client has tracing on.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import {
  AdminClient,
  deadLetterCopy,
  type LocalTransactionState,
  MessageSelector,
  Producer,
  PushConsumer,
  type PushConsumerOptions,
  replayDeadLetters,
  SimpleConsumer,
  TransactionProducer,
} from '../client/index.ts';
import { silentLogger } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { MemoryFileSystem } from '../io/index.ts';
import type { GroupFate } from '../protocol/index.ts';
import { GROUP, TestCaller } from '../proxy/caller.test.support.ts';
import { ClientType } from '../proxy/protocol/codes.ts';
import type { Message } from '../proxy/protocol/types.ts';
import { RequestCode, ResponseCode } from '../remoting/index.ts';
import { type StartBrokerOptions, startBroker, startCluster } from './index.ts';
import type { TestHelpers } from './test-helpers.ts';
import { brokerOf } from './whole.test.support.ts';

const HOUR_MS = 3_600_000;
const LONG_MS = 60_000;
const TOPICS = { T: { readQueueNums: 1, writeQueueNums: 1 } };
const FIRST = { consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const;
const fail = (): never => {
  throw new Error('no');
};

async function clientsOf<Server extends TestHelpers & { stop(): Promise<void> }>(t: TestContext, server: Server) {
  const base = { namesrvAddr: server.namesrvAddress, logger: silentLogger };
  const open: Array<{ close(): Promise<void> }> = [];
  const started = async <C extends { start(): Promise<void>; close(): Promise<void> }>(client: C): Promise<C> => {
    open.push(client);
    await client.start();
    return client;
  };
  t.after(async () => {
    await Promise.all(open.map((client) => client.close()));
    await server.stop();
  });
  const admin = await started(new AdminClient({ ...base, requestTimeoutMs: LONG_MS }));
  const fate = async (key: string) => (await admin.traceMessage(key, 'T')).messages[0]!;
  const of = async (key: string, name: string) => (await fate(key)).groups.find(({ group }) => group === name);
  return {
    server,
    base,
    admin,
    started,
    fate,
    of,
    send: (key: string, more: object = {}) => server.publish('T', { body: key, keys: [key], ...more }),
    /** Waits for a state, since clients commit and send back on their own. */
    async reaches(key: string, group: string, state: GroupFate['state'], retry = 0): Promise<GroupFate> {
      let last: GroupFate | undefined;
      await until(async () => {
        last = await of(key, group);
        return last?.state === state && last.retry === retry;
      }).catch(() => assert.fail(`${key} is not ${state} for ${group}, but ${JSON.stringify(last)}`));
      return last!;
    },
    member(group: string, filter: string | MessageSelector, more: Partial<PushConsumerOptions> = {}) {
      const quick = { persistConsumerOffsetIntervalMs: 20, closeTimeoutMs: 100, fs: new MemoryFileSystem() };
      const consumer = new PushConsumer({ ...base, ...FIRST, ...quick, group, handler: () => {}, ...more });
      consumer.subscribe('T', filter);
      return started(consumer);
    },
    async popper(group: string, fifo = false) {
      const consumer = await started(new SimpleConsumer({ ...base, ...FIRST, group, fifo, instanceName: group }));
      await consumer.subscribe('T');
      return consumer;
    },
  };
}

async function start(t: TestContext, options: StartBrokerOptions = {}) {
  return clientsOf(t, await startBroker({ topics: TOPICS, ...options }));
}

test('a message that waits is due, recalled or visible, by its key and by both of its ids', async (t) => {
  const { admin, base, fate, send, server, started } = await start(t, { config: { recallMessageEnable: true } });
  const deliverAt = server.now() + HOUR_MS;
  const timed = await send('timed', { deliverAt });
  await send('delayed', { delayLevel: 18 });
  await server.publish('other', { body: 'x', keys: ['timed'], deliverAt });
  const { recallHandle } = await send('recalled', { deliverAt });
  await (await started(new Producer({ ...base, group: 'P' }))).recall('T', recallHandle!);

  const byKey = await admin.traceMessage('timed', 'T');
  assert.deepEqual(
    byKey.messages.map(({ msgId, state, atMs }) => [msgId, state, atMs]),
    [[timed.msgId, 'scheduled', deliverAt]],
  );
  for (const id of [timed.msgId, timed.offsetMsgId]) assert.deepEqual(await admin.traceMessage(id), byKey);
  assert.equal((await admin.traceMessage('timed')).messages.length, 2);
  const delayed = await fate('delayed');
  assert.deepEqual([delayed.state, delayed.atMs], ['scheduled', delayed.events[0]!.atMs + 2 * HOUR_MS]);

  await server.advance('3h');
  for (const key of ['timed', 'delayed']) {
    const { events, state } = await fate(key);
    assert.deepEqual([state, ...events.map(({ kind }) => kind)], ['visible', 'scheduled', 'visible']);
  }
  assert.equal((await fate('recalled')).state, 'recalled');
  assert.equal((await admin.traceMessage(timed.offsetMsgId)).messages[0]!.state, 'visible');
  assert.deepEqual(await server.traceMessage('timed', 'T'), await admin.traceMessage('timed', 'T'));
  assert.deepEqual(await admin.traceMessage('nothing', 'T'), { messages: [], notes: [] });
});

test('a transaction is open with its checks, rolled back, committed or parked, also after a restart', async (t) => {
  const { base, fate, server, started } = await start(t, { config: { transactionCheckMax: 3 } });
  const check = async (): Promise<LocalTransactionState> => 'UNKNOW';
  const producer = await started(new TransactionProducer({ ...base, group: 'P', topics: ['T'], check }));
  const outcomes = { open: 'UNKNOW', back: 'ROLLBACK_MESSAGE', done: 'COMMIT_MESSAGE' } as const;
  for (const [key, outcome] of Object.entries(outcomes)) {
    await producer.sendInTransaction({ topic: 'T', body: key, keys: [key] }, async () => outcome);
  }
  const states = async () => (await Promise.all(Object.keys(outcomes).map(fate))).map(({ state }) => state).join();
  await until(async () => (await states()) === 'transaction-open,rolled-back,visible');
  await server.advance('10s');
  assert.equal((await fate('open')).text, 'transaction open, 1 check');
  await server.advance('5m');
  assert.equal(await states(), 'transaction-parked,rolled-back,visible');
  await server.restart();
  assert.equal(await states(), 'transaction-parked,rolled-back,visible');
});

test('a pulled message is in flight, retried, given up and replayed', async (t) => {
  const { base, fate, member, reaches, send, server } = await start(t);
  await send('first');
  await send('k');
  const stuck = await member('stuck', '*', { instanceName: 'slow', handler: () => new Promise(() => {}) });
  assert.match((await reaches('k', 'stuck', 'in-flight')).client!, /@slow/);
  await stuck.close();
  assert.match((await reaches('k', 'stuck', 'waiting')).text, /^1 message ahead\. No member .* is connected/);

  let isBroken = true;
  await member('G', '*', { maxReconsumeTimes: 1, handler: () => isBroken && fail() });
  const { atMs } = await reaches('k', 'G', 'retrying', 1);
  assert.equal(atMs, (await fate('k')).events[1]!.atMs + 10_000);
  await server.advance('11s');
  assert.equal((await reaches('k', 'G', 'dead-letter', 1)).replay, 'gantry dead-letters replay G');
  isBroken = false;
  await replayDeadLetters({ ...base, group: 'G' });
  await reaches('k', 'G', 'passed');
  const { events, groups } = await fate('k');
  assert.deepEqual(
    events.map(({ kind }) => kind),
    ['visible', 'failed', 'retry', 'dead-letter', 'retry'],
  );
  assert.deepEqual(
    groups.map(({ group }) => group),
    ['G', 'stuck'],
  );
});

for (const enablePopBufferMerge of [false, true]) {
  test(`a popped message is in flight until it is acknowledged (buffer: ${enablePopBufferMerge})`, async (t) => {
    const { of, popper, reaches, send, server } = await start(t, { config: { enablePopBufferMerge } });
    for (const key of ['done', 'held', 'longer']) await send(key);
    const consumer = await popper('G');
    const poppedAt = server.now();
    const [done, , longer] = await consumer.receive(3, HOUR_MS);
    const { atMs, client, state } = (await of('held', 'G'))!;
    assert.deepEqual([state, /@G/.test(client!), atMs! >= poppedAt + HOUR_MS], ['in-flight', true, true]);
    await consumer.ack(done!);
    await consumer.changeInvisibleDuration(longer!, 5 * HOUR_MS);
    await server.advance('1m');
    await server.restart();
    const states = async () =>
      (await Promise.all(['done', 'held', 'longer'].map((key) => of(key, 'G')))).map(
        (one) => `${one?.state} ${one?.retry}`,
      );
    assert.deepEqual(await states(), ['passed 0', 'in-flight 0', 'in-flight 0']);
    await server.advance('2h');
    assert.deepEqual(await states(), ['passed 0', 'waiting 1', 'in-flight 0']);
    const [again] = await until(async () => consumer.receive(3, HOUR_MS).then((got) => got.length > 0 && got));
    await reaches('held', 'G', 'in-flight', 1);
    await consumer.ack(again!);
    await reaches('held', 'G', 'passed', 1);
  });
}

test("a batch of acknowledgements from the buffer does not end the pop of its queue's first message", async (t) => {
  const { of, popper, send, server } = await start(t, {
    config: { enablePopBufferMerge: true, enablePopBatchAck: true },
  });
  for (const key of ['held', 'done']) await send(key);
  const consumer = await popper('G');
  const [, done] = await consumer.receive(2, HOUR_MS);
  await consumer.ack(done!);
  await server.advance('1m');
  await server.restart();
  assert.deepEqual([(await of('held', 'G'))?.state, (await of('done', 'G'))?.state], ['in-flight', 'passed']);
});

test('a gRPC client is named while it holds a message, and its failures and its filter are seen', async (t) => {
  const { of, reaches, send, server } = await start(t);
  const client = new TestCaller(t, Number(server.grpcAddress.split(':')[1]), 'checkout-7');
  const subscriptions = [{ topic: { name: 'T' }, expression: { type: 1, expression: 'paid' } }];
  await client.tell({ clientType: ClientType.PUSH_CONSUMER, subscription: { group: { name: GROUP }, subscriptions } });
  await until(() => server.broker.internals.consumers.subscription(GROUP, 'T'));
  await send('other', { tags: 'refund' });
  for (const key of ['done', 'failed', 'dead']) await send(key, { tags: 'paid' });
  const [done, failed, dead] = (await client.receive('T', { expression: 'paid', autoRenew: true })).messages;
  assert.match((await of('done', GROUP))!.text, /^in flight at client checkout-7 until /);
  await client.ack(done!);
  const about = ({ systemProperties, topic }: Message) => ({ ...systemProperties, topic, group: { name: GROUP } });
  await client.ask('ChangeInvisibleDuration', { ...about(failed!), invisibleDuration: { seconds: 600 } });
  await client.ask('ForwardMessageToDeadLetterQueue', about(dead!));
  await reaches('done', GROUP, 'passed');
  await reaches('failed', GROUP, 'retrying', 1);
  await reaches('dead', GROUP, 'dead-letter');
  await reaches('other', GROUP, 'filtered');
});

test('a message that is popped in order is in flight, and holds up the next one', async (t) => {
  const { of, popper, send } = await start(t, { groups: { G: { consumeMessageOrderly: true } } });
  for (const key of ['a', 'b']) await send(key);
  const consumer = await popper('G', true);
  const [message] = await consumer.receive(1, HOUR_MS);
  assert.match((await of('a', 'G'))!.text, /^in flight at client \S+@G\S* until /);
  assert.equal((await of('b', 'G'))!.text, '1 message ahead');
  await consumer.ack(message!);
  assert.equal((await of('a', 'G'))!.state, 'passed');
});

test('a message is judged by the filter that the group had when it passed the message', async (t) => {
  const { member, of, reaches, send, server } = await start(t, { config: { enablePropertyFilter: true } });
  const old = await member('G', 'paid');
  await send('early refund', { keys: ['r1'], tags: 'refund' });
  await send('p1', { tags: 'paid' });
  await reaches('p1', 'G', 'passed');
  await old.close();
  const next = await member('G', MessageSelector.bySql("TAGS = 'refund'"));
  await send('p2', { tags: 'paid' });
  await send('r2', { tags: 'refund' });
  await reaches('r2', 'G', 'passed');
  await next.close();
  await server.restart();
  const fates = await Promise.all(['r1', 'p1', 'p2', 'r2'].map((key) => of(key, 'G')));
  assert.deepEqual(
    fates.map((one) => one!.filter ?? one!.state),
    ['paid', 'passed', "TAGS = 'refund'", 'passed'],
  );
});

test('what only some members want is not called passed once it no longer waits for them', async (t) => {
  const { member, reaches, send } = await start(t, { config: { gantrySubscriptionGracePeriodMs: 0 } });
  await member('G', 'a || both', { instanceName: 'one' });
  await member('G', 'b || both', { instanceName: 'two' });
  for (const tags of ['a', 'neither', 'both']) await send(tags, { tags });
  await reaches('both', 'G', 'passed');
  await reaches('neither', 'G', 'filtered');
  assert.match((await reaches('a', 'G', 'unknown')).reason!, /Only some members/);
});

test('a reset and a late start are told from consumption, and a reset back undoes them', async (t) => {
  const { admin, member, of, reaches, send, server } = await start(t, { config: { gantryYoungQueueFromZero: false } });
  await send('before');
  await server.advance('1s');
  const consumer = await member('G', '*', { consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET' });
  await reaches('before', 'G', 'before-start');
  await send('read');
  await reaches('read', 'G', 'passed');
  await consumer.close();
  await send('skipped');
  const resetAt = server.now();
  await admin.resetOffset('G', 'T', -1);
  await server.restart('kill');
  const states = async () =>
    (await Promise.all(['before', 'read', 'skipped'].map((key) => of(key, 'G')))).map((one) => one!.state);
  assert.deepEqual(await states(), ['before-start', 'passed', 'skipped-by-reset']);
  assert.ok((await of('skipped', 'G'))!.atMs! >= resetAt);
  await admin.resetOffset('G', 'T', 0);
  assert.deepEqual(await states(), ['waiting', 'waiting', 'waiting']);
  await member('G', '*');
  await reaches('skipped', 'G', 'passed');
  assert.deepEqual(await states(), ['passed', 'passed', 'passed']);
  await admin.deleteSubscriptionGroup('G');
  assert.equal(server.broker.internals.offsets.history.entry('T@G'), undefined);
});

test('it says what it does not know: broadcasting and expired messages', async (t) => {
  const topics = { T: { ...TOPICS.T, attributes: { 'gantry.keep': '1h' } } };
  const { admin, fate, member, reaches, send, server } = await start(t, { topics });
  await send('k');
  await send('timed', { delaySeconds: 60 });
  await member('all', '*', { messageModel: 'BROADCASTING', localOffsetStoreDir: '/own' });
  assert.match((await reaches('k', 'all', 'unknown')).reason!, /broadcasting/);
  await server.advance('3h');
  await until(async () => (await fate('k')) === undefined);
  assert.match((await admin.traceMessage('k', 'T')).notes[0]!.text, /may have expired/);
  assert.equal((await fate('timed')).state, 'expired');
});

test('a broker that lacks the request tells only of offsets, and a failed read is no success', async (t) => {
  const { admin, fate, member, of, reaches, send, server } = await start(t);
  await send('read');
  const consumer = await member('G', '*');
  await reaches('read', 'G', 'passed');
  await consumer.close();
  await send('unread');
  const { store } = server.broker.internals;
  const query = store.queryMessage.bind(store);
  t.mock.method(store, 'queryMessage', (...args: Parameters<typeof query>) =>
    args[0] === 'T' ? query(...args) : Promise.reject(new Error('the bucket is away')),
  );
  assert.equal((await of('read', 'G'))!.state, 'unknown');
  assert.match((await admin.traceMessage('read', 'T')).notes[0]!.text, /the bucket is away/);

  brokerOf(server).server.setGate((request, handle) =>
    request.code === RequestCode.GANTRY_TRACE_MESSAGE
      ? request.respond(ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
      : handle(request),
  );
  assert.deepEqual([(await fate('read')).state, (await of('read', 'G'))!.state], ['visible', 'unknown']);
  assert.equal((await of('unread', 'G'))!.text, '0 messages ahead');
  assert.match((await admin.traceMessage('read')).notes[0]!.text, /RocketMQ.*Name the topic/);
});

test('copies on several brokers make one answer, which outlasts a failover and names a broker that is gone', async (t) => {
  const patient = { slaveTimeout: LONG_MS, haMaxTimeSlaveNotCatchup: LONG_MS };
  const cluster = await startCluster({
    brokers: 2,
    replicas: 2,
    topics: TOPICS,
    storeConfig: patient,
    config: { controllerHeartBeatTimeoutMills: LONG_MS },
  });
  const { admin, base, fate, member, popper, reaches, started } = await clientsOf(t, cluster);
  const producer = await started(new Producer({ ...base, group: 'P', sendTimeoutMs: LONG_MS }));
  const queue = (brokerName: string) => ({ queue: { topic: 'T', brokerName, queueId: 0 } });
  await producer.send({ topic: 'T', body: 'x', keys: ['k'], tags: 'a' }, queue('broker-a'));
  await producer.send({ topic: 'T', body: 'x', keys: ['next'], tags: 'b' }, queue('broker-a'));
  const members = [await member('picky', 'b'), await member('G', 'a', { maxReconsumeTimes: 0, handler: fail })];
  const holder = await popper('holder');
  await until(
    async () => (await holder.receive({ maxMessages: 1, invisibleDurationMs: HOUR_MS, awaitDurationMs: 0 })).length > 0,
  );
  await reaches('next', 'picky', 'passed');
  await reaches('k', 'G', 'dead-letter');
  await Promise.all(members.map((one) => one.close()));
  await admin.resetOffset('picky', 'T', -1);
  const slave = cluster.members.find((one) => one.brokerName === 'broker-a' && one !== cluster.master())!;
  await until(() => ['G', 'holder'].every((group) => slave.broker.internals.offsets.query(group, 'T', 0) > 0));
  await cluster.failover();
  assert.deepEqual(
    (await fate('k')).groups.map(({ state }) => state),
    ['dead-letter', 'in-flight', 'filtered'],
  );

  const [letter] = await admin.queryMessage('%DLQ%G', 'k');
  // A client may send a retry to any broker that has the retry topic.
  const { properties, body } = deadLetterCopy(letter!, '%RETRY%G');
  const fields = { a: 'P', b: '%RETRY%G', c: 'TBW102', d: 1, e: 0, f: 0, g: 1, h: 0, i: properties };
  await admin.instance.invokeBroker(cluster.master('broker-b').address, RequestCode.SEND_MESSAGE_V2, fields, body);
  await reaches('k', 'G', 'waiting');
  assert.deepEqual((await fate('k')).events.at(-1)?.brokerName, 'broker-b');

  for (const one of cluster.members.filter(({ brokerName }) => brokerName === 'broker-b')) await cluster.kill(one);
  assert.deepEqual(
    (await admin.traceMessage('k', 'T')).notes.map(({ brokerName }) => brokerName),
    ['broker-b'],
  );
});
