// The dashboard of a broker with 5,000 topics and 200 groups: how soon it shows data, and what watching costs sends.
//
//   npm run bench -- dashboard -- [--rounds 4] [--seconds 10]

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { cpuMicros } from '../../src/cli/bench/index.ts';
import { Ports } from '../../src/common/free-ports.test.support.ts';
import { launchBrowser } from '../../test/interop/browser.ts';
import { GantrySystem } from '../../test/interop/gantry-system.ts';
import type { RunningBroker } from '../../test/interop/system.ts';
import { ROOT } from '../../test/interop/toolchain.ts';
import { drive } from '../load/drive.ts';

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '4' }, seconds: { type: 'string', default: '10' } },
});
const seconds = Number(values.seconds);

const TIME_OF_FIRST_ROW = `(async () => {
  while (!document.querySelector('.scroll td')) await new Promise(requestAnimationFrame);
  await new Promise(requestAnimationFrame);
  return performance.now();
})()`;

function writeTables(folder: string): void {
  const write = (file: string, table: string, length: number, entry: (i: number) => [string, object]): void => {
    writeFileSync(
      join(folder, file),
      JSON.stringify({ [table]: Object.fromEntries(Array.from({ length }, (_, i) => entry(i))) }),
    );
  };
  mkdirSync(folder, { recursive: true });
  write('topics.json', 'topicConfigTable', 5000, (i) => [
    `t${i}`,
    { topicName: `t${i}`, readQueueNums: 8, writeQueueNums: 8, perm: 6 },
  ]);
  write('subscriptionGroup.json', 'subscriptionGroupTable', 200, (i) => [`g${i}`, { groupName: `g${i}` }]);
  write('consumerOffset.json', 'offsetTable', 200, (i) => [`t${i}@g${i}`, { 0: 0 }]);
}

async function firstPaints(url: string): Promise<void> {
  const browser = await launchBrowser();
  try {
    for (const route of ['overview', 'topics']) {
      const page = await browser.newPage();
      await page.goto(`${url}/#/${route}`, { waitUntil: 'commit' });
      const shown = await page.evaluate<number>(TIME_OF_FIRST_ROW);
      console.log(`${route}: data shown after ${Math.round(shown)} ms, with an empty cache`);
      await page.close();
    }
  } finally {
    await browser.close();
  }
}

/** Asks as an open overview does. A browser here would take CPU from the load generator. */
async function watched<T>(url: string, work: () => Promise<T>): Promise<T> {
  const ask = (path: string) => fetch(`${url}/api/${path}`).then((response) => response.json());
  const timers = [
    setInterval(() => ask(`overview?since=${Date.now() - 1000}`), 1000),
    setInterval(() => ask('session'), 5000),
  ];
  return work().finally(() => timers.forEach(clearInterval));
}

async function costOfWatching(url: string, { brokerAddr: addr, pid }: RunningBroker): Promise<void> {
  const shape = {
    topic: 't0',
    topics: 1,
    queues: 8,
    conns: 8,
    window: 64,
    size: 16,
    batch: 1,
    keys: false,
    light: 0,
    mixQueues: true,
  };
  const send = async () => (await drive('send', { ...shape, addr, pid, seconds, warmup: 0.5 }, undefined)).perSecond;
  const idle = async () => {
    const before = cpuMicros(pid);
    await sleep(2000 * seconds);
    return `${((cpuMicros(pid) - before) / 20_000 / seconds).toFixed(2)} %`;
  };
  console.log(`CPU of the idle broker: ${await watched(url, idle)} watched, ${await idle()} alone`);
  await send();
  const total = { alone: 0, watched: 0 };
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const kind of round % 2 === 0 ? (['alone', 'watched'] as const) : (['watched', 'alone'] as const)) {
      const rate = await (kind === 'alone' ? send() : watched(url, send));
      total[kind] += rate;
      console.log(`${kind}: ${Math.round(rate)} sends a second`);
    }
  }
  console.log(`sends while watched: ${((100 * total.watched) / total.alone).toFixed(1)} % of those alone`);
}

const dir = mkdtempSync(join(tmpdir(), 'gantry-dashboard-'));
let broker: RunningBroker | undefined;
try {
  const ports = new Ports();
  const port = await ports.take();
  writeTables(join(dir, 'store/config'));
  const system = new GantrySystem(ports, dir, join(ROOT, 'dist/lib/gantry.js'));
  broker = await system.startBroker({
    storeDir: join(dir, 'store'),
    plain: true,
    grpcPort: 0,
    conf: { gantryDashboardPort: port },
  });
  await firstPaints(`http://127.0.0.1:${port}`);
  await costOfWatching(`http://127.0.0.1:${port}`, broker);
} finally {
  await broker?.kill();
  rmSync(dir, { recursive: true, force: true });
}
