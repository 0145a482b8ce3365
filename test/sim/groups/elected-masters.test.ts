// Which elections count as a loss, so that a consumer which had read more than the new master has is moved back.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { Broker } from '../../../src/broker/broker.ts';
import { controlledGroup, ledgerGroup } from '../../../src/broker/cluster/replication/handover/elected.test.support.ts';
import { Group, stored } from '../../../src/broker/cluster/replication/role/group.test.support.ts';
import { committing, connect } from '../../../src/broker/state/offset/loss.test.support.ts';
import type { MemoryFileSystem } from '../../../src/io/index.ts';
import { test } from './simulated-host.ts';

const NO_WAIT = { allAckInSyncStateSet: false, minInSyncReplicas: 1 };

async function fill(group: Group, master: Broker, count: number): Promise<void> {
  await group.until(async () => {
    if (master.internals.store.maxOffsetInQueue('T', 0, false) < count) await group.send(master);
    return stored(master) === count;
  });
}

/** All have three messages, and the group's offset 2. */
async function consume(t: TestContext, group: Group, master: Broker, slaves: Broker[]): Promise<void> {
  await fill(group, master, 3);
  await committing(t)(master);
  await group.until(() => slaves.every(({ internals }) => internals.offsets.query('G', 'T', 0) === 2));
}

/** Returns where a client at offset 5 is to go on, once the new master has eight messages. */
async function nextAfterFive(t: TestContext, group: Group, master: Broker): Promise<number> {
  await group.until(() => master.internals.role.isActive);
  await fill(group, master, 8);
  return await (await connect(t, master)).nextAfter(5);
}

for (const [name, settings, next] of [
  ['an asynchronous failover moves a consumer that is beyond the new end', NO_WAIT, 2],
  ['a failover to a replica that all sends have waited for moves nobody', { minInSyncReplicas: 1 }, 8],
] as const) {
  test(name, async (t) => {
    const group = new Group(t);
    const start = await controlledGroup(t, group, { ...settings, haMaxTimeSlaveNotCatchup: 60_000 });
    const master = await start();
    const slave = await start();
    await consume(t, group, master, [slave]);
    await group.until(() => slave.internals.role.isInSyncSet === true);
    await master.stop();
    assert.equal(await nextAfterFive(t, group, slave), next);
  });
}

test('after an unclean election, a consumer that had read what only the old master has skips nothing', async (t) => {
  const group = new Group(t);
  const settings = { minInSyncReplicas: 1, haMaxTimeSlaveNotCatchup: 500 };
  const start = await controlledGroup(t, group, settings, 'enableElectUncleanMaster=true');
  const master = await start();
  const slave = await start();
  await consume(t, group, master, [slave]);
  await slave.stop();
  await fill(group, master, 5);
  assert.equal(await (await connect(t, master)).nextAfter(2), 5);
  await master.stop();
  assert.equal(await nextAfterFive(t, group, await start(slave)), 2);
});

for (const [flushDiskType, next] of [
  ['ASYNC_FLUSH', 2],
  ['SYNC_FLUSH', 8],
] as const) {
  test(`a power failure of a whole DLedger group moves a consumer only if sends wait for no sync: ${flushDiskType}`, async (t) => {
    const group = new Group(t);
    const leaderOf = async (members: Broker[]): Promise<Broker> => {
      await group.until(() => members.some(({ internals }) => internals.role.isActive));
      return members.find(({ internals }) => internals.role.isActive)!;
    };
    const members = await ledgerGroup(t, group, [], { flushDiskType });
    await consume(t, group, await leaderOf(members), members);
    await Promise.all(members.map((member) => member.stop()));
    const disks = members.map(({ internals }) => internals.fs as MemoryFileSystem);
    for (const fs of disks) {
      fs.open('/store/abort', 'create').close();
      fs.remove('/store/gantry/boot');
    }
    const leader = await leaderOf(await ledgerGroup(t, group, disks, { flushDiskType }));
    assert.equal(await nextAfterFive(t, group, leader), next);
  });
}
