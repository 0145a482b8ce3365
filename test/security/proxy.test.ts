import assert from 'node:assert/strict';
import { test } from 'node:test';
import { authConfigOf } from '../../src/auth/index.ts';
import { RawClient } from '../../src/proxy/grpc-client.test.support.ts';
import { clusterBrokers, GrpcProxy, localBrokers } from '../../src/proxy/index.ts';
import {
  ACL_CONF,
  ADMIN,
  ConfiguredCluster,
  createShop,
  ok,
  SHOP,
  sendFields,
  settingsOf,
  signed,
} from './configured-cluster.ts';

const OK = 20000;
const UNAUTHORIZED = 40100;
const METHODS =
  'QueryRoute QueryAssignment SendMessage EndTransaction RecallMessage ReceiveMessage AckMessage PullMessage ' +
  'ChangeInvisibleDuration ForwardMessageToDeadLetterQueue UpdateOffset GetOffset QueryOffset SyncLiteSubscription';

for (const mode of ['local', 'cluster']) {
  test(`a ${mode} proxy checks gRPC and remoting clients, all over TLS`, async (t) => {
    const world = new ConfiguredCluster(t);
    const conf = { ...ACL_CONF, gantrySignatureMaxAgeSecond: 3600, 'tls.server.mode': 'enforcing' };
    const broker = await world.broker(conf);
    const { tls } = broker.server;
    const admin = world.asker(broker.address, ADMIN, tls);
    await createShop(admin);
    await broker.registration.registerTopics(['orders']);
    const cluster = { namesrvAddr: world.namesrvAddr, clusterName: 'DefaultCluster', refreshMs: 1e6, heartbeatMs: 1e6 };
    const security = { auth: authConfigOf(settingsOf(conf)), credentials: ADMIN, tls };
    const brokers = () =>
      mode === 'local' ? localBrokers(broker) : clusterBrokers({ ...world.deps, ...cluster, ...security });
    const proxy = await GrpcProxy.start({ ...world.deps, host: '127.0.0.1', port: 0, stopGraceMs: 0, tls, brokers });
    const address = `127.0.0.1:${proxy.port}`;
    const client = new RawClient(address, 'raw', { tls: true });
    world.atEnd.push(
      () => proxy.close(),
      () => client.shutdown(),
    );

    const shop = world.asker(address, SHOP, tls);
    const sends = await Promise.all([0, 1, 2].map(() => ok(shop('SEND_MESSAGE_V2', sendFields('orders'), 'x'))));
    assert.deepEqual(sends.map(({ ext }) => ext['queueOffset']).sort(), ['0', '1', '2']);
    assert.equal((await shop('SEND_MESSAGE_V2', sendFields('secret'), 'x')).code, 16);
    assert.equal((await world.asker(address, undefined, tls)('SEND_MESSAGE_V2', sendFields('orders'), 'x')).code, 16);
    await assert.rejects(world.asker(address, SHOP)('HEART_BEAT'), { code: 'REMOTING_CLOSED' });

    const status = async (method: string, request: object, headers: Record<string, string>) =>
      (await client.call<{ status: { code: number; message: string } }>(method, request, headers)).messages[0]!.status;
    const orders = {
      topic: { name: 'orders' },
      systemProperties: { messageId: '1', messageType: 1 },
      body: Buffer.from('x'),
    };
    const send = async (headers: Record<string, string>) =>
      (await status('SendMessage', { messages: [orders] }, headers)).code;
    const good = signed(SHOP);
    assert.equal(await send(good), OK);
    for (const headers of [
      {},
      signed({ ...SHOP, secretKey: 'wrong' }),
      signed({ ...SHOP, accessKey: 'stranger' }),
      signed(SHOP, Date.now() - 7_200_000),
      { ...good, authorization: good['authorization']!.slice(0, -2) },
      { ...good, authorization: good['authorization']! + '0'.repeat(4000) },
    ]) {
      assert.equal(await send(headers), UNAUTHORIZED);
    }
    const topic = { name: 'secret' };
    for (const method of METHODS.split(' ')) {
      const request = { topic, group: { name: 'shop' }, messageQueue: { topic }, messages: [orders, { topic }] };
      assert.match((await status(method, request, good)).message, /no permission to access Topic:secret/, method);
    }
    assert.equal((await status('Heartbeat', { group: { name: 'other' } }, good)).code, UNAUTHORIZED);
    assert.equal((await client.tell({ publishing: { topics: [] } })).status?.code, UNAUTHORIZED);

    await ok(admin('AUTH_DELETE_USER', { username: 'shop' }));
    if (mode === 'cluster') world.skippedMs = 60_000;
    assert.equal(await send(good), UNAUTHORIZED);
  });
}

test('a proxy beside a broker signs its requests to the other brokers, and says so if it cannot', async (t) => {
  const world = new ConfiguredCluster(t);
  const brokers = [await world.broker(ACL_CONF), await world.broker({ ...ACL_CONF, brokerName: 'b' }, '/other')];
  for (const broker of brokers) {
    await createShop(world.asker(broker.address, ADMIN));
    await broker.registration.registerTopics(['orders']);
  }
  const own = brokers[0]!;
  const request = { messageQueue: { topic: { name: 'orders' }, broker: { name: 'b' } }, queryOffsetPolicy: 1 };
  for (const credentials of [ADMIN, undefined]) {
    const options = { ...world.deps, host: '127.0.0.1', port: 0, stopGraceMs: 0 };
    const proxy = await GrpcProxy.start({ ...options, brokers: () => localBrokers(own, false, { credentials }) });
    const client = new RawClient(`127.0.0.1:${proxy.port}`);
    world.atEnd.push(
      () => proxy.close(),
      () => client.shutdown(),
    );
    const { messages } = await client.call<{ status: { code: number } }>('QueryOffset', request, signed(SHOP));
    const isNamed = own.internals.findings.list().some(({ id }) => id === 'proxy-lacks-credentials');
    assert.deepEqual([messages[0]!.status.code === OK, isNamed], credentials ? [true, false] : [false, true]);
  }
});
