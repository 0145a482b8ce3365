// Reads the intact records of a log in order, and steps over whatever lies between them. Before the log's start, it
// reads those of the kept files.

import { sumBy, viewOf } from '../../common/index.ts';
import { BLANK_BYTES, CRC_PROPERTY_BYTES, RecordOutcome, RecordView, readRecord, Verify } from '../../message/index.ts';
import { Found, LogReader, RECORD_HEAD_BYTES, recordStarts, ZEROS } from '../../store/index.ts';
import type { Fault } from './fault.ts';
import { KeptCursor } from './kept-cursor.ts';
import type { LogFiles } from './log-files.ts';

const FIRST_WINDOW_BYTES = 4096;
/** A window is small enough to stay in the processor's cache. */
const WINDOW_BYTES = 256 * 1024;
/** A larger size field counts as damage, so that a flipped bit can't ask for a gigabyte of memory. */
const MAX_RECORD_BYTES = 128 * 1024 * 1024;
/**
 * This many zeros in a row end the log, unless the log is known to continue. The value is twice the default size of the
 * largest message.
 */
const END_ZEROS = 8 * 1024 * 1024;
const STEP_BYTES = 64 * 1024;
/** The bytes `__CR`, with which the property CRC begins. */
const CRC_NAME = 0x5f5f4352;
const FILLER = 'filler';

/** A range of the log that is not a valid record. */
export interface Damage {
  readonly start: number;
  readonly end: number;
  readonly reason: string;
  /** No intact record follows it. */
  readonly isTail: boolean;
}

type CursorOptions = { [Key in 'verify' | 'onDamage' | 'onKeptFault' | 'progress']?: LogCursor[Key] | undefined };

export class LogCursor {
  /** The record that `next` has found. Its ranges point into `bytes`. Both are reused by the next call. */
  readonly record: RecordView = new RecordView();
  bytes: Buffer = Buffer.alloc(0);
  /** The physical offset just after the last record. At the end of the log, the next record will be appended here. */
  position: number;
  verify: Verify;
  onDamage: (damage: Damage) => void;
  onKeptFault: (fault: Fault) => void;
  /** Called periodically during long reads with the number of log bytes done. */
  progress: ((done: number, total: number) => void) | undefined;
  readonly #log: LogFiles;
  readonly #reader = new LogReader();
  readonly #kept: KeptCursor;
  #keptBytes = 0;
  #total: number | undefined;
  #hadPropertyCrc = false;

  /** `from` must be the start of a file, or the start or end of a record. `log.first` includes the kept records. */
  constructor(log: LogFiles, from: number = log.start, options: CursorOptions = {}) {
    this.verify = options.verify ?? Verify.BODY_CRC;
    this.onDamage = options.onDamage ?? (() => {});
    this.onKeptFault = options.onKeptFault ?? (() => {});
    this.progress = options.progress;
    this.#kept = new KeptCursor(log.kept);
    this.#log = log;
    this.position = from;
  }

  /** Returns the bytes of the current record. */
  get recordBytes(): Buffer {
    const { propertiesEnd, totalSize } = this.record;
    return this.bytes.subarray(propertiesEnd - totalSize, propertiesEnd);
  }

  /** Returns the file and the byte at which the last kept record began. */
  get keptPlace(): Pick<Fault, 'file' | 'byte'> {
    return this.#kept.place;
  }

  /** Returns about how many bytes the log has. */
  get total(): number {
    this.#total ??= new LogCursor(this.#log).seek(() => false) - this.#log.start;
    return this.#total;
  }

  get topic(): string {
    return this.bytes.toString('utf8', this.record.topicStart, this.record.topicEnd);
  }

  /**
   * Moves to the next intact record. Returns false at the end of the log; a later call finds what was appended since.
   */
  next(): boolean {
    const log = this.#log;
    if (this.position < log.start && this.nextKept()) return true;
    for (;;) {
      if (this.at(this.position + log.headBytesAt(this.position))) return true;
      if (log.headBytes > 0 && this.at(this.position)) return true;
      if (!this.#stepOver()) return false;
    }
  }

  /** Works like `next`, but stops at the log's start. */
  nextKept(): boolean {
    const { kept, start } = this.#log;
    if (this.position >= start) return false;
    const isFound = this.#readKept(this.position, this.onKeptFault);
    const { physicalOffset, totalSize } = this.record;
    this.position = isFound ? physicalOffset + totalSize : start;
    if (isFound && (this.#keptBytes % WINDOW_BYTES) + totalSize >= WINDOW_BYTES) {
      const total = sumBy(kept.files, ({ size }) => size);
      this.progress?.(Math.min(this.#keptBytes, total), total);
    }
    this.#keptBytes += totalSize;
    return isFound;
  }

  /** Reads the first kept record at or after an offset. */
  #readKept(offset: number, onFault: (fault: Fault) => void): boolean {
    const found = this.#kept.from(offset, onFault);
    if (found === undefined) return false;
    if (found.length > this.bytes.length) this.bytes = Buffer.allocUnsafeSlow(found.length);
    this.bytes.set(found);
    this.#reader.length = 0;
    const outcome = readRecord(this.bytes, viewOf(this.bytes), 0, found.length, Verify.STRUCTURE, this.record);
    return outcome === RecordOutcome.RECORD && this.record.physicalOffset < this.#log.start;
  }

  /** Moves to the record at exactly this offset. Returns false if there is no intact one. */
  at(offset: number): boolean {
    const isFound =
      offset < this.#log.start
        ? this.#readKept(offset, () => {}) && this.record.physicalOffset === offset
        : this.#read(offset) === undefined;
    if (!isFound) return false;
    this.position = offset + this.record.totalSize;
    return true;
  }

  /**
   * Returns a record boundary shortly before the first record for which `isReached` holds, by binary search.
   * `isReached` must hold for all later records, too.
   */
  seek(isReached: (record: RecordView) => boolean): number {
    let low = this.#log.start;
    for (let high = this.#log.limit; high - low > STEP_BYTES;) {
      const middle = Math.floor((low + high) / 2);
      const { found } = this.#search(middle, high, this.#log.limit - this.#log.fileBytes, STEP_BYTES);
      if (found >= 0 && !isReached(this.record)) low = found;
      else high = middle;
    }
    this.position = low;
    return low;
  }

  /** Returns why there is no intact record at an offset, or undefined if there is one. */
  #read(offset: number): string | undefined {
    const { record } = this;
    const reader = this.#reader;
    if (offset < reader.start || offset + BLANK_BYTES > reader.start + reader.length) this.#fill(offset, 0);
    reader.position = offset;
    let found = reader.next(this.verify, record);
    if (found === Found.TOO_FEW_BYTES) {
      const size = reader.wantedBytes;
      if (size > Math.min(this.#restOfFile(offset), MAX_RECORD_BYTES)) {
        return `a record of ${size} bytes is too long for its place`;
      }
      this.#fill(offset, size);
      found = reader.next(this.verify, record);
    }
    if (found !== Found.RECORD) {
      return found === Found.FILE_END ? 'a filler lies where a record should be' : reader.reason;
    }
    // The reader also accepts the start of a DLedger entry, but `offset` must be that of the record itself.
    if (record.physicalOffset !== offset) return `the record says that it lies at ${record.physicalOffset}`;
    if (record.queueId < 0 || record.queueOffset < 0 || record.queueOffset > 2 ** 48) {
      return `no queue has the id ${record.queueId} and the offset ${record.queueOffset}`;
    }
    const { rejected } = this.#log;
    return this.#checkProperties() ?? (rejected.size > 0 ? rejected.get(offset) : undefined);
  }

  #checkProperties(): string | undefined {
    const { propertiesStart: start, propertiesEnd: end, topicEnd, totalSize, physicalOffset } = this.record;
    if (this.bytes[(end > start ? end : topicEnd) - 1] === 0) {
      const behind = this.#log.read(physicalOffset + totalSize, new Uint8Array(4));
      if (behind.every((byte) => byte === 0)) return 'the record ends with zeros: it was written in part';
    }
    // A copied message may still carry the property CRC of its original. So a wrong one counts as damage only if the
    // previous record showed that this broker writes property CRCs.
    const isExpected = this.#hadPropertyCrc;
    this.#hadPropertyCrc = false;
    if (end - start < CRC_PROPERTY_BYTES || this.#reader.view.getInt32(end - CRC_PROPERTY_BYTES) !== CRC_NAME) {
      return undefined;
    }
    const outcome = readRecord(this.bytes, this.#reader.view, end - totalSize, end, Verify.PROPERTY_CRC, this.record);
    this.#hadPropertyCrc = isExpected || outcome === RecordOutcome.RECORD;
    return isExpected && outcome !== RecordOutcome.RECORD ? 'the property CRC is wrong' : undefined;
  }

  /** Reads larger blocks while access is sequential, and small ones after a jump. */
  #fill(offset: number, minBytes: number): void {
    const { start, length } = this.#reader;
    if (length >= WINDOW_BYTES) this.progress?.(Math.min(offset - this.#log.start, this.total), this.total);
    const goesOn = offset >= start && offset <= start + length + FIRST_WINDOW_BYTES;
    const wanted = Math.max(minBytes, FIRST_WINDOW_BYTES, goesOn ? Math.min(WINDOW_BYTES, 2 * length) : 0);
    if (wanted > this.bytes.length) this.bytes = Buffer.allocUnsafeSlow(wanted);
    const rest = this.#restOfFile(offset);
    const got = this.#log.read(offset, this.bytes.subarray(0, Math.min(wanted, rest))).length;
    this.#reader.setWindow(this.bytes, offset, got, offset + rest);
  }

  #restOfFile(offset: number): number {
    return this.#log.fileBytes - (offset % this.#log.fileBytes);
  }

  /** Like `#read` for the current position, but reads the file again, since a running broker may have written more. */
  #judge(): string | undefined {
    const { position } = this;
    this.#reader.length = 0;
    this.#fill(position, 0);
    if (this.#reader.next(Verify.STRUCTURE, this.record) === Found.FILE_END) return FILLER;
    return this.#read(position + this.#log.headBytesAt(position));
  }

  /** Moves over a filler or damaged bytes. Returns false if the log ends here. */
  #stepOver(): boolean {
    const log = this.#log;
    const start = this.position;
    if (this.#judge() === FILLER) {
      this.position += this.#restOfFile(start);
      return true;
    }
    const hadPropertyCrc = this.#hadPropertyCrc;
    this.#hadPropertyCrc = false;
    const known = Math.max(log.knownEnd, log.limit - log.fileBytes);
    const { found, usedTo } = this.#search(start + 1, Number.POSITIVE_INFINITY, known, END_ZEROS);
    this.#hadPropertyCrc = hadPropertyCrc;
    const reason = this.#judge();
    if (reason === undefined || reason === FILLER) return true;
    this.#hadPropertyCrc = false;
    if (found < 0) {
      if (reason !== ZEROS) this.onDamage({ start, end: Math.max(usedTo, start + 1), reason, isTail: true });
      return false;
    }
    // A new leader of a DLedger group writes an entry without a record.
    const isEmptyEntry = log.headBytes > 0 && log.read(start, Buffer.alloc(8)).readInt32BE(4) === log.headBytes;
    this.position = isEmptyEntry ? start + log.headBytes : found;
    if (!isEmptyEntry) this.onDamage({ start, end: found, reason, isTail: false });
    return true;
  }

  /**
   * Returns the first valid record in [from, to), or -1. Past `known`, it gives up after `maxZeros` consecutive zeros.
   * All bytes seen past `usedTo` are zeros.
   */
  #search(from: number, to: number, known: number, maxZeros: number): { found: number; usedTo: number } {
    const log = this.#log;
    const step = Buffer.alloc(STEP_BYTES + RECORD_HEAD_BYTES);
    const zeros = Buffer.alloc(step.length);
    let usedTo = from;
    for (const { base, size } of log.files) {
      const end = Math.min(to, base + Math.min(size, log.fileBytes));
      for (let at = Math.max(from, base); at < end; at += STEP_BYTES) {
        if (at - Math.max(usedTo, known) >= maxZeros) return { found: -1, usedTo };
        if (log.read(at, step).equals(zeros)) continue;
        for (const found of recordStarts(step, at)) {
          if (found < Math.min(end, at + STEP_BYTES) && this.#read(found) === undefined) return { found, usedTo };
        }
        usedTo = Math.min(end, at + step.findLastIndex((byte) => byte !== 0) + 1);
      }
    }
    return { found: -1, usedTo };
  }
}
