// Pops from a topic with batch queues: each member of a batch record is a job of its own. Also the pulls of clients that
// can't unpack such a record.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deflateSync } from 'node:zlib';
import { crc32, type JsonObject } from '../../../common/index.ts';
import { decodeMessages, encodeBatch, propertiesText, SysFlag } from '../../../message/index.ts';
import { SCHEDULE_TOPIC } from '../../../protocol/index.ts';
import { RequestCode } from '../../../remoting/index.ts';
import { Cursor } from '../../../store/read/cursor.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { openRecordAt } from '../../base/open-records.ts';
import { FakeChannel, messageWith } from '../../broker-fixture.test.support.ts';
import { numbered } from '../../broker-rig.test.support.ts';
import { registerSendBack } from '../../produce/send/send-back.ts';
import { registerConsumerManage } from '../../state/offset/consumer-manage.ts';
import { TopicConfig } from '../../state/topic/topic-config.ts';
import { messageInQueue } from '../popped/message-in-queue.ts';
import { popRetryOf } from '../popped/retry-message.ts';
import { ReviveBroker, ROUNDS_MS } from '../unordered/revive/revive-broker.test.support.ts';
import { type Fields, PopBroker, type Popped } from './pop-broker.test.support.ts';

const RETRY = '%RETRY%G_B';
const BATCH = SysFlag.NEED_UNWRAP | SysFlag.INNER_BATCH;
const INVISIBLE_MS = 30_000;
const HOUR_MS = 3_600_000;
const FAILURE = { gantryFailed: true, gantryLastError: 'away' };
const BY_KEY = { order: true, gantryOrder: 'key', gantryLease: true };
const bodiesOf = (popped: readonly Popped[]): string[] => popped.map(({ body }) => body);

type BatchBroker = PopBroker | ReviveBroker;

function makeTopic({ broker: { context } }: BatchBroker): void {
  const topic = new TopicConfig('B', { readQueueNums: 1, writeQueueNums: 1 });
  context.topics.update([{ topic, attributes: new Map([['+queue.type', 'BatchCQ']]) }]);
  context.groups.findOrCreate('G');
  for (const table of [context.topics, context.groups]) table.persistIfChanged();
}

async function opened(broker: Partial<BrokerConfig> = {}): Promise<PopBroker> {
  const w = await PopBroker.open({ broker });
  w.context.revive.start();
  makeTopic(w);
  return w;
}

/** The first letter of a body is its sharding key. */
function batchOf(bodies: readonly string[], more: Record<string, string> = {}): Uint8Array {
  return encodeBatch(
    bodies.map((body, flag) => {
      const properties = { UNIQ_KEY: `ID-${body}`, KEYS: `key-${body}`, __SHARDINGKEY: body[0]!, ...more };
      const text = propertiesText(new Map(Object.entries(properties)));
      return { flag, body: Buffer.from(body), properties: Buffer.from(text) };
    }),
  );
}

async function put(w: BatchBroker, body: Uint8Array, count: number, sysFlag = BATCH): Promise<void> {
  const properties = new Map([['INNER_NUM', String(count)]]);
  await w.settle(w.broker.put(messageWith({ topic: 'B', sysFlag, properties, body })));
  await w.settle(w.broker.dispatched());
}

function send(w: BatchBroker, bodies: readonly string[], isCompressed = false): Promise<void> {
  const body = batchOf(bodies);
  if (!isCompressed) return put(w, body, bodies.length);
  return put(w, deflateSync(body), bodies.length, BATCH | SysFlag.COMPRESSED | SysFlag.COMPRESSION_ZLIB);
}

async function pop(w: PopBroker, fields: Fields = {}): Promise<Popped[]> {
  return (await w.pop({ topic: 'B', invisibleTime: INVISIBLE_MS, ...fields })).popped;
}

test('a pop delivers the members of a batch as ordinary messages, and no more than were asked for', async () => {
  const w = await opened();
  await send(w, ['a', 'b', 'c']);
  await w.send(['single'], { topic: 'B' });
  await send(w, ['d', 'e'], true);
  const first = await pop(w, { maxMsgNums: 2 });
  const second = await pop(w);
  assert.deepEqual(
    [bodiesOf(first), bodiesOf(second)],
    [
      ['a', 'b'],
      ['c', 'single', 'd', 'e'],
    ],
  );
  const { bodyCrc, flag, messageId, properties, queueOffset, sysFlag } = second[3]!.message;
  assert.deepEqual(
    { bodyCrc, flag, messageId, keys: properties.get('KEYS'), queueOffset, sysFlag },
    { bodyCrc: crc32(Buffer.from('e')), flag: 1, messageId: 'ID-e', keys: 'key-e', queueOffset: 5, sysFlag: 0 },
  );
  assert.equal(w.context.pop.queues.inFlight('B', w.group, 0), 6);
  for (const one of [...first, ...second]) assert.equal((await w.ack(one)).code, 0);
  assert.equal(w.context.pop.queues.inFlight('B', w.group, 0), 0);
  assert.equal(w.context.offsets.query(w.group, 'B', 0), 6);
});

test('a batch of more messages than a check point can name is delivered over several pops', async () => {
  const w = await opened();
  await send(w, numbered(70));
  const pops = [await pop(w), await pop(w), await pop(w), await pop(w)];
  assert.deepEqual(
    pops.map(({ length }) => length),
    [32, 32, 6, 0],
  );
  assert.deepEqual(bodiesOf(pops.flat()), numbered(70));
});

test('a pop takes only as many members of a compressed batch as fit into its memory', async () => {
  const w = await opened();
  const bodies = [...'abc'].map((letter) => letter.repeat(100_000));
  const members = bodies.map((body) => ({ flag: 0, body: Buffer.from(body), properties: Buffer.alloc(0) }));
  await put(w, deflateSync(encodeBatch(members)), 3, BATCH | SysFlag.COMPRESSED);
  for (const body of bodies) assert.deepEqual(bodiesOf(await pop(w)), [body]);
});

const STORES: Record<string, Partial<BrokerConfig>> = {
  'check points': {},
  'the merge buffer': { enablePopBufferMerge: true },
};

/** Each way leaves a message unfinished, and returns after how long it is due. */
const WAYS: Record<string, (w: PopBroker, one: Popped) => Promise<number>> = {
  'its invisible time ends': async () => INVISIBLE_MS,
  'it fails with a short wait': async (w, one) => changed(w, one, 2000, FAILURE),
  'it fails with a long wait': async (w, one) => changed(w, one, HOUR_MS, FAILURE),
  'its renewed lease ends': async (w, one) => changed(w, one, 40_000, { gantryLease: true, gantryFailed: false }),
};

async function changed(w: PopBroker, one: Popped, ms: number, fields: Fields): Promise<number> {
  assert.equal((await w.settle(w.change(one, ms, fields))).code, 0);
  return ms;
}

for (const [store, config] of Object.entries(STORES)) {
  for (const [way, leave] of Object.entries(WAYS)) {
    test(`with ${store}, a member of a batch comes back alone if ${way}`, async () => {
      const w = await opened(config);
      await send(w, ['a', 'b', 'c']);
      await send(w, ['d', 'e', 'f'], true);
      const popped = await pop(w);
      assert.equal(popped.length, 6);
      let dueMs = INVISIBLE_MS;
      for (const one of popped) {
        if ('bdf'.includes(one.body)) dueMs = Math.max(dueMs, await leave(w, one));
        else await w.ack(one);
      }
      await w.pass(dueMs, dueMs / 20);
      await w.pass(ROUNDS_MS, 500);
      const retries = (await w.drain(RETRY)).map(({ messageId, reconsumeTimes }) => `${messageId} ${reconsumeTimes}`);
      assert.deepEqual(retries.sort(), ['ID-b 1', 'ID-d 1', 'ID-f 1']);
    });
  }
}

test('in order by queue, the offset stops at the member that has failed, which comes back first', async () => {
  const w = await opened();
  await send(w, ['a', 'b', 'c']);
  const [a, b] = await pop(w, { order: true, maxMsgNums: 2 });
  await w.ack(a!);
  await w.change(b!, 2000, FAILURE);
  assert.equal(w.context.offsets.query(w.group, 'B', 0), 1);
  assert.deepEqual(await pop(w, { order: true }), []);
  await w.pass(2000);
  const again = await pop(w, { order: true });
  assert.deepEqual(bodiesOf(again), ['b', 'c']);
  assert.equal(again[0]!.message.properties.get('GANTRY_LAST_ERROR'), 'away');
  for (const one of again) await w.ack(one);
  assert.equal(w.context.offsets.query(w.group, 'B', 0), 3);
});

test('in order by key, a failed member holds back only the later messages of its own key', async () => {
  const w = await opened();
  await send(w, ['a1', 'b1', 'a2', 'b2']);
  await send(w, ['a3', 'b3'], true);
  const runs: string[] = [];
  const work = async (): Promise<void> => {
    for (let popped = await pop(w, BY_KEY); popped.length > 0; popped = await pop(w, BY_KEY)) {
      for (const one of popped) {
        const fails = one.body === 'b1' && !runs.includes('b1');
        runs.push(one.body);
        await (fails ? w.change(one, 2000, FAILURE) : w.ack(one));
      }
    }
  };
  await work();
  assert.deepEqual(runs, ['a1', 'b1', 'a2', 'a3']);
  await w.pass(2000);
  await work();
  assert.deepEqual(runs.slice(4), ['b1', 'b2', 'b3']);
  assert.equal(w.context.offsets.query(w.group, 'B', 0), 6);
});

test('in order by key, a restart in the middle of a long batch loses no member', async () => {
  const w = await opened();
  const bodies = numbered(100).map((name, at) => `${'abc'[at % 3]}${name}`);
  await send(w, bodies);
  const runs: string[] = [];
  const round = async (): Promise<void> => {
    for (const one of await pop(w, BY_KEY)) {
      runs.push(one.body);
      await w.ack(one);
    }
  };
  for (let left = 5; left > 0; left--) await round();
  await w.settle(w.context.store.flushLog());
  const { groups, offsets, orders } = w.context;
  for (const table of [groups, orders, orders.byKey, offsets]) table.persist();
  await w.kill();
  for (const table of [w.context.orders, w.context.orders.byKey]) table.load();
  await w.pass(2 * INVISIBLE_MS);
  for (let left = 40; left > 0; left--) await round();
  const byKey = (all: readonly string[]) => [...'abc'].map((key) => all.filter((body) => body.startsWith(key)));
  assert.deepEqual(byKey(runs), byKey(bodies));
});

test('in order by key, a state that release 0.9 has saved skips no member', async () => {
  const w = await opened();
  await send(w, ['a', 'b', 'c']);
  const place = { topic: 'B', group: 'G', queueId: 0 };
  const { offsets, orders, store } = w.context;
  offsets.commit('test', 'G', 'B', 0, 0);
  // That release saw one message without a key, and went on behind the batch.
  const old = orders.byKey.of(place, 0);
  old.scan('', (await w.settle(messageInQueue(store, place, 0)))!);
  old.scanned = 3;
  orders.byKey.adoptEntry(old.id, orders.byKey.entry(old.id) as JsonObject);
  assert.deepEqual(bodiesOf(await pop(w, BY_KEY)), ['a', 'b', 'c']);

  const entry = orders.byKey.entry(old.id) as JsonObject;
  assert.equal(entry['markStoreMs'], undefined, 'that release must discard the new entry');
  orders.byKey.adoptEntry(old.id, entry);
  assert.deepEqual(await pop(w, BY_KEY), []);
});

test('each offset of a batch yields its own member, and one retry', async () => {
  const w = await opened();
  const stale = { POP_CK: 'stale', INNER_NUM: '2' };
  await put(w, batchOf(['a', 'b'], stale), 2);
  for (const [offset, body] of ['a', 'b'].entries()) {
    const message = await w.settle(messageInQueue(w.context.store, { topic: 'B', queueId: 0 }, offset));
    assert.deepEqual([...message!.properties.keys()].sort(), ['KEYS', 'UNIQ_KEY', '__SHARDINGKEY']);
    const delivery = { group: 'G', popTime: 1, attempts: 1, lastError: undefined, countsUnseen: false };
    const retry = await w.settle(popRetryOf(w.context, message!, delivery));
    assert.equal(`${Buffer.from(retry.body)} ${retry.properties.get('KEYS')}`, `${body} key-${body}`);
  }
  assert.equal(await w.settle(messageInQueue(w.context.store, { topic: 'B', queueId: 0 }, 2)), undefined);
});

test('a send-back makes a dead letter of the member that it names, or else of each member', async () => {
  const w = await opened();
  registerSendBack(w.broker, w.context);
  await send(w, ['a', 'b', 'c']);
  const offset = (await pop(w))[0]!.message.physicalOffset;
  for (const originMsgId of ['ID-b', 'unknown']) {
    const fields = { group: 'G', offset, delayLevel: -1, originMsgId };
    assert.equal((await w.settle(w.ask(RequestCode.CONSUMER_SEND_MSG_BACK, fields))).code, 0);
  }
  await w.settle(w.broker.dispatched());
  assert.deepEqual(await w.bodies('%DLQ%G'), ['b', 'a', 'b', 'c']);
});

async function withPulledBatch(bodies: readonly string[] = ['a', 'b', 'c']) {
  const w = await openedForPulls();
  await send(w, bodies);
  const pullFrom = (queueOffset: number) => pull(w, { language: 'CPP', version: 63 }, { queueOffset });
  const { offsetMessageId, physicalOffset: offset } = (await pullFrom(0)).messages[0]!;
  const sendBack = async (fields: Fields = {}): Promise<number> =>
    (await w.ask(RequestCode.CONSUMER_SEND_MSG_BACK, { group: 'G', offset, delayLevel: 1, ...fields })).code;
  const retries = async (): Promise<string[]> => {
    await w.settle(w.broker.dispatched());
    return await w.bodies(SCHEDULE_TOPIC);
  };
  return { w, offsetMessageId, pullFrom, retries, sendBack };
}

test('the send-backs of one delivery of a batch retry it once, if they name no member', async () => {
  const { offsetMessageId, pullFrom, retries, sendBack, w } = await withPulledBatch(numbered(40));
  assert.deepEqual(await w.settle(Promise.all([sendBack(), sendBack()])), [0, 0]);
  await pullFrom(32);
  w.clock.advance(60_000);
  for (const originMsgId of ['', 'null', 'unknown', offsetMessageId]) {
    assert.equal(await w.settle(sendBack({ originMsgId })), 0);
  }
  assert.deepEqual(await retries(), numbered(40));
});

test('an id that only occurs in the bytes of a member does not select that member', async () => {
  for (const originMsgId of ['null', 'key-b']) {
    const { retries, sendBack, w } = await withPulledBatch(['null', 'b']);
    await w.settle(sendBack({ originMsgId }));
    assert.deepEqual(await retries(), ['null', 'b']);
  }
});

test('a batch is retried again for another delivery, for another group, and when its copies may be gone', async () => {
  const { pullFrom, retries, sendBack, w } = await withPulledBatch();
  const { offsets, topics } = w.context;
  let expected = 0;
  for (const [what, happen] of Object.entries({
    'the first failure': () => {},
    'the consumer goes back': () => pullFrom(1),
    'a reset': () => offsets.assignReset('G', 'B', 0, 0),
    'the retry topic is deleted': () => topics.delete('%RETRY%G'),
    'a long time': () => w.clock.advance(HOUR_MS),
  })) {
    await happen();
    for (let i = 0; i < 2; i++) await w.settle(sendBack());
    expected += 3;
    assert.equal((await retries()).length, expected, what);
  }
  await w.settle(sendBack({ group: 'H' }));
  await w.settle(sendBack({ originMsgId: 'ID-c' }));
  await w.settle(sendBack({ delayLevel: -1 }));
  assert.deepEqual((await retries()).slice(expected), [...'abcc']);
  assert.deepEqual(await w.bodies('%DLQ%G'), [...'abc']);
});

test('if the copies of a batch are not stored, every send-back that waits for them is refused', async (t) => {
  const { retries, sendBack, w } = await withPulledBatch();
  const failures: Array<(error: Error) => void> = [];
  const durable = t.mock.method(w.context.topics, 'durable', () => new Promise((_, fail) => failures.push(fail)));
  const answers = Promise.all([sendBack(), sendBack()]);
  await w.pass(100);
  for (const fail of failures) fail(new Error('the disk is broken'));
  assert.deepEqual(await w.settle(answers), [1, 1]);
  durable.mock.restore();
  assert.equal(await w.settle(sendBack()), 0);
  assert.deepEqual(await retries(), [...'abc']);
});

test('the failures and send-backs of many members share the reads of their batch', async (t) => {
  const w = await opened();
  registerSendBack(w.broker, w.context);
  await send(w, numbered(30), true);
  const popped = await pop(w);
  const storeSize = (await w.context.store.recordAt(popped[0]!.message.physicalOffset))!.length;
  const [copies, reads] = [t.mock.method(Cursor.prototype, 'copy'), t.mock.method(w.context.store, 'recordAt')];
  const sendBack = ({ message: { messageId: originMsgId, physicalOffset: offset } }: Popped) =>
    w.ask(RequestCode.CONSUMER_SEND_MSG_BACK, { group: 'G', offset, delayLevel: -1, originMsgId });
  for (const some of [popped.slice(0, 20), popped.slice(20)]) {
    await w.settle(Promise.all(some.flatMap((one) => [w.change(one, 600_000, FAILURE), sendBack(one)])));
  }
  const ofBatch = copies.mock.calls.filter((call) => call.arguments[0].length === storeSize);
  assert.deepEqual([ofBatch.length, reads.mock.callCount()], [1, 1]);
  await w.settle(w.broker.dispatched());
  assert.deepEqual(await w.bodies('%DLQ%G'), numbered(30));
});

test('after a truncation, the members at the same position are those of the new batch', async () => {
  const w = await opened();
  const { store } = w.context;
  for (const bodies of ['ab', 'cd']) {
    await send(w, [...bodies]);
    const member = await w.settle(messageInQueue(store, { topic: 'B', queueId: 0 }, 1));
    assert.deepEqual([member!.messageId, member!.physicalOffset], [`ID-${bodies[1]}`, 0]);
    assert.ok(await w.settle(store.truncateTo(0)));
  }
});

test('only the batches that were used last stay in memory', async (t) => {
  const w = await opened();
  const body = deflateSync(encodeBatch([{ flag: 0, body: Buffer.alloc(3_000_000), properties: Buffer.alloc(0) }]));
  const positions: number[] = [];
  for (let n = 0; n < 8; n++) {
    positions.push(w.context.store.watermarks.wrote);
    await put(w, body, 1, BATCH | SysFlag.COMPRESSED);
  }
  const reads = t.mock.method(w.context.store, 'recordAt');
  for (const at of [...positions, positions[7]!, positions[0]!]) await w.settle(openRecordAt(w.context.store, at));
  assert.deepEqual(
    reads.mock.calls.map((call) => call.arguments[0]),
    [...positions, positions[0]],
  );
});

test('a record that is no valid batch is one message, which comes back and blocks no ordered queue', async () => {
  const w = await opened();
  await put(w, Buffer.from('no batch at all, but long enough'), 3);
  await put(w, batchOf(['more', 'members', 'than offsets']), 2);
  await send(w, ['last']);
  const popped = await pop(w);
  assert.deepEqual(
    popped.map(({ message }) => `${message.queueOffset} ${message.sysFlag}`),
    ['0 0', '3 0', '5 0'],
  );
  await w.pass(INVISIBLE_MS + ROUNDS_MS, 500);
  assert.deepEqual(await w.bodies(RETRY), bodiesOf(popped));

  const offsets: number[] = [];
  for (let left = 6; left > 0; left--) {
    for (const one of await pop(w, { consumerGroup: 'H', order: true, maxMsgNums: 1 })) {
      offsets.push(one.message.queueOffset);
      await w.ack(one, { consumerGroup: 'H' });
    }
  }
  assert.deepEqual(offsets, [0, 3, 5]);
});

test('in a check point of RocketMQ or of release 0.9, the first offset of a batch names all its members', async () => {
  const w = await new ReviveBroker().start();
  makeTopic(w);
  await send(w, ['a', 'b', 'c']);
  await send(w, ['d', 'e'], true);
  await send(w, ['f', 'g', 'h']);
  await w.pop([0, 3], { topic: 'B' });
  await w.pop([6], { topic: 'B' });
  await w.pass(5000 + ROUNDS_MS, 100);
  assert.deepEqual(await w.revivedBodies('B'), [...'abcdeg']);
  await w.stop();
});

test('the least offset of a batch queue is -1 until it has a message, and that of another queue is 0', async () => {
  const world = await PopBroker.open();
  registerConsumerManage(world.broker, world.context);
  const topic = new TopicConfig('B', { readQueueNums: 1, writeQueueNums: 1 });
  world.context.topics.update([{ topic, attributes: new Map([['+queue.type', 'BatchCQ']]) }]);
  const least = async (name: string): Promise<string | undefined> =>
    (await world.ask(RequestCode.GET_MIN_OFFSET, { topic: name, queueId: 0 })).ext['offset'];
  assert.deepEqual([await least('B'), await least('T')], ['-1', '0']);
  await world.broker.put(messageWith({ topic: 'B' }));
  await world.broker.dispatched();
  assert.equal(await least('B'), '0');
});

async function pull(w: PopBroker, sender: { language: string; version: number }, fields: Fields) {
  const asked = {
    consumerGroup: 'G',
    topic: 'B',
    queueId: 0,
    maxMsgNums: 32,
    sysFlag: 4,
    subscription: '*',
    ...fields,
  };
  const { body, ext } = await w.broker.ask(
    RequestCode.PULL_MESSAGE,
    asked,
    '',
    Object.assign(new FakeChannel(), sender),
  );
  return { messages: decodeMessages(body), next: Number(ext['nextBeginOffset']) };
}

async function openedForPulls(): Promise<PopBroker> {
  const w = await opened();
  w.broker.registerRest();
  return w;
}

for (const [name, language, version, fields] of [
  ['Python', 'CPP', 63, {}],
  ['Go', 'GO', 317, {}],
  ['Java 4.9', 'JAVA', 407, {}],
  ['an old client behind a proxy', 'JAVA', 513, { bname: 'broker-a' }],
  ['an unknown client', 'RUST', 513, { maxMsgBytes: 1 << 20 }],
] as const) {
  test(`a pull gets the members of a batch as ordinary messages (${name})`, async () => {
    const w = await openedForPulls();
    await send(w, ['a']);
    await send(w, ['b', 'c', 'd'], true);
    await w.send(['single'], { topic: 'B' });
    const { messages, next } = await pull(w, { language, version }, { ...fields, queueOffset: 0 });
    assert.deepEqual(
      messages.map(({ body, queueOffset }) => `${queueOffset} ${Buffer.from(body)}`),
      ['0 a', '1 b', '2 c', '3 d', '4 single'],
    );
    assert.equal(next, 5);
  });
}

test('a pull continues inside a long batch, and only what it got counts as pulled', async () => {
  const w = await openedForPulls();
  await send(w, numbered(70));
  const bodies: string[] = [];
  for (const [queueOffset, end] of [
    [0, 32],
    [32, 64],
    [64, 70],
  ] as const) {
    const { messages, next } = await pull(w, { language: 'GO', version: 317 }, { queueOffset });
    bodies.push(...messages.map(({ body }) => Buffer.from(body).toString()));
    assert.deepEqual([next, w.context.offsets.of('G', 'B').pulled.get(0)], [end, end]);
  }
  assert.deepEqual(bodies, numbered(70));
});

test("a pull of Java's client 5.x gets the batch as it is stored", async () => {
  const w = await openedForPulls();
  await send(w, ['a', 'b']);
  const { messages, next } = await pull(
    w,
    { language: 'JAVA', version: 413 },
    { queueOffset: 0, bname: 'broker-a', maxMsgBytes: 1 << 20 },
  );
  assert.deepEqual([messages.map(({ sysFlag }) => sysFlag), next], [[BATCH], 2]);
});
