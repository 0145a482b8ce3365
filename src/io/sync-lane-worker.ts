// This is the thread of node-sync-lane.ts. It waits for a file descriptor, syncs or writes it, and reports the result.

import * as fs from 'node:fs';
import { parentPort, workerData } from 'node:worker_threads';
import type { SystemFailure } from './io-error.ts';
import { BYTES_AT, LaneState, LaneWord, POSITION_AT } from './sync-lane-words.ts';

const words = workerData as Int32Array;
const position = new Float64Array(words.buffer, POSITION_AT, 1);
const bytes = new Uint8Array(words.buffer, BYTES_AT);

function work(fd: number, length: number): void {
  if (length === 0) fs.fdatasyncSync(fd);
  for (let at = 0; at < length;) at += fs.writeSync(fd, bytes, at, length - at, position[0]! + at);
}

let seen = 0;
for (;;) {
  Atomics.wait(words, LaneWord.REQUEST, seen);
  const request = Atomics.load(words, LaneWord.REQUEST);
  if (request < 0) break;
  if (request === seen) continue;
  seen = request;
  let failure: SystemFailure | null = null;
  Atomics.store(words, LaneWord.STATE, LaneState.SYNCING);
  try {
    work(words[LaneWord.DESCRIPTOR]!, words[LaneWord.LENGTH]!);
    Atomics.store(words, LaneWord.STATE, LaneState.SYNCED);
  } catch (error) {
    Atomics.store(words, LaneWord.STATE, LaneState.FAILED);
    const { code = String(error), errno } = error as SystemFailure;
    failure = { code, errno };
  }
  parentPort!.postMessage(failure);
}
parentPort!.close();
