// What an outage costs the program that holds a producer, which goes on with 4,000 sends a second.
//
//   npm run bench -- client-outage -- dead|electing|paused [SECONDS]
//
// `dead` is a broker without replicas, `electing` one whose slave never becomes master, and `paused` takes no bytes. The default
// is ten minutes. It fails if memory grows, or if the event loop stands for 100 ms. On Linux that is the CPU time of the loop's
// thread, so that other work on the machine doesn't count.

import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { FakeCluster } from '../../src/client/fake-cluster.test.support.ts';
import { Producer } from '../../src/client/index.ts';
import { silentLogger, systemClock } from '../../src/common/index.ts';

const [kind = 'dead', seconds = '600'] = process.argv.slice(2);
const SENDS_PER_MS = 4;
const MAX_STAND_MS = 100;
const MAX_GROWTH_MB = 30;
/** Memory is compared with that after this time, when the bounded queues are full. */
const SETTLED_MS = 20_000;
const THREAD_TIME = '/proc/self/schedstat';
const body = Buffer.alloc(1024, 'x');

const cluster = await FakeCluster.open({ T: 4 });
const paused = createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1');
await once(paused, 'listening');
const pausedAddress = `127.0.0.1:${(paused.address() as AddressInfo).port}`;
const { address } = cluster.broker;
if (kind !== 'dead') {
  cluster.addresses.set('a', kind === 'paused' ? { 0: pausedAddress } : { 0: address, 1: pausedAddress });
}
const producer = new Producer({ ...cluster.options(), group: 'P', clock: systemClock, logger: silentLogger });
await producer.start();
await producer.publishQueues('T');
await cluster.broker.close();

function busyMs(): number {
  return existsSync(THREAD_TIME) ? Number.parseInt(readFileSync(THREAD_TIME, 'utf8'), 10) / 1e6 : performance.now();
}

function memoryMb(): number {
  globalThis.gc!();
  const { external, heapUsed } = process.memoryUsage();
  return Math.round((external + heapUsed) / 1e6);
}

let sent = 0;
let failed = 0;
let longestText = 0;
let longestStand = 0;
const note = (error: Error): void => {
  failed++;
  longestText = Math.max(longestText, error.message.length);
};
const memory: number[] = [];
const start = performance.now();
for (let now = 0; now < Number(seconds) * 1000; now = performance.now() - start) {
  if (now > SETTLED_MS * (memory.length + 1)) memory.push(memoryMb());
  const before = busyMs();
  // After a pause of the whole process it catches up in small steps.
  const due = Math.min(now * SENDS_PER_MS, sent + 150 * SENDS_PER_MS);
  for (; sent < due; sent++) producer.send({ topic: 'T', body }).catch(note);
  await sleep(5);
  longestStand = Math.max(longestStand, busyMs() - before);
}
console.log(`${kind}: ${sent} sends, ${failed} failed; the longest error has ${longestText} characters`);
console.log(
  `the loop stood for at most ${Math.round(longestStand)} ms; MB in use every ${SETTLED_MS / 1000} s: ${memory.join(' ')}`,
);
process.exit(longestStand < MAX_STAND_MS && Math.max(...memory) - memory[0]! < MAX_GROWTH_MB ? 0 : 1);
