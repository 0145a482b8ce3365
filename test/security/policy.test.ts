// What one protection implies for the others, and the healthy peers that must still be served.

import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { test } from 'node:test';
import { defaultListenHost, listedMembers, ReplicaAccess, securityPolicy } from '../../src/auth/index.ts';
import { ledgerPeers } from '../../src/broker/cluster/replication/role/ledger-peers.test.support.ts';
import { Broker, brokerSnapshot } from '../../src/broker/index.ts';
import { AdminClient } from '../../src/client/index.ts';
import { Controller } from '../../src/cluster/controller/index.ts';
import { CONTROLLER_RAFT_MESSAGE } from '../../src/cluster/controller/raft-wire.ts';
import { NameServer } from '../../src/cluster/namesrv/index.ts';
import { readNamesrvSettings } from '../../src/common/config/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { clusterBrokers, GrpcProxy } from '../../src/proxy/index.ts';
import { RemotingServer, splitAddress } from '../../src/remoting/index.ts';
import {
  ACL_CONF,
  ADMIN,
  type Ask,
  ConfiguredCluster,
  createShop,
  createTopic,
  grant,
  ok,
  SHOP,
  sendFields,
  settingsOf,
} from './configured-cluster.ts';

const INNER = { innerClientAuthenticationCredentials: JSON.stringify(ADMIN) };
const REFUSED = 16;

async function send(ask: Ask, topic = 'orders'): Promise<number | 'closed'> {
  return await ask('SEND_MESSAGE_V2', sendFields(topic), 'a secret').then(
    ({ code }) => code,
    () => 'closed',
  );
}

function namesrvSettings(conf: Record<string, string>) {
  return readNamesrvSettings({ overrides: Object.entries(conf).map(([key, value]) => ({ key, value, from: 'test' })) });
}

async function startNameServer(world: ConfiguredCluster, conf: Record<string, string> = {}): Promise<void> {
  const options = { host: '127.0.0.1', port: 0, kvConfigPath: '/kv.json', deps: world.deps };
  const namesrv = await NameServer.start({ ...options, settings: namesrvSettings(conf) });
  world.atEnd.push(() => namesrv.stop());
  world.namesrvAddr = namesrv.address;
}

async function startProxy(world: ConfiguredCluster): Promise<string> {
  const brokers = () => clusterBrokers({ ...world.deps, namesrvAddr: world.namesrvAddr, credentials: ADMIN });
  const proxy = await GrpcProxy.start({ ...world.deps, host: '127.0.0.1', port: 0, stopGraceMs: 0, brokers });
  world.atEnd.push(() => proxy.close());
  await proxy.connect();
  return `127.0.0.1:${proxy.port}`;
}

/** Asks for the log as a Java slave does, which gives up at a challenge. Returns whether the message has come. */
async function readsLog({ haAddress }: Broker): Promise<boolean> {
  const socket = connect(splitAddress(haAddress!));
  socket.write(Buffer.alloc(8));
  let text = '';
  socket.on('data', (bytes) => (text += bytes.toString('latin1'))).on('error', () => {});
  await until(() => socket.closed || text.includes('a secret') || text.startsWith('\xffgantry'));
  socket.destroy();
  return text.includes('a secret');
}

test('authorization alone checks passwords, unless the file turns that off', async (t) => {
  const wrong = { ...ADMIN, secretKey: 'wrong' };
  for (const [conf, expected] of [
    [{}, REFUSED],
    [{ authenticationEnabled: false }, 0],
  ] as const) {
    const world = new ConfiguredCluster(t);
    const { address } = await world.broker({ ...INNER, authorizationEnabled: true, ...conf });
    assert.equal(await send(world.asker(address, wrong)), expected);
  }
});

test('authentication alone serves all users until the first rule, which holds from then on', async (t) => {
  const world = new ConfiguredCluster(t);
  const conf = { ...INNER, authenticationEnabled: true };
  const broker = await world.broker(conf);
  const admin = world.asker(broker.address, ADMIN);
  const other = { accessKey: 'other', secretKey: 'other-secret' };
  for (const { accessKey: username, secretKey: password } of [SHOP, other]) {
    await ok(admin('AUTH_CREATE_USER', { username }, { password }));
  }
  await createTopic(admin, 'orders');
  const proxy = await startProxy(world);
  const [direct, proxied] = [world.asker(broker.address, other), world.asker(proxy, other)];
  const isReported = async () => /^authorizationEnabled=true/m.test(`${(await ok(admin('GET_BROKER_CONFIG'))).body}`);
  for (const ask of [direct, direct, proxied]) assert.equal(await send(ask), 0);
  assert.equal((await direct('AUTH_UPDATE_USER', { username: 'shop' }, { password: 'taken' })).code, REFUSED);
  assert.equal(await isReported(), false);

  await grant(admin, 'Topic:orders', 'Pub');
  assert.deepEqual([await send(direct), await send(world.asker(broker.address, SHOP))], [REFUSED, 0]);
  assert.equal(await isReported(), true);
  await until(async () => (await send(proxied)) === REFUSED, { everyMs: 100 });
  for (const request of ['AUTH_DELETE_ACL', 'AUTH_DELETE_USER'] as const) {
    const { remark } = await admin(request, { subject: 'User:shop', username: 'shop' });
    assert.match(remark!, /the last rule.*write authorizationEnabled/);
  }
  await broker.stop();
  assert.equal(await send(world.asker((await world.broker(conf)).address, other)), REFUSED);
});

test('rules do nothing if the file turns authorization off', async (t) => {
  const world = new ConfiguredCluster(t);
  const { address } = await world.broker({ ...ACL_CONF, authorizationEnabled: false });
  await createShop(world.asker(address, ADMIN));
  assert.equal(await send(world.asker(address, SHOP), 'secret'), 0);
});

test('a proxy serves nobody before it knows its brokers, and lends no rights to one that gets access control', async (t) => {
  const world = new ConfiguredCluster(t);
  await startNameServer(world);
  const proxy = await startProxy(world);
  const nobody = world.asker(proxy);
  assert.equal(await send(nobody), REFUSED);

  const open = await world.broker({});
  await createTopic(world.asker(open.address), 'orders');
  await until(async () => (await send(nobody)) === 0, { everyMs: 100 });
  await open.stop();

  const { address, internals } = await world.broker(ACL_CONF);
  const stored = internals.store.maxOffsetInQueue('orders', 0);
  await createShop(world.asker(address, ADMIN));
  await until(
    async () => {
      assert.notEqual(await send(nobody), 0);
      return world.logger.texts('info').filter((text) => text.includes("takes its brokers' access")).length === 2;
    },
    { everyMs: 100 },
  );
  assert.equal(internals.store.maxOffsetInQueue('orders', 0), stored);
  await until(async () => (await send(world.asker(proxy, SHOP))) === 0, { everyMs: 100 });
  assert.equal(await send(nobody), REFUSED);
});

test('under access control, the log goes to the address of a registered member, and to no other', async (t) => {
  const world = new ConfiguredCluster(t);
  const master = await world.broker({ ...ACL_CONF, brokerRole: 'ASYNC_MASTER' });
  await send(world.asker(master.address, ADMIN));
  assert.equal(await readsLog(master), false);
  await world.broker({ brokerName: 'of-another-group' }, '/other');
  assert.equal(await readsLog(master), false);
  // This slave has no credentials, so it can't log in.
  const slave = await world.broker({ brokerRole: 'SLAVE', brokerId: 1, haMasterAddress: master.haAddress! }, '/slave');
  await until(() => slave.internals.store.watermarks.wrote > 0);
  assert.equal(await readsLog(master), true);
  await slave.stop();
  assert.equal(await readsLog(master), false);
});

test('a slave that is not registered is admitted while it is logged in on the main port', async (t) => {
  const world = new ConfiguredCluster(t);
  const initAuthenticationUser = '{"username":"operator","password":"secret"}';
  const master = await world.broker({ ...ACL_CONF, brokerRole: 'ASYNC_MASTER', initAuthenticationUser });
  await send(world.asker(master.address, ADMIN));
  await ok(world.asker(master.address, { accessKey: 'operator', secretKey: 'secret' })('GET_ALL_DELAY_OFFSET'));
  assert.equal(await readsLog(master), false);
  await ok(world.asker(master.address, ADMIN)('GET_ALL_DELAY_OFFSET'));
  assert.equal(await readsLog(master), true);
  await world.atEnd.pop()!();
  await until(async () => !(await readsLog(master)));
});

test('a written setting opens the port for replicas again, or closes it to members without a login', async (t) => {
  for (const [conf, expected] of [
    [{ gantryHaLoginRequired: false }, true],
    [{ gantryHaAllowedAddresses: '127.0.0.1' }, true],
    [{ gantryHaLoginRequired: true }, false],
  ] as const) {
    const world = new ConfiguredCluster(t);
    const master = await world.broker({ ...ACL_CONF, brokerRole: 'ASYNC_MASTER', ...conf });
    await send(world.asker(master.address, ADMIN));
    if (!expected) await world.broker({ brokerRole: 'SLAVE', brokerId: 1 }, '/slave');
    assert.equal(await readsLog(master), expected, JSON.stringify(conf));
  }
});

test("DLedger's port serves the unsigned requests of a listed peer, by address or by name", async (t) => {
  const world = new ConfiguredCluster(t);
  const lookupNetwork = { resolve: async () => ['127.0.0.1'], get: async () => '' };
  for (const [other, isServed] of [
    ['127.0.0.1:2', true],
    ['peer.test:2', true],
    ['192.0.2.1:2', false],
  ] as const) {
    const members = listedMembers({ n0: '127.0.0.1:1', n1: other }, 'n0');
    const users = { accounts: new Map(), replicaChannels: new Map() };
    const policy = securityPolicy(settingsOf(ACL_CONF), world.deps);
    const access = new ReplicaAccess(policy, { ...world.deps, access: users, members, lookupNetwork });
    const server = new RemotingServer({ ...world.deps, admit: access.admit });
    server.setGuard(access);
    world.atEnd.push(() => server.close(0));
    const { code } = await world.asker(`127.0.0.1:${await server.listen('127.0.0.1', 0)}`)(1);
    assert.equal(code !== REFUSED, isServed, other);
  }
});

test('a controller that knows the inner user requires signatures, and still hears a peer that does not sign', async (t) => {
  const world = new ConfiguredCluster(t);
  for (const [at, [conf, isChangeRefused, isRaftRefused]] of (
    [
      [INNER, true, false],
      [{ ...INNER, gantrySignatureRequired: 'true' }, true, true],
      [{ ...INNER, gantrySignatureRequired: 'false' }, false, false],
    ] as const
  ).entries()) {
    const group = { controllerDLegerSelfId: 'n0', controllerDLegerPeers: await ledgerPeers(t, 2) };
    const settings = namesrvSettings({ ...group, ...conf });
    const controller = await Controller.start({ settings, storePath: `/c${at}`, deps: world.deps });
    world.atEnd.push(() => controller.stop());
    const ask = world.asker(controller.address);
    const change = await ask('UPDATE_CONTROLLER_CONFIG', {}, 'notifyBrokerRoleChanged=true');
    assert.equal(change.code === REFUSED, isChangeRefused);
    assert.match(`${(await ask('GET_CONTROLLER_CONFIG')).body}`, RegExp(`gantrySignatureRequired=${isChangeRefused}`));
    // A controller that has admitted this empty message closes the connection.
    const raft = await ask(CONTROLLER_RAFT_MESSAGE).catch(() => undefined);
    assert.equal(raft?.code === REFUSED, isRaftRefused);
  }
});

test('a user whom the name server does not know can still delete a topic, with its route', async (t) => {
  const world = new ConfiguredCluster(t);
  await startNameServer(world, INNER);
  const broker = await world.broker(ACL_CONF);
  const admin = world.asker(broker.address, ADMIN);
  await createShop(admin);
  await grant(admin, 'Topic:orders', 'Delete,Get');
  await broker.registration.registerTopics(['orders']);
  const nameServer = world.asker(world.namesrvAddr, SHOP);
  assert.equal((await nameServer('DELETE_TOPIC_IN_NAMESRV', { topic: 'orders' })).code, REFUSED);
  const client = new AdminClient({ namesrvAddr: world.namesrvAddr, credentials: SHOP, logger: world.logger });
  await client.start();
  world.atEnd.push(() => client.close());
  await client.deleteTopic('orders');
  assert.notEqual((await nameServer('GET_ROUTEINFO_BY_TOPIC', { topic: 'orders' })).code, 0);
});

test('a broker listens on the loopback until an outside address is named', async (t) => {
  for (const [own, others, expected] of [
    [undefined, [undefined, null, 'localhost:9876;127.0.0.1:9877', '[::1]:9878'], '127.0.0.1'],
    ['localhost', [], '127.0.0.1'],
    ['::1', [], '::1'],
    ['192.0.2.1', [], '0.0.0.0'],
    ['mq.example.org', [], '0.0.0.0'],
    [undefined, ['127.0.0.1:9876;192.0.2.1:9876'], '0.0.0.0'],
  ] as const) {
    assert.equal(defaultListenHost(own, others), expected);
  }
  const { deps } = new ConfiguredCluster(t);
  const storeConfig = { storePathRootDir: '/store', mappedFileSizeCommitLog: 1 << 20, maxHashSlotNum: 100 };
  const broker = await Broker.start({ config: { listenPort: 0 }, storeConfig, deps });
  t.after(() => broker.stop());
  assert.equal((await brokerSnapshot(broker.internals)).network.listenHost, '127.0.0.1');
});
