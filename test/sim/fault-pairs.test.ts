import { test } from 'node:test';
import { seedCount } from '../../src/common/seeds.test.support.ts';
import { PLANS, runFaults } from './fault-pairs.ts';

/** Each plan runs with one seed for a commit, and with five seeds for a release. */
const SEEDS = seedCount(5 * PLANS.length);

for (const first of new Set(PLANS.map(({ faults }) => faults[0]))) {
  test(`${first}, a second fault, a stop and a power failure lose nothing that was durable`, async () => {
    for (let seed = 0; seed < SEEDS; seed++) {
      const plan = PLANS[seed % PLANS.length]!;
      if (plan.faults[0] !== first) continue;
      await runFaults(plan, seed).catch((error: Error) => {
        throw new Error(`seed ${seed} fails with ${JSON.stringify(plan)}: ${error.message}`, { cause: error });
      });
    }
  });
}
