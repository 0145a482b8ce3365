// Three brokers on real sockets mend each other's logs, under each kind of replication.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { Controller } from '../../../../cluster/controller/index.ts';
import { readBrokerSettings, readNamesrvSettings } from '../../../../common/config/index.ts';
import {
  onlyLogging,
  parseJson,
  SeededRandom,
  silentLogger,
  systemClock,
  systemRandom,
} from '../../../../common/index.ts';
import { MemoryFileSystem } from '../../../../io/index.ts';
import { decodeMessages } from '../../../../message/index.ts';
import { RemotingClient, RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import { flip, flipMany, logBytes } from '../../../../store/recovery/repair/rot.test.support.ts';
import { messagesOf, selectLater } from '../../../base/store-reads.ts';
import type { Broker } from '../../../broker.ts';
import { replicationState } from '../../../operate/diagnosis/replication.ts';
import { Group, stored } from '../role/group.test.support.ts';
import { ledgerPeers } from '../role/ledger-peers.test.support.ts';
import { replicaSource } from './replica-source.ts';

const FILE = 65_536;
const MESSAGES = 120;
const STORE = { gantrySelfRepair: true, gantryCheckPauseMillis: 100, gantryCheckBytesPerSecond: 1e9 };

/** Starts the member with a number, on the disk of a stopped one if that is given. */
type Start = (member: number, before?: Broker) => Promise<Broker>;

function fixedRoles(group: Group): Start {
  return (member, before) =>
    group.start({ brokerId: member }, { ...STORE, brokerRole: member === 0 ? 'ASYNC_MASTER' : 'SLAVE' }, before);
}

async function underController(group: Group, t: TestContext): Promise<Start> {
  const text = 'controllerDLegerSelfId=n0\ncontrollerDLegerPeers=n0-127.0.0.1:0';
  const fs = new MemoryFileSystem({ clock: systemClock });
  const controller = await Controller.start({
    settings: readNamesrvSettings({ file: { path: 'controller.conf', text } }),
    storePath: '/controller',
    deps: { fs, clock: systemClock, ...onlyLogging(group.logger), random: systemRandom },
  });
  t.after(() => controller.stop());
  return (_, before) =>
    group.start({ controllerAddr: controller.address }, { ...STORE, enableControllerMode: true }, before);
}

async function inLedger(group: Group, t: TestContext): Promise<Start> {
  const dLegerPeers = await ledgerPeers(t);
  const ledger = { enableDLegerCommitLog: true, dLegerGroup: 'g', dLegerPeers };
  return (member, before) => group.start({}, { ...STORE, ...ledger, dLegerSelfId: `n${member}` }, before);
}

/** Flips 1,000 bits in the log of the running master, and then 1,000 in that of a stopped slave. */
async function rot(group: Group, start: Start): Promise<void> {
  const brokers = [await start(0), await start(1), await start(2)];
  const master = () => brokers.find(({ internals: context }) => !context.role.isSlave) ?? brokers[0]!;
  await group.until(() => brokers.every(({ internals: context }) => !context.role.isSlave || context.role.hasMaster));
  for (let n = 0; n < MESSAGES; n++) {
    const properties = { KEYS: `k${n}`, text: `${n}`.padEnd(1500, '.') };
    await group.until(async () => (await group.send(master(), properties)) === ResponseCode.SUCCESS);
  }
  const end = master().internals.store.watermarks.wrote;
  await group.until(() => brokers.every(({ internals: context }) => context.store.watermarks.dispatched >= end));
  const folderOf = ({ internals: context }: Broker): string => context.store.statistics.logFolder;
  const logOf = (broker: Broker): Buffer => logBytes(broker.internals.fs, folderOf(broker), end);
  const statisticsOf = ({ internals: context }: Broker) => context.store.statistics.repair!;
  const sound = logOf(master());
  // The sum of the newest bytes is made within a second, before the pass goes on.
  const passes = brokers.map((broker) => statisticsOf(broker).passes);
  await group.until(() => brokers.every((broker, i) => statisticsOf(broker).passes > passes[i]! + 1));

  const first = master();
  flipMany(first.internals.fs, folderOf(first), FILE, end, 1000, new SeededRandom(1));
  assert.ok(!logOf(first).equals(sound));
  await group.until(() => logOf(first).equals(sound));

  const member = brokers.findLastIndex((broker) => broker !== first && broker !== master());
  await brokers[member]!.stop();
  flipMany(brokers[member]!.internals.fs, folderOf(brokers[member]!), FILE, end, 1000, new SeededRandom(2));
  const second = await start(member, brokers[member]);
  brokers[member] = second;
  await group.until(() => second.internals.role.hasMaster || !second.internals.role.isSlave);

  for (const broker of [first, second]) {
    const texts = new Set<string | undefined>();
    for (let offset = 0; offset < stored(broker);) {
      const { body, ext } = await group.pull(broker, offset);
      for (const { properties } of decodeMessages(body)) texts.add(properties.get('text'));
      offset = Number(ext['nextBeginOffset']);
    }
    assert.deepEqual(
      [...texts],
      Array.from({ length: MESSAGES }, (_, n) => `${n}`.padEnd(1500, '.')),
    );
  }
  await group.until(() =>
    brokers.every((broker) => logOf(broker).equals(sound) && statisticsOf(broker).unrepaired.log === 0),
  );
  const told = brokers.map(({ internals: context }) => context.findings.list().some(({ id }) => id === 'store-mended'));
  assert.deepEqual(
    told,
    brokers.map((broker) => broker === first || broker === second),
  );
  await group.until(async () => (await group.send(master())) === ResponseCode.SUCCESS);
  await group.copied(master(), second);
}

test('1,000 flipped bits in one replica of three are mended', { concurrency: true }, async (t) => {
  const kinds = {
    'with fixed roles': fixedRoles,
    'under a controller': underController,
    'in a DLedger group': inLedger,
  };
  const run = ([name, kind]: [string, (group: Group, t: TestContext) => Start | Promise<Start>]) =>
    t.test(name, async (t) => {
      const group = new Group(t);
      await rot(group, await kind(group, t));
    });
  await Promise.all(Object.entries(kinds).map(run));
});

test('a broker without replicas mends its log from its bucket, while it runs and at its start', async (t) => {
  const group = new Group(t);
  const start = (before?: Broker) => group.start({ gantryBucket: 'file:///bucket' }, STORE, before);
  const first = await start();
  for (let n = 0; n < 60; n++) await group.send(first, { text: `${n}`.padEnd(1500, '.') });
  const { fs, store, backup } = first.internals;
  const end = store.watermarks.wrote;
  await group.until(() =>
    backup!.uploader.uploadNow().then(
      () => backup!.uploader.manifest?.end === end,
      () => false,
    ),
  );
  const { passes } = store.statistics.repair!;
  await group.until(() => store.statistics.repair!.passes > passes + 1);
  const sound = logBytes(fs, '/store/commitlog', end);
  flipMany(fs, '/store/commitlog', FILE, end, 100, new SeededRandom(3));
  await group.until(() => logBytes(fs, '/store/commitlog', end).equals(sound));

  await first.stop();
  flipMany(fs, '/store/commitlog', FILE, end, 100, new SeededRandom(4));
  const second = await start(first);
  await group.until(() => logBytes(fs, '/store/commitlog', end).equals(sound));
  assert.equal(stored(second), 60);
});

test('damage without a sound copy stops a new slave and is named, until self-repair is turned off', async (t) => {
  const group = new Group(t);
  const first = await group.start({}, STORE);
  for (let n = 0; n < 3; n++) await group.send(first);
  await first.stop();
  const { fs } = first.internals;
  const master = await group.start({}, STORE, first);
  const end = master.internals.store.watermarks.wrote;
  flip(fs, `/store/commitlog/${'0'.repeat(20)}`, logBytes(fs, '/store/commitlog', end).indexOf('body'));
  const slave = await group.start({ brokerId: 1 }, { ...STORE, brokerRole: 'SLAVE' });
  await group.until(() =>
    /the slave \S+ is refused: the log is corrupt from 0 /.test(group.logger.texts('warn').join()),
  );
  assert.equal(slave.internals.store.watermarks.wrote, 0);

  await master.stop();
  const passing = await group.start({}, { gantrySelfRepair: false, checkCRCOnRecover: false }, master);
  await group.copied(passing, slave);
  assert.equal(stored(slave), 3);
});

const DAMAGED_FIELDS = { body: 0, 'queue offset': -61, size: -85 };

for (const [field, distance] of Object.entries(DAMAGED_FIELDS)) {
  test(`an operator gives up a message whose ${field} is corrupt, and the new slave copies the rest`, async (t) => {
    const group = new Group(t);
    const first = await group.start({}, STORE);
    for (let n = 0; n < 3; n++) await group.send(first);
    await first.stop();
    const master = await group.start({}, STORE, first);
    const { fs, findings, store } = master.internals;
    const log = logBytes(fs, '/store/commitlog', store.watermarks.wrote);
    flip(fs, `/store/commitlog/${'0'.repeat(20)}`, log.indexOf('body', log.indexOf('body') + 1) + distance);
    const slave = await group.start({ brokerId: 1 }, { ...STORE, brokerRole: 'SLAVE' });
    const advice = (): string => findings.list().find(({ id }) => id === 'log-damaged')?.advice ?? '';
    await group.until(() => advice().includes('gantryDiscardDamage'));
    const [, number] =
      /discard 1 message \(T queue 0 offset 1\) and continue, set gantryDiscardDamage=(\d+)/.exec(advice()) ??
      assert.fail(advice());
    assert.equal(slave.internals.store.watermarks.wrote, 0);
    await group.ask(master, RequestCode.UPDATE_BROKER_CONFIG, {}, `gantryDiscardDamage=${number}`);
    await group.copied(master, slave);
    const messages = await messagesOf(
      slave.internals.store,
      await selectLater(slave.internals.store, 'T', 0, 0, 3, 1 << 20),
    );
    assert.deepEqual(
      messages.map(({ properties }) => properties.has('gantryLost')),
      [false, true, false],
    );
    assert.equal(advice(), '');
  });
}

const masterOf = (brokers: Broker[]): Broker | undefined => brokers.find(({ internals }) => !internals.role.isSlave);
const adviceOf = ({ internals }: Broker): string =>
  internals.findings.list().find(({ id }) => id === 'log-damaged')?.advice ?? '';

for (const [name, setUp] of [
  ['under a controller', underController],
  ['in a DLedger group', inLedger],
] as const) {
  test(`${name}, damage on all members is given up once, and a new member gets the rest, and a failover works`, async (t) => {
    const group = new Group(t);
    const start = await setUp(group, t);
    const send = (brokers: Broker[]): Promise<void> =>
      group.until(async () => (await group.send(masterOf(brokers) ?? brokers[0]!)) === ResponseCode.SUCCESS);
    // A controller elects only a replica that it knows to be in sync.
    const inSync = ({ internals: { config } }: Broker, count: number): Promise<void> =>
      group.until(async () => {
        if (!config.controllerAddr) return true;
        const controller = { address: config.controllerAddr };
        const { body } = await group.ask(controller, RequestCode.CONTROLLER_GET_REPLICA_INFO, {
          brokerName: config.brokerName,
        });
        return (parseJson(body) as { syncStateSet: number[] }).syncStateSet.length === count;
      });
    // A new DLedger group waits for all its members.
    const old = [await start(0), await start(1), ...(setUp === inLedger ? [await start(2)] : [])];
    for (let n = 0; n < 3; n++) await send(old);
    await group.until(() => old.every((broker) => stored(broker) === 3 && !broker.internals.state.lacksSnapshot));
    // After a restart, the bytes are read from the disk.
    for (const broker of old.toReversed()) await broker.stop();
    const members = [await start(0, old[0]), await start(1, old[1])];
    await send(members);
    for (const { internals } of members) {
      const { statistics, watermarks } = internals.store;
      const at = logBytes(internals.fs, statistics.logFolder, watermarks.wrote).indexOf('body');
      flip(internals.fs, `${statistics.logFolder}/${'0'.repeat(20)}`, at);
    }
    const added = await start(2);
    const master = masterOf(members)!;
    await group.until(() => adviceOf(master).includes('discard 1 message (T queue 0 offset 0)'));
    assert.equal(stored(added), 0);
    const [setting] = /gantryDiscardDamage=\d+/.exec(adviceOf(master))!;
    await group.ask(master, RequestCode.UPDATE_BROKER_CONFIG, {}, setting);

    const all = [...members, added];
    await group.until(() => all.every((broker) => stored(broker) === 4 && adviceOf(broker) === ''));
    const logOf = ({ internals: { fs, store } }: Broker) =>
      logBytes(fs, store.statistics.logFolder, store.watermarks.wrote);
    await group.until(() => all.every((broker) => logOf(broker).equals(logOf(master))));
    await inSync(master, 3);
    await group.until(() => all.every(({ internals }) => replicationState(internals).hasSnapshot));
    await master.stop();
    const others = all.filter((broker) => broker !== master);
    await send(others);
    for (const { internals } of others) {
      await group.until(() => internals.store.maxOffsetInQueue('T', 0) === 5);
      const messages = await messagesOf(internals.store, await selectLater(internals.store, 'T', 0, 0, 5, 1 << 20));
      assert.deepEqual(
        messages.map(({ properties }) => properties.has('gantryLost')),
        [true, false, false, false, false],
      );
    }
  });
}

test('under ACL only a signed request gets bytes of the log, and wrong fields are refused', async (t) => {
  const user = '{"username":"root","password":"secret-word"}';
  const text = [
    'authenticationEnabled=true',
    'authorizationEnabled=true',
    `initAuthenticationUser=${user}`,
    'innerClientAuthenticationCredentials={"accessKey":"root","secretKey":"secret-word"}',
  ].join('\n');
  const group = new Group(t, readBrokerSettings({ file: { path: 'broker.conf', text } }));
  const broker = await group.start({}, STORE);
  await group.send(broker);
  const stranger = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => stranger.close());
  const unsigned = await stranger.invoke(
    broker.address,
    RequestCode.GANTRY_GET_LOG_RANGE,
    { offset: 0, length: 50 },
    null,
    60_000,
  );
  assert.deepEqual([unsigned.code, unsigned.body.length], [ResponseCode.NO_PERMISSION, 0]);

  const { wrote } = broker.internals.store.watermarks;
  const ask = (offset: number | string, length: number | string) =>
    group.ask(broker, RequestCode.GANTRY_GET_LOG_RANGE, { offset, length });
  assert.deepEqual(Buffer.from((await ask(0, 2 ** 40)).body), logBytes(broker.internals.fs, '/store/commitlog', wrote));
  assert.equal((await ask(2 ** 50, 10)).body.length, 0);
  for (const bad of ['-1', 'x', '', '1.5', '99999999999999999999']) {
    assert.deepEqual([(await ask(bad, 1)).code, (await ask(0, bad)).code], [1, 1]);
  }
});

test('a peer that does not know the request is named as one that cannot serve', async () => {
  const answer = { code: ResponseCode.REQUEST_CODE_NOT_SUPPORTED } as Awaited<ReturnType<Group['ask']>>;
  await assert.rejects(replicaSource(async () => answer, 'peer:1').read(0, 1), /a Java broker/);
});
