// This is the thread of node-copy-lane.ts. It works off the jobs of the ring in their order.

import { parentPort, workerData } from 'node:worker_threads';
import { CachedReader } from './cached-read.ts';
import { JobField, jobAt, nextCount, type Ring, RingWord } from './copy-lane-ring.ts';

const { words, jobs } = workerData as Ring;
const reader = new CachedReader();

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

// The first message says that the thread is ready.
parentPort!.postMessage(null);
for (let done = 0; ; ) {
  Atomics.wait(words, RingWord.ASKED, done);
  const asked = Atomics.load(words, RingWord.ASKED);
  if (asked < 0) break;
  if (asked === done) continue;
  jobs[jobAt(done) + JobField.RESULT] = gather(jobAt(done));
  done = nextCount(done);
  Atomics.store(words, RingWord.DONE, done);
  if (Atomics.exchange(words, RingWord.NOTIFIED, 1) === 0) parentPort!.postMessage(null);
}
parentPort!.close();
