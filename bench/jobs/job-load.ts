// Adds jobs, works them off, and prints both rates as JSON. A first pass with a fifth of the jobs is not measured.
//
//   job-load.js COUNT Gantry NAMESRV_ADDR
//   job-load.js COUNT BullMQ REDIS_PORT NODE_MODULES

import { createRequire } from 'node:module';
import { join } from 'node:path';
import { Producer, Worker } from '../../src/client/index.ts';

const CONCURRENCY = 64;
/** Its JSON has 256 bytes. */
const JOB = { text: 'x'.repeat(245) };

interface Closable {
  close(): Promise<void>;
}

interface JobQueue extends Closable {
  add(): Promise<unknown>;
  /** Starts a worker, whose `close` resolves when the server knows all results. */
  work(handler: (job: unknown) => Promise<void>): Promise<Closable>;
}

const [countText, kind, address = '', modules = ''] = process.argv.slice(2);

async function gantryQueue(topic: string): Promise<JobQueue> {
  const options = { namesrvAddr: address, group: topic };
  const producer = new Producer(options);
  await producer.start();
  return {
    add: () => producer.send({ topic, json: JOB }),
    async work(handle) {
      const worker = new Worker({ ...options, concurrency: CONCURRENCY, handler: (message) => handle(message.json()) });
      worker.subscribe(topic);
      await worker.start();
      return worker;
    },
    close: () => producer.close(),
  };
}

async function bullQueue(name: string): Promise<JobQueue> {
  const bull = createRequire(join(modules, 'any.js'))('bullmq');
  const connection = { host: '127.0.0.1', port: Number(address) };
  const queue = new bull.Queue(name, { connection });
  await queue.waitUntilReady();
  return {
    add: () => queue.add('job', JOB),
    work: async (handle) => new bull.Worker(name, handle, { connection, concurrency: CONCURRENCY }),
    close: () => queue.close(),
  };
}

async function pass(count: number): Promise<Record<string, number>> {
  const queue = await (kind === 'Gantry' ? gantryQueue : bullQueue)(`jobs-${process.pid}-${count}`);
  const began = performance.now();
  let toAdd = count;
  const adder = async (): Promise<void> => {
    while (toAdd-- > 0) await queue.add();
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, adder));
  const added = performance.now();
  let toHandle = count;
  let worker: Promise<Closable> | undefined;
  await new Promise<void>((resolve) => {
    worker = queue.work(async () => {
      if (--toHandle === 0) resolve();
    });
  });
  await (await worker!).close();
  const handled = performance.now();
  await queue.close();
  return { 'added/s': (1000 * count) / (added - began), 'handled/s': (1000 * count) / (handled - added) };
}

await pass(Number(countText) / 5);
process.stdout.write(`${JSON.stringify(await pass(Number(countText)))}\n`);
