// One turn of a broker: all clients connect, the load runs at some rates, and then every message must be consumed.

import { cpuMicros } from '../../src/cli/bench/index.ts';
import { COMPILER_SHARE, compilerMicros } from '../method/compiler-time.ts';
import { type Figures, REFUSED } from '../throughput/workloads.ts';
import { LateGroup, liveGroups } from './consumers.ts';
import { Producers } from './producers.ts';
import type { Scene } from './scene.ts';
import { BUSIEST_SHARE } from './traffic.ts';

export const BEHIND_SECONDS = 60;
/** The late group's handlers manage this multiple of their topic's rate. */
const CATCH_UP_FACTOR = 4;
const HEARTBEAT_MS = 30_000;

/** Runs the load at a rate, or as fast as it goes. */
export type Step = (seconds: number, rate?: number) => Promise<Figures>;

export async function takeTurn<T>(scene: Scene, work: (step: Step) => Promise<T>): Promise<T> {
  const producers = new Producers(scene);
  const late = new LateGroup(scene);
  const groups = [...liveGroups(scene), late];
  const beat = (): void => {
    for (const group of groups) group.heartbeat();
  };
  const heartbeats = setInterval(beat, HEARTBEAT_MS);
  try {
    beat();
    await scene.until(() => groups.every((group) => group.isMember));
    const result = await work((seconds, rate) => runStep({ scene, producers, late }, seconds, rate));
    await scene.until(() => scene.ledger.unfinished === 0 && scene.settling === 0);
    return result;
  } finally {
    clearInterval(heartbeats);
    scene.disconnect();
  }
}

async function runStep(
  { scene, producers, late }: { scene: Scene; producers: Producers; late: LateGroup },
  seconds: number,
  rate: number | undefined,
): Promise<Figures> {
  const { ledger, pid } = scene;
  const behind = late.rewind(BEHIND_SECONDS * BUSIEST_SHARE * (rate ?? producers.sent / seconds));
  const compilerBefore = compilerMicros(pid);
  const brokerBefore = cpuMicros(pid);
  const generatorBefore = cpuMicros(process.pid);
  const began = performance.now();
  ledger.resetLatency();
  producers.begin(rate);
  const ticks = setInterval(() => {
    producers.tick(performance.now());
    late.tick(CATCH_UP_FACTOR * BUSIEST_SHARE * producers.sent);
  }, 1);
  await scene.until(() => performance.now() >= began + 1000 * seconds).finally(() => clearInterval(ticks));
  const { sent } = producers;
  const perSecond = (1000 * sent) / (performance.now() - began);
  await scene.until(() => ledger.underWay === 0);
  const generator = cpuMicros(process.pid) - generatorBefore;
  // A JVM that has run for days compiles next to nothing, so this time is left out of the broker's.
  const compiler = Math.max(0, compilerMicros(pid) - compilerBefore);
  return {
    'sends/s': perSecond,
    'broker CPU µs/msg': (cpuMicros(pid) - brokerBefore - compiler) / sent,
    'generator CPU µs/msg': generator / sent,
    [COMPILER_SHARE]: compiler / (10_000 * seconds),
    'p50 ms': ledger.latency.quantile(0.5),
    'p99 ms': ledger.latency.quantile(0.99),
    'seconds behind': behind / (BUSIEST_SHARE * perSecond),
    'catch-up factor': late.read / (BUSIEST_SHARE * sent),
    [REFUSED]: producers.refused,
  };
}
