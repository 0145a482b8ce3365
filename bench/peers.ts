// Measures NATS JetStream and Kafka with their own generators, and Gantry with the same sizes and windows. All keep one
// copy and answer when a message is in the page cache. Gantry also syncs twice a second, and the peers far less often.

import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { cpuMicros } from '../src/cli/bench/index.ts';
import { Child } from '../test/interop/child.ts';
import { untilReady } from '../test/interop/java-system.ts';
import type { Ports } from '../test/interop/ports.ts';
import type { System } from '../test/interop/system.ts';
import { prepareKafka, prepareNats } from '../test/interop/toolchain.ts';
import { until } from '../test/interop/wait.ts';
import { drive, withPeakMemory } from './drive.ts';
import type { WorkloadResult } from './report.ts';
import { createTopic } from './requests.ts';
import { startShared } from './shared-brokers.ts';
import { type Effort, type Figures, SEND, sendFigures, sendOptions } from './workloads.ts';

interface Shape {
  name: string;
  conns: number;
  window: number;
  size: number;
  batch: number;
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

export interface Peer {
  name: string;
  shapes: readonly Shape[];
  isJvm: boolean;
  start(dir: string, ports: Ports, say: Say): Promise<RunningPeer>;
}

/** A stream of NATS is one sequence, as one queue is. */
export const NATS: Peer = {
  name: 'NATS',
  shapes: [
    { name: 'nats-64x1', conns: 64, window: 1, size: 1024, batch: 1, queues: 1 },
    { name: 'nats-128', conns: 8, window: 64, size: 128, batch: 1, queues: 1 },
    { name: 'nats-4k', conns: 8, window: 64, size: 4096, batch: 1, queues: 1 },
  ],
  isJvm: false,
  start: startNats,
};

/** Kafka's generator has one connection. With one partition, a request holds one batch. */
export const KAFKA: Peer = {
  name: 'Kafka',
  shapes: [
    { name: 'kafka-1k', conns: 1, window: 64, size: 1024, batch: 1, queues: 1 },
    { name: 'kafka-4k', conns: 1, window: 64, size: 4096, batch: 1, queues: 1 },
    { name: 'kafka-batch', conns: 1, window: 5, size: 128, batch: 110, queues: 1 },
  ],
  isJvm: true,
  start: startKafka,
};

export async function measurePeer(
  peer: Peer,
  { gantry, ports, base, effort, say }: { gantry: System; ports: Ports; base: string; effort: Effort; say: Say },
): Promise<WorkloadResult[]> {
  const dir = join(base, `peer-${peer.name}`);
  mkdirSync(dir, { recursive: true });
  const results: WorkloadResult[] = [];
  const own = await startShared(gantry, 'async', join(dir, 'gantry'));
  let running: RunningPeer | undefined;
  try {
    running = await peer.start(dir, ports, say);
    const { pid } = running.server;
    await own.run(() => createTopic(own.addr, SEND.topic, 1));
    for (const [i, shape] of peer.shapes.entries()) {
      const { name, conns, window, size, batch } = shape;
      const warmup = peer.isJvm ? effort.jvmWarmSeconds * (i === 0 ? 1 : 0.25) : effort.warmup;
      const theirs = await measureLoad(pid, running.load(shape), { ...effort, warmup });
      process.kill(pid, 'SIGSTOP');
      execFileSync('sync', ['--file-system', dir]);
      const ours: Figures[] = [];
      for (let round = 0; round < effort.rounds; round++) {
        const options = sendOptions(own, { ...effort, warmup: effort.warmup * (round === 0 ? 3 : 1) }, shape);
        ours.push(sendFigures(await own.run(() => drive('send', options, undefined))));
      }
      process.kill(pid, 'SIGCONT');
      const title = `${conns} × ${window} in flight, ${batch > 1 ? `batches of ${batch} × ` : ''}${size} B`;
      results.push({ name, title, java: [], gantry: ours, others: { [peer.name]: theirs } });
      say(`${name}: ${peer.name} ${JSON.stringify(theirs)}, Gantry ${JSON.stringify(ours)}`);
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
    if (generator.hasExited) throw new Error(`the peer's generator has ended\n${generator.tail()}`);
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

async function startKafka(dir: string, ports: Ports, say: Say): Promise<RunningPeer> {
  const jvm = [`-Duser.home=${dir}`, '-Djava.net.preferIPv4Stack=true', '-cp', prepareKafka(say)];
  const port = await ports.take();
  const address = `127.0.0.1:${port}`;
  const controller = `127.0.0.1:${port + 1}`;
  const conf = join(dir, 'server.properties');
  const settings = [
    'process.roles=broker,controller',
    'node.id=1',
    `controller.quorum.voters=1@${controller}`,
    `listeners=PLAINTEXT://${address},CONTROLLER://${controller}`,
    'controller.listener.names=CONTROLLER',
    `log.dirs=${join(dir, 'logs')}`,
    // The broker must outlast the time in which it is paused.
    'broker.session.timeout.ms=300000',
  ];
  writeFileSync(conf, settings.join('\n'));
  const format = ['kafka.tools.StorageTool', 'format', '-t', 'Z2FudHJ5LWJlbmNobWFyaw', '-c', conf];
  execFileSync('java', ['-XX:TieredStopAtLevel=1', ...jvm, ...format], { stdio: 'pipe' });
  // Kafka's start script sets this heap and collector.
  const heap = ['-Xms1G', '-Xmx1G', '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20'];
  const server = Child.server('Kafka', 'java', [...heap, ...jvm, 'kafka.Kafka', conf], {
    logFile: join(dir, 'server.log'),
  });
  const load = ({ name, window, size, batch }: Shape): PeerLoad => {
    // Kafka's default of 16 KiB for a batch holds about 110 messages of 128 B.
    const single = ['batch.size=0', 'linger.ms=0', 'buffer.memory=1048576'];
    const inFlight = `max.in.flight.requests.per.connection=${window}`;
    const properties = [`bootstrap.servers=${address}`, 'acks=1', 'enable.idempotence=false', inFlight];
    const args = [
      ...['org.apache.kafka.tools.ProducerPerformance', '--topic', name, '--record-size', `${size}`],
      ...['--num-records', '2000000000', '--throughput', '-1', '--reporting-interval', '100'],
      ...['--command-property', ...properties, ...(batch === 1 ? single : [])],
    ];
    const logFile = join(dir, `${name}.log`);
    const generator = Child.server('ProducerPerformance', 'java', [...jvm, ...args], { logFile });
    // The generator prints how many messages were acknowledged since its last line.
    const stored = async (): Promise<number> =>
      [...readFileSync(logFile, 'utf8').matchAll(/^(\d+) records sent/gm)].reduce((sum, [, n]) => sum + Number(n), 0);
    return { generator, stored };
  };
  return { server, load };
}
