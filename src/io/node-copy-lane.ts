// Lets a thread gather the records of long pulls and make the long writes of the log, while the loop serves its sockets
// (docs/design/load.md).
//
//   loop: job ─► ring ─► Atomics.notify ─► thread: a system call for each range ─► message ─► loop: done
//
// The thread is given the address of the loop's own buffer. A SharedArrayBuffer would need no address, but V8 copies into
// such memory much more slowly. So a job holds on to its buffer until it is done or the thread has ended.

import type { Worker } from 'node:worker_threads';
import { assert, errorText, Fifo, GantryError, type Logger, systemClock } from '../common/index.ts';
import { cachedReader } from './cached-read.ts';
import { createRing, JobField, JobKind, jobAt, MAX_JOBS, MAX_RANGES, nextCount, RingWord } from './copy-lane-ring.ts';
import type { CopyLane, DoneBytes, FileHandle } from './file-system.ts';
import { startLaneThread } from './lane-thread.ts';
import { SpareCore } from './spare-core.ts';

/** Smaller jobs don't pay for waking the thread. */
const MIN_READ_BYTES = 64 * 1024;
const MIN_WRITE_BYTES = 128 * 1024;
/** Shorter ranges are cheaper to copy from a block of the read cache. */
const MIN_RANGE_BYTES = 2048;
/** Longer ones take few system calls, and the loop would have to fetch their bytes from the other core's cache. */
const MAX_RANGE_BYTES = 32 * 1024;
/** After this many jobs in a row that came alone, the loop has nothing to do meanwhile, and a thread only adds delay. */
const MAX_LONE_JOBS = 8;

interface Job {
  readonly file: FileHandle;
  readonly isWrite: boolean;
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
  #writes = 0;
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

  takesRead(bytes: number, ranges: number): boolean {
    if (bytes < MIN_READ_BYTES || ranges > MAX_RANGES) return false;
    if (bytes < ranges * MIN_RANGE_BYTES || bytes > ranges * MAX_RANGE_BYTES) return false;
    // A write can wait for the disk, and no pull must wait behind it.
    return this.#writes === 0 && this.#takes();
  }

  takesWrite(bytes: number): boolean {
    return bytes >= MIN_WRITE_BYTES && this.#takes();
  }

  gather(file: FileHandle, ranges: readonly number[], target: Uint8Array, at: number, done: DoneBytes): void {
    file.readNoMore();
    this.#ask(JobKind.GATHER, ranges, at, { file, isWrite: false, buffer: target, done });
  }

  write(file: FileHandle, source: Uint8Array, at: number, length: number, position: number, done: DoneBytes): void {
    const kind = this.#writes === 0 ? JobKind.FIRST_WRITE : JobKind.NEXT_WRITE;
    this.#ask(kind, [position, length], at, { file, isWrite: true, buffer: source, done });
    this.#writes++;
  }

  collectWrites(): void {
    while (this.#jobs.peek()?.isWrite && this.#isNextDone) this.#collectOne();
  }

  #takes(): boolean {
    if (this.#state === 'ended' || !this.#core.isWorthUsing() || this.#comesAlone()) return false;
    if (this.#state === 'unused') this.#start();
    return this.hasRoom;
  }

  #ask(kind: number, ranges: readonly number[], at: number, call: Job): void {
    assert(this.hasRoom && ranges.length <= 2 * MAX_RANGES, 'the copy lane gets a job that it has not taken');
    const { jobs } = this.#ring;
    const job = jobAt(this.#asked);
    let bytes = 0;
    for (let i = 1; i < ranges.length; i += 2) bytes += ranges[i]!;
    jobs[job + JobField.KIND] = kind;
    jobs[job + JobField.DESCRIPTOR] = call.file.fd;
    jobs[job + JobField.ADDRESS] = cachedReader()!.addressOf(call.buffer, at, bytes);
    jobs[job + JobField.RANGE_FIELDS] = ranges.length;
    jobs.set(ranges, job + JobField.RANGES);
    if (this.#jobs.length === 0) this.#worker!.ref();
    this.#jobs.push(call);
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
      this.#logger.debug(
        'long reads and writes get no thread of their own, since that needs Linux and the package koffi',
      );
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
    const { done, isWrite } = this.#jobs.shift()!;
    if (isWrite) this.#writes--;
    done(undefined, bytes);
  }

  #ended(cause: unknown): void {
    const reason = `the thread for long reads and writes has failed (${errorText(cause)})`;
    if (this.#state !== 'ended') this.#logger.error(`${reason}; the event loop does its work until the next start`);
    this.#state = 'ended';
    this.#worker = undefined;
    while (this.#isNextDone) this.#collectOne();
    while (this.#jobs.length > 0) {
      const { file, isWrite, done } = this.#jobs.shift()!;
      done(new GantryError('IO', `cannot ${isWrite ? 'write' : 'read'} ${file.path}: ${reason}`), 0);
    }
  }
}
