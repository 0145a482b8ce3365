// The troubles of a calm history. Each looks like a fault to some safeguard, and is none: it stays below the configured
// limits, or hits all replicas alike. bystanders.ts checks that nobody is harmed.

import type { SettingTexts } from '../../../src/common/config/index.ts';
import type { Random } from '../../../src/common/index.ts';
import { Bystanders } from './bystanders.ts';
import { pick } from './model/feature.ts';
import { healAll } from './network.ts';
import { drawSetUp, type Mode, type SetUp } from './set-up.ts';
import { slowSyncs } from './slow-parts.ts';
import type { Stage } from './stage.ts';

const TROUBLES_PER_HISTORY = 4;

/** The limits that the manual advises for an unsteady network. The other set-ups have those of `gantry cluster init`. */
const RAISED_LIMITS: { broker: SettingTexts; controller: SettingTexts } = {
  broker: {
    controllerHeartBeatTimeoutMills: '10000',
    gantryDLedgerElectionTimeoutMillis: '10000',
    haHousekeepingInterval: '20000',
    haMaxTimeSlaveNotCatchup: '15000',
    slaveTimeout: '17000',
  },
  controller: { jRaftElectionTimeoutMs: '10000' },
};
/** The longest drop-outs that the manual calls harmless under these two sets of limits. */
const MAX_DROP_OUT_MS = 2400;
const MAX_RAISED_DROP_OUT_MS = 7000;

export function drawCalmSetUp(mode: Mode, random: Random): SetUp {
  const setUp = drawSetUp(mode, random, { grows: false, hasBucket: false, hasRealTimes: true });
  return { ...setUp, features: [], ...(random.int(2) === 0 && { overrides: RAISED_LIMITS }) };
}

const TROUBLES: Readonly<Record<string, (stage: Stage, clients: Bystanders) => Promise<unknown>>> = {
  async 'a machine drops out'({ cluster, network, random, time, trace }, clients) {
    const maxMs = cluster.setUp.overrides === undefined ? MAX_DROP_OUT_MS : MAX_RAISED_DROP_OUT_MS;
    const ms = maxMs - random.int(maxMs / 2);
    const zones = [cluster.leader!, cluster.leader!, pick(random, cluster.members)].map((one) => cluster.zoneOf(one));
    const victims = pick(random, [...zones, [pick(random, clients.machines)]]);
    trace?.(`${victims[0]!.name} is away for ${ms} ms`);
    const heal = network.separate(victims, [...cluster.servers, ...clients.machines]);
    await time.sleep(ms);
    heal();
    // TCP's next retransmission can take as long again.
    await time.sleep(ms);
  },

  async "the producer's link is thin"({ network, random }, clients) {
    // Messages are small here, so the link is thinner by as much. Each takes 2 to 5 s.
    const bytesPerMs = 1.5 + 2 * random.fraction();
    const heal = network.slowDown(clients.producerMachine, { latencyMs: random.int(200), bytesPerMs, loss: 0 });
    await clients.burst(1 + random.int(4), 7000);
    heal();
  },

  async "the master's link is thin"({ cluster, network, random }, clients) {
    const slowness = { latencyMs: 50 + random.int(150), bytesPerMs: 50, loss: 0 };
    const heal = healAll(cluster.zoneOf(cluster.leader!).map((one) => network.slowDown(one, slowness)));
    for (let round = 0; round < 6; round++) await clients.burst(2, 2000);
    heal();
  },

  'a burst': ({ random }, clients) => clients.burst(100 + random.int(200), 300),

  async 'all disks are slow'(stage) {
    const { cluster, random, time } = stage;
    const ms = 200 + random.int(400);
    const heal = healAll(cluster.servers.map((one) => slowSyncs(stage, one, ms + random.int(ms / 2))));
    await time.sleep(9000);
    heal();
  },
};

/** Plays the troubles on a cluster that has started. */
export async function playCalm(stage: Stage): Promise<void> {
  const { model, random, time, trace } = stage;
  const clients = new Bystanders(stage);
  await clients.start();
  const names = [...Object.keys(TROUBLES), 'a machine drops out', 'a machine drops out'];
  for (let played = 0; played < TROUBLES_PER_HISTORY; played++) {
    const name = pick(random, names);
    await time.sleep(500 + random.int(1500));
    trace?.(`=== ${name}`);
    model.count(name);
    await TROUBLES[name]!(stage, clients);
  }
  await clients.finish();
  await stage.healthy();
}
