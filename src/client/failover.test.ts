// A master is killed or paused, and the name server names another one. The client's clock is simulated.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { RequestCode, ResponseCode } from '../remoting/index.ts';
import { FakeBroker, FakeCluster } from './fake-cluster.test.support.ts';
import { Producer, PullConsumer, PushConsumer, SimpleConsumer } from './index.ts';

const STEP_MS = 5;
const FIRST = { group: 'G', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const;

/** The broker name `a` with a master and a slave. */
class Group {
  readonly cluster: FakeCluster;
  readonly master: FakeBroker;
  readonly slave: FakeBroker;
  readonly #clients: Array<{ close(): Promise<void> }> = [];

  private constructor(cluster: FakeCluster, slave: FakeBroker) {
    this.cluster = cluster;
    this.master = cluster.broker;
    this.slave = slave;
    cluster.addresses.set('a', { 0: this.master.address, 1: slave.address });
  }

  static async open(t: TestContext, ...others: string[]): Promise<Group> {
    const slave = new FakeBroker('a');
    await slave.open();
    const group = new Group(await FakeCluster.open({ T: 1 }, 'a', ...others), slave);
    t.after(async () => {
      await group.done(Promise.all(group.#clients.map((client) => client.close())));
      await Promise.all([group.cluster.close(), slave.close()]);
    });
    return group;
  }

  async start<T extends { start(): Promise<void>; close(): Promise<void> }>(client: T): Promise<T> {
    this.#clients.push(client);
    await client.start();
    return client;
  }

  async fail(how: 'killed' | 'paused'): Promise<void> {
    if (how === 'paused') this.master.answer = () => 'silence';
    else {
      await this.master.close();
      this.cluster.addresses.set('a', { 1: this.slave.address });
    }
  }

  elect(): void {
    this.cluster.addresses.set('a', { 0: this.slave.address });
  }

  /** The simulated ms until a condition holds. */
  async msUntil(what: string, condition: () => boolean): Promise<number> {
    const since = this.cluster.clock.monotonic();
    await this.cluster.until(what, condition, STEP_MS);
    return this.cluster.clock.monotonic() - since;
  }

  async pass(ms: number): Promise<void> {
    const end = this.cluster.clock.monotonic() + ms;
    await this.msUntil('the time', () => this.cluster.clock.monotonic() >= end);
  }

  async done<T>(work: Promise<T>): Promise<T> {
    let ended = false;
    const end = (): void => {
      ended = true;
    };
    work.then(end, end);
    await this.msUntil('the work', () => ended);
    return work;
  }
}

type Consume = (group: Group, got: string[]) => Promise<unknown>;

function pushing(kind: 'listener' | 'orderlyListener' | 'pop'): Consume {
  return (group, got) => {
    const answer =
      <T>(status: T) =>
      async (messages: ReadonlyArray<{ text(): string }>) => {
        got.push(...messages.map((message) => message.text()));
        return status;
      };
    const messageQueueAssignments = [{ messageQueue: { topic: 'T', brokerName: 'a', queueId: -1 }, mode: 'POP' }];
    const body = Buffer.from(JSON.stringify({ messageQueueAssignments }));
    for (const broker of [group.master, group.slave]) {
      broker.answer = ({ code }) => (code === RequestCode.QUERY_ASSIGNMENT ? { code: 0, body } : undefined);
    }
    const listeners =
      kind === 'orderlyListener'
        ? { orderlyListener: answer('SUCCESS' as const) }
        : { listener: answer('CONSUME_SUCCESS' as const), clientRebalance: kind !== 'pop' };
    const consumer = new PushConsumer({ ...group.cluster.options(), ...FIRST, ...listeners });
    consumer.subscribe('T');
    return group.start(consumer);
  };
}

const CONSUMERS: Record<string, Consume> = {
  push: pushing('listener'),
  'ordered push': pushing('orderlyListener'),
  'popping push': pushing('pop'),
  async pull(group, got) {
    const consumer = await group.start(new PullConsumer({ ...group.cluster.options(), ...FIRST }));
    await consumer.subscribe('T');
    void (async () => {
      for await (const message of consumer) got.push(message.text());
    })();
  },
  async simple(group, got) {
    const consumer = await group.start(new SimpleConsumer({ ...group.cluster.options(), ...FIRST }));
    await consumer.subscribe('T');
    const receive = (): void =>
      void consumer.receive().then(
        (messages) => {
          got.push(...messages.map((message) => message.text()));
          receive();
        },
        () => group.cluster.clock.after(100, receive),
      );
    receive();
  },
};

for (const how of ['killed', 'paused'] as const) {
  for (const shardingKey of [undefined, 'key']) {
    test(`sends ${shardingKey ? 'with' : 'without'} a key reach the successor of a ${how} master within 2 s`, async (t) => {
      const group = await Group.open(t);
      const producer = await group.start(new Producer({ ...group.cluster.options(), group: 'P' }));
      const message = { topic: 'T', body: 'x', ...(shardingKey && { shardingKey }) };
      await producer.send(message);
      await group.fail(how);
      let accepted = false;
      const send = (): void =>
        void producer.send(message).then(
          () => (accepted = true),
          (error) => {
            assert.doesNotMatch(error.message, /create it first/);
            if (producer.isRunning) group.cluster.clock.after(100, send);
          },
        );
      send();
      await group.pass(3300);
      group.elect();
      assert.ok((await group.msUntil('a send', () => accepted)) <= 2000);
    });
  }

  for (const [kind, consume] of Object.entries(CONSUMERS)) {
    test(`an idle ${kind} consumer reads from the successor of a ${how} master within 2 s`, async (t) => {
      const group = await Group.open(t);
      const got: string[] = [];
      await consume(group, got);
      await group.pass(200);
      await group.fail(how);
      await group.pass(2100);
      group.elect();
      group.slave.append('T', 0, 'after');
      assert.ok((await group.msUntil('the message', () => got.includes('after'))) <= 2000);
    });
  }

  test(`an acknowledgement goes to the successor of a ${how} master`, async (t) => {
    const group = await Group.open(t);
    const consumer = await group.start(new SimpleConsumer({ ...group.cluster.options(), ...FIRST }));
    await consumer.subscribe('T');
    group.master.append('T', 0, 'x');
    const [message] = await consumer.receive();
    await group.fail(how);
    group.slave.answer = ({ code }) => (code === RequestCode.ACK_MESSAGE ? { code: 0 } : undefined);
    const acked = consumer.ack(message!);
    await group.pass(500);
    group.elect();
    await group.done(acked);
    assert.equal(group.slave.of(RequestCode.ACK_MESSAGE).length, 1);
  });
}

test('progress reaches the master at once, and its successor after a failover', async (t) => {
  const group = await Group.open(t);
  const got: string[] = [];
  await CONSUMERS['push']!(group, got);
  for (const broker of [group.master, group.slave]) broker.append('T', 0, 'x');
  await group.cluster.until('the message', () => got.length === 1);
  await group.cluster.until('the next pull', () => group.master.of(RequestCode.PULL_MESSAGE).length === 2);
  group.cluster.clock.advance(250);
  await group.cluster.until('the offset', () => group.master.offsets.get('G@T@0') === 1);
  await group.fail('paused');
  group.elect();
  assert.ok((await group.msUntil('the offset', () => group.slave.offsets.get('G@T@0') === 1)) <= 2000);
  assert.deepEqual(got, ['x']);
});

test('a sharding key keeps its queue while a broker has no master', async (t) => {
  const group = await Group.open(t, 'b');
  const producer = await group.start(new Producer({ ...group.cluster.options(), group: 'P' }));
  // The hash of this key is even, so it belongs to the first of the two brokers.
  const keyed = { topic: 'T', body: 'x', shardingKey: '0' };
  assert.equal((await producer.send(keyed)).queue.brokerName, 'a');
  await group.fail('killed');
  await assert.rejects(group.done(producer.send(keyed)));
  await assert.rejects(group.done(producer.send(keyed)), /a, which has the topic T, has no master now/);
  assert.equal((await producer.send({ topic: 'T', body: 'x' })).queue.brokerName, 'b');
  group.elect();
  assert.equal((await group.done(producer.send(keyed))).queue.brokerName, 'a');
});

test('a master that answers is kept although a restarted name server does not know it yet', async (t) => {
  const group = await Group.open(t);
  const producer = await group.start(new Producer({ ...group.cluster.options(), group: 'P' }));
  await producer.send({ topic: 'T', body: 'x' });
  group.cluster.addresses.set('a', { 1: group.slave.address });
  const beats = (): number => group.master.of(RequestCode.HEART_BEAT).length;
  const before = beats();
  group.cluster.clock.advance(1000);
  await group.cluster.until('the question to the master', () => beats() > before);
  for (let i = 0; i < 3; i++) assert.equal((await producer.send({ topic: 'T', body: 'x' })).status, 'SEND_OK');
});

test('the owner of another connection hears that its master was replaced', async (t) => {
  const group = await Group.open(t);
  const { instance: client } = await group.start(new Producer({ ...group.cluster.options(), group: 'P' }));
  await client.routes.refresh('T');
  let replaced = false;
  client.watchMaster(group.master.address, () => (replaced = true));
  group.elect();
  assert.ok((await group.msUntil('the news', () => replaced)) <= 2000);
});

test('a route without a master is not called a missing topic', async (t) => {
  const group = await Group.open(t);
  await group.fail('killed');
  const producer = await group.start(new Producer({ ...group.cluster.options(), group: 'P' }));
  await assert.rejects(producer.send({ topic: 'T', body: 'x' }), /the topic exists, but a has no master now/);
});

test('a send that a deposed master refuses goes to its successor', async (t) => {
  const group = await Group.open(t);
  const producer = await group.start(new Producer({ ...group.cluster.options(), group: 'P' }));
  await producer.send({ topic: 'T', body: 'x' });
  group.master.answer = () => ({ code: ResponseCode.SERVICE_NOT_AVAILABLE });
  group.elect();
  await producer.send({ topic: 'T', body: 'x' });
  assert.equal(group.slave.of(RequestCode.SEND_MESSAGE_V2).length, 1);
});

for (const shardingKey of [undefined, 'key']) {
  test(`a send ${shardingKey ? 'with' : 'without'} a key leaves a master that has returned as a slave`, async (t) => {
    const group = await Group.open(t);
    const producer = await group.start(new Producer({ ...group.cluster.options(), group: 'P' }));
    const message = { topic: 'T', body: 'x', ...(shardingKey && { shardingKey }) };
    await producer.send(message);
    group.master.answer = () => ({
      code: ResponseCode.SYSTEM_BUSY,
      remark: '[REJECTREQUEST]system busy, start flow control for a while (this broker is a slave of 127.0.0.1:1)',
    });
    group.elect();
    await producer.send(message);
    assert.equal(group.slave.of(RequestCode.SEND_MESSAGE_V2).length, 1);
  });
}

test('a master whose replicas confirm nothing is looked up again, even if the route knows no replica', async (t) => {
  const group = await Group.open(t);
  group.cluster.addresses.set('a', { 0: group.master.address });
  const producer = await group.start(new Producer({ ...group.cluster.options(), group: 'P' }));
  const send = async () => (await group.done(producer.send({ topic: 'T', body: 'm' }))).status;
  await send();
  group.master.answer = ({ code }) =>
    code === RequestCode.SEND_MESSAGE_V2 ? { code: ResponseCode.FLUSH_SLAVE_TIMEOUT } : undefined;
  group.elect();
  await assert.rejects(send(), { name: 'NotDurableError', responseCode: ResponseCode.FLUSH_SLAVE_TIMEOUT });
  await group.pass(2000);
  assert.equal(await send(), 'SEND_OK');
});

test('sends that fail together each get a short error of their own', async (t) => {
  const cluster = await FakeCluster.open({ T: 1 });
  const producer = new Producer({ ...cluster.options(), group: 'P' });
  t.after(() => Promise.all([producer.close(), cluster.close()]));
  await producer.start();
  await producer.send({ topic: 'T', body: 'x' });
  await cluster.broker.close();
  const errors = await Promise.all(
    Array.from({ length: 300 }, () => producer.send({ topic: 'T', body: 'x' }).catch((e) => e)),
  );
  for (const error of errors) assert.ok(error.code === 'REMOTING_CONNECT' && error.message.length < 300);
  assert.equal(new Set(errors).size, errors.length);
});

test('a producer that makes one try finds the master of a group that has grown from a single broker', async (t) => {
  const group = await Group.open(t);
  group.cluster.addresses.set('a', { 0: group.master.address });
  const options = { ...group.cluster.options(), group: 'P', retryTimesWhenSendFailed: 0 };
  const producer = await group.start(new Producer(options));
  await producer.send({ topic: 'T', body: 'x' });
  group.master.answer = () => ({ code: ResponseCode.SYSTEM_BUSY, remark: 'this broker is a slave' });
  group.elect();
  await assert.rejects(group.done(producer.send({ topic: 'T', body: 'x' })), /is a slave/);
  const queue = { topic: 'T', brokerName: 'a', queueId: 0 };
  const isFound = (): boolean => producer.instance.routes.masterAddress(queue) === group.slave.address;
  assert.ok((await group.msUntil('the new master', isFound)) <= 2000);
});
