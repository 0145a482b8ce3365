import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, silentLogger } from '../../../common/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { SlaveFeed } from './slave-feed.ts';
import { SyncState } from './sync-state.ts';

const STEP_MS = 100;

/** The master 1 takes a message in each step. Its slaves acknowledge it, unless they are silent. */
function groupOf(...slaveIds: number[]) {
  const clock = new FakeClock();
  const config = {
    haMaxTimeSlaveNotCatchup: 4000,
    gantryDiskStallMillis: 5000,
    allAckInSyncStateSet: true,
    minInSyncReplicas: 2,
    inSyncReplicas: 1,
  };
  const watermarks = { wrote: 0, committed: 0 };
  const slaves = slaveIds.map((brokerId) => ({ hello: { brokerId }, acked: 0 }));
  /** How long each slave takes to acknowledge. */
  const delays = new Map<number, number>();
  /** Where the log ended after each step. */
  const ends: number[] = [];
  const state = new SyncState(
    {
      clock,
      logger: silentLogger,
      store: { config, watermarks, replication: { disk: {} } } as unknown as MessageStore,
      alterSyncStateSet: async (_, members, epoch) => ({ members, epoch: epoch + 1 }),
      masterEpoch: 1,
      brokerId: 1,
      onAnswer() {},
    },
    { members: [1, ...slaveIds], epoch: 1 },
  );
  /** Returns for how many ms sends have waited. `isSending` chooses the steps that have a message. */
  const pass = async (ms: number, silent?: number, isSending = (_step: number) => true): Promise<number> => {
    let waitedMs = 0;
    for (let left = ms; left > 0; left -= STEP_MS) {
      clock.advance(STEP_MS);
      if (isSending(ends.length)) watermarks.committed = ++watermarks.wrote;
      ends.push(watermarks.wrote);
      for (const slave of slaves) {
        if (slave.hello.brokerId !== silent) {
          slave.acked = Math.max(slave.acked, ends.at(-1 - (delays.get(slave.hello.brokerId) ?? 0) / STEP_MS) ?? 0);
        }
      }
      state.update(slaves as unknown as SlaveFeed[]);
      await new Promise(setImmediate);
      if (state.acked < watermarks.wrote) waitedMs += STEP_MS;
    }
    return waitedMs;
  };
  return { delays, pass, members: () => state.set.members };
}

test('a slave whose link keeps failing is left out, and rejoins when it has been steady', async () => {
  const { members, pass } = groupOf(2, 3);
  const waits: number[] = [];
  for (let i = 0; i < 6; i++) waits.push((await pass(3000, 3)) + (await pass(1000)));
  assert.deepEqual(waits, [3000, 3000, 2000, 0, 0, 0]);
  assert.deepEqual(members(), [1, 2]);
  await pass(20_000);
  assert.deepEqual(members(), [1, 2, 3]);
});

test('it rejoins at once when the other slave fails', async () => {
  const { members, pass } = groupOf(2, 3);
  for (let i = 0; i < 3; i++) for (const silent of [3, undefined]) await pass(3000, silent);
  assert.deepEqual(members(), [1, 2]);
  await pass(4500, 2);
  assert.deepEqual(members(), [1, 3]);
});

test('the only slave stays, however often it stalls', async () => {
  const { members, pass } = groupOf(2);
  for (let i = 0; i < 6; i++) for (const silent of [2, undefined]) await pass(3000, silent);
  assert.deepEqual(members(), [1, 2]);
});

test('a slave that is far slower leaves, and takes longer to return after a relapse', async () => {
  const { delays, members, pass } = groupOf(2, 3);
  for (const returnMs of [20_000, 40_000]) {
    delays.set(3, 900);
    await pass(8000);
    assert.deepEqual([await pass(60_000), members()], [0, [1, 2]]);
    delays.clear();
    await pass(returnMs - 2000);
    assert.deepEqual(members(), [1, 2]);
    await pass(3000);
    assert.deepEqual(members(), [1, 2, 3]);
  }
});

test('a slow slave also leaves if sends come in close pairs, and a fast one stays', async () => {
  const { delays, members, pass } = groupOf(2, 3);
  const inPairs = (step: number): boolean => step % 10 < 2;
  await pass(30_000, undefined, inPairs);
  assert.deepEqual(members(), [1, 2, 3]);
  delays.set(3, 600);
  await pass(8000, undefined, inPairs);
  assert.deepEqual(members(), [1, 2]);
});

test('slaves that are all slow stay, and one of them can rejoin', async () => {
  const { delays, members, pass } = groupOf(2, 3);
  delays.set(2, 600).set(3, 900);
  await pass(60_000);
  assert.deepEqual(members(), [1, 2, 3]);
  await pass(5000, 3);
  assert.deepEqual(members(), [1, 2]);
  await pass(5000);
  assert.deepEqual(members(), [1, 2, 3]);
});
