// Takes the log of one broker out of the page cache, and leaves the rest of the cache alone. It works on Linux only.

import { execFileSync } from 'node:child_process';
import { closeSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import type { RunningBroker } from '../../test/interop/system.ts';

/** The numbers of these two system calls are the same on x86-64 and ARM. */
const PIDFD_OPEN = 434;
const PROCESS_MADVISE = 440;
const MADV_PAGEOUT = 21;

/** @throws if the broker maps its log, and this process may not take the pages from it, which needs root. */
export async function dropLogFromCache({ pid, storeDir }: RunningBroker): Promise<void> {
  const log = realpathSync(join(storeDir, 'commitlog'));
  execFileSync('sync', ['--file-system', log]);
  await unmapPages(pid, log);
  for (const name of readdirSync(log)) {
    execFileSync('dd', [`if=${join(log, name)}`, 'iflag=nocache', 'count=0', 'status=none']);
  }
}

/** Returns the bytes that a process has had read from disk. */
export function bytesFromDisk(pid: number): number {
  return Number(/^read_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))![1]);
}

/** Linux keeps a page in the cache as long as a process has it mapped, as Java has with its whole log. */
async function unmapPages(pid: number, folder: string): Promise<void> {
  const maps = readFileSync(`/proc/${pid}/maps`, 'utf8').split('\n');
  const ranges = maps.filter((line) => line.includes(`${folder}/`)).map((line) => line.split(/[- ]/, 2));
  if (ranges.length === 0) return;
  const { default: koffi } = await import('koffi');
  const syscall = koffi.load('libc.so.6').func('long syscall(long, long, void *, long, long, long)');
  const handle = syscall(PIDFD_OPEN, pid, null, 0, 0, 0);
  if (handle < 0) throw new Error(`pidfd_open failed with errno ${koffi.errno()}`);
  try {
    for (const range of ranges) {
      const [from, to] = range.map((hex) => BigInt(`0x${hex}`));
      const vector = new BigUint64Array([from!, to! - from!]);
      if (syscall(PROCESS_MADVISE, handle, vector, 1, MADV_PAGEOUT, 0) < 0) {
        throw new Error(`the broker's pages cannot be dropped (errno ${koffi.errno()}); that needs root`);
      }
    }
  } finally {
    closeSync(handle);
  }
}
