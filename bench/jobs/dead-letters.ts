// Selects and replays 400 dead letters behind 100,000 others, and then drops those others. Meanwhile a producer sends one
// message after the other. The figures are the time of each step, the broker's memory, and the slowest send.
//
//   npm run bench -- dead-letters -- [--letters 100000] [--heap 128]

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { AdminClient, Producer, type ReceivedMessage, Worker } from '../../src/client/index.ts';
import { ProbedBroker } from './probed-broker.ts';

const TOPIC = 'mails';
const GROUP = 'mailer';
const WANTED = 400;
const BATCH = 200;
const BODY_BYTES = 1024;
const SEND_PAUSE_MS = 2;
const PROBE_PAUSE_MS = 100;

const { values } = parseArgs({
  options: { letters: { type: 'string', default: '100000' }, heap: { type: 'string', default: '128' } },
});

/** Lets a Worker give up the poison first, and then the letters that are wanted. */
async function makeLetters(broker: ProbedBroker, admin: AdminClient, producer: Producer): Promise<void> {
  const handler = (message: ReceivedMessage): never => {
    throw new Error(message.text().startsWith('poison') ? 'no such user' : 'connect ECONNREFUSED');
  };
  const options = { group: GROUP, maxReconsumeTimes: 0, concurrency: 256, handler };
  const worker = new Worker({ ...(await broker.clientOptions()), ...options });
  worker.subscribe(TOPIC);
  await worker.start();
  let sent = 0;
  for (const [name, count] of [['poison', Number(values.letters)] as const, ['wanted', WANTED] as const]) {
    const message = { topic: TOPIC, body: name.padEnd(BODY_BYTES) };
    for (const end = sent + count; sent < end; sent += BATCH) await producer.sendBatch(Array(BATCH).fill(message));
    while ((await admin.listDeadJobs(GROUP, { count: 0 }).catch(() => undefined))?.dead !== sent) await delay(2000);
  }
  await worker.close();
}

async function measure(
  name: string,
  broker: ProbedBroker,
  producer: Producer,
  work: () => Promise<number>,
): Promise<void> {
  const before = await broker.probe(true);
  let isOver = false;
  let slowestMs = 0;
  let mostBytes = before.bytes;
  const send = async (): Promise<void> => {
    for (; !isOver; await delay(SEND_PAUSE_MS)) {
      const startMs = performance.now();
      await producer.send({ topic: 'orders', body: 'paid' });
      slowestMs = Math.max(slowestMs, performance.now() - startMs);
    }
  };
  const watch = async (): Promise<void> => {
    for (; !isOver; await delay(PROBE_PAUSE_MS)) mostBytes = Math.max(mostBytes, (await broker.probe(false)).bytes);
  };
  const beside = Promise.all([send(), watch()]);
  const startMs = performance.now();
  const letters = await broker.whileUp(work());
  const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
  isOver = true;
  await beside;
  const memory = `at most ${Math.round((mostBytes - before.bytes) / 1e6)} MB more memory, including garbage`;
  process.stdout.write(
    `${name}: ${letters} letters in ${seconds} s, ${memory}, slowest send ${Math.round(slowestMs)} ms\n`,
  );
}

const folder = mkdtempSync(join(tmpdir(), 'gantry-bench-'));
const broker = new ProbedBroker(join(import.meta.dirname, '../../lib/gantry.js'), folder, Number(values.heap));
try {
  const options = await broker.clientOptions();
  const admin = new AdminClient(options);
  const producer = new Producer({ ...options, group: 'shop', sendTimeoutMs: 60_000 });
  for (const client of [admin, producer]) await client.start();
  for (const topic of [TOPIC, 'orders']) await admin.createTopic(topic);
  await makeLetters(broker, admin, producer);
  await producer.send({ topic: 'orders', body: 'warm-up' });
  const wanted = { error: 'ECONNREFUSED' };
  await measure('idle', broker, producer, () => delay(2000, 0));
  await measure('list', broker, producer, async () => (await admin.listDeadJobs(GROUP, wanted)).dead);
  await measure('retry', broker, producer, async () => (await admin.retryDeadJobs(GROUP, wanted)).changed);
  await measure('drop', broker, producer, async () => (await admin.dropDeadJobs(GROUP)).changed);
} finally {
  await broker.stop('SIGKILL');
  rmSync(folder, { recursive: true, force: true });
}
process.exit(0);
