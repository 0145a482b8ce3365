// Reads many ranges from the page cache in two system calls, by Linux's io_submit and io_getevents (koffi, optional).
// Entering the kernel is half the cost of reading a short record. Without O_DIRECT, io_submit does each read before it
// returns, and RWF_NOWAIT makes a miss fail instead of wait. Unlike io_uring, containers and systemd allow these calls.

import { assert, attempt, lazy, loadKoffi } from '../common/index.ts';
import { type CachedReader, cachedReader, RWF_NOWAIT } from './cached-read.ts';

/** The C library has no functions for them. */
const SYSCALLS = process.arch === 'x64' ? { setup: 206, events: 208, submit: 209 } : { setup: 0, events: 4, submit: 2 };
export const MAX_BATCH = 64;

/** The layouts of `struct iocb` and `struct io_event`, in 32-bit words. The opcode of a read is 0. */
const Request = { TAG: 0, FLAGS: 3, DESCRIPTOR: 5, ADDRESS: 6, LENGTH: 8, POSITION: 10, WORDS: 16 } as const;
const Event = { TAG: 0, RESULT: 4, WORDS: 8 } as const;
/** One array holds the context, a pointer to each request, the requests and their events. */
const POINTERS_AT = 2;
const REQUESTS_AT = POINTERS_AT + 2 * MAX_BATCH;
const EVENTS_AT = REQUESTS_AT + Request.WORDS * MAX_BATCH;
const TWO_32 = 2 ** 32;

class CachedBatch {
  readonly #syscall = loadKoffi()
    .load(null)
    .func('intptr_t syscall(intptr_t, intptr_t, intptr_t, intptr_t, intptr_t, intptr_t)') as (
    ...values: number[]
  ) => number;
  readonly #words = new Int32Array(EVENTS_AT + Event.WORDS * MAX_BATCH);
  readonly #reader: CachedReader;
  readonly #address: number;
  readonly #context: number;

  /** @throws if the system gives no context, for example because of `fs.aio-max-nr`. */
  constructor(reader: CachedReader) {
    const words = this.#words;
    this.#reader = reader;
    this.#address = reader.addressOf(new Uint8Array(words.buffer), 0, words.byteLength);
    const isSetUp =
      Number.isSafeInteger(this.#address) && this.#syscall(SYSCALLS.setup, MAX_BATCH, this.#address, 0, 0, 0) === 0;
    if (!isSetUp) throw new Error('io_setup has failed');
    this.#context = (words[0]! >>> 0) + words[1]! * TWO_32;
    for (let i = 0; i < MAX_BATCH; i++) {
      const request = REQUESTS_AT + i * Request.WORDS;
      this.#setLong(POINTERS_AT + 2 * i, this.#address + 4 * request);
      words[request + Request.TAG] = i;
      words[request + Request.FLAGS] = RWF_NOWAIT;
    }
  }

  /** Reads `count` ranges (gather.ts), of which the first is at `ranges[from]`. Returns how many in a row are whole. */
  read(fd: number, ranges: readonly number[], from: number, count: number, target: Uint8Array, at: number): number {
    const words = this.#words;
    const start = this.#reader.addressOf(target, at, 0);
    let bytes = 0;
    for (let i = 0; i < count; i++) {
      const request = REQUESTS_AT + i * Request.WORDS;
      const length = ranges[from + 2 * i + 1]!;
      words[request + Request.DESCRIPTOR] = fd;
      words[request + Request.LENGTH] = length;
      this.#setLong(request + Request.ADDRESS, start + bytes);
      this.#setLong(request + Request.POSITION, ranges[from + 2 * i]!);
      bytes += length >>> 0;
    }
    assert(at + bytes <= target.length, 'a read runs over its target');
    const submitted = this.#syscall(SYSCALLS.submit, this.#context, count, this.#address + 4 * POINTERS_AT, 0, 0);
    if (submitted <= 0) return 0;
    const ended = this.#syscall(SYSCALLS.events, this.#context, submitted, submitted, this.#address + 4 * EVENTS_AT, 0);
    assert(ended === submitted, 'a read from the page cache has not ended with its system call');
    let whole = submitted;
    for (let i = 0, event = EVENTS_AT; i < ended; i++, event += Event.WORDS) {
      const index = words[event + Event.TAG]!;
      if (words[event + Event.RESULT] !== ranges[from + 2 * index + 1]) whole = Math.min(whole, index);
    }
    return whole;
  }

  #setLong(index: number, value: number): void {
    this.#words[index] = value;
    this.#words[index + 1] = value / TWO_32;
  }
}

/** Returns this thread's batch, or undefined if the system has no such reads. */
export const cachedBatch: () => CachedBatch | undefined = lazy(() => {
  const reader = cachedReader();
  return reader && attempt(() => new CachedBatch(reader));
});
