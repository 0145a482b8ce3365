// Reads many short ranges of a file in one trip to a thread. Node's pool takes a trip for each range, which costs
// several times as much as the read. The thread needs no native package, so it also serves macOS and Windows.

import type { Worker } from 'node:worker_threads';
import { errorText, Fifo, type Logger } from '../common/index.ts';
import type { FileHandle, ReadThread } from './file-system.ts';
import { gatheredBytes } from './gather.ts';
import { startLaneThread } from './lane-thread.ts';

/** Each job has a slot in memory that is shared with the thread. Slots that were never used take no real memory. */
const SLOTS = 16;
const SLOT_BYTES = 256 * 1024;
/** Fewer or longer ranges are cheaper in the pool, since V8 copies slowly out of shared memory. */
const MIN_RANGES = 4;
const MAX_MEAN_BYTES = 8 * 1024;

interface Job {
  readonly slotStart: number;
  readonly done: (bytes: Uint8Array) => void;
}

export class NodeReadThread implements ReadThread {
  readonly #logger: Logger;
  readonly #script: URL;
  readonly #jobs = new Fifo<Job>();
  readonly #freeSlots = Array.from({ length: SLOTS }, (_, slot) => slot * SLOT_BYTES);
  #memory: SharedArrayBuffer | undefined;
  #worker: Worker | undefined;
  #state: 'unused' | 'starting' | 'ready' | 'ended' = 'unused';

  /** `script` is the thread's program. Tests pass one that fails. */
  constructor(logger: Logger, script: URL = new URL('./read-thread-worker.js', import.meta.url)) {
    this.#logger = logger;
    this.#script = script;
  }

  offer(file: FileHandle, ranges: readonly number[], done: (bytes: Uint8Array) => void): boolean {
    const count = ranges.length / 2;
    if (file.fd < 0 || count < MIN_RANGES) return false;
    if (gatheredBytes(ranges) > Math.min(SLOT_BYTES, count * MAX_MEAN_BYTES)) return false;
    if (this.#state === 'unused') this.#start();
    if (this.#state !== 'ready' || this.#freeSlots.length === 0) return false;
    const slotStart = this.#freeSlots.pop()!;
    if (this.#jobs.length === 0) this.#worker!.ref();
    this.#jobs.push({ slotStart, done });
    this.#worker!.postMessage([file.fd, slotStart, ranges]);
    return true;
  }

  async close(): Promise<void> {
    this.#state = 'ended';
    const worker = this.#worker;
    if (worker === undefined) return;
    worker.ref();
    worker.postMessage(null);
    await new Promise((resolve) => worker.once('exit', resolve));
  }

  #start(): void {
    this.#state = 'starting';
    try {
      this.#memory = new SharedArrayBuffer(SLOTS * SLOT_BYTES);
      this.#worker = startLaneThread<number | null>(this.#script, 'gantry-read', this.#memory, {
        onMessage: (length) => {
          if (length !== null) this.#finishJob(length);
          else if (this.#state === 'starting') this.#state = 'ready';
        },
        onExit: (cause) => this.#ended(cause),
      });
    } catch (error) {
      this.#ended(error);
    }
  }

  #finishJob(length: number): void {
    const { slotStart, done } = this.#jobs.shift()!;
    if (this.#jobs.length === 0 && this.#state === 'ready') this.#worker!.unref();
    done(new Uint8Array(this.#memory!, slotStart, length));
    this.#freeSlots.push(slotStart);
  }

  #ended(cause: unknown): void {
    if (this.#state !== 'ended') {
      this.#logger.warn(`the thread for scattered reads has failed (${errorText(cause)}); Node's pool does its work`);
    }
    this.#state = 'ended';
    this.#worker = undefined;
    while (this.#jobs.length > 0) this.#finishJob(0);
  }
}
