// Faults that last until sends work again, and leave a majority of the machines connected. So the cluster has to heal
// by itself, and within the times below.

import assert from 'node:assert/strict';
import type { Machine } from './machine.ts';
import { pick } from './model/feature.ts';
import { type Heal, healAll } from './network.ts';
import type { SetUp } from './set-up.ts';
import { type Episode, hasElections, type Stage } from './stage.ts';

/** The manual promises these two times for the settings of `gantry cluster init`. */
const VANISHED_MS = 8000;
const OUTAGE_MS = 10_000;
/** A master drops its slaves after 4 s, and yields to them after 5 s more. */
const YIELD_MS = 15_000;
/** A master without controllers has given up any lease by then. */
const LEASE_MS = 8000;

type Begin = (stage: Stage, victim: Machine) => Heal | Promise<Heal>;

function outage(name: string, fits: (setUp: SetUp) => boolean, begin: Begin, limitMs = OUTAGE_MS): Episode {
  const run = async (stage: Stage): Promise<void> => {
    const { cluster, faults, liveness, operator, random } = stage;
    const victim = random.int(4) === 0 ? pick(random, cluster.members) : await operator.master();
    faults.note(`${name} (${victim.name})`);
    const heal = await begin(stage, victim);
    await liveness.expectSends(name, limitMs);
    heal();
  };
  return { name, fits, run };
}

/** The machines lose their power or their cable. Either way, nobody gets a reset. */
function vanish({ cluster, liveness, model, network, operator, random }: Stage, machines: readonly Machine[]): Heal {
  const clients = [operator.machine, liveness.machine, ...model.machines];
  if (!cluster.setUp.hasPowerCuts || random.int(2) === 0) {
    return network.separate(machines, [...cluster.servers, ...clients]);
  }
  for (const machine of machines) machine.end('power cut');
  return healAll(machines.map((machine) => () => machine.start()));
}

async function returnElsewhere({ cluster, random, time }: Stage, victim: Machine): Promise<Heal> {
  const moving = cluster.zoneOf(victim).filter((one) => cluster.canMove(one));
  for (const machine of moving) cluster.move(machine);
  await time.sleep(random.int(3000));
  for (const machine of moving) machine.start();
  return () => {};
}

/** Neither a distant zone nor a pause for garbage collection is a reason for an election. */
async function beSlow({ cluster, network, operator, random, time }: Stage): Promise<void> {
  const master = await operator.master();
  const zone = cluster.zoneOf(master);
  const heals = zone.map((one) => network.slowDown(one, { latencyMs: 15, bytesPerMs: 10_000, loss: 0.01 }));
  if (random.int(2) === 0) for (const { process } of zone) process.pause(2000);
  for (const end = time.elapsed + 5000; time.elapsed < end; await time.sleep(100)) {
    assert.ok(cluster.leader === master, `${master.name} is deposed, although it is only slow`);
  }
  healAll(heals)();
}

const always = (): boolean => true;
const hasControllers = ({ mode }: SetUp): boolean => mode === 'controller';

export const OUTAGES: readonly Episode[] = [
  outage('a machine vanishes', hasElections, (stage, one) => vanish(stage, stage.cluster.zoneOf(one)), VANISHED_MS),
  outage('a machine loses its peers, but not its clients', hasElections, ({ cluster, network }, victim) =>
    network.separate(cluster.zoneOf(victim), cluster.servers),
  ),
  outage(
    'a broker loses only the other brokers',
    hasElections,
    ({ cluster, network }, victim) => network.separate([victim], cluster.brokers),
    YIELD_MS,
  ),
  outage('a firewall forgets all connections', always, ({ network }) => {
    network.forget(always);
    return () => {};
  }),
  outage(
    'a machine returns with another address',
    ({ hasNames, mode }) => hasNames || mode !== 'dledger',
    returnElsewhere,
  ),
  outage(
    'a name server vanishes',
    ({ nameServers }) => nameServers > 1,
    (stage) => vanish(stage, [pick(stage.random, stage.cluster.nameServers)]),
    VANISHED_MS,
  ),
  outage(
    'all controllers vanish',
    hasControllers,
    async (stage) => {
      const heal = vanish(stage, stage.cluster.controllers);
      await stage.time.sleep(stage.random.int(2 * LEASE_MS));
      return heal;
    },
    1000,
  ),
  { name: "the master's machine is slow", fits: ({ hasRealTimes }) => hasRealTimes, run: beSlow },
];
