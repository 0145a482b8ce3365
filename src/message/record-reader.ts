// Parses and checks one record without copying it or creating an object: the fields go into a RecordView that the
// caller reuses. Dispatch, recovery, reads and the offline tools all use this function, so they agree on what a valid
// record is. RocketMQ calls this CommitLog#checkMessageAndReturnSize.

import { crc32In, peekI64 } from '../common/index.ts';
import {
  BORN_HOST_AT,
  BORN_TIMESTAMP_AT,
  bornHostBytes,
  CRC_PROPERTY_BYTES,
  FIXED_BYTES,
  FLAG_AT,
  MAGIC_BLANK,
  MAGIC_V1,
  MAGIC_V2,
  PHYSICAL_OFFSET_AT,
  QUEUE_ID_AT,
  QUEUE_OFFSET_AT,
  SYS_FLAG_AT,
  storeHostBytes,
} from './layout.ts';
import { crcPropertyMatches, mayBeCrcProperty, resemblesCrcProperty } from './property-crc.ts';

/** What the bytes at a position are. */
export const RecordOutcome = {
  /** An intact record of `view.totalSize` bytes was found. */
  RECORD: 0,
  /** The filler at the end of a file was found. `view.totalSize` is its length. */
  BLANK: 1,
  /** The bytes are not a record, and `view.reason` says why. */
  BAD: 2,
  /**
   * The buffer ends inside the record or its head. Only a caller that knows where the data ends can treat
   * this as damage.
   */
  SHORT: 3,
} as const;
export type RecordOutcome = (typeof RecordOutcome)[keyof typeof RecordOutcome];

/** How closely a record is checked. */
export const Verify = {
  /** Size, magic and the sum of the fields are checked. */
  STRUCTURE: 0,
  /** The CRC of the body is checked too. */
  BODY_CRC: 1,
  /** The record must end in a correct property CRC. The body CRC is then skipped. */
  PROPERTY_CRC: 2,
  /** The property CRC is checked if the record has one, and otherwise that of the body. */
  ANY_CRC: 3,
} as const;
export type Verify = (typeof Verify)[keyof typeof Verify];

/** The fields of the record read last. Ranges are positions in the buffer that was read. */
export class RecordView {
  totalSize = 0;
  /** The version is 1 or 2. */
  version = 1;
  bodyCrc = 0;
  queueId = 0;
  flag = 0;
  queueOffset = 0;
  physicalOffset = 0;
  sysFlag = 0;
  bornTimestamp = 0;
  bornHostStart = 0;
  bornHostEnd = 0;
  storeTimestamp = 0;
  storeHostStart = 0;
  storeHostEnd = 0;
  reconsumeTimes = 0;
  preparedTransactionOffset = 0;
  bodyStart = 0;
  bodyEnd = 0;
  topicStart = 0;
  topicEnd = 0;
  propertiesStart = 0;
  propertiesEnd = 0;
  reason = '';
  /**
   * `readFrame` sets these three: the length of the DLedger entry head before the record, and the index and term in
   * that head. They are 0 in a plain log.
   */
  headBytes = 0;
  entryIndex = 0;
  entryTerm = 0;

  get frameOffset(): number {
    return this.physicalOffset - this.headBytes;
  }

  get frameSize(): number {
    return this.totalSize + this.headBytes;
  }
}

/**
 * Reads the record or filler at the start of `bytes[start, end)`.
 * @param view a DataView over exactly `bytes`.
 */
export function readRecord(
  bytes: Uint8Array,
  view: DataView,
  start: number,
  end: number,
  verify: Verify,
  out: RecordView,
): RecordOutcome {
  const available = end - start;
  if (available < 8) return RecordOutcome.SHORT;
  const totalSize = view.getInt32(start);
  const magic = view.getInt32(start + 4);
  if (magic === MAGIC_BLANK) {
    out.totalSize = totalSize;
    if (totalSize < 8) return bad(out, `filler of ${totalSize} bytes`);
    return RecordOutcome.BLANK;
  }
  if (magic !== MAGIC_V1 && magic !== MAGIC_V2) {
    return bad(out, totalSize === 0 && magic === 0 ? 'zeros' : `unknown magic 0x${(magic >>> 0).toString(16)}`);
  }
  const version = magic === MAGIC_V1 ? 1 : 2;
  if (totalSize < FIXED_BYTES + 16 + version + 2) return bad(out, `size ${totalSize} is too small for a record`);
  if (available < totalSize) return RecordOutcome.SHORT;

  const limit = start + totalSize;
  const sysFlag = view.getInt32(start + SYS_FLAG_AT);
  const bornHostStart = start + BORN_HOST_AT;
  const storeTimeAt = bornHostStart + bornHostBytes(sysFlag);
  const storeHostStart = storeTimeAt + 8;
  const afterHosts = storeHostStart + storeHostBytes(sysFlag);
  const bodyStart = afterHosts + 16;
  if (bodyStart > limit) return bad(out, 'fields run past the size');
  const bodyLength = view.getInt32(afterHosts + 12);
  // Unlike Gantry, RocketMQ treats a negative length as an empty body, and then reads the topic from the body's bytes.
  if (bodyLength < 0) return bad(out, `a body of ${bodyLength} bytes`);
  const bodyEnd = bodyStart + bodyLength;
  if (bodyEnd + version + 2 > limit) return bad(out, 'the body runs past the size');
  const topicStart = bodyEnd + version;
  const topicLength = version === 1 ? view.getInt8(bodyEnd) : view.getInt16(bodyEnd);
  if (topicLength < 0 || topicStart + topicLength + 2 > limit) return bad(out, 'the topic runs past the size');
  const topicEnd = topicStart + topicLength;
  const propertiesLength = view.getInt16(topicEnd);
  const propertiesStart = topicEnd + 2;
  const propertiesEnd = propertiesLength > 0 ? propertiesStart + propertiesLength : propertiesStart;
  if (propertiesEnd !== limit) return bad(out, 'the fields do not add up to the size');

  out.totalSize = totalSize;
  out.version = version;
  out.bodyCrc = view.getInt32(start + 8);
  out.queueId = view.getInt32(start + QUEUE_ID_AT);
  out.flag = view.getInt32(start + FLAG_AT);
  out.queueOffset = peekI64(view, start + QUEUE_OFFSET_AT);
  out.physicalOffset = peekI64(view, start + PHYSICAL_OFFSET_AT);
  out.sysFlag = sysFlag;
  out.bornTimestamp = peekI64(view, start + BORN_TIMESTAMP_AT);
  out.bornHostStart = bornHostStart;
  out.bornHostEnd = storeTimeAt;
  out.storeTimestamp = peekI64(view, storeTimeAt);
  out.storeHostStart = storeHostStart;
  out.storeHostEnd = afterHosts;
  out.reconsumeTimes = view.getInt32(afterHosts);
  out.preparedTransactionOffset = peekI64(view, afterHosts + 4);
  out.bodyStart = bodyStart;
  out.bodyEnd = bodyEnd;
  out.topicStart = topicStart;
  out.topicEnd = topicEnd;
  out.propertiesStart = propertiesStart;
  out.propertiesEnd = propertiesEnd;

  const block = limit - CRC_PROPERTY_BYTES;
  if (verify === Verify.ANY_CRC && block >= propertiesStart && mayBeCrcProperty(bytes, block)) {
    const crc = crc32In(bytes, view, start, block);
    if (crcPropertyMatches(bytes, block, crc)) return RecordOutcome.RECORD;
    if (resemblesCrcProperty(bytes, block, crc)) return bad(out, 'its property CRC is wrong');
  }
  if (verify === Verify.BODY_CRC || verify === Verify.ANY_CRC) {
    if (bodyEnd > bodyStart && crc32In(bytes, view, bodyStart, bodyEnd) !== out.bodyCrc) {
      return bad(out, 'the body CRC is wrong');
    }
  } else if (verify === Verify.PROPERTY_CRC) {
    if (block < propertiesStart || !crcPropertyMatches(bytes, block, crc32In(bytes, view, start, block))) {
      return bad(out, 'the property CRC is missing or wrong');
    }
  }
  return RecordOutcome.RECORD;
}

function bad(out: RecordView, reason: string): RecordOutcome {
  out.reason = reason;
  return RecordOutcome.BAD;
}
