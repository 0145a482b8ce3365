// DLedger does not replicate the CommitLog from before an upgrade in place, so a member with a new disk lacks it.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Broker } from '../src/broker/index.ts';
import { handOver, ledgerGroup, PATIENT, stateOf } from '../src/broker/replication/handover/elected.test.support.ts';
import { Group, HOUR_MS, stored } from '../src/broker/replication/role/group.test.support.ts';
import { systemClock } from '../src/common/index.ts';
import { MemoryFileSystem } from '../src/io/index.ts';
import { ResponseCode } from '../src/remoting/index.ts';
import { backupOf, restore } from './sim/cluster/backup.ts';

function diskWith(source: Broker, folder: string): MemoryFileSystem {
  const fs = new MemoryFileSystem({ clock: systemClock });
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
