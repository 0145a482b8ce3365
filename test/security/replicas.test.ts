import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replicaAccessOf, replicaExposureWarning } from '../../src/auth/index.ts';
import { writeWhole } from '../../src/io/index.ts';
import { RemotingServer, selfSignedCertificate, splitAddress, Tls } from '../../src/remoting/index.ts';
import { RawPeer, until } from '../../src/remoting/raw-peer.test.support.ts';
import { ACL_CONF, ADMIN, createShop, ok, sendFields, settingsOf, World } from './world.ts';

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
  const world = new World(t);
  const { cert, key } = selfSignedCertificate(Date.now());
  writeWhole(world.fs, '/conf/pem', key + cert);
  const paths = ['server.keyPath', 'server.certPath', 'server.trustCertPath', 'client.trustCertPath'];
  const files = Object.fromEntries(paths.map((name) => [`tls.${name}`, '/conf/pem']));
  const conf = { ...HA, ...files, 'tls.server.mode': 'enforcing', 'tls.server.need.client.auth': 'require' };
  const master = await world.broker(conf);
  const admin = world.asker(master.address, ADMIN, master.server.tls);
  await createShop(admin);
  for (let i = 0; i < 3; i++) await ok(admin('SEND_MESSAGE_V2', sendFields('orders'), 'x'.repeat(1 << 20)));
  const { store, topics } = (await world.broker({ ...conf, brokerRole: 'SLAVE', brokerId: 1 }, '/slave')).context;
  await until(() => store.maxOffsetInQueue('orders', 0) === 3 && topics.has('secret'));
  assert.equal(await bytesForStranger((await ok(admin('EXCHANGE_BROKER_HA_INFO'))).ext['masterHaAddress']!), 0);
  assert.match(world.logger.texts('warn').join(), /replicas must use TLS/);
});

test('gantryHaAllowedAddresses keeps other machines from the log', async (t) => {
  const world = new World(t);
  const admin = world.asker((await world.broker({ ...HA, gantryHaAllowedAddresses: '192.0.2.0/24' })).address, ADMIN);
  await ok(admin('SEND_MESSAGE_V2', sendFields('orders'), 'x'));
  assert.equal(await bytesForStranger((await ok(admin('EXCHANGE_BROKER_HA_INFO'))).ext['masterHaAddress']!), 0);
  assert.match(replicaExposureWarning('0.0.0.0', false)!, /gantryHaAllowedAddresses/);
});

test("a remoting server such as DLedger's serves only the allowed addresses", async (t) => {
  const world = new World(t);
  for (const [gantryHaAllowedAddresses, outcome] of [
    ['192.0.2.1, 127.0.0.1', 3],
    ['192.0.2.1', 'closed'],
  ] as const) {
    const { admit } = replicaAccessOf(settingsOf({ gantryHaAllowedAddresses }), new Tls({}, world.deps));
    const server = new RemotingServer({ ...world.deps, admit });
    world.atEnd.push(() => server.close(0));
    const ask = world.asker(`127.0.0.1:${await server.listen('127.0.0.1', 0)}`);
    assert.equal(
      await ask(1).then(
        ({ code }) => code,
        () => 'closed',
      ),
      outcome,
    );
  }
});
