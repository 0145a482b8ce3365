// Turns the counts of a load into what `gantry bench` prints.

import { bytesText, countOf, countText, durationText, type Histogram, rateText } from '../../common/index.ts';
import { ResponseCode } from '../../remoting/index.ts';
import { facts, table } from '../../server/terminal/index.ts';
import type { LoadResult } from './load.ts';
import type { LoadRun } from './load-run.ts';
import type { BenchOptions } from './options.ts';

interface Bucket {
  /** The bucket counts the latencies from the previous bucket's bound up to this bound. */
  belowMs: number;
  count: number;
}

interface Flow {
  messages: number;
  perSecond: number;
  /** An MB is 10⁶ bytes of bodies. */
  mbPerSecond: number;
  latencyMs: { p50: number; p90: number; p99: number; p999: number; max: number };
  histogram: Bucket[];
}

/** `--json` prints this. */
export interface BenchReport {
  brokers: readonly string[];
  load: Omit<BenchOptions, 'namesrvAddr' | 'broker' | 'cluster' | 'json'>;
  /** This is shorter than the duration if the run was ended early. */
  seconds: number;
  sent: Flow;
  /** Its latency is measured from the send to the consumer. */
  consumed: Flow | undefined;
  errors: Array<{ request: 'send' | 'pull'; code: number; name: string; count: number; remark: string }>;
  /**
   * The CPU time is given for one sent message. The broker's CPU time is known only on Linux, and only if the command
   * started the broker.
   */
  cpuMicros: { generator: number | undefined; broker: number | undefined };
  /** These say why the statistics may not mean what they seem to. */
  warnings: string[];
}

/**
 * The generator has one thread. If that thread is busy for more than this share of the time, the broker may have had to
 * wait for it.
 */
const MAX_GENERATOR_SHARE = 0.9;
const MIN_SHARE_OF_RATE = 0.95;
const BAR_WIDTH = 30;
const CODE_NAMES = new Map(Object.entries(ResponseCode).map(([name, code]) => [code as number, name]));

export function reportOf(options: BenchOptions, brokers: readonly string[], { sends, reads }: LoadResult): BenchReport {
  const { size, connections, window, rate, consumers, topics, queues, keys, tags, duration, warmup } = options;
  const { seconds, messages, perSecond, clientCpuMicros, serverCpuMicros } = sends.statistics();
  const each = (micros: number): number | undefined => (messages > 0 && micros > 0 ? micros / messages : undefined);
  const warnings: string[] = [];
  if (messages > 0 && clientCpuMicros > MAX_GENERATOR_SHARE * seconds * 1e6) {
    warnings.push('The generator used a whole core, so the broker may be faster than this. Run several at once.');
  }
  if (rate !== undefined && (perSecond + 1 / seconds) / rate < MIN_SHARE_OF_RATE) {
    const advice = errorsOf('send', sends).length > 0 ? 'Failed sends do not count.' : 'A larger --window may help.';
    warnings.push(`The rate of ${rateText(rate)} was not reached. ${advice}`);
  }
  return {
    brokers,
    load: { size, connections, window, rate, consumers, topics, queues, keys, tags, duration, warmup },
    seconds,
    sent: flowOf(sends, size),
    consumed: consumers > 0 ? flowOf(reads, size) : undefined,
    errors: [...errorsOf('send', sends), ...errorsOf('pull', reads)],
    cpuMicros: { generator: each(clientCpuMicros), broker: each(serverCpuMicros) },
    warnings,
  };
}

function flowOf(run: LoadRun, size: number): Flow {
  const { messages, perSecond, p50Ms, p99Ms, maxMs } = run.statistics();
  const { latency } = run;
  return {
    messages,
    perSecond,
    mbPerSecond: (perSecond * size) / 1e6,
    latencyMs: { p50: p50Ms, p90: latency.quantile(0.9), p99: p99Ms, p999: latency.quantile(0.999), max: maxMs },
    histogram: bucketsOf(latency),
  };
}

/** The bounds are 0.01, 0.02, 0.05, 0.1 ms and so on. Empty buckets at both ends are left out. */
function bucketsOf(latency: Histogram): Bucket[] {
  const buckets: Bucket[] = [];
  for (let step = 0, before = 0; before < latency.count; step++) {
    const belowMs = ([1, 2, 5][step % 3]! * 10 ** Math.floor(step / 3)) / 100;
    const below = belowMs > latency.maxMs ? latency.count : latency.below(belowMs);
    if (below > 0) buckets.push({ belowMs, count: below - before });
    before = below;
  }
  return buckets;
}

function errorsOf(request: 'send' | 'pull', run: LoadRun): BenchReport['errors'] {
  return Object.entries(run.statistics().errors).map(([code, count]) => ({
    request,
    code: Number(code),
    name: CODE_NAMES.get(Number(code)) ?? 'unknown',
    count,
    remark: run.remarks[code] ?? '',
  }));
}

export function reportText({
  brokers,
  load,
  seconds,
  sent,
  consumed,
  errors,
  cpuMicros,
  warnings,
}: BenchReport): string {
  const flowText = ({ messages, perSecond, mbPerSecond }: Flow): string =>
    `${rateText(perSecond)}, ${mbPerSecond.toFixed(1)} MB/s (${countText(messages)} in ${durationText(1000 * seconds)})`;
  const micros = (value: number | undefined): string | undefined =>
    value === undefined ? undefined : `${value.toFixed(1)} µs a message`;
  const shape = `${countOf(load.connections, 'connection')} with ${countText(load.window)} in flight each`;
  const summary = facts([
    [brokers.length === 1 ? 'broker' : 'brokers', brokers.join(' ')],
    ['load', `${shape}, bodies of ${bytesText(load.size)}, ${countOf(load.topics, 'topic')}`],
    ['sent', flowText(sent)],
    ['consumed', consumed && flowText(consumed)],
    ["broker's CPU", micros(cpuMicros.broker)],
    ["generator's CPU", micros(cpuMicros.generator)],
    ['errors', errors.length === 0 ? 'none' : undefined],
    ...errors.map(
      ({ request, code, name, count, remark }) =>
        ['errors', `${countOf(count, request)}: ${code} ${name} ${remark}`] as const,
    ),
  ]);
  const from = load.rate === undefined ? '' : ', from the planned time';
  return [summary, latencyText(`Send${from}`, sent), latencyText(`End to end${from}`, consumed), warnings.join('\n')]
    .filter((part) => part !== '')
    .join('\n\n');
}

function latencyText(title: string, flow: Flow | undefined): string {
  if (flow === undefined || flow.histogram.length === 0) return '';
  const quantiles = Object.entries(flow.latencyMs).map(
    ([name, ms]) => `${name === 'p999' ? 'p99.9' : name} ${durationText(ms)}`,
  );
  const largest = Math.max(...flow.histogram.map(({ count }) => count));
  const bars = table(flow.histogram, [
    { title: 'BELOW', right: true, text: ({ belowMs }) => durationText(belowMs) },
    { title: 'MESSAGES', right: true, text: ({ count }) => countText(count) },
    { title: '', text: ({ count }) => '#'.repeat(Math.ceil((BAR_WIDTH * count) / largest)) },
  ]);
  return `${title}: ${quantiles.join(', ')}\n${bars}`;
}
