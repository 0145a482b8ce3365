// Lets a thread make the long writes of the log, while the loop serves its sockets (docs/design/network.md).
//
//   loop: job ─► ring ─► Atomics.notify ─► thread: pwrite ─► message ─► loop: done
//
// The thread is given the address of the loop's own buffer. A SharedArrayBuffer would need no address, but V8 copies into
// such memory much more slowly. So a job holds on to its buffer until it is done or the thread has ended.

import type { Worker } from 'node:worker_threads';
import { assert, errorText, Fifo, GantryError, type Logger, systemClock } from '../common/index.ts';
import { cachedReader } from './cached-read.ts';
import { createRing, JobField, jobAt, MAX_JOBS, nextCount, RingWord } from './copy-lane-ring.ts';
import type { CopyLane, DoneBytes, FileHandle } from './file-system.ts';
import { startLaneThread } from './lane-thread.ts';
import { SpareCore } from './spare-core.ts';

/** Smaller jobs don't pay for waking the thread. */
const MIN_WRITE_BYTES = 128 * 1024;
/** After this many jobs in a row that came alone, the loop has nothing to do meanwhile, and a thread only adds delay. */
const MAX_LONE_JOBS = 8;

interface Job {
  readonly file: FileHandle;
  readonly buffer: Uint8Array;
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

  get hasRoom(): boolean {
    return this.#state === 'ready' && this.#jobs.length < MAX_JOBS;
  }

  takesWrite(bytes: number): boolean {
    if (bytes < MIN_WRITE_BYTES || this.#state === 'ended') return false;
    if (!this.#core.isWorthUsing() || this.#comesAlone()) return false;
    if (this.#state === 'unused') this.#start();
    return this.hasRoom;
  }

  write(file: FileHandle, source: Uint8Array, at: number, length: number, position: number, done: DoneBytes): void {
    assert(this.hasRoom, 'the copy lane gets a job that it has not taken');
    const { jobs } = this.#ring;
    const job = jobAt(this.#asked);
    jobs[job + JobField.DESCRIPTOR] = file.fd;
    jobs[job + JobField.ADDRESS] = cachedReader()!.addressOf(source, at, length);
    jobs[job + JobField.POSITION] = position;
    jobs[job + JobField.LENGTH] = length;
    jobs[job + JobField.FOLLOWS] = this.#jobs.length > 0 ? 1 : 0;
    if (this.#jobs.length === 0) this.#worker!.ref();
    this.#jobs.push({ file, buffer: source, done });
    this.#asked = nextCount(this.#asked);
    this.#tell(this.#asked);
  }

  collectWrites(): void {
    while (this.#isNextDone) this.#collectOne();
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
      this.#logger.debug('long writes get no thread of their own, since that needs Linux and the package koffi');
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
    const { words } = this.#ring;
    if (this.#state === 'starting') this.#state = 'ready';
    // The flag is cleared before the count is read, so a job that ends in between causes another message.
    Atomics.store(words, RingWord.NOTIFIED, 0);
    for (let left = this.#jobs.length; left > 0 && this.#isNextDone; left--) this.#collectOne();
    if (this.#jobs.length > 0) return;
    if (this.#state === 'ended') this.#tell(-1);
    else this.#worker!.unref();
  }

  get #isNextDone(): boolean {
    return this.#collected !== Atomics.load(this.#ring.words, RingWord.DONE);
  }

  #collectOne(): void {
    const bytes = this.#ring.jobs[jobAt(this.#collected) + JobField.RESULT]!;
    this.#collected = nextCount(this.#collected);
    this.#jobs.shift()!.done(undefined, bytes);
  }

  #ended(cause: unknown): void {
    const reason = `the thread for long writes has failed (${errorText(cause)})`;
    if (this.#state !== 'ended') this.#logger.error(`${reason}; the event loop does its work until the next start`);
    this.#state = 'ended';
    this.#worker = undefined;
    while (this.#isNextDone) this.#collectOne();
    while (this.#jobs.length > 0) {
      const { file, done } = this.#jobs.shift()!;
      done(new GantryError('IO', `cannot write ${file.path}: ${reason}`), 0);
    }
  }
}
