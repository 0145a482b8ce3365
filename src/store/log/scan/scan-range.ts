// A range is a part of the log that one thread parses: about 4 MiB of whole records, and their parsed fields in arrays
// of numbers. The memory is shared between the threads, so nothing is copied.
//
//   bytes   |-- record --|-- record --|-- record --|          `length` bytes; bytes[0] is at `base` of the log
//   ints    12 for each record: where its parts are in `bytes`, and its small fields
//   floats   4 for each record: its 64-bit fields

import { viewOf } from '../../../common/index.ts';
import { MIN_RECORD_BYTES, RecordView, type Verify } from '../../../message/index.ts';
import { Found, LogReader } from './log-reader.ts';

export const RANGE_BYTES: number = 4 * 1024 * 1024;
const INTS = 12;
const FLOATS = 4;

/** The memory of a range. */
export interface RangeMemory {
  bytes: SharedArrayBuffer;
  ints: SharedArrayBuffer;
  floats: SharedArrayBuffer;
}

export class ScanRange {
  readonly memory: RangeMemory;
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** The physical offset of the first byte, and the number of bytes that are in use. */
  base = 0;
  length = 0;
  verify: Verify = 0;
  /** The number of intact records, counted from the beginning. */
  count = 0;
  readonly #ints: Int32Array;
  readonly #floats: Float64Array;

  /** `source` is the number of bytes of a new range, or the memory of one from another thread. */
  constructor(source: number | RangeMemory) {
    this.memory = typeof source === 'number' ? memoryFor(source) : source;
    this.bytes = new Uint8Array(this.memory.bytes);
    this.view = viewOf(this.bytes);
    this.#ints = new Int32Array(this.memory.ints);
    this.#floats = new Float64Array(this.memory.floats);
  }

  /** Parses the records up to the first that is not intact. */
  parse(): void {
    const record = new RecordView();
    const reader = new LogReader();
    reader.setWindow(this.bytes, this.base, this.length, Number.POSITIVE_INFINITY);
    this.count = 0;
    while (reader.next(this.verify, record) === Found.RECORD) this.#note(record);
  }

  /** Returns whether all records are intact. */
  get isIntact(): boolean {
    return this.count > 0 && this.startOf(this.count - 1) + this.#ints[(this.count - 1) * INTS]! === this.length;
  }

  /** Returns where a record begins in `bytes`. */
  startOf(index: number): number {
    return this.#floats[index * FLOATS + 1]! - this.base;
  }

  /**
   * Copies the fields of a record to `out`, as `readRecord` does. Left out are hosts, body CRC and prepared offset,
   * which dispatch doesn't use.
   */
  take(index: number, out: RecordView): void {
    const ints = this.#ints;
    const i = index * INTS;
    out.totalSize = ints[i]!;
    out.version = ints[i + 1]!;
    out.queueId = ints[i + 2]!;
    out.flag = ints[i + 3]!;
    out.sysFlag = ints[i + 4]!;
    out.reconsumeTimes = ints[i + 5]!;
    out.bodyStart = ints[i + 6]!;
    out.bodyEnd = ints[i + 7]!;
    out.topicStart = ints[i + 8]!;
    out.topicEnd = ints[i + 9]!;
    out.propertiesStart = ints[i + 10]!;
    out.propertiesEnd = ints[i + 11]!;
    const f = index * FLOATS;
    out.queueOffset = this.#floats[f]!;
    out.physicalOffset = this.#floats[f + 1]!;
    out.storeTimestamp = this.#floats[f + 2]!;
    out.bornTimestamp = this.#floats[f + 3]!;
  }

  #note(record: RecordView): void {
    const ints = this.#ints;
    const i = this.count * INTS;
    ints[i] = record.totalSize;
    ints[i + 1] = record.version;
    ints[i + 2] = record.queueId;
    ints[i + 3] = record.flag;
    ints[i + 4] = record.sysFlag;
    ints[i + 5] = record.reconsumeTimes;
    ints[i + 6] = record.bodyStart;
    ints[i + 7] = record.bodyEnd;
    ints[i + 8] = record.topicStart;
    ints[i + 9] = record.topicEnd;
    ints[i + 10] = record.propertiesStart;
    ints[i + 11] = record.propertiesEnd;
    const f = this.count * FLOATS;
    this.#floats[f] = record.queueOffset;
    this.#floats[f + 1] = record.physicalOffset;
    this.#floats[f + 2] = record.storeTimestamp;
    this.#floats[f + 3] = record.bornTimestamp;
    this.count++;
  }
}

function memoryFor(bytes: number): RangeMemory {
  const records = Math.ceil(bytes / MIN_RECORD_BYTES) + 1;
  return {
    bytes: new SharedArrayBuffer(bytes),
    ints: new SharedArrayBuffer(records * INTS * 4),
    floats: new SharedArrayBuffer(records * FLOATS * 8),
  };
}
