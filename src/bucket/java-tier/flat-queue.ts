// Reads one queue of a Java broker's tier. The queue has two streams of bytes: its units, and its records back to back.
// RocketMQ calls the second one the queue's flat log.

import { firstReachedAsync, peekI64, viewOf, writeI64 } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import {
  PHYSICAL_OFFSET_AT,
  QUEUE_OFFSET_AT,
  RecordOutcome,
  RecordView,
  readRecord,
  Verify,
} from '../../message/index.ts';
import {
  CQ_UNIT_BYTES,
  type OlderRecord,
  type OlderRun,
  storeTimeIn,
  unitOffset,
  unitSize,
} from '../../store/index.ts';
import { endOf, readFile, segmentOf } from './segments.ts';
import type { ListedQueue, Segment } from './tier-list.ts';

/** These limit one read. Its first record is read even if it is longer. */
const MAX_RUN_MESSAGES = 1024;
const MAX_RUN_BYTES = 4 * 1024 * 1024;
/** A unit that names a longer record is corrupt. */
const MAX_RECORD_BYTES = 256 * 1024 * 1024;

export interface FlatQueueDependencies {
  readonly fs: FileSystem;
  readonly pace: (bytes: number) => Promise<void>;
  /** Called for a message that is left out. */
  readonly onDamage: (what: string) => void;
}

/** All methods throw GantryError IO if a file cannot be read. */
export class FlatQueue {
  readonly listed: ListedQueue;
  /** The queue offset just after the last message. */
  readonly end: number;
  /** The physical offset that a record gets when it is handed out is this number plus its position in the flat log. */
  readonly placesFrom: number;
  readonly placesTo: number;
  /** The first queue offset that has not expired. It is `end` if all have. */
  first: number;
  readonly #deps: FlatQueueDependencies;
  /** The first segment of the log that has not expired, once its first queue offset is known. */
  #firstSegment: { segment: Segment; offset: number } | undefined;

  constructor(deps: FlatQueueDependencies, listed: ListedQueue, placesFrom: number) {
    this.#deps = deps;
    this.listed = listed;
    this.end = Math.floor(endOf(listed.units.at(-1)!) / CQ_UNIT_BYTES);
    this.first = Math.ceil(listed.units[0]!.base / CQ_UNIT_BYTES);
    this.placesFrom = placesFrom;
    this.placesTo = placesFrom + endOf(listed.log.at(-1)!);
  }

  /** As in RocketMQ, a segment expires whole, when its newest message is older than `time`. */
  async expireBefore(time: number): Promise<void> {
    const [log, units] = [this.listed.log, this.listed.units].map((all) => all.find(({ endTime }) => endTime >= time));
    if (log === undefined || units === undefined) {
      this.first = this.end;
      return;
    }
    if (this.#firstSegment?.segment !== log) {
      const head = await readFile(this.#deps.fs, log.path, QUEUE_OFFSET_AT, 8);
      this.#firstSegment = { segment: log, offset: peekI64(viewOf(head), 0) };
    }
    // No checksum covers that queue offset. If it lies beyond the queue's end, it is damaged and would hide all
    // messages.
    const { offset } = this.#firstSegment;
    this.first = Math.max(Math.ceil(units.base / CQ_UNIT_BYTES), offset < this.end ? offset : 0);
  }

  /** Reads with two requests: a run of units, and then their records. */
  async read(offset: number, maxMessages: number, maxBytes: number): Promise<OlderRun> {
    const { fs, pace, onDamage } = this.#deps;
    if (offset >= this.end) return { records: [], next: Number.POSITIVE_INFINITY };
    if (offset < this.first) return { records: [], next: this.first };
    const leaveOut = (at: number, why: string): OlderRun => {
      onDamage(`${this.listed.topic} queue ${this.listed.queueId} offset ${at}: ${why}`);
      return { records: [], next: at + 1 };
    };
    const byte = offset * CQ_UNIT_BYTES;
    const file = segmentOf(this.listed.units, byte);
    const left = file === undefined ? 0 : Math.floor((endOf(file) - byte) / CQ_UNIT_BYTES);
    if (file === undefined || left === 0) return leaveOut(offset, 'no segment has its unit');
    const wanted = Math.min(left, Math.max(1, maxMessages), MAX_RUN_MESSAGES);
    const units = viewOf(await readFile(fs, file.path, byte - file.base, wanted * CQ_UNIT_BYTES));
    const start = unitOffset(units, 0);
    const segment = this.#segmentOf(start, unitSize(units, 0));
    if (segment === undefined) return leaveOut(offset, `its unit in ${file.path} names no record`);
    let count = 1;
    let end = start + unitSize(units, 0);
    // After a crash of the Java broker, the flat log may hold records twice. The units name only the later copies, so
    // there can be gaps.
    for (; count < wanted; count++) {
      const position = unitOffset(units, count * CQ_UNIT_BYTES);
      const size = unitSize(units, count * CQ_UNIT_BYTES);
      const fits = position + size - start <= Math.min(maxBytes, MAX_RUN_BYTES);
      if (position < end || !fits || this.#segmentOf(position, size) !== segment) break;
      end = position + size;
    }
    await pace(end - start);
    const bytes = await readFile(fs, segment.path, start - segment.base, end - start);
    const records: OlderRecord[] = [];
    for (let i = 0; i < count; i++) {
      const position = unitOffset(units, i * CQ_UNIT_BYTES);
      const size = unitSize(units, i * CQ_UNIT_BYTES);
      const record = bytes.subarray(position - start, position - start + size);
      const fault = this.#place(record, position);
      if (fault === undefined) records.push({ bytes: record, queueOffset: offset + i, count: 1 });
      else leaveOut(offset + i, `byte ${position - segment.base} of ${segment.path}: ${fault}`);
    }
    return { records, next: offset + count };
  }

  /** Returns the record that starts at a position of the flat log, unless it has expired. */
  async recordAt(position: number): Promise<Uint8Array | undefined> {
    const { fs } = this.#deps;
    const headBytes = PHYSICAL_OFFSET_AT + 8;
    const segment = this.#segmentOf(position, headBytes);
    if (segment === undefined || segment.base < (this.#firstSegment?.segment.base ?? 0)) return undefined;
    if (this.first >= this.end) return undefined;
    const head = viewOf(await readFile(fs, segment.path, position - segment.base, headBytes));
    const size = head.getInt32(0);
    if (peekI64(head, PHYSICAL_OFFSET_AT) !== position || this.#segmentOf(position, size) === undefined) {
      return undefined;
    }
    const bytes = await readFile(fs, segment.path, position - segment.base, size);
    return this.#place(bytes, position) === undefined && queueOffsetOf(bytes) >= this.first ? bytes : undefined;
  }

  /** Returns the offset of the first message stored at `time` or later, or undefined if all are older. */
  async firstSince(time: number): Promise<number | undefined> {
    const offset = await firstReachedAsync(this.first, this.end, async (n) => {
      const [record] = (await this.read(n, 1, 1)).records;
      // A damaged message is treated as new enough, so that the result errs towards too many messages and skips none.
      return record === undefined || storeTimeIn(viewOf(record.bytes), 0) >= time;
    });
    return offset < this.end ? offset : undefined;
  }

  #segmentOf(position: number, size: number): Segment | undefined {
    const segment = size > 0 && size <= MAX_RECORD_BYTES ? segmentOf(this.listed.log, position) : undefined;
    return segment !== undefined && position + size <= endOf(segment) ? segment : undefined;
  }

  /** Checks a record, and gives it its physical offset. Returns what is wrong with it, if anything. */
  #place(bytes: Uint8Array, position: number): string | undefined {
    const view = viewOf(bytes);
    const record = new RecordView();
    const outcome = readRecord(bytes, view, 0, bytes.length, Verify.BODY_CRC, record);
    if (outcome === RecordOutcome.BAD) return record.reason;
    const isNamed = outcome === RecordOutcome.RECORD && record.totalSize === bytes.length;
    if (!isNamed || record.physicalOffset !== position) return 'it is not the record that its unit names';
    writeI64(view, PHYSICAL_OFFSET_AT, this.placesFrom + position);
    return undefined;
  }
}

export function queueOffsetOf(record: Uint8Array): number {
  return peekI64(viewOf(record), QUEUE_OFFSET_AT);
}
