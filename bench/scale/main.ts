// `npm run bench -- scale` takes each dimension at two sizes through creation, use, restart, the copy to a new replica,
// use with that replica, failover, the return of the old master, a handover to it, and deletion. It judges by CPU time,
// bytes and memory. Other work on the machine raises the CPU time of a turn too, so it can make a run fail.
// So can a hypervisor that pauses the machine, which the column "without steal" shows.

import { Ports } from '../../src/common/free-ports.test.support.ts';
import { errorText } from '../../src/common/index.ts';
import { DIMENSIONS } from './dimensions.ts';
import { type Phase, runDimension } from './run.ts';
import type { Cost } from './servers.ts';
import { faultsOf } from './verdict.ts';

export const DIMENSION_NAMES: readonly string[] = DIMENSIONS.map(({ name }) => name);

export interface ScaleOptions {
  /** The dimensions to run. Without any, all run. */
  readonly names: readonly string[];
  readonly base: string;
  /** Each dimension runs at its size divided by each of these. */
  readonly divisors: readonly number[];
}

const WIDTHS = [19, 8, 10, 8, 11, 10, 16, 14];

/** Prints a line for each phase, and returns whether all is well. */
export async function measureScale({ base, divisors, names }: ScaleOptions): Promise<boolean> {
  const ports = new Ports();
  const faults: string[] = [];
  print('dimension', 'size', 'phase', 'CPU s', 'written MB', 'memory MB', 'longest turn ms', 'without steal');
  for (const dimension of names.length === 0
    ? DIMENSIONS
    : names.map((name) => DIMENSIONS[DIMENSION_NAMES.indexOf(name)]!)) {
    const smaller = new Map<Phase, Cost>();
    for (const count of divisors.map((divisor) => dimension.count / divisor)) {
      const report = (phase: Phase, cost: Cost): void => {
        const { cpuMs, peakBytes, turn, writtenBytes } = cost;
        const figures = [(cpuMs / 1000).toFixed(1), (writtenBytes / 1e6).toFixed(1), Math.round(peakBytes / 1e6)];
        print(dimension.name, count, phase, ...figures, turn.ms, turn.ownMs);
        const found = faultsOf(smaller.get(phase), cost);
        const grownBytes = phase === 'use' ? peakBytes - smaller.get('create')!.peakBytes : 0;
        if (grownBytes > (dimension.maxGrowthBytes ?? grownBytes)) {
          found.push(`it took ${Math.round(grownBytes / 1e6)} MB more`);
        }
        if (found.length > 0 && turn.where !== undefined) process.stdout.write(`    ${turn.where}\n`);
        faults.push(...found.map((fault) => `${count} ${dimension.name}, ${phase}: ${fault}`));
        smaller.set(phase, cost);
      };
      await runDimension(dimension, count, { base, ports }, report).catch((error: unknown) => {
        faults.push(`${count} ${dimension.name}: ${errorText(error)}`);
      });
    }
  }
  for (const fault of faults) process.stdout.write(`FAILED: ${fault}\n`);
  return faults.length === 0;
}

function print(...cells: Array<string | number>): void {
  const padded = cells.map((cell, i) => (i === 0 ? `${cell}`.padEnd(WIDTHS[i]!) : `${cell}`.padStart(WIDTHS[i]!)));
  process.stdout.write(`${padded.join(' ')}\n`);
}
