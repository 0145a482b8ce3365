// The faults of the seeded tests of jobs. Each returns when a master takes sends again, and has counted its jobs.

import type { Broker } from '../../../src/broker/index.ts';
import type { Random } from '../../../src/common/index.ts';
import type { Machine } from './machine.ts';
import { pick } from './model/feature.ts';
import type { Scenario } from './scenario.ts';

/** The revive service has handled a job this long after its deadline, or after a new master has begun. */
export const REVIVED_MS = 12_000;

export function internalsOf(broker: Machine): Broker['internals'] {
  return (broker.server as Broker).internals;
}

/** Ends the master at once. It starts again either before or after another has been elected. */
export async function loseMaster(s: Scenario, random: Random): Promise<void> {
  const master = await s.master();
  const how = pick(random, ['kill', 'power cut', 'stop'] as const);
  s.trace(`the master is lost by a ${how}`);
  if (how === 'stop') await master.stop();
  else master.end(how);
  if (random.int(2) === 0) await s.send();
  master.start();
  await recover(s);
}

/** Cuts the master off from the other servers, so that it must later truncate what `write` makes it store. */
export async function truncateMaster(s: Scenario, random: Random, write: (master: Machine) => unknown): Promise<void> {
  const master = await s.master();
  const heals = [s.network.separate([master], s.cluster.servers)];
  await write(master);
  heals.push(s.network.separate([master], [s.operator.machine]));
  await s.until(async () => (await s.master().catch(() => master)) !== master, 1000);
  for (const heal of heals) heal();
  await recover(s);
  // The former master must have forgotten what it had believed.
  if (random.int(2) === 0 && (await s.operator.handOver(master))) await recover(s);
}

async function recover(s: Scenario): Promise<void> {
  await s.send();
  await s.time.sleep(REVIVED_MS);
  await s.until(async () => internalsOf(await s.master()).pop.pending.queries.isKnown);
}
