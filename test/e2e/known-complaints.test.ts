// What users of RocketMQ have complained of in public, as their clients would see it here.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  AdminClient,
  type ConsumeStatus,
  PullConsumer,
  PushConsumer,
  type ReceivedMessage,
  TransactionProducer,
} from '../../src/client/index.ts';
import { CollectingLogger, silentLogger } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { encodeBatch } from '../../src/message/index.ts';
import { RequestCode, ResponseCode } from '../../src/remoting/index.ts';
import { FakeClock, type StartBrokerOptions, startBroker, type TestBroker } from '../../src/testing/index.ts';
import { withProducer } from '../../src/testing/with-producer.test.support.ts';
import { type Fields, type Frame, sendFields, WirePeer } from './wire-peer.ts';

interface BrokerAndClients {
  readonly server: TestBroker;
  readonly admin: AdminClient;
  /** Asks the broker with a request of its own. */
  readonly ask: (code: number, fields: Fields, body?: string | Uint8Array) => Promise<Frame>;
  /** A consumer that is closed in the end; what it gets goes to `seen`. */
  readonly consume: (group: string, topics: readonly string[], how?: Consume) => Promise<PushConsumer>;
}

interface Consume {
  seen?: (message: ReceivedMessage) => ConsumeStatus | undefined;
  instanceName?: string;
}

async function withBroker(options: StartBrokerOptions, run: (world: BrokerAndClients) => Promise<void>): Promise<void> {
  const server = await startBroker(options);
  const admin = new AdminClient({ namesrvAddr: server.namesrvAddress, logger: silentLogger });
  await admin.start();
  const peer = await WirePeer.open(server.address);
  const consumers: PushConsumer[] = [];
  let opaque = 1;
  try {
    await run({
      server,
      admin,
      ask: (code, fields, body = '') => peer.call(code, opaque++, fields, Buffer.from(body)),
      consume: async (group, topics, { seen, instanceName } = {}) => {
        const consumer = new PushConsumer({
          namesrvAddr: server.namesrvAddress,
          group,
          consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
          logger: silentLogger,
          listener: async ([message]) => seen?.(message!) ?? 'CONSUME_SUCCESS',
          ...(instanceName === undefined ? {} : { instanceName }),
        });
        for (const topic of topics) consumer.subscribe(topic);
        await consumer.start();
        consumers.push(consumer);
        return consumer;
      },
    });
  } finally {
    await Promise.all(consumers.map((consumer) => consumer.close()));
    await peer.close();
    await admin.close();
    await server.stop();
  }
}

async function untilLater(done: () => boolean | Promise<boolean>, clock?: FakeClock): Promise<void> {
  await until(done, { everyMs: 1, step: () => clock?.advance(500) });
}

/** The messages of a topic, by a consumer that comes and goes. */
async function readAll(server: TestBroker, topic: string, count: number): Promise<ReceivedMessage[]> {
  const consumer = new PullConsumer({
    namesrvAddr: server.namesrvAddress,
    group: `read-${topic.replaceAll('%', '')}`,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    logger: silentLogger,
  });
  await consumer.start();
  try {
    await consumer.subscribe(topic);
    const all: ReceivedMessage[] = [];
    while (all.length < count) all.push(...(await consumer.poll()));
    return all;
  } finally {
    await consumer.close();
  }
}

test('what is set on a batch reaches each of its messages, beside its own', async () => {
  await withBroker({}, async ({ server, ask }) => {
    const texts = ['own\u0001a', 'own\u0001b\u0002', '', 'shared\u0001mine\u0002TAGS\u0001T1'];
    const members = texts.map((text) => ({ flag: 0, body: Buffer.from('x'), properties: Buffer.from(text) }));
    const shared = 'shared\u0001all\u0002KEYS\u0001k\u0002UNIQ_KEY\u0001batch\u0002WAIT\u0001true';
    const { code } = await ask(
      RequestCode.SEND_BATCH_MESSAGE,
      sendFields('B', { m: 'true', i: shared }),
      encodeBatch(members),
    );
    assert.equal(code, 0);
    const read = await readAll(server, 'B', texts.length);
    const wanted = [
      { own: 'a', shared: 'all', KEYS: 'k' },
      { own: 'b', shared: 'all', KEYS: 'k' },
      { shared: 'all', KEYS: 'k' },
      { shared: 'mine', TAGS: 'T1', KEYS: 'k' },
    ];
    assert.deepEqual(
      read.map(({ properties }) =>
        Object.fromEntries([...properties].filter(([name]) => !/^(MIN|MAX)_OFFSET$/.test(name))),
      ),
      wanted,
    );
  });
});

test('after a group gets more retry queues every failed message comes back', async () => {
  const clock = new FakeClock();
  await withBroker({ clock }, async ({ server, admin, consume }) => {
    await admin.createTopic('R', { readQueueNums: 1, writeQueueNums: 1 });
    await admin.createSubscriptionGroup('G', { retryQueueNums: 1, retryMaxTimes: 16, consumeEnable: true });
    const failed = new Set<string>();
    const back = new Set<string>();
    await consume('G', ['R'], {
      seen: (message) => {
        (message.reconsumeTimes === 0 ? failed : back).add(message.text());
        return message.reconsumeTimes === 0 ? 'RECONSUME_LATER' : 'CONSUME_SUCCESS';
      },
    });
    await admin.createSubscriptionGroup('G', { retryQueueNums: 4, retryMaxTimes: 16, consumeEnable: true });
    const bodies = Array.from({ length: 12 }, (_, i) => `m${i}`);
    await withProducer(server, async (producer) => {
      for (const body of bodies) await producer.send({ topic: 'R', body });
    });
    await untilLater(() => back.size === bodies.length, clock);
    assert.deepEqual([...back].sort(), [...failed].sort());
  });
});

test('dead letters are read and found by their key as they are', async () => {
  await withBroker({}, async ({ server, admin, ask }) => {
    const sent = await withProducer(server, (producer) =>
      producer.send({ topic: 'D', body: 'dead', keys: ['k1', 'k2'] }),
    );
    const offset = Number.parseInt(sent.offsetMsgId.slice(16), 16);
    const back = { offset, group: 'G', delayLevel: -1, originMsgId: sent.msgId, originTopic: 'D' };
    assert.equal((await ask(RequestCode.CONSUMER_SEND_MSG_BACK, back)).code, 0);
    const [letter] = await readAll(server, '%DLQ%G', 1);
    assert.equal(letter!.text(), 'dead');
    for (const key of ['k1', 'k2']) assert.equal((await admin.queryMessage('%DLQ%G', key)).length, 1, key);
    assert.equal((await admin.queryMessageByUniqueKey('%DLQ%G', sent.msgId)).length, 1);
  });
});

test('two members of a group with different topics each go on reading, and the log says that they disagree', async () => {
  const logger = new CollectingLogger();
  await withBroker({ logger }, async ({ server, admin, consume }) => {
    for (const topic of ['A', 'B']) await admin.createTopic(topic, { readQueueNums: 2, writeQueueNums: 2 });
    const seen: string[] = [];
    const note = (message: ReceivedMessage): undefined => void seen.push(message.text());
    const members = [
      await consume('G', ['A'], { instanceName: 'a', seen: note }),
      await consume('G', ['B'], { instanceName: 'b', seen: note }),
    ];
    await untilLater(() =>
      members.every((member) => member.assignment.filter((queue) => !queue.topic.startsWith('%')).length === 1),
    );
    for (let round = 0; round < 3; round++) {
      for (const member of members) await member.instance.heartbeatAll();
      seen.length = 0;
      await withProducer(server, async (producer) => {
        for (const member of members) {
          const queue = member.assignment.find(({ topic }) => !topic.startsWith('%'))!;
          await producer.send({ topic: queue.topic, body: queue.topic }, { queue });
        }
      });
      await untilLater(() => seen.length === 2);
      assert.deepEqual(seen.sort(), ['A', 'B']);
    }
    const told = logger.texts('warn').filter((text) => text.includes('subscribe to different topics'));
    assert.equal(told.length, 2);
  });
});

test('the offsets of a group that is offline are reset, and the group starts there', async () => {
  await withBroker({}, async ({ server, admin, consume }) => {
    await admin.createTopic('O', { readQueueNums: 1, writeQueueNums: 1 });
    const first: string[] = [];
    const before = await consume('G', ['O'], { seen: (message) => void first.push(message.text()) });
    await withProducer(server, async (producer) => {
      for (const body of ['1', '2', '3']) await producer.send({ topic: 'O', body });
    });
    await untilLater(() => first.length === 3);
    await before.close();
    assert.equal(await admin.consumerConnection('G'), undefined);
    const [preview] = await admin.resetOffset('G', 'O', 0, true, true);
    assert.deepEqual([preview![1], (await admin.consumerProgress('G', 'O')).diffTotal], [0, 0]);
    assert.deepEqual(
      (await admin.resetOffset('G', 'O', 0)).map(([, offset]) => offset),
      [0],
    );
    const again: string[] = [];
    await consume('G', ['O'], { seen: (message) => void again.push(message.text()) });
    await untilLater(() => again.length === 3);
    assert.deepEqual(again, first);
  });
});

test('a topic that was deleted and made anew delivers its first message at once, also to who never stopped', async () => {
  await withBroker({}, async ({ server, admin, ask, consume }) => {
    const make = (): Promise<void> => admin.createTopic('N', { readQueueNums: 1, writeQueueNums: 1 });
    const send = (...bodies: string[]): Promise<void> =>
      withProducer(server, async (producer) => {
        for (const body of bodies) await producer.send({ topic: 'N', body });
      });
    await make();
    const seen: string[] = [];
    await consume('G', ['N'], { seen: (message) => void seen.push(message.text()) });
    await send('1', '2', '3');
    await untilLater(() => seen.length === 3);
    const { offsets } = server.broker.internals;
    await untilLater(() => offsets.query('G', 'N', 0) === 3 || offsets.queryPull('G', 'N', 0) === 3);
    await admin.deleteTopic('N');
    assert.deepEqual(
      offsets.topicsOf('G').filter((topic) => topic === 'N'),
      [],
    );
    await make();
    await send('new 1', 'new 2', 'new 3', 'new 4', 'new 5');
    await untilLater(() => seen.length === 8);
    assert.deepEqual(seen.slice(3), ['new 1', 'new 2', 'new 3', 'new 4', 'new 5']);
    assert.equal((await ask(RequestCode.GET_MAX_OFFSET, { topic: 'N', queueId: 0 })).ext['offset'], '5');
  });
});

test('a compressed half message is readable after several checks', async () => {
  const clock = new FakeClock();
  await withBroker(
    { clock, config: { transactionCheckInterval: 1_000, transactionTimeOut: 1_000 } },
    async ({ server }) => {
      const text = 'long '.repeat(2_000);
      const checked: string[] = [];
      const producer = new TransactionProducer({
        namesrvAddr: server.namesrvAddress,
        group: 'P',
        logger: silentLogger,
        check: async (message) => (checked.push(message.text()) < 4 ? 'UNKNOW' : 'COMMIT_MESSAGE'),
      });
      await producer.start();
      await producer.sendInTransaction({ topic: 'H', body: text }, async () => 'UNKNOW');
      await untilLater(() => checked.length >= 4, clock);
      assert.deepEqual([...new Set(checked)], [text]);
      const [message] = await readAll(server, 'H', 1);
      assert.equal(message!.text(), text);
      await producer.close();
    },
  );
});

test('a message is found by each of its keys, whatever its producer’s clock said', async () => {
  await withBroker({}, async ({ admin, ask }) => {
    const DAY = 86_400_000;
    for (const [i, born] of [0, 1, Date.now() - 400 * DAY, Date.now() + 400 * DAY, Number.MAX_SAFE_INTEGER].entries()) {
      const id = `${i}`.repeat(32);
      const i1 = `KEYS\u0001a${i} b${i}\u0002UNIQ_KEY\u0001${id}\u0002TAGS\u0001t${i}`;
      const sent = await ask(RequestCode.SEND_MESSAGE_V2, sendFields('K', { g: String(born), i: i1 }), 'x');
      assert.equal(sent.code, 0);
      // As the tools of 5.5.0 ask: the last three days and all that is to come.
      const options = { begin: Date.now() - 3 * DAY };
      const { msgId } = sent.ext;
      await untilLater(async () => (await admin.queryMessage('K', `a${i}`, options)).length === 1);
      assert.equal((await admin.queryMessage('K', `b${i}`, options)).length, 1);
      assert.equal((await admin.queryMessageByUniqueKey('K', id, options)).length, 1);
      assert.equal((await admin.viewMessage(msgId!)).bornTimestamp, born);
      const byTag = {
        topic: 'K',
        key: `t${i}`,
        maxNum: 8,
        beginTimestamp: options.begin,
        endTimestamp: '9223372036854775807',
        indexType: 'T',
      };
      assert.equal((await ask(RequestCode.QUERY_MESSAGE, byTag)).code, 0, 'by tag');
    }
  });
});

test('a refusal names the limit in force, of body and properties apart', async () => {
  await withBroker({ storeConfig: { maxMessageSize: 2_000 } }, async ({ ask }) => {
    const long = await ask(RequestCode.SEND_MESSAGE_V2, sendFields('L'), 'x'.repeat(2_001));
    assert.equal(long.code, ResponseCode.MESSAGE_ILLEGAL);
    assert.match(
      long.remark!,
      /msg body length limit 2000B, msg properties length limit 32KB\. \(.*body.* 2001 .*2000/,
    );
    const properties = `p\u0001${'y'.repeat(40_000)}`;
    const wide = await ask(RequestCode.SEND_MESSAGE_V2, sendFields('L', { i: properties }), 'x');
    assert.equal(wide.code, ResponseCode.MESSAGE_ILLEGAL);
    assert.match(wide.remark!, /\(.*properties.* 40002 .*32767/);
  });
});

test('taking the write permission from a broker shows in its routes at once, and giving it back restores them', async () => {
  await withBroker({}, async ({ server, admin, ask }) => {
    await admin.createTopic('Both');
    await admin.createTopic('Read', { perm: 4 });
    const perms = async (): Promise<unknown[]> =>
      await Promise.all(['Both', 'Read'].map(async (topic) => (await admin.topicRoute(topic))?.queueDatas[0]?.perm));
    const settle = (wanted: readonly number[]): Promise<void> =>
      untilLater(async () => (await perms()).join() === wanted.join());
    await settle([6, 4]);
    for (let round = 0; round < 2; round++) {
      assert.equal((await ask(RequestCode.UPDATE_BROKER_CONFIG, {}, 'brokerPermission=4\n')).code, 0);
      await settle([4, 4]);
      assert.equal((await ask(RequestCode.UPDATE_BROKER_CONFIG, {}, 'brokerPermission=6\n')).code, 0);
      await settle([6, 4]);
      const namesrv = await WirePeer.open(server.namesrvAddress);
      const { brokerName } = server.broker.internals.config;
      assert.equal((await namesrv.call(RequestCode.WIPE_WRITE_PERM_OF_BROKER, 1, { brokerName })).code, 0);
      assert.deepEqual(await perms(), [4, 4]);
      assert.equal((await namesrv.call(RequestCode.ADD_WRITE_PERM_OF_BROKER, 2, { brokerName })).code, 0);
      assert.deepEqual(await perms(), [6, 4]);
      await namesrv.close();
    }
  });
});
