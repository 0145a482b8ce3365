// Looks at records before they are selected, mostly for filters that need more than the tag. The bytes are judged where
// the read leaves them, so a filter that waits for the disk holds no buffer.

import { peekI64, viewOf } from '../../common/index.ts';
import {
  bornHostBytes,
  MAGIC_V1,
  MAGIC_V2,
  PHYSICAL_OFFSET_AT,
  SYS_FLAG_AT,
  storeHostBytes,
} from '../../message/index.ts';
import type { CommitLog } from '../log/commit-log/index.ts';
import { storeTimeIn } from '../log/scan/index.ts';
import { RangeRead, type RangeVisitor, type Steps } from '../log/segment/index.ts';
import type { RecordFilter, RecordStamps } from './get.ts';

const QUEUE_OFFSET_AT = 20;
const BORN_TIMESTAMP_AT = 40;
const BORN_HOST_AT = 48;
/** These bytes include the body's length, whatever the lengths of the hosts. */
const HEAD_BYTES = BORN_HOST_AT + 20 + 8 + 20 + 16;
/** A shorter record has no body length. */
const MIN_BYTES = BORN_HOST_AT + 8 + 8 + 8 + 16;
/** At most this many bytes follow the body: topic and properties with their lengths. */
const END_BYTES = 2 + 32_767 + 2 + 32_767;
/** Of a longer record, a filter reads the head and then the end, but not the body. */
const MAX_WHOLE_BYTES = 4096;

const stamps = { physicalOffset: 0, storeTimestamp: 0, bornTimestamp: 0 };

/** Returns whether the log has a range that could be a record. */
export function canBeRecord(log: CommitLog, position: number, size: number): boolean {
  if (size < MIN_BYTES || position < log.minimum || position + size > log.committed) return false;
  return log.isInOneFile(position, size);
}

/** Returns whether the record at `position` has this size, and this queue offset if one is given. */
export function* isRecordAt(log: CommitLog, position: number, size: number, queueOffset?: number): Steps<boolean> {
  if (!canBeRecord(log, position, size)) return false;
  const head = new Uint8Array(QUEUE_OFFSET_AT + 8);
  yield* log.reads.range(position, head.length, head);
  const view = viewOf(head);
  return view.getInt32(0) === size && (queueOffset === undefined || peekI64(view, QUEUE_OFFSET_AT) === queueOffset);
}

export interface Judgement {
  /** The first `count` records are judged: all, or at least one if the limit was reached. */
  readonly count: number;
  /** The indexes of the records that the filter rejects. */
  readonly rejected: readonly number[];
}

/**
 * Applies a filter to records, whose ranges `read` must be able to read. A corrupt record passes, and its copy then
 * reports it. `read` may stop early, after the first range.
 */
export function* judge(
  filter: RecordFilter,
  positions: readonly number[],
  sizes: readonly number[],
  read: (ranges: RangeRead) => Steps,
): Steps<Judgement> {
  const rejected: number[] = [];
  const ends: Array<{ index: number; magic: number; position: number; size: number } & RecordStamps> = [];
  const firstSizes = sizes.map((size) => (size > MAX_WHOLE_BYTES ? HEAD_BYTES : size));
  const heads = readOf(positions, firstSizes, (index, bytes, view, at) => {
    const size = sizes[index]!;
    const bodyEnd = size < MIN_BYTES ? -1 : bodyEndOf(view, at, size);
    if (bodyEnd < 0 || size - bodyEnd > END_BYTES) return;
    const magic = view.getInt32(at + 4);
    stamps.physicalOffset = peekI64(view, at + PHYSICAL_OFFSET_AT);
    stamps.storeTimestamp = storeTimeIn(view, at);
    stamps.bornTimestamp = peekI64(view, at + BORN_TIMESTAMP_AT);
    if (size > MAX_WHOLE_BYTES) {
      const { bornTimestamp, physicalOffset, storeTimestamp } = stamps;
      const position = positions[index]! + bodyEnd;
      ends.push({ index, magic, position, size: size - bodyEnd, physicalOffset, storeTimestamp, bornTimestamp });
    } else if (!passes(filter, bytes, view, at + bodyEnd, at + size, magic, stamps)) {
      rejected.push(index);
    }
  });
  yield* read(heads);
  if (ends.length === 0) return { count: heads.next, rejected };
  const endPositions = ends.map(({ position }) => position);
  const endSizes = ends.map(({ size }) => size);
  const tails = readOf(endPositions, endSizes, (i, bytes, view, at) => {
    const { index, magic, size } = ends[i]!;
    if (!passes(filter, bytes, view, at, at + size, magic, ends[i]!)) rejected.push(index);
  });
  yield* read(tails);
  return { count: ends[tails.next]?.index ?? heads.next, rejected };
}

function readOf(positions: readonly number[], sizes: readonly number[], visitor: RangeVisitor): RangeRead {
  return new RangeRead({ count: positions.length, positions, sizes }, visitor);
}

/** Returns the end of the body of the record at `at`, relative to its start, or -1 if there is no record. */
function bodyEndOf(view: DataView, at: number, size: number): number {
  const magic = view.getInt32(at + 4);
  if ((magic !== MAGIC_V1 && magic !== MAGIC_V2) || view.getInt32(at) !== size) return -1;
  const sysFlag = view.getInt32(at + SYS_FLAG_AT);
  const bodyStart = BORN_HOST_AT + bornHostBytes(sysFlag) + 8 + storeHostBytes(sysFlag) + 16;
  if (bodyStart + 3 > size) return -1;
  const length = view.getInt32(at + bodyStart - 4);
  return length < 0 || bodyStart + length + 3 > size ? -1 : bodyStart + length;
}

/** Applies the filter to topic and properties at `bytes[at, end)`. */
function passes(
  filter: RecordFilter,
  bytes: Uint8Array,
  view: DataView,
  at: number,
  end: number,
  magic: number,
  record: RecordStamps,
): boolean {
  const topicStart = magic === MAGIC_V1 ? at + 1 : at + 2;
  const topicEnd = topicStart + (magic === MAGIC_V1 ? view.getInt8(at) : view.getInt16(at));
  if (topicEnd < topicStart || topicEnd + 2 > end) return true;
  const start = topicEnd + 2;
  if (start + Math.max(0, view.getInt16(topicEnd)) !== end) return true;
  return filter.matches(bytes, start, end, record);
}
