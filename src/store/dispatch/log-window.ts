// Reads records back from the disk for dispatch. That is needed when they were confirmed long after they were
// written, or in an earlier run.

import { type Clock, type Logger, peekI64, SeldomWarning, viewOf } from '../../common/index.ts';
import {
  BLANK_BYTES,
  frameSizeAt,
  headBytesAt,
  PHYSICAL_OFFSET_AT,
  RecordOutcome,
  RecordView,
  readFrame,
  Verify,
} from '../../message/index.ts';
import type { CommitLog } from '../commit-log/commit-log.ts';
import type { Chunk } from '../segment/index.ts';

const WINDOW_BYTES = 1024 * 1024;
/** Damage is searched for the next record in windows that overlap by the head of a record. */
const HEAD_BYTES = 36;
const RETRY_MS = 500;

/** Whole, sound records. If `used` is 0, the bytes from `start` to `damagedTo` hold no record. */
export type Records = Pick<Chunk, 'start' | 'used' | 'bytes' | 'view'> & { damagedTo?: number };

export class LogWindow {
  /** Whether the last read failed. */
  hasFailed = false;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #seldom: SeldomWarning;
  readonly #onRead: () => void;
  readonly #record = new RecordView();
  #records: Records | undefined;
  #cuts = 0;
  #reading = false;

  constructor(clock: Clock, logger: Logger, onRead: () => void) {
    this.#clock = clock;
    this.#logger = logger;
    this.#seldom = new SeldomWarning(clock, logger);
    this.#onRead = onRead;
  }

  /** The records around `offset`, from memory if possible. undefined: they are being read, and `onRead` follows. */
  at(log: CommitLog, offset: number): Records | undefined {
    const held = this.#records;
    const isValid = held !== undefined && this.#cuts === log.cuts;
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
    this.#cuts = log.cuts;
    log.reads.readUnpaced(start, bytes.length, bytes, (error) => {
      if (this.#cuts !== log.cuts || log.isClosed) return end();
      this.hasFailed = error !== undefined;
      if (error !== undefined) {
        this.#seldom.warn('read', `dispatch cannot read the log at ${start} (${error.message}); tried again`);
        this.#clock.after(RETRY_MS, end);
        return;
      }
      const records: Records = { start, used: this.#soundBytes(bytes, view, start, room), bytes, view };
      if (records.used === 0) {
        const size =
          bytes.length >= BLANK_BYTES && namesPlace(view, headBytesAt(view, 0), start) ? frameSizeAt(view, 0) : 0;
        if (size > bytes.length && size <= most) return this.#read(log, start, size);
        records.damagedTo = start + nextHead(view, start, bytes.length === most);
        this.#logger.error(`the log is damaged from ${start} to ${records.damagedTo}: these bytes go to no queue`);
      }
      this.#records = records;
      end();
    });
  }

  /** Length of the sound records at the front. `room` is the distance to the end of the file. */
  #soundBytes(bytes: Uint8Array, view: DataView, start: number, room: number): number {
    const record = this.#record;
    for (let at = 0; ; at += record.frameSize) {
      const outcome = readFrame(bytes, view, at, bytes.length, Verify.STRUCTURE, record);
      if (outcome === RecordOutcome.BLANK && record.totalSize === room - at) return at + BLANK_BYTES;
      if (outcome !== RecordOutcome.RECORD || record.frameOffset !== start + at) return at;
    }
  }
}

/** Whether the bytes at `at` name their own place in the log, as every record does. */
function namesPlace(view: DataView, at: number, start: number): boolean {
  return at + HEAD_BYTES <= view.byteLength && peekI64(view, at + PHYSICAL_OFFSET_AT) === start + at;
}

function nextHead(view: DataView, start: number, isLast: boolean): number {
  const end = isLast ? view.byteLength : view.byteLength - HEAD_BYTES;
  let at = 1;
  while (at < end && !namesPlace(view, at, start)) at++;
  return at;
}
