// The rows of kvStore reach a slave only through the change feed. An operator's change must therefore not give the slave
// an offset that has passed jobs whose rows it lacks.

import assert from 'node:assert/strict';
import { mock } from 'node:test';
import { PeerBroker } from '../../../src/broker/cluster/replication/role/peer-broker.ts';
import { UNCONFIRMED_NOTE } from '../../../src/client/operations/jobs.ts';
import { HOUR_MS } from '../../../src/common/index.ts';
import { BROKER_PORT } from './cluster.ts';
import type { Machine } from './machine.ts';
import { internalsOf, REVIVED_MS } from './master-faults.ts';
import { createGroup } from './model/feature.ts';
import { RawPops } from './raw-pops.ts';
import { type Scenario, scenario, TOPIC } from './scenario.ts';

const GROUP = 'workers';
const WANTS = { gantryLease: true, invisibleTime: 30_000 };
const WAIT_MS = HOUR_MS / 2;
/** The group's offsets are not saved by themselves during a test. */
const settings = {
  popConsumerKVServiceInit: 'true',
  popConsumerKVServiceEnable: 'true',
  flushConsumerOffsetInterval: '600000',
};

/** Sends the messages `m0`, `m1` and `m2`, and lets the slaves copy the group. */
async function begin(s: Scenario): Promise<RawPops> {
  await createGroup(s, GROUP);
  const pops = new RawPops(s.operator, GROUP, TOPIC);
  await s.until(() => pops.pop(WANTS));
  await s.send(3);
  await s.time.sleep(2000);
  return pops;
}

/** Fails all three jobs. Only `m0` has the error `junk`. */
async function failAll(pops: RawPops): Promise<void> {
  const popped = (await pops.pop(WANTS))!;
  assert.equal(popped.length, 3);
  for (const job of popped) {
    await pops.change(job, WAIT_MS, { gantryFailed: true, gantryLastError: job.body === 'm0' ? 'junk' : 'away' });
  }
}

async function dropJunk(s: Scenario): Promise<string[]> {
  const { changed, notes } = await s.operator.admin.dropJobs(GROUP, { error: 'junk' });
  assert.equal(changed, 1);
  return notes;
}

/** Holds up the change feed, but not the log. Returns a function that ends this. */
async function cutFeed(s: Scenario, slaves?: Machine[]): Promise<() => void> {
  const master = await s.master();
  const heals = (slaves ?? (await s.slaves())).map((slave) => s.network.cut(slave, master, BROKER_PORT));
  return () => {
    for (const heal of heals) heal();
  };
}

async function failOver(s: Scenario, heal?: () => void): Promise<void> {
  const master = await s.master();
  master.end('kill');
  await s.until(async () => (await s.master().catch(() => master)) !== master, 1000);
  heal?.();
  master.start();
}

/** Returns the bodies of all jobs that run again. */
async function laterRuns(s: Scenario, pops: RawPops): Promise<string[]> {
  await s.time.sleep(REVIVED_MS);
  s.time.skip(HOUR_MS);
  await s.time.sleep(REVIVED_MS);
  return [...new Set((await s.until(() => pops.pop(WANTS))).map(({ body }) => body))].sort();
}

for (const mode of ['controller', 'dledger'] as const) {
  scenario(`${mode}: an action loses no other job when the change feed lags`, { mode, settings }, async (s) => {
    const pops = await begin(s);
    const heal = await cutFeed(s);
    await failAll(pops);
    assert.deepEqual(await dropJunk(s), [UNCONFIRMED_NOTE]);
    await failOver(s, heal);
    assert.deepEqual(await laterRuns(s, pops), ['m0', 'm1', 'm2']);
  });

  scenario(`${mode}: a job that is dropped just before a failover stays dropped`, { mode, settings }, async (s) => {
    const pops = await begin(s);
    await failAll(pops);
    assert.deepEqual(await dropJunk(s), []);
    await failOver(s);
    assert.deepEqual(await laterRuns(s, pops), ['m1', 'm2']);
  });

  scenario(`${mode}: a reset just before a failover loses no retry`, { mode, settings }, async (s) => {
    const pops = await begin(s);
    const heal = await cutFeed(s);
    await failAll(pops);
    const fields = { topic: TOPIC, group: GROUP, queueId: -1, timestamp: -1, isForce: true };
    const reset = s.operator.ask('INVOKE_BROKER_TO_RESET_OFFSET', fields);
    // The feed returns while the reset waits for it, and too late for a reset that doesn't.
    await Promise.race([reset, s.time.sleep(100).then(heal)]);
    await reset;
    await failOver(s);
    assert.deepEqual(await laterRuns(s, pops), ['m0', 'm1', 'm2']);
  });

  scenario(`${mode}: an action says so if only one of two slaves has its offsets`, { mode, settings }, async (s) => {
    const pops = await begin(s);
    await cutFeed(s, [(await s.slaves())[0]]);
    await failAll(pops);
    assert.deepEqual(await dropJunk(s), [UNCONFIRMED_NOTE]);
  });
}

for (const mode of ['controller', 'dledger', 'pair', 'single'] as const) {
  scenario(`${mode}: every member has saved the offsets when an action answers`, { mode, settings }, async (s) => {
    const pops = await begin(s);
    await failAll(pops);
    assert.deepEqual(await dropJunk(s), []);
    const { members } = s.cluster;
    for (const member of members) member.end('power cut');
    for (const member of members) member.start();
    await s.healthy();
    const offsets = members.map((member) => internalsOf(member).offsets.query(GROUP, TOPIC, 0));
    assert.deepEqual(new Set(offsets), new Set([3]));
    assert.deepEqual(await laterRuns(s, pops), ['m1', 'm2']);
  });
}

for (const mode of ['controller', 'dledger', 'pair'] as const) {
  scenario(`${mode}: an action does not wait for a slave that is away`, { mode, settings }, async (s) => {
    const pops = await begin(s);
    await (await s.slaves())[0].stop();
    await s.time.sleep(30_000);
    await failAll(pops);
    // The master of a pair needs its only slave for every change.
    if (mode === 'pair') await assert.rejects(dropJunk(s), /not stored safely: 0 replicas are connected/);
    else assert.deepEqual(await dropJunk(s), []);
  });

  scenario(`${mode}: an action ends if its slaves confirm nothing, as in 0.10.0`, { mode, settings }, async (s) => {
    const { changes } = PeerBroker.prototype;
    const older = mock.method(
      PeerBroker.prototype,
      'changes',
      function (this: PeerBroker, ...given: Parameters<typeof changes>) {
        return changes.call(this, given[0], given[1], given[2], { ...given[3], saved: undefined });
      },
    );
    try {
      await failAll(await begin(s));
      assert.deepEqual(await dropJunk(s), [UNCONFIRMED_NOTE]);
      for (const slave of await s.slaves()) assert.equal(internalsOf(slave).offsets.query(GROUP, TOPIC, 0), 3);
    } finally {
      older.mock.restore();
    }
  });
}
