import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeMessages } from '../../../message/index.ts';
import { buildSubscription } from '../../../protocol/filter/index.ts';
import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { type Answer, FakeChannel, messageWith } from '../../broker-fixture.test.support.ts';
import { numbered } from '../../broker-rig.test.support.ts';
import { type Fields, PopBroker } from '../../consume/pop/pop-broker.test.support.ts';
import { StrandedRetries } from '../../consume/retries/stranded-retries.ts';
import { brokerSnapshot, diagnose, groupSnapshots } from '../../operate/diagnosis/index.ts';
import { RETURN_MS, STRAGGLER_MS } from './returning-members.ts';

const QUEUE = { consumerGroup: 'G', topic: 'T', queueId: 0 };
const PUSHES = { consumeType: 'CONSUME_PASSIVELY', consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET' };
const RETRY = '%RETRY%G';

async function open(): Promise<PopBroker> {
  return serve(await PopBroker.open({ broker: { channelExpiredTimeout: 36_000_000 } }));
}

function serve(w: PopBroker): PopBroker {
  const { consumers, members, offsets, savedClients, subscriptions } = w.context;
  w.broker.registerRest();
  for (const table of [subscriptions, offsets.history, savedClients.differences]) table.load();
  for (const service of [consumers, members, savedClients]) service.start();
  return w;
}

async function restart(w: PopBroker): Promise<void> {
  for (const table of w.context.state.tables) table.persistIfChanged();
  await w.pass(1000);
  await w.kill();
  serve(w);
}

async function join(w: PopBroker, clientID: string, { tags = '*', topics = ['T'], messageModel = 'CLUSTERING' } = {}) {
  const channel = new FakeChannel();
  const ask = (code: number, fields: Fields = {}, body = ''): Promise<Answer> =>
    w.broker.ask(code, { ...QUEUE, ...fields }, body, channel);
  const subscriptionDataSet = topics.map((topic) => buildSubscription(topic, tags));
  const consumerDataSet = [{ groupName: 'G', ...PUSHES, messageModel, subscriptionDataSet }];
  await ask(RequestCode.HEART_BEAT, {}, JSON.stringify({ clientID, consumerDataSet }));
  const pull = (queueOffset: number, topic = 'T') =>
    ask(RequestCode.PULL_MESSAGE, { topic, queueOffset, maxMsgNums: 32, sysFlag: 0 });
  return {
    pull,
    end: async () => Number((await ask(RequestCode.GET_MAX_OFFSET, { committed: true })).ext['offset']),
    nextAfter: async (offset: number) => Number((await pull(offset)).ext['nextBeginOffset']),
    commit: async (commitOffset: number) =>
      (await ask(RequestCode.UPDATE_CONSUMER_OFFSET, { commitOffset })).code === ResponseCode.SUCCESS,
    leave: () => ask(RequestCode.UNREGISTER_CLIENT),
  };
}

async function lagOf(w: PopBroker): Promise<number> {
  return (await groupSnapshots(w.context, 'G'))[0]!.lag;
}

async function alarms({ context }: PopBroker): Promise<string[]> {
  const all = diagnose(await brokerSnapshot(context), await groupSnapshots(context));
  return all.filter(({ severity, text }) => severity !== 'note' && /\bG\b/.test(text)).map(({ id }) => id);
}

/** Returns how many messages the group would lose if all of a topic expired. */
async function lossOf({ context: { store, unread } }: PopBroker, topic = 'T'): Promise<number> {
  const before = unread.total;
  await unread.prepare();
  unread.note({
    start: 0,
    end: 0,
    forced: false,
    moves: [{ topic, queueId: 0, from: 0, to: store.maxOffsetInQueue(topic, 0) }],
  });
  return unread.total - before;
}

test('lag and losses count what the saved filter wants, with or without a member, and after a restart', async () => {
  const w = await open();
  const member = await join(w, 'one', { tags: 'rare' });
  await member.commit(0);
  await w.send(numbered(20), { tag: 'common' });
  await member.pull(0);
  await restart(w);
  const back = await join(w, 'one', { tags: 'rare' });
  await back.pull(20);
  await w.pass(70_000, 10_000);
  assert.deepEqual([await lagOf(w), await lossOf(w), await alarms(w)], [0, 0, []]);
  await back.leave();
  await w.send(numbered(2), { tag: 'rare' });
  await w.pass(70_000, 10_000);
  assert.deepEqual([await lossOf(w), await lagOf(w), await alarms(w)], [2, 2, ['consumers-behind']]);
});

test('old messages that a new group has fetched count as lag before its first commit', async () => {
  const w = await open();
  await w.send(numbered(5));
  await w.pass(1000);
  await (await join(w, 'one')).pull(0);
  assert.equal(await lagOf(w), 5);
});

test('a subscription outlasts its members, ends with a command or with broadcasting, and begins again with a read', async () => {
  const w = await open();
  const unsubscribe = () => w.broker.ask(RequestCode.GANTRY_UNSUBSCRIBE, { group: 'G', topic: 'T' });
  const visit = async (messageModel: string): Promise<void> => {
    const member = await join(w, 'one', { messageModel });
    await member.pull(0);
    await member.commit(0);
    assert.match((await unsubscribe()).remark!, /still subscribes/);
    await member.leave();
  };
  await visit('CLUSTERING');
  await join(w, 'other', { topics: ['U'] });
  await w.send(numbered(3));
  assert.deepEqual([await lagOf(w), await lossOf(w)], [3, 3]);
  assert.equal((await unsubscribe()).ext['count'], '3');
  await restart(w);
  assert.deepEqual([await lagOf(w), await lossOf(w)], [0, 0]);
  await visit('CLUSTERING');
  assert.equal(await lagOf(w), 3);
  await visit('BROADCASTING');
  assert.deepEqual([await lagOf(w), await lossOf(w)], [0, 0]);
});

test('after a restart, saved members keep their shares once one of them is back, but not for ever', async () => {
  const w = await open();
  for (const id of ['a', 'b']) await join(w, id);
  await (await join(w, 'left')).leave();
  await restart(w);
  const sharers = (): string[] => w.context.members.sharers('G').sort();
  await join(w, 'new');
  assert.deepEqual(sharers(), ['new']);
  await join(w, 'a');
  assert.deepEqual(sharers(), ['a', 'b', 'new']);
  await w.pass(RETURN_MS, 5000);
  assert.deepEqual(sharers(), ['a', 'new']);
});

for (const [when, isPlanned, tags, sharers] of [
  ['a crash', false, 'x', ['a']],
  ['a crash, if the filters differ', false, 'y', ['a', 'b']],
  ['a graceful shutdown', true, 'x', ['a', 'b']],
] as const) {
  test(`some seconds after ${when}, the queues are shared among ${sharers}`, async () => {
    const w = await open();
    await join(w, 'a', { tags: 'x' });
    await join(w, 'b', { tags });
    await restart(w);
    w.context.members.stop();
    w.context.members.start(isPlanned);
    await join(w, 'a', { tags: 'x' });
    await w.pass(2 * STRAGGLER_MS, 1000);
    assert.deepEqual(w.context.members.sharers('G').sort(), sharers);
  });
}

test('after a restart, a new member with another filter skips nothing that a saved one wants', async () => {
  const w = await open();
  await join(w, 'old', { tags: 'a' });
  await w.send(['wanted'], { tag: 'a' });
  await restart(w);
  const member = await join(w, 'new', { tags: 'b' });
  assert.equal(await member.nextAfter(0), 0);
  await w.pass(RETURN_MS + 5000, 5000);
  assert.equal(await member.nextAfter(0), 1);
});

/** Restarts a broker at which a blue message waits, and whose members differ. */
async function restartedInDeployment(): Promise<PopBroker> {
  const w = await open();
  await join(w, 'old', { tags: 'red || blue' });
  await join(w, 'late', { tags: 'blue' });
  await w.send(['wanted'], { tag: 'blue' });
  await restart(w);
  return w;
}

for (const tags of ['red || blue', 'blue']) {
  test(`the filter of an awaited member still counts after one with "${tags}" has returned and left`, async () => {
    const w = await restartedInDeployment();
    await (await join(w, 'old', { tags: 'red || blue' })).leave();
    await (await join(w, 'old', { tags })).leave();
    const member = await join(w, 'new', { tags: 'red' });
    assert.equal(await member.nextAfter(0), 0);
    await w.pass(RETURN_MS + 15_000, 5000);
    assert.equal(await member.nextAfter(0), 1);
  });
}

test('no saved filter counts once all members have returned and left', async () => {
  const w = await restartedInDeployment();
  const members = [await join(w, 'old', { tags: 'red || blue' }), await join(w, 'late', { tags: 'blue' })];
  for (const member of members) await member.leave();
  assert.equal(await (await join(w, 'new', { tags: 'red' })).nextAfter(0), 1);
});

for (const [old, target] of [
  [50, 2],
  [2, 10],
] as const) {
  test(`after a move from ${old} to ${target}, a commit counts only within what was pulled since, also after a restart`, async () => {
    const w = await open();
    await w.send(numbered(50));
    let member = await join(w, 'one');
    await member.commit(old);
    w.context.offsets.assignReset('G', 'T', 0, target);
    assert.equal(await member.nextAfter(old), target);
    assert.deepEqual([await member.commit(old), await member.commit(target)], [false, true]);
    await restart(w);
    member = await join(w, 'one');
    await member.pull(target);
    assert.deepEqual([await member.commit(old), w.context.offsets.query('G', 'T', 0)], [false, target]);
    assert.deepEqual([await member.commit(target + 1), await member.commit(old)], [true, true]);
  });
}

test('a retry follows its group from pulls to pops and back, and is copied only once', async () => {
  const w = await open();
  new StrandedRetries(w.context).start();
  const puller = await join(w, 'remoting', { topics: ['T', RETRY] });
  await puller.pull(0);
  await w.broker.put(
    messageWith({
      topic: RETRY,
      body: Buffer.from('first'),
      reconsumeTimes: 2,
      properties: new Map([['RETRY_TOPIC', 'T']]),
    }),
  );
  const popper = await join(w, 'grpc');
  await w.pop();
  await w.pass(12_000, 200);
  assert.deepEqual([(await w.pop()).popped, await lagOf(w)], [[], 1], 'a member still pulls');
  await puller.leave();
  await w.pass(20_000, 200);
  const { popped } = await w.pop();
  assert.deepEqual(
    popped.map(({ body, message }) => [body, message.reconsumeTimes]),
    [['first', 2]],
  );
  await w.ack(popped[0]!);
  await popper.leave();
  await w.send(['second'], { topic: `${RETRY}_T` });
  await w.pass(6000, 200);
  const next = await join(w, 'remoting', { topics: ['T', RETRY] });
  await next.pull(0);
  await w.pass(20_000, 200);
  const pulled = decodeMessages((await next.pull(1, RETRY)).body);
  assert.deepEqual(
    pulled.map(({ body, properties }) => [Buffer.from(body).toString(), properties.get('RETRY_TOPIC')]),
    [['second', 'T']],
  );
});

test('a few failures among successes raise no alarm, and a failing group is resolved only by a success', async () => {
  const w = await open();
  const member = await join(w, 'one');
  let offset = 0;
  const handle = async (count: number, failed: number): Promise<void> => {
    await w.send(numbered(count));
    offset = await member.nextAfter(offset);
    for (let i = 0; i < failed; i++) w.context.failing.sentBack('T', 'G', 0);
    await member.commit(offset);
    await w.pass(15_000, 5000);
  };
  await handle(30, 0);
  await handle(3, 3);
  assert.deepEqual(await alarms(w), []);
  await handle(30, 30);
  await w.pass(700_000, 50_000);
  assert.deepEqual(await alarms(w), ['messages-failing']);
  await handle(1, 0);
  assert.deepEqual(await alarms(w), []);
});

for (const gantryLease of [true, false]) {
  test(`a long job is ${gantryLease ? 'not reported under a lease' : 'reported if only a proxy renews it'}`, async () => {
    const w = await open();
    await join(w, 'one');
    await w.send(['job']);
    const [job] = (await w.pop({ gantryLease })).popped;
    await w.pass(40_000, 10_000);
    await w.change(job!, 60_000, { gantryLease, gantryFailed: false });
    await w.pass(40_000, 10_000);
    assert.deepEqual(await alarms(w), gantryLease ? [] : ['consumer-stuck']);
  });
}

test('dead letters that keep coming are a warning, one burst is none, and their expiry is a loss', async () => {
  const w = await open();
  const topic = '%DLQ%G';
  await join(w, 'one');
  w.context.topics.createInSendBack(topic, 1, 6, false, 0);
  await w.send(numbered(10), { topic });
  await w.pass(70_000, 10_000);
  assert.deepEqual(await alarms(w), []);
  await w.send(numbered(5), { topic });
  assert.deepEqual(await alarms(w), ['dead-letters-growing']);
  w.context.offsets.commit('replay', 'gantry-replay-G', topic, 0, 12);
  assert.deepEqual([await alarms(w), await lossOf(w, topic)], [[], 3]);
});

test('the history counts what a reset skips as the lag does', async (t) => {
  const w = await open();
  await (await join(w, 'a', { tags: 'a' })).commit(0);
  for (const tag of ['a', 'b', 'b']) await w.send(['x'], { tag });
  const { mock } = t.mock.method(w.context, 'recordEvent');
  await w.settle(w.ask(RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, { topic: 'T', group: 'G', timestamp: -1 }));
  assert.match(mock.calls[0]!.arguments[0].text, /skips 1 message,/);
});

test('a broadcasting member begins at 0 only in a young queue, and only before its first pull', async () => {
  const w = await open();
  const broadcaster = (id: string) => join(w, id, { messageModel: 'BROADCASTING' });
  const waiting = await broadcaster('waiting');
  const slow = await broadcaster('slow');
  await w.send(['first']);
  await w.pass(1000);
  assert.deepEqual([await waiting.end(), await slow.end()], [0, 0]);
  w.context.config.gantryYoungQueueFromZero = false;
  assert.equal(await slow.end(), 1);
  w.context.config.gantryYoungQueueFromZero = true;
  await waiting.pull(0);
  assert.equal(await waiting.end(), 1);
  await w.pass(120_000, 10_000);
  assert.equal(await slow.end(), 1);
});

/** The heartbeat of a pull consumer says `*`, whatever its pulls ask for. */
const PULL_CONSUMERS = { JAVA: 0, CPP: 1.8e12, DOTNET: 6.4e17 } as const;

async function joinToPull(w: PopBroker, clientID: string, language: keyof typeof PULL_CONSUMERS) {
  const channel = Object.assign(new FakeChannel(), { language });
  const subscriptionDataSet = [buildSubscription('T', '*', 'TAG', PULL_CONSUMERS[language])];
  const consumeType = language === 'DOTNET' ? 'CONSUME_PASSIVELY' : 'CONSUME_ACTIVELY';
  const consumerDataSet = [{ groupName: 'G', consumeType, subscriptionDataSet }];
  await w.broker.ask(RequestCode.HEART_BEAT, {}, JSON.stringify({ clientID, consumerDataSet }), channel);
  return (subscription: string) => pullWith(w, subscription, channel);
}

async function pullWith(w: PopBroker, subscription: string, channel = new FakeChannel()): Promise<number> {
  const fields = { ...QUEUE, queueOffset: 0, maxMsgNums: 32, sysFlag: 5, commitOffset: 0, subscription };
  return decodeMessages((await w.broker.ask(RequestCode.PULL_MESSAGE, fields, '', channel)).body).length;
}

async function sendTagged(w: PopBroker, tags: string): Promise<void> {
  for (const tag of tags) await w.broker.put(messageWith({ topic: 'T', properties: new Map([['TAGS', tag]]) }));
  await w.broker.dispatched();
}

function filterSteps(w: PopBroker): string[][] {
  return w.context.offsets.history.of('T@G').steps.map(({ filters }) => filters.map(({ subString }) => subString));
}

for (const language of ['JAVA', 'CPP', 'DOTNET'] as const) {
  test(`the unconsumed messages of a pull consumer are what its pulls ask for, although its heartbeat says * (${language})`, async () => {
    const w = await open();
    const pull = await joinToPull(w, 'one', language);
    await pull('a');
    await joinToPull(w, 'two', language);
    await sendTagged(w, 'bab');
    assert.equal(await lossOf(w), 1);
    await restart(w);
    assert.equal(await (await joinToPull(w, 'one', language))('a'), 1);
    assert.deepEqual(filterSteps(w), [['a']]);
  });
}

test('a pull consumer has its filter again when a member with another one has left', async () => {
  const w = await open();
  const pull = await joinToPull(w, 'one', 'JAVA');
  await pull('a');
  const other = await join(w, 'two', { tags: 'b' });
  await pull('a');
  await other.leave();
  await w.pass(1000);
  await joinToPull(w, 'three', 'JAVA');
  await pull('a');
  assert.deepEqual(filterSteps(w).at(-1), ['a']);
});

test('the filters of a pull consumer that differ by queue stay the same when a member joins', async () => {
  const w = serve(await PopBroker.open({ queues: 2 }));
  const pull = await joinToPull(w, 'one', 'JAVA');
  await pull('a');
  const fields = { ...QUEUE, queueId: 1, queueOffset: 0, maxMsgNums: 32, sysFlag: 4, subscription: 'b' };
  await w.broker.ask(RequestCode.PULL_MESSAGE, fields);
  const before = filterSteps(w);
  assert.deepEqual(before.at(-1), ['a', 'b']);
  await joinToPull(w, 'two', 'JAVA');
  await pull('a');
  assert.deepEqual(filterSteps(w), before);
});

test("after a restart, a pull that precedes the heartbeats does not end another member's filter", async () => {
  const w = await open();
  for (const tags of ['a', 'b']) await join(w, tags, { tags });
  await restart(w);
  await pullWith(w, 'a');
  await sendTagged(w, 'bc');
  assert.equal(await lossOf(w), 1);
  assert.deepEqual(filterSteps(w).at(-1), ['a', 'b']);
});
