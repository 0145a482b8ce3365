// Any proxy serves all brokers, whether or not one of them runs in its process, and while masters come and go.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { Seniority } from '../broker/cluster/register/seniority.ts';
import { Producer, PushConsumer } from '../client/index.ts';
import type { NameServer } from '../cluster/namesrv/index.ts';
import { silentLogger, systemClock } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { RemotingClient, RequestCode, ResponseCode } from '../remoting/index.ts';
import { bodiesOf, GROUP, TestCaller } from './caller.test.support.ts';
import { Code } from './protocol/codes.ts';
import type { OffsetResponse } from './protocol/types.ts';
import { clusterProxyOf, nameServerOf, openProxiedBroker, type ProxiedBroker } from './proxied-broker.test.support.ts';

const topic = 'orders';
/** The first is the refusal of a slave, and the second stands for a master that can't be reached. */
const RETRIED: readonly number[] = [Code.TOO_MANY_REQUESTS, Code.INTERNAL_SERVER_ERROR];

async function masterOf(t: TestContext, { address }: NameServer, brokerName: string, type = 'NORMAL') {
  const world = await openProxiedBroker(t, {}, { brokerName }, false, address);
  await world.createTopic(topic, type, 1);
  return world;
}

/** A slave of broker-a that copies nothing. It is enough to show where requests go. */
async function slaveOf(t: TestContext, { address }: NameServer, type = 'NORMAL'): Promise<ProxiedBroker> {
  const world = await openProxiedBroker(t, {}, { brokerId: 1, slaveReadEnable: true }, false, address, {
    brokerRole: 'SLAVE',
  });
  await world.createTopic(topic, type, 1);
  return world;
}

function stored({ broker }: ProxiedBroker): number {
  return broker.internals.stats.putMessages;
}

function remotingClient(t: TestContext, port: number) {
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => client.close());
  return (code: number, ext: Record<string, string | number>) =>
    client.invoke(`127.0.0.1:${port}`, code, ext, null, 30_000);
}

for (const where of ['beside a broker', 'alone']) {
  const portOf = async (t: TestContext, nameServer: NameServer, beside: ProxiedBroker): Promise<number> =>
    (where === 'alone' ? await clusterProxyOf(t, nameServer) : beside.proxy).port;

  test(`a gRPC group gets the messages of two masters, and both know its member (proxy ${where})`, async (t) => {
    const nameServer = await nameServerOf(t);
    const worlds = [await masterOf(t, nameServer, 'broker-b'), await masterOf(t, nameServer, 'broker-a')];
    const port = await portOf(t, nameServer, worlds[0]!);
    const client = new TestCaller(t, port, 'member');
    const names = (await client.route(topic)).messageQueues!.map(({ broker }) => broker!.name);
    assert.deepEqual(names, ['broker-a', 'broker-b']);
    const sent: string[] = [];
    while (worlds.some((world) => stored(world) === 0)) {
      sent.push(`m${sent.length}`);
      assert.equal((await client.put(topic, sent.at(-1)!)).code, Code.OK);
      assert.ok(sent.length < 32, 'all sends went to one broker');
    }
    await client.join(topic);
    const got = [];
    for (const brokerName of names) got.push(...(await client.receive(topic, { brokerName })).messages);
    assert.deepEqual(bodiesOf(got).sort(), sent.sort());
    for (const message of got) await client.ack(message);

    for (const { broker } of worlds) {
      // The proxy waits only briefly for the other brokers, so the client may have to send another heartbeat.
      for (let n = 0; n < 20 && !broker.internals.consumers.find(GROUP); n++) await client.ask('Heartbeat', {});
      const group = broker.internals.consumers.find(GROUP);
      assert.deepEqual([group?.clientIds(), [...group!.subscriptions.keys()]], [['member'], [topic]]);
      await broker.registration.registerAll();
    }
    const listed = await remotingClient(t, port)(RequestCode.GET_CONSUMER_CONNECTION_LIST, { consumerGroup: GROUP });
    assert.match(Buffer.from(listed.body).toString(), /"clientId":"member"/);
    const left = worlds.map(({ broker }) => {
      const [channel] = broker.internals.consumers.find(GROUP)!.channels.keys();
      return new Promise<void>((resolve) => channel!.onClose(resolve));
    });
    await client.ask('NotifyClientTermination', {});
    await Promise.all(left);
  });

  test(`clients of the remoting protocol use two masters (proxy ${where})`, async (t) => {
    const nameServer = await nameServerOf(t);
    const worlds = [await masterOf(t, nameServer, 'broker-a'), await masterOf(t, nameServer, 'broker-b')];
    const options = { namesrvAddr: `127.0.0.1:${await portOf(t, nameServer, worlds[0]!)}`, logger: silentLogger };
    const producer = new Producer({ ...options, group: 'PG' });
    await producer.start();
    for (const body of ['1', '2']) await producer.send({ topic, body });
    await producer.close();
    assert.deepEqual(worlds.map(stored), [1, 1]);
    const bodies = new Set<string>();
    let consumer!: PushConsumer;
    await new Promise<void>((resolve, reject) => {
      consumer = new PushConsumer({
        ...options,
        group: GROUP,
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        listener: async (messages) => {
          for (const message of messages) if (bodies.add(message.text()).size === 2) resolve();
          return 'CONSUME_SUCCESS';
        },
      });
      consumer.subscribe(topic, '*');
      consumer.start().catch(reject);
    });
    await consumer.close();
  });

  test(`without a master the slave is read, and the topic is not called missing (proxy ${where})`, async (t) => {
    const nameServer = await nameServerOf(t);
    const master = await masterOf(t, nameServer, 'broker-a');
    const slave = await slaveOf(t, nameServer);
    const port = await portOf(t, nameServer, slave);
    const client = new TestCaller(t, port);
    const remoting = remotingClient(t, port);
    const ends = async (): Promise<number[]> => {
      const messageQueue = { topic: { name: topic }, id: 0, broker: { name: 'broker-a' } };
      const byGrpc = await client.ask<OffsetResponse>('QueryOffset', { messageQueue, queryOffsetPolicy: 1 });
      const { ext } = await remoting(RequestCode.GET_MAX_OFFSET, { topic, queueId: 0, bname: 'broker-a' });
      assert.equal(byGrpc.status.code, Code.OK);
      return [byGrpc.offset ?? 0, Number(ext['offset'])];
    };
    assert.equal((await client.put(topic, 'first')).code, Code.OK);
    assert.equal((await client.receive(topic)).messages.length, 1);
    assert.deepEqual(await ends(), [1, 1]);

    await master.broker.stop();
    assert.equal((await client.route(topic)).messageQueues?.length, 1);
    assert.equal((await remoting(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic })).code, ResponseCode.SUCCESS);
    assert.ok(RETRIED.includes((await client.put(topic, 'refused')).code));
    assert.equal((await client.join(topic)).status?.code, Code.OK);
    assert.deepEqual(await ends(), [0, 0]);

    const next = await masterOf(t, nameServer, 'broker-a');
    // Like real clients, this one tries again. It does not ask for the route, and the wait ends before the proxy's
    // next poll is due.
    await until(async () => (await client.put(topic, 'second')).code === Code.OK, { limitMs: 15_000 });
    assert.equal(stored(next), 1);
  });
}

test('a topic whose only broker is down is not called missing, but a deleted one is', async (t) => {
  const nameServer = await nameServerOf(t);
  const lone = await masterOf(t, nameServer, 'broker-a');
  const client = new TestCaller(t, (await clusterProxyOf(t, nameServer)).port);
  await lone.createTopic('deleted');
  for (const name of [topic, 'deleted']) assert.equal((await client.route(name)).status.code, Code.OK);
  await lone.order(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'deleted' });
  await remotingClient(t, nameServer.port)(RequestCode.DELETE_TOPIC_IN_NAMESRV, { topic: 'deleted' });
  // The cached route serves if the look-up is slow.
  for (let n = 0; (await client.route('deleted')).status.code !== Code.TOPIC_NOT_FOUND; n++) assert.ok(n < 10);

  await lone.broker.stop();
  assert.equal((await client.route(topic)).status.code, Code.OK);
  assert.equal((await client.put(topic, 'x')).code, Code.INTERNAL_SERVER_ERROR);
  const newcomer = new TestCaller(t, (await clusterProxyOf(t, nameServer)).port);
  assert.equal((await newcomer.route(topic)).status.code, Code.INTERNAL_SERVER_ERROR);
});

for (const where of ['beside it', 'alone']) {
  test(`a request that waits at a deposed master ends when another one is elected (proxy ${where})`, async (t) => {
    // No controller elects here, and a name server refuses a second master that says that its role is fixed.
    t.mock.method(Seniority.prototype, 'fields', () => ({}));
    const nameServer = await nameServerOf(t);
    const paused = await masterOf(t, nameServer, 'broker-a');
    await slaveOf(t, nameServer);
    const client = new TestCaller(t, (where === 'alone' ? await clusterProxyOf(t, nameServer) : paused.proxy).port);
    await client.join(topic);
    const arrived = new Promise<void>((resolve) => {
      paused.broker.server.setGate((request) => {
        request.defer();
        if (request.code === RequestCode.POP_MESSAGE) resolve();
      });
    });
    const waiting = client.receive(topic);
    await arrived;
    const next = await openProxiedBroker(t, {}, {}, false, nameServer.address);
    next.broker.internals.topics.dataVersion.stateVersion = 2;
    await next.createTopic(topic, 'NORMAL', 1);
    // A timeout would have the code PROXY_TIMEOUT.
    assert.equal((await waiting).status.code, Code.INTERNAL_SERVER_ERROR);
    await paused.broker.internals.role.become({ brokerRole: 'SLAVE', brokerId: 2 });
    assert.equal((await client.put(topic, 'x')).code, Code.OK);
    assert.equal(stored(next), 1);
    for (const channel of paused.broker.server.channels) channel.close('the test is over');
  });
}

test('message groups keep their brokers while one of these elects a master', async (t) => {
  const nameServer = await nameServerOf(t);
  const lost = await masterOf(t, nameServer, 'broker-a', 'FIFO');
  const other = await masterOf(t, nameServer, 'broker-b', 'FIFO');
  await slaveOf(t, nameServer, 'FIFO');
  const client = new TestCaller(t, other.proxy.port);
  const accepted = async (): Promise<number> => {
    const statuses = await Promise.all([...'abcdefgh'].map((key) => client.put(topic, key, key)));
    return statuses.filter(({ code }) => code === Code.OK).length;
  };
  assert.equal(await accepted(), 8);
  const atOther = stored(other);
  assert.ok(atOther > 0 && atOther < 8);
  await lost.broker.stop();
  await client.route(topic);
  assert.equal(await accepted(), atOther);
});
