// Floods on a clock that the test moves, through the real handlers of sends, pulls and pops.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { decodeMessages } from '../../../message/index.ts';
import type { QuotaChange } from '../../../protocol/index.ts';
import { mergeQuotas } from '../../../protocol/quotas/index.ts';
import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { PullRequestHold } from '../../base/longpolling/pull-request-hold.ts';
import { type Answer, BrokerFixture, FakeChannel, messageWith } from '../../broker-fixture.test.support.ts';
import { PopMessageProcessor } from '../../consume/pop/pop-message.ts';
import { PullMessageProcessor } from '../../consume/pull/pull-message.ts';
import { Sender } from '../../produce/send/sender.test.support.ts';
import { brokerQuotas } from './quota-admin.ts';

const STEP_MS = 10;
const BODY = 'x'.repeat(100);

async function open(t: TestContext, quotas: Record<string, QuotaChange>, backlog = 0) {
  const broker = await BrokerFixture.open({ store: { mappedFileSizeCommitLog: 1 << 22 } });
  const { clock, context } = broker;
  for (const topic of ['T', 'U']) context.topics.createInSend(topic, 'TBW102', 'test', 4, 0);
  context.topics.persistIfChanged();
  const sender = new Sender(broker);
  new PullMessageProcessor(context, new PullRequestHold(clock, context.store)).register(broker);
  new PopMessageProcessor(context).register(broker);
  const stored = Array.from({ length: backlog }, (_, n) => messageWith({ queueId: n % 4, body: Buffer.from(BODY) }));
  await Promise.all(stored.map((message) => broker.put(message)));
  await broker.dispatched();
  for (const [resource, limits] of Object.entries(quotas)) context.quotas.set(resource, limits);
  let isOver = false;
  t.after(() => {
    isOver = true;
  });
  /** Repeats a request whenever the last one is answered. */
  const repeat = (ask: () => Promise<unknown>): void => void ask().then(() => isOver || repeat(ask));
  const run = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      clock.advance(STEP_MS);
      for (let turn = 0; turn < 2; turn++) {
        sender.endTurn();
        await setImmediate();
      }
    }
  };
  /** Returns a consumer that counts what it gets. `wrong` has the answers that its client would take for errors. */
  const consumer = (port: number, group = 'G') => {
    const channel = new FakeChannel(port);
    const self = { messages: 0, wrong: [] as Answer[], pull, pop };
    const note = (answer: Answer, ...empty: number[]): void => {
      if (answer.code === ResponseCode.SUCCESS) self.messages += decodeMessages(answer.body).length;
      else if (!empty.includes(answer.code)) self.wrong.push(answer);
    };
    function pull(queueId: number, maxMsgNums = 32, sysFlag = 6): void {
      let queueOffset = '0';
      repeat(async () => {
        const fields = {
          consumerGroup: group,
          topic: 'T',
          queueId,
          queueOffset,
          maxMsgNums,
          sysFlag,
          subscription: '*',
        };
        const answer = await broker.ask(
          RequestCode.PULL_MESSAGE,
          { ...fields, suspendTimeoutMillis: 1000 },
          '',
          channel,
        );
        note(answer, ResponseCode.PULL_RETRY_IMMEDIATELY);
        queueOffset = answer.ext['nextBeginOffset']!;
      });
    }
    function pop(pollTime = 1000): void {
      const fields = { consumerGroup: group, topic: 'T', queueId: -1, maxMsgNums: 32, invisibleTime: 60_000, pollTime };
      repeat(async () =>
        note(await broker.ask(RequestCode.POP_MESSAGE, fields, '', channel), ResponseCode.POLLING_TIMEOUT),
      );
    }
    return self;
  };
  const storedIn = (topic: string): number => context.store.maxOffsetInQueue(topic, 0);
  return { broker, context, sender, repeat, run, consumer, storedIn };
}

function assertNear(actual: number, expected: number, share = 0.05): void {
  assert.ok(Math.abs(actual - expected) <= share * expected, `${actual} is not within ${share} of ${expected}`);
}

test('a flood of sends stays within its quota, and no refused message is stored', async (t) => {
  const { context, repeat, run, sender, storedIn } = await open(t, { 'Topic:T': { sendMessages: 100 } });
  const answers: Answer[] = [];
  for (let i = 0; i < 80; i++) repeat(async () => answers.push(await sender.ask({})));
  await run(10_000);
  assertNear(storedIn('T'), 1100);
  const refused = answers.filter(({ code }) => code !== ResponseCode.SUCCESS);
  assert.deepEqual([...new Set(refused.map(({ code }) => code))], [ResponseCode.SYSTEM_BUSY]);
  assert.match(refused[0]!.remark!, /flow control.*Topic:T \(100 messages\/s sent\)/);
  assert.equal(answers.length - refused.length, storedIn('T'));
  assert.deepEqual(mergeQuotas([brokerQuotas(context)])[0]!.limited, ['Topic:T']);
});

test('bursts below the quota are neither delayed nor refused', async (t) => {
  const { context, run, sender, storedIn } = await open(t, { 'Topic:T': { sendMessages: 100 } });
  for (let round = 0; round < 4; round++) {
    for (let i = 0; i < 80; i++) void sender.ask({});
    await run(1000);
  }
  assert.deepEqual([storedIn('T'), context.quotas.uses()], [320, []]);
});

test('a rest saves up no more than the burst, which is its own or that of the default', async (t) => {
  const quotas = { 'Topic:*': { sendMessages: 2, burstMs: 5000 }, 'Topic:U': { burstMs: 10_000 } };
  const { broker, run, sender, storedIn } = await open(t, quotas);
  for (const round of [1, 2]) {
    for (let i = 0; i < 50; i++) for (const b of ['T', 'U']) void sender.ask({ b });
    await run(500);
    // The last message passes on credit.
    assert.deepEqual([storedIn('T'), storedIn('U')], [11 * round, 21 * round]);
    broker.clock.advance(30_000);
  }
});

test('delayed sends keep their order, and another topic on the connection passes them', async (t) => {
  const { broker, context, run, sender, storedIn } = await open(t, { 'Topic:*': { sendMessages: 100 } });
  const channel = new FakeChannel();
  const sends = Array.from({ length: 120 }, () => sender.ask({}, 'x', channel));
  void sender.ask({ b: 'U' }, 'x', channel);
  sender.endTurn();
  await setImmediate();
  await broker.dispatched();
  assert.deepEqual([storedIn('T'), storedIn('U')], [101, 1]);
  context.quotas.delete('Topic:*');
  sends.push(sender.ask({}, 'x', channel));
  await run(300);
  const offsets = (await Promise.all(sends)).map(({ ext }) => Number(ext['queueOffset']));
  assert.deepEqual(offsets, [...offsets.keys()]);
  assert.equal(context.quotas.sends.isOn, false);
});

test('bytes are those of bodies, and each message of a batch counts', async (t) => {
  const quotas = { 'Topic:T': { sendBytes: 10_000 }, 'Topic:U': { sendMessages: 100 } };
  const { repeat, run, sender, storedIn } = await open(t, quotas);
  const member = Buffer.alloc(23);
  member.writeInt32BE(23);
  member.writeInt32BE(1, 16);
  repeat(() => sender.ask({}, BODY));
  repeat(() => sender.ask({ b: 'U', m: true }, Buffer.concat(Array(10).fill(member))));
  await run(10_000);
  assertNear(storedIn('T'), 1100);
  assertNear(storedIn('U'), 1100);
});

test('a limit of its own, or "unlimited", takes the place of the default, which spares retry topics', async (t) => {
  const { context } = await open(t, {
    'Topic:*': { sendMessages: 5, sendBytes: 9 },
    'Topic:T': { sendBytes: 'unlimited' },
  });
  const limits = (topic: string) =>
    (['sendMessages', 'sendBytes'] as const).map((limit) => context.quotas.table.limitOf('Topic', topic, limit));
  assert.deepEqual(['T', 'U', '%RETRY%G'].map(limits), [
    [5, Infinity],
    [5, 9],
    [Infinity, Infinity],
  ]);
  for (const [resource, change, why] of [
    ['orders', { sendMessages: 1 }, /Topic:NAME/],
    ['Topic:or*', { sendMessages: 1 }, /no prefix/],
    ['Group:G', { sendMessages: 1 }, /a group has no limit sendMessages/],
    ['Topic:T', { sendMessages: 0 }, /at least 1/],
    ['Topic:T', { burstMs: 'unlimited' }, /from 100 to 3600000/],
    ['Topic:T', {}, /name a limit/],
    ['User:shop', { connections: 1 }, /needs access control/],
    ['Group:TOOLS_CONSUMER', { deliverMessages: 1 }, /groups of tools cannot be limited/],
  ] as const) {
    assert.throws(() => context.quotas.set(resource, change), why);
  }
});

test('limited pulls are only slowed, and members share the rate whatever their queues and batches', async (t) => {
  const { consumer, context, run } = await open(t, { 'Group:G': { deliverMessages: 100 } }, 2400);
  const many = consumer(1);
  const small = consumer(2);
  for (const queueId of [0, 1, 2]) many.pull(queueId);
  small.pull(3, 1, 4);
  await run(10_000);
  assertNear(many.messages + small.messages, 1100);
  assertNear(small.messages, 550, 0.1);
  assert.deepEqual([...many.wrong, ...small.wrong], []);
  assert.equal(context.quotas.slowing('G', 'T'), 'Group:G (100 messages/s delivered)');
  assert.equal(context.quotas.slowing('other', 'T'), undefined);
});

test('a distant consumer gets its whole quota, which is named although no request of it waits', async (t) => {
  const { broker, context, run } = await open(t, { 'Group:G': { deliverMessages: 50 } }, 800);
  const fields = { consumerGroup: 'G', topic: 'T', queueId: -1, maxMsgNums: 32, invisibleTime: 60_000 };
  let messages = 0;
  for (let i = 0; i < 50; i++) {
    messages += decodeMessages((await broker.ask(RequestCode.POP_MESSAGE, fields)).body).length;
    await run(200);
  }
  assertNear(messages, 550);
  assert.equal(context.quotas.slowing('G', 'T'), 'Group:G (50 messages/s delivered)');
  assert.deepEqual(mergeQuotas([brokerQuotas(context)])[0]!.limited, ['Group:G']);
});

test("limited pops take nothing while they wait, and a topic's quota is shared by its groups", async (t) => {
  const quotas = { 'Topic:T': { deliverBytes: 10_000 }, 'Group:*': { deliverMessages: 80 } };
  const { consumer, context, run } = await open(t, quotas, 800);
  const eager = consumer(1);
  const modest = consumer(2, 'H');
  for (let i = 0; i < 5; i++) eager.pop();
  modest.pop(0);
  await run(10_000);
  assertNear(eager.messages + modest.messages, 1100);
  assertNear(modest.messages, 550, 0.1);
  assert.deepEqual([...eager.wrong, ...modest.wrong], []);
  const inFlight = [0, 1, 2, 3].reduce((sum, queueId) => sum + context.pop.queues.inFlight('T', 'G', queueId), 0);
  assert.equal(inFlight, eager.messages);
});

test('a waiting pull goes on as soon as its quota is deleted, and tools are not limited', async (t) => {
  const { broker, context, run } = await open(t, { 'Topic:T': { deliverMessages: 1 } }, 40);
  const fields = { topic: 'T', queueId: 0, queueOffset: 0, maxMsgNums: 32, sysFlag: 6, subscription: '*' };
  const pull = (consumerGroup: string) =>
    broker.ask(RequestCode.PULL_MESSAGE, { ...fields, consumerGroup, suspendTimeoutMillis: 15_000 });
  assert.equal(decodeMessages((await pull('G')).body).length, 1);
  const waiting = pull('G');
  assert.equal(decodeMessages((await pull('TOOLS_CONSUMER')).body).length, 10);
  context.quotas.delete('Topic:T');
  await run(STEP_MS);
  assert.equal((await waiting).code, ResponseCode.SUCCESS);
});

test('the name of a tool lifts no quota for an application', async (t) => {
  const { consumer, context, run } = await open(t, { 'Topic:T': { deliverMessages: 10 } }, 400);
  const replaying = consumer(1, 'gantry-replay-G');
  replaying.pull(0);
  await run(2000);
  assertNear(replaying.messages, 30, 0.2);

  t.mock.method(context.rights, 'callerOf', () => ({ username: 'shop', sourceIp: '127.0.0.1', isChecked: false }));
  t.mock.method(context.rights, 'refusalOfRead', () => undefined);
  const named = consumer(2, 'TOOLS_CONSUMER');
  named.pull(1);
  await run(2000);
  assertNear(named.messages, 10, 0.2);
});
