// Runs each rule of delivery against each way of reading. Those are the reading requests of the table, with a pop in
// each of its orders.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { silentLogger } from '../../../common/index.ts';
import { until } from '../../../common/until.test.support.ts';
import { decodeMessages } from '../../../message/index.ts';
import { lightQueueOf } from '../../../protocol/index.ts';
import {
  type Channel,
  LACKED_BYTES,
  MemoryBudget,
  RequestCode,
  type RequestKind,
  ResponseCode,
  ROOM_BYTES,
  requestCodes,
  requestName,
  requestRow,
} from '../../../remoting/index.ts';
import { type Answer, FakeChannel } from '../../broker-fixture.test.support.ts';
import { groupSnapshots } from '../../operate/diagnosis/group-snapshots.ts';
import { type Fields, LiteBroker } from '../lite/lite-broker.test.support.ts';

const ALL = ['m0', 'm1', 'm2', 'm3', 'm4'];
const WAITING: Fields = { pollTime: 20_000, suspendTimeoutMillis: 20_000, sysFlag: 6 };

const POP_ORDERS: Record<string, Fields> = {
  'without order': { order: false },
  'by queue': { order: true },
  'by key': { order: true, gantryOrder: 'key' },
};

/** Group G reads in one way. Each message is in queue 0 of topic P, and in its lite topic. */
class Reading {
  readonly world: LiteBroker;
  readonly context: LiteBroker['broker']['context'];
  readonly code: number;
  readonly fields: Fields;
  readonly queue: string;
  readonly channel = new FakeChannel();

  constructor(world: LiteBroker, code: number, fields: Fields) {
    this.fields = fields;
    this.world = world;
    this.context = world.broker.context;
    this.code = code;
    this.queue = code === RequestCode.POP_LITE_MESSAGE ? lightQueueOf('P', 's') : 'P';
  }

  get kind(): RequestKind {
    return requestRow(this.code).kind;
  }

  /** Each handler picks its own fields from these. */
  ask(more: Fields = {}): Promise<Answer> {
    const names = { consumerGroup: 'G', topic: 'P', queueId: 0, clientId: 'c', maxMsgNums: 32, maxMsgNum: 32 };
    const ofPull = { queueOffset: 0, sysFlag: 4, subscription: '*' };
    const ofPop = { invisibleTime: 10_000, pollTime: 0, bornTime: 0, order: true };
    return this.world.broker.ask(
      this.code,
      { ...names, ...ofPull, ...ofPop, ...this.fields, ...more },
      '',
      this.channel,
    );
  }

  /** Lets time pass until the answer is there. */
  async answer(asking: Promise<Answer> = this.ask()): Promise<Answer> {
    let answer: Answer | undefined;
    void asking.then((arrived) => {
      answer = arrived;
    });
    await until(
      async () => {
        await this.world.pass(20);
        return answer !== undefined;
      },
      { everyMs: 0 },
    );
    return answer!;
  }

  async fill(): Promise<void> {
    for (const body of ALL) assert.equal((await this.world.send('s', body, { __SHARDINGKEY: body })).code, 0);
  }

  /** A notification says only whether there are messages. */
  expect(answer: Answer, bodies: readonly string[]): void {
    if (this.code === RequestCode.NOTIFICATION) {
      assert.equal(answer.ext['hasMsg'], String(bodies.length > 0));
    } else {
      assert.deepEqual(
        decodeMessages(answer.body).map(({ body }) => Buffer.from(body).toString()),
        bodies,
        answer.remark ?? '',
      );
    }
  }

  /** A limit on messages or bytes does not concern a notification, which reads none. */
  expectLimited(answer: Answer, bodies: readonly string[]): void {
    this.expect(answer, this.code === RequestCode.NOTIFICATION ? ALL : bodies);
  }

  /** Takes all of the memory budget. Returns the function that gives it back. */
  exhaustMemory(): () => void {
    const memory = new MemoryBudget(this.context.clock, 1 << 20, silentLogger).unsent;
    Object.assign(this.channel, { memory });
    memory.add(1 << 30);
    return () => memory.add(-(1 << 30));
  }
}

type Rule = (reading: Reading, t: TestContext) => Promise<void>;

/** The refusal must reach a request that waits, and one that arrives. A peek can wait only for memory or a quota. */
function refusedAfter(change: (reading: Reading, t: TestContext) => unknown, remark: RegExp): Rule {
  return async (reading, t) => {
    t.mock.method(reading.context.rights, 'callerOf', () => ({ username: 'u', sourceIp: '', isChecked: true }));
    t.mock.method(reading.context.rights, 'refusalOfRead', () => undefined);
    const free = reading.exhaustMemory();
    const waitsForMessages = requestRow(reading.code).waitField !== undefined;
    if (!waitsForMessages) await reading.fill();
    const waiting = reading.ask(WAITING);
    await reading.world.pass(20);
    change(reading, t);
    free();
    if (waitsForMessages) await reading.fill();
    for (const answer of [await reading.answer(waiting), await reading.answer()]) {
      assert.deepEqual([answer.code, answer.body.length], [ResponseCode.NO_PERMISSION, 0]);
      assert.match(answer.remark!, remark);
    }
  };
}

const RULES: Record<string, Rule> = {
  "needs the broker's permission": refusedAfter(
    ({ context }) => Object.assign(context.config, { brokerPermission: 2 }),
    /brokerPermission is 2/,
  ),
  "needs the topic's permission": refusedAfter(
    ({ context }) => Object.assign(context.topics.select('P')!, { perm: 2 }),
    /perm of the topic is 2/,
  ),
  "needs the group's permission": refusedAfter(({ context }) => context.groups.disableConsume('G'), /consumeEnable/),
  "needs the user's rights": refusedAfter(
    ({ context }, t) => t.mock.method(context.rights, 'refusalOfRead', () => 'revoked'),
    /revoked/,
  ),

  async 'needs its topic and its group, in the order of RocketMQ'(reading) {
    const { SUBSCRIPTION_GROUP_NOT_EXIST: noGroup, TOPIC_NOT_EXIST: noTopic } = ResponseCode;
    reading.context.config.autoCreateSubscriptionGroup = false;
    assert.equal((await reading.ask({ topic: 'X' })).code, noTopic);
    assert.equal((await reading.ask({ consumerGroup: 'X' })).code, noGroup);
    assert.equal(
      (await reading.ask({ topic: 'X', consumerGroup: 'X' })).code,
      reading.kind === 'pull' ? noGroup : noTopic,
    );
  },

  async 'keeps within a quota'(reading) {
    await reading.fill();
    reading.context.quotas.set('Group:G', { deliverMessages: 1 });
    reading.expectLimited(await reading.answer(), ['m0']);
  },

  async 'follows a reset'(reading) {
    await reading.fill();
    reading.context.offsets.assignReset('G', reading.queue, 0, ALL.length);
    const answer = await reading.answer();
    reading.expect(answer, []);
    if (reading.kind === 'pull') assert.equal(answer.ext['nextBeginOffset'], String(ALL.length));
  },

  async 'misses nothing that was stored since its group began'(reading) {
    reading.context.config.initPopOffsetByCheckMsgInMem = false;
    await reading.fill();
    reading.expect(await reading.answer(reading.ask({ initMode: 1 })), ALL);
  },

  async 'gets no messages without memory, and gets them when it is free'(reading) {
    await reading.fill();
    const free = reading.exhaustMemory();
    reading.expectLimited(await reading.answer(), []);
    const waiting = reading.ask(WAITING);
    await reading.world.pass(20);
    free();
    reading.expect(await reading.answer(waiting), ALL);
    assert.equal((reading.channel as Channel).memory!.bytes, 0);
  },

  async 'tells a proxy how much room it needs'(reading) {
    await reading.fill();
    const answer = await reading.answer(reading.ask({ [ROOM_BYTES]: 1 }));
    reading.expectLimited(answer, []);
    reading.expectLimited(await reading.answer(reading.ask({ [ROOM_BYTES]: answer.ext[LACKED_BYTES] ?? 1 })), ['m0']);
  },

  async 'counts the messages that it takes'(reading) {
    await reading.fill();
    reading.expect(await reading.answer(), ALL);
    const { stats, traffic } = reading.context;
    const taken = reading.kind === 'look' ? 0 : ALL.length;
    assert.deepEqual([stats.getMessages, traffic.gets.find('P@G')?.messages ?? 0], [taken, taken]);
  },

  async 'shows its group as stuck if it takes the same message again and again'(reading) {
    const { channel, context, fields, queue, world } = reading;
    const member = {
      groupName: 'G',
      consumeType: 'CONSUME_PASSIVELY',
      messageModel: 'CLUSTERING',
      subscriptionDataSet: [{ topic: 'P', subString: '*' }],
    };
    await world.broker.ask(
      RequestCode.HEART_BEAT,
      {},
      JSON.stringify({ clientID: 'c', consumerDataSet: [member] }),
      channel,
    );
    const isStuck = async (): Promise<boolean> => {
      const { state, topics } = (await groupSnapshots(context, 'G'))[0]!;
      return state === 'stuck' || topics.some(({ queues }) => (queues[0]?.keys?.named[0]?.failures ?? 0) >= 3);
    };
    // Without order, a message comes back through the retry topic, and holds up no other.
    const blocks = fields['order'] !== false;
    await reading.fill();
    for (let i = 0; i < 3; i++) {
      assert.equal(await isStuck(), false);
      const answer = await reading.answer();
      if (blocks || i === 0) reading.expect(answer, ALL);
      await world.pass(11_000);
    }
    assert.equal(await isStuck(), blocks && reading.kind !== 'look');
    context.offsets.commit('c', 'G', queue, 0, ALL.length);
    assert.equal(await isStuck(), false);
  },
};

for (const code of requestCodes(({ kind }) => ['pull', 'pop', 'look'].includes(kind))) {
  const ways = code === RequestCode.POP_MESSAGE ? POP_ORDERS : { '': {} };
  for (const [way, fields] of Object.entries(ways)) {
    for (const [title, rule] of Object.entries(RULES)) {
      test([requestName(code), way, title].filter(Boolean).join(' '), async (t) => {
        const world = await LiteBroker.open();
        const { groups } = world.broker.context;
        await world.subscribe('c', ['s']);
        if (way !== '') groups.update([{ ...groups.find('G')!, attributes: new Map([['-lite.bind.topic', '']]) }]);
        await rule(new Reading(world, code, fields), t);
      });
    }
  }
}
