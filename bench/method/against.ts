// `npm run bench -- --against COMMIT` compares the broker's CPU time for a message with that of an earlier commit.
// Both brokers are loaded at the same time. On a shared machine, the speed of a core can halve from one second to the
// next, so only that gives both the same conditions. The times are higher than those of a broker that runs alone.

import { join } from 'node:path';
import { Ports } from '../../src/common/free-ports.test.support.ts';
import { errorText } from '../../src/common/index.ts';
import { GantrySystem } from '../../test/interop/gantry-system.ts';
import { build, RELEASES } from '../../test/promises/releases.ts';
import { DAY_COST, DAY_SETUPS, DAY_TAIL, dayRounds } from '../day/rounds.ts';
import { spread } from '../report/report.ts';
import { type Effort, type Figures, type Workload, workloads } from '../throughput/workloads.ts';
import { type SharedBroker, startShared } from './shared-brokers.ts';

export const AGAINST_ROWS: readonly string[] =
  '64x1 1000x1 1x1 4k 64k pull-4k job-4k job-64k send send-keys batch pull pop transactions sync-8x64 replica-sync'.split(
    ' ',
  );
const MAX_RATIO = 1.05;
const WARM_ROUNDS = 4;

/** Prints a line for each row. Returns false if a row has failed, or has become more expensive. */
export async function compareWith(
  word: string,
  names: readonly string[],
  base: string,
  effort: Effort,
  say: (line: string) => void,
): Promise<boolean> {
  const [commit, later] = (word === 'release' ? RELEASES.at(-1)!.commit : word).split('..') as [string, string?];
  const binOf = async (revision: string): Promise<string> => {
    say(`building ${revision}`);
    return (await build(revision)).bin;
  };
  const ports = new Ports();
  const systems = [
    new GantrySystem(ports, join(base, 'old'), await binOf(commit)),
    new GantrySystem(ports, base, later === undefined ? undefined : await binOf(later)),
  ];
  let failed = 0;
  for (const name of names) {
    const workload = workloads.find((one) => one.name === name);
    const brokers: SharedBroker[] = [];
    let line: string;
    try {
      for (const [i, system] of systems.entries()) {
        brokers.push(await startShared(system, workload?.setup ?? DAY_SETUPS[name]!, join(base, `store-${i}`)));
      }
      const rounds = await (workload === undefined ? dayRounds(brokers, effort) : measure(workload, brokers, effort));
      line = (workload === undefined ? [DAY_COST, DAY_TAIL] : costsOf(rounds[0]![0]!))
        .map((cost) => verdictOn(cost, rounds, commit, later))
        .join('\n  ');
    } catch (error) {
      line = `FAILED: ${errorText(error)}`;
    }
    for (const broker of brokers) await broker.remove();
    if (line.includes('FAILED')) failed++;
    process.stdout.write(`${name}: ${line}\n`);
  }
  process.stdout.write(`${names.length - failed} passed, ${failed} failed\n`);
  return failed === 0;
}

function verdictOn(cost: string, rounds: readonly Figures[][], commit: string, later?: string): string {
  const [before, after] = [0, 1].map((broker) => rounds.map((round) => round[broker]![cost]!)) as [number[], number[]];
  const { median, mostRounds } = costRatio(before, after);
  const [old, now] = [before, after].map((costs) => spread(costs)!.median.toPrecision(3));
  const line = `${cost}: ${old} in ${commit}, ${now} ${later ? `in ${later}` : 'now'}; by round ${median.toFixed(2)} times as much`;
  // The p99 of two runs of one build differs by a third, so it is only reported.
  return mostRounds > MAX_RATIO && cost !== DAY_TAIL ? `${line}: FAILED, the limit is ${MAX_RATIO}` : line;
}

/** Returns the figures of each broker in each round. */
async function measure(workload: Workload, brokers: readonly SharedBroker[], effort: Effort): Promise<Figures[][]> {
  const onAll = <T>(work: (broker: SharedBroker) => Promise<T>): Promise<T[]> =>
    Promise.all(brokers.map((broker) => broker.run(() => work(broker))));
  await onAll(async (broker) => workload.prepare?.(broker, effort));
  await onAll((broker) => workload.run(broker, { ...effort, seconds: WARM_ROUNDS * effort.seconds }));
  const rounds: Figures[][] = [];
  while (rounds.length < effort.rounds) rounds.push(await onAll((broker) => workload.run(broker, effort)));
  return rounds;
}

/** Compares two lists of costs round by round. Three rounds of four have a ratio of at least `mostRounds`. */
export function costRatio(before: readonly number[], after: readonly number[]): { median: number; mostRounds: number } {
  const ratios = after.map((cost, round) => cost / before[round]!).sort((a, b) => a - b);
  return { median: spread(ratios)!.median, mostRounds: ratios[Math.floor(ratios.length / 4)]! };
}

/** Returns the names of the CPU times. A row with several parts has one for each, so that a gain can't hide a loss. */
function costsOf(figures: Figures): string[] {
  const names = Object.keys(figures).filter((figure) => figure.startsWith('broker CPU µs'));
  if (names.length === 0) throw new Error('this row does not measure the CPU time');
  return names;
}
