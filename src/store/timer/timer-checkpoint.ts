// config/timercheck: the timer's saved progress (docs/formats/waiting-messages.md). All fields are in one sector, so a
// power failure leaves the old or the new values. Set a field only after syncing what it describes. RocketMQ calls this
// TimerCheckpoint.
//
//   0 lastReadTimeMs | 8 lastTimerLogFlushPos | 16 lastTimerQueueOffset | 24 masterTimerQueueOffset
//   32 stateVersion | 40 timestamp | 48 counter                   each i64, big-endian
//   56 zeros, or what a newer RocketMQ has there

import { peekI64, viewOf, writeI64 } from '../../common/index.ts';
import {
  type FileSystem,
  makeDirectoryDurably,
  readWhole,
  syncFile,
  syncFolder,
  withFileAsync,
  writeAt,
} from '../../io/index.ts';

const FILE_BYTES = 4096;
const NETWORK_BYTES = 56;

export class TimerCheckpoint {
  /** The slots before this time, in ms, are done. */
  lastReadTimeMs = 0;
  /** The timer log is synced up to this position. The other fields are valid only if the log still reaches that far. */
  lastTimerLogFlushPos = 0;
  /** The next message of the timer's topic. */
  lastTimerQueueOffset = 0;
  masterTimerQueueOffset = 0;
  stateVersion = 0;
  timestamp = 0;
  counter = 0;
  readonly path: string;
  readonly #fs: FileSystem;
  /** The file as it was read, so that the bytes after the fields are preserved. */
  readonly #page = new Uint8Array(FILE_BYTES);

  constructor(fs: FileSystem, root: string) {
    this.#fs = fs;
    this.path = `${root}/config/timercheck`;
  }

  /** Reads the file; returns false if it is missing. Impossible values read as 0. */
  load(): boolean {
    const bytes = readWhole(this.#fs, this.path);
    if (bytes === undefined || bytes.length < 32) return false;
    this.#page.set(bytes.subarray(0, FILE_BYTES));
    const view = viewOf(this.#page);
    const field = (at: number): number => {
      const value = peekI64(view, at);
      return Number.isSafeInteger(value) && value >= 0 ? value : 0;
    };
    this.lastReadTimeMs = field(0);
    this.lastTimerLogFlushPos = field(8);
    this.lastTimerQueueOffset = field(16);
    this.masterTimerQueueOffset = field(24);
    this.stateVersion = field(32);
    this.timestamp = field(40);
    this.counter = field(48);
    return true;
  }

  /** Returns the bytes that a slave gets when it asks for the checkpoint. */
  encode(): Uint8Array {
    const bytes = new Uint8Array(NETWORK_BYTES);
    const view = viewOf(bytes);
    const values = [
      this.lastReadTimeMs,
      this.lastTimerLogFlushPos,
      this.lastTimerQueueOffset,
      this.masterTimerQueueOffset,
      this.stateVersion,
      this.timestamp,
      this.counter,
    ];
    for (const [i, value] of values.entries()) writeI64(view, 8 * i, value);
    return bytes;
  }

  /** Writes the fields as they are now; durable when it resolves. @throws GantryError IO, DISK_FULL. */
  async flush(): Promise<void> {
    const page = this.#page.slice();
    page.set(this.encode());
    const fresh = this.#fs.stat(this.path) === undefined;
    const folder = this.path.slice(0, this.path.lastIndexOf('/'));
    if (fresh) makeDirectoryDurably(this.#fs, folder);
    await withFileAsync(this.#fs, this.path, 'create', async (file) => {
      await writeAt(file, page, 0);
      await syncFile(file);
    });
    if (fresh) await syncFolder(this.#fs, folder);
  }
}
