// This is the thread of node-read-thread.ts. It answers each job, in their order, with the number of bytes read.

import { readSync } from 'node:fs';
import { parentPort, workerData } from 'node:worker_threads';
import { attempt } from '../common/index.ts';
import { Advice, advise } from './read-advice.ts';

const memory = new Uint8Array(workerData as SharedArrayBuffer);

function gather(fd: number, at: number, ranges: readonly number[]): number {
  // This lets the disk work on all ranges in parallel.
  for (let i = 0; i < ranges.length; i += 2) advise(fd, Advice.WILLNEED, ranges[i]!, ranges[i + 1]!);
  let total = 0;
  for (let i = 0; i < ranges.length; i += 2) {
    const length = ranges[i + 1]!;
    const got = attempt(() => readSync(fd, memory, at + total, length, ranges[i]!)) ?? 0;
    total += got;
    if (got < length) break;
  }
  return total;
}

parentPort!.on('message', (job: Parameters<typeof gather> | null) => {
  if (job === null) parentPort!.close();
  else parentPort!.postMessage(gather(...job));
});
// The first message says that the thread is ready.
parentPort!.postMessage(null);
