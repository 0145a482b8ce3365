// These threads parse the log if much of it must be scanned (RocketMQ calls this enableBuildConsumeQueueConcurrently).
// They are created with the first range and end when the store has started. If a thread can't be created, or dies, its
// ranges are parsed on the main thread instead.

import { SHARE_ENV, Worker } from 'node:worker_threads';
import { errorText, type Logger } from '../../../common/index.ts';
import type { Verify } from '../../../message/index.ts';
import { RANGE_BYTES, type RangeMemory, type ScanRange } from './scan-range.ts';

export interface RangeTask {
  id: number;
  memory: RangeMemory;
  base: number;
  length: number;
  verify: Verify;
}

export interface RangeAnswer {
  id: number;
  count: number;
}

/**
 * There is seldom more than one free core beside the main thread. The second thread works while the first waits for its
 * next range.
 */
const THREADS = 2;

interface Waiting {
  range: ScanRange;
  done: () => void;
  thread: number;
}

export class ScanPool {
  readonly rangeBytes: number;
  /** Shorter scans do without threads. */
  readonly minBytes: number;
  /** The number of ranges that threads have parsed. */
  parsed = 0;
  readonly #logger: Logger;
  readonly #workers: Array<Worker | undefined> = [];
  readonly #waiting = new Map<number, Waiting>();
  #next = 0;

  constructor(logger: Logger, rangeBytes: number = RANGE_BYTES, minBytes: number = 4 * rangeBytes) {
    this.#logger = logger;
    this.rangeBytes = rangeBytes;
    this.minBytes = minBytes;
  }

  /** Resolves when the range is parsed. It never fails. */
  parse(range: ScanRange): Promise<void> {
    const id = this.#next++;
    const thread = id % THREADS;
    return new Promise((resolve) => {
      try {
        if (!(thread in this.#workers)) this.#workers[thread] = this.#start(thread);
        const worker = this.#workers[thread];
        if (worker !== undefined) {
          this.#waiting.set(id, { range, done: resolve, thread });
          const { memory, base, length, verify } = range;
          worker.postMessage({ id, memory, base, length, verify } satisfies RangeTask);
          return;
        }
      } catch (error) {
        this.#waiting.delete(id);
        this.#lost(thread, error);
      }
      range.parse();
      resolve();
    });
  }

  async close(): Promise<void> {
    const workers = this.#workers.splice(0);
    await Promise.all(workers.map((worker) => worker?.removeAllListeners('exit').terminate()));
  }

  #start(thread: number): Worker {
    const worker = new Worker(new URL('./scan-thread.js', import.meta.url), {
      name: 'gantry-parse',
      execArgv: [],
      env: SHARE_ENV,
    });
    worker.on('message', ({ id, count }: RangeAnswer) => {
      const waiting = this.#waiting.get(id);
      if (waiting === undefined) return;
      this.#waiting.delete(id);
      waiting.range.count = count;
      this.parsed++;
      waiting.done();
    });
    let cause: unknown = 'it ended';
    worker.on('error', (error) => {
      cause = error;
    });
    worker.on('exit', () => this.#lost(thread, cause));
    return worker;
  }

  #lost(thread: number, cause: unknown): void {
    this.#workers[thread] = undefined;
    this.#logger.warn(`a thread that parses the log is not there (${errorText(cause)}): the loop does its share`);
    for (const [id, waiting] of this.#waiting) {
      if (waiting.thread !== thread) continue;
      this.#waiting.delete(id);
      waiting.range.parse();
      waiting.done();
    }
  }
}
