// The election of a member that lacks old messages of the last master is an unclean one.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { controlledGroup, ledgerGroup } from '../../../src/broker/cluster/replication/handover/elected.test.support.ts';
import { GROUP, Group, HOUR_MS } from '../../../src/broker/cluster/replication/role/group.test.support.ts';
import type { Broker } from '../../../src/broker/index.ts';
import { pause } from '../../../src/common/index.ts';
import type { MemoryFileSystem } from '../../../src/io/index.ts';
import { ResponseCode } from '../../../src/remoting/index.ts';
import { test } from './simulated-host.ts';

const HEARTBEATS_MS = 5000;
const ELECTION_MS = 40_000;
/** A master lists who holds its log once a minute. */
const LISTING_MS = 70_000;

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
  const deleteFirstFile = async (chosen: Broker[], how: 'early' | 'expired' | 'otherwise'): Promise<void> => {
    for (const { fs, store } of chosen.map(({ internals }) => internals)) {
      if (how === 'early') (fs as MemoryFileSystem).reportedUsedFraction = 0.88;
      else Object.assign(store.config, how === 'expired' ? { fileReservedTime: 0 } : { gantryLocalReservedBytes: 1 });
      await group.until(() => {
        store.retention.request();
        return store.watermarks.minimum > 0;
      });
      store.config.gantryLocalReservedBytes = 0;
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

  for (const isRead of [false, true]) {
    const outcome = isRead ? 'consumed messages take over' : 'unread messages wait for the last master';
    test(`${mode}: members that lack expired ${outcome}`, async (t) => {
      const { group, master, slaves, deleteFirstFile } = await started(t, mode);
      if (!isRead) master.internals.offsets.assignReset('reader', 'T', 0, 0);
      await deleteFirstFile(slaves, 'otherwise');
      group.aheadMs += 100 * HOUR_MS;
      await pause(group.peerClock, LISTING_MS);
      await master.stop();
      await pause(group.peerClock, ELECTION_MS);
      assert.equal(slaves.some(isMaster), isRead);
    });
  }
}

test('a slave with a smaller disk has its master keep a small backlog aside, with what is popped and unfinished', async (t) => {
  const { group, master, slaves } = await started(t, 'controller');
  const { fs, store } = slaves[0]!.internals;
  const { offsets } = master.internals;
  const fill = async (): Promise<void> => {
    for (let i = 0; i < 9; i++) await group.send(master, { filler: 'x'.repeat(20_000) }, 'Filler');
  };
  await group.send(master, {}, 'Few');
  await fill();
  await group.send(master);
  offsets.commit('test', GROUP, 'T', 0, 5);
  assert.equal((await group.pop(master)).code, ResponseCode.SUCCESS);
  const popped = master.internals.store.positionAtOnce('T', 0, 5)!;
  const record = Buffer.from((await master.internals.store.recordAt(popped))!);
  await fill();
  offsets.commit('test', 'reader', 'T', 0, 6);
  offsets.commit('test', 'reader', 'Filler', 0, 18);
  (fs as MemoryFileSystem).reportedUsedFraction = 0.88;
  await pause(group.peerClock, 2 * LISTING_MS);
  assert.deepEqual([store.minOffsetInQueue('Few', 0), store.maxOffsetInQueue('Few', 0)], [0, 1]);
  const namesOf = ({ kept }: typeof store) => kept.all.map(({ name }) => name);
  assert.deepEqual([store.watermarks.minimum > popped, namesOf(store)], [true, namesOf(master.internals.store)]);
  assert.ok(record.equals((await store.recordAt(popped))!));
});
