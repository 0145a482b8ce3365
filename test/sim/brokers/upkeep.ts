// Episodes of a group's ordinary life: days pass, a broker grows into a group, and a drain is begun and undone.

import assert from 'node:assert/strict';
import type { DrainState } from '../../../src/protocol/index.ts';
import type { Machine } from './machine.ts';
import { pick } from './model/feature.ts';
import { STEADY_MS } from './model/model.ts';
import { HOUR_MS } from './set-up.ts';
import { type Episode, isGroup, type Stage } from './stage.ts';

export async function skipHours({ network, time, trace }: Stage, hours: number): Promise<void> {
  trace?.(`--- ${hours} hours pass`);
  network.resetDead();
  time.skip(hours * HOUR_MS);
  await time.sleep(1100);
}

/** The master crashes within `withinMs`, and comes back. */
export async function crashMaster(stage: Stage, withinMs: number): Promise<void> {
  const { faults, operator, random, time } = stage;
  const master = await operator.master();
  await time.sleep(random.int(withinMs + 1));
  faults.crash(master);
  await time.sleep(random.int(3000));
  master.start();
  await stage.healthy();
}

/** Lets enough time pass for files to leave the disk. A day at most passes at once, so services can keep up. */
async function passDays(stage: Stage, meanwhile?: () => Promise<void>): Promise<void> {
  const { cluster, model, random, time } = stage;
  const { bucketExpires, hasBucket, settings } = cluster.setUp;
  const days = hasBucket && !bucketExpires ? 1 + random.int(2) : 4;
  for (let day = 0; day < days; day++) {
    if (day < 2) await model.fillFile();
    await Promise.all([skipHours(stage, 19 + random.int(5)), meanwhile?.()]);
    if (meanwhile === undefined || !model.hasWaiting) continue;
    // A fault lasts for seconds of a day. In the rest of it, producers connect and are asked about transactions.
    await model.application.client.heartbeatAll();
    await time.sleep(Number(settings['transactionCheckInterval']) + 200);
  }
}

async function passDaysWithout(stage: Stage): Promise<void> {
  const { cluster, faults, model, operator, random, time } = stage;
  const isPair = cluster.setUp.mode === 'pair';
  const master = await operator.master();
  const absent = pick(random, isPair ? cluster.members.filter((one) => one !== master) : cluster.members);
  faults.crash(absent);
  model.startLoad(STEADY_MS);
  await time.sleep(3000);
  const loadEnded = model.stopLoad();
  if (!isPair) await loadEnded;
  await passDays(stage);
  absent.start();
}

/** The single broker gets the settings of a group, and the other members join it. */
async function grow({ cluster, faults, operator, random }: Stage): Promise<void> {
  const [first] = cluster.brokers as [Machine];
  await first.stop();
  cluster.grow();
  first.start();
  if (cluster.setUp.mode !== 'dledger') await operator.master();
  for (const broker of cluster.brokers) broker.start();
  await faults.strike(random.int(3));
}

/** The master crashes in the instant in which each of the two commands is done. */
async function drain(stage: Stage): Promise<void> {
  const { operator } = stage;
  for (const undo of [false, true]) {
    await operator.ask('GANTRY_DRAIN', { undo, graceMs: HOUR_MS });
    await crashMaster(stage, 0);
    const state = await operator.insist('a look at the drain', (at) =>
      operator.requests.json<DrainState>(at, 'GANTRY_GET_DRAIN'),
    );
    assert.equal(state?.isDraining, !undo, `a failover has undone the ${undo ? 'end' : 'beginning'} of a drain`);
  }
}

/** This is the one episode without a fault. */
export const DAYS_PASS: Episode = { name: 'days pass', isQuiet: true, run: passDays };

export const GROWTH: Episode = { name: 'the group grows', run: grow };

export const UPKEEP: readonly Episode[] = [
  DAYS_PASS,
  { name: 'days pass while a member is away', fits: isGroup, isQuiet: true, run: passDaysWithout },
  {
    name: 'days pass, and masters crash while files expire',
    isQuiet: true,
    run: (stage) => passDays(stage, () => crashMaster(stage, 300)),
  },
  {
    name: 'days pass while the bucket fails',
    fits: ({ hasBucket }) => hasBucket,
    isQuiet: true,
    run: (stage) => passDays(stage, () => stage.faults.failBucket()),
  },
  { name: 'a drain begins and is undone', fits: ({ waitsForReplicas }) => waitsForReplicas, run: drain },
];
