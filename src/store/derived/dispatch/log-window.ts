// Reads records back from the disk for dispatch. That is needed when they were confirmed long after they were
// written, or in an earlier run.

import { BackOff, type Clock, type Logger, RateLimitedWarning, viewOf } from '../../../common/index.ts';
import { BLANK_BYTES, headBytesAt, RecordView, Verify } from '../../../message/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import { Found, LogReader, RECORD_HEAD_BYTES, recordStarts } from '../../log/scan/index.ts';
import type { Chunk } from '../../log/segment/index.ts';

const WINDOW_BYTES = 1024 * 1024;

/** Holds whole, intact records. If `used` is 0, the bytes from `start` to `damagedTo` hold no record. */
export type Records = Pick<Chunk, 'start' | 'used' | 'bytes' | 'view'> & { damagedTo?: number };

export class LogWindow {
  /** Whether the last read failed. */
  hasFailed = false;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #warnings: RateLimitedWarning;
  readonly #onRead: () => void;
  readonly #record = new RecordView();
  readonly #reader = new LogReader();
  #records: Records | undefined;
  #truncations = 0;
  readonly #backOff = new BackOff();
  #reading = false;

  constructor(clock: Clock, logger: Logger, onRead: () => void) {
    this.#clock = clock;
    this.#logger = logger;
    this.#warnings = new RateLimitedWarning(clock, logger);
    this.#onRead = onRead;
  }

  /**
   * Returns a range of records that includes `offset`, from memory if possible. If they must be read from the disk, it
   * returns undefined, and calls `onRead` when the read has ended.
   */
  at(log: CommitLog, offset: number): Records | undefined {
    const held = this.#records;
    const isValid = held !== undefined && this.#truncations === log.truncations;
    if (isValid && offset >= held.start && offset < (held.damagedTo ?? held.start + held.used)) return held;
    this.#records = undefined;
    const chunk = log.chunkAt(offset);
    if (chunk === undefined && !this.#reading) this.#read(log, offset, WINDOW_BYTES);
    return chunk;
  }

  #read(log: CommitLog, start: number, wanted: number): void {
    const room = log.fileSize - (start % log.fileSize);
    const most = Math.min(room, log.committed - start);
    const bytes = new Uint8Array(Math.min(wanted, most));
    const view = viewOf(bytes);
    const end = (): void => {
      this.#reading = false;
      if (!log.isClosed) this.#onRead();
    };
    this.#reading = true;
    this.#truncations = log.truncations;
    log.reads.readUnpaced(start, bytes.length, bytes, (error) => {
      if (this.#truncations !== log.truncations || log.isClosed) return end();
      this.hasFailed = error !== undefined;
      if (error !== undefined) {
        this.#warnings.warn('read', `dispatch cannot read the log at ${start} (${error.message}); tried again`);
        this.#clock.after(this.#backOff.failed(), end);
        return;
      }
      this.#backOff.succeeded();
      const records: Records = { start, used: this.#intactBytes(bytes, start, start + room), bytes, view };
      if (records.used === 0) {
        const [found, next] = recordStarts(bytes, start);
        // A record that is longer than the window is read again. Its size is trusted only if its head is intact.
        const size = found !== undefined && found === start + headBytesAt(view, 0) ? this.#reader.wantedBytes : 0;
        if (size > bytes.length && size <= most) return this.#read(log, start, size);
        const searched = start + bytes.length - (bytes.length === most ? 0 : RECORD_HEAD_BYTES);
        records.damagedTo = (found === start ? next : found) ?? Math.max(start + 1, searched);
        this.#logger.error(`the log is corrupt from ${start} to ${records.damagedTo}: these bytes go to no queue`);
      }
      this.#records = records;
      end();
    });
  }

  /** Returns the length of the intact records at the front of `bytes`, and of the filler if one follows them. */
  #intactBytes(bytes: Uint8Array, start: number, fileEnd: number): number {
    const reader = this.#reader;
    reader.setWindow(bytes, start, bytes.length, fileEnd);
    for (;;) {
      const at = reader.position - start;
      const found = reader.next(Verify.STRUCTURE, this.#record);
      if (found !== Found.RECORD) return found === Found.FILE_END ? at + BLANK_BYTES : at;
    }
  }
}
