// This is the thread of node-copy-lane.ts. It works off the jobs of the ring in their order.

import { parentPort, workerData } from 'node:worker_threads';
import { loadKoffi } from '../common/index.ts';
import { JobField, jobAt, nextCount, type Ring, RingWord } from './copy-lane-ring.ts';

const { words, jobs } = workerData as Ring;
const pwrite = loadKoffi()
  .load(null)
  .func('intptr_t pwrite(int fd, uintptr_t source, size_t length, int64_t position)') as (
  ...values: number[]
) => number;
let wasShort = false;

function write(job: number): number {
  const address = jobs[job + JobField.ADDRESS]!;
  const position = jobs[job + JobField.POSITION]!;
  const length = jobs[job + JobField.LENGTH]!;
  const isSkipped = (wasShort && jobs[job + JobField.FOLLOWS] === 1) || !Number.isSafeInteger(address);
  const written = isSkipped ? 0 : Math.max(0, pwrite(jobs[job + JobField.DESCRIPTOR]!, address, length, position));
  wasShort = written < length;
  return written;
}

// The first message says that the thread is ready.
parentPort!.postMessage(null);
for (let done = 0; ;) {
  Atomics.wait(words, RingWord.ASKED, done);
  const asked = Atomics.load(words, RingWord.ASKED);
  if (asked < 0) break;
  if (asked === done) continue;
  const job = jobAt(done);
  jobs[job + JobField.RESULT] = write(job);
  done = nextCount(done);
  Atomics.store(words, RingWord.DONE, done);
  if (Atomics.exchange(words, RingWord.NOTIFIED, 1) === 0) parentPort!.postMessage(null);
}
parentPort!.close();
