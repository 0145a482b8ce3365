import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { guardChanges, listedMembers, ReplicaAccess, reportExposure, securityPolicy } from '../../src/auth/index.ts';
import { ledgerPeers } from '../../src/broker/cluster/replication/role/ledger-peers.test.support.ts';
import type { Broker } from '../../src/broker/index.ts';
import { Controller } from '../../src/cluster/controller/index.ts';
import { CONTROLLER_RAFT_MESSAGE } from '../../src/cluster/controller/raft-wire.ts';
import { NameServer } from '../../src/cluster/namesrv/index.ts';
import { readNamesrvSettings } from '../../src/common/config/index.ts';
import { StandingFindings } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { writeWhole } from '../../src/io/index.ts';
import { RemotingServer, selfSignedCertificate, splitAddress } from '../../src/remoting/index.ts';
import { RawPeer } from '../../src/remoting/raw-peer.test.support.ts';
import {
  ACL_CONF,
  ADMIN,
  type Ask,
  ConfiguredCluster,
  createShop,
  mutualTls,
  ok,
  SHOP,
  sendFields,
  settingsOf,
  showing,
} from './configured-cluster.ts';

const HA = { ...ACL_CONF, brokerRole: 'ASYNC_MASTER' };

/** Asks for the log from its start like a plain slave, and returns how many bytes came before the close. */
async function bytesForStranger(haAddress: string): Promise<number> {
  const peer = await RawPeer.open(splitAddress(haAddress).port);
  peer.write(Buffer.alloc(8));
  await until(() => peer.ended || peer.closed || peer.socket.bytesRead > 0);
  await peer.close();
  return peer.socket.bytesRead;
}

test('a slave copies log and topics over mutual TLS with signed requests; a stranger gets nothing', async (t) => {
  const world = new ConfiguredCluster(t);
  const { cert, key } = selfSignedCertificate(Date.now());
  writeWhole(world.fs, '/conf/pem', key + cert);
  const paths = ['server.keyPath', 'server.certPath', 'server.trustCertPath', 'client.trustCertPath'];
  const files = Object.fromEntries(paths.map((name) => [`tls.${name}`, '/conf/pem']));
  const conf = { ...HA, ...files, 'tls.server.mode': 'enforcing', 'tls.server.need.client.auth': 'require' };
  const master = await world.broker(conf);
  const admin = world.asker(master.address, ADMIN, master.server.tls);
  await createShop(admin);
  for (let i = 0; i < 3; i++) await ok(admin('SEND_MESSAGE_V2', sendFields('orders'), 'x'.repeat(1 << 20)));
  const { store, topics } = (await world.broker({ ...conf, brokerRole: 'SLAVE', brokerId: 1 }, '/slave')).internals;
  await until(() => store.maxOffsetInQueue('orders', 0) === 3 && topics.has('secret'));
  assert.equal(await bytesForStranger((await ok(admin('EXCHANGE_BROKER_HA_INFO'))).ext['masterHaAddress']!), 0);
  assert.match(world.logger.texts('warn').join(), /replicas must use TLS/);
});

test('gantryHaAllowedAddresses keeps other machines from the log', async (t) => {
  const world = new ConfiguredCluster(t);
  const admin = world.asker((await world.broker({ ...HA, gantryHaAllowedAddresses: '192.0.2.0/24' })).address, ADMIN);
  await ok(admin('SEND_MESSAGE_V2', sendFields('orders'), 'x'));
  assert.equal(await bytesForStranger((await ok(admin('EXCHANGE_BROKER_HA_INFO'))).ext['masterHaAddress']!), 0);
});

/** Asks for the log over TLS, and returns whether the message of `withMessage` came before the close. */
async function readsLog(world: ConfiguredCluster, master: Broker, tls: ConnectionOptions): Promise<boolean> {
  const socket = connectTls({ ...splitAddress(master.haAddress!), ...tls });
  // Too many bytes without a login end the wait for one. A master that serves this peer reads them as the offset 0.
  socket.write(Buffer.alloc(8192));
  let text = '';
  socket.on('data', (bytes) => (text += bytes)).on('error', () => {});
  world.atEnd.push(() => socket.destroy());
  await until(() => socket.closed || text.includes('a secret'));
  return text.includes('a secret');
}

async function withMessage(world: ConfiguredCluster, conf: Record<string, string>): Promise<Broker> {
  const master = await world.broker({ brokerRole: 'ASYNC_MASTER', ...conf });
  await ok(world.asker(master.address, ADMIN, master.server.tls)('SEND_MESSAGE_V2', sendFields('orders'), 'a secret'));
  return master;
}

async function startSlave(
  world: ConfiguredCluster,
  conf: Record<string, string>,
  store = '/slave',
): Promise<() => boolean> {
  const { internals: context } = await world.broker({ ...conf, brokerRole: 'SLAVE', brokerId: 1 }, store);
  return () => context.store.maxOffsetInQueue('orders', 0) === 1;
}

test("with mutual TLS and access control, a slave logs in, and an application's certificate gets no log", async (t) => {
  const world = new ConfiguredCluster(t);
  const master = await withMessage(world, { ...ACL_CONF, ...mutualTls(world, 'broker-0.pem') });
  await until(await startSlave(world, { ...ACL_CONF, ...mutualTls(world, 'broker-1.pem') }));
  assert.equal(await readsLog(world, master, showing('app.pem')), false);
  assert.match(world.logger.texts('warn').join(), /a replica needs the same .*its certificate: O=Shop,CN=app/);
  assert.equal(await readsLog(world, master, showing('broker-0.pem')), true);
});

test('named subjects or an authority decide which certificates may copy the log', async (t) => {
  for (const [rule, expected] of [
    [{}, [true, true]],
    [{ gantryHaTrustedSubjects: 'CN=other; CN = broker-1, O=Shop' }, [true, false]],
    [{ gantryHaTrustedSubjects: 'CN=broker-1,O=Other;CN=broker' }, [false, false]],
    [{ gantryHaTrustCertPath: '/conf/replicas.pem' }, [true, false]],
    [{ gantryHaTrustCertPath: '/conf/replicas.pem', gantryHaTrustedSubjects: 'CN=app' }, [false, false]],
  ] as const) {
    const world = new ConfiguredCluster(t);
    const master = await withMessage(world, { ...mutualTls(world, 'broker-0.pem'), ...rule });
    const reads = ['broker-1.pem', 'app.pem'].map((own) => readsLog(world, master, showing(own)));
    assert.deepEqual(await Promise.all(reads), expected, JSON.stringify(rule));
  }
});

test('gantryHaLoginRequired works without TLS, and a slave with another password is told so', async (t) => {
  const world = new ConfiguredCluster(t);
  const inner = (secretKey: string) => ({
    innerClientAuthenticationCredentials: JSON.stringify({ ...ADMIN, secretKey }),
  });
  await withMessage(world, { ...inner('right'), gantryHaLoginRequired: 'true' });
  const hasWrongOneCopied = await startSlave(world, inner('wrong'), '/wrong');
  await until(() => /the master asks for a login/.test(JSON.stringify(world.logger.lines)));
  await until(await startSlave(world, inner('right')));
  assert.equal(hasWrongOneCopied(), false);
});

function outcome(asked: ReturnType<Ask>): Promise<number | 'closed'> {
  return asked.then(
    ({ code }) => code,
    () => 'closed',
  );
}

test("DLedger's port serves only the allowed addresses, certificates and signatures", async (t) => {
  const world = new ConfiguredCluster(t);
  const SERVED = 3;
  const REFUSED = 16;
  const named = { ...ACL_CONF, gantryHaTrustedSubjects: 'CN=broker-1' };
  for (const [conf, credentials, own, expected] of [
    [{ gantryHaAllowedAddresses: '192.0.2.1, 127.0.0.1' }, undefined, 'app.pem', SERVED],
    [{ gantryHaAllowedAddresses: '192.0.2.1' }, undefined, 'app.pem', 'closed'],
    [ACL_CONF, undefined, 'app.pem', REFUSED],
    [ACL_CONF, { ...ADMIN, secretKey: 'wrong' }, 'app.pem', REFUSED],
    [ACL_CONF, ADMIN, 'app.pem', SERVED],
    [{ ...ACL_CONF, gantryHaLoginRequired: false }, undefined, 'app.pem', SERVED],
    [named, undefined, 'broker-1.pem', SERVED],
    [named, SHOP, 'app.pem', REFUSED],
  ] as const) {
    const settings = settingsOf({ ...mutualTls(world, 'broker-0.pem'), ...conf });
    const policy = securityPolicy(settings, world.deps);
    const users = { accounts: new Map(), replicaChannels: new Map() };
    const access = new ReplicaAccess(policy, { ...world.deps, access: users, members: listedMembers({}, '') });
    const server = new RemotingServer({ ...world.deps, tls: policy.tls, admit: access.admit });
    server.setGuard(access);
    world.atEnd.push(() => server.close(0));
    const ask = world.asker(`127.0.0.1:${await server.listen('127.0.0.1', 0)}`, credentials, showing(own));
    assert.equal(await outcome(ask(1)), expected, JSON.stringify([conf, credentials, own]));
  }
});

test('the members of a DLedger group log in to each other, and a stranger is refused', async (t) => {
  const world = new ConfiguredCluster(t);
  const dLegerPeers = await ledgerPeers(t, 2);
  const conf = { ...ACL_CONF, gantryHaLoginRequired: true, enableDLegerCommitLog: true, dLegerGroup: 'g', dLegerPeers };
  const brokers: Broker[] = [];
  for (const i of [0, 1]) {
    brokers.push(await world.broker({ ...conf, dLegerSelfId: `n${i}` }, `/n${i}`));
  }
  const first = dLegerPeers.split(';')[0]!.slice('n0-'.length);
  assert.equal(await outcome(world.asker(first)(50_000, {}, { group: 'g', remoteId: 'n0' })), 16);
  await until(() => brokers.some(({ internals: context }) => !context.role.isSlave));
});

const SIGNED = {
  gantrySignatureRequired: 'true',
  innerClientAuthenticationCredentials: JSON.stringify(ADMIN),
  initAuthenticationUser: '{"username":"operator","password":"operator-secret"}',
};
const OPERATOR = { accessKey: 'operator', secretKey: 'operator-secret' };

function namesrvSettings(conf: Record<string, string>) {
  const lines = Object.entries({ 'tls.config.file': '', ...conf }).map(([key, value]) => `${key}=${value}\n`);
  return readNamesrvSettings({ file: { path: '/conf/namesrv.conf', text: lines.join('') } });
}

test('a name server that requires signatures lets anyone read, and only super users change anything', async (t) => {
  const world = new ConfiguredCluster(t);
  const options = { host: '127.0.0.1', port: 0, kvConfigPath: '/kv.json', deps: world.deps };
  const namesrv = await NameServer.start({ ...options, settings: namesrvSettings(SIGNED) });
  world.atEnd.push(() => namesrv.stop());
  world.namesrvAddr = namesrv.address;
  await world.broker(ACL_CONF);
  await ok(world.asker(namesrv.address)('GET_ROUTEINFO_BY_TOPIC', { topic: 'TBW102' }));
  const config = String((await ok(world.asker(namesrv.address)('GET_NAMESRV_CONFIG'))).body);
  assert.match(config, /gantrySignatureRequired=true/);
  assert.doesNotMatch(config, /secret/);
  const users = [undefined, SHOP, { ...OPERATOR, secretKey: 'wrong' }, OPERATOR];
  const wipes = users.map((user) =>
    world.asker(namesrv.address, user)('WIPE_WRITE_PERM_OF_BROKER', { brokerName: 'a' }),
  );
  assert.deepEqual(await Promise.all(wipes.map(outcome)), [16, 16, 16, 0]);
  const lacking = namesrvSettings({ gantrySignatureRequired: 'true' });
  await assert.rejects(NameServer.start({ ...options, settings: lacking }), /set innerClientAuthenticationCredentials/);
});

test('a controller takes changes from its users, and Raft messages only from replicas', async (t) => {
  const world = new ConfiguredCluster(t);
  const group = { controllerDLegerSelfId: 'n0', controllerDLegerPeers: 'n0-127.0.0.1:0' };
  const conf = { ...group, ...SIGNED, ...mutualTls(world, 'broker-0.pem'), gantryHaTrustedSubjects: 'CN=broker-1' };
  const controller = await Controller.start({ settings: namesrvSettings(conf), storePath: '/c', deps: world.deps });
  world.atEnd.push(() => controller.stop());
  const raft = { group: 'DefaultControllerGroup', from: 'n1', to: 'n0' };
  for (const [credentials, own, isChangeRefused, isRaftRefused] of [
    [undefined, 'app.pem', true, true],
    [OPERATOR, 'app.pem', false, true],
    [ADMIN, 'app.pem', false, false],
    [undefined, 'broker-1.pem', true, false],
  ] as const) {
    const ask = world.asker(controller.address, credentials, showing(own));
    await ok(ask('CONTROLLER_GET_METADATA_INFO'));
    const change = await outcome(ask('UPDATE_CONTROLLER_CONFIG', {}, 'notifyBrokerRoleChanged=true'));
    assert.equal(change, isChangeRefused ? 16 : 0);
    assert.equal((await outcome(ask(CONTROLLER_RAFT_MESSAGE, raft))) === 16, isRaftRefused);
  }
});

test('ports that the settings leave open are named at the start', (t) => {
  const world = new ConfiguredCluster(t);
  const idsOf = (host: string, conf: Record<string, string>): string[] => {
    const settings = settingsOf(conf);
    const logger = world.logger;
    const findings = new StandingFindings(logger, world.clock);
    reportExposure(securityPolicy(settings, world.deps), { host, hasReplicaPort: true }, logger, findings);
    return findings.list().map(({ id }) => id);
  };
  const mutual = { ...ACL_CONF, ...mutualTls(world, 'broker-0.pem') };
  const opened = { ...ACL_CONF, gantryHaLoginRequired: 'false' };
  assert.deepEqual(idsOf('192.0.2.1', opened), ['replica-port-open']);
  assert.deepEqual(idsOf('192.0.2.1', { ...mutual, gantryHaLoginRequired: 'false' }), ['replica-port-open']);
  assert.deepEqual([...idsOf('192.0.2.1', mutual), ...idsOf('192.0.2.1', ACL_CONF), ...idsOf('127.0.0.1', opened)], []);
  assert.throws(() => idsOf('192.0.2.1', { gantryHaTrustedSubjects: 'CN=a' }), /no peer is asked for a certificate/);
  assert.throws(() => idsOf('192.0.2.1', { ...mutual, gantryHaTrustedSubjects: 'a' }), /use subjects such as/);

  const server = new RemotingServer(world.deps);
  guardChanges(server, {
    ...world.deps,
    host: '192.0.2.1',
    policy: securityPolicy(namesrvSettings(SIGNED), world.deps),
  });
  assert.doesNotMatch(world.logger.texts('warn').join(), /gantrySignatureRequired/);
  guardChanges(server, { ...world.deps, host: '192.0.2.1', policy: securityPolicy(namesrvSettings({}), world.deps) });
  assert.match(
    world.logger.texts('warn').join(),
    /the name server listens on .* set innerClientAuthenticationCredentials/,
  );
});
