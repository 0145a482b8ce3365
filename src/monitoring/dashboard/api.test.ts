import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Producer, PushConsumer, SimpleConsumer, TransactionProducer } from '../../client/index.ts';
import { FakeClock, silentLogger, systemClock } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { MemoryFileSystem } from '../../io/index.ts';
import { createOffsetMessageId } from '../../message/index.ts';
import { RemotingClient, RequestCode } from '../../remoting/index.ts';
import type { TestBroker } from '../../testing/index.ts';
import { brokerOf } from '../../testing/whole.test.support.ts';
import type { MessageList } from './api.ts';
import { position, world } from './dashboard.test.support.ts';
import { Cached } from './server/cached.ts';

const topic = 'orders';
const group = 'billing';
const DEAD_LETTER = { topic: '%DLQ%billing', queue: 0, offset: 0 };
const bodies = ({ rows }: MessageList): unknown[] => rows.map((row) => row.preview);
const clientOptions = (mq: TestBroker) => ({ namesrvAddr: mq.namesrvAddress, group, logger: silentLogger });

test('overview and lists show traffic, lag and what is wrong', async (t) => {
  const clock = new FakeClock();
  const { mq, api } = await world(t, {}, { clock });
  await api.logIn();
  for (const body of 'abcd') await api.post('send', { topic, body, queue: 0 });
  position(brokerOf(mq), group, topic, 1);
  clock.advance(2000);
  await mq.advance('2m');
  const overview = await api.get('overview');
  assert.equal(overview.marks.wrote, mq.broker.internals.store.watermarks.wrote);
  assert.deepEqual(
    overview.samples.map((sample) => sample[1]),
    [2],
  );
  assert.deepEqual(
    overview.topics.map(({ name, messages }) => [name, messages]),
    [[topic, 4]],
  );
  assert.deepEqual(
    overview.groups.map(({ name, lag }) => [name, lag]),
    [[group, 3]],
  );
  assert.equal(overview.problems.find(({ id }) => id === 'consumers-behind')?.figures['group'], group);
  assert.deepEqual((await api.get('topic', { name: topic })).groups, [{ name: group, lag: 3 }]);
  assert.deepEqual(
    (await api.get('group', { name: group })).rows.map(({ offset, lag }) => [offset, lag]),
    [
      [1, 3],
      [0, 0],
    ],
  );
  assert.equal((await api.get('topics', { filter: 'tbw' })).total, 0);
  assert.equal((await api.get('topics', { filter: 'tbw', system: true, page: 9 })).rows[0]?.name, 'TBW102');
});

test('messages are found by key, id, time and offset, and pages neither skip nor repeat', async (t) => {
  const { mq, api } = await world(t, { clock: new FakeClock() });
  await api.logIn();
  const all = Array.from({ length: 40 }, (_, i) => `body ${i}`);
  const sent = [];
  for (const [i, body] of all.entries()) {
    if (i === 38) await mq.advance('10s');
    sent.push(await api.post('send', { topic, body, keys: `key${i % 20}`, queue: i % 3 === 0 ? 0 : 1 }));
  }
  const find = async (query: object): Promise<unknown[]> => {
    const page = await api.get('messages', { topic, ...query });
    return [...bodies(page), ...(page.next === undefined ? [] : await find({ ...query, cursor: page.next }))];
  };
  assert.deepEqual(await find({}), all.toReversed());
  assert.deepEqual(await find({ by: 'time', time: 0 }), all);
  assert.deepEqual(await find({ by: 'time', time: mq.now() - 5000 }), all.slice(38));
  assert.deepEqual(await find({ by: 'offset', queue: 0, offset: 12 }), ['body 36', 'body 39']);
  assert.deepEqual(await find({ by: 'offset', queue: 0, offset: 999 }), []);
  assert.deepEqual(await find({ by: 'key', key: 'key7' }), ['body 27', 'body 7']);
  assert.deepEqual(await find({ by: 'id', id: sent[5]!.id }), ['body 5']);
  assert.deepEqual(await find({ by: 'id', topic: '', id: ` ${sent[6]!.offsetId.toLowerCase()} ` }), ['body 6']);
});

test('a search by key says that its list is cut exactly if there are more messages', async (t) => {
  const { mq, api } = await world(t, { storeConfig: { maxMsgsNumBatch: 10 } });
  await api.logIn();
  const listed = async () => {
    const { cut, rows } = await api.get('messages', { topic, by: 'key', key: 'many' });
    return [rows.length, rows[0]?.preview, cut];
  };
  for (let n = 1; n <= 64; n++) await mq.publish(topic, { body: `body ${n}`, keys: 'many' });
  assert.deepEqual(await listed(), [64, 'body 64', false]);
  await mq.publish(topic, { body: 'body 65', keys: 'many' });
  assert.deepEqual(await listed(), [64, 'body 65', true]);
});

test('long, compressed and binary bodies are shown in part and downloaded whole', async (t) => {
  const { mq, api } = await world(t);
  const long = '汉'.repeat(50_000);
  await mq.publish(topic, long);
  await mq.publish(topic, Uint8Array.of(0xff, 0, 1));
  const [binary, zipped] = await Promise.all(
    (await api.get('messages', { topic })).rows.map((row) => api.get('message', row.place)),
  );
  assert.deepEqual(zipped!.body, { bytes: 150_000, compressed: true, cut: true, text: long.slice(0, 21_845) });
  assert.equal(Buffer.from((await api.get('body', zipped!.place)).base64, 'base64').toString(), long);
  assert.equal(binary!.body.text, undefined);
  assert.equal(binary!.fields.find(({ name }) => name === 'BODY')?.hex, 'ff0001');
});

test('a body that unpacks to too much is left packed', async (t) => {
  const { mq, api } = await world(t);
  const producer = new Producer({ ...clientOptions(mq), maxMessageSize: 20e6 });
  await producer.start();
  await producer.send({ topic, body: Buffer.alloc(17e6) }).finally(() => producer.close());
  const [row] = (await api.get('messages', { topic })).rows;
  assert.match((await api.get('message', row!.place)).body.fault!, /cannot be decompressed/);
});

test('the messages of a batch record are shown one by one', async (t) => {
  const { mq, api } = await world(t, { topics: { orders: { attributes: { 'queue.type': 'BatchCQ' } } } });
  const producer = new Producer(clientOptions(mq));
  await producer.start();
  await producer.sendBatch(['a', 'b', 'c'].map((body) => ({ topic, body }))).finally(() => producer.close());
  const list = await api.get('messages', { topic });
  assert.deepEqual(bodies(list), ['c', 'b', 'a']);
  assert.equal((await api.get('message', list.rows[1]!.place)).body.text, 'b');
});

test('a record inside a body is not found as a message', async (t) => {
  const { mq, api } = await world(t);
  const { store, storeHost } = mq.broker.internals;
  await mq.publish(topic, 'real');
  const inner = Buffer.from((await store.recordAt(0))!);
  const bodyAt = inner.length + 88;
  inner.writeBigInt64BE(BigInt(bodyAt), 28);
  await mq.publish(topic, inner);
  await assert.rejects(api.get('messages', { by: 'id', id: createOffsetMessageId(storeHost, bodyAt) }), /404/);
});

test('a send creates its topic, and takes properties with any line ending', async (t) => {
  const { mq, api } = await world(t);
  await api.logIn();
  await api.post('send', {
    topic: 'fresh',
    body: ' x ',
    tag: 'paid',
    properties: '\ufeffa = 1=2\r\n\r\n城市=杭州\rc=3\n',
  });
  const [message] = await mq.messages('fresh');
  assert.deepEqual(
    ['TAGS', 'a', '城市', 'c'].map((name) => message!.properties.get(name)),
    ['paid', '1=2', '杭州', '3'],
  );
});

test('a preview changes nothing, and its reset does not skip later messages', async (t) => {
  const { mq, api } = await world(t, { clock: new FakeClock() });
  await api.logIn();
  for (const body of 'abc') await api.post('send', { topic, body, queue: 0 });
  position(brokerOf(mq), group, topic, 1);
  const preview = await api.post('reset', { group, topic });
  assert.deepEqual(preview.moves, [
    { queue: 0, from: 1, to: 3 },
    { queue: 1, to: 0 },
  ]);
  assert.equal(mq.committedOffset(group, topic, 0), 1);
  await mq.advance('1s');
  await api.post('send', { topic, body: 'later', queue: 0 });
  const { expected, ...shown } = preview;
  assert.deepEqual(await api.post('reset', { group, topic, time: preview.time, expected, apply: true }), shown);
  assert.equal(mq.committedOffset(group, topic, 0), 3);
  await assert.rejects(api.post('reset', { group, topic, queue: 0, offset: 99, apply: true }), /409.*range/);
  await assert.rejects(api.post('reset', { group, topic, offset: 0, apply: true }), /400 queue is missing/);
});

test('the reset of a broadcasting group counts from its slowest member, and names the absent ones', async (t) => {
  const { mq, api } = await world(t);
  await api.logIn();
  const own = { fs: new MemoryFileSystem(), localOffsetStoreDir: '/own', handler() {} };
  const member = new PushConsumer({
    ...clientOptions(mq),
    ...own,
    messageModel: 'BROADCASTING',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
  });
  member.subscribe(topic);
  await member.start();
  t.after(() => member.close());
  for (const body of 'abc') await api.post('send', { topic, body, queue: 0 });
  await until(() => [...member.instance.consumer(group)!.offsets(topic)].some(([, offset]) => offset === 3));
  const { config, offsets } = mq.broker.internals;
  offsets.starts.noteMember(group, topic, 'away');
  const { broadcasts, moves } = await api.post('reset', { group, topic, queue: 0, time: 0, apply: true });
  assert.deepEqual(moves, [{ queue: 0, from: 3, to: 0 }]);
  assert.deepEqual(broadcasts, [{ broker: config.brokerName, moved: 'connected', unmoved: ['away'] }]);
});

test('a dead letter reaches its push consumer again, or its topic', async (t) => {
  const { mq, api } = await world(t, { topics: [topic, '%RETRY%billing'] });
  await api.logIn();
  const { msgId } = await mq.publish(topic, 'poison');
  const got: string[] = [];
  const consumer = new PushConsumer({
    ...clientOptions(mq),
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    maxReconsumeTimes: 0,
    listener: async ([message]) =>
      got.push(`${message!.topic} ${message!.msgId}`) === 1 ? 'RECONSUME_LATER' : 'CONSUME_SUCCESS',
  });
  consumer.subscribe(topic);
  await consumer.start();
  try {
    await mq.waitUntilConsumed(group, { topic, timeoutMs: 60_000 });
    await api.post('resend', DEAD_LETTER);
    await mq.waitUntilConsumed(group, { topic: '%RETRY%billing', timeoutMs: 60_000 });
  } finally {
    await consumer.close();
  }
  assert.deepEqual(got, [`orders ${msgId}`, `orders ${msgId}`]);
  await api.post('resend', { ...DEAD_LETTER, to: 'topic' });
  assert.deepEqual(bodies(await api.get('messages', { topic })), ['poison', 'poison']);
});

test('a dead letter reaches a consumer that pops', async (t) => {
  const { mq, api } = await world(t);
  await api.logIn();
  const { msgId } = await mq.publish(topic, 'poison');
  const consumer = new SimpleConsumer({
    ...clientOptions(mq),
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    awaitDurationMs: 30_000,
    invisibleDurationMs: 60_000,
  });
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  await consumer.subscribe(topic);
  await consumer.start();
  try {
    await consumer.receive();
    await mq.advance('2m');
    const [retried] = await consumer.receive();
    await client.invoke(
      mq.address,
      RequestCode.CONSUMER_SEND_MSG_BACK,
      { group, offset: retried!.physicalOffset, delayLevel: -1 },
      null,
      60_000,
    );
    await consumer.ack(retried!);
    assert.deepEqual((await api.get('message', DEAD_LETTER)).deadLetter, { group, topic });
    await api.post('resend', DEAD_LETTER);
    const [again] = await consumer.receive();
    assert.deepEqual([again?.topic, again?.msgId, again?.reconsumeTimes], [topic, msgId, 0]);
    assert.equal((await api.get('groups')).total, 1);
  } finally {
    await Promise.all([consumer.close(), client.close()]);
  }
});

test('waiting messages are listed until they are delivered, recalled or decided', async (t) => {
  const { mq, api } = await world(t, { config: { recallMessageEnable: true } });
  const producer = new TransactionProducer({ ...clientOptions(mq), check: async () => 'UNKNOW' });
  await producer.start();
  try {
    await producer.sendInTransaction({ topic, body: 'decided' }, async () => 'COMMIT_MESSAGE');
    await producer.sendInTransaction({ topic, body: 'open' }, async () => 'UNKNOW');
    await producer.send({ topic, body: 'level', delayLevel: 14 });
    await producer.send({ topic, body: 'late', delaySeconds: 7200 });
    await producer.send({ topic, body: 'early', delaySeconds: 600 });
    await producer.recall(topic, (await producer.send({ topic, body: 'recalled', delaySeconds: 600 })).recallHandle!);
  } finally {
    await producer.close();
  }
  const { delayed, timed, half } = await api.get('waiting');
  assert.deepEqual([delayed, timed, half].map(bodies), [['level'], ['early', 'late'], ['open']]);
  assert.equal(delayed.rows[0]!.time - delayed.rows[0]!.storedAt, 600_000);
  await mq.advance('11m');
  const later = await api.get('waiting');
  assert.deepEqual([later.delayed, later.timed].map(bodies), [[], ['late']]);
});

test('a costly snapshot is shared, and kept in proportion to its cost', async () => {
  const clock = new FakeClock();
  let made = 0;
  const cached = new Cached(clock, async () => {
    clock.advance(5);
    return ++made;
  });
  assert.deepEqual(await Promise.all([cached.get(), cached.get()]), [1, 1]);
  clock.advance(1999);
  assert.equal(await cached.get(), 1);
  clock.advance(1);
  assert.equal(await cached.get(), 2);
});

test('a send that could still be lost is reported as a failure', async (t) => {
  const { mq, api } = await world(t);
  await api.logIn();
  brokerOf(mq).internals.store.replication.needed = 1;
  await assert.rejects(
    api.post('send', { topic, body: 'a' }),
    /is stored, but could still be lost: SLAVE_NOT_AVAILABLE/,
  );
});
