import assert from 'node:assert/strict';
import { createPrivateKey, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { tlsOf } from '../../src/auth/index.ts';
import { clientSecurity } from '../../src/client/index.ts';
import { FakeClock, silentLogger } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { writeWhole } from '../../src/io/index.ts';
import { RemotingServer, selfSignedCertificate } from '../../src/remoting/index.ts';
import { RawPeer, requestFrame, stop } from '../../src/remoting/raw-peer.test.support.ts';
import { ConfiguredCluster, mutualTls, ok, pem, settingsOf, showing } from './configured-cluster.ts';

const OURS = selfSignedCertificate(Date.now());
const OTHER = selfSignedCertificate(Date.now());
const EXPIRED = selfSignedCertificate(1e12);
const FILES = { 'tls.server.keyPath': '/conf/key', 'tls.server.certPath': '/conf/cert' };
const MUTUAL = {
  ...FILES,
  'tls.server.mode': 'enforcing',
  'tls.server.need.client.auth': 'require',
  'tls.server.trustCertPath': '/conf/ca',
  'tls.client.trustCertPath': '/conf/ca',
};
const ANY = { rejectUnauthorized: false };
const trusting = ({ cert }: typeof OURS): ConnectionOptions => ({ ca: cert, servername: 'gantry' });

function install(world: ConfiguredCluster, files: Record<string, string> | typeof OURS): ConfiguredCluster {
  for (const [name, text] of Object.entries(files)) writeWhole(world.fs, `/conf/${name}`, text);
  return world;
}

async function echo(world: ConfiguredCluster, conf: Record<string, string>, reading: 'onread' | 'data' = 'onread') {
  const server = new RemotingServer({ ...world.deps, reading, tls: tlsOf(settingsOf(conf), world.deps) });
  server.setDefault((request) => request.respond(0, request.channel.remoteAddress, null, request.bodyCopy()));
  world.atEnd.push(() => server.close(0));
  const port = await server.listen('127.0.0.1', 0);
  const client = (tls?: ConnectionOptions | boolean) => world.asker(`127.0.0.1:${port}`, undefined, tls);
  const serves = (...all: Array<ConnectionOptions | boolean>) =>
    Promise.all(
      all.map((tls) =>
        client(tls)(1).then(
          () => true,
          () => false,
        ),
      ),
    );
  return { port, client, serves, server };
}

test('tls.server.mode decides which clients one port serves', async (t) => {
  const modes = { disabled: [true, false], permissive: [true, true], enforcing: [false, true] };
  for (const [mode, expected] of Object.entries(modes)) {
    const { serves } = await echo(new ConfiguredCluster(t), { 'tls.server.mode': mode });
    assert.deepEqual(await serves(false, ANY), expected, mode);
  }
});

for (const reading of ['onread', 'data'] as const) {
  test(`many and large frames pass TLS unchanged, reading by ${reading}`, async (t) => {
    const { client } = await echo(new ConfiguredCluster(t), {}, reading);
    const clients = [client(ANY), client(ANY), client()];
    const bodies = Array.from({ length: 3000 }, (_, i) =>
      randomBytes(i % 700 === 0 ? 3_000_000 : i % 50).toString('hex'),
    );
    const answers = await Promise.all(bodies.map((body, i) => clients[i % 3]!(1, {}, body)));
    assert.ok(answers.every(({ body }, i) => Buffer.from(body).toString() === bodies[i]));
  });
}

test('TLS may follow a PROXY header, and its end closes the channel', async (t) => {
  const { port, server } = await echo(new ConfiguredCluster(t), { 'tls.server.mode': 'enforcing' });
  const socket = connect(port, '127.0.0.1');
  await new Promise((resolve) => socket.write('PROXY TCP4 192.0.2.7 127.0.0.1 1 2\r\n', resolve));
  const secure = connectTls({ socket, ...ANY }).end(requestFrame(1, 1));
  assert.match(String(await once(secure, 'data')), /192.0.2.7:1/);
  await until(() => server.channels.size === 0);
});

test('mutual TLS refuses missing, foreign and expired certificates', async (t) => {
  for (const [need, ca, expected] of [
    ['require', OURS, [true, false, false, false]],
    ['optional', OURS, [true, true, false, false]],
    ['require', EXPIRED, [false, false, false, false]],
  ] as const) {
    const world = install(new ConfiguredCluster(t), { ...OURS, ca: ca.cert });
    const { serves } = await echo(world, { ...MUTUAL, 'tls.server.need.client.auth': need });
    assert.deepEqual(await serves(...[OURS, {}, OTHER, EXPIRED].map((own) => ({ ...ANY, ...own }))), expected);
    if (ca === EXPIRED) await until(() => /CERT_HAS_EXPIRED/.test(world.logger.texts('warn').join()));
  }
});

test('a new certificate is used without a restart, a broken or expired one is not', async (t) => {
  const world = install(new ConfiguredCluster(t), EXPIRED);
  const { client, serves } = await echo(world, FILES);
  assert.match(world.logger.texts('warn').join(), /certificate \/conf\/cert expired on/);
  await assert.rejects(client(trusting(EXPIRED))(1), /CERT_HAS_EXPIRED/);
  const early = client(ANY);
  const { remark: address } = await early(1);
  for (const files of [OURS, { cert: OTHER.cert }, { cert: '' }, EXPIRED, OTHER]) {
    install(world, files).skippedMs += 1000;
    assert.deepEqual(await serves(trusting(OURS), trusting(OTHER), true), [files !== OTHER, files === OTHER, false]);
  }
  assert.equal((await early(1)).remark, address);
});

test('half a handshake followed by silence is closed', async () => {
  const clock = new FakeClock();
  const server = new RemotingServer({ clock, logger: silentLogger, limits: { idleMs: Number.POSITIVE_INFINITY } });
  const peer = await RawPeer.open(await server.listen('127.0.0.1', 0));
  peer.write(Buffer.from('16030100c4010000c00303', 'hex'));
  await until(() => {
    clock.advance(1000);
    return (peer.ended || peer.closed) && server.channels.size === 0;
  });
  assert.deepEqual(peer.frames, []);
  await Promise.all([peer.close(), stop(server, clock)]);
});

test("tls.properties sets a key's password, versions and ciphers by Java's names", async (t) => {
  const encryption = { cipher: 'aes-128-cbc', passphrase: 'pw' };
  const key = String(createPrivateKey(OURS.key).export({ type: 'pkcs8', format: 'pem', ...encryption }));
  const tls =
    'tls.server.keyPassword = pw\r\ntls.protocols=TLSv1.2\r\ntls.ciphers=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384';
  const { serves } = await echo(install(new ConfiguredCluster(t), { ...OURS, key, tls }), {
    ...FILES,
    'tls.config.file': '/conf/tls',
  });
  const served = await serves(trusting(OURS), { ...ANY, minVersion: 'TLSv1.3' }, { ...ANY, ciphers: 'AES128' });
  assert.deepEqual(served, [true, false, false]);
});

test('keys that are encrypted in the old ways that Java reads work, and a wrong password is named', async (t) => {
  for (const scheme of ['PBE-SHA1-RC4-128', 'PBE-SHA1-RC4-40', 'PBE-MD5-DES', 'PBE-SHA1-3DES']) {
    const world = install(new ConfiguredCluster(t), { key: pem(`${scheme}.key`), cert: pem('broker-0.pem') });
    const { serves } = await echo(world, { ...FILES, 'tls.server.keyPassword': '123456' });
    world.skippedMs += 1000;
    assert.deepEqual(await serves(ANY), [true], scheme);
    assert.doesNotMatch(world.logger.texts('info').join(), /changed/);
    const wrong = settingsOf({ ...FILES, 'tls.server.keyPassword': '654321' });
    assert.throws(() => tlsOf(wrong, world.deps), /cannot use \/conf\/key.*(password|decrypt)/);
  }
});

test('an intermediate authority is trusted without its root, and its sibling is not', async (t) => {
  const world = new ConfiguredCluster(t);
  const conf = { ...mutualTls(world, 'broker-0.pem'), 'tls.server.trustCertPath': '/conf/replicas.pem' };
  const { serves, server } = await echo(world, conf);
  const checking = (ca: string) => ({
    ...showing('broker-1.pem'),
    rejectUnauthorized: true,
    ca: pem(ca),
    servername: 'broker-0',
  });
  assert.deepEqual(await serves(checking('replicas.pem'), server.tls.clientOptions()!), [true, true]);
  assert.deepEqual(await serves(checking('apps.pem'), showing('app.pem')), [false, false]);
});

test('a client is told why its handshake has failed', async (t) => {
  const world = new ConfiguredCluster(t);
  const { client } = await echo(world, { ...mutualTls(world, 'broker-0.pem'), 'tls.protocols': 'TLSv1.3' });
  for (const [options, cause] of [
    [true, /the server's certificate is not trusted; name its authority in GANTRY_TLS_CA/],
    [{ ca: pem('replicas.pem') }, /made out to another host name/],
    [ANY, /asks for a client certificate/],
    [{ ...ANY, ...OTHER }, /may not trust the client certificate/],
    [{ ...ANY, maxVersion: 'TLSv1.2' }, /no version of TLS in common/],
  ] as const) {
    await assert.rejects(client(options)(1), cause);
  }
  const plain = await echo(world, { 'tls.server.mode': 'disabled' });
  await assert.rejects(plain.client(ANY)(1), /may have TLS turned off/);
});

test('TLS settings that cannot work prevent the start', () => {
  const { deps } = install(new ConfiguredCluster(), { key: OURS.key, cert: OTHER.cert, ca: 'text' });
  for (const [conf, message] of [
    [FILES, /cannot use \/conf\/key, \/conf\/cert: .*mismatch/],
    [MUTUAL, /\/conf\/ca holds no certificate/],
    [{ 'tls.config.file': '/none' }, /needs \/none, but there is no such file/],
    [{ 'tls.server.keyPath': '/conf/key' }, /set tls.server.certPath, too/],
    [{ 'tls.server.need.client.auth': 'require' }, /any certificate would pass/],
    [{ 'tls.protocols': 'SSLv3' }, /use TLSv1.2/],
    [{ 'tls.ciphers': 'nonsense' }, /no cipher match/],
  ] as const) {
    assert.throws(() => tlsOf(settingsOf(conf), deps), message);
  }
});

test('a broker registers over mutual TLS, and a client finds it with settings from the environment', async (t) => {
  const world = install(new ConfiguredCluster(t), { ...OURS, ca: OURS.cert });
  await world.broker(MUTUAL);
  const environment = { GANTRY_TLS_CA: '/conf/ca', GANTRY_TLS_CERT: '/conf/cert', GANTRY_TLS_KEY: '/conf/key' };
  const { tls } = clientSecurity(world.deps, environment);
  await ok(world.asker(world.namesrvAddr, undefined, tls)('GET_ROUTEINFO_BY_TOPIC', { topic: 'TBW102' }));
  await assert.rejects(world.asker(world.namesrvAddr, undefined, ANY)('GET_BROKER_CLUSTER_INFO'));
});

test('required client certificates enforce TLS, and outgoing connections trust what the server trusts', () => {
  const { deps } = install(new ConfiguredCluster(), { ...OURS, ca: OURS.cert });
  const conf = { ...FILES, 'tls.server.need.client.auth': 'require', 'tls.server.trustCertPath': '/conf/ca' };
  const { authServer, client, mode, outgoing } = tlsOf(settingsOf(conf), deps).config;
  assert.deepEqual([mode, outgoing, authServer, client?.trustCertPath], ['enforcing', true, true, '/conf/ca']);
  const opened = { ...conf, 'tls.server.mode': 'permissive', 'tls.client.authServer': 'false' };
  const { config } = tlsOf(settingsOf(opened), deps);
  assert.deepEqual([config.mode, config.authServer], ['permissive', false]);
});

test("settings from the environment check a certificate's names, unless that very certificate is trusted", async (t) => {
  const world = new ConfiguredCluster(t);
  const { client } = await echo(world, { ...mutualTls(world, 'broker-0.pem'), 'tls.server.need.client.auth': 'none' });
  const connect = (environment: Record<string, string>) =>
    client(clientSecurity(world.deps, environment).tls!.clientOptions())(1);
  const authority = { GANTRY_TLS_CA: '/conf/replicas.pem' };
  await assert.rejects(connect(authority), /another host name.*GANTRY_TLS_SERVER_NAME/);
  await assert.rejects(connect({ ...authority, GANTRY_TLS_SERVER_NAME: 'broker-1' }), /another host name/);
  await connect({ ...authority, GANTRY_TLS_SERVER_NAME: 'broker-0' });
  await connect({ ...authority, GANTRY_TLS_SERVER_NAME: '*' });
  await connect({ GANTRY_TLS_CA: '/conf/broker-0.pem' });
});
