// This is the program of a thread that parses ranges of the log, one at a time.

import { parentPort } from 'node:worker_threads';
import type { RangeAnswer, RangeTask } from './scan-pool.ts';
import { ScanRange } from './scan-range.ts';

parentPort?.on('message', (task: RangeTask) => {
  const range = new ScanRange(task.memory);
  range.base = task.base;
  range.length = task.length;
  range.verify = task.verify;
  range.parse();
  const answer: RangeAnswer = { id: task.id, count: range.count };
  parentPort!.postMessage(answer);
});
