// Sends far below the broker's capacity, and measures each send's latency from its planned time. This shows how the
// broker's other work affects a producer.

import type { Load, LoadResult, LoadStatistics, SendShape } from '../../src/cli/bench/index.ts';
import { loadOn } from './drive.ts';

export const CONNECTIONS = 8;
export const PACED_QUEUES = 8;
export const WARMUP_MS = 2000;
const RATE = 5000;

/** The windows hold the messages of a second. */
export const PACED: Omit<SendShape, 'topic'> = {
  ...{ topics: 1, queues: PACED_QUEUES, conns: CONNECTIONS, window: RATE / CONNECTIONS, rate: RATE },
  ...{ size: 1024, batch: 1, keys: true, tags: false, mixQueues: true },
};

/** Sends for as long as `goesOn` says after so many milliseconds, and waits for the answers. */
export async function pace(
  addr: string,
  topic: string,
  goesOn: (elapsedMs: number) => boolean,
): Promise<LoadStatistics & { p999Ms: number }> {
  const start = performance.now();
  const load = { send: { ...PACED, topic }, warmup: WARMUP_MS / 1000, seconds: Number.POSITIVE_INFINITY };
  const { sends } = await loadOn({ addr, pid: 0 }, load, { isStopped: () => !goesOn(performance.now() - start) });
  return { ...sends.statistics(), p999Ms: sends.latency.quantile(0.999) };
}

/** Sends to a topic while a group waits at its end. The latency of the reads is that from the send to the consumer. */
export function follow(
  target: { addr: string; pid: number },
  send: SendShape,
  { warmup, seconds }: Pick<Load, 'warmup' | 'seconds'>,
  isStopped: () => boolean = () => false,
): Promise<LoadResult> {
  const read = { ...send, conns: 2, group: `GID_${send.topic}`, batch: 32, mode: 'follow' } as const;
  return loadOn(target, { send, read, warmup, seconds }, { isStopped });
}
