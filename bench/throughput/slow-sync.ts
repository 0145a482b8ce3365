// The row `slow-sync`: one producer awaits each send, on a disk whose sync takes 10 ms, as on a cloud volume or a Mac.
// Only Gantry's syncs are slowed, since by default no answer of Java's broker waits for one.

import { join } from 'node:path';
import { GANTRY_ENTRY, GantrySystem } from '../../test/interop/gantry-system.ts';
import { type SharedBroker, startShared } from '../method/shared-brokers.ts';
import type { WorkloadResult } from '../report/report.ts';
import type { RowDependencies } from '../rows.ts';
import { compileSlowSync } from '../syncs/site.ts';
import { type Workload, workloads } from './workloads.ts';

const SYNC_MICROS = 10_000;

export async function measureSlowSync(
  deps: RowDependencies,
  measure: (workload: Workload, brokers: readonly SharedBroker[]) => Promise<WorkloadResult>,
): Promise<WorkloadResult> {
  const { base, brokers, ports } = deps;
  const library = await compileSlowSync(base);
  const launcher = [
    'env',
    `LD_PRELOAD=${library}`,
    `SYNC_MICROS=${SYNC_MICROS}`,
    'SYNC_LIST=/dev/null',
    process.execPath,
  ];
  const system = new GantrySystem(ports, join(base, 'slow-sync'), GANTRY_ENTRY, launcher);
  const slow = await startShared(system, 'default', join(base, 'store-slow-sync'));
  try {
    const { limit: _, ...one } = workloads.find(({ name }) => name === '1x1')!;
    const workload = { ...one, name: 'slow-sync', title: `${one.title}, if a sync takes ${SYNC_MICROS / 1000} ms` };
    return await measure(workload, [...brokers.filter(({ kind }) => kind === 'java'), slow]);
  } finally {
    await slow.remove();
  }
}
