// Makes one write in a thread. If needed, the event loop can block until that write has ended.

import { failure, newSlot, type Pointer, slotValue } from './c-api.ts';
import { lanes, offLoop } from './lanes.ts';
import type { Library } from './library.ts';

const NEVER_NOTIFIED = new Int32Array(new SharedArrayBuffer(4));
const POLL_MS = 0.1;

export class NativeWrite {
  readonly #library: Library;
  readonly #path: string;
  readonly #db: Pointer;
  readonly #options: Pointer;
  readonly #batch: Pointer;
  readonly #error = newSlot();
  readonly #sequenceBefore: number;
  #hasBegun = false;

  constructor(library: Library, path: string, db: Pointer, batch: Buffer, usesWal: boolean) {
    this.#library = library;
    this.#path = path;
    this.#db = db;
    this.#options = usesWal ? library.withWal : library.withoutWal;
    this.#batch = library.c.writebatch_create_from(batch, batch.length);
    this.#sequenceBefore = library.c.get_latest_sequence_number(db);
  }

  run(): Promise<void> {
    return lanes.writes.run(async () => {
      if (this.#hasBegun) return;
      this.#hasBegun = true;
      await offLoop(this.#library.c.write, this.#db, this.#options, this.#batch, this.#error);
    });
  }

  /**
   * Blocks until the batch is written. If a thread has begun the write, its callback can't run meanwhile. So this polls
   * for the write's effect: either the database's sequence number rises, or the error slot is filled.
   */
  finish(): void {
    const { c } = this.#library;
    if (!this.#hasBegun) c.write(this.#db, this.#options, this.#batch, this.#error);
    this.#hasBegun = true;
    while (slotValue(this.#error) === 0) {
      if (c.get_latest_sequence_number(this.#db) > this.#sequenceBefore) return;
      Atomics.wait(NEVER_NOTIFIED, 0, 0, POLL_MS);
    }
    throw failure(this.#path, this.#library.textAt(slotValue(this.#error)));
  }

  /** Frees the batch. @throws if the write failed. */
  end(): void {
    this.#library.c.writebatch_destroy(this.#batch);
    this.#library.check(this.#path, this.#error);
  }
}
