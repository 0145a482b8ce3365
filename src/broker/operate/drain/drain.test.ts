import assert from 'node:assert/strict';
import { test } from 'node:test';
import { writeWhole } from '../../../io/index.ts';
import type { DrainState } from '../../../protocol/index.ts';
import { parseJson, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import type { Broker } from '../../broker.ts';
import { GROUP, Group, HOUR_MS, TOPIC } from '../../cluster/replication/role/group.test.support.ts';
import { Readers } from '../../state/subscription/cluster-readers.test.support.ts';

async function stateOf(group: Group, broker: Broker): Promise<DrainState> {
  const { body } = await group.ask(broker, RequestCode.GANTRY_GET_DRAIN, { routes: true });
  return JSON.parse(Buffer.from(body).toString());
}

async function routedPermission(group: Group): Promise<number | undefined> {
  const nameServer = { address: await group.namesrvAddr() };
  const { body, code } = await group.ask(nameServer, RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: TOPIC });
  return code === 0 ? (parseJson(body) as { queueDatas: Array<{ perm: number }> }).queueDatas[0]?.perm : undefined;
}

test('a drain takes sends until routes have expired, outlasts a restart, reaches the slave, and can be undone', async (t) => {
  const group = new Group(t);
  const first = await group.start();
  const slave = await group.startSlave();
  assert.equal(await group.send(first), 0);
  assert.deepEqual((await stateOf(group, first)).onlyHere, [TOPIC]);
  assert.equal(
    (await group.ask(slave, RequestCode.GANTRY_DRAIN, { graceMs: 0 })).code,
    ResponseCode.SLAVE_NOT_AVAILABLE,
  );
  await group.ask(first, RequestCode.GANTRY_DRAIN, { graceMs: HOUR_MS });
  await group.until(async () => (await routedPermission(group)) === 4 && slave.internals.drain.isOn);
  assert.equal(await group.send(first), 0);
  group.aheadMs = HOUR_MS;
  await group.ask(first, RequestCode.GANTRY_DRAIN, { graceMs: HOUR_MS });
  assert.equal(await group.send(first), ResponseCode.SERVICE_NOT_AVAILABLE);
  const sendBack = { group: GROUP, offset: 0, delayLevel: 1 };
  assert.equal((await group.ask(first, RequestCode.CONSUMER_SEND_MSG_BACK, sendBack)).code, 0);

  await first.stop();
  const again = await group.start({}, {}, first);
  await group.until(async () => (await routedPermission(group)) === 4);
  assert.equal(await group.send(again), ResponseCode.SERVICE_NOT_AVAILABLE);
  await group.ask(again, RequestCode.GANTRY_DRAIN, { undo: true });
  await group.until(async () => (await routedPermission(group)) === 6 && !slave.internals.drain.isOn);
  assert.equal(await group.send(again), 0);

  await again.stop();
  writeWhole(again.internals.fs, '/store/gantry/drain.json', '{"closesAtMs":');
  await assert.rejects(group.start({}, {}, again), /drain\.json is corrupt .* remove it/);
});

test('what holds a drain up is named, also a pop from before a restart', async (t) => {
  const group = new Group(t);
  let broker = await group.start();
  const remains = async () => new Map((await stateOf(group, broker)).remains.map((one) => [one.name, one]));
  assert.equal((await remains()).size, 0);
  const half = { TRAN_MSG: 'true', PGROUP: 'P' };
  for (const properties of [{}, {}, { DELAY: '2' }, { TIMER_DELAY_SEC: '86400' }, half]) {
    assert.equal(await group.send(broker, properties), 0);
  }
  await group.send(broker, {}, 'Unread');
  await group.pop(broker);
  await broker.stop();
  broker = await group.start({}, {}, broker);
  const expected = [
    'group G 2 true',
    'topic Unread 1 true',
    'pops pops 1 false',
    'delayed delayed 1 false',
    'timers timers 1 false',
    'transactions transactions 1 true',
  ];
  let found = await remains();
  const rows = () => [...found.values()].map(({ count, isStuck, kind, name }) => `${kind} ${name} ${count} ${isStuck}`);
  // The timer may still have to read what was stored before the stop.
  await group.until(async () => {
    found = await remains();
    return rows().join() === expected.join();
  });
  assert.match(found.get('G')!.text, /in T; no consumer is connected/);
  assert.match(found.get('timers')!.text, /for T; one is due only at/);
});

test('unread messages hold a drain up also in a queue that was taken away', async (t) => {
  const group = new Group(t);
  const broker = await group.start();
  // A request for that is refused, but a store from RocketMQ may have such a topic.
  const resize = (queues: number): void =>
    broker.internals.topics.adoptEntry(TOPIC, {
      topicName: TOPIC,
      readQueueNums: queues,
      writeQueueNums: queues,
      perm: 6,
    });
  resize(2);
  await new Readers(group).send(broker, TOPIC, ['m'], 1);
  await group.until(() => broker.internals.store.maxOffsetInQueue(TOPIC, 1) === 1);
  resize(1);
  const { remains } = await stateOf(group, broker);
  assert.deepEqual(
    remains.map(({ count, name }) => [name, count]),
    [[TOPIC, 1]],
  );
});

for (const [where, config] of [
  ['the wheel', {}],
  ["the timer's queue", { timerStopEnqueue: true }],
] as const) {
  test(`a message in ${where} holds a drain up while the timer is switched off`, async (t) => {
    const group = new Group(t);
    const first = await group.start(config);
    assert.equal(await group.send(first, { TIMER_DELAY_SEC: '86400' }), 0);
    await group.until(() => 'timerStopEnqueue' in config || first.internals.timer.metrics.count(TOPIC) === 1);
    await first.stop();
    const { remains } = await stateOf(group, await group.start({ timerWheelEnable: false }, {}, first));
    assert.deepEqual(
      remains.map(({ count, isStuck, kind }) => [kind, count, isStuck]),
      [['timers', 1, true]],
    );
  });
}

test('a timed message of a deleted topic neither holds a drain up nor is traced', async (t) => {
  const group = new Group(t);
  const broker = await group.start();
  await group.send(broker, { KEYS: 'key', UNIQ_KEY: 'plain' });
  await group.send(broker, { KEYS: 'key', UNIQ_KEY: 'timed', TIMER_DELAY_SEC: '86400' });
  await group.until(() => broker.internals.timer.metrics.count(TOPIC) === 1);
  await group.ask(broker, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: TOPIC });
  const { remains } = await stateOf(group, broker);
  const { body } = await group.ask(broker, RequestCode.GANTRY_TRACE_MESSAGE, { key: 'key', topic: TOPIC });
  assert.deepEqual(remains, []);
  assert.deepEqual((parseJson(body) as { messages: unknown[] }).messages, []);
});

async function kindsLeft(group: Group, broker: Broker): Promise<string> {
  return (await stateOf(group, broker)).remains.map(({ kind }) => kind).join();
}

for (const enableSlaveActingMaster of [false, true]) {
  test(`the notes of finished pops hold a drain up only with acting masters: ${enableSlaveActingMaster}`, async (t) => {
    const group = new Group(t);
    const readers = new Readers(group);
    const broker = await group.start({ enableSlaveActingMaster });
    await readers.send(broker, TOPIC, ['m']);
    const [job] = await readers.pop(broker, GROUP, TOPIC);
    await group.until(async () => (await kindsLeft(group, broker)) === 'group,pops');
    await readers.ok(broker, RequestCode.ACK_MESSAGE, job!.ack);
    await group.until(() => broker.internals.timer.position?.queueOffset === 2);
    await group.until(async () => !(await kindsLeft(group, broker)).includes('group'));
    assert.equal(await kindsLeft(group, broker), enableSlaveActingMaster ? 'pops' : '');
  });
}

for (const [kind, delay] of [
  ['delayed', { DELAY: '2' }],
  ['timers', { TIMER_DELAY_SEC: '86400' }],
] as const) {
  test(`the retries of a deleted group hold no drain up as ${kind}, but those of its successor do`, async (t) => {
    const group = new Group(t);
    const readers = new Readers(group);
    const broker = await group.start();
    const retryTopic = `%RETRY%${GROUP}`;
    const addRetry = async (count: number): Promise<void> => {
      await readers.makeTopic(broker, retryTopic);
      await readers.send(broker, retryTopic, ['m'], 0, delay);
      await group.until(() => kind === 'delayed' || broker.internals.timer.position?.queueOffset === count);
      assert.equal(await kindsLeft(group, broker), kind);
    };
    await addRetry(1);
    await readers.ok(broker, RequestCode.DELETE_SUBSCRIPTIONGROUP, { groupName: GROUP, cleanOffset: true });
    assert.equal(await kindsLeft(group, broker), '');
    await addRetry(2);
  });
}

test("a drain waits for a timed message that the timer's statistics have missed", async (t) => {
  const group = new Group(t);
  const broker = await group.start();
  const { metrics } = broker.internals.timer;
  assert.equal(await group.send(broker, { TIMER_DELAY_SEC: '86400' }), 0);
  await group.until(() => metrics.count(TOPIC) === 1);
  metrics.set(TOPIC, 0);
  const { remains } = await stateOf(group, broker);
  assert.deepEqual(
    remains.map(({ count, name }) => [name, count]),
    [['timers', 1]],
  );
});
