// Measures what a long outage costs a broker with a small heap, beside an earlier version. All jobs have a key and a
// trace context, fail once, and then wait for their retry. The figures are the broker's own CPU time and memory.
//
//   node dist/bench/job-outage.js [--against COMMIT_OR_BIN] [--jobs 1000000] [--heap 256] [--delay-minutes 120]

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { AdminClient, Producer, Worker } from '../src/client/index.ts';
import { errorText, silentLogger } from '../src/common/index.ts';
import { build, RELEASES } from '../test/promises/releases.ts';

const TOPIC = 'mails';
const GROUP = 'mailer';
const BATCH = 250;
/** The producer waits when it is this far ahead of the failures, so that the log stays in the page cache. */
const MAX_AHEAD = 20_000;
/** The first size only warms the broker up, and fills its buffers. */
const SIZES = [20_000, 50_000, 100_000, 300_000, 1_000_000];
const REPEATS = 3;
/** The broker loads this, and then answers each message with its CPU time, and with its memory after a collection. */
const PROBE = `process.on('message', (collects) => {
  const { user, system } = process.cpuUsage();
  if (collects) { gc(); gc(); }
  const { heapUsed, external } = process.memoryUsage();
  process.send({ cpuMs: (user + system) / 1000, bytes: heapUsed + external });
});
process.channel?.unref();`;

const { values } = parseArgs({
  options: {
    against: { type: 'string', default: RELEASES.at(-1)!.commit },
    jobs: { type: 'string', default: '1000000' },
    heap: { type: 'string', default: '256' },
    'delay-minutes': { type: 'string', default: '120' },
  },
});

class Server {
  readonly process: ChildProcess;
  readonly ready: Promise<string>;
  /** It rejects when the process ends. */
  readonly #ended: Promise<never>;

  constructor(bin: string, folder: string) {
    writeFileSync(join(folder, 'probe.cjs'), PROBE);
    const node = [`--max-old-space-size=${values.heap}`, '--expose-gc', '--require', join(folder, 'probe.cjs')];
    const ports = ['--port', '--namesrv-port', '--proxy-port', '--dashboard-port'].flatMap((name) => [name, '0']);
    const words = [...node, bin, 'start', '--store', join(folder, 'store'), '--host', '127.0.0.1', ...ports, '--json'];
    this.process = spawn(process.execPath, words, { cwd: folder, stdio: ['ignore', 'pipe', 'ignore', 'ipc'] });
    this.#ended = once(this.process, 'exit').then(([code, signal]) => {
      throw new Error(`the broker has ended with ${signal ?? code}`);
    });
    this.ready = this.whileUp(
      new Promise((resolve) => {
        this.process.stdout!.on('data', (text) => {
          const address = /"namesrvAddr":"([^"]+)"/.exec(text)?.[1];
          if (address !== undefined) resolve(address);
        });
      }),
    );
  }

  whileUp<T>(work: Promise<T>): Promise<T> {
    return Promise.race([work, this.#ended]);
  }

  async probe(collects: boolean): Promise<{ cpuMs: number; bytes: number }> {
    this.process.send(collects);
    return (await this.whileUp(once(this.process, 'message')))[0];
  }

  /** Returns the mean CPU time of some runs. */
  async cpuMsOf(work: () => Promise<unknown>): Promise<number> {
    await work();
    const before = await this.probe(false);
    for (let run = 0; run < REPEATS; run++) await work();
    return Math.round(((await this.probe(false)).cpuMs - before.cpuMs) / REPEATS);
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    this.process.kill(signal);
    await this.#ended.catch(() => {});
  }
}

async function clientOptions(server: Server) {
  return { namesrvAddr: await server.ready, logger: silentLogger, requestTimeoutMs: 60_000 };
}

async function untilCounted(server: Server, admin: AdminClient, count: number): Promise<void> {
  for (;;) {
    const list = await server.whileUp(admin.listJobs(GROUP, { count: 0 }).catch(errorText));
    if (typeof list !== 'string' && list.waiting === count) return;
    if (typeof list === 'string' && list.includes('gantry doctor')) throw new Error(list);
    await delay(1000);
  }
}

async function failJobs(server: Server, total: number, print: (line: string) => void): Promise<void> {
  const options = await clientOptions(server);
  const admin = new AdminClient(options);
  const producer = new Producer({ ...options, group: 'shop', sendTimeoutMs: 60_000 });
  let [sent, failed] = [0, 0];
  const handler = (): never => {
    failed++;
    throw new Error('connect ECONNREFUSED 10.0.0.7:25');
  };
  const retryDelayMs = 60_000 * Number(values['delay-minutes']);
  const worker = new Worker({ ...options, group: GROUP, retryDelayMs, concurrency: 256, handler });
  try {
    for (const client of [admin, producer]) await client.start();
    await admin.createTopic(TOPIC, { readQueueNums: 8, writeQueueNums: 8 });
    worker.subscribe(TOPIC);
    await worker.start();
    let before = { jobs: 0, bytes: 0 };
    for (const jobs of [...SIZES.filter((size) => size < total), total]) {
      while (failed < jobs) {
        const count = sent - failed < MAX_AHEAD ? Math.min(BATCH, jobs - sent) : 0;
        const messages = Array.from({ length: count }, () => messageOf(sent++));
        await server.whileUp<unknown>(count > 0 ? producer.sendBatch(messages) : delay(20));
      }
      await untilCounted(server, admin, jobs);
      const countMs = await server.cpuMsOf(() => admin.listJobs(GROUP, { count: 0 }));
      const keyMs = await server.cpuMsOf(() => admin.listJobs(GROUP, { key: 'order-4711' }));
      const { bytes } = await server.probe(true);
      const each = Math.round((bytes - before.bytes) / (jobs - before.jobs));
      const costs = `${each} bytes for each further job, ${countMs} ms to count, ${keyMs} ms to select by key`;
      if (before.jobs > 0) print(`${jobs} jobs: ${costs}`);
      before = { jobs, bytes };
    }
  } catch (error) {
    throw new Error(`after ${failed} failures, ${errorText(error)}`);
  } finally {
    await Promise.allSettled([worker, producer, admin].map((client) => client.close()));
  }
}

function messageOf(n: number) {
  const traceparent = `00-${n.toString(16).padStart(32, '0')}-00f067aa0ba902b7-01`;
  return { topic: TOPIC, body: `mail ${n}`, keys: `order-${n}`, properties: { traceparent } };
}

async function measure(name: string, bin: string): Promise<void> {
  const print = (line: string): void => void process.stdout.write(`${name}: ${line}\n`);
  const folder = mkdtempSync(join(tmpdir(), 'gantry-bench-'));
  const total = Number(values.jobs);
  let server = new Server(bin, folder);
  try {
    await failJobs(server, total, print);
    await server.stop('SIGTERM');
    server = new Server(bin, folder);
    const admin = new AdminClient(await clientOptions(server));
    await admin.start();
    await untilCounted(server, admin, total).finally(() => admin.close());
    const { bytes, cpuMs } = await server.probe(true);
    print(`a restart has counted them after ${Math.round(cpuMs)} ms, with ${Math.round(bytes / 1e6)} MB in use`);
  } catch (error) {
    print(errorText(error));
  } finally {
    await server.stop('SIGKILL');
    rmSync(folder, { recursive: true, force: true });
  }
}

const { against } = values;
await measure('this version', join(import.meta.dirname, '../lib/gantry.js'));
await measure(against, against.endsWith('.js') ? resolve(against) : (await build(against)).bin);
process.exit(0);
