// Defines the workloads that run in rounds against a shared broker, and the figures that each gives.

import { setTimeout as delay } from 'node:timers/promises';
import type { LoadStatistics } from '../../src/cli/bench/index.ts';
import { memory } from '../../src/cli/bench/index.ts';
import { maxOffset, storedMessages } from '../../test/interop/probe.ts';
import type { SendOptions } from '../load/drive.ts';
import { type DrivenFigures, drive, driveDelays, drivePops, driveTransactions } from '../load/drive.ts';
import { follow, PACED } from '../load/paced.ts';
import { createTopic, untilDispatched } from '../load/requests.ts';
import type { Limit } from '../method/limits.ts';
import type { Setup } from '../method/shared-brokers.ts';
import { compareKeyPops, fillKeys } from './key-pops.ts';
import { wholeJob } from './whole-job.ts';

/** A broker that is measured. */
export interface Target {
  addr: string;
  brokerName: string;
  pid: number;
}

/** How long, and with which generator. */
export interface Effort {
  seconds: number;
  warmup: number;
  rounds: number;
  /** A new JVM gets load for at least this long, and then until its rate has stopped rising. */
  jvmWarmSeconds: number;
  /** Topics of the workload with many topics. */
  manyTopics: number;
  loadgen: string | undefined;
}

/** Figures by name, such as `sends/s`. */
export type Figures = Record<string, number>;

/** One thing that is measured. */
export interface Workload {
  name: string;
  /** What a person reads. */
  title: string;
  setup: Setup;
  /** A JVM that is warm from other work gets this share of a whole warm-up. */
  warmShare: number;
  /** This is measured beside the brokers, with the same load. */
  limit?: { kind: Limit; shape: Partial<SendOptions> };
  prepare?(target: Target, effort: Effort): Promise<void>;
  /** A shorter form of `run` for the warm-up, if that has a fixed size. */
  warm?(target: Target, effort: Effort): Promise<Figures>;
  run(target: Target, effort: Effort): Promise<Figures>;
}

export const SEND: Omit<SendOptions, 'addr' | 'pid' | 'seconds' | 'warmup'> = {
  topic: 'BenchSend',
  topics: 1,
  queues: 8,
  conns: 8,
  window: 64,
  size: 128,
  batch: 1,
  keys: false,
  light: 0,
  mixQueues: false,
};

export function sendOptions(target: Target, effort: Effort, changes: Partial<SendOptions> = {}): SendOptions {
  return { ...SEND, addr: target.addr, pid: target.pid, seconds: effort.seconds, warmup: effort.warmup, ...changes };
}

export function sendFigures(driven: DrivenFigures): Figures {
  return {
    'sends/s': driven.perSecond,
    'p50 ms': driven.p50Ms,
    'p99 ms': driven.p99Ms,
    'broker CPU µs/msg': driven.serverCpuMicros / driven.messages,
    'generator CPU µs/msg': driven.clientCpuMicros / driven.messages,
    'peak RSS MB': driven.rssMb,
    'peak own memory MB': driven.anonMb,
    [REFUSED]: refused(driven),
  };
}

/** The figure of requests that a broker refused because it was busy (code 2), warm-up included. */
export const REFUSED = 'refused as busy';

/** How many those are. @throws if there are other codes, or nothing was done: then something else was measured. */
export function refused({ errors, messages }: LoadStatistics): number {
  const { 2: busy = 0, ...wrong } = errors;
  if (Object.keys(wrong).length > 0) throw new Error(`responses with error codes: ${JSON.stringify(errors)}`);
  if (messages === 0) throw new Error(`nothing was acknowledged; ${REFUSED}: ${busy}`);
  return busy;
}

function sending(name: string, title: string, changes: Partial<SendOptions>, setup: Setup = 'default'): Workload {
  return {
    name,
    title,
    setup,
    warmShare: 0.12,
    prepare: async (target) => await createTopic(target.addr, changes.topic ?? SEND.topic, SEND.queues),
    async run(target, effort) {
      const { addr } = target;
      const topic = changes.topic ?? SEND.topic;
      const before = await storedMessages(addr, topic, SEND.queues);
      const driven = await drive('send', sendOptions(target, effort, changes), effort.loadgen);
      const figures = sendFigures(driven);
      if (driven.accepted > 0) {
        // Also the proof that what was counted was stored.
        figures['all dispatched after ms'] = await untilDispatched(addr, topic, SEND.queues, before + driven.accepted);
      }
      return figures;
    },
  };
}

/** Delays of 5 s, sent at 20,000 a second: `property` asks for them. */
function delaying(name: string, title: string, property: [string, string], setup: Setup = 'default'): Workload {
  const topic = `BenchDelay${property[0]}`;
  return {
    name,
    title,
    setup,
    warmShare: 0.4,
    prepare: async (target) => await createTopic(target.addr, topic, 4),
    async run({ addr, pid }, { seconds }) {
      const shape = { topic, queues: 4, conns: 8, size: 128, rate: 20_000, property, delayMs: 5000 };
      const found = await driveDelays({ ...shape, addr, pid, seconds });
      return {
        'delivered/s': found.deliveredPerSecond,
        early: found.early,
        'late p50 ms': found.p50Ms,
        'late p99 ms': found.p99Ms,
        'latest ms': found.maxMs,
        'broker CPU µs/msg': found.serverCpuMicros / found.sent,
        [REFUSED]: found.refused,
      };
    },
  };
}

/** Sends with keys to all queues in turn, as applications do, beside the limit for such a load. */
function limited(name: string, conns: number, window: number, size: number, kind: Limit): Workload {
  const shape = { topic: `Bench${name}`, conns, window, size, keys: true, mixQueues: true, usesGo: window === 1 };
  return { ...sending(name, `${conns} × ${window} in flight, ${size} B, keys`, shape), limit: { kind, shape } };
}

/**
 * Pulls `count` messages again and again. If the topic were filled for a time instead, the broker that sends slower
 * would get a log that fits into the CPU's cache.
 */
function pulling(name: string, size: number, count: number): Workload {
  const topic = `BenchPull${size}`;
  return {
    name,
    title: `pulls of 32 × ${size} B, 8 queues over 4 connections`,
    setup: 'default',
    warmShare: 0.25,
    ...(size >= 4096 && { limit: { kind: 'loop', shape: { size, count } } }),
    async prepare(target, effort) {
      await createTopic(target.addr, topic, 8);
      const fill = { topic, size, count, mixQueues: true, warmup: 0, seconds: 300 };
      const { accepted } = await drive('send', sendOptions(target, effort, fill), undefined);
      await untilDispatched(target.addr, topic, 8, accepted);
    },
    async run({ addr, pid }, { seconds, warmup, loadgen }) {
      const driven = await drive(
        'pull',
        { topic, queues: 8, conns: 4, batch: 32, addr, pid, seconds, warmup },
        loadgen,
      );
      return {
        'pulled msg/s': driven.perSecond,
        'p99 ms': driven.p99Ms,
        'broker CPU µs/msg': driven.serverCpuMicros / driven.messages,
        'generator CPU µs/msg': driven.clientCpuMicros / driven.messages,
        [REFUSED]: refused(driven),
      };
    },
  };
}

const MILLION = 1_000_000;

export const workloads: readonly Workload[] = [
  limited('64x1', 64, 1, 1024, 'echo'),
  limited('1000x1', 1000, 1, 1024, 'echo'),
  limited('8x1', 8, 1, 1024, 'sync'),
  limited('1x1', 1, 1, 1024, 'sync'),
  limited('8x64', 8, 64, 1024, 'write'),
  limited('4k', 8, 64, 4096, 'write'),
  limited('64k', 8, 8, 65_536, 'write'),
  pulling('pull-4k', 4096, 50_000),
  wholeJob('job-1k', { size: 1024, window: 64, count: 600_000 }),
  wholeJob('job-4k', { size: 4096, window: 64, count: 300_000 }),
  wholeJob('job-64k', { size: 65_536, window: 8, count: 20_000 }),
  {
    name: 'latency',
    title: `from send to consumer at ${PACED.rate}/s, 1 KiB`,
    setup: 'default',
    warmShare: 0.6,
    prepare: (target) => createTopic(target.addr, 'BenchLatency', PACED.queues),
    async run(target, effort) {
      const { sends, reads } = await follow(target, { ...PACED, topic: 'BenchLatency' }, effort);
      const sent = sends.statistics();
      const read = reads.statistics();
      return {
        'p50 ms': read.p50Ms,
        'p99 ms': read.p99Ms,
        'broker CPU µs/msg': sent.serverCpuMicros / sent.messages,
        [REFUSED]: refused(sent),
      };
    },
  },
  sending('replica-sync', 'sends that wait for a slave, 8 × 64 in flight, 128 B', {}, 'replica'),
  sending('send', '8 × 64 in flight, 128 B', {}),
  sending('send-keys', 'the same with keys, all queues in turn', { topic: 'BenchKeys', keys: true, mixQueues: true }),
  sending('batch', 'batches of 32, 8 × 8 in flight', { topic: 'BenchBatch', batch: 32, window: 8 }),
  pulling('pull', 128, 500_000),
  {
    name: 'pop',
    title: 'pop of 32 × 128 B, 8 queues, each message acknowledged by itself; 4 × 64 in flight',
    setup: 'default',
    warmShare: 0.4,
    async prepare(target, effort) {
      await createTopic(target.addr, 'BenchPop', 8);
      const fill = { topic: 'BenchPop', mixQueues: true, warmup: 0, seconds: Math.min(effort.seconds, 3) };
      await drive('send', sendOptions(target, effort, fill), undefined);
    },
    async run({ addr, pid, brokerName }, { seconds, warmup }) {
      const shape = { topic: 'BenchPop', conns: 4, window: 64, batch: 32, invisibleMs: 60_000, ack: true, count: 0 };
      const driven = await drivePops({ ...shape, addr, broker: brokerName, pid, seconds, warmup });
      return {
        'popped and acknowledged msg/s': driven.perSecond,
        'pop p99 ms': driven.popP99Ms,
        'ack p99 ms': driven.p99Ms,
        'broker CPU µs/msg': driven.serverCpuMicros / driven.messages,
        'generator CPU µs/msg': driven.clientCpuMicros / driven.messages,
        'pops that went empty beside others': driven.beside,
        [REFUSED]: refused(driven),
      };
    },
  },
  ...[8, 256].map(
    (queues): Workload => ({
      name: queues === 8 ? 'pop-keys' : `pop-keys-${queues}`,
      title: `the same pops in order by key, with 10,000 keys in ${queues} queues, and without order; Java orders by queue`,
      setup: 'default',
      warmShare: 0.4,
      prepare: ({ addr }) => fillKeys(addr, queues),
      run: ({ addr, pid, brokerName }, { seconds, warmup }) =>
        compareKeyPops({ addr, broker: brokerName, pid, seconds, warmup }, queues),
    }),
  ),
  {
    name: 'pop-memory',
    title: 'a million messages of 128 B popped by one group, none acknowledged',
    setup: 'default',
    warmShare: 0.4,
    async prepare(target, effort) {
      await createTopic(target.addr, 'BenchInFlight', 8);
      const fill = { topic: 'BenchInFlight', mixQueues: true, warmup: 0, seconds: Math.min(effort.seconds, 3) };
      while ((await storedMessages(target.addr, 'BenchInFlight', 8)) < MILLION) {
        await drive('send', sendOptions(target, effort, fill), undefined);
      }
    },
    async run({ addr, pid, brokerName }, { seconds }) {
      await delay(seconds * 1000);
      const before = memory(pid);
      const shape = { topic: 'BenchInFlight', conns: 4, window: 1, batch: 32, invisibleMs: 600_000, ack: false };
      const driven = await drivePops({
        ...shape,
        addr,
        broker: brokerName,
        pid,
        seconds: 600,
        warmup: 0,
        count: MILLION,
      });
      await delay(seconds * 1000);
      const after = memory(pid);
      return {
        'in flight': driven.popped,
        'popped msg/s': driven.perSecond,
        'own memory before MB': before.anonMb,
        'own memory beyond that MB': after.anonMb - before.anonMb,
        'broker CPU µs/msg': driven.serverCpuMicros / driven.messages,
      };
    },
  },
  {
    name: 'transactions',
    title: 'half message and commit, each answered; 1 of 100 left open',
    setup: 'default',
    warmShare: 0.4,
    prepare: async (target) => await createTopic(target.addr, 'BenchTx', 8),
    async run({ addr, pid }, { seconds, warmup }) {
      const ops = (): Promise<number> => maxOffset(addr, 'RMQ_SYS_TRANS_OP_HALF_TOPIC', 0);
      const before = await ops();
      const shape = { topic: 'BenchTx', queues: 8, conns: 8, window: 64, size: 128, unknownEvery: 100, count: 0 };
      const driven = await driveTransactions({ ...shape, addr, pid, seconds, warmup });
      return {
        'transactions/s': driven.perSecond,
        'p50 ms': driven.p50Ms,
        'p99 ms': driven.p99Ms,
        'broker CPU µs/transaction': driven.serverCpuMicros / driven.messages,
        'generator CPU µs/transaction': driven.clientCpuMicros / driven.messages,
        'op records per 100 commits': (100 * ((await ops()) - before)) / driven.accepted,
        'checks of committed': driven.checksOfCommitted,
        [REFUSED]: refused(driven),
      };
    },
  },
  {
    name: 'many-topics',
    title: 'cost of a send over many topics, by that over one',
    setup: 'default',
    warmShare: 0.4,
    async prepare(target, effort) {
      for (let i = 0; i < effort.manyTopics; i++) {
        await createTopic(target.addr, `BenchMany${String(i).padStart(4, '0')}`, 1);
      }
      await createTopic(target.addr, 'BenchOne', 1);
    },
    async run(target, effort) {
      // Always use this generator, because the other can't send to many topics. In this order, background effects such
      // as first-touch page faults affect both measurements equally.
      const send = async (changes: Partial<SendOptions>): Promise<Figures> =>
        sendFigures(await drive('send', sendOptions(target, effort, { queues: 1, ...changes }), undefined));
      const one = { topic: 'BenchOne' };
      const many = { topic: 'BenchMany', topics: effort.manyTopics };
      const runs = [await send(one), await send(many), await send(many), await send(one)] as const;
      const mean = (name: string, a: number, b: number): number => (runs[a]![name]! + runs[b]![name]!) / 2;
      const cost = 'broker CPU µs/msg';
      return {
        'sends/s, one topic': mean('sends/s', 0, 3),
        [`sends/s, ${effort.manyTopics} topics`]: mean('sends/s', 1, 2),
        'CPU per send, many by one': mean(cost, 1, 2) / mean(cost, 0, 3),
        [REFUSED]: runs.reduce((sum, run) => sum + run[REFUSED]!, 0),
      };
    },
  },
  delaying('delay', 'delay level 2 at 20,000/s: how late', ['DELAY', '2']),
  delaying('timer', 'TIMER_DELAY_MS=5000 at 20,000/s: how late', ['TIMER_DELAY_MS', '5000']),
  delaying('sync-delay', 'delay level 2 at 20,000/s, both with SYNC_FLUSH: how late', ['DELAY', '2'], 'sync'),
  {
    ...limited('async-1x1', 1, 1, 1024, 'echo'),
    title: 'both with ASYNC_FLUSH, 1 × 1 in flight, 1024 B, keys',
    setup: 'async',
  },
  sending('sync-8x64', 'both with SYNC_FLUSH, 8 × 64 in flight', { topic: 'BenchSync' }, 'sync'),
  sending('sync-8x1', 'both with SYNC_FLUSH, 8 × 1 in flight', { topic: 'BenchSync', window: 1 }, 'sync'),
  sending('sync-1x1', 'both with SYNC_FLUSH, 1 × 1 in flight', { topic: 'BenchSync', conns: 1, window: 1 }, 'sync'),
];
