// Measures a broker's ordinary day: its CPU time at a fixed rate, and the highest rate with a p99 below 50 ms.

import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Child } from '../../test/interop/child.ts';
import { createTopic } from '../load/requests.ts';
import { COMPILER_SHARE, MAX_COMPILER_SHARE } from '../method/compiler-time.ts';
import { inTurns, warmUp } from '../method/rounds.ts';
import type { WorkloadResult } from '../report/report.ts';
import type { RowDependencies } from '../rows.ts';
import type { Figures } from '../throughput/workloads.ts';
import { Scene } from './scene.ts';
import { QUEUES, TOPICS } from './traffic.ts';
import { BEHIND_SECONDS, takeTurn } from './turn.ts';

export const MAX_P99_MS = 50;
export const FIXED_RATE = 1000;
/** Rates are tried on a scale with this factor, on which FIXED_RATE has the rank 0. */
const RATE_FACTOR = 1.15;
const LOWEST_RANK = -10;
const MIN_SHARE_OF_RATE = 0.98;
/** After this long, delayed messages, retries and the records of pops fall due at their full rate. */
export const LEAD_SECONDS = 6;
const MAX_WARM_STEPS = 20;

const rateAt = (rank: number): number => Number((FIXED_RATE * RATE_FACTOR ** rank).toPrecision(3));

export async function measureDay(name: string, deps: RowDependencies): Promise<WorkloadResult> {
  const { brokers, effort, isQuick, say } = deps;
  const title = `an ordinary day at ${FIXED_RATE}/s, and the highest rate with a p99 below ${MAX_P99_MS} ms`;
  const scenes = new Map(brokers.map((broker) => [broker, new Scene(broker)]));
  const steps = { java: [] as Figures[], gantry: [] as Figures[] };
  const lastRate = { java: 0, gantry: 0 };
  for (const [broker, scene] of scenes) {
    // The warm-up also stores the minute that the late group reads.
    const seconds = Math.max(broker.warmSeconds(effort.jvmWarmSeconds, 1), isQuick ? 0 : BEHIND_SECONDS);
    await broker.run(async () => {
      for (const topic of TOPICS) await createTopic(broker.addr, topic, QUEUES);
      await takeTurn(scene, async (step) => {
        lastRate[broker.kind] = (await warmUp(`${name} ${broker.kind}`, seconds, step, deps)) / 2;
        // At a low rate the consumers wait for their messages, which is other code than under full load.
        for (let steps = isQuick ? 1 : MAX_WARM_STEPS; steps > 0; steps--) {
          const share = (await step(effort.seconds, FIXED_RATE))[COMPILER_SHARE]!;
          if (share < MAX_COMPILER_SHARE) break;
          say(`${name} ${broker.kind}: the compiler takes ${Math.round(share)} % of a core`);
        }
      });
    });
  }
  const rounds = await inTurns(brokers, effort.rounds, async (broker) => {
    const { kind } = broker;
    const scene = scenes.get(broker)!;
    const duplicatesBefore = scene.ledger.duplicates;
    const figures = await takeTurn(scene, async (step) => {
      const measure = async (rate: number): Promise<Figures> => {
        const measured: Figures = { rate, ...(await step(effort.seconds, rate)) };
        say(`${name} ${kind} at ${rate}/s: p99 ${measured['p99 ms']!.toFixed(1)} ms`);
        steps[kind].push(measured);
        return measured;
      };
      await step(LEAD_SECONDS, FIXED_RATE);
      const fixed = await measure(FIXED_RATE);
      await step(LEAD_SECONDS, Math.max(lastRate[kind], rateAt(LOWEST_RANK)));
      lastRate[kind] = await highestRate(lastRate[kind], measure);
      return { 'highest rate/s': lastRate[kind], ...fixed };
    });
    return { ...figures, duplicates: scene.ledger.duplicates - duplicatesBefore };
  });
  // The plain server neither syncs nor replicates.
  const others = name === 'day' ? { 'plain server': await measurePlainServer(deps) } : {};
  return { name, title, steps, others, gantry: rounds.pop()!, java: rounds.pop() ?? [] };
}

/** It shows the least CPU time for a message, so it runs only at the fixed rate. */
async function measurePlainServer({ base, effort, isQuick }: RowDependencies): Promise<Figures[]> {
  const words = [fileURLToPath(new URL('plain-server.js', import.meta.url)), join(base, 'plain-day')];
  const server = Child.client('plain server', process.execPath, words, { logFile: join(base, 'plain-day.log') });
  try {
    const addr = await server.until('listens', (rows) => rows[0]?.['address'] as string | undefined);
    return await takeTurn(new Scene({ addr, pid: server.pid, brokerName: 'plain' }), async (step) => {
      await step(isQuick ? LEAD_SECONDS : BEHIND_SECONDS, FIXED_RATE);
      const rounds: Figures[] = [];
      while (rounds.length < effort.rounds) rounds.push(await step(effort.seconds, FIXED_RATE));
      return rounds;
    });
  } finally {
    await server.kill();
  }
}

/** Goes up from about `guess` until a rate is missed, or down until one is met. Returns 0 if none is. */
export async function highestRate(guess: number, measure: (rate: number) => Promise<Figures>): Promise<number> {
  const meets = async (rank: number): Promise<boolean> => {
    const figures = await measure(rateAt(rank));
    const keepsUp = figures['sends/s']! >= MIN_SHARE_OF_RATE * rateAt(rank) && figures['catch-up factor']! > 1;
    return keepsUp && figures['p99 ms']! < MAX_P99_MS;
  };
  let rank = Math.max(LOWEST_RANK, Math.round(Math.log(guess / FIXED_RATE) / Math.log(RATE_FACTOR)));
  if (await meets(rank)) {
    while (await meets(rank + 1)) rank++;
    return rateAt(rank);
  }
  while (--rank >= LOWEST_RANK) {
    if (await meets(rank)) return rateAt(rank);
  }
  return 0;
}
