// A replica that begins with an empty log gets all of its master's, and counts only once it has its snapshot too.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Group, stored } from '../../../src/broker/cluster/replication/role/group.test.support.ts';
import { AutoSwitchHAService, DefaultHAService } from '../../../src/cluster/replication/ha/index.ts';
import { type MessageStoreConfig, PutMessageStatus as Status } from '../../../src/store/index.ts';
import { Group as LedgerGroup } from '../dledger/group.ts';
import { send, setUp } from '../dledger/scenes.ts';
import { restore } from './backup.ts';
import { Pair } from './pair.ts';

/** Starts a slave that can ask where its master's log begins. */
async function startSlave(pair: Pair, settings: Partial<MessageStoreConfig> = {}): Promise<void> {
  const running = await pair.time.settle(pair.slave.start({ brokerRole: 'SLAVE', ...settings }));
  const masterMinimum = async () => pair.master.store!.watermarks.minimum;
  new DefaultHAService({ ...running, masterMinimum }).setMaster('master');
}

test('the empty slave of a fixed master gets all files, unless it has syncFromLastFile', async (t) => {
  const group = new Group(t);
  const master = await group.start();
  while (master.internals.store.watermarks.wrote < 2 * 65_536) await group.send(master, { pad: 'x'.repeat(9000) });
  const slave = await group.startSlave();
  await group.copied(master, slave);
  assert.equal(slave.internals.store.watermarks.minimum, 0);
  assert.equal(slave.internals.store.minOffsetInQueue('T', 0), 0);
  assert.equal(stored(slave), stored(master));
  const late = await group.start({ brokerId: 2 }, { brokerRole: 'SLAVE', syncFromLastFile: true });
  await group.copied(master, late);
  assert.equal(late.internals.store.watermarks.minimum, 2 * 65_536);
});

for (const size of [1000, 2 ** 24 + 50]) {
  test(`the first byte of a log, which no slave can ask for, is right for a record of ${size} bytes`, async () => {
    const pair = new Pair();
    const settings = { mappedFileSizeCommitLog: 2 * size, maxMessageSize: 2 * size, haTransferBatchSize: size >> 4 };
    await pair.start(pair.master, settings);
    await pair.send(3, pair.master, size);
    await startSlave(pair, settings);
    await pair.expectCopy();
    assert.equal(pair.slave.store!.watermarks.minimum, 0);
  });
}

test('a slave without its snapshot acknowledges nothing, and is not in sync', async () => {
  const pair = new Pair();
  const ha = await pair.start(pair.master, { slaveTimeout: 1000 });
  await pair.send(3);
  pair.master.store!.config.inSyncReplicas = 2;
  await startSlave(pair);
  const { standing } = pair.slave.store!.replication;
  standing.awaitsSnapshot = true;
  await pair.expectCopy();
  assert.equal((await pair.send()).status, Status.FLUSH_SLAVE_TIMEOUT);
  assert.deepEqual([ha.runtimeInfo().inSyncSlaveNums, standing.trust], [0, 'waiting']);
  standing.awaitsSnapshot = false;
  await pair.time.pass(200);
  assert.deepEqual([ha.runtimeInfo().inSyncSlaveNums, standing.trust], [1, 'current']);
  assert.equal((await pair.send()).status, Status.PUT_OK);
});

test('the first sends of a new group do not wait for a snapshot', async () => {
  const pair = new Pair();
  await pair.start(pair.master, { inSyncReplicas: 2 });
  await pair.start(pair.slave);
  pair.slave.store!.replication.standing.awaitsSnapshot = true;
  assert.equal((await pair.send()).status, Status.PUT_OK);
});

test('a slave joins the sync state set only with its snapshot', async () => {
  const pair = new Pair();
  const open = async (machine: Pair['master']): Promise<AutoSwitchHAService> => {
    const running = await pair.time.settle(machine.start({ enableControllerMode: true, allAckInSyncStateSet: true }));
    return new AutoSwitchHAService({
      ...running,
      alterSyncStateSet: async (_, members, n) => ({ members, epoch: n + 1 }),
    });
  };
  const master = await open(pair.master);
  const slave = await open(pair.slave);
  await master.listen(undefined, 0);
  await pair.time.settle(master.changeToMaster(1, 1, { members: [1], epoch: 1 }));
  await pair.send(3);
  const { standing } = pair.slave.store!.replication;
  standing.awaitsSnapshot = true;
  await pair.time.settle(slave.changeToSlave(1, 2));
  slave.setMaster('master');
  await pair.expectCopy();
  assert.deepEqual([master.syncStateSet!.members, standing.trust], [[1], 'waiting']);
  standing.awaitsSnapshot = false;
  await pair.time.pass(500);
  assert.deepEqual([master.syncStateSet!.members, standing.trust], [[1, 2], 'current']);
});

test('a DLedger member without its snapshot acknowledges, but does not lead, and says so if nobody can', async () => {
  const { group, leader, follower, other } = await setUp();
  follower.store.replication.standing.awaitsSnapshot = true;
  await group.until('no handover to it', () =>
    leader.member!.others.some(({ id, inSync }) => id === follower.id && !inSync),
  );
  group.cutOff = [other];
  await send(group, leader, 3);
  leader.crash('powerCut');
  group.cutOff = [];
  await group.until('it says why', () => /does not stand for election/.test(follower.warnings.join()));
  assert.deepEqual([follower.member!.isMaster, other.member!.isMaster], [false, false]);
  follower.store.config.gantryUncleanElections = true;
  assert.equal(await group.master(), follower);
});

test('four empty DLedger members of five do not begin a new group before the wait for the fifth is over', async () => {
  const group = await new LedgerGroup(1, 5, { gantryElectionWaitMillis: 60_000 }).start();
  const survivor = await group.inStep();
  await send(group, survivor, 3);
  for (const node of group.nodes) await node.stop();
  for (const node of group.nodes.filter((other) => other !== survivor)) {
    restore(node.fs, new Map(), 'copy');
    await node.start();
  }
  await group.step(400);
  assert.ok(group.nodes.every(({ member }) => member?.leaderId === undefined));
  await survivor.start();
  assert.equal(await group.inStep(), survivor);
});
