// Groups whose members differ in their subscriptions, as during a rolling deployment.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loggedFinding } from '../../../common/findings.test.support.ts';
import { SeededRandom } from '../../../common/index.ts';
import { decodeMessages } from '../../../message/index.ts';
import { buildSubscription } from '../../../protocol/filter/index.ts';
import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { PullRequestHold } from '../../base/longpolling/pull-request-hold.ts';
import { type Answer, FakeChannel, messageWith } from '../../broker-fixture.test.support.ts';
import { type Fields, PopBroker } from '../../consume/pop/pop-broker.test.support.ts';
import { PullMessageProcessor } from '../../consume/pull/pull-message.ts';
import { registerClientAdmin } from '../../operate/admin/client-admin.ts';
import { brokerSnapshot } from '../../operate/diagnosis/broker-snapshot.ts';
import { diagnose } from '../../operate/diagnosis/diagnose.ts';
import { groupSnapshots } from '../../operate/diagnosis/group-snapshots.ts';
import { registerClientManage } from './client-manage.ts';

const GRACE_MS = 120_000;
const HELD = { sysFlag: 2, suspendTimeoutMillis: 3_600_000 };

async function open(): Promise<PopBroker> {
  const broker = { enablePropertyFilter: true, gantrySubscriptionGracePeriodMs: GRACE_MS };
  return serve(await PopBroker.open({ broker: { ...broker, channelExpiredTimeout: 3_600_000 } }));
}

function serve(w: PopBroker): PopBroker {
  const { arrivals, clock, consumers, savedClients, store } = w.context;
  const hold = new PullRequestHold(clock, store, arrivals);
  new PullMessageProcessor(w.context, hold).register(w.broker);
  registerClientManage(w.broker, w.context);
  savedClients.differences.load();
  for (const service of [hold, consumers, savedClients]) service.start();
  return w;
}

/** Stores a message for each name. The first letter of a name is the message's tag, and its property `kind`. */
async function send(w: PopBroker, names: string, topic = 'T', retryOf?: string): Promise<void> {
  for (const name of names.split(' ')) {
    const properties = new Map(Object.entries({ TAGS: name[0]!, kind: name[0]! }));
    if (retryOf !== undefined) properties.set('RETRY_TOPIC', retryOf);
    await w.broker.put(messageWith({ topic, body: Buffer.from(name), properties }));
  }
  await w.broker.dispatched();
}

function typeOf(expression: string): string {
  return expression.includes('kind') ? 'SQL92' : 'TAG';
}

function namesOf({ body }: Answer): string {
  return decodeMessages(body)
    .map((message) => Buffer.from(message.body).toString())
    .join(' ');
}

class Member {
  readonly channel = new FakeChannel();
  readonly #w: PopBroker;
  readonly #expression: string;

  private constructor(w: PopBroker, expression: string) {
    this.#w = w;
    this.#expression = expression;
  }

  static async join(
    w: PopBroker,
    expression: string,
    { topics = ['T'], version = 1, messageModel = 'CLUSTERING', sent = {} } = {},
  ): Promise<Member> {
    const member = new Member(w, expression);
    const subscriptionDataSet = [
      ...topics.map((topic) => ({ ...buildSubscription(topic, expression, typeOf(expression), version), ...sent })),
      buildSubscription('%RETRY%G', '*'),
    ];
    const consumerDataSet = [{ groupName: 'G', consumeType: 'CONSUME_PASSIVELY', messageModel, subscriptionDataSet }];
    const body = JSON.stringify({ clientID: `client-${member.channel.id}`, consumerDataSet });
    assert.equal((await w.broker.ask(RequestCode.HEART_BEAT, {}, body, member.channel)).code, 0);
    return member;
  }

  leave(): Promise<Answer> {
    return this.#w.broker.ask(RequestCode.UNREGISTER_CLIENT, { consumerGroup: 'G' }, '', this.channel);
  }

  pull(queueOffset: number, fields: Fields = {}): Promise<Answer> {
    const wants = { consumerGroup: 'G', topic: 'T', queueId: 0, queueOffset, maxMsgNums: 32, sysFlag: 0, ...fields };
    return this.#w.broker.ask(RequestCode.PULL_MESSAGE, wants, '', this.channel);
  }

  /** Returns the names that a pull gets, and the offset of the next pull. */
  async read(offset: number, fields: Fields = {}): Promise<[string, number]> {
    const answer = await this.pull(offset, fields);
    return [namesOf(answer), Number(answer.ext['nextBeginOffset'])];
  }

  pop(fields: Fields = {}): ReturnType<PopBroker['pop']> {
    return this.#w.pop({ exp: this.#expression, expType: typeOf(this.#expression), ...fields });
  }
}

const FILTERS = {
  tags: ['a', 'a || b'],
  SQL92: ["kind = 'a'", "kind IN ('a', 'b')"],
  'a tag and SQL92': ['a', "kind IN ('a', 'b')"],
  'SQL92 and tags': ["kind = 'a'", 'b || a'],
} as const;

for (const [name, [before, after]] of Object.entries(FILTERS)) {
  test(`a pull stops at a message that only another member wants (${name})`, async () => {
    const w = await open();
    const old = await Member.join(w, before, { version: 9 });
    const fresh = await Member.join(w, after);
    await send(w, 'a0 x1 b2 a3');
    assert.deepEqual(await old.read(0), ['a0', 2]);
    assert.deepEqual(await old.read(1), ['', 2]);
    const sent = { sysFlag: 4, subscription: before, expressionType: typeOf(before) };
    assert.deepEqual(await old.read(0, sent), ['a0', 2]);
    assert.equal((await old.pull(2)).code, ResponseCode.PULL_NOT_FOUND);
    assert.deepEqual(await fresh.read(2), ['b2 a3', 4]);
  });

  test(`a filter ends with its member, whatever its version (${name})`, async () => {
    const w = await open();
    const old = await Member.join(w, before, { version: 1.7e15 });
    const fresh = await Member.join(w, after);
    await old.leave();
    await send(w, 'a0 b1');
    assert.equal(w.context.consumers.differences.ofGroup('G'), undefined);
    assert.deepEqual(await fresh.read(0), ['a0 b1', 2]);
  });
}

test('the list of connections gives the subscriptions of each member, if that is asked for', async () => {
  const w = await open();
  registerClientAdmin(w.broker, w.context);
  for (const expression of ['a', 'a || b']) await Member.join(w, expression);
  const listed = async (fields: Fields): Promise<unknown> => {
    const { body } = await w.broker.ask(RequestCode.GET_CONSUMER_CONNECTION_LIST, { consumerGroup: 'G', ...fields });
    const { connectionSet } = JSON.parse(Buffer.from(body).toString());
    return connectionSet.map((member: { gantrySubscriptions?: { T: string } }) => member.gantrySubscriptions?.T);
  };
  assert.deepEqual(await listed({ gantrySubscriptions: true }), ['a', 'a || b']);
  assert.deepEqual(await listed({}), [undefined, undefined]);
});

test('a member that lags is sent to a slave only while the members agree', async () => {
  const options = { broker: { slaveReadEnable: true }, store: { accessMessageInMemoryMaxRatio: 0 } };
  const w = serve(await PopBroker.open(options));
  await send(w, 'a1 a2 b1');
  const member = await Member.join(w, 'a');
  const suggested = async () => (await member.pull(0, { maxMsgNums: 1 })).ext['suggestWhichBrokerId'];
  assert.equal(await suggested(), '1');
  await Member.join(w, 'a || b');
  assert.equal(await suggested(), '0');
});

test('members that list the same tags in another order agree', async () => {
  const w = await open();
  for (const expression of ['a || b', 'b||a']) await Member.join(w, expression);
  assert.equal(w.context.consumers.differences.ofGroup('G'), undefined);
});

/** The C++ client reads each tag as a number, which makes most of them 0. That is the hash of a missing tag too. */
const CPP = { sent: { codeSet: [0] } };

test('members differ by their expressions, although their heartbeats have the same hashes', async () => {
  const w = await open();
  const old = await Member.join(w, 'a', CPP);
  const fresh = await Member.join(w, 'a || b', CPP);
  await send(w, 'a0 b1 a2');
  assert.deepEqual(await old.read(0, { sysFlag: 4, subscription: 'a' }), ['a0', 1]);
  assert.deepEqual(await fresh.read(1, { sysFlag: 4, subscription: 'a || b' }), ['b1 a2', 3]);
});

test('members with one expression agree, although their heartbeats have different hashes', async () => {
  const w = await open();
  await Member.join(w, 'a', CPP);
  const other = await Member.join(w, 'a');
  await w.broker.put(messageWith({ topic: 'T' }));
  await send(w, 'a1');
  assert.deepEqual(await other.read(0), ['a1', 2]);
  assert.equal(w.context.consumers.differences.ofGroup('G'), undefined);
});

test('a Go member gets a tag outside ASCII, whose bytes it has hashed, and tools see the right hash', async () => {
  const w = await open();
  registerClientAdmin(w.broker, w.context);
  const member = await Member.join(w, '退', { sent: { codeSet: ['228009'] } });
  await send(w, 'a0 退1');
  assert.deepEqual(await member.read(0), ['退1', 2]);
  const { body } = await w.broker.ask(RequestCode.GET_CONSUMER_CONNECTION_LIST, { consumerGroup: 'G' });
  const { codeSet, subString, tagsSet } = JSON.parse(Buffer.from(body).toString()).subscriptionTable.T;
  assert.deepEqual({ codeSet, subString, tagsSet }, { codeSet: [0x9000], subString: '退', tagsSet: ['退'] });
});

test('a waiting pull goes on when the other member leaves, and a little after its connection breaks', async () => {
  for (const isGraceful of [true, false]) {
    const w = await open();
    const one = await Member.join(w, 'a');
    const other = await Member.join(w, 'b');
    await send(w, 'b0');
    const waiting = one.pull(0, HELD);
    await send(w, 'a1');
    if (isGraceful) await other.leave();
    else {
      other.channel.close('test');
      assert.deepEqual(await one.read(0), ['', 0]);
    }
    assert.equal(namesOf(await (isGraceful ? waiting : w.settle(waiting))), 'a1');
    assert.deepEqual(w.broker.logger.texts('warn'), []);
  }
});

test('by default, the messages of other members wait without a limit', async () => {
  const w = serve(await PopBroker.open({ broker: { channelExpiredTimeout: 3_600_000 } }));
  const member = await Member.join(w, 'a');
  const other = await Member.join(w, 'b');
  await member.pull(0);
  await send(w, 'b0 a1');
  await w.pass(50 * 60_000, 10_000);
  assert.deepEqual(await member.read(0), ['', 0]);
  const groups = await groupSnapshots(w.context, 'G');
  assert.deepEqual(groups[0]!.topics[0]!.difference, { protectedMs: -1, skipped: 0 });
  const advice = diagnose(await brokerSnapshot(w.context), groups).map((finding) => finding.advice);
  assert.match(advice.join(), /same subscription\. Until then, the broker keeps messages/);
  assert.deepEqual(await other.read(0), ['b0', 1]);
});

test('after the grace period, messages are skipped, counted once, and logged', async () => {
  const w = await open();
  const one = await Member.join(w, 'a');
  await Member.join(w, 'b');
  await one.pull(0);
  await send(w, 'b0 a1 x2 b3');
  await w.pass(GRACE_MS - 1000, 10_000);
  assert.deepEqual(await one.read(0), ['', 0]);
  const difference = async () => (await groupSnapshots(w.context, 'G'))[0]!.topics[0]!.difference;
  assert.deepEqual(await difference(), { protectedMs: 1000, skipped: 0 });
  const findings = diagnose(await brokerSnapshot(w.context), await groupSnapshots(w.context, 'G'));
  const texts = findings.filter(({ figures }) => figures['group'] === 'G').map(({ text }) => text);
  assert.match(texts.join(), /^G is 3 messages and .* behind in T: its members differ in their subscriptions\.$/);
  await w.pass(1000, 1000);
  for (let i = 0; i < 2; i++) assert.deepEqual(await one.read(0), ['a1', 4]);
  await w.pass(1000, 1000);
  assert.deepEqual(await difference(), { protectedMs: 0, skipped: 2 });
  assert.match(
    loggedFinding(w.broker.logger, 'messages-skipped'),
    /^Group G has skipped 2 messages of T .* has "a", .* has "b"/,
  );
});

test('each member of a broadcasting group gets what it subscribes to, and waits for nobody', async () => {
  const w = await open();
  const messageModel = 'BROADCASTING';
  const members = [await Member.join(w, 'a', { messageModel }), await Member.join(w, 'b', { messageModel })];
  await send(w, 'b0 a1');
  assert.deepEqual(await members[0]!.read(0), ['a1', 2]);
  assert.deepEqual(await members[1]!.read(0), ['b0', 2]);
});

test('a retry waits for a member that subscribes to its topic and tag', async () => {
  const w = await open();
  const old = await Member.join(w, 'a');
  const fresh = await Member.join(w, 'a || b', { topics: ['T', 'U'] });
  const retry = { topic: '%RETRY%G' };
  await send(w, 'a0 x1 b2', retry.topic, 'T');
  await send(w, 'a3', retry.topic, 'U');
  assert.deepEqual(await old.read(0, retry), ['a0 x1', 2]);
  assert.deepEqual(await old.read(3, retry), ['', 3]);
  assert.deepEqual(await fresh.read(2, retry), ['b2 a3', 4]);
});

test('a pop leaves a message to the member that wants it, and wakes that one', async () => {
  const w = await open();
  const one = await Member.join(w, 'a');
  const other = await Member.join(w, 'b');
  await Member.join(w, 'c');
  await send(w, 'c0 b1');
  const forOne = one.pop({ pollTime: 600_000 });
  const forOther = other.pop({ pollTime: 600_000 });
  await w.turns(20);
  const { getMissed } = w.context.stats;
  await w.turns(20);
  assert.equal(w.context.stats.getMissed, getMissed, 'two pops do not wake each other for a third member');
  assert.equal(namesOf(await w.pop({ exp: 'c' })), 'c0');
  await w.turns(10);
  w.endTurn();
  assert.equal(namesOf(await forOther), 'b1');
  await send(w, 'a2');
  await w.turns(10);
  w.endTurn();
  assert.equal(namesOf(await forOne), 'a2');
});

for (const order of [false, true]) {
  test(`members with three filters pop each wanted message once${order ? ', in order' : ''}`, async () => {
    const w = await open();
    const random = new SeededRandom(7);
    const members = [await Member.join(w, 'a'), await Member.join(w, 'a || b'), await Member.join(w, "kind = 'c'")];
    const names = Array.from({ length: 200 }, (_, i) => `${'abcx'[random.int(4)]}${i}`);
    await send(w, names.join(' '));
    const wanted = names.filter((name) => name[0] !== 'x');
    const got: string[] = [];
    for (let i = 0; i < 2000 && got.length < wanted.length; i++) {
      const { popped } = await members[random.int(3)]!.pop({ order, maxMsgNums: 1 + random.int(8) });
      for (const one of popped) await w.ack(one);
      got.push(...popped.map(({ body }) => body));
    }
    assert.deepEqual(got, wanted);
  });
}

test('after a restart, messages wait for a member that is not back yet, but not for ever', async () => {
  const w = await open();
  for (const expression of ['a', "kind = 'b'"]) await Member.join(w, expression);
  await send(w, 'b0 a1');
  await w.pass(1000);
  await w.kill();
  const one = await Member.join(serve(w), 'a');
  await w.pass(30_000, 1000);
  assert.deepEqual(await one.read(0), ['', 0]);
  await w.pass(20_000, 1000);
  assert.deepEqual(await one.read(0), ['a1', 2]);
  assert.deepEqual([...w.context.savedClients.differences.keys()], []);
});

test('a former master does not apply its expired grace period to a difference that has begun again', async () => {
  const w = await open();
  const { savedClients } = w.context;
  const one = await Member.join(w, 'a');
  await Member.join(w, 'b');
  await send(w, 'b0 a1');
  const steps = [
    () => savedClients.stop(),
    () => savedClients.differences.adoptEntry('T@G', undefined),
    () => savedClients.start(),
  ];
  for (const step of steps) {
    await w.pass(GRACE_MS + 2000, 10_000);
    assert.deepEqual(await one.read(0), ['a1', 2]);
    step();
    assert.deepEqual(await one.read(0), ['', 0]);
  }
});

test('a reset ends the wait of a former owner, and is reported to the member that pulls next', async () => {
  const w = await open();
  const member = await Member.join(w, '*');
  await send(w, 'a0 a1');
  const waiting = member.pull(2, HELD);
  w.context.offsets.assignReset('G', 'T', 0, 1);
  const woken = await waiting;
  assert.deepEqual([woken.code, woken.ext['nextBeginOffset']], [ResponseCode.PULL_RETRY_IMMEDIATELY, '2']);
  const owner = await Member.join(w, '*');
  const { code, ext } = await owner.pull(2);
  assert.deepEqual([code, ext['nextBeginOffset']], [ResponseCode.PULL_OFFSET_MOVED, '1']);
});

test('a change of filters that a new master finds has an approximate position, unlike a later one', async () => {
  const w = await open();
  const { offsets, savedClients } = w.context;
  await Member.join(w, 'a');
  savedClients.stop();
  // Another master may take the first member past messages with the tag b, before a commit shows that.
  await Member.join(w, 'b');
  savedClients.start();
  await Member.join(w, 'c');
  const marks = offsets.history.of('T@G').steps.map(({ isApproximate }) => isApproximate);
  assert.deepEqual(marks, [undefined, true, undefined]);
});
