// The one reader of the CommitLog. It steps from record to record through bytes that are in memory, and it alone says
// what an intact record is, what ends a file, and where a record may begin after damage. It understands plain records
// and DLedger entries.
//
// The reader does no I/O. Its users fetch the bytes in the way that suits them, and decide what damage means to them:
//
//   scan-log.ts                    a start      reads ahead in large windows   stops at damage
//   derived/dispatch/log-window.ts         a live log   never blocks the event loop    skips damage and logs it
//   offline/verify/log-cursor.ts   the tools    reads anywhere, and blocks     skips damage and reports it

import { peekI64, viewOf } from '../../../common/index.ts';
import {
  BLANK_BYTES,
  frameSizeAt,
  PHYSICAL_OFFSET_AT,
  RecordOutcome,
  type RecordView,
  readFrame,
  type Verify,
} from '../../../message/index.ts';

/** The length of a record's head up to and including its physical offset. */
export const RECORD_HEAD_BYTES: number = PHYSICAL_OFFSET_AT + 8;
/** The magics of all record versions begin with these bytes. The magic follows the size, 4 bytes into the record. */
const MAGIC_PREFIX = Buffer.from([0xda, 0xa3, 0x20]);
const MAGIC_AT = 4;

/** What `LogReader.next` has found. */
export const Found = {
  /** An intact record. The position is now just past it. */
  RECORD: 0,
  /** The filler that ends the file. The position is now the start of the next file. */
  FILE_END: 1,
  /** The window ends too early. It must hold `wantedBytes` from the position on. */
  TOO_FEW_BYTES: 2,
  /** Bytes that are neither a record nor a filler. `reason` says why; it is `ZEROS` where nothing was written. */
  DAMAGE: 3,
} as const;
export type Found = (typeof Found)[keyof typeof Found];

export const ZEROS = 'zeros';

export class LogReader {
  /** The physical offset at which `next` reads. It must be in the window, or at its end. */
  position = 0;
  reason = '';
  /** The window: `bytes[0, length)` are the bytes of the log from the physical offset `start` on. */
  bytes: Uint8Array = new Uint8Array(0);
  view: DataView = viewOf(this.bytes);
  start = 0;
  length = 0;
  #fileEnd = 0;

  /** Sets the window, and the position to its start. A window is within one file, which ends at `fileEnd`. */
  setWindow(bytes: Uint8Array, start: number, length: number, fileEnd: number): void {
    if (bytes !== this.bytes) this.view = viewOf(bytes);
    this.bytes = bytes;
    this.start = start;
    this.length = length | 0;
    this.position = start;
    this.#fileEnd = fileEnd;
  }

  /** How many bytes the window holds from the position on. */
  get bytesLeft(): number {
    return this.start + this.length - this.position;
  }

  /** The length that the bytes at the position state. It is unchecked, and may exceed the file. */
  get wantedBytes(): number {
    return this.bytesLeft < BLANK_BYTES ? BLANK_BYTES : frameSizeAt(this.view, this.position - this.start);
  }

  /** Reads what is at the position into `record`, whose ranges then point into `bytes`. */
  next(verify: Verify, record: RecordView): Found {
    const { position } = this;
    // Without `| 0`, V8 would keep this index and all that are derived from it as doubles.
    const outcome = readFrame(this.bytes, this.view, (position - this.start) | 0, this.length, verify, record);
    if (outcome === RecordOutcome.RECORD) {
      // A stale record from an earlier writer may pass all other checks, but it holds another physical offset.
      if (record.frameOffset !== position) {
        return this.#damage(`the record says that it lies at ${record.physicalOffset}`);
      }
      this.position = position + record.frameSize;
      return Found.RECORD;
    }
    if (outcome === RecordOutcome.SHORT) return Found.TOO_FEW_BYTES;
    if (outcome === RecordOutcome.BAD) return this.#damage(record.reason);
    const rest = this.#fileEnd - position;
    if (record.totalSize !== rest) return this.#damage(`a filler of ${record.totalSize} bytes where ${rest} are left`);
    this.position = this.#fileEnd;
    return Found.FILE_END;
  }

  #damage(reason: string): Found {
    this.reason = reason;
    return Found.DAMAGE;
  }
}

/**
 * Yields the physical offsets at which a record may begin in `bytes`, whose first byte is at offset `start` of the log.
 * The size of a damaged record can't be trusted, so the next record is searched for: it has a record's magic, and its
 * PHYSICALOFFSET field equals its position. That rules out stale records, and copies of records inside message bodies.
 * The caller checks the rest of the record. A head that is cut off by the end of `bytes` is not found, so searches must
 * overlap by `RECORD_HEAD_BYTES`.
 */
export function* recordStarts(bytes: Uint8Array, start: number): Generator<number> {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const view = viewOf(bytes);
  for (
    let magic = buffer.indexOf(MAGIC_PREFIX, MAGIC_AT);
    magic >= 0;
    magic = buffer.indexOf(MAGIC_PREFIX, magic + 1)
  ) {
    const at = magic - MAGIC_AT;
    if (at + RECORD_HEAD_BYTES <= bytes.length && peekI64(view, at + PHYSICAL_OFFSET_AT) === start + at) {
      yield start + at;
    }
  }
}
