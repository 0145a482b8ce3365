// A Java proxy is played here by what it writes to the shared topic. The interop suite runs a real one.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { silentLogger, systemClock } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { decodeMessages } from '../../message/index.ts';
import { RemotingClient, RequestCode } from '../../remoting/index.ts';
import { GROUP, TestCaller } from '../caller.test.support.ts';
import { clusterProxyOf, nameServerOf, openProxiedBroker } from '../proxied-broker.test.support.ts';
import { heartbeatBody } from './heartbeat.ts';

const SHARED = 'DefaultHeartBeatSyncerTopic';

async function open(t: TestContext, heartbeatSyncerTopicClusterName = '') {
  const nameServer = await nameServerOf(t);
  const world = await openProxiedBroker(t, {}, {}, false, nameServer.address);
  await world.createTopic('orders');
  const grpcProxy = await clusterProxyOf(t, nameServer, { heartbeatSyncerTopicClusterName });
  const { port } = grpcProxy;
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => client.close());
  const ask = (address: string, code: number, ext: Record<string, string | number>, body: Uint8Array | null = null) =>
    client.invoke(address, code, ext, body, 30_000);
  const proxy = `127.0.0.1:${port}`;
  return {
    world,
    port,
    connect: () => grpcProxy.connect(),
    async join(clientId: string): Promise<void> {
      const subscriptions = [{ topic: 'orders', expression: '*', isSql: false }];
      const consumer = { group: GROUP, isPush: true, isLite: false, subscriptions };
      await ask(proxy, RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: 'orders' });
      await ask(proxy, RequestCode.HEART_BEAT, {}, heartbeatBody(clientId, { producers: [], consumer }));
    },
    async members(): Promise<string> {
      const { body, code } = await ask(proxy, RequestCode.GET_CONSUMER_LIST_BY_GROUP, { consumerGroup: GROUP });
      return code === 0 ? JSON.parse(Buffer.from(body).toString()).consumerIdList.sort().join() : '';
    },
    async write(text: string): Promise<void> {
      const ext = { a: 'P', b: SHARED, c: 'TBW102', d: 0, e: 0, f: 0, g: 1, h: 0, i: '', j: 0 };
      assert.equal((await ask(world.broker.address, RequestCode.SEND_MESSAGE_V2, ext, Buffer.from(text))).code, 0);
    },
    async records() {
      const queue = { consumerGroup: 'G', topic: SHARED, queueId: 0, queueOffset: 0, maxMsgNums: 32, commitOffset: 0 };
      const ext = { ...queue, sysFlag: 4, subscription: '*', subVersion: 0, suspendTimeoutMillis: 0 };
      const { body } = await ask(world.broker.address, RequestCode.PULL_MESSAGE, ext);
      return decodeMessages(body).map((message) => JSON.parse(Buffer.from(message.body).toString()));
    },
  };
}

function javaRecord(heartbeatType: string, clientId: string, localProxyId = '127.0.0.1%8080%8081'): string {
  const channelData = JSON.stringify({ remoteAddress: '127.0.0.1:5', type: 'REMOTING' });
  return JSON.stringify({ heartbeatType, clientId, group: GROUP, localProxyId, channelData });
}

test('members behind a Java proxy are listed, also if they came before the start, until they leave', async (t) => {
  const w = await open(t);
  await w.world.createTopic(SHARED, 'NORMAL', 1);
  for (const text of ['<html>', 'null', javaRecord('REGISTER', 'early'), javaRecord('REGISTER', 'dead', 'gantry%1')]) {
    await w.write(text);
  }
  await w.join('ours');
  await until(async () => (await w.members()) === 'early,ours', { what: 'the early member is listed', everyMs: 20 });
  await w.write(javaRecord('REGISTER', 'late'));
  await w.write(javaRecord('UNREGISTER', 'early'));
  await until(async () => (await w.members()) === 'late,ours', { what: 'one has come and one has left', everyMs: 20 });
});

test('with a cluster name the topic is created, and tells of clients of both protocols', async (t) => {
  const w = await open(t, 'DefaultCluster');
  const { topics } = w.world.broker.internals;
  const grpc = new TestCaller(t, w.port, 'new');
  const told = async (clientId: string, type: string) =>
    (await w.records()).find((record) => record.clientId === clientId && record.heartbeatType === type);
  await Promise.all([w.join('old'), grpc.join('orders')]);
  await until(
    async () => {
      return topics.has(SHARED) && (await told('old', 'REGISTER')) && (await told('new', 'REGISTER'));
    },
    { what: 'both clients are told of', everyMs: 20 },
  );
  const { channelData, consumeType, subscriptionDataSet } = await told('new', 'REGISTER');
  const { extendAttribute, type } = JSON.parse(channelData);
  assert.deepEqual([type, consumeType, subscriptionDataSet[0].topic], ['GRPC_V2', 'CONSUME_ACTIVELY', 'orders']);
  assert.equal(JSON.parse(extendAttribute).subscription.group.name, GROUP);
  await grpc.ask('NotifyClientTermination', {});
  await until(() => told('new', 'UNREGISTER'), { what: 'the gRPC client has left', everyMs: 20 });
});

test('without a cluster name no topic is created', async (t) => {
  const w = await open(t);
  await w.join('ours');
  await until(async () => (await w.members()) === 'ours', { what: 'the member is listed', everyMs: 20 });
  assert.equal(w.world.broker.internals.topics.has(SHARED), false);
});

test('a proxy is a member of the group in which consoles look for proxies, also without the topic', async (t) => {
  const w = await open(t);
  const { consumers, topics } = w.world.broker.internals;
  await w.connect();
  await until(() => consumers.find(`CID_${SHARED}`) !== undefined, { what: 'the proxy has joined', everyMs: 20 });
  assert.ok(topics.select(`%RETRY%CID_${SHARED}`));
  assert.equal(topics.select(SHARED), undefined);
});
