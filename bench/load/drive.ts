// Runs a load against one broker: in this process, in a process of its own, or with another generator's binary, which
// --loadgen names and whose figures are brought into the same form.

import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import {
  type Load,
  type LoadDependencies,
  type LoadResult,
  type LoadStatistics,
  memory,
  type ReadShape,
  runLoad,
  type SendShape,
} from '../../src/cli/bench/index.ts';
import type { Credentials } from '../../src/remoting/index.ts';
import { prepareGo } from '../../test/interop/toolchain.ts';
import type { DelayFigures, DelayOptions } from './delay-load.ts';
import type { PopFigures, PopOptions } from './pop-load.ts';
import type { TransactionFigures, TransactionOptions } from './transaction-load.ts';

/** Says which broker is loaded, and for how long. */
interface Run extends Pick<Load, 'pid' | 'seconds' | 'warmup'> {
  addr: string;
  security?: Security | undefined;
}

export interface Security {
  credentials?: Credentials;
  usesTls?: boolean;
}

/** Messages have either keys or a tag. */
export interface SendOptions extends Run, Omit<SendShape, 'tags'> {
  /** Uses test/interop/peers/sender, which is cheaper. It always sends with keys to all queues, one message in flight. */
  usesGo?: boolean;
}

/** The queues are read from their start, again and again. */
export interface PullOptions extends Run, Pick<ReadShape, 'topic' | 'queues' | 'conns' | 'batch'> {}

/** A run's figures with the broker's peak memory while it lasted. */
export interface DrivenFigures extends LoadStatistics {
  rssMb: number;
  anonMb: number;
}

const GENERATOR = join(import.meta.dirname, 'generator.js');
const SAMPLE_MS = 200;

/** An overloaded JVM can stand still for longer than the generator usually waits. */
const TIMEOUT_MS = 60_000;

/** Runs a load in this process. @throws if it breaks off. */
export async function loadOn(
  { addr, pid, security }: Pick<Run, 'addr' | 'pid' | 'security'>,
  load: Omit<Load, 'peers' | 'pid'>,
  deps: LoadDependencies = {},
): Promise<LoadResult> {
  const tls = security?.usesTls ? { clientOptions: () => ({ rejectUnauthorized: false }) } : undefined;
  const peers = [{ address: addr, credentials: security?.credentials, tls }];
  const result = await runLoad({ ...load, peers, pid }, { timeoutMs: TIMEOUT_MS, ...deps });
  if (result.failure !== undefined) throw result.failure;
  return result;
}

/** Runs transactions; only this folder's generator can. */
export async function driveTransactions(options: TransactionOptions): Promise<TransactionFigures> {
  const output = await runToEnd(process.execPath, [GENERATOR, 'transactions', JSON.stringify(options)]);
  return JSON.parse(output) as TransactionFigures;
}

/** Sends messages with a delay; only this folder's generator can. */
export async function driveDelays(options: DelayOptions): Promise<DelayFigures> {
  const output = await runToEnd(process.execPath, [GENERATOR, 'delays', JSON.stringify(options)]);
  return JSON.parse(output) as DelayFigures;
}

/** Pops and acknowledges; only this folder's generator can. */
export async function drivePops(options: PopOptions): Promise<PopFigures> {
  const output = await runToEnd(process.execPath, [GENERATOR, 'pop', JSON.stringify(options)]);
  return JSON.parse(output) as PopFigures;
}

/** Sends or pulls as told; `loadgen` is the other generator's path, if it is wanted. */
export async function drive(
  command: 'send' | 'pull',
  options: SendOptions | PullOptions,
  loadgen: string | undefined,
): Promise<DrivenFigures> {
  return await withPeakMemory(options.pid, async () => {
    if (loadgen !== undefined) {
      return loadgenFigures(JSON.parse(await runToEnd(loadgen, loadgenWords(command, options))) as LoadgenReport);
    }
    const json = JSON.stringify(options);
    const output =
      'usesGo' in options && options.usesGo
        ? runToEnd(prepareGo(console.error, 'peers/sender'), [json])
        : runToEnd(process.execPath, [GENERATOR, command, json]);
    return JSON.parse(await output) as LoadStatistics;
  });
}

/** Adds to the result of `work` the most memory that a process had meanwhile. */
export async function withPeakMemory<T extends object>(
  pid: number,
  work: () => Promise<T>,
): Promise<T & { rssMb: number; anonMb: number }> {
  const peak = { rssMb: 0, anonMb: 0 };
  const sample = (): void => {
    // If the process has ended, `work` fails and says more.
    if (!existsSync(`/proc/${pid}`)) return;
    const now = memory(pid);
    peak.rssMb = Math.max(peak.rssMb, now.rssMb);
    peak.anonMb = Math.max(peak.anonMb, now.anonMb);
  };
  const timer = setInterval(sample, SAMPLE_MS);
  try {
    const result = await work();
    sample();
    return { ...result, ...peak };
  } finally {
    clearInterval(timer);
  }
}

function loadgenWords(command: 'send' | 'pull', options: SendOptions | PullOptions): string[] {
  const words: Record<string, string | number> = {
    addr: options.addr,
    topic: options.topic,
    queues: options.queues,
    conns: options.conns,
    seconds: options.seconds,
    warmup: options.warmup,
    pid: options.pid,
  };
  if (command === 'send') {
    const send = options as SendOptions;
    Object.assign(words, {
      window: send.window,
      size: send.size,
      batch: send.batch,
      rate: send.rate ?? 0,
      keys: String(send.keys),
      mixqueues: String(send.mixQueues),
    });
  } else {
    Object.assign(words, { heartbeat: 'false', suspend: 0, repeat: 'true' });
  }
  return [command, '-quiet', ...Object.entries(words).map(([name, value]) => `-${name}=${value}`)];
}

/** The part of the other generator's report that is read. */
interface LoadgenReport {
  messages: number;
  seconds: number;
  messages_per_s: number;
  latency_ms: { p50: number; p99: number; max: number };
  errors?: Record<string, { count: number }>;
  server?: { cpu_us_per_message?: number };
  client?: { cpu_us_per_message?: number };
}

function loadgenFigures(report: LoadgenReport): LoadStatistics {
  const errors = Object.entries(report.errors ?? {}).map(([code, { count }]) => [code, count] as const);
  return {
    messages: report.messages,
    accepted: 0,
    seconds: report.seconds,
    perSecond: report.messages_per_s,
    p50Ms: report.latency_ms.p50,
    p99Ms: report.latency_ms.p99,
    maxMs: report.latency_ms.max,
    errors: Object.fromEntries(errors),
    serverCpuMicros: (report.server?.cpu_us_per_message ?? 0) * report.messages,
    clientCpuMicros: (report.client?.cpu_us_per_message ?? 0) * report.messages,
  };
}

async function runToEnd(command: string, args: readonly string[]): Promise<string> {
  const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  const code = await new Promise<number | null>((resolve, reject) => {
    child.once('error', reject);
    child.once('close', resolve);
  });
  if (code !== 0) throw new Error(`the load generator ended with ${code}`);
  return output;
}
