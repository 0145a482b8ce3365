// The brokers own the passwords of super users, also for name servers and controllers.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { Broker } from '../../src/broker/index.ts';
import { Controller } from '../../src/cluster/controller/index.ts';
import { CONTROLLER_RAFT_MESSAGE } from '../../src/cluster/controller/raft-wire.ts';
import { NameServer } from '../../src/cluster/namesrv/index.ts';
import { readNamesrvSettings, type Settings } from '../../src/common/config/index.ts';
import { table } from '../../src/common/config/setting.ts';
import { until } from '../../src/common/until.test.support.ts';
import type { Credentials } from '../../src/remoting/index.ts';
import { ACL_CONF, ADMIN, ConfiguredCluster, ok, sendFields } from './configured-cluster.ts';

const OPERATOR = { accessKey: 'operator', secretKey: 'operator-secret' };
const NEXT = { accessKey: 'cluster-2', secretKey: 'next-secret' };
const OFTEN = { everyMs: 10 };

const usersOf = (inner: Credentials) => ({
  innerClientAuthenticationCredentials: JSON.stringify(inner),
  initAuthenticationUser: JSON.stringify({ username: OPERATOR.accessKey, password: OPERATOR.secretKey }),
});

function settingsOf(conf: Record<string, string>): Settings {
  const lines = Object.entries({ 'tls.config.file': '', ...conf }).map(([key, value]) => `${key}=${value}\n`);
  return readNamesrvSettings({ file: { path: '/conf/namesrv.conf', text: lines.join('') } });
}

async function setUp(t: TestContext) {
  const world = new ConfiguredCluster(t);
  const { deps } = world;
  const signed = (inner: Credentials) => ({ gantrySignatureRequired: 'true', ...usersOf(inner) });
  const nameServer = async (port = 0, inner = ADMIN): Promise<NameServer> => {
    const settings = settingsOf(signed(inner));
    const server = await NameServer.start({ host: '127.0.0.1', port, kvConfigPath: '/names/kv.json', settings, deps });
    world.atEnd.push(() => server.stop());
    world.namesrvAddr = server.address;
    return server;
  };
  const controller = async (): Promise<Controller> => {
    const group = { controllerDLegerSelfId: 'n0', controllerDLegerPeers: 'n0-127.0.0.1:0' };
    const server = await Controller.start({
      settings: settingsOf({ ...group, ...signed(ADMIN) }),
      storePath: '/c',
      deps,
    });
    world.atEnd.push(() => server.stop());
    return server;
  };
  /** A request that the server doesn't know counts as a change, and changes nothing. */
  const takes = async (address: string, user: Credentials, code = 31_999): Promise<boolean> =>
    (await world.asker(address, user)(code)).code !== 16;
  return { world, nameServer, controller, takes };
}

function lagging({ internals }: Broker): string[] {
  return internals.findings.list().flatMap(({ id, text }) => (id === 'password-lags' ? text : []));
}

test('name servers and controllers follow a changed and a disabled administrator, also after their restart', async (t) => {
  const { controller, nameServer, takes, world } = await setUp(t);
  const servers = [await nameServer(), await controller()];
  const elected = { enableControllerMode: true, controllerAddr: servers[1]!.address, brokerRole: 'SLAVE' };
  const broker = await world.broker({ ...ACL_CONF, ...usersOf(ADMIN), ...elected });
  await until(() => !broker.internals.role.isSlave, OFTEN);
  const inner = world.asker(broker.address, ADMIN);
  const fresh = { ...OPERATOR, secretKey: 'fresh-secret' };
  await ok(inner('AUTH_UPDATE_USER', { username: 'operator' }, { password: fresh.secretKey }));
  for (const { address } of servers) {
    await until(() => takes(address, fresh), OFTEN);
    assert.equal(await takes(address, OPERATOR), false);
  }
  await ok(inner('AUTH_CREATE_USER', { username: NEXT.accessKey }, { password: NEXT.secretKey, userType: 'Super' }));
  await until(() => takes(servers[1]!.address, NEXT, CONTROLLER_RAFT_MESSAGE), OFTEN);
  assert.equal(await takes(servers[1]!.address, fresh, CONTROLLER_RAFT_MESSAGE), false);
  await ok(inner('AUTH_UPDATE_USER', { username: 'operator' }, { userStatus: 'disable' }));
  for (const { address } of servers) await until(async () => !(await takes(address, fresh)), OFTEN);
  assert.deepEqual(lagging(broker), []);

  await broker.stop();
  for (const server of servers) await server.stop();
  for (const { address } of [await nameServer(), await controller()]) {
    const taken = await Promise.all([OPERATOR, fresh, NEXT].map((user) => takes(address, user)));
    assert.deepEqual(taken, [false, false, true]);
  }
});

test('a new broker group with the old password in its settings does not bring that back, and is named', async (t) => {
  const { nameServer, takes, world } = await setUp(t);
  const { address } = await nameServer();
  const conf = { ...ACL_CONF, ...usersOf(ADMIN) };
  const first = await world.broker(conf);
  await ok(world.asker(first.address, ADMIN)('AUTH_UPDATE_USER', { username: 'operator' }, { password: 'fresh' }));
  await until(async () => !(await takes(address, OPERATOR)), OFTEN);
  const second = await world.broker({ ...conf, brokerName: 'b' }, '/b');
  assert.match(
    await until(() => lagging(second)[0], OFTEN),
    /has received the super users operator from another broker/,
  );
  assert.equal(await takes(address, OPERATOR), false);
});

test('the inner user is replaced one server at a time, and a server that lags behind is named', async (t) => {
  const { nameServer, takes, world } = await setUp(t);
  const names = await nameServer();
  const confOf = (inner: Credentials) => ({ ...ACL_CONF, ...usersOf(inner), gantryHaLoginRequired: true });
  const startMaster = (inner: Credentials) => world.broker({ ...confOf(inner), brokerRole: 'ASYNC_MASTER' });
  const startSlave = (inner: Credentials) => world.broker({ ...confOf(inner), brokerRole: 'SLAVE', brokerId: 1 }, '/s');
  let master = await startMaster(ADMIN);
  let slave = await startSlave(ADMIN);
  const operator = () => world.asker(master.address, OPERATOR);
  const expectWhole = async (): Promise<void> => {
    const { ext } = await ok(operator()('SEND_MESSAGE_V2', sendFields('orders'), 'x'));
    await until(() => slave.internals.store.maxOffsetInQueue('orders', 0) > Number(ext['queueOffset']), OFTEN);
    await until(() => [master, slave].every(({ registration }) => registration.knownAt().length === 1), OFTEN);
  };
  await ok(
    operator()('AUTH_CREATE_USER', { username: NEXT.accessKey }, { password: NEXT.secretKey, userType: 'Super' }),
  );
  await until(async () => slave.access.accounts.get(NEXT.accessKey) && (await takes(names.address, NEXT)), OFTEN);

  await slave.stop();
  slave = await startSlave(NEXT);
  await expectWhole();
  await master.stop();
  master = await startMaster(NEXT);
  await slave.stop();
  slave = await startSlave(NEXT);
  await expectWhole();

  await ok(operator()('AUTH_DELETE_USER', { username: ADMIN.accessKey }));
  const finding = await until(() => lagging(master)[0], OFTEN);
  assert.ok(finding.startsWith(`The name server ${names.address} expects a different password for admin`), finding);
  await names.stop();
  await nameServer(names.port, NEXT);
  assert.equal(await takes(names.address, ADMIN), false);
  await expectWhole();
});

test('a setting of free text is listed only if it is declared public', () => {
  const rows = {
    quiet: { type: 'text', default: '', text: '' },
    open: { type: 'text', public: true, default: '', text: '' },
  } as const;
  assert.deepEqual(
    table('test', rows).settings.map(({ isHidden }) => isHidden),
    [true, false],
  );
  const listed = new Map(
    settingsOf({ metricsGrpcExporterHeader: 'Authorization:Bearer x', metricsLabel: 'a:b' }).entries(),
  );
  assert.deepEqual([listed.get('metricsGrpcExporterHeader'), listed.get('metricsLabel')], [undefined, 'a:b']);
});

test('a name server that gets the next inner user before the brokers still takes the present one', async (t) => {
  const { nameServer, takes, world } = await setUp(t);
  const names = await nameServer();
  const broker = await world.broker({ ...ACL_CONF, ...usersOf(ADMIN) });
  const operator = world.asker(broker.address, OPERATOR);
  await ok(operator('AUTH_CREATE_USER', { username: NEXT.accessKey }, { password: NEXT.secretKey, userType: 'Super' }));
  await until(() => takes(names.address, NEXT), OFTEN);
  await names.stop();
  assert.equal(await takes((await nameServer(0, NEXT)).address, ADMIN), true);
});

test('no start brings a deleted administrator back, but a new name in the file lets the owner in', async (t) => {
  const world = new ConfiguredCluster(t);
  const conf = { ...ACL_CONF, ...usersOf(ADMIN) };
  const first = await world.broker(conf);
  await ok(world.asker(first.address, ADMIN)('AUTH_DELETE_USER', { username: OPERATOR.accessKey }));
  await first.stop();
  const second = await world.broker(conf);
  assert.equal(second.access.accounts.get(OPERATOR.accessKey), undefined);
  await second.stop();
  const initAuthenticationUser = JSON.stringify({ username: NEXT.accessKey, password: NEXT.secretKey });
  const third = await world.broker({ ...conf, initAuthenticationUser });
  await ok(world.asker(third.address, NEXT)('AUTH_LIST_USER'));
});
