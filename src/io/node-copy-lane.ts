// Lets a thread gather the records of long pulls from the page cache, while the loop writes earlier answers to their
// sockets (docs/design/load.md).
//
//   loop: job ─► ring ─► Atomics.notify ─► thread: a read for each range ─► message ─► loop: done
//
// The thread is given the address of the answer's own buffer. Answers in a SharedArrayBuffer would need no address, but
// V8 copies into such memory much more slowly. So a job holds on to its buffer until it is done or the thread has ended.

import type { Worker } from 'node:worker_threads';
import { assert, errorText, Fifo, GantryError, type Logger, systemClock } from '../common/index.ts';
import { cachedReader } from './cached-read.ts';
import { createRing, JobField, jobAt, MAX_JOBS, MAX_RANGES, nextCount, RingWord } from './copy-lane-ring.ts';
import type { CopyLane, DoneBytes, FileHandle } from './file-system.ts';
import { startLaneThread } from './lane-thread.ts';
import { SpareCore } from './spare-core.ts';

/** Handing over costs the loop about as much as reading a quarter of this. */
const MIN_JOB_BYTES = 64 * 1024;
/** Shorter ranges are cheaper to copy from a block of the read cache. */
const MIN_RANGE_BYTES = 2048;
/** After this many jobs in a row that came alone, the loop has nothing to do meanwhile, and a thread only adds delay. */
const MAX_LONE_JOBS = 8;

interface Job {
  readonly file: FileHandle;
  readonly target: Uint8Array;
  readonly done: DoneBytes;
}

export class NodeCopyLane implements CopyLane {
  readonly #logger: Logger;
  readonly #core: Pick<SpareCore, 'isWorthUsing'>;
  readonly #script: URL;
  readonly #ring = createRing();
  readonly #jobs = new Fifo<Job>();
  #worker: Worker | undefined;
  #state: 'unused' | 'starting' | 'ready' | 'ended' = 'unused';
  #asked = 0;
  #collected = 0;
  #loneJobs = MAX_LONE_JOBS;
  #isAskedInTurn = false;
  readonly #endTurn = (): void => {
    this.#isAskedInTurn = false;
  };

  /** `script` is the thread's program. Tests pass one that fails. */
  constructor(
    logger: Logger,
    core: Pick<SpareCore, 'isWorthUsing'> = new SpareCore(),
    script: URL = new URL('./copy-lane-worker.js', import.meta.url),
  ) {
    this.#logger = logger;
    this.#core = core;
    this.#script = script;
  }

  takes(bytes: number, ranges: number): boolean {
    if (bytes < MIN_JOB_BYTES || bytes < ranges * MIN_RANGE_BYTES || ranges > MAX_RANGES) return false;
    if (this.#state === 'ended' || !this.#core.isWorthUsing() || this.#comesAlone()) return false;
    if (this.#state === 'unused') this.#start();
    return this.#state === 'ready' && this.#jobs.length < MAX_JOBS;
  }

  gather(file: FileHandle, ranges: readonly number[], target: Uint8Array, at: number, done: DoneBytes): void {
    const hasRoom = this.#jobs.length < MAX_JOBS && ranges.length <= 2 * MAX_RANGES;
    assert(this.#state === 'ready' && hasRoom, 'the copy lane gets a job that it has not taken');
    const { jobs } = this.#ring;
    const job = jobAt(this.#asked);
    let bytes = 0;
    for (let i = 1; i < ranges.length; i += 2) bytes += ranges[i]!;
    jobs[job + JobField.DESCRIPTOR] = file.fd;
    jobs[job + JobField.ADDRESS] = cachedReader()!.addressOf(target, at, bytes);
    jobs[job + JobField.RANGE_FIELDS] = ranges.length;
    jobs.set(ranges, job + JobField.RANGES);
    file.readNoMore();
    if (this.#jobs.length === 0) this.#worker!.ref();
    this.#jobs.push({ file, target, done });
    this.#asked = nextCount(this.#asked);
    this.#tell(this.#asked);
  }

  async close(): Promise<void> {
    this.#state = 'ended';
    const worker = this.#worker;
    if (worker === undefined) return;
    worker.ref();
    if (this.#jobs.length === 0) this.#tell(-1);
    await new Promise((resolve) => worker.once('exit', resolve));
  }

  #comesAlone(): boolean {
    if (this.#isAskedInTurn || this.#jobs.length > 0) this.#loneJobs = 0;
    else {
      this.#loneJobs++;
      this.#isAskedInTurn = true;
      systemClock.soon(this.#endTurn);
    }
    return this.#loneJobs > MAX_LONE_JOBS;
  }

  #start(): void {
    if (cachedReader() === undefined) {
      this.#state = 'ended';
      this.#logger.debug('long pulls get no thread of their own, since that needs Linux and the package koffi');
      return;
    }
    this.#state = 'starting';
    try {
      this.#worker = startLaneThread(this.#script, 'gantry-copy', this.#ring, {
        onMessage: () => this.#collect(),
        onExit: (cause) => this.#ended(cause),
      });
    } catch (error) {
      this.#ended(error);
    }
  }

  #tell(asked: number): void {
    Atomics.store(this.#ring.words, RingWord.ASKED, asked);
    Atomics.notify(this.#ring.words, RingWord.ASKED);
  }

  #collect(): void {
    const { jobs, words } = this.#ring;
    if (this.#state === 'starting') this.#state = 'ready';
    // The flag is cleared before the count is read, so a job that ends in between causes another message.
    Atomics.store(words, RingWord.NOTIFIED, 0);
    for (const done = Atomics.load(words, RingWord.DONE); this.#collected !== done; ) {
      const bytes = jobs[jobAt(this.#collected) + JobField.RESULT]!;
      this.#collected = nextCount(this.#collected);
      this.#jobs.shift()!.done(undefined, bytes);
    }
    if (this.#jobs.length > 0) return;
    if (this.#state === 'ended') this.#tell(-1);
    else this.#worker!.unref();
  }

  #ended(cause: unknown): void {
    const reason = `the thread that reads for long pulls has failed (${errorText(cause)})`;
    if (this.#state !== 'ended') this.#logger.error(`${reason}; the event loop does its work until the next start`);
    this.#state = 'ended';
    this.#worker = undefined;
    while (this.#jobs.length > 0) {
      const { file, done } = this.#jobs.shift()!;
      done(new GantryError('IO', `cannot read ${file.path}: ${reason}`), 0);
    }
  }
}
