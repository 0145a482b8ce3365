// Measures what a long outage costs a broker with a small heap, beside an earlier version. All jobs have a key and a
// trace context, fail once, and then wait for their retry. The figures are the broker's own CPU time and memory.
//
//   npm run bench -- job-outage -- [--against COMMIT_OR_BIN] [--jobs 1000000] [--heap 256] [--delay-minutes 120]

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { AdminClient, Producer, Worker } from '../../src/client/index.ts';
import { errorText } from '../../src/common/index.ts';
import { build, RELEASES } from '../../test/promises/releases.ts';
import { ProbedBroker } from './probed-broker.ts';

const TOPIC = 'mails';
const GROUP = 'mailer';
const BATCH = 250;
/** The producer waits when it is this far ahead of the failures, so that the log stays in the page cache. */
const MAX_AHEAD = 20_000;
/** The first size only warms the broker up, and fills its buffers. */
const SIZES = [20_000, 50_000, 100_000, 300_000, 1_000_000];

const { values } = parseArgs({
  options: {
    against: { type: 'string', default: RELEASES.at(-1)!.commit },
    jobs: { type: 'string', default: '1000000' },
    heap: { type: 'string', default: '256' },
    'delay-minutes': { type: 'string', default: '120' },
  },
});

async function untilCounted(server: ProbedBroker, admin: AdminClient, count: number): Promise<void> {
  for (;;) {
    const list = await server.whileUp(admin.listJobs(GROUP, { count: 0 }).catch(errorText));
    if (typeof list !== 'string' && list.waiting === count) return;
    if (typeof list === 'string' && list.includes('gantry doctor')) throw new Error(list);
    await delay(1000);
  }
}

async function failJobs(server: ProbedBroker, total: number, print: (line: string) => void): Promise<void> {
  const options = await server.clientOptions();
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
  let server = new ProbedBroker(bin, folder, Number(values.heap));
  try {
    await failJobs(server, total, print);
    await server.stop('SIGTERM');
    server = new ProbedBroker(bin, folder, Number(values.heap));
    const admin = new AdminClient(await server.clientOptions());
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
await measure('this version', join(import.meta.dirname, '../../lib/gantry.js'));
await measure(against, against.endsWith('.js') ? resolve(against) : (await build(against)).bin);
process.exit(0);
