// Clients of the remoting protocol at the proxy's ports: beside a broker, and in front of one.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type ClientOptions, Producer, PushConsumer, type ReceivedMessage } from '../../client/index.ts';
import { silentLogger, systemClock } from '../../common/index.ts';
import { RemotingClient, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { RawClient } from '../grpc-client.test.support.ts';
import { clusterProxyOf, nameServerOf, openProxiedBroker } from '../proxied-broker.test.support.ts';

const HOST = '127.0.0.1';
const deps = { clock: systemClock, logger: silentLogger };

/** A value that comes once somebody hands it over. */
function later<T>(): { readonly promise: Promise<T>; resolve(value: T): void } {
  let resolve!: (value: T) => void;
  return { promise: new Promise<T>((fn) => (resolve = fn)), resolve: (value) => resolve(value) };
}

/** A proxy of each kind, with `remotingListenPort` open; the addresses of its two ports. */
async function proxyOf(t: TestContext, mode: string): Promise<{ address: string; second: string }> {
  const nameServer = await nameServerOf(t);
  const config = { remotingListenPort: 0 };
  const world = await openProxiedBroker(t, config, {}, false, nameServer.address);
  await world.createTopic('orders');
  const proxy = mode === 'local' ? world.proxy : await clusterProxyOf(t, nameServer, config);
  return { address: `${HOST}:${proxy.port}`, second: `${HOST}:${await proxy.openRemotingPort()}` };
}

for (const mode of ['local', 'cluster']) {
  test(`a proxy serves clients of the remoting protocol (${mode} mode)`, async (t) => {
    const { address, second } = await proxyOf(t, mode);
    for (const namesrvAddr of [address, second]) {
      const options: ClientOptions = { namesrvAddr, logger: silentLogger };
      const producer = new Producer({ ...options, group: 'PG' });
      await producer.start();
      t.after(() => producer.close());
      const sent = await producer.send({ topic: 'orders', body: 'hello', tags: 'a' });
      assert.equal(sent.status, 'SEND_OK');
      const received = later<ReceivedMessage>();
      const consumer = new PushConsumer({
        ...options,
        group: `GID_${namesrvAddr.replace(/\W/g, '_')}`,
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        listener: async ([message]) => {
          received.resolve(message!);
          return 'CONSUME_SUCCESS';
        },
      });
      consumer.subscribe('orders', 'a');
      await consumer.start();
      t.after(() => consumer.close());
      assert.equal((await received.promise).text(), 'hello');
    }
  });

  test(`routes name the proxy, and gRPC clients are served on the second port, too (${mode} mode)`, async (t) => {
    const { second } = await proxyOf(t, mode);
    const client = new RemotingClient(deps);
    t.after(() => client.close());
    const ask = (topic: string) =>
      client.invoke(second, RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic, acceptStandardJsonOnly: true }, null, 3000);
    const { brokerDatas } = JSON.parse(Buffer.from((await ask('orders')).body).toString());
    assert.deepEqual(brokerDatas[0].brokerAddrs, { 0: second });
    assert.equal((await ask('nowhere')).code, ResponseCode.TOPIC_NOT_EXIST);
    const grpc = new RawClient(second);
    t.after(() => grpc.shutdown());
    const { messages } = await grpc.call<{ status: { code: number } }>('QueryRoute', { topic: { name: 'orders' } });
    assert.equal(messages[0]?.status.code, 20_000);
  });
}

test('a request that names no broker, or a message that its topic does not take, is refused', async (t) => {
  const { second } = await proxyOf(t, 'cluster');
  const client = new RemotingClient(deps);
  t.after(() => client.close());
  const nameless = await client.invoke(second, RequestCode.GET_MAX_OFFSET, { topic: 'orders', queueId: 0 }, null, 3000);
  assert.equal(nameless.code, ResponseCode.VERSION_NOT_SUPPORTED);
  const delayed = { a: 'PG', b: 'orders', e: 0, i: 'DELAY\u00013\u0002', n: 'broker-a' };
  const refused = await client.invoke(second, RequestCode.SEND_MESSAGE_V2, delayed, Buffer.from('x'), 3000);
  assert.equal(refused.code, ResponseCode.MESSAGE_ILLEGAL);
  assert.match(refused.remark ?? '', /expected type is NORMAL, but actual type is DELAY/);
});

test("the proxy's regionId and traceOn replace the broker's in the answer to a send", async (t) => {
  const nameServer = await nameServerOf(t);
  await (await openProxiedBroker(t, {}, {}, false, nameServer.address)).createTopic('orders');
  const proxy = await clusterProxyOf(t, nameServer, { regionId: 'north', traceOn: false });
  const client = new RemotingClient(deps);
  t.after(() => client.close());
  const header = { a: 'PG', b: 'orders', c: 'TBW102', d: 1, e: 0, f: 0, g: 1, h: 0, i: '', n: 'broker-a' };
  const { ext } = await client.invoke(
    `${HOST}:${proxy.port}`,
    RequestCode.SEND_MESSAGE_V2,
    header,
    Buffer.from('x'),
    30_000,
  );
  assert.deepEqual([ext['MSG_REGION'], ext['TRACE_ON']], ['north', 'false']);
});

for (const spelling of ['as in Java', 'capitalised']) {
  test(`a client that has left one group is announced to a new broker with its other groups (${spelling})`, async (t) => {
    const nameServer = await nameServerOf(t);
    const world = await openProxiedBroker(t, {}, {}, false, nameServer.address);
    await world.createTopic('orders');
    const { port } = await clusterProxyOf(t, nameServer);
    const client = new RemotingClient(deps);
    t.after(() => client.close());
    const ask = async (code: number, ext: Record<string, string>, body = ''): Promise<void> =>
      assert.equal((await client.invoke(`${HOST}:${port}`, code, ext, Buffer.from(body), 30_000)).code, 0);
    for (const malformed of ['{', 'null', '{"consumerDataSet":[null]}']) {
      await client.invoke(`${HOST}:${port}`, RequestCode.HEART_BEAT, {}, Buffer.from(malformed), 30_000);
      await ask(RequestCode.UNREGISTER_CLIENT, { clientID: 'c', consumerGroup: 'leaves' });
    }
    const groups = ['stays', 'leaves'];
    const consumerDataSet = groups.map((groupName) => ({
      groupName,
      consumeType: 'CONSUME_PASSIVELY',
      messageModel: 'CLUSTERING',
      consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET',
      subscriptionDataSet: [],
    }));
    const body = JSON.stringify({ clientID: 'c', consumerDataSet });
    const capitalised = body.replace(/"\w(?=\w*":)/g, (start) => start.toUpperCase());
    await ask(RequestCode.HEART_BEAT, {}, spelling === 'capitalised' ? capitalised : body);
    await ask(RequestCode.UNREGISTER_CLIENT, { clientID: 'c', consumerGroup: 'leaves' });
    await ask(RequestCode.UNREGISTER_CLIENT, { clientID: 'c', producerGroup: 'stays' });
    await ask(RequestCode.GET_MAX_OFFSET, { topic: 'orders', queueId: '0', bname: 'broker-a' });
    assert.deepEqual(
      groups.map((group) => world.broker.internals.consumers.find(group)?.clientIds()),
      [['c'], undefined],
    );
  });
}

for (const mode of ['local', 'cluster']) {
  for (const isKnown of [true, false]) {
    test(`a client ${isKnown ? 'with' : 'without'} a heartbeat starts over in a recreated topic (${mode} mode)`, async (t) => {
      const nameServer = await nameServerOf(t);
      const world = await openProxiedBroker(t, {}, {}, false, nameServer.address);
      const { port } = mode === 'local' ? world.proxy : await clusterProxyOf(t, nameServer);
      const client = new RemotingClient(deps);
      t.after(() => client.close());
      const ask = (code: number, ext: Record<string, string | number>, body = '', to = port) =>
        client.invoke(`${HOST}:${to}`, code, ext, Buffer.from(body), 30_000);
      const create = async (count: number): Promise<void> => {
        await world.createTopic('orders');
        const header = { a: 'PG', b: 'orders', c: 'TBW102', d: 1, e: 0, f: 0, g: 1, h: 0, i: '', n: 'broker-a' };
        for (let i = 0; i < count; i++) assert.equal((await ask(RequestCode.SEND_MESSAGE_V2, header, 'x')).code, 0);
      };
      const pull = async (offset: number) => {
        const queue = { consumerGroup: 'G', topic: 'orders', queueId: 0, bname: 'broker-a', subscription: '*' };
        const wants = {
          queueOffset: offset,
          commitOffset: offset,
          maxMsgNums: 1,
          sysFlag: 7,
          suspendTimeoutMillis: 20_000,
        };
        const { code, ext } = await ask(RequestCode.PULL_MESSAGE, { ...queue, ...wants });
        return [code, ext['nextBeginOffset']];
      };
      await create(2);
      const member = { groupName: 'G', consumeType: 'CONSUME_ACTIVELY', messageModel: 'CLUSTERING' };
      if (isKnown) await ask(RequestCode.HEART_BEAT, {}, JSON.stringify({ clientID: 'c', consumerDataSet: [member] }));
      for (const offset of [0, 1]) assert.deepEqual(await pull(offset), [ResponseCode.SUCCESS, `${offset + 1}`]);
      assert.equal((await ask(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'orders' }, '', world.broker.port)).code, 0);
      await create(3);
      assert.deepEqual(await pull(2), [ResponseCode.PULL_OFFSET_MOVED, '0']);
      for (const offset of [0, 1, 2]) assert.deepEqual(await pull(offset), [ResponseCode.SUCCESS, `${offset + 1}`]);
    });
  }
}
