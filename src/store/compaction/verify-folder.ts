// Checks the compaction logs of a store without changing anything; the store may be in use. Lists the files that a
// start would use, and reports each damaged place with file, byte and reason.

import { viewOf } from '../../common/index.ts';
import type { FileHandle, FileSystem } from '../../io/index.ts';
import { MIN_RECORD_BYTES, RecordOutcome, RecordView, readRecord, Verify } from '../../message/index.ts';
import { basesIn, segmentName } from '../log/segment/index.ts';
import {
  COMPACTING_FOLDER,
  COMPACTION_FOLDER,
  CompactionUnit,
  DELETE_SUFFIX,
  UNIT_BYTES,
} from './compaction-format.ts';
import { CompactionPositions } from './compaction-positions.ts';
import { compactionFolders, logFolderOf, queueFolderOf } from './load-segments.ts';
import { KeyLook } from './record-copy.ts';

const STEP_UNITS = 1424;
const WINDOW_BYTES = 256 * 1024;
/** The offset of the tags code in a unit, after position and size. */
const TAGS_AT = 12;

/** The summary of one segment. */
export interface CompactionFile {
  readonly name: string;
  readonly records: number;
  /** The total size of the records. */
  readonly bytes: number;
  /** The queue offsets of the first and the last record, or -1 if there is none. */
  readonly firstOffset: number;
  readonly lastOffset: number;
}

/** A damaged place. */
export interface CompactionFault {
  readonly file: string;
  readonly byte: number;
  readonly reason: string;
  /** An unfinished compaction has left this, and the next start repairs it. */
  readonly isUnfinished?: true;
  /** Only the last unit is missing; the next start adds it. */
  readonly isLag?: true;
  /** Unit and record differ in a detail, but the unit points to the right record. */
  readonly isDetail?: true;
}

/** One queue's compaction log. */
export interface CompactionReport {
  readonly topic: string;
  readonly queueId: number;
  readonly files: readonly CompactionFile[];
  /** The queue offset up to which it is compacted, or -1 if it never was. */
  readonly compactedTo: number;
  readonly faults: readonly CompactionFault[];
}

/** Checks all compaction logs below a store's root. @throws GantryError IO. */
export function* verifyCompaction(fs: FileSystem, root: string): Generator<CompactionReport> {
  const positions = new CompactionPositions(fs, `${root}/${COMPACTION_FOLDER}`);
  const warnings: CompactionFault[] = [];
  const warn = (reason: string): void => void warnings.push({ file: positions.path, byte: 0, reason });
  positions.load({ debug() {}, info() {}, error() {}, warn });
  for (const { topic, queueId } of compactionFolders(fs, root)) {
    const faults = [...warnings.splice(0)];
    const logFolder = logFolderOf(root, topic, queueId);
    const queueFolder = queueFolderOf(root, topic, queueId);
    const files: CompactionFile[] = [];
    const bases = [...new Set([...basesIn(fs, logFolder), ...basesIn(fs, queueFolder)])].sort((a, b) => a - b);
    let last = -1;
    for (const base of bases) {
      const file = lookAt(fs, logFolder, queueFolder, base, faults);
      if (file.firstOffset >= 0 && file.firstOffset <= last) {
        faults.push({
          file: `${queueFolder}/${file.name}`,
          byte: 0,
          reason: `begins with message ${file.firstOffset}, but the previous file ends with ${last}`,
        });
      }
      last = Math.max(last, file.lastOffset);
      files.push(file);
    }
    for (const folder of [logFolder, queueFolder]) {
      const rest = fs.list(folder).filter((name) => name.endsWith(DELETE_SUFFIX) || name === COMPACTING_FOLDER);
      const reason = 'left by an unfinished compaction';
      for (const name of rest) faults.push({ file: `${folder}/${name}`, byte: 0, reason, isUnfinished: true });
    }
    yield { topic, queueId, files, compactedTo: positions.get(`${topic}_${queueId}`), faults };
  }
}

function lookAt(
  fs: FileSystem,
  logFolder: string,
  queueFolder: string,
  base: number,
  faults: CompactionFault[],
): CompactionFile {
  const name = segmentName(base);
  const log = `${logFolder}/${name}`;
  const queue = `${queueFolder}/${name}`;
  let records = 0;
  let end = 0;
  let firstOffset = -1;
  let lastOffset = -1;
  const missing = [log, queue].find((path) => fs.stat(path) === undefined);
  if (missing !== undefined) {
    faults.push({ file: missing, byte: 0, reason: 'the file is missing' });
    return { name, records, bytes: end, firstOffset, lastOffset };
  }
  const logFile = fs.open(log, 'read');
  const queueFile = fs.open(queue, 'read');
  try {
    const units = new Uint8Array(STEP_UNITS * UNIT_BYTES);
    const unitsView = viewOf(units);
    const unit = new CompactionUnit();
    const record = new RecordView();
    const key = new KeyLook();
    const window = new LogWindow(logFile);
    let unitsEnd = 0;
    let isTorn = false;
    const inQueue = (byte: number, reason: string): void => void faults.push({ file: queue, byte, reason });
    const inLog = (byte: number, reason: string): void => void faults.push({ file: log, byte, reason });
    scan: for (let from = 0; ; from += units.length) {
      const got = queueFile.readSync(units, 0, units.length, from);
      for (let i = 0; i + UNIT_BYTES <= got; i += UNIT_BYTES) {
        const at = from + i;
        if (!unit.read(unitsView, i)) {
          // Normally an end unit or zeros follow the last unit. Any other bytes are a damaged unit if a record exists
          // for them; if none does, a power failure left them.
          isTorn = unit.size !== 0 || (unit.position !== -1 && unit.position !== 0);
          break scan;
        }
        // Records are adjacent, so this unit must point to the end of the previous record.
        const start = unit.position - base;
        const reason = window.read(end, base, record);
        if (start !== end) inQueue(at, `points to byte ${start} of the log file instead of ${end}`);
        else if (reason !== '') inLog(end, reason);
        else {
          const wanted = key.unitOf(window.bytes, record);
          const k = wanted.findIndex((value, n) => value !== units[i + n]);
          const isDetail = k >= TAGS_AT;
          const differs = `byte ${k} is ${units[i + k]}; the record at byte ${end} of ${log} requires ${wanted[k]}`;
          if (k >= 0) faults.push({ file: queue, byte: at, reason: differs, ...(isDetail ? { isDetail } : {}) });
        }
        const { queueOffset } = unit;
        if (queueOffset <= lastOffset) inQueue(at, `message ${queueOffset} follows message ${lastOffset}`);
        if (firstOffset < 0) firstOffset = queueOffset;
        lastOffset = queueOffset;
        end += reason === '' ? record.totalSize : unit.size;
        records++;
        unitsEnd = at + UNIT_BYTES;
      }
      if (got < units.length) break;
    }
    if (window.read(end, base, record) === '' && record.queueOffset > lastOffset) {
      const reason = `the unit of message ${record.queueOffset} (byte ${end} of ${log}) is ${isTorn ? 'invalid' : 'missing'}`;
      faults.push({ file: queue, byte: unitsEnd, reason, ...(isTorn ? {} : { isLag: true }) });
    }
  } finally {
    logFile.close();
    queueFile.close();
  }
  return { name, records, bytes: end, firstOffset, lastOffset };
}

/** Reads the records of a file through a buffer. */
class LogWindow {
  bytes: Uint8Array = new Uint8Array(WINDOW_BYTES);
  view: DataView = viewOf(this.bytes);
  readonly #file: FileHandle;
  readonly #size: number;
  #start = 0;
  #count = 0;

  constructor(file: FileHandle) {
    this.#file = file;
    this.#size = file.size();
  }

  /**
   * Reads the record at a position of the file, whose first position in the log is `base`. Returns what is wrong with
   * it, or ''.
   */
  read(start: number, base: number, record: RecordView): string {
    const head = this.#at(start, MIN_RECORD_BYTES);
    const size = head < 0 ? 0 : this.view.getInt32(head);
    const at = size < MIN_RECORD_BYTES ? -1 : this.#at(start, size);
    if (at < 0) {
      return head < 0 || size >= MIN_RECORD_BYTES
        ? 'the record is truncated'
        : `the record has an impossible size of ${size} bytes`;
    }
    const outcome = readRecord(this.bytes, this.view, at, at + size, Verify.BODY_CRC, record);
    if (outcome === RecordOutcome.BAD) return record.reason;
    if (outcome !== RecordOutcome.RECORD) return 'there is no record';
    return record.physicalOffset === base + start
      ? ''
      : `the record contains the wrong position ${record.physicalOffset}`;
  }

  /** Returns the index in `bytes` of a position of the file, or -1 if the file is too short. */
  #at(start: number, length: number): number {
    if (start < 0 || start + length > this.#size) return -1;
    if (start < this.#start || start + length > this.#start + this.#count) {
      if (length > this.bytes.length) {
        this.bytes = new Uint8Array(length);
        this.view = viewOf(this.bytes);
      }
      this.#count = this.#file.readSync(this.bytes, 0, this.bytes.length, start);
      this.#start = start;
    }
    return start + length > this.#start + this.#count ? -1 : start - this.#start;
  }
}
