// Measures what no broker can exceed on this machine: a server that answers at once and stores nothing, a plain
// sequential write, a write with a sync, and a loop that copies records from a file to a socket.

import { execFileSync } from 'node:child_process';
import { closeSync, fdatasyncSync, openSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { Child } from '../../test/interop/child.ts';
import { prepareGo } from '../../test/interop/toolchain.ts';
import { drive, type SendOptions } from '../load/drive.ts';
import { type Effort, type Figures, sendFigures, sendOptions } from '../throughput/workloads.ts';

export type Limit = 'echo' | 'write' | 'sync' | 'loop';

/** A record of the log is about this much larger than its body. */
const RECORD_OVERHEAD = 170;
/** The brokers' logs grow by files of this size. */
const FILE_BYTES = 2 ** 30;
const WRITE_BYTES = 256 << 10;
const SYNCED_RECORDS = 4096;
const MAX_WRITTEN_BYTES = 3 * FILE_BYTES;

/** The server is written in Go, so that the limit doesn't contain the cost of Node. */
export async function measureEcho(
  shape: Partial<SendOptions>,
  base: string,
  effort: Effort,
  say: (line: string) => void,
): Promise<Figures> {
  const echo = Child.client('echo', prepareGo(say, 'peers/echo'), [], { logFile: join(base, 'echo.log') });
  try {
    const addr = await echo.until('listens', (rows) => rows[0]?.['address'] as string | undefined);
    const options = sendOptions({ addr, pid: echo.pid, brokerName: 'echo' }, effort, shape);
    return sendFigures(await drive('send', options, effort.loadgen));
  } finally {
    await echo.kill();
  }
}

/** Measures the system calls alone that pulls of `count` such records need. */
export function measureLoop(
  { size, count }: Partial<SendOptions>,
  base: string,
  { seconds }: Effort,
  say: (line: string) => void,
): Figures {
  const words = [join(base, 'plain-reads'), size! + RECORD_OVERHEAD, count, seconds].map(String);
  return { 'broker CPU µs/msg': Number(execFileSync(prepareGo(say, 'peers/reads'), words, { encoding: 'utf8' })) };
}

/** Appends as many bytes as the records of such bodies have, without a sync. */
export function measureWrite(size: number, base: string, { seconds }: Effort): Figures {
  const path = join(base, 'plain-write');
  const chunk = Buffer.alloc(WRITE_BYTES, 'x');
  const file = openSync(path, 'w');
  try {
    const start = performance.now();
    let written = 0;
    while (performance.now() - start < 1000 * seconds && written < MAX_WRITTEN_BYTES) written += writeSync(file, chunk);
    const perSecond = (1000 * written) / (performance.now() - start);
    return { 'sends/s': perSecond / (size + RECORD_OVERHEAD), 'MB/s': perSecond / 1e6 };
  } finally {
    closeSync(file);
    rmSync(path);
  }
}

/** Writes the records of one send from each connection and syncs them, again and again, into blocks that the file has. */
export function measureSync({ conns, size }: Partial<SendOptions>, base: string, { seconds }: Effort): Figures {
  const path = join(base, 'plain-sync');
  const records = Buffer.alloc(conns! * (size! + RECORD_OVERHEAD), 'x');
  const file = openSync(path, 'w');
  try {
    for (let i = 0; i < SYNCED_RECORDS; i++) writeSync(file, records);
    fdatasyncSync(file);
    const start = performance.now();
    let syncs = 0;
    for (; performance.now() - start < 1000 * seconds; syncs++) {
      writeSync(file, records, 0, records.length, (syncs % SYNCED_RECORDS) * records.length);
      fdatasyncSync(file);
    }
    const ms = (performance.now() - start) / syncs;
    return { 'sends/s': (1000 * conns!) / ms, 'sync µs': 1000 * ms };
  } finally {
    closeSync(file);
    rmSync(path);
  }
}
