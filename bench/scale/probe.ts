// Is loaded into each broker of the scale benchmark, and tells the longest turn of its event loop. A timer reads the CPU
// time of the main thread, so waiting for a core doesn't count, and the figure is up to TICK_MS too high.

import { openSync, readFileSync, readSync, writeFileSync } from 'node:fs';
import { type Profiler, Session } from 'node:inspector';
import { PerformanceObserver } from 'node:perf_hooks';
import { isMainThread } from 'node:worker_threads';
import { StealTime } from './steal.ts';

export interface LongestTurn {
  readonly ms: number;
  /** The longest turn without the machine's steal time. It explains a failure, and does not excuse it. */
  readonly ownMs: number;
  /** With a profile, the functions that took the turn, each with its share. Otherwise the share of the collector. */
  readonly where?: string | undefined;
}

const TICK_MS = 5;
const SAMPLE_US = 2000;

if (isMainThread && process.send !== undefined) watch(process.env['GANTRY_BENCH_PROFILE'] !== undefined);

function watch(profiles: boolean): void {
  const file = openSync('/proc/thread-self/schedstat', 'r');
  const bytes = Buffer.alloc(80);
  const cpuMs = (): number => Number.parseInt(bytes.toString('latin1', 0, readSync(file, bytes, 0, 80, 0)), 10) / 1e6;
  const nowUs = (): number => Number(process.hrtime.bigint() / 1000n);
  const session = profiles ? new Session() : undefined;
  let last = { cpuMs: cpuMs(), us: nowUs() };
  let longest = { ms: 0, fromUs: 0, toUs: 0 };
  let ownMs = 0;
  const steal = new StealTime();
  steal.mark();
  const tick = (): void => {
    const now = { cpuMs: cpuMs(), us: nowUs() };
    const ms = now.cpuMs - last.cpuMs;
    steal.mark();
    if (ms > longest.ms) longest = { ms, fromUs: last.us, toUs: now.us };
    if (ms > ownMs) ownMs = Math.max(ownMs, ms - steal.lastMs);
    last = now;
  };
  setInterval(tick, TICK_MS).unref();
  const collections: Array<{ atUs: number; ms: number }> = [];
  const originUs = nowUs() - 1000 * performance.now();
  new PerformanceObserver((entries) => {
    for (const { startTime, duration } of entries.getEntries()) {
      if (duration > TICK_MS) collections.push({ atUs: originUs + 1000 * startTime, ms: duration });
    }
  }).observe({ type: 'gc' });
  session?.connect();
  session?.post('Profiler.enable');
  session?.post('Profiler.setSamplingInterval', { interval: SAMPLE_US });
  process.on('message', () => {
    tick();
    const inTurn = collections.splice(0).filter(({ atUs }) => atUs >= longest.fromUs && atUs <= longest.toUs);
    const collectedMs = Math.round(inTurn.reduce((sum, { ms }) => sum + ms, 0));
    let where = `garbage collection paused that turn of process ${process.pid} for ${collectedMs} ms`;
    session?.post('Profiler.stop', (error, result) => {
      if (!error) where = busiest(result.profile, longest.fromUs, longest.toUs);
    });
    session?.post('Profiler.start');
    process.send!({ ms: Math.round(longest.ms), ownMs: Math.round(ownMs), where } satisfies LongestTurn);
    longest = { ms: 0, fromUs: 0, toUs: 0 };
    ownMs = 0;
    steal.mark();
    last = { cpuMs: cpuMs(), us: nowUs() };
  });
  // Nobody can read these figures once the process has ended.
  process.on('exit', () => {
    const last = ['stat', 'io'].map((name) => readFileSync(`/proc/self/${name}`, 'utf8'));
    writeFileSync(process.env['GANTRY_BENCH_LAST']!, JSON.stringify(last));
  });
  process.channel?.unref();
}

function busiest({ nodes, samples = [], startTime, timeDeltas = [] }: Profiler.Profile, fromUs: number, toUs: number) {
  const names = new Map(nodes.map(({ id, callFrame }) => [id, callFrame.functionName]));
  const parents = new Map(nodes.flatMap(({ id, children = [] }) => children.map((child) => [child, id] as const)));
  const counts = new Map<string, number>();
  let us = startTime;
  for (const [i, leaf] of samples.entries()) {
    us += timeDeltas[i]!;
    if (us < fromUs || us > toUs) continue;
    const stack = new Set<string>();
    for (let id: number | undefined = leaf; id !== undefined; id = parents.get(id)) stack.add(names.get(id)!);
    for (const name of stack) counts.set(name, (counts.get(name) ?? 0) + 1);
  }
  const all = counts.get('(root)')!;
  const top = [...counts].filter(([name]) => name !== '' && name !== '(root)').sort((a, b) => b[1] - a[1]);
  return top
    .slice(0, 20)
    .map(([name, count]) => `${name} ${Math.round((100 * count) / all)} %`)
    .join(', ');
}
