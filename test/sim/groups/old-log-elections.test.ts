// The election of a member that lacks old messages of the last master is an unclean one.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { controlledGroup, ledgerGroup } from '../../../src/broker/cluster/replication/handover/elected.test.support.ts';
import { Group } from '../../../src/broker/cluster/replication/role/group.test.support.ts';
import type { Broker } from '../../../src/broker/index.ts';
import { pause } from '../../../src/common/index.ts';
import type { MemoryFileSystem } from '../../../src/io/index.ts';
import { ResponseCode } from '../../../src/remoting/index.ts';
import { test } from './simulated-host.ts';

const HEARTBEATS_MS = 5000;
const ELECTION_MS = 40_000;

const isMaster = ({ internals }: Broker): boolean => internals.role.isActive;

/** Starts three members, whose logs have two files. */
async function started(t: TestContext, mode: string) {
  const group = new Group(t);
  const add = mode === 'controller' ? await controlledGroup(t, group) : undefined;
  const members = add ? [await add(), await add(), await add()] : await ledgerGroup(t, group);
  await pause(group.peerClock, 2 * HEARTBEATS_MS);
  const master = members.find(isMaster)!;
  for (let i = 0; i < 5; i++) await group.send(master, { filler: 'x'.repeat(20_000) });
  // Only consumed messages are deleted early.
  const { groups, offsets } = master.internals;
  groups.findOrCreate('reader');
  offsets.commit('test', 'reader', 'T', 0, 5);
  const deleteFirstFile = async (chosen: Broker[], how: 'early' | 'expired'): Promise<void> => {
    for (const { fs, store } of chosen.map(({ internals }) => internals)) {
      if (how === 'early') (fs as MemoryFileSystem).reportedUsedFraction = 0.88;
      else Object.assign(store.config, { fileReservedTime: 0 });
      await group.until(() => {
        store.retention.request();
        return store.watermarks.minimum > 0;
      });
    }
    await pause(group.peerClock, HEARTBEATS_MS);
  };
  const startAgain = (old: Broker) =>
    group.start({ controllerAddr: old.internals.config.controllerAddr }, old.internals.store.config, old);
  return { group, master, slaves: members.filter((one) => one !== master), deleteFirstFile, startAgain };
}

for (const mode of ['controller', 'DLedger']) {
  for (const restarts of [false, true]) {
    test(`${mode}: members that lack old messages wait for the last master${restarts ? ', also after a restart' : ''}`, async (t) => {
      const { group, master, slaves, deleteFirstFile, startAgain } = await started(t, mode);
      await deleteFirstFile(slaves, 'early');
      await master.stop();
      if (restarts) await Promise.all(slaves.map((slave) => slave.stop()));
      const waiting = restarts ? await Promise.all(slaves.map(startAgain)) : slaves;
      await pause(group.peerClock, ELECTION_MS);
      assert.equal(waiting.some(isMaster), false);
      assert.match(group.logger.texts('warn').join(), /has no master.*but lacks old messages/);
      const back = await startAgain(master);
      await group.until(() => isMaster(back));
      assert.equal((await group.pull(back, 0)).code, ResponseCode.SUCCESS);
    });
  }

  for (const lacking of [0, 1]) {
    test(`${mode}: if slave ${lacking} lacks old messages, the other one takes over`, async (t) => {
      const { group, master, slaves, deleteFirstFile } = await started(t, mode);
      await deleteFirstFile([slaves[lacking]!], 'early');
      await master.stop();
      await group.until(() => slaves.some(isMaster));
      assert.equal(slaves.findIndex(isMaster), 1 - lacking);
    });
  }

  for (const how of ['early', 'expired'] as const) {
    const why = how === 'early' ? 'all members have deleted early' : 'the slaves have applied their retention first';
    test(`${mode}: a group fails over if ${why}`, async (t) => {
      const { group, master, slaves, deleteFirstFile } = await started(t, mode);
      await deleteFirstFile(how === 'early' ? [...slaves, master] : slaves, how);
      await master.stop();
      await group.until(() => slaves.some(isMaster));
      assert.doesNotMatch(group.logger.texts('warn').join(), /lacks old messages/);
    });
  }
}
