import assert from 'node:assert/strict';
import type { Broker } from '../../../src/broker/broker.ts';
import {
  GROUP,
  Group,
  HOUR_MS,
  offsetOf,
  stored,
  TOPIC,
} from '../../../src/broker/cluster/replication/role/group.test.support.ts';
import { PeerBroker } from '../../../src/broker/cluster/replication/role/peer-broker.ts';
import { Role } from '../../../src/broker/cluster/replication/role/role.ts';
import { PrimaryState } from '../../../src/broker/cluster/replication/state/primary-state.ts';
import { GantryError } from '../../../src/common/index.ts';
import { type MemoryFileSystem, writeWhole } from '../../../src/io/index.ts';
import { RequestCode, ResponseCode } from '../../../src/remoting/index.ts';
import { test } from './simulated-host.ts';

const SYNC = { brokerRole: 'SYNC_MASTER', inSyncReplicas: 2, mappedFileSizeCommitLog: 4096 } as const;
const SLAVE = { brokerRole: 'SLAVE', mappedFileSizeCommitLog: 4096 } as const;

/** Stands for a stopped broker, on whose disk another one starts. */
const onDisk = (fs: MemoryFileSystem): Broker => ({ internals: { fs } }) as unknown as Broker;

/** A pair with 40 messages, of which a group has read 30. The master is stopped, and its backup has the first 5. */
async function afterBackup(group: Group) {
  const master = await group.start({}, SYNC);
  const slave = await group.start({ brokerId: 1 }, SLAVE);
  await group.until(() => slave.internals.role.hasMaster);
  const send = async (count: number): Promise<void> => {
    for (let n = 0; n < count; n++) assert.equal(await group.send(master), ResponseCode.SUCCESS);
  };
  await send(5);
  const backup = (master.internals.fs as MemoryFileSystem).clone();
  // The disk in memory numbers files as they are looked at. A real copy has other numbers than its original.
  for (const name of backup.list('/store')) backup.stat(`/store/${name}`);
  await send(35);
  await group.send(master, {}, 'Later');
  const queue = { consumerGroup: GROUP, topic: TOPIC, queueId: 0 };
  await group.pull(master, 0);
  await group.ask(master, RequestCode.UPDATE_CONSUMER_OFFSET, { ...queue, commitOffset: 30 });
  await group.until(() => offsetOf(slave) === 30 && slave.internals.topics.has('Later'));
  await master.stop();
  return { slave, backup };
}

async function expectWhole(group: Group, master: Broker, slave: Broker): Promise<void> {
  await group.until(() => master.internals.role.isActive && slave.internals.role.hasMaster);
  assert.deepEqual([stored(master), offsetOf(master), master.internals.topics.has('Later')], [40, 30, true]);
  assert.equal(master.internals.store.minOffsetInQueue(TOPIC, 0), 0);
  assert.equal(await group.send(master), ResponseCode.SUCCESS);
  await group.until(() => stored(slave) === 41);
}

test('a master on an empty disk copies log, topics and progress back from its slave', async (t) => {
  const group = new Group(t);
  const { slave } = await afterBackup(group);
  const empty = onDisk(group.newDisk());
  await expectWhole(group, await group.start({}, SYNC, empty), slave);
});

test('a master on an empty disk waits for a registered slave whose answer times out', async (t) => {
  const group = new Group(t);
  const { slave } = await afterBackup(group);
  const timeOut = () => Promise.reject(new GantryError('REMOTING_TIMEOUT', 'too slow'));
  t.mock.method(PeerBroker.prototype, 'ask', timeOut);
  const master = await group.start({}, SYNC, onDisk(group.newDisk()));
  assert.equal(master.internals.role.isOnline, false);
  await slave.stop();
  t.mock.restoreAll();
  const asked = t.mock.method(master.internals.store.replication.standing, 'sayWaiting');
  await group.until(() => asked.mock.callCount() >= 2 || master.internals.role.isOnline);
  assert.equal(master.internals.role.isOnline, false, 'also after that slave has unregistered');
  await expectWhole(group, master, await group.start({ brokerId: 1 }, SLAVE, slave));
});

test('a crashed master does not wait for the address at which a master is still registered', async (t) => {
  const group = new Group(t);
  const former = await group.start({}, SYNC);
  const asked = t.mock.method(PeerBroker.prototype, 'ask');
  await group.start({}, SYNC, onDisk((former.internals.fs as MemoryFileSystem).clone()));
  assert.deepEqual(asked.mock.calls, []);
});

for (const brokerRole of ['SYNC_MASTER', 'ASYNC_MASTER'] as const) {
  test(`a master on an empty disk waits for a slave that the name server only remembers: ${brokerRole}`, async (t) => {
    const group = new Group(t);
    const { slave } = await afterBackup(group);
    await slave.stop();
    const master = await group.start({}, { ...SYNC, brokerRole }, onDisk(group.newDisk()));
    assert.equal(master.internals.role.isOnline, false);
    await expectWhole(group, master, await group.start({ brokerId: 1 }, SLAVE, slave));
  });
}

test('a master whose copy back was interrupted waits for its slave, even if no name server lists it', async (t) => {
  const group = new Group(t);
  const { slave } = await afterBackup(group);
  t.mock.method(PrimaryState.prototype, 'adoptProgress', () => Promise.reject(new Error('interrupted')));
  const first = await group.start({}, SYNC, onDisk(group.newDisk()));
  await group.until(() => stored(first) === 40);
  await Promise.all([first.stop(), slave.stop()]);
  t.mock.restoreAll();
  const master = await group.start({}, { ...SYNC, gantryElectionWaitMillis: 0 }, first);
  assert.equal(master.internals.role.isOnline, false);
  await expectWhole(group, master, await group.start({ brokerId: 1 }, SLAVE, slave));
});

test('a master on a backup that starts before its slave takes no message until it has the rest', async (t) => {
  const group = new Group(t);
  const { slave, backup } = await afterBackup(group);
  await slave.stop();
  const master = await group.start({}, SYNC, onDisk(backup));
  await group.send(master);
  assert.deepEqual([master.internals.role.isOnline, stored(master)], [false, 5]);
  const deletion = await group.ask(master, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: TOPIC });
  assert.match(deletion.remark ?? '', /not the master of its group now/, 'the copy would undo a change');
  await expectWhole(group, master, await group.start({ brokerId: 1 }, SLAVE, slave));
});

for (const [gantryElectionWaitMillis, waits] of [
  [-1, true],
  [0, false],
] as const) {
  test(`a crashed master waits for its slave only until gantryElectionWaitMillis (${gantryElectionWaitMillis})`, async (t) => {
    const group = new Group(t);
    const first = await group.start({}, SYNC);
    const slave = await group.start({ brokerId: 1 }, SLAVE);
    await group.until(() => slave.internals.role.hasMaster);
    assert.equal(await group.send(first), ResponseCode.SUCCESS);
    await Promise.all([first.stop(), slave.stop()]);
    writeWhole(first.internals.fs, '/store/abort', Buffer.alloc(0));
    const crashed = await group.start({}, { ...SYNC, gantryElectionWaitMillis }, first);
    assert.equal(crashed.internals.role.isOnline, !waits);
    await crashed.stop();
    const master = await group.start({}, { ...SYNC, gantryElectionWaitMillis }, crashed);
    assert.equal(master.internals.role.isOnline, !waits, 'also after a graceful stop');
    await group.start({ brokerId: 1 }, SLAVE, slave);
    await group.until(() => master.internals.role.isActive);
  });
}

test('with an unlimited wait, a master on a snapshot of its stopped store waits for its slave', async (t) => {
  const group = new Group(t);
  const config = { ...SYNC, gantryElectionWaitMillis: -1 };
  const first = await group.start({}, config);
  const slave = await group.start({ brokerId: 1 }, SLAVE);
  await group.until(() => slave.internals.role.hasMaster);
  assert.equal(await group.send(first), ResponseCode.SUCCESS);
  await Promise.all([first.stop(), slave.stop()]);
  // Nothing in the store tells such a snapshot from this graceful restart.
  const master = await group.start({}, config, first);
  assert.equal(master.internals.role.isOnline, false);
  await group.start({ brokerId: 1 }, SLAVE, slave);
  await group.until(() => master.internals.role.isActive);
});

const commit = (group: Group, broker: Broker, commitOffset: number) =>
  group.ask(broker, RequestCode.UPDATE_CONSUMER_OFFSET, {
    consumerGroup: GROUP,
    topic: TOPIC,
    queueId: 0,
    commitOffset,
  });

async function pulled(group: Group, broker: Broker, offset: number): Promise<number[]> {
  const { code, ext } = await group.pull(broker, offset);
  return [code, Number(ext['nextBeginOffset'])];
}

/** The slave has 3 messages, and the backup 1. A group has read 5 from the master, which is stopped. */
async function afterLostTail(group: Group, committed?: number) {
  const master = await group.start({}, { ...SYNC, brokerRole: 'ASYNC_MASTER' });
  const first = await group.start({ brokerId: 1 }, SLAVE);
  await group.send(master);
  const backup = (master.internals.fs as MemoryFileSystem).clone();
  for (const name of backup.list('/store')) backup.stat(`/store/${name}`);
  group.aheadMs = 1000;
  await group.pull(master, 1);
  for (let n = 0; n < 2; n++) await group.send(master);
  if (committed !== undefined) await commit(group, master, committed);
  const since = group.peerClock.monotonic();
  await group.until(() => first.internals.role.hasCopiedSince(since));
  await first.stop();
  for (let n = 0; n < 2; n++) await group.send(master);
  assert.deepEqual(await pulled(group, master, 1), [ResponseCode.SUCCESS, 5]);
  await master.stop();
  group.aheadMs += HOUR_MS;
  return { backup, slave: await group.start({ brokerId: 1 }, SLAVE, first) };
}

async function expectMovedBack(group: Group, master: Broker, slave: Broker, target: number): Promise<void> {
  await group.until(() => master.internals.role.isActive && slave.internals.role.hasMaster);
  for (let n = 0; n < 4; n++) assert.equal(await group.send(master), ResponseCode.SUCCESS);
  await commit(group, master, 5);
  assert.deepEqual(await pulled(group, master, 5), [ResponseCode.PULL_OFFSET_MOVED, target]);
  for (const offset of [target, 5]) assert.deepEqual(await pulled(group, master, offset), [ResponseCode.SUCCESS, 7]);
}

for (const [onSlave, target] of [
  [undefined, 1],
  [2, 2],
  [5, 3],
] as const) {
  test(`a consumer that had read what a master lost skips no new message: offset ${onSlave} on the slave`, async (t) => {
    const group = new Group(t);
    const { slave } = await afterLostTail(group, onSlave && 2);
    // A slave copies no offset that is ahead of its log, but clients commit to it while the master is away.
    if (onSlave !== undefined) await commit(group, slave, onSlave);
    assert.equal(offsetOf(slave), onSlave ?? -1);
    await expectMovedBack(group, await group.start({}, SYNC), slave, target);
  });
}

for (const disk of ['an empty disk', 'a backup']) {
  test(`a master on ${disk} that stops right after its copy back still moves consumers back`, async (t) => {
    const group = new Group(t);
    const { backup, slave } = await afterLostTail(group, 2);
    const lead = t.mock.method(Role.prototype, 'become', () => Promise.reject(new Error('interrupted')));
    const first = await group.start({}, SYNC, disk === 'a backup' ? onDisk(backup) : undefined);
    await group.until(() => lead.mock.callCount() > 0);
    await first.stop();
    t.mock.restoreAll();
    await expectMovedBack(group, await group.start({}, SYNC, first), slave, 2);
  });
}

for (const onSlave of [2, 3]) {
  test(`a master on a backup of 3 messages moves consumers back although its slave has only ${onSlave}`, async (t) => {
    const group = new Group(t);
    const lost = await group.start({}, { ...SYNC, brokerRole: 'ASYNC_MASTER' });
    const first = await group.start({ brokerId: 1 }, SLAVE);
    for (let n = 0; n < onSlave; n++) await group.send(lost);
    await group.pull(lost, 0);
    await commit(group, lost, 2);
    await lost.internals.offsets.saved();
    await group.until(() => stored(first) === onSlave && offsetOf(first) === 2);
    await first.stop();
    for (let n = onSlave; n < 3; n++) await group.send(lost);
    const backup = (lost.internals.fs as MemoryFileSystem).clone();
    for (const name of backup.list('/store')) backup.stat(`/store/${name}`);
    for (let n = 0; n < 2; n++) await group.send(lost);
    assert.deepEqual(await pulled(group, lost, 2), [ResponseCode.SUCCESS, 5]);
    await lost.stop();
    const slave = await group.start({ brokerId: 1 }, SLAVE, first);
    await expectMovedBack(group, await group.start({}, SYNC, onDisk(backup)), slave, 2);
  });
}

test('the slave also moves back a consumer that had read what its master lost', async (t) => {
  const group = new Group(t);
  const { slave } = await afterLostTail(group, 2);
  const master = await group.start({}, SYNC);
  await group.until(() => master.internals.role.isActive && slave.internals.role.hasMaster);
  for (let n = 0; n < 4; n++) await group.send(master);
  const since = group.peerClock.monotonic();
  await group.until(() => slave.internals.role.hasCopiedSince(since));
  assert.deepEqual(await pulled(group, slave, 5), [ResponseCode.PULL_OFFSET_MOVED, 2]);
});

test('a commit that arrives during a copy back does not void the limit', async (t) => {
  const group = new Group(t);
  const { slave } = await afterLostTail(group, 2);
  const { become } = Role.prototype;
  t.mock.method(Role.prototype, 'become', async function (this: Role, ...args: Parameters<Role['become']>) {
    await commit(group, await starting, 5);
    return await become.apply(this, args);
  });
  const starting = group.start({}, SYNC);
  const master = await starting;
  await expectMovedBack(group, master, slave, 3);
});

/** Both have 3 messages, and a group has committed 2. The master is stopped, and can't tell what else it had shown. */
async function afterEqualLogs(group: Group, isClean = false) {
  const first = await group.start({}, SYNC);
  const slave = await group.start({ brokerId: 1 }, SLAVE);
  await group.until(() => slave.internals.role.hasMaster);
  for (let n = 0; n < 3; n++) await group.send(first);
  await group.pull(first, 0);
  await commit(group, first, 2);
  await group.until(() => offsetOf(slave) === 2 && slave.internals.store.replication.standing.trust === 'current');
  await (isClean ? first.stop() : crash(first));
  await group.until(() => !slave.internals.role.hasMaster);
  return { first, slave };
}

/** Leaves the store as a power failure does. */
async function crash(broker: Broker): Promise<void> {
  await broker.stop();
  broker.internals.fs.remove('/store/gantry/boot');
  writeWhole(broker.internals.fs, '/store/abort', Buffer.alloc(0));
}

async function restartAndSend(group: Group, first: Broker, slave: Broker, count: number): Promise<Broker> {
  const master = await group.start({}, SYNC, first);
  const { role } = slave.internals;
  await group.until(() => role.masterAddr === master.address && role.hasMaster);
  const since = group.peerClock.monotonic();
  await group.until(() => role.hasCopiedSince(since));
  for (let n = 0; n < count; n++) assert.equal(await group.send(master), ResponseCode.SUCCESS);
  return master;
}

test('with equal logs, a crashed master moves back a consumer that is ahead of both', async (t) => {
  const group = new Group(t);
  const { first, slave } = await afterEqualLogs(group);
  await group.pull(slave, 5);
  await expectMovedBack(group, await group.start({}, SYNC, first), slave, 2);
});

test('with equal logs, a crashed master that was stopped while it waited moves consumers back', async (t) => {
  const group = new Group(t);
  const { first, slave } = await afterEqualLogs(group);
  await slave.stop();
  await (await group.start({}, SYNC, first)).stop();
  const master = await group.start({}, SYNC, first);
  await expectMovedBack(group, master, await group.start({ brokerId: 1 }, SLAVE, slave), 2);
});

test('with equal logs, a slave that is made master moves consumers back', async (t) => {
  const group = new Group(t);
  const { slave } = await afterEqualLogs(group);
  await slave.stop();
  const master = await group.start({}, SYNC, slave);
  await expectMovedBack(group, master, await group.start({ brokerId: 1 }, SLAVE), 2);
});

test('with equal logs, a second crash keeps the limit of the first', async (t) => {
  const group = new Group(t);
  const { first, slave } = await afterEqualLogs(group);
  await crash(await restartAndSend(group, first, slave, 4));
  const master = await restartAndSend(group, first, slave, 0);
  assert.deepEqual(await pulled(group, master, 5), [ResponseCode.PULL_OFFSET_MOVED, 2]);
});

for (const does of ['has lost nothing', 'seeks after a graceful stop', 'seeks long after its return']) {
  test(`with equal logs, a master does not move a consumer that ${does}`, async (t) => {
    const group = new Group(t);
    const { first, slave } = await afterEqualLogs(group, does === 'seeks after a graceful stop');
    const master = await restartAndSend(group, first, slave, 4);
    if (does === 'seeks long after its return') await group.pull(master, 3);
    if (does === 'seeks long after its return') group.aheadMs += HOUR_MS;
    assert.deepEqual(await pulled(group, master, does === 'has lost nothing' ? 3 : 5), [ResponseCode.SUCCESS, 7]);
  });
}

test('a second copy back keeps the limit of a consumer that has not pulled since the first', async (t) => {
  const group = new Group(t);
  const { slave } = await afterLostTail(group, 2);
  const empty = () => onDisk(group.newDisk());
  await (await restartAndSend(group, empty(), slave, 4)).stop();
  const master = await restartAndSend(group, empty(), slave, 0);
  assert.deepEqual(await pulled(group, master, 5), [ResponseCode.PULL_OFFSET_MOVED, 2]);
});
