// What `gantry start --brokers` gains and costs, on Linux:
//
//   npm run bench -- brokers -- [--loadgen PATH]
//
// It compares the sends of two brokers with those of one, shows the CPU time of each thread of eight brokers under
// load, and the memory of each further idle broker. The machine should otherwise be idle.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { cpuMicros } from '../../src/cli/bench/index.ts';
import { GANTRY_ENTRY } from '../../test/interop/gantry-system.ts';
import { drive } from '../load/drive.ts';
import { createTopic } from '../load/requests.ts';

const { loadgen } = parseArgs({ options: { loadgen: { type: 'string' } } }).values;
const SHAPE = { topic: 'Bench', topics: 1, queues: 8, size: 128, batch: 1, keys: false, mixQueues: false };
const SETTLE_MS = 3000;
const ROUNDS = 2;

interface Started {
  readonly pid: number;
  readonly brokers: ReadonlyArray<{ pid: number; address: string }>;
}

async function withBrokers<T>(count: number, work: (started: Started) => Promise<T>): Promise<T> {
  const dir = mkdtempSync(join(tmpdir(), 'gantry-brokers-'));
  const ports = ['--port', '0', '--namesrv-port', '0', '--proxy-port', '0'];
  // The brokers share one disk, whose syncs would hide how the work spreads over the cores.
  const conf = join(dir, 'broker.conf');
  writeFileSync(conf, 'flushDiskType=ASYNC_FLUSH\n');
  const place = ['-c', conf, '--store', join(dir, 'store')];
  const words = ['start', '--brokers', String(count), ...place, ...ports, '--json', '--log-level', 'error'];
  const child = spawn(process.execPath, [GANTRY_ENTRY, ...words], { stdio: ['ignore', 'pipe', 'inherit'] });
  const closed = once(child, 'close');
  try {
    const [line] = await Promise.race([once(child.stdout, 'data'), closed]);
    const { brokerAddr, members, pid } = JSON.parse(String(line));
    return await work({ pid, brokers: members ?? [{ pid, address: brokerAddr }] });
  } finally {
    child.kill();
    await closed;
    rmSync(dir, { recursive: true, force: true });
  }
}

/** Gives each broker a generator of its own. The CPU time of a send includes that of the supervisor. */
async function send({ brokers, pid }: Started, load: { seconds: number; conns: number; rate?: number }) {
  await Promise.all(brokers.map(({ address }) => createTopic(address, SHAPE.topic, SHAPE.queues)));
  const supervisorBefore = cpuMicros(pid);
  const runs = await Promise.all(
    brokers.map(({ address: addr, pid }) =>
      drive('send', { ...SHAPE, ...load, addr, pid, window: 64, warmup: 2 }, loadgen),
    ),
  );
  const sum = (of: (run: (typeof runs)[number]) => number): number => runs.reduce((total, run) => total + of(run), 0);
  const supervisor = brokers.length > 1 ? cpuMicros(pid) - supervisorBefore : 0;
  const micros = (sum((run) => run.serverCpuMicros) + supervisor) / sum((run) => run.messages);
  return { perSecond: sum((run) => run.perSecond), micros };
}

/** Returns the CPU time of each thread of a process in ms, the main thread first. */
function threadMs(pid: number): number[] {
  const threads = readdirSync(`/proc/${pid}/task`).map(Number);
  return [pid, ...threads.filter((id) => id !== pid)].map(
    (id) => Number(readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'latin1').split(' ')[0]) / 1e6,
  );
}

/** PSS counts a page that several processes share, such as one of Node's own code, only once in a sum. */
async function idleMb({ brokers, pid }: Started): Promise<{ pss: number; rss: number }> {
  await delay(SETTLE_MS);
  const texts = [...new Set([pid, ...brokers.map((broker) => broker.pid)])].map((id) =>
    readFileSync(`/proc/${id}/smaps_rollup`, 'latin1'),
  );
  const sum = (name: string): number =>
    texts.reduce(
      (total, text) => total + (Number(new RegExp(`^${name}: +(\\d+)`, 'm').exec(text)![1]) * 1024) / 1e6,
      0,
    );
  return { pss: sum('Pss'), rss: sum('Rss') };
}

for (let round = 1; round <= ROUNDS; round++) {
  const one = await withBrokers(1, (started) => send(started, { seconds: 4, conns: 8 }));
  const two = await withBrokers(2, (started) => send(started, { seconds: 4, conns: 8 }));
  console.log(
    `sends a second: ${one.perSecond.toFixed(0)} with one broker, ${two.perSecond.toFixed(0)} with two ` +
      `(${(two.perSecond / one.perSecond).toFixed(2)}); µs of CPU for a send: ${one.micros.toFixed(2)} and ` +
      `${two.micros.toFixed(2)} (${(two.micros / one.micros).toFixed(2)})`,
  );
}

const ofOne = await withBrokers(1, idleMb);
const ofTwo = await withBrokers(2, idleMb);
await withBrokers(8, async (started) => {
  const { pss, rss } = await idleMb(started);
  console.log(
    `idle, in MB of PSS: ${ofOne.pss.toFixed(0)} for one broker, ${ofTwo.pss.toFixed(0)} for two, ${pss.toFixed(0)} for eight`,
  );
  console.log(
    `each further one: ${((pss - ofTwo.pss) / 6).toFixed(1)} MB of PSS, ${((rss - ofTwo.rss) / 6).toFixed(1)} MB of RSS`,
  );
  const pids = [started.pid, ...started.brokers.map(({ pid }) => pid)];
  const before = pids.map(threadMs);
  await send(started, { seconds: 3, conns: 1, rate: 10_000 });
  console.log('ms of CPU while each of eight brokers takes 10,000 sends a second for 5 s: main thread; busiest others');
  for (const [i, pid] of pids.entries()) {
    const [main, ...others] = threadMs(pid).map((ms, thread) => Math.round(ms - (before[i]![thread] ?? 0)));
    const busiest = others.sort((a, b) => b - a).slice(0, 4);
    console.log(
      `  ${(i === 0 ? 'supervisor' : `broker ${i}`).padEnd(12)}${String(main).padStart(6)};  ${busiest.join(' ')}`,
    );
  }
});
