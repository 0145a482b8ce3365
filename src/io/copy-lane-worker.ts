// This is the thread of node-copy-lane.ts. It works off the jobs of the ring in their order.

import { parentPort, workerData } from 'node:worker_threads';
import { loadKoffi } from '../common/index.ts';
import { CachedReader } from './cached-read.ts';
import { JobField, JobKind, jobAt, nextCount, type Ring, RingWord } from './copy-lane-ring.ts';

const { words, jobs } = workerData as Ring;
const reader = new CachedReader();
const pwrite = loadKoffi()
  .load(null)
  .func('intptr_t pwrite(int fd, uintptr_t source, size_t length, int64_t position)') as (
  ...values: number[]
) => number;
let wasShort = false;

/** Returns the number of bytes before the first one that the page cache lacks. */
function gather(job: number): number {
  const fd = jobs[job + JobField.DESCRIPTOR]!;
  const address = jobs[job + JobField.ADDRESS]!;
  const end = job + JobField.RANGES + jobs[job + JobField.RANGE_FIELDS]!;
  let total = 0;
  for (let range = job + JobField.RANGES; range < end; range += 2) {
    const length = jobs[range + 1]!;
    const got = reader.read(fd, address + total, length, jobs[range]!);
    total += got;
    if (got < length) break;
  }
  return total;
}

function write(job: number): number {
  const address = jobs[job + JobField.ADDRESS]!;
  const position = jobs[job + JobField.RANGES]!;
  const length = jobs[job + JobField.RANGES + 1]!;
  const isSkipped = (wasShort && jobs[job + JobField.KIND] === JobKind.NEXT_WRITE) || !Number.isSafeInteger(address);
  const written = isSkipped ? 0 : Math.max(0, pwrite(jobs[job + JobField.DESCRIPTOR]!, address, length, position));
  wasShort = written < length;
  return written;
}

// The first message says that the thread is ready.
parentPort!.postMessage(null);
for (let done = 0; ; ) {
  Atomics.wait(words, RingWord.ASKED, done);
  const asked = Atomics.load(words, RingWord.ASKED);
  if (asked < 0) break;
  if (asked === done) continue;
  const job = jobAt(done);
  jobs[job + JobField.RESULT] = jobs[job + JobField.KIND] === JobKind.GATHER ? gather(job) : write(job);
  done = nextCount(done);
  Atomics.store(words, RingWord.DONE, done);
  if (Atomics.exchange(words, RingWord.NOTIFIED, 1) === 0) parentPort!.postMessage(null);
}
parentPort!.close();
