// Reads the CommitLog from a given record on and checks every record. Only this file decides where the log ends, and which bytes
// are no record. RocketMQ: CommitLog#recoverNormally and #recoverAbnormally.

import { type Clock, type Logger, viewOf } from '../../common/index.ts';
import { frameSizeAt, isFillerAt, RecordOutcome, RecordView, readFrame, Verify } from '../../message/index.ts';
import type { SegmentFile } from '../segment/index.ts';
import { SharesScan } from './scan-shares.ts';
import type { ShareParser } from './share-parser.ts';
import { looksTorn, propertyCrcHolds } from './torn-records.ts';

/** Bytes read at once. */
const WINDOW_BYTES = 4 * 1024 * 1024;
/** Room in front of a window for a record that began in the previous one. */
const CARRY_BYTES = 512 * 1024;
const PROGRESS_EVERY_MS = 1000;
/** After so many bytes other work gets a turn, such as writing the index that was collected so far. */
const SLICE_BYTES = 16 * 1024 * 1024;

/** Where a scan ended and why. */
export interface ScanResult {
  /** End of the sound data. */
  end: number;
  /** Start of the last sound record; -1 if there is none. */
  lastRecord: number;
  /** Records seen. */
  records: number;
  /** Bytes read. */
  scannedBytes: number;
  /** `end`, or the end of the filler that stands there with no file behind it. */
  fillerEnd: number;
  /** undefined: the log simply ends here (zeros, or no file behind a filler). Otherwise what is wrong with the bytes at `end`. */
  damage: string | undefined;
}

export interface ScanOptions {
  files: readonly SegmentFile[];
  /** Index of the file to begin with. */
  first: number;
  /** Physical offset in that file to begin at, where a record starts; by default its first byte. */
  from?: number;
  /** The scan ends at the first record that starts here or behind. */
  to?: number;
  verify: Verify;
  /**
   * After an unclean stop: treat the last record as torn if its topic or properties contain zeros, because no CRC covers these
   * bytes. RocketMQ keeps such a record, without its keys and tag.
   */
  tornTail?: boolean;
  /** Records below this offset were synced and can't be torn. */
  tornFrom?: number;
  /** The bodies of records below this offset have been checked already. */
  checkedTo?: number;
  /**
   * Called for each sound record, in order. If it returns false, the scan ends before that record. Bytes and view are reused
   * after the call.
   */
  visit: (bytes: Uint8Array, record: RecordView) => unknown;
  /** Called after each window with the number of bytes read so far. The scan continues when the promise resolves. */
  progress?: (scannedBytes: number) => Promise<void> | undefined;
  /** Threads that parse the log if there is much to read. */
  parser?: ShareParser | undefined;
}

/**
 * Creates a `ScanOptions.progress` function: it logs the progress once a second, and gives other work a turn from time to time.
 */
export function scanProgress(
  clock: Clock,
  logger: Logger,
  total: number,
  why: string,
): (scannedBytes: number) => Promise<void> | undefined {
  const started = clock.monotonic();
  let told = started;
  let turnAt = SLICE_BYTES;
  return (scanned) => {
    if (clock.monotonic() - told >= PROGRESS_EVERY_MS) {
      told = clock.monotonic();
      const rate = scanned / (told - started) / 1000;
      logger.info(`recovering: ${mib(scanned)} of at most ${mib(total)} scanned, ${rate.toFixed(0)} MB/s (${why})`);
    }
    if (scanned < turnAt) return undefined;
    turnAt = scanned + SLICE_BYTES;
    return new Promise((resolve) => clock.soon(resolve));
  };
}

function mib(bytes: number): string {
  return `${(bytes / 1024 / 1024).toFixed(0)} MiB`;
}

/**
 * Reads records up to the end of the log. The next window is read while the present one is checked. A record that names another
 * position than its own also ends the log: old bytes of an earlier writer may be valid in all else.
 */
export async function scanLog(options: ScanOptions): Promise<ScanResult> {
  const { parser, files, first, from, to } = options;
  const end = Math.min(to ?? Number.POSITIVE_INFINITY, files.at(-1)?.end ?? 0);
  if (parser === undefined || end - (from ?? files[first]?.base ?? end) < parser.leastBytes) {
    return await new LogScan(options).run();
  }
  const shares = await new SharesScan(options, parser).run();
  const before = { records: shares.records, scannedBytes: shares.scannedBytes };
  if (shares.ended) {
    return { ...before, end: shares.at, lastRecord: shares.lastRecord, fillerEnd: shares.at, damage: undefined };
  }
  // `LogScan` continues with the first thing that is not a plain sound record, and judges it.
  const progress = options.progress === undefined ? {} : { progress: addTo(options.progress, before.scannedBytes) };
  const rest = await new LogScan({ ...options, first: shares.first, from: shares.at, ...progress }).run();
  rest.records += before.records;
  rest.scannedBytes += before.scannedBytes;
  if (rest.lastRecord < 0) rest.lastRecord = shares.lastRecord;
  return rest;
}

function addTo(progress: NonNullable<ScanOptions['progress']>, bytes: number): NonNullable<ScanOptions['progress']> {
  return (scanned) => progress(bytes + scanned);
}

/** Why the loop over a window stops. */
const Pause = { SHORT: 0, FILE_ENDS: 1, LOG_ENDS: 2 } as const;
type Pause = (typeof Pause)[keyof typeof Pause];

class LogScan {
  readonly #options: ScanOptions;
  readonly #result: ScanResult;
  #fileIndex: number;
  #file: SegmentFile;

  /** `#window[i]` is byte `#origin + i` of the file. The bytes in [#at, #have) are still to be checked. */
  #window: Uint8Array = new Uint8Array(0);
  #view: DataView = new DataView(this.#window.buffer);
  #origin = 0;
  #at = 0;
  #have = 0;
  /** The running read of the bytes behind the window. */
  #ahead: Promise<number> | undefined;
  #aheadBytes: Uint8Array = new Uint8Array(0);

  #record: RecordView = new RecordView();
  /** A record that was read but not visited yet. What stands behind it decides whether it may be torn. */
  #pending: RecordView = new RecordView();
  #isPending = false;

  constructor(options: ScanOptions) {
    this.#options = options;
    this.#fileIndex = options.first;
    this.#file = options.files[options.first]!;
    this.#result = {
      end: options.from ?? this.#file?.base ?? 0,
      lastRecord: -1,
      records: 0,
      scannedBytes: 0,
      fillerEnd: 0,
      damage: undefined,
    };
  }

  async run(): Promise<ScanResult> {
    const { files, progress } = this.#options;
    let position = this.#result.end - (this.#file?.base ?? 0);
    for (; this.#fileIndex < files.length; this.#fileIndex++, position = 0) {
      this.#file = files[this.#fileIndex]!;
      this.#fill(position, 0);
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
    const { verify, checkedTo = 0, to = Number.POSITIVE_INFINITY } = this.#options;
    const { base } = this.#file;
    const window = this.#window;
    const view = this.#view;
    const have = this.#have;
    const origin = this.#origin;
    const result = this.#result;
    let at = this.#at;
    for (;;) {
      const record = this.#record;
      const position = origin + at;
      if (base + position >= to) {
        this.#at = at;
        result.end = base + position;
        if (this.#isPending) this.#settlePending();
        return Pause.LOG_ENDS;
      }
      const closely = base + position < checkedTo ? Verify.STRUCTURE : verify;
      const outcome = readFrame(window, view, at, have, closely, record);
      if (outcome === RecordOutcome.RECORD && record.frameOffset === base + position) {
        const before = this.#pending;
        if (this.#isPending && !this.#visit(before)) return Pause.LOG_ENDS;
        this.#record = before;
        this.#pending = record;
        this.#isPending = true;
        at += record.frameSize;
        result.end = base + origin + at;
        continue;
      }
      this.#at = at;
      if (this.#isPending && !this.#settlePending()) return Pause.LOG_ENDS;
      if (outcome === RecordOutcome.SHORT) return Pause.SHORT;
      return this.#notARecord(outcome, position);
    }
  }

  /** Visits the pending record, or ends the log before it if it is torn. */
  #settlePending(): boolean {
    const { tornTail, tornFrom = 0, files, verify } = this.#options;
    const record = this.#pending;
    const result = this.#result;
    this.#isPending = false;
    const start = this.#at - record.totalSize;
    if (tornTail && record.physicalOffset >= tornFrom && looksTorn(this.#window, record, start, this.#origin + start)) {
      const sound =
        propertyCrcHolds(this.#window, this.#view, start, this.#have) ||
        soundFollows(files, this.#fileIndex, this.#origin + this.#at, verify);
      if (!sound) {
        result.end = record.frameOffset;
        result.damage = 'the last record has zeros in its topic or properties: it was written in part';
        return false;
      }
    }
    return this.#visit(record);
  }

  #visit(record: RecordView): boolean {
    const result = this.#result;
    if (this.#options.visit(this.#window, record) === false) {
      result.end = record.frameOffset;
      return false;
    }
    result.records++;
    result.lastRecord = record.physicalOffset;
    return true;
  }

  #notARecord(outcome: RecordOutcome, position: number): Pause {
    const { files } = this.#options;
    const file = this.#file;
    const record = this.#record;
    const result = this.#result;
    result.end = file.base + position;
    if (outcome === RecordOutcome.BAD) {
      result.damage = record.reason === 'zeros' ? undefined : record.reason;
      return Pause.LOG_ENDS;
    }
    if (outcome === RecordOutcome.RECORD) {
      result.damage = `the record says that it lies at ${record.physicalOffset}`;
      return Pause.LOG_ENDS;
    }
    if (record.totalSize !== file.size - position) {
      result.damage = `a filler of ${record.totalSize} bytes where ${file.size - position} are left`;
      return Pause.LOG_ENDS;
    }
    // RocketMQ does not keep a filler if no file follows. The next record is appended in its place.
    if (this.#fileIndex + 1 < files.length) result.end = file.end;
    return Pause.FILE_ENDS;
  }

  /** Moves the window so that it begins with the record at `#at`. Returns false if the log ends there. */
  async #nextWindow(): Promise<boolean> {
    const file = this.#file;
    const position = this.#origin + this.#at;
    const rest = file.size - position;
    const left = this.#have - this.#at;
    const wanted = left >= 8 ? frameSizeAt(this.#view, this.#at) : 8;
    if (wanted > rest) return this.#endsAt(position, wanted, rest);
    const ahead = this.#ahead;
    if (ahead !== undefined && left <= CARRY_BYTES && wanted <= left + WINDOW_BYTES) {
      const got = await ahead;
      const bytes = this.#aheadBytes;
      bytes.set(this.#window.subarray(this.#at, this.#have), CARRY_BYTES - left);
      this.#aheadBytes = this.#window;
      this.#take(bytes, position - (CARRY_BYTES - left), CARRY_BYTES - left, CARRY_BYTES + got);
      this.#result.scannedBytes += got;
      this.#ahead = undefined;
    } else {
      await ahead;
      this.#ahead = undefined;
      this.#fill(position, wanted);
    }
    return this.#have - this.#at >= wanted || this.#endsAt(position, wanted, rest);
  }

  #endsAt(position: number, wanted: number, rest: number): false {
    this.#result.end = this.#file.base + position;
    if (rest >= 8) this.#result.damage = `a record of ${wanted} bytes runs past the end of ${this.#file.path}`;
    return false;
  }

  /** Reads a window from a position of the file on, of `atLeast` bytes if the file has them. */
  #fill(position: number, atLeast: number): void {
    const file = this.#file;
    const length = Math.min(file.size - position, Math.max(WINDOW_BYTES, atLeast));
    let bytes = this.#window;
    if (bytes.length < length) bytes = new Uint8Array(file.size - position > length ? CARRY_BYTES + length : length);
    const got = file.handle().readSync(bytes, 0, length, position);
    this.#take(bytes, position, 0, got);
    this.#result.scannedBytes += got;
  }

  #take(bytes: Uint8Array, origin: number, at: number, have: number): void {
    if (this.#window !== bytes) this.#view = viewOf(bytes);
    this.#window = bytes;
    this.#origin = origin;
    this.#at = at;
    this.#have = have;
  }

  /** Starts to read the bytes behind the window, if there are any. */
  #readAhead(): void {
    const file = this.#file;
    const position = this.#origin + this.#have;
    const length = Math.min(file.size - position, WINDOW_BYTES);
    if (length <= 0) return;
    if (this.#aheadBytes.length < CARRY_BYTES + WINDOW_BYTES) {
      this.#aheadBytes = new Uint8Array(CARRY_BYTES + WINDOW_BYTES);
    }
    const bytes = this.#aheadBytes;
    const handle = file.handle();
    // If the start fails meanwhile, it closes the file. The pin delays that until the read has ended.
    file.pin();
    const ahead = new Promise<number>((resolve, reject) => {
      handle.read(bytes, CARRY_BYTES, length, position, (error, got) => {
        file.unpin();
        if (error === undefined) resolve(got);
        else reject(error);
      });
    });
    // The failure is reported to whoever awaits `#ahead`. Until then the rejection must not count as unhandled.
    ahead.catch(() => {});
    this.#ahead = ahead;
  }
}

/** Whether a sound record stands at a position of a file. Behind a filler, the start of the next file counts. */
function soundFollows(files: readonly SegmentFile[], index: number, position: number, verify: Verify): boolean {
  const file = files[index];
  if (file === undefined) return false;
  const head = new Uint8Array(8);
  if (file.handle().readSync(head, 0, 8, position) < 8) return false;
  const view = viewOf(head);
  const size = frameSizeAt(view, 0);
  if (isFillerAt(view, 0)) return size === file.size - position && soundFollows(files, index + 1, 0, verify);
  if (size < 8 || size > file.size - position) return false;
  const bytes = new Uint8Array(size);
  file.handle().readSync(bytes, 0, size, position);
  const record = new RecordView();
  const outcome = readFrame(bytes, viewOf(bytes), 0, size, verify, record);
  return outcome === RecordOutcome.RECORD && record.frameOffset === file.base + position;
}
