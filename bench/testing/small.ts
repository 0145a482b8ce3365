// `npm run bench:small` compares the cost of a test broker and an idle server with their budgets. Each figure is the
// median of several runs in separate processes. The machine should otherwise be idle.

import { fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Producer, SimpleConsumer } from 'rocketmq-client-nodejs';
import { memory } from '../../src/cli/bench/index.ts';

const LIB = new URL('../../lib/', import.meta.url);
const ROUNDS = 5;
const MANY = 50;
const SETTLE_MS = 3000;
const TOPIC = 'Orders';

interface Figure {
  readonly title: string;
  readonly unit: string;
  readonly most: number;
  readonly measure: () => Promise<number>;
}

/** As an application gets it. */
async function startBroker(): Promise<import('../../src/testing/index.ts').TestBroker> {
  const testing = (await import(new URL('testing.js', LIB).href)) as typeof import('../../src/testing/index.ts');
  return await testing.startBroker();
}

async function firstSendMs(): Promise<number> {
  await import(new URL('testing.js', LIB).href);
  const began = performance.now();
  const broker = await startBroker();
  await broker.publish(TOPIC, 'first');
  return performance.now() - began;
}

async function manyBrokersMb(): Promise<number> {
  for (let i = 0; i < MANY; i++) await (await startBroker()).publish(TOPIC, 'first');
  return memory(process.pid).rssMb;
}

/** With a producer and a consumer of the client for Node, whose receive waits for a message. */
async function stopMs(): Promise<number> {
  const broker = await startBroker();
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const options = { endpoints: broker.grpcAddress, namespace: '', logger };
  const producer = new Producer({ ...options, topic: TOPIC });
  const consumer = new SimpleConsumer({ ...options, consumerGroup: 'readers', subscriptions: new Map([[TOPIC, '*']]) });
  await Promise.all([producer.startup(), consumer.startup()]);
  await producer.send({ topic: TOPIC, body: Buffer.from('first') });
  for (const message of await consumer.receive(1)) await consumer.ack(message);
  consumer.receive(1).catch(() => {});
  await delay(200);
  const began = performance.now();
  await broker.stop();
  return performance.now() - began;
}

async function idleMb(): Promise<number> {
  const dir = mkdtempSync(join(tmpdir(), 'gantry-small-'));
  const free = ['--port', '0', '--namesrv-port', '0', '--proxy-port', '0'];
  const args = [fileURLToPath(new URL('gantry.js', LIB)), 'start', '--json', '--store', join(dir, 'store'), ...free];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'ignore'] });
  try {
    await once(child.stdout, 'data');
    await delay(SETTLE_MS);
    return memory(child.pid!).rssMb;
  } finally {
    child.kill();
    await once(child, 'close');
    rmSync(dir, { recursive: true, force: true });
  }
}

const figures: readonly Figure[] = [
  { title: 'startBroker() to the first accepted send', unit: 'ms', most: 200, measure: firstSendMs },
  { title: `${MANY} brokers in one process`, unit: 'MB', most: 600, measure: manyBrokersMb },
  { title: 'stop() with gRPC clients connected', unit: 'ms', most: 50, measure: stopMs },
  { title: 'npm start, idle', unit: 'MB', most: 100, measure: idleMb },
];

const [, file, chosen] = process.argv;
if (chosen !== undefined) {
  const value = await figures[Number(chosen)]!.measure();
  // Clients that have lost their broker go on connecting for ever.
  process.send!(value, () => process.exit(0));
} else {
  for (const [i, { most, title, unit }] of figures.entries()) {
    const values: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      const [value] = await once(fork(file!, [String(i)]), 'message');
      values.push(value as number);
    }
    values.sort((a, b) => a - b);
    const shown = (value: number): string => value.toFixed(0).padStart(4);
    const [least, median, largest] = [values[0]!, values[values.length >> 1]!, values.at(-1)!].map(shown);
    const text = `${title.padEnd(44)}${median} ${unit} (${least!.trim()} to ${largest!.trim()}), at most ${most} wanted`;
    process.stdout.write(`${text}\n`);
  }
}
