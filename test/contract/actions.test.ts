// Runs the clause about actions on waiting jobs for our consumers, on a simulated broker.

import { addressOf } from '../sim/brokers/cluster.ts';
import type { Machine } from '../sim/brokers/machine.ts';
import { type Scenario, scenario } from '../sim/brokers/scenario.ts';
import { BROKER_NAME } from '../sim/brokers/set-up.ts';
import { ACTION_DELAYS_MS, checkActions } from './actions.ts';
import { clusterStage } from './cluster-stage.ts';
import { SIMPLE_CONSUMER, WORKER } from './our-consumers.ts';
import { ACTION_FAULTS } from './rows.ts';
import { ORDERS } from './stage.ts';

const CELLS = [WORKER, SIMPLE_CONSUMER].flatMap((kind) => ORDERS.map((order) => ({ kind, order })));
const settings = { mappedFileSizeCommitLog: '1048576' };

async function strike(s: Scenario, master: Machine, fault: (typeof ACTION_FAULTS)[number]): Promise<void> {
  if (fault === 'a restart') await s.restart(master);
  else master.end('power cut');
  await s.send();
  if (fault === 'a failover') master.start();
  // The clients must learn the new route.
  await s.time.sleep(35_000);
}

for (const fault of ACTION_FAULTS) {
  for (const [delay, retryDelayMs] of Object.entries(ACTION_DELAYS_MS)) {
    const title = `jobs that wait for ${delay} are retried, dropped and dead-lettered, with ${fault} in the middle`;
    scenario(title, { mode: fault === 'a restart' ? 'single' : 'controller', settings }, async (s) => {
      const { admin, machine, requests } = s.operator;
      let master = await s.master();
      const stage = await clusterStage({
        admin,
        requests,
        retryDelayMs,
        brokers: [{ brokerName: BROKER_NAME, address: addressOf(master) }],
        clientOptions: () => s.clientOptions(),
        clock: machine.process.clock,
        nameServers: s.cluster.nameServerAddresses,
      });
      await checkActions(stage, CELLS, {
        async strike() {
          await strike(s, master, fault);
          master = await s.master();
        },
        skip: async (ms) => s.time.skip(ms),
      });
    });
  }
}
