// A topic of the type BatchCQ stores a batch as one record, which takes one queue offset for each member. Consumers
// acknowledge, fail and renew single offsets. So whatever keeps track of deliveries reads such a record as its members:
// ordinary records, each with its own offset, body and properties, and with the position of the batch in the log. A client
// that pulls, and can't unpack a batch, gets the members too.
//
// Unlike Gantry, RocketMQ answers every pull and pop with the whole record, and a pop notes only its first offset.

import { decompressBody } from '../../client/index.ts';
import { attempt, crc32In, queueOffset, readI64, viewOf, writeI64 } from '../../common/index.ts';
import {
  BatchMember,
  BODY_CRC_AT,
  copy,
  decodeMessages,
  FLAG_AT,
  PropertyBytes,
  PropertyTable,
  QUEUE_OFFSET_AT,
  RecordOutcome,
  RecordView,
  readBatchMember,
  readRecord,
  type StoredMessage,
  SYS_FLAG_AT,
  SysFlag,
  Verify,
} from '../../message/index.ts';
import { GetMessageStatus, type GetRequest, type GetResult } from '../../store/index.ts';

/** A compressed batch is split only if it inflates to no more than the default of maxMessageSize. */
const MAX_INFLATED_BYTES = 4 * 1024 * 1024;
/** Each member repeats the head of its record, so the members of a read may take this much more than was reserved. */
const MAX_GROWTH_BYTES = 64 * 1024;
const BATCH_FLAGS = SysFlag.INNER_BATCH | SysFlag.NEED_UNWRAP;
/** The store refuses an ordinary message with the first two, and a client would take the last for its receipt handle. */
const DROPPED_PROPERTIES = [PropertyBytes.INNER_NUM, PropertyBytes.INNER_BASE, PropertyBytes.POP_CK];

const record = new RecordView();
const member = new BatchMember();
const properties = new PropertyTable();

/** A read wants up to `maxMessages` messages from the queue offset `offset` on, which may lie inside a batch. */
export type Wanted = Pick<GetRequest, 'maxMessages' | 'offset'>;

/**
 * Replaces the batches among the records of `result`, which have been copied to `bytes` from `start` on, by their
 * wanted members. Returns the new records, which `result` then describes, or undefined if there is no batch.
 */
export function splitBatches(
  result: GetResult,
  bytes: Uint8Array,
  start: number,
  wanted: Wanted,
): Uint8Array | undefined {
  for (let i = 0, at = start; i < result.count; at += result.sizes[i++]!) {
    if (isBatchAt(bytes, at)) return split(result, bytes, start, wanted);
  }
  return undefined;
}

/** Decodes the wanted members of a batch record. Any other record is its own only member. */
export function membersIn(bytes: Uint8Array, wanted: Wanted): StoredMessage[] {
  return new OpenRecord(bytes).members(wanted);
}

/** A record whose members have been located, so that decoding one of them takes no longer in a large batch. */
export class OpenRecord {
  readonly stored: Uint8Array;
  /** The plain body. It is undefined unless the record is a batch that can be split. */
  readonly #body: Uint8Array | undefined;
  /** Where each member begins in the body, and where the last one ends. */
  readonly #starts: number[] = [0];
  readonly #firstOffset: number = 0;

  constructor(stored: Uint8Array) {
    this.stored = stored;
    if (!this.isBatch || !readStored(stored)) return;
    this.#firstOffset = record.queueOffset;
    this.#body = validBody(stored, this.#starts);
  }

  get isBatch(): boolean {
    return isBatchAt(this.stored, 0);
  }

  get memoryBytes(): number {
    const inflated = this.#body?.buffer === this.stored.buffer ? 0 : (this.#body?.length ?? 0);
    return this.stored.length + inflated + 8 * this.#starts.length;
  }

  members(wanted: Wanted): StoredMessage[] {
    const { stored } = this;
    if (!this.isBatch || !readStored(stored)) return decodeMessages(stored);
    if (this.#body === undefined) return decodeMessages(unsplit(stored, wanted));
    const index = Math.min(Math.max(0, wanted.offset - this.#firstOffset), this.#starts.length - 1);
    const [first, start] = [this.#firstOffset + index, this.#starts[index]!];
    return decodeMessages(recordsFrom(stored, this.#body, first, start, wanted.maxMessages, Number.POSITIVE_INFINITY));
  }

  /** Decodes the members whose bytes contain a text that is not empty. A record that is not split is always returned. */
  membersWith(text: string): StoredMessage[] {
    if (this.#body === undefined) return this.members({ offset: 0, maxMessages: 1 });
    const body = Buffer.from(this.#body.buffer, this.#body.byteOffset, this.#body.length);
    const starts = this.#starts;
    const found: StoredMessage[] = [];
    for (let at = body.indexOf(text), index = 0; at >= 0; at = body.indexOf(text, starts[index + 1])) {
      while (starts[index + 1]! <= at) index++;
      found.push(...this.members({ offset: this.#firstOffset + index, maxMessages: 1 }));
    }
    return found;
  }
}

/** Whether the record at `at` holds a batch. */
export function isBatchAt(bytes: Uint8Array, at: number): boolean {
  return ((bytes[at + SYS_FLAG_AT + 3] ?? 0) & SysFlag.INNER_BATCH) !== 0;
}

function split(result: GetResult, bytes: Uint8Array, start: number, { maxMessages, offset }: Wanted): Uint8Array {
  const positions = result.positions.slice(0, result.count);
  const sizes = result.sizes.slice(0, result.count);
  const maxCount = Math.min(maxMessages, result.positions.length);
  const maxBytes = result.totalBytes + MAX_GROWTH_BYTES;
  const parts: Uint8Array[] = [];
  result.count = 0;
  result.batched = 0;
  result.totalBytes = 0;
  for (let i = 0, at = start; i < sizes.length; at += sizes[i++]!) {
    const stored = bytes.subarray(at, at + sizes[i]!);
    // One member more than fits shows where the next read begins.
    const wanted = { offset, maxMessages: maxCount - result.count + 1 };
    const records = isBatchAt(stored, 0) ? memberRecords(stored, wanted, maxBytes) : stored;
    const end = addFitting(result, records, positions[i]!, maxCount, maxBytes);
    parts.push(records.subarray(0, end));
    if (end < records.length) break;
  }
  if (result.count === 0) result.status = GetMessageStatus.NO_MATCHED_MESSAGE;
  return parts.length === 1 ? parts[0]! : Buffer.concat(parts);
}

/** Adds records to the result until it is full, and returns where the last one ends. The first record always fits. */
function addFitting(
  result: GetResult,
  records: Uint8Array,
  position: number,
  maxCount: number,
  maxBytes: number,
): number {
  const view = viewOf(records);
  let at = 0;
  while (at < records.length) {
    const size = view.getInt32(at);
    const offset = readI64(view, at + QUEUE_OFFSET_AT);
    if (result.count > 0 && (result.count >= maxCount || result.totalBytes + size > maxBytes)) {
      result.nextBeginOffset = queueOffset(offset);
      break;
    }
    result.positions[result.count] = position;
    result.queueOffsets[result.count] = offset;
    result.sizes[result.count++] = size;
    result.totalBytes += size;
    at += size;
  }
  return at;
}

/**
 * Returns the wanted members of a batch record as consecutive records. It stops only after the member that exceeds
 * `maxBytes`, and never after the first, so that the caller can see where it has to go on.
 */
function memberRecords(stored: Uint8Array, wanted: Wanted, maxBytes: number): Uint8Array {
  if (!readStored(stored)) return stored;
  const body = validBody(stored);
  if (body === undefined) return unsplit(stored, wanted);

  const view = viewOf(body);
  let first = record.queueOffset;
  let start = 0;
  for (; first < wanted.offset && start < body.length; first++) start = readMember(view, start);
  return recordsFrom(stored, body, first, start, wanted.maxMessages, maxBytes);
}

/** Reads `stored` into `record`, and returns whether it is intact. */
function readStored(stored: Uint8Array): boolean {
  return readRecord(stored, viewOf(stored), 0, stored.length, Verify.STRUCTURE, record) === RecordOutcome.RECORD;
}

/** Does the work of `memberRecords`, from the member that begins at `start` and has the queue offset `first` on. */
function recordsFrom(
  stored: Uint8Array,
  body: Uint8Array,
  first: number,
  start: number,
  maxMessages: number,
  maxBytes: number,
): Uint8Array {
  const view = viewOf(body);
  let count = 0;
  let size = 0;
  for (let at = start; at < body.length && count < maxMessages && (size <= maxBytes || count < 2); count++) {
    at = readMember(view, at);
    size += recordBytes(body);
  }
  const target = Buffer.allocUnsafe(size);
  const targetView = viewOf(target);
  const sysFlag = record.sysFlag & ~(BATCH_FLAGS | SysFlag.COMPRESSED | SysFlag.COMPRESSION_MASK);
  for (let i = 0, at = start, to = 0; i < count; i++) {
    at = readMember(view, at);
    to = writeRecord(target, targetView, to, stored, body, first + i, sysFlag);
  }
  return target;
}

/**
 * Returns the plain body of `record`, or undefined unless it has exactly one member for each offset of the record. Adds
 * the end of each member to `ends`.
 */
function validBody(stored: Uint8Array, ends?: number[]): Uint8Array | undefined {
  const { bodyEnd, bodyStart, propertiesEnd, propertiesStart, sysFlag } = record;
  if ((sysFlag & BATCH_FLAGS) !== BATCH_FLAGS) return undefined;
  const body = attempt(() => decompressBody(stored.subarray(bodyStart, bodyEnd), sysFlag, MAX_INFLATED_BYTES));
  if (body === undefined) return undefined;
  const view = viewOf(body);
  let count = 0;
  for (let at = 0; at < body.length; at = member.end, count++) {
    if (readBatchMember(view, at, body.length, member) !== undefined) return undefined;
    ends?.push(member.end);
  }
  properties.read(stored, propertiesStart, propertiesEnd);
  return count === Number(properties.get(PropertyBytes.INNER_NUM) ?? 1) ? body : undefined;
}

/** A batch that can't be split becomes one ordinary message with its stored body, so that it can be retried. */
function unsplit(stored: Uint8Array, { offset }: Wanted): Uint8Array {
  if (record.queueOffset < offset) return new Uint8Array(0);
  member.flag = record.flag;
  member.bodyStart = record.bodyStart;
  member.bodyEnd = record.bodyEnd;
  member.propertiesStart = record.propertiesStart;
  member.propertiesEnd = record.propertiesEnd;
  const target = Buffer.allocUnsafe(recordBytes(stored));
  writeRecord(target, viewOf(target), 0, stored, stored, record.queueOffset, record.sysFlag & ~BATCH_FLAGS);
  return target;
}

/** Reads a member of a valid body into `member`, and returns where the next one begins. */
function readMember(body: DataView, at: number): number {
  readBatchMember(body, at, body.byteLength, member);
  return member.end;
}

/** Reads the properties of `member`, and returns the size of its record. */
function recordBytes(body: Uint8Array): number {
  properties.read(body, member.propertiesStart, member.propertiesEnd);
  const { count } = properties;
  for (const name of DROPPED_PROPERTIES) properties.removeNamed(name);
  const propertyBytes = properties.count < count ? properties.bytes() : member.propertiesEnd - member.propertiesStart;
  const topicBytes = record.propertiesStart - record.bodyEnd;
  return record.bodyStart + member.bodyEnd - member.bodyStart + topicBytes + propertyBytes;
}

/** Writes `member` with the head and the topic of `record`, which lies in `stored`. Returns where it ends. */
function writeRecord(
  target: Uint8Array,
  view: DataView,
  at: number,
  stored: Uint8Array,
  body: Uint8Array,
  offset: number,
  sysFlag: number,
): number {
  const size = recordBytes(body);
  const bodyBytes = member.bodyEnd - member.bodyStart;
  const bodyAt = at + record.bodyStart;
  const propertiesAt = bodyAt + bodyBytes + record.propertiesStart - record.bodyEnd;
  copy(stored, 0, record.bodyStart, target, at);
  copy(body, member.bodyStart, member.bodyEnd, target, bodyAt);
  copy(stored, record.bodyEnd, record.propertiesStart, target, bodyAt + bodyBytes);
  const isUnchanged = at + size - propertiesAt === member.propertiesEnd - member.propertiesStart;
  if (isUnchanged) copy(body, member.propertiesStart, member.propertiesEnd, target, propertiesAt);
  else properties.write(target, propertiesAt);
  view.setInt32(at, size);
  view.setInt32(at + BODY_CRC_AT, crc32In(target, view, bodyAt, bodyAt + bodyBytes));
  view.setInt32(at + FLAG_AT, member.flag);
  writeI64(view, at + QUEUE_OFFSET_AT, offset);
  view.setInt32(at + SYS_FLAG_AT, sysFlag);
  view.setInt32(bodyAt - 4, bodyBytes);
  view.setInt16(propertiesAt - 2, at + size - propertiesAt);
  return at + size;
}
