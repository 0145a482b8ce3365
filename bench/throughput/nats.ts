// Measures NATS JetStream with its own generator, and Gantry with the same sizes and windows. Both keep one
// copy and answer when a message is in the page cache. Gantry also syncs twice a second, and NATS far less often.

import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { cpuMicros } from '../../src/cli/bench/index.ts';
import type { Ports } from '../../src/common/free-ports.test.support.ts';
import { Child } from '../../test/interop/child.ts';
import { untilReady } from '../../test/interop/java-system.ts';
import type { System } from '../../test/interop/system.ts';
import { prepareNats } from '../../test/interop/toolchain.ts';
import { until } from '../../test/interop/wait.ts';
import { drive, withPeakMemory } from '../load/drive.ts';
import { createTopic } from '../load/requests.ts';
import { startShared } from '../method/shared-brokers.ts';
import type { WorkloadResult } from '../report/report.ts';
import { type Effort, type Figures, SEND, sendFigures, sendOptions } from './workloads.ts';

interface Shape {
  name: string;
  conns: number;
  window: number;
  size: number;
  queues: number;
}

/** A generator that runs until it is killed. */
interface PeerLoad {
  generator: Child;
  /** Returns the number of messages that the server has stored, at the moment when it returns. */
  stored(): Promise<number>;
}

interface RunningPeer {
  server: Child;
  load(shape: Shape): PeerLoad;
}

type Say = (line: string) => void;

/** A stream of NATS is one sequence, as one queue is. */
const SHAPES: readonly Shape[] = [
  { name: 'nats-64x1', conns: 64, window: 1, size: 1024, queues: 1 },
  { name: 'nats-128', conns: 8, window: 64, size: 128, queues: 1 },
  { name: 'nats-4k', conns: 8, window: 64, size: 4096, queues: 1 },
];

export async function measureNats({
  gantry,
  ports,
  base,
  effort,
  say,
}: {
  gantry: System;
  ports: Ports;
  base: string;
  effort: Effort;
  say: Say;
}): Promise<WorkloadResult[]> {
  const dir = join(base, 'nats');
  mkdirSync(dir, { recursive: true });
  const results: WorkloadResult[] = [];
  const own = await startShared(gantry, 'default', join(dir, 'gantry'));
  let running: RunningPeer | undefined;
  try {
    running = await startNats(dir, ports, say);
    const { pid } = running.server;
    await own.run(() => createTopic(own.addr, SEND.topic, 1));
    for (const shape of SHAPES) {
      const { name, conns, window, size } = shape;
      const theirs = await measureLoad(pid, running.load(shape), effort);
      process.kill(pid, 'SIGSTOP');
      execFileSync('sync', ['--file-system', dir]);
      const ours: Figures[] = [];
      for (let round = 0; round < effort.rounds; round++) {
        const options = sendOptions(own, { ...effort, warmup: effort.warmup * (round === 0 ? 3 : 1) }, shape);
        ours.push(sendFigures(await own.run(() => drive('send', options, undefined))));
      }
      process.kill(pid, 'SIGCONT');
      const title = `${conns} × ${window} in flight, ${size} B`;
      results.push({ name, title, java: [], gantry: ours, others: { NATS: theirs } });
      say(`${name}: NATS ${JSON.stringify(theirs)}, Gantry ${JSON.stringify(ours)}`);
    }
  } finally {
    await running?.server.kill();
    await own.remove();
    rmSync(dir, { recursive: true, force: true });
  }
  return results;
}

async function measureLoad(pid: number, { generator, stored }: PeerLoad, effort: Effort): Promise<Figures[]> {
  const counts = async () => ({ messages: await stored(), ms: performance.now(), cpu: cpuMicros(pid) });
  const expectRunning = (): void => {
    if (generator.hasEnded) throw new Error(`the peer's generator has ended\n${generator.tail()}`);
  };
  try {
    const first = await stored();
    await until('the peer stores messages', async () => {
      expectRunning();
      return (await stored()) > first;
    });
    await delay(1000 * effort.warmup);
    const rounds: Figures[] = [];
    for (let round = 0; round < effort.rounds; round++) {
      const before = await counts();
      const { anonMb } = await withPeakMemory(pid, () => delay(1000 * effort.seconds, {}));
      const after = await counts();
      expectRunning();
      const messages = after.messages - before.messages;
      if (!(messages > 0)) throw new Error(`the peer stored nothing\n${generator.tail()}`);
      rounds.push({
        'sends/s': (1000 * messages) / (after.ms - before.ms),
        'broker CPU µs/msg': (after.cpu - before.cpu) / messages,
        'peak own memory MB': anonMb,
      });
    }
    return rounds;
  } finally {
    await generator.kill();
  }
}

async function startNats(dir: string, ports: Ports, say: Say): Promise<RunningPeer> {
  const programs = prepareNats(say);
  const port = await ports.take();
  const options = (name: string) => ({ env: { HOME: dir }, logFile: join(dir, `${name}.log`) });
  const words = ['-js', '-sd', dir, '-a', '127.0.0.1', '-p', `${port}`, '-m', `${port + 1}`];
  const server = Child.server('NATS', join(programs, 'nats-server'), words, options('server'));
  const stored = async (): Promise<number> =>
    ((await (await fetch(`http://127.0.0.1:${port + 1}/jsz`)).json()) as { messages: number }).messages;
  await untilReady(server, 'is ready', async () => server.tail().includes('Server is ready'));
  const load = ({ conns, window, size }: Shape): PeerLoad => {
    const mode = window === 1 ? ['sync'] : ['async', `--batch=${window}`];
    // The generator reserves memory for each message that it may send, so the number is no larger than needed.
    const amount = [`--clients=${conns}`, `--size=${size}`, '--msgs=20000000', '--no-progress'];
    const stream = ['--create', '--storage=file', '--replicas=1', '--maxbytes=6GB'];
    const args = [`--server=127.0.0.1:${port}`, 'bench', 'js', 'pub', ...mode, 'bench', ...amount, ...stream];
    return { generator: Child.server('nats bench', join(programs, 'nats'), args, options('generator')), stored };
  };
  return { server, load };
}
