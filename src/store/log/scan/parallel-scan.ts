// Scans the log with the help of threads. The log is divided into ranges (scan-range.ts) of a few MiB each. The threads
// parse these, and the main thread visits their records in log order. The scan stops before the first thing that is not
// a plain intact record. `LogScan` continues there. It also gets the last record before that place, because whether a
// record may be torn depends on what follows it.
//
//   |== range ==|== range ==|== range ==|= intact =|X bad ...
//    visited     visited     parsed       parsed    ^ `at`: the record before

import { MAGIC_BLANK, MAGIC_V1, MAGIC_V2, MIN_RECORD_BYTES, RecordView, Verify } from '../../../message/index.ts';
import type { SegmentFile } from '../segment/index.ts';
import type { ScanOptions } from './scan-log.ts';
import type { ScanPool } from './scan-pool.ts';
import { ScanRange } from './scan-range.ts';

/** While one range is visited, up to this many later ones are handed to the threads. */
const AHEAD = 3;

/** How far the scan has come. */
export interface ParallelScanResult {
  /** The physical offset of the first record that was not visited. */
  at: number;
  records: number;
  scannedBytes: number;
  lastRecord: number;
  /** `visit` has ended the scan before the record at `at`. */
  ended: boolean;
}

interface Ahead {
  range: ScanRange;
  parsed: Promise<void>;
}

export class ParallelScan {
  readonly #options: ScanOptions;
  readonly #parser: ScanPool;
  readonly #result: ParallelScanResult;
  readonly #record = new RecordView();
  readonly #free: ScanRange[] = [];
  /** The file and position at which the next range begins, or undefined if there will be no more. */
  #file: number | undefined;
  #position: number;

  constructor(options: ScanOptions, parser: ScanPool) {
    this.#options = options;
    this.#parser = parser;
    const { files, from } = options;
    this.#file = files.findLastIndex(({ base }) => base <= from);
    this.#position = from - files[this.#file]!.base;
    this.#result = { at: from, records: 0, scannedBytes: 0, lastRecord: -1, ended: false };
  }

  async run(): Promise<ParallelScanResult> {
    const result = this.#result;
    const ahead: Ahead[] = [];
    /** The previous range. Its last record has not been visited yet. */
    let before: Ahead | undefined;
    for (;;) {
      while (ahead.length < AHEAD) {
        const next = this.#plan();
        if (next === undefined) break;
        ahead.push({ range: next, parsed: this.#parser.parse(next) });
      }
      const now = ahead.shift();
      if (now === undefined) break;
      await now.parsed;
      const { range } = now;
      if (range.count === 0) break;
      if (before !== undefined && !this.#visit(before.range, before.range.count - 1)) break;
      if (before !== undefined) this.#free.push(before.range);
      before = now;
      result.scannedBytes += range.length;
      if (!this.#visitAll(range)) break;
      result.at = range.base + range.startOf(range.count - 1);
      if (!range.isIntact) break;
      const waits = this.#options.progress?.(result.scannedBytes);
      if (waits !== undefined) await waits;
    }
    await Promise.all(ahead.map(({ parsed }) => parsed));
    return result;
  }

  #visitAll(range: ScanRange): boolean {
    for (let i = 0; i < range.count - 1; i++) if (!this.#visit(range, i)) return false;
    return true;
  }

  #visit(range: ScanRange, index: number): boolean {
    const result = this.#result;
    const record = this.#record;
    range.take(index, record);
    if (this.#options.visit(range.bytes, record) === false) {
      result.at = record.physicalOffset;
      result.ended = true;
      return false;
    }
    result.records++;
    result.lastRecord = record.physicalOffset;
    return true;
  }

  /** Reads the next range, which holds whole records according to their size fields. */
  #plan(): ScanRange | undefined {
    const { files, verify, checkedTo = 0, to = Number.POSITIVE_INFINITY } = this.#options;
    while (this.#file !== undefined) {
      const index = this.#file;
      const file = files[index]!;
      const from = this.#position;
      let range = this.#free.pop() ?? new ScanRange(this.#parser.rangeBytes);
      let got = read(file, range, from);
      let { length, isFiller, wanted } = hop(file, range, from, got, to);
      if (length === 0 && wanted > range.bytes.length && wanted <= file.size - from) {
        range = new ScanRange(wanted);
        got = read(file, range, from);
        ({ length, isFiller, wanted } = hop(file, range, from, got, to));
      }
      if (isFiller && index + 1 < files.length) {
        this.#file = index + 1;
        this.#position = 0;
      } else if (length === 0 || wanted === 0) this.#file = undefined;
      else this.#position = from + length;
      if (length === 0) {
        this.#free.push(range);
        continue;
      }
      range.base = file.base + from;
      range.length = length;
      range.verify = range.base + length <= checkedTo ? Verify.STRUCTURE : verify;
      return range;
    }
    return undefined;
  }
}

function read(file: SegmentFile, range: ScanRange, position: number): number {
  const length = Math.min(range.bytes.length, file.size - position);
  return length <= 0 ? 0 : file.handle().readSync(range.bytes, 0, length, position);
}

/**
 * Steps from record to record by their size fields. `length` is the number of bytes of the whole records, and
 * `isFiller` says whether the file's filler follows them. `wanted` is the number of bytes that the next record needs,
 * or 0 if no record follows before `to`.
 */
function hop(
  file: SegmentFile,
  { view }: ScanRange,
  position: number,
  got: number,
  to: number,
): { length: number; isFiller: boolean; wanted: number } {
  let at = 0;
  while (at + 8 <= got) {
    if (file.base + position + at >= to) return { length: at, isFiller: false, wanted: 0 };
    const size = view.getInt32(at);
    const magic = view.getInt32(at + 4);
    if (magic === MAGIC_BLANK) return { length: at, isFiller: size === file.size - position - at, wanted: 0 };
    if ((magic !== MAGIC_V1 && magic !== MAGIC_V2) || size < MIN_RECORD_BYTES) {
      return { length: at, isFiller: false, wanted: 0 };
    }
    if (at + size > got) return { length: at, isFiller: false, wanted: size };
    at += size;
  }
  return { length: at, isFiller: false, wanted: position + at < file.size ? 8 : 0 };
}
