// What gRPC consumers get, and when they get it again.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { deflateSync } from 'node:zlib';
import { TopicConfig } from '../broker/state/topic/topic-config.ts';
import { until } from '../common/until.test.support.ts';
import { encodeBatch, SysFlag } from '../message/index.ts';
import { hostBytes, MQ_VERSION, RequestCode, ResponseCode } from '../remoting/index.ts';
import { bodiesOf, GROUP, TestCaller } from './caller.test.support.ts';
import { ClientType, Code, Encoding } from './protocol/codes.ts';
import type { PullMessageResponse } from './protocol/responses.test.support.ts';
import type { ChangeInvisibleDurationResponse } from './protocol/types.ts';
import { clusterProxyOf, nameServerOf, openProxiedBroker, type ProxiedBroker } from './proxied-broker.test.support.ts';

const topic = 'orders';

async function open(t: TestContext, name = topic, type = 'NORMAL', queues = 1) {
  const world = await openProxiedBroker(t);
  await world.createTopic(name, type, queues);
  return { world, client: new TestCaller(t, world.proxy.port) };
}

/** Stores a message as a producer of the remoting protocol does. */
async function store({ broker }: ProxiedBroker, body: string | Buffer, fields: object = {}): Promise<void> {
  const peer = { remoteAddress: '127.0.0.1:1', remoteHost: hostBytes('127.0.0.1', 1), localAddress: broker.address };
  const channel = broker.connectLoopback({ ...peer, languageCode: 0, version: MQ_VERSION, asked: () => undefined });
  const ext = { a: 'PG', b: topic, c: 'TBW102', d: 4, e: 0, f: 0, g: 1, h: 0, i: '', j: 0, ...fields };
  assert.equal((await channel.ask(RequestCode.SEND_MESSAGE_V2, ext, Buffer.from(body))).code, 0);
}

test('a push consumer of an orderly group gets only its assigned queue, and a simple consumer gets all', async (t) => {
  const { client, world } = await open(t, topic, 'FIFO', 3);
  for (const group of [GROUP, 'simple']) await world.createGroup(group, { consumeMessageOrderly: true });
  for (const e of [0, 1, 2]) await store(world, `q${e}`, { e });
  for (const id of [1, 0, 2]) {
    assert.deepEqual(bodiesOf((await client.receive(topic, { id, autoRenew: true })).messages), [`q${id}`]);
  }
  const all = await client.receive(topic, { id: 0, group: 'simple' });
  assert.deepEqual(bodiesOf(all.messages).sort(), ['q0', 'q1', 'q2']);
});

test('a client of a group that is ordered by key never gets two messages that must follow each other', async (t) => {
  const { client, world } = await open(t, topic, 'FIFO');
  await world.createGroup(GROUP, { consumeMessageOrderly: true, attributes: { '+gantry.order': 'key' } });
  for (const body of ['a1', 'b1', 'c1', 'a2', 'a3']) {
    await store(world, body, { i: `__SHARDINGKEY\u0001${body[0]}\u0002` });
  }
  const first = (await client.receive(topic)).messages;
  const second = (await client.receive(topic)).messages;
  assert.deepEqual([bodiesOf(first), bodiesOf(second)], [['a1'], ['b1', 'c1']], 'a batch needs a confirmation');
  for (const message of [...first, ...second]) await client.ack(message);
  await world.createGroup(GROUP, { consumeMessageOrderly: true, attributes: { '-gantry.order': '' } });
  assert.deepEqual(bodiesOf((await client.receive(topic)).messages), ['a2']);
});

test("a push consumer that returns a message at once gets the pause of its group's policy", async (t) => {
  const { client, world } = await open(t);
  const groupRetryPolicy = { type: 'CUSTOMIZED', customizedRetryPolicy: { next: [7000, 40_000, 90_000] } };
  for (const group of [GROUP, 'simple']) await world.createGroup(group, { groupRetryPolicy });
  for (const j of [0, 1, 5]) await store(world, 'x', { j });
  const pauses = async (group: string, autoRenew: boolean): Promise<number[]> => {
    const { messages } = await client.receive(topic, { group, autoRenew });
    const changes = messages.map(({ systemProperties }) => {
      const request = { ...systemProperties, topic: { name: topic }, group: { name: group } };
      const invisibleDuration = { seconds: 2 };
      return client.ask<ChangeInvisibleDurationResponse>('ChangeInvisibleDuration', { ...request, invisibleDuration });
    });
    return (await Promise.all(changes)).map(({ receiptHandle }) => Number(receiptHandle!.split(' ')[2]));
  };
  assert.deepEqual(await pauses(GROUP, true), [7000, 40_000, 90_000]);
  assert.deepEqual(await pauses('simple', false), [2000, 2000, 2000]);
});

for (const enableBatchAck of [false, true]) {
  test(`a push consumer that asks for two hours can still acknowledge, with enableBatchAck=${enableBatchAck}`, async (t) => {
    const world = await openProxiedBroker(t, { enableBatchAck });
    const client = new TestCaller(t, world.proxy.port);
    await world.createTopic(topic, 'NORMAL', 1);
    await world.createGroup(GROUP);
    for (const body of ['done', 'done', 'failed']) await store(world, body);
    const names = { topic: { name: topic }, group: { name: GROUP } };
    const entries = [];
    for (const { systemProperties } of (await client.receive(topic, { autoRenew: true })).messages) {
      const request = { ...systemProperties, ...names, invisibleDuration: { seconds: 7200 } };
      const { receiptHandle } = await client.ask<ChangeInvisibleDurationResponse>('ChangeInvisibleDuration', request);
      entries.push({ ...systemProperties, receiptHandle });
    }
    const retries = { group: GROUP, topic: `%RETRY%${GROUP}_${topic}`, queueId: 0 };
    const countWaiting = (): number => world.broker.internals.pop.pending.queries.outstanding(retries, 0).delayed.count;
    assert.equal(countWaiting(), 3);
    assert.equal((await client.ask('AckMessage', { ...names, entries: entries.slice(0, 2) })).status.code, Code.OK);
    assert.equal(countWaiting(), 1);
  });
}

test("a push consumer's retry may wait for days, but a simple consumer's invisible time may not", async (t) => {
  const { client, world } = await open(t);
  const groupRetryPolicy = { type: 'CUSTOMIZED', customizedRetryPolicy: { next: [4 * 86_400_000] } };
  for (const group of [GROUP, 'simple']) await world.createGroup(group, { groupRetryPolicy });
  await store(world, 'x', { j: 0 });
  const fail = async (group: string, autoRenew: boolean) => {
    const [message] = (await client.receive(topic, { group, autoRenew })).messages;
    const names = { topic: { name: topic }, group: { name: group } };
    const request = { ...message!.systemProperties, ...names, invisibleDuration: { seconds: 86_400 } };
    return client.ask<ChangeInvisibleDurationResponse>('ChangeInvisibleDuration', request);
  };
  assert.equal(Number((await fail(GROUP, true)).receiptHandle?.split(' ')[2]), 4 * 86_400_000);
  assert.equal((await fail('simple', false)).status.code, Code.ILLEGAL_INVISIBLE_TIME);
});

/** Receives one message as a push consumer. `jobs` returns the states of the entries that the broker has for it. */
async function withJob(t: TestContext, config: Parameters<typeof openProxiedBroker>[1] = {}) {
  const world = await openProxiedBroker(t, config);
  await world.createTopic(topic, 'NORMAL', 1);
  const client = new TestCaller(t, world.proxy.port);
  await store(world, 'x');
  const [message] = (await client.receive(topic, { autoRenew: true })).messages;
  const names = { topic: { name: topic }, group: { name: GROUP } };
  const request = { ...message!.systemProperties, ...names, invisibleDuration: { seconds: 600 } };
  const { queries } = world.broker.internals.pop.pending;
  return {
    world,
    fail: () => client.ask<ChangeInvisibleDurationResponse>('ChangeInvisibleDuration', request),
    jobs: () =>
      queries.jobsAt({ group: GROUP, topic, queueId: 0 }, 0).map(({ isOut }) => (isOut ? 'running' : 'waiting')),
  };
}

test('a failure that a push consumer repeats is no renewal, and makes no second retry', async (t) => {
  const { fail, jobs } = await withJob(t);
  const answers = [...(await Promise.all([fail(), fail()])), await fail()];
  assert.deepEqual(jobs(), ['waiting']);
  assert.equal(answers[0]!.status.code, Code.OK);
  assert.equal(new Set(answers.map(({ receiptHandle }) => receiptHandle)).size, 1);
});

test('a failure that a push consumer repeats after an error ends the renewed lease', async (t) => {
  const { fail, jobs, world } = await withJob(t, { renewSchedulePeriodMillis: 20, renewAheadTimeMillis: 120_000 });
  let renewals = 0;
  let failures = 0;
  world.broker.server.setGate((request, handle) => {
    if (request.code !== RequestCode.CHANGE_MESSAGE_INVISIBLETIME) return handle(request);
    const isFailure = request.header.bool('gantryFailed', false);
    if (isFailure && failures++ === 0) return request.respond(ResponseCode.SYSTEM_ERROR, 'refused by the test');
    if (!isFailure) renewals++;
    handle(request);
  });
  await until(() => renewals > 0);
  assert.notEqual((await fail()).status.code, Code.OK);
  assert.equal((await fail()).status.code, Code.OK);
  assert.deepEqual(jobs(), ['waiting']);
});

test("a push consumer's failure is no renewal if the proxy has not been renewing the message", async (t) => {
  const { fail, jobs } = await withJob(t, { enableProxyAutoRenew: false });
  assert.equal((await fail()).status.code, Code.OK);
  assert.deepEqual(jobs(), ['waiting']);
});

test('a member of a batch record comes back alone', async (t) => {
  const world = await openProxiedBroker(t);
  const batches = new TopicConfig(topic, { readQueueNums: 1, writeQueueNums: 1 });
  world.broker.internals.topics.update([{ topic: batches, attributes: new Map([['+queue.type', 'BatchCQ']]) }]);
  const members = [...'abc'].map((body) => ({
    flag: 0,
    body: Buffer.from(body),
    properties: Buffer.from(`UNIQ_KEY\u0001${body}\u0002`),
  }));
  await store(world, Buffer.from(encodeBatch(members)), { i: 'UNIQ_KEY\u0001batch\u0002', m: true });
  const client = new TestCaller(t, world.proxy.port);
  const [a, b, c] = (await client.receive(topic)).messages;
  for (const message of [a!, c!]) await client.ack(message);
  const names = { topic: { name: topic }, group: { name: GROUP } };
  await client.ask('ChangeInvisibleDuration', { ...b!.systemProperties, ...names, invisibleDuration: { nanos: 1e7 } });
  assert.deepEqual(bodiesOf((await client.receive(topic)).messages), ['b']);
});

test('a message of a topic with % in its name is acknowledged in that topic', async (t) => {
  const { client } = await open(t, 'shop%orders');
  await client.put('shop%orders', 'x');
  const [message] = (await client.receive('shop%orders')).messages;
  assert.equal(message!.topic!.name, 'shop%orders');
  await client.ack(message!);
});

test('a dead letter is delivered to a group that has no more retries than the one that gave it up', async (t) => {
  const { client, world } = await open(t);
  for (const group of [GROUP, 'care']) await world.createGroup(group, { retryMaxTimes: 1 });
  await store(world, 'hopeless', { j: 1 });
  const [failed] = (await client.receive(topic)).messages;
  const request = { ...failed!.systemProperties, topic: { name: topic }, group: { name: GROUP } };
  assert.equal((await client.ask('ForwardMessageToDeadLetterQueue', request)).status.code, Code.OK);
  const { messages } = await client.receive(`%DLQ%${GROUP}`, { group: 'care' });
  assert.deepEqual([bodiesOf(messages), messages[0]?.systemProperties?.deliveryAttempt], [['hopeless'], 1]);
});

test('a ZSTD body arrives decoded, and a damaged one becomes a dead letter and is named', async (t) => {
  const { client, world } = await open(t);
  const f = SysFlag.COMPRESSED | SysFlag.COMPRESSION_ZSTD;
  // Made by `printf 'hello hello hello hello hello' | zstd`.
  const hello = Buffer.from('28b52ffd04586500003068656c6c6f200100a94b11874e200a', 'hex');
  for (const body of [hello, hello.subarray(0, 12), hello]) await store(world, body, { f });
  const plain = 'hello hello hello hello hello';

  const pull = async (offset: number) => {
    const messageQueue = { topic: { name: topic }, id: 0, broker: { name: 'broker-a' } };
    const request = { group: { name: GROUP }, messageQueue, offset, batchSize: 8, longPollingTimeout: { seconds: 20 } };
    const { messages } = await client.call<PullMessageResponse>('PullMessage', request);
    const bodies = bodiesOf(messages.flatMap(({ message }) => message ?? []));
    return [messages[0]!.status!.code, bodies, messages.at(-1)!.nextOffset];
  };
  assert.deepEqual(await pull(2), [Code.OK, [plain], 3]);
  assert.deepEqual(await pull(0), [Code.OK, [plain], 1]);
  assert.deepEqual(await pull(1), [Code.MESSAGE_CORRUPTED, [], 2]);

  assert.deepEqual(bodiesOf((await client.receive(topic)).messages), [plain, plain]);
  const findings = world.broker.internals.findings.list();
  assert.match(findings.find(({ id }) => id === 'body-not-decoded')!.text, /cannot be decompressed.*dead letter/);
  // The dead letter is stored while the answer is on its way.
  await until(async () => (await client.route(`%DLQ%${GROUP}`)).status.code === Code.OK);
  const dead = await client.receive(`%DLQ%${GROUP}`, { group: 'care' });
  assert.deepEqual([dead.status.message, dead.messages], ['no match message', []]);
});

test('an answer ends when its bodies have inflated to 4 MiB, and the other messages come later', async (t) => {
  const { client, world } = await open(t);
  const f = SysFlag.COMPRESSED | SysFlag.COMPRESSION_ZLIB;
  for (const letter of 'abc') await store(world, deflateSync(letter.repeat(2_500_000)), { f });
  await store(world, 'd');
  const messageQueue = { topic: { name: topic }, id: 0, broker: { name: 'broker-a' } };
  const request = { group: { name: 'puller' }, messageQueue, offset: 0, batchSize: 8 };
  const { messages: pulled } = await client.call<PullMessageResponse>('PullMessage', request);
  assert.deepEqual([pulled.filter(({ message }) => message).length, pulled.at(-1)!.nextOffset], [2, 2]);

  const receive = async (): Promise<string[]> => {
    const { messages } = await client.receive(topic);
    assert.ok(messages.every(({ systemProperties }) => systemProperties?.deliveryAttempt === 1));
    return bodiesOf(messages).map((body) => `${body[0]}${body.length}`);
  };
  assert.deepEqual(await receive(), ['a2500000', 'b2500000']);
  const later: string[] = [];
  while (later.length < 2) later.push(...(await receive()));
  assert.deepEqual(later.sort(), ['c2500000', 'd1']);
});

test('a broker that finds the pops of the proxy too late is named as a finding', async (t) => {
  const { client, world } = await open(t);
  world.broker.server.setGate((request, handle) => {
    if (request.code !== RequestCode.POP_MESSAGE) return handle(request);
    request.defer().respond(ResponseCode.POLLING_TIMEOUT, 'the broker[127.0.0.1] pop message is timeout too much');
  });
  assert.equal((await client.receive(topic)).status.code, Code.MESSAGE_NOT_FOUND);
  const subjects = world.broker.internals.findings.list().map(({ id, subject }) => `${id} ${subject}`);
  assert.ok(subjects.includes('pops-too-late broker-a'), subjects.join());
});

test('a namespace is named as a finding, also to the brokers behind a proxy of its own', async (t) => {
  const nameServer = await nameServerOf(t);
  const world = await openProxiedBroker(t, {}, {}, false, nameServer.address);
  await world.createTopic(topic);
  const heartbeat = { clientType: ClientType.PRODUCER };
  await new TestCaller(t, world.proxy.port).call('Heartbeat', heartbeat, { 'x-mq-namespace': 'test' });
  const subjects = world.broker.internals.findings.list().map(({ id, subject }) => `${id} ${subject}`);
  assert.ok(subjects.includes('namespace-ignored test'), subjects.join());

  const told = new Promise<string>((resolve) => {
    world.broker.server.setGate((request, handle) => {
      const findings = request.header.get('gantryFindings');
      if (findings !== undefined) resolve(findings);
      handle(request);
    });
  });
  const client = new TestCaller(t, (await clusterProxyOf(t, nameServer)).port);
  await client.route(topic);
  await client.tell({ publishing: { topics: [{ name: topic, resourceNamespace: 'prod' }] } });
  assert.match(await told, /"id":"namespace-ignored","subject":"prod"/);
});

test('a consumer gets the settings of a group that was deleted and made again', async (t) => {
  const nameServer = await nameServerOf(t);
  const world = await openProxiedBroker(t, {}, {}, false, nameServer.address);
  await world.createTopic(topic);
  await world.createGroup(GROUP, { consumeMessageOrderly: true });
  const client = new TestCaller(t, (await clusterProxyOf(t, nameServer)).port);
  const isFifo = async () => (await client.join(topic)).settings!.subscription!.fifo;
  assert.equal(await isFifo(), true);
  await world.order(RequestCode.DELETE_SUBSCRIPTIONGROUP, { groupName: GROUP, cleanOffset: true });
  // The cached group serves if the look-up is slow.
  for (let n = 0; await isFifo(); n++) assert.ok(n < 10);
});

test('a body keeps its GZIP label whatever its bytes are, and zlib of an old producer arrives decoded', async (t) => {
  const { client, world } = await open(t);
  await client.join(topic);
  const bodies = ['Hardly gzip', deflateSync('zlib'), deflateSync('small window', { windowBits: 12 })];
  for (const body of bodies) await store(world, body, { f: SysFlag.COMPRESSED });
  const got = [];
  while (got.length < bodies.length) got.push(...(await client.receive(topic)).messages);
  assert.deepEqual(bodiesOf(got), ['Hardly gzip', 'zlib', 'small window']);
  assert.deepEqual(
    got.map(({ systemProperties }) => systemProperties?.bodyEncoding),
    [Encoding.GZIP, Encoding.IDENTITY, Encoding.IDENTITY],
  );
});
