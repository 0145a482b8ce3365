// Runs a program of test/interop/peers/paced against a server, and measures it in rounds. The load never pauses between
// rounds, because a broker does a part of the work for a pop only when its invisible time has passed.

import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { cpuMicros } from '../../src/cli/bench/index.ts';
import { Child } from '../../test/interop/child.ts';
import { type PacedLoad, preparePacedLoad } from '../../test/interop/toolchain.ts';
import { until } from '../../test/interop/wait.ts';
import { COMPILER_SHARE, compilerMicros, MAX_COMPILER_SHARE } from '../method/compiler-time.ts';
import type { RowDependencies } from '../rows.ts';
import type { Figures } from '../throughput/workloads.ts';

export const LOAD = { topic: 'BenchStock', group: 'GID_bench_stock', rate: 1000, size: 1024 } as const;
export const QUEUES = 16;

/** Longer than the invisible time of a gRPC push consumer, which is a minute. */
const MIN_WARM_SECONDS = 70;
const MAX_WARM_SECONDS = 400;
/** A round counts only if the consumer's rate differs from the planned rate by at most this share. */
const RATE_TOLERANCE = 0.02;
const CLIENT_COMPILER_SHARE = `client's ${COMPILER_SHARE}`;

export interface LoadTarget {
  readonly name: string;
  readonly pid: number;
  readonly program: PacedLoad;
  /** The program's system properties, besides those of LOAD. */
  readonly properties: { readonly address: string; readonly 'linger.ms'?: number };
}

/** Returns the figures of each round. @throws if a round misses the rate, or an acknowledged message is not delivered. */
export async function measureLoad(target: LoadTarget, deps: RowDependencies): Promise<Figures[]> {
  const { base, effort, isQuick, say } = deps;
  const { name, pid, program } = target;
  const { java, classPath } = preparePacedLoad(say, program);
  const properties = Object.entries({ ...LOAD, ...target.properties, 'user.home': base });
  const words = [...properties.map(([key, value]) => `-D${key}=${value}`), '-cp', classPath, program];
  const client = Child.client(program, java, words, { logFile: join(base, `${program}.log`) });
  try {
    await until(`${name} delivers a message`, async () => (await askForReport(client))['received']! > 0);
    const round = () => measureRound(client, pid, effort.seconds);
    if (!isQuick) await warmUp(name, round, deps);
    const rounds: Figures[] = [];
    while (rounds.length < effort.rounds) {
      const figures = await round();
      rounds.push(figures);
      say(`${name} round ${rounds.length}: ${JSON.stringify(figures)}`);
      if (!isQuick && !keepsUp(figures)) throw new Error(`${name} did not keep up with the load\n${client.tail()}`);
    }
    await client.close();
    return rounds;
  } finally {
    await client.kill();
  }
}

/** The client's compiler counts too, because it competes with the server for the cores. */
async function warmUp(who: string, round: () => Promise<Figures>, deps: RowDependencies): Promise<void> {
  const rates: number[] = [];
  deps.warmUps.push({ who, rates });
  for (let seconds = deps.effort.seconds; seconds <= MAX_WARM_SECONDS; seconds += deps.effort.seconds) {
    const figures = await round();
    const share = Math.max(figures[COMPILER_SHARE]!, figures[CLIENT_COMPILER_SHARE]!);
    rates.push(Math.round(figures['consumed/s']!));
    deps.say(`${who} warms up: ${rates.at(-1)}/s, and the busiest compiler takes ${Math.round(share)} % of a core`);
    if (seconds >= MIN_WARM_SECONDS && share < MAX_COMPILER_SHARE && keepsUp(figures)) return;
  }
  throw new Error(`${who} is not warm after ${MAX_WARM_SECONDS} s`);
}

function keepsUp(figures: Figures): boolean {
  return figures['failed sends'] === 0 && Math.abs(figures['consumed/s']! / LOAD.rate - 1) <= RATE_TOLERANCE;
}

async function measureRound(client: Child, pid: number, seconds: number): Promise<Figures> {
  const readMicros = () => ({
    wall: performance.now() * 1000,
    server: cpuMicros(pid),
    compiler: compilerMicros(pid),
    clientCompiler: compilerMicros(client.pid),
  });
  const before = readMicros();
  // The first report only resets the client's counts.
  await Promise.all([askForReport(client), delay(1000 * seconds)]);
  const after = readMicros();
  const { received, failed, p50, p99 } = await askForReport(client);
  // The compiler's total falls when one of its threads ends.
  const spent = (clock: keyof typeof before): number => Math.max(0, after[clock] - before[clock]);
  return {
    'broker CPU µs/msg': (spent('server') - spent('compiler')) / received!,
    'p50 ms': p50 ?? Number.NaN,
    'p99 ms': p99 ?? Number.NaN,
    'consumed/s': (1e6 * received!) / spent('wall'),
    'failed sends': failed!,
    [COMPILER_SHARE]: (100 * spent('compiler')) / spent('wall'),
    [CLIENT_COMPILER_SHARE]: (100 * spent('clientCompiler')) / spent('wall'),
  };
}

function askForReport(client: Child): Promise<Figures> {
  const next = client.rows.length;
  client.write('report');
  return client.until('reports', (rows) => rows[next] as Figures | undefined);
}
