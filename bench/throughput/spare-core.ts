// Measures what the copy lane gains and costs, beside a broker that does all its copying on the event loop.

import { join } from 'node:path';
import { inTurns } from '../method/rounds.ts';
import { type SharedBroker, startShared } from '../method/shared-brokers.ts';
import type { WorkloadResult } from '../report/report.ts';
import type { RowDependencies } from '../rows.ts';
import { workloads } from './workloads.ts';

const WORKLOADS = ['job-4k', '64k'];

export async function measureSpareCore({ base, effort, gantry, say }: RowDependencies): Promise<WorkloadResult[]> {
  const results: WorkloadResult[] = [];
  for (const workload of workloads.filter(({ name }) => WORKLOADS.includes(name))) {
    const name = `spare-core-${workload.name}`;
    const brokers: SharedBroker[] = [];
    try {
      for (const gantrySpareCoreEnable of [false, true]) {
        const storeDir = join(base, `${name}-${gantrySpareCoreEnable}`);
        const broker = await startShared(gantry, workload.setup, storeDir, { gantrySpareCoreEnable });
        brokers.push(broker);
        await broker.run(async () => {
          await workload.prepare?.(broker, effort);
          await workload.run(broker, effort);
        });
      }
      const [without, withIt] = await inTurns(brokers, effort.rounds, (broker) => workload.run(broker, effort));
      results.push({ name, title: workload.title, java: [], gantry: withIt!, others: { without: without! } });
      say(`${name}: done`);
    } finally {
      for (const broker of brokers) await broker.remove();
    }
  }
  return results;
}
