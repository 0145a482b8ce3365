// Compares the stores of a broker group after it has stopped.

import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { AdminRequests } from '../../src/client/index.ts';
import { Subprocess } from '../../src/common/subprocess.test.support.ts';
import type { Mode } from './plan.ts';
import { GANTRY, type Server } from './server.ts';

/** Behind the marker that ends a full file the bytes mean nothing. No record of a run is longer than this. */
const MAX_UNUSED_BYTES = 4096;

export interface LogRange {
  readonly begin: number;
  readonly end: number;
}

export async function logRange(requests: AdminRequests, addr: string): Promise<LogRange> {
  const { table } = (await requests.json<{ table: Record<string, string> }>(addr, 'GET_BROKER_RUNTIME_INFO'))!;
  return { begin: Number(table['commitLogMinOffset']), end: Number(table['commitLogMaxOffset']) };
}

/** Where the shortest log of these running brokers ends. */
export async function commonLogEnd(requests: AdminRequests, brokers: readonly Server[]): Promise<number> {
  return Math.min(...(await Promise.all(brokers.map(async ({ addr }) => (await logRange(requests, addr)).end))));
}

/** `at` is the place of the broker in its group. */
function logFolder(mode: Mode, { store }: Server, at: number): string {
  return join(store, mode === 'dledger' ? `dledger-n${at}/data` : 'commitlog');
}

/** One line for each log that differs from the first before `end`, and for each store that `store verify` finds fault with. */
export async function storeProblems(mode: Mode, brokers: readonly Server[], end: number): Promise<string[]> {
  const logs = brokers.map((broker, at) => hashes(logFolder(mode, broker, at), end));
  const problems = brokers.flatMap(({ name }, at) =>
    logs[at] === logs[0] && logs[0] !== ''
      ? []
      : `the log of ${name} has ${logs[at]}, that of ${brokers[0]!.name} ${logs[0]}`,
  );
  for (const { name, store, confFile } of brokers) {
    const verify = new Subprocess(process.execPath, [GANTRY, 'store', 'verify', store, '-c', confFile]);
    if ((await verify.ended) !== 0) problems.push(`store verify of ${name}: ${verify.output.slice(-500)}`);
  }
  return problems;
}

function hashes(folder: string, end: number): string {
  const names = readdirSync(folder).filter((name) => Number(name) < end);
  const files = names.sort().map((name) => {
    const bytes = readFileSync(join(folder, name));
    const used = bytes.subarray(0, Math.min(end - Number(name), bytes.length - MAX_UNUSED_BYTES));
    return `${Number(name)}=${createHash('sha1').update(used).digest('hex').slice(0, 8)}`;
  });
  return files.join(' ');
}
