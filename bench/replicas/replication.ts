// A master and a slave of each system in turn: sends, the slave's lag, and how fast it catches up.

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { cpuMicros } from '../../src/cli/bench/index.ts';
import { Histogram, silentLogger, systemClock } from '../../src/common/index.ts';
import { RemotingClient, RequestCode } from '../../src/remoting/index.ts';
import { haStatus } from '../../test/interop/replicas.ts';
import type { RunningBroker, System } from '../../test/interop/system.ts';
import { until } from '../../test/interop/wait.ts';
import type { SendOptions } from '../load/drive.ts';
import { type DrivenFigures, drive } from '../load/drive.ts';
import { createTopic } from '../load/requests.ts';
import type { WorkloadResult } from '../report/report.ts';
import { type Effort, type Figures, sendFigures, sendOptions } from '../throughput/workloads.ts';

const LAG_TOPIC = 'BenchLag';
const LAG_RATE = 5000;
const LIMIT_MS = 300_000;

export interface ReplicationEffort extends Effort {
  /** How far the slave falls behind before it catches up. */
  behindBytes: number;
}

interface Pair {
  master: RunningBroker;
  slave: RunningBroker;
  effort: ReplicationEffort;
}

const PARTS = [
  { name: 'replica-async', title: 'sends of 128 B beside a slave', run: sends },
  { name: 'replica-lag', title: `from a send until the slave shows it, at ${LAG_RATE} sends/s`, run: lag },
  { name: 'replica-catch-up', title: 'a slave that is far behind', run: catchUp },
];

export async function measureReplication(
  all: readonly System[],
  base: string,
  effort: ReplicationEffort,
  say: (line: string) => void,
): Promise<WorkloadResult[]> {
  const results = PARTS.map(({ name, title }): WorkloadResult => ({ name, title, java: [], gantry: [] }));
  for (const system of all) {
    const { master, slave, stop } = await startPair(system, join(base, 'store-replication'), 'ASYNC_MASTER');
    const pair = { master, slave, effort };
    try {
      await load(pair, { seconds: effort.jvmWarmSeconds / (system.kind === 'java' ? 1 : 10), warmup: 0 });
      for (const [i, { name, run }] of PARTS.entries()) {
        // Each catch-up leaves gigabytes on the disk.
        const rounds = run === catchUp ? 1 : effort.rounds;
        for (let round = 1; round <= rounds; round++) {
          await caughtUp(pair);
          const figures = await run(pair);
          results[i]![system.kind].push(figures);
          say(`${name} round ${round} ${system.kind}: ${JSON.stringify(figures)}`);
        }
      }
    } finally {
      await stop();
    }
  }
  return results;
}

/** Starts a name server, a master and a slave that is connected to it. `stop` also removes `dir`. */
export async function startPair(
  system: System,
  dir: string,
  masterRole: 'SYNC_MASTER' | 'ASYNC_MASTER',
): Promise<{ master: RunningBroker; slave: RunningBroker; stop(): Promise<void> }> {
  const namesrv = await system.startNamesrv();
  const brokers: RunningBroker[] = [];
  const start = async (brokerId: number, brokerRole: string): Promise<RunningBroker> => {
    // The connection must outlast the time in which a broker is paused.
    const conf = { brokerId, brokerRole, totalReplicas: 2, inSyncReplicas: 2, haHousekeepingInterval: LIMIT_MS };
    const place = { storeDir: join(dir, String(brokerId)), namesrvAddr: namesrv.addr, brokerName: 'pair' };
    brokers.push(await system.startBroker({ ...place, plain: true, conf }));
    return brokers.at(-1)!;
  };
  const stop = async (): Promise<void> => {
    for (const broker of brokers) await broker.kill();
    rmSync(dir, { recursive: true, force: true });
    await namesrv.stop();
  };
  try {
    const master = await start(0, masterRole);
    for (const topic of ['BenchSend', LAG_TOPIC]) await createTopic(master.brokerAddr, topic, 8);
    const slave = await start(1, 'SLAVE');
    await caughtUp({ master });
    return { master, slave, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

function load({ master, effort }: Pair, changes: Partial<SendOptions> = {}): Promise<DrivenFigures> {
  return drive('send', sendOptions({ ...master, addr: master.brokerAddr }, effort, changes), undefined);
}

/** Bytes that the slave lacks; Infinity while it is not connected. */
async function behind({ master }: Pick<Pair, 'master'>): Promise<number> {
  const { masterCommitLogMaxOffset, haConnectionInfo } = await haStatus(master.brokerAddr);
  return masterCommitLogMaxOffset - (haConnectionInfo[0]?.slaveAckOffset ?? Number.NEGATIVE_INFINITY);
}

function caughtUp(pair: Pick<Pair, 'master'>): Promise<boolean> {
  return until('the slave catches up', async () => (await behind(pair)) <= 0, LIMIT_MS);
}

async function sends(pair: Pair): Promise<Figures> {
  const before = cpuMicros(pair.slave.pid);
  const driven = await load(pair);
  const slaveCpu = (cpuMicros(pair.slave.pid) - before) / driven.accepted;
  return { ...sendFigures(driven), 'slave CPU µs/msg': slaveCpu, 'MB behind at the end': (await behind(pair)) / 1e6 };
}

async function lag(pair: Pair): Promise<Figures> {
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  const times = new Histogram(64);
  const from = performance.now() + 1000 * pair.effort.warmup;
  const probe = async (): Promise<void> => {
    for (let start = performance.now(); start < from + 1000 * pair.effort.seconds; start = performance.now()) {
      await sendAndFind(client, pair);
      if (start >= from) times.add(performance.now() - start);
      await delay(3);
    }
  };
  await Promise.all([load(pair, { rate: LAG_RATE }), probe()]).finally(() => client.close());
  return { 'p50 ms': times.quantile(0.5), 'p99 ms': times.quantile(0.99) };
}

async function sendAndFind(client: RemotingClient, { master, slave }: Pair): Promise<void> {
  const header = { a: 'PID_bench', b: LAG_TOPIC, c: 'TBW102', d: 8, e: 0, f: 0, g: Date.now(), h: 0, i: '' };
  const sent = await client.invoke(master.brokerAddr, RequestCode.SEND_MESSAGE_V2, header, Buffer.alloc(128), LIMIT_MS);
  if (sent.code !== 0) throw new Error(`a send was answered with code ${sent.code}`);
  for (const deadline = performance.now() + LIMIT_MS; performance.now() < deadline;) {
    const queue = { topic: LAG_TOPIC, queueId: 0 };
    const found = await client.invoke(slave.brokerAddr, RequestCode.GET_MAX_OFFSET, queue, null, LIMIT_MS);
    if (Number(found.ext['offset']) > Number(sent.ext['queueOffset'])) return;
  }
  throw new Error('a message never reached the slave');
}

/** Stops the slave until it lacks at least so many bytes. Returns how many it lacks. */
async function fallBehind(pair: Pair, bytes: number): Promise<number> {
  process.kill(pair.slave.pid, 'SIGSTOP');
  try {
    while ((await behind(pair)) < bytes) await load(pair, { size: 4096, batch: 32, window: 2, seconds: 1, warmup: 0 });
    return await behind(pair);
  } finally {
    process.kill(pair.slave.pid, 'SIGCONT');
  }
}

async function catchUp(pair: Pair): Promise<Figures> {
  const short = { seconds: 3, warmup: 0.5 };
  const usual = await load(pair, short);
  await fallBehind(pair, pair.effort.behindBytes / 4);
  const meanwhile = await load(pair, short);
  const left = await behind(pair);
  const bytes = await fallBehind(pair, pair.effort.behindBytes);
  const cpu = (): number => cpuMicros(pair.master.pid) + cpuMicros(pair.slave.pid);
  const start = performance.now();
  const cpuBefore = cpu();
  await caughtUp(pair);
  return {
    'MB/s without senders': bytes / 1000 / (performance.now() - start),
    'CPU of both, ms/MB': ((cpu() - cpuBefore) * 1000) / bytes,
    'sends/s meanwhile, % of usual': (100 * meanwhile.perSecond) / usual.perSecond,
    'MB behind after these sends': left / 1e6,
  };
}
