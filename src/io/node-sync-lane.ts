// Runs the syncs or writes that senders wait for in their own thread. In libuv's shared pool they would have to wait for
// reads of old messages, and for the syncs of other files (docs/design/store.md).
//
//   loop: descriptor, request number ─► Atomics.notify ─► thread: fdatasync ─► message ─► loop: done
//
// Until the thread runs, and after it has died, calls go through the pool: that is slower and no less durable.

import type { Worker } from 'node:worker_threads';
import { GantryError, type Logger } from '../common/index.ts';
import type { Done, FileHandle, SyncLane } from './file-system.ts';
import { ioError, type SystemFailure } from './io-error.ts';
import { startLaneThread } from './lane-thread.ts';
import { BYTES_AT, LANE_WORDS, LaneState, LaneWord, MAX_WRITE_BYTES, POSITION_AT } from './sync-lane-words.ts';

interface Waiting {
  file: FileHandle;
  done: Done;
  /** What is left to write. Without it, the file is synced. */
  write?: { bytes: Uint8Array; position: number };
}

export class NodeSyncLane implements SyncLane {
  readonly #words = new Int32Array(new SharedArrayBuffer(BYTES_AT + MAX_WRITE_BYTES), 0, LANE_WORDS);
  readonly #position = new Float64Array(this.#words.buffer, POSITION_AT, 1);
  readonly #bytes = new Uint8Array(this.#words.buffer, BYTES_AT);
  readonly #logger: Logger;
  #worker: Worker | undefined;
  #online = false;
  #current: Waiting | undefined;
  readonly #waiting: Waiting[] = [];
  #closing = false;
  readonly #whenEnded: Array<() => void> = [];

  /** `script` is the thread's program. Tests pass one that fails. */
  constructor(logger: Logger, script: URL = new URL('./sync-lane-worker.js', import.meta.url)) {
    this.#logger = logger;
    try {
      this.#start(script);
    } catch (error) {
      this.#lost(error);
    }
  }

  #start(script: URL): void {
    this.#worker = startLaneThread(script, 'gantry-sync', this.#words, {
      onMessage: (failure: SystemFailure | null) => this.#ended(failure),
      onExit: (cause) => {
        this.#worker = undefined;
        this.#online = false;
        if (!this.#closing) this.#lost(cause);
        for (const fn of this.#whenEnded.splice(0)) fn();
      },
    });
    this.#worker.on('online', () => {
      this.#online = true;
    });
  }

  /** Returns whether syncs go through the thread now. */
  get hasThread(): boolean {
    return this.#online;
  }

  sync(file: FileHandle, done: Done): void {
    this.#ask({ file, done });
  }

  write(file: FileHandle, bytes: Uint8Array, position: number, done: Done): void {
    this.#ask({ file, done, write: { bytes, position } });
  }

  #ask(call: Waiting): void {
    if (!this.#online || call.write?.bytes.length === 0) inPool(call);
    else if (this.#current !== undefined) this.#waiting.push(call);
    else this.#hand(call);
  }

  async close(): Promise<void> {
    this.#closing = true;
    const worker = this.#worker;
    if (worker === undefined) return;
    worker.ref();
    await new Promise<void>((resolve) => {
      this.#whenEnded.push(resolve);
      // A thread that is still starting sees this request on its first check.
      if (this.#current === undefined) this.#tell(-1);
    });
  }

  #hand(next: Waiting): void {
    this.#current = next;
    this.#words[LaneWord.DESCRIPTOR] = next.file.fd;
    const step = next.write?.bytes.subarray(0, MAX_WRITE_BYTES);
    this.#words[LaneWord.LENGTH] = step?.length ?? 0;
    if (step !== undefined) {
      this.#bytes.set(step);
      this.#position[0] = next.write!.position;
    }
    Atomics.store(this.#words, LaneWord.STATE, LaneState.WAITING);
    this.#worker!.ref();
    this.#tell((this.#words[LaneWord.REQUEST]! + 1) & 0x3fffffff);
  }

  #tell(request: number): void {
    Atomics.store(this.#words, LaneWord.REQUEST, request);
    Atomics.notify(this.#words, LaneWord.REQUEST);
  }

  #ended(failure: SystemFailure | null): void {
    const { file, done, write } = this.#current!;
    if (failure === null && write !== undefined && write.bytes.length > MAX_WRITE_BYTES) {
      const rest = { bytes: write.bytes.subarray(MAX_WRITE_BYTES), position: write.position + MAX_WRITE_BYTES };
      return this.#hand({ file, done, write: rest });
    }
    const next = this.#waiting.shift();
    this.#current = undefined;
    if (next !== undefined) this.#hand(next);
    else if (this.#closing) this.#tell(-1);
    else this.#worker!.unref();
    done(failure === null ? undefined : ioError(failure, write === undefined ? 'sync' : 'write', file.path));
  }

  /** Goes on without the thread, which has died or never started. */
  #lost(cause: unknown): void {
    const text = cause instanceof Error ? cause.message : String(cause);
    this.#logger.warn(
      `the thread that syncs the CommitLog is not there (${text}); its syncs share the pool of other disk work`,
    );
    const current = this.#current;
    this.#current = undefined;
    if (current !== undefined) this.#settle(current, text);
    for (const call of this.#waiting.splice(0)) inPool(call);
  }

  /**
   * Completes the call that the thread was handling when it died. A sync is repeated only if it had not begun,
   * because after a failed sync the system reports success for the next one, although the data is lost.
   */
  #settle(call: Waiting, cause: string): void {
    const { file, done } = call;
    const state = Atomics.load(this.#words, LaneWord.STATE);
    if (state === LaneState.WAITING || call.write !== undefined) inPool(call);
    else if (state === LaneState.SYNCED) done(undefined);
    else done(new GantryError('IO', `nobody knows how the sync of ${file.path} ended: its thread died (${cause})`));
  }
}

function inPool({ file, done, write }: Waiting): void {
  if (write === undefined) file.sync(done);
  else file.write(write.bytes, 0, write.bytes.length, write.position, done);
}
