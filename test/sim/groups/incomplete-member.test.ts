// DLedger does not replicate the CommitLog from before an upgrade in place, so a member with a new disk lacks it.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import {
  controlledPair,
  handOver,
  ledgerGroup,
  PATIENT,
  stateOf,
} from '../../../src/broker/cluster/replication/handover/elected.test.support.ts';
import { Group, HOUR_MS, stored } from '../../../src/broker/cluster/replication/role/group.test.support.ts';
import type { Broker } from '../../../src/broker/index.ts';
import { MemoryFileSystem } from '../../../src/io/index.ts';
import { RequestCode, ResponseCode } from '../../../src/remoting/index.ts';
import { backupOf, restore } from '../cluster/backup.ts';
import { test } from './simulated-host.ts';

function diskWith(source: Broker, folder: string): MemoryFileSystem {
  const fs = new MemoryFileSystem({ clock: source.internals.peerClock });
  restore(fs, backupOf(source.internals.fs as MemoryFileSystem, folder), 'copy', '/store');
  return fs;
}

test('a member without the old CommitLog takes over only once it has a copy of that folder', async (t) => {
  const group = new Group(t);
  const plain = await group.start();
  for (const properties of [{}, { TIMER_DELAY_SEC: '3600' }]) await group.send(plain, properties);
  await plain.stop();
  const members = await ledgerGroup(
    t,
    group,
    [0, 1, 2].map(() => diskWith(plain, '/store')),
  );
  await group.until(() => members.filter(({ internals }) => internals.role.hasMaster).length === 2);
  const leader = members.find(({ internals }) => !internals.role.isSlave)!;
  let member = members.find((one) => one !== leader)!;
  const planOf = async (fields = {}) => (await stateOf(group, leader, { plan: true, ...fields })).plan!;
  const replaceDisk = async (fs?: MemoryFileSystem): Promise<string> => {
    await member.stop();
    member = await group.start({}, member.internals.store.config, fs && { internals: { fs } });
    await group.copied(leader, member);
    await group.until(() => member.internals.role.hasMaster && !member.internals.state.lacksSnapshot);
    await group.until(
      async () => (await planOf({ to: member.address, allowIncomplete: true })).successor !== undefined,
    );
    return member.address;
  };

  const refused = await planOf({ to: await replaceDisk() });
  assert.match(refused.obstacle ?? '', /lacks old messages/);
  assert.equal(refused.mayPass, false);
  assert.equal((await planOf()).successor?.address, members.findLast((one) => one !== leader)!.address);

  const to = await replaceDisk(diskWith(leader, '/store/commitlog'));
  assert.equal((await handOver(group, leader, { ...PATIENT, to })).attempt?.error, undefined);
  assert.equal((await group.pull(member, 0)).code, ResponseCode.SUCCESS);
  group.aheadMs = HOUR_MS;
  await group.until(() => stored(member) === 2);
});

/** Upgrades a broker with a message and a timer in place. Only the leader keeps its disk, and so the old CommitLog. */
async function upgraded(t: TestContext, messages: Array<Record<string, string>> = [{}, { TIMER_DELAY_SEC: '3600' }]) {
  const group = new Group(t);
  const plain = await group.start();
  for (const properties of messages) await group.send(plain, properties);
  await plain.stop();
  const members = await ledgerGroup(
    t,
    group,
    [0, 1, 2].map(() => diskWith(plain, '/store')),
  );
  await group.until(() => members.filter(({ internals }) => internals.role.hasMaster).length === 2);
  const complete = members.find(isMaster)!;
  const others: Broker[] = [];
  for (const old of members.filter((one) => one !== complete)) {
    await old.stop();
    const member = await group.start({}, old.internals.store.config);
    const { role, state, store } = member.internals;
    await group.until(() => role.hasMaster && !state.lacksSnapshot && store.replication.standing.trust === 'current');
    others.push(member);
  }
  return { group, complete, others };
}

function isMaster({ internals }: Broker): boolean {
  return internals.role.isActive;
}

/** Waits until the winner of the election refuses to serve, and then lets it. */
async function electUnclean(group: Group, members: readonly Broker[]): Promise<void> {
  const isWaiting = ({ internals }: Broker) => internals.findings.list().some(({ subject }) => subject === 'old log');
  await group.until(() => members.some(isWaiting));
  const { config } = members.find(isWaiting)!.internals.store;
  Object.assign(config, { gantryUncleanElections: true });
  await group.until(() => members.some(isMaster));
  Object.assign(config, { gantryUncleanElections: false });
}

test('a complete member that returns gets the lead, and delivers the old timed messages that fell due', async (t) => {
  const { group, complete, others } = await upgraded(t);
  await complete.stop();
  await electUnclean(group, others);
  const leader = others.find(isMaster)!;
  await group.send(leader, { TIMER_DELAY_SEC: '3700' }, 'Later');
  group.aheadMs = 2 * HOUR_MS;
  await group.until(() => stored(leader, 'Later') === 1);
  const back = await group.start({}, complete.internals.store.config, complete);
  await group.until(() => isMaster(back));
  assert.equal((await group.pull(back, 0)).code, ResponseCode.SUCCESS);
  await group.until(() => stored(back) === 2);
});

test('an incomplete member that wins an election passes the lead on before it serves clients', async (t) => {
  const { group, complete, others } = await upgraded(t);
  await complete.stop();
  await electUnclean(group, others);
  // The others now have newer logs, so one of them must win.
  await Promise.all(others.map((one) => one.stop()));
  const back = await group.start({}, complete.internals.store.config, complete);
  let promotions = 0;
  for (const old of others) {
    const member = await group.start({}, old.internals.store.config, old);
    member.internals.role.beforeLeading(async () => void promotions++);
  }
  await group.until(() => isMaster(back) || promotions > 0);
  assert.equal(promotions, 0);
});

test('a handover with allowIncomplete succeeds although a complete member follows', async (t) => {
  const { group, complete, others } = await upgraded(t);
  const fields = { ...PATIENT, to: others[0]!.address, allowIncomplete: true };
  await group.until(
    async () => (await stateOf(group, complete, { ...fields, plan: true })).plan?.successor !== undefined,
  );
  await stateOf(group, complete, fields, RequestCode.GANTRY_HAND_OVER);
  await group.until(async () => (await stateOf(group, complete)).attempt?.phase === 'done');
  assert.equal(await group.send(others[0]!), ResponseCode.SUCCESS);
});

test('a member with only the folder commitlog may not lead before it has the state of a leader', async (t) => {
  const group = new Group(t);
  const plain = await group.start();
  await group.send(plain);
  await plain.stop();
  const disks = ['/store/commitlog', '/store/commitlog', '/store'].map((folder) => diskWith(plain, folder));
  const members = await ledgerGroup(t, group, disks);
  const incomplete = () => members.map(({ internals }) => internals.store.replication.standing.isIncomplete);
  assert.deepEqual(incomplete(), [true, true, false]);
  await group.until(() => isMaster(members[2]!) && !incomplete().includes(true));
});

for (const [layout, config, store] of [
  ['v1', {}, { storeType: 'defaultRocksDB' }],
  ['v2', { configManagerVersion: 'v2' }, {}],
] as const) {
  test(`the settings of tables in RocksDB (${layout}) do not make a copy of the folder commitlog complete`, async (t) => {
    const group = new Group(t);
    const plain = await group.start(config, store);
    await group.send(plain);
    await plain.stop();
    const ledger = { enableDLegerCommitLog: true, dLegerGroup: 'g', dLegerSelfId: 'n0', dLegerPeers: 'n0-127.0.0.1:0' };
    // A lone member leads even without a snapshot, and warns of that.
    const warnsWith = async (folder: string): Promise<boolean> => {
      const member = await group.start(config, { ...store, ...ledger }, { internals: { fs: diskWith(plain, folder) } });
      await group.until(() => isMaster(member));
      await member.stop();
      return group.logger.texts().join().includes('leads before it has copied all state');
    };
    assert.deepEqual([await warnsWith('/store'), await warnsWith('/store/commitlog')], [false, true]);
  });
}

test('after early deletion on a full disk, a handover is refused only while the master has more', async (t) => {
  const group = new Group(t);
  const [master, slave] = await controlledPair(t, group);
  for (let i = 0; i < 5; i++) await group.send(master, { filler: 'x'.repeat(20_000) });
  // Only consumed messages are deleted early.
  master.internals.groups.findOrCreate('reader');
  master.internals.offsets.commit('test', 'reader', 'T', 0, 5);
  const planAfterDeletion = async ({ internals: { fs, store } }: Broker) => {
    (fs as MemoryFileSystem).reportedUsedFraction = 0.88;
    await group.until(() => {
      store.retention.request();
      return store.retention.counts.forcedFiles > 0;
    });
    return (await stateOf(group, master, { plan: true })).plan!;
  };
  assert.match((await planAfterDeletion(slave)).obstacle ?? '', /lacks old messages/);
  assert.equal(master.internals.store.minOffsetInQueue('T', 0), 0);
  assert.equal((await planAfterDeletion(master)).obstacle, undefined);
});

test('a member whose old CommitLog has expired does not count as lacking it after a restart', async (t) => {
  const { group, complete, others } = await upgraded(t, [{}]);
  const { store } = complete.internals;
  Object.assign(store.config, { fileReservedTime: 0 });
  await group.until(() => {
    store.retention.request();
    return store.ledger!.plainLog === undefined;
  });
  const afterRestart = async (member: Broker) => {
    await member.stop();
    return (await group.start({}, member.internals.store.config, member)).internals.store.ledger!.plainLog;
  };
  assert.deepEqual([await afterRestart(complete), await afterRestart(others[0]!)], [undefined, 'missing']);
});
