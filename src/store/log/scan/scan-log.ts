// Reads the CommitLog of a starting store from a given record on, and decides where the log ends. RocketMQ does this in
// CommitLog#recoverNormally and #recoverAbnormally.

import { type Clock, type Logger, nextTurn, onceEvery } from '../../../common/index.ts';
import { BLANK_BYTES, RecordView, Verify } from '../../../message/index.ts';
import type { SegmentFile } from '../segment/index.ts';
import { Found, LogReader, ZEROS } from './log-reader.ts';
import { ParallelScan } from './parallel-scan.ts';
import { frameAt, isFiller } from './resync.ts';
import type { ScanPool } from './scan-pool.ts';
import { looksTorn, propertyCrcHolds } from './torn-records.ts';

/** The number of bytes in one read. */
const WINDOW_BYTES = 4 * 1024 * 1024;
/** The room left before a window, for a record that began in the previous one. */
const CARRY_BYTES = 512 * 1024;
const PROGRESS_EVERY_MS = 1000;
/** After this many bytes other work gets a turn, such as writing the index that was collected so far. */
const SLICE_BYTES = 16 * 1024 * 1024;

/** Where a scan ended and why. */
export interface ScanResult {
  /** The end of the intact data. */
  end: number;
  /** The start of the last intact record, or -1 if there is none. */
  lastRecord: number;
  /** Counts the records that were visited. */
  records: number;
  /** Counts the bytes that were read. */
  scannedBytes: number;
  /** This equals `end`, unless a filler is there and no file follows it. Then it is the end of that filler. */
  fillerEnd: number;
  /**
   * What is wrong with the bytes at `end`. It is undefined if the log simply ends there, with zeros or with a
   * filler that no file follows.
   */
  damage: string | undefined;
}

export interface ScanOptions {
  files: readonly SegmentFile[];
  /** The physical offset to begin at. It lies in one of the files, where a record starts. */
  from: number;
  /** The scan ends at the first record that starts at or after this offset. */
  to?: number;
  verify: Verify;
  /**
   * Set this after an unclean stop. The last record then counts as torn if its topic or properties contain zeros,
   * because no CRC covers these bytes. RocketMQ, by contrast, keeps such a record, without its keys and tag.
   */
  tornTail?: boolean;
  /** Records below this offset were synced and can't be torn. */
  tornFrom?: number;
  /** The bodies of records below this offset have been checked already. */
  checkedTo?: number;
  /**
   * Called for each intact record, in order. If it returns false, the scan ends before that record. Bytes and
   * view are reused after the call.
   */
  visit: (bytes: Uint8Array, record: RecordView) => unknown;
  /** Called after each window with the number of bytes read so far. The scan continues when the promise resolves. */
  progress?: (scannedBytes: number) => Promise<void> | undefined;
  /** The threads that parse the log if there is much to read. */
  parser?: ScanPool | undefined;
}

/**
 * Creates a `ScanOptions.progress` function: it logs the progress once a second, and gives other work a turn from time
 * to time.
 */
export function scanProgress(
  clock: Clock,
  logger: Logger,
  total: number,
  why: string,
): (scannedBytes: number) => Promise<void> | undefined {
  const started = clock.monotonic();
  const isDue = onceEvery(clock, PROGRESS_EVERY_MS);
  let turnAt = SLICE_BYTES;
  return (scanned) => {
    if (isDue()) {
      const rate = scanned / (clock.monotonic() - started) / 1000;
      logger.info(`recovering: ${mib(scanned)} of at most ${mib(total)} scanned, ${rate.toFixed(0)} MB/s (${why})`);
    }
    if (scanned < turnAt) return undefined;
    turnAt = scanned + SLICE_BYTES;
    return nextTurn(clock);
  };
}

function mib(bytes: number): string {
  return `${(bytes / 1024 / 1024).toFixed(0)} MiB`;
}

/** Reads records up to the end of the log. The next window is read while the present one is checked. */
export async function scanLog(options: ScanOptions): Promise<ScanResult> {
  const { parser, files, from, to } = options;
  const end = Math.min(to ?? Number.POSITIVE_INFINITY, files.at(-1)?.end ?? 0);
  if (parser === undefined || end - from < parser.minBytes) {
    return await new LogScan(options).run();
  }
  const ranges = await new ParallelScan(options, parser).run();
  const before = { records: ranges.records, scannedBytes: ranges.scannedBytes };
  if (ranges.ended) {
    return { ...before, end: ranges.at, lastRecord: ranges.lastRecord, fillerEnd: ranges.at, damage: undefined };
  }
  // `LogScan` continues with the first thing that is not a plain intact record, and judges it.
  const progress = (scanned: number) => options.progress?.(before.scannedBytes + scanned);
  const rest = await new LogScan({ ...options, from: ranges.at, progress }).run();
  rest.records += before.records;
  rest.scannedBytes += before.scannedBytes;
  if (rest.lastRecord < 0) rest.lastRecord = ranges.lastRecord;
  return rest;
}

/** Why the loop over a window stops. */
const Pause = { WINDOW_ENDS: 0, FILE_ENDS: 1, LOG_ENDS: 2 } as const;
type Pause = (typeof Pause)[keyof typeof Pause];

class LogScan {
  readonly #options: ScanOptions;
  readonly #result: ScanResult;
  readonly #reader = new LogReader();
  #fileIndex: number;
  #file: SegmentFile;
  /** The running read of the bytes after the window. It puts them into `#aheadBytes`, after `CARRY_BYTES` of room. */
  #ahead: Promise<number> | undefined;
  #aheadBytes: Uint8Array = new Uint8Array(0);

  #record: RecordView = new RecordView();
  /** A record that was read but not visited yet. What follows it decides whether it may be torn. */
  #pending: RecordView = new RecordView();
  #isPending = false;

  constructor(options: ScanOptions) {
    this.#options = options;
    this.#fileIndex = options.files.findLastIndex(({ base }) => base <= options.from);
    this.#file = options.files[this.#fileIndex]!;
    this.#result = {
      end: options.from,
      lastRecord: -1,
      records: 0,
      scannedBytes: 0,
      fillerEnd: 0,
      damage: undefined,
    };
  }

  async run(): Promise<ScanResult> {
    const { files, progress } = this.#options;
    for (const first = this.#fileIndex; this.#fileIndex < files.length; this.#fileIndex++) {
      this.#file = files[this.#fileIndex]!;
      this.#fill(this.#fileIndex === first ? this.#result.end : this.#file.base, 0);
      for (;;) {
        this.#readAhead();
        const waits = progress?.(this.#result.scannedBytes);
        if (waits !== undefined) await waits;
        const pause = this.#lookAtWindow();
        if (pause === Pause.FILE_ENDS) break;
        if (pause === Pause.LOG_ENDS || !(await this.#nextWindow())) {
          await this.#ahead;
          this.#result.fillerEnd = this.#result.end;
          return this.#result;
        }
      }
      await this.#ahead;
      this.#ahead = undefined;
      this.#result.fillerEnd = this.#file.end;
    }
    return this.#result;
  }

  /** Visits all records that are completely in the window. */
  #lookAtWindow(): Pause {
    const { files, verify, checkedTo = 0, to = Number.POSITIVE_INFINITY } = this.#options;
    const reader = this.#reader;
    const result = this.#result;
    for (;;) {
      const record = this.#record;
      const { position } = reader;
      const found = position < to ? reader.next(position < checkedTo ? Verify.STRUCTURE : verify, record) : undefined;
      if (found === Found.RECORD) {
        if (this.#isPending && !this.#visit(this.#pending)) return Pause.LOG_ENDS;
        this.#record = this.#pending;
        this.#pending = record;
        this.#isPending = true;
        continue;
      }
      result.end = position;
      if ((this.#isPending && !this.#settlePending()) || found === undefined) return Pause.LOG_ENDS;
      if (found === Found.TOO_FEW_BYTES) return Pause.WINDOW_ENDS;
      if (found === Found.DAMAGE) {
        result.damage = reader.reason === ZEROS ? undefined : reader.reason;
        return Pause.LOG_ENDS;
      }
      // As RocketMQ does, a start keeps no filler if no file follows it. The next record is appended in its place.
      if (this.#fileIndex + 1 < files.length) result.end = reader.position;
      return Pause.FILE_ENDS;
    }
  }

  /** Visits the pending record, or ends the log before it if it is torn. */
  #settlePending(): boolean {
    const { tornTail, tornFrom = 0, files, verify } = this.#options;
    const { bytes, view, start, length } = this.#reader;
    const record = this.#pending;
    const offset = record.physicalOffset;
    this.#isPending = false;
    const isTorn =
      tornTail &&
      offset >= tornFrom &&
      looksTorn(bytes, record, offset - start, offset - this.#file.base) &&
      !propertyCrcHolds(bytes, view, offset - start, length) &&
      !intactFollows(files, this.#fileIndex, offset + record.totalSize, verify);
    if (!isTorn) return this.#visit(record);
    this.#result.end = record.frameOffset;
    this.#result.damage = 'the last record has zeros in its topic or properties: it was written in part';
    return false;
  }

  #visit(record: RecordView): boolean {
    const result = this.#result;
    if (this.#options.visit(this.#reader.bytes, record) === false) {
      result.end = record.frameOffset;
      return false;
    }
    result.records++;
    result.lastRecord = record.physicalOffset;
    return true;
  }

  /** Moves the window on to the record at the reader's position. Returns false if the log ends there. */
  async #nextWindow(): Promise<boolean> {
    const reader = this.#reader;
    const { position, bytesLeft, wantedBytes, bytes, length } = reader;
    const { end, path } = this.#file;
    if (wantedBytes <= end - position) {
      const got = await this.#ahead;
      this.#ahead = undefined;
      if (got !== undefined && bytesLeft <= CARRY_BYTES && wantedBytes <= bytesLeft + WINDOW_BYTES) {
        // The beginning of the record is copied just before the bytes that were read ahead, and the buffers swap roles.
        const at = CARRY_BYTES - bytesLeft;
        this.#aheadBytes.set(bytes.subarray(length - bytesLeft, length), at);
        reader.setWindow(this.#aheadBytes, position - at, CARRY_BYTES + got, end);
        reader.position = position;
        this.#aheadBytes = bytes;
        this.#result.scannedBytes += got;
      } else this.#fill(position, wantedBytes);
      if (reader.bytesLeft >= wantedBytes) return true;
    }
    if (end - position >= BLANK_BYTES) {
      this.#result.damage = `a record of ${wantedBytes} bytes runs past the end of ${path}`;
    }
    return false;
  }

  /** Reads a window from a physical offset on, with at least `minBytes` if the file has that many. */
  #fill(offset: number, minBytes: number): void {
    const file = this.#file;
    const length = Math.min(file.end - offset, Math.max(WINDOW_BYTES, minBytes));
    let { bytes } = this.#reader;
    if (bytes.length < length) bytes = new Uint8Array(file.end - offset > length ? CARRY_BYTES + length : length);
    const got = file.handle().readSync(bytes, 0, length, offset - file.base);
    this.#reader.setWindow(bytes, offset, got, file.end);
    this.#result.scannedBytes += got;
  }

  /** Starts to read the bytes after the window, if there are any. */
  #readAhead(): void {
    const file = this.#file;
    const position = this.#reader.start + this.#reader.length - file.base;
    const length = Math.min(file.size - position, WINDOW_BYTES);
    if (length <= 0) return;
    if (this.#aheadBytes.length < CARRY_BYTES + WINDOW_BYTES) {
      this.#aheadBytes = new Uint8Array(CARRY_BYTES + WINDOW_BYTES);
    }
    const bytes = this.#aheadBytes;
    // If the start fails meanwhile, it closes the file. The pin delays that until the read has ended.
    const ahead = file.pinned<number>((handle, done) => handle.read(bytes, CARRY_BYTES, length, position, done));
    // The failure is reported to whoever awaits `#ahead`. Until then the rejection must not count as unhandled.
    ahead.catch(() => {});
    this.#ahead = ahead;
  }
}

/**
 * Returns whether an intact record starts at a physical offset in `files[index]`. If a filler is there, the start of
 * the next file is checked instead.
 */
function intactFollows(files: readonly SegmentFile[], index: number, offset: number, verify: Verify): boolean {
  const next = files[index + 1];
  if (!isFiller(files[index]!, offset)) return frameAt(files[index]!, offset, verify) !== undefined;
  return next !== undefined && intactFollows(files, index + 1, next.base, verify);
}
