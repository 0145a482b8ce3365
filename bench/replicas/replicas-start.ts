// Measures how long `gantry start --replicas 3` takes until it is ready, beside a single broker in the same run:
// `npm run bench -- replicas-start`. A ready group has a master and its replicas in sync.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { print, table } from '../../src/server/terminal/index.ts';

const GANTRY = join(import.meta.dirname, '../../lib/gantry.js');
const FREE_PORTS = ['--port', '--namesrv-port', '--proxy-port'].flatMap((option) => [option, '0']);
const ROUNDS = 3;

async function secondsToReady(store: string, words: readonly string[]): Promise<number> {
  const began = performance.now();
  const args = [GANTRY, 'start', '--json', '--store', store, ...FREE_PORTS, ...words];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'ignore'] });
  const { done } = await createInterface(child.stdout)[Symbol.asyncIterator]().next();
  const seconds = (performance.now() - began) / 1000;
  if (done) throw new Error(`gantry start ${words.join(' ')} has failed`);
  child.kill();
  await once(child, 'exit');
  return seconds;
}

const rows: Array<{ command: string; fresh: number; again: number }> = [];
for (const words of [[], ['--replicas', '3'], ['--brokers', '2', '--replicas', '3']]) {
  const fresh: number[] = [];
  const again: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const store = mkdtempSync(join(tmpdir(), 'gantry-bench-'));
    try {
      for (const times of [fresh, again]) times.push(await secondsToReady(store, words));
    } finally {
      rmSync(store, { recursive: true, force: true });
    }
  }
  const median = (times: number[]): number => times.sort((a, b) => a - b)[ROUNDS >> 1]!;
  rows.push({ command: ['gantry start', ...words].join(' '), fresh: median(fresh), again: median(again) });
}
print(
  table(rows, [
    { title: 'COMMAND', text: (row) => row.command },
    { title: 'NEW STORE', right: true, text: (row) => `${row.fresh.toFixed(2)} s` },
    { title: 'RESTART', right: true, text: (row) => `${row.again.toFixed(2)} s` },
    { title: 'TIMES ONE BROKER', right: true, text: (row) => (row.fresh / rows[0]!.fresh).toFixed(1) },
  ]),
);
