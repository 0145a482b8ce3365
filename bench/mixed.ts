// Runs producers and consumers at once, at rising rates, to find the highest rate at which 99 % of the messages reach
// a consumer within 20 ms of their planned time. The generator runs in this process, so that it stays compiled.

import type { Load } from '../src/cli/bench/index.ts';
import { loadOn } from './drive.ts';
import type { WorkloadResult } from './report.ts';
import { createAll } from './requests.ts';
import type { SharedBroker } from './shared-brokers.ts';
import type { Effort, Figures } from './workloads.ts';

export const MAX_P99_MS = 20;
const TOPICS = { topic: 'BenchMixed', topics: 100, queues: 4, tags: true };
const SEND = { ...TOPICS, conns: 16, window: 128, size: 1024, batch: 1, keys: true, mixQueues: true };
const READ = { ...TOPICS, conns: 4, group: 'GID_bench_mixed', batch: 32, mode: 'follow' } as const;
const WARM_RATE = 5000;
const FIRST_RATE = 2500;
/** Rates up to this one are tried even after a failure, so that the plot has a line. */
const MIN_LAST_RATE = 10_000;
/** If no rate is met, lower ones are tried down to this one. */
const MIN_RATE = 625;
const BISECTIONS = 2;
const MIN_SHARE_OF_RATE = 0.95;

export async function measureMixed(
  result: WorkloadResult,
  brokers: readonly SharedBroker[],
  effort: Effort,
  say: (line: string) => void,
): Promise<WorkloadResult> {
  const steps = { java: [] as Figures[], gantry: [] as Figures[] };
  for (const broker of brokers) {
    const step = async (rate: number): Promise<Figures> => {
      const figures = await measureStep(broker, { ...effort, send: { ...SEND, rate }, read: READ });
      say(`${result.name} ${broker.kind} at ${rate}/s: p99 ${figures['p99 ms']!.toFixed(1)} ms`);
      return { rate, ...figures };
    };
    await broker.run(async () => {
      await createAll(broker.addr, TOPICS);
      const seconds = broker.warmSeconds(effort.jvmWarmSeconds, 0.5);
      await loadOn(broker, { send: { ...SEND, window: 4 }, read: READ, warmup: 0, seconds });
      // At a fixed rate the pulls wait for their messages, which is other code than under full load.
      await loadOn(broker, { send: { ...SEND, rate: WARM_RATE }, read: READ, warmup: 0, seconds: effort.seconds });
    });
    steps[broker.kind] = await broker.run(() => climb(step));
    const best = steps[broker.kind].findLast(isMet);
    result[broker.kind].push({ ...best, rate: best?.['rate'] ?? 0 });
  }
  return { ...result, steps };
}

/**
 * Doubles the rate until it is missed, then narrows the gap. A rate that is missed is tried once more and the better
 * run counts, because a single stall of the machine spoils a short run. Returns the steps in the order of their rates.
 */
export async function climb(step: (rate: number) => Promise<Figures>): Promise<Figures[]> {
  const steps: Figures[] = [];
  const meets = async (rate: number): Promise<boolean> => {
    const first = await step(rate);
    const second = isMet(first) ? first : await step(rate);
    steps.push(isMet(second) || second['p99 ms']! < first['p99 ms']! ? second : first);
    return isMet(second);
  };
  let met = 0;
  for (let rate = FIRST_RATE; rate <= Math.max(2 * met, MIN_LAST_RATE); rate *= 2) if (await meets(rate)) met = rate;
  for (let rate = FIRST_RATE / 2; met === 0 && rate >= MIN_RATE; rate /= 2) if (await meets(rate)) met = rate;
  for (let i = 1; i <= BISECTIONS && met > 0; i++) {
    const rate = 100 * Math.round((met * 2 ** (1 / 2 ** i)) / 100);
    if (await meets(rate)) met = rate;
  }
  return steps.sort((a, b) => a['rate']! - b['rate']!);
}

function isMet(step: Figures): boolean {
  const keptUp = step['consumed/s']! >= MIN_SHARE_OF_RATE * step['rate']!;
  return keptUp && step['p99 ms']! < MAX_P99_MS && step['errors'] === 0;
}

async function measureStep(broker: SharedBroker, load: Omit<Load, 'peers' | 'pid'>): Promise<Figures> {
  const { sends, reads } = await loadOn(broker, load);
  const sent = sends.figures();
  const read = reads.figures();
  return {
    'consumed/s': read.perSecond,
    'p50 ms': read.p50Ms,
    'p99 ms': read.p99Ms,
    'broker CPU µs/msg': sent.serverCpuMicros / sent.messages,
    'generator CPU µs/msg': sent.clientCpuMicros / sent.messages,
    errors: [...Object.values(sent.errors), ...Object.values(read.errors)].reduce((sum, count) => sum + count, 0),
  };
}
