// Reads the fields of stored messages that a gRPC client gets. Bodies and texts are not copied: they are ranges of the
// records' bytes.

import { isUtf8 } from 'node:buffer';
import { bufferOf, viewOf } from '../../common/index.ts';
import {
  hostText,
  innerMessages,
  isInnerBatch,
  PropertyName,
  propertiesText,
  RESERVED_PROPERTIES,
  RecordOutcome,
  RecordView,
  readRecord,
  type StoredMessage,
  SysFlag,
  toMessage,
  typeBitOf,
  Verify,
} from '../../message/index.ts';
import { NO_TEXT, Repeated, Text } from '../protocol/text.ts';
import { isGzipped } from './bodies.ts';
import { HIDDEN_PROPERTIES } from './hidden-properties.ts';
import { Inflation } from './inflation.ts';

const NAME_END = 0x01;
const PAIR_END = 0x02;
const ABOVE_ENDS = 0x03030303;
const HIGH_BITS = 0x80808080 | 0;

/** The system properties that the proxy reads, and their places in `StoredRecord.system`. */
export const Slot = {
  UNIQ_KEY: 0,
  TAGS: 1,
  KEYS: 2,
  BORN_HOST: 3,
  TIMER_DELIVER_MS: 4,
  POP_CK: 5,
  SHARDING_KEY: 6,
  TRACE_CONTEXT: 7,
  DLQ_ORIGIN_TOPIC: 8,
  DLQ_ORIGIN_MESSAGE_ID: 9,
  LITE_TOPIC: 10,
  PRIORITY: 11,
  INNER_MULTI_QUEUE_OFFSET: 12,
} as const;

const STORED_NAMES = { ...PropertyName, BORN_HOST: '__BORNHOST', TRACE_CONTEXT: 'TRACE_CONTEXT' };
const SLOT_NAMES = Object.keys(Slot).map((key) => STORED_NAMES[key as keyof typeof Slot]);

const ROLES = new Repeated((bytes) => {
  const name = bytes.toString();
  const isUsers = !RESERVED_PROPERTIES.has(name) && !HIDDEN_PROPERTIES.has(name);
  return { name, isUsers, slot: SLOT_NAMES.indexOf(name), showsType: typeBitOf(name) !== 0 };
});
const TOPICS = new Repeated(String);
const HOSTS = new Repeated((bytes) => Text.of(hostText(bytes)));

export class StoredRecord {
  topic = '';
  readonly queueId: number;
  queueOffset: number;
  readonly physicalOffset: number;
  readonly bornTimestamp: number;
  readonly storeTimestamp: number;
  reconsumeTimes: number;
  bornHost: Text = NO_TEXT;
  storeHost: Text = NO_TEXT;
  messageId: Text = NO_TEXT;
  /** The body may be any bytes, although it is held as a Text. */
  body: Text = NO_TEXT;
  isGzip = false;
  /** Why the body could not be decompressed. If this is set, `body` holds the stored bytes unchanged. */
  bodyFault: string | undefined = undefined;
  /** Whether the answer has no room for this message. It may then lack its body. */
  isPutOff = false;
  readonly system: Array<Text | undefined> = new Array(SLOT_NAMES.length);
  /** The user properties, as alternating names and values. */
  readonly user: Text[] = [];
  /** The bits from which `typeOfBits` finds the type of the message. */
  signs = 0;

  private constructor(numbers: RecordView | StoredMessage) {
    this.queueId = numbers.queueId;
    this.queueOffset = numbers.queueOffset;
    this.physicalOffset = numbers.physicalOffset;
    this.bornTimestamp = numbers.bornTimestamp;
    this.storeTimestamp = numbers.storeTimestamp;
    this.reconsumeTimes = numbers.reconsumeTimes;
  }

  /**
   * Reads a record in place. Returns undefined if it must be decoded first: it is compressed or a batch, has no
   * id, or has properties that are not UTF-8.
   */
  static inPlace(bytes: Buffer, words: DataView, view: RecordView): StoredRecord | undefined {
    if ((view.sysFlag & (SysFlag.COMPRESSED | SysFlag.INNER_BATCH)) !== 0) return undefined;
    const record = new StoredRecord(view);
    const isAscii = record.#readProperties(bytes, words, view.propertiesStart, view.propertiesEnd);
    const id = record.system[Slot.UNIQ_KEY];
    if (id === undefined || !(isAscii || isUtf8(bytes.subarray(view.propertiesStart, view.propertiesEnd)))) {
      return undefined;
    }
    record.messageId = id;
    record.topic = TOPICS.of(bytes, view.topicStart, view.topicEnd);
    record.bornHost = record.system[Slot.BORN_HOST] ?? HOSTS.of(bytes, view.bornHostStart, view.bornHostEnd);
    record.storeHost = HOSTS.of(bytes, view.storeHostStart, view.storeHostEnd);
    record.body = new Text(bytes, view.bodyStart, view.bodyEnd);
    return record;
  }

  static of(message: StoredMessage, inflation: Inflation = new Inflation(false)): StoredRecord {
    const record = new StoredRecord(message);
    const properties = Buffer.from(propertiesText(message.properties));
    record.#readProperties(properties, viewOf(properties), 0, properties.length);
    record.messageId = Text.of(message.messageId);
    record.topic = message.topic;
    record.bornHost = record.system[Slot.BORN_HOST] ?? Text.of(message.bornHost);
    record.storeHost = Text.of(message.storeHost);
    record.isPutOff = inflation.isUsedUp;
    if (record.isPutOff) return record;
    record.isGzip = isGzipped(message);
    const plain = record.isGzip ? message.body : inflation.bodyOf(message);
    if (typeof plain === 'string') record.bodyFault = plain;
    const body = bufferOf(typeof plain === 'string' ? message.body : plain);
    record.body = new Text(body, 0, body.length);
    return record;
  }

  /** Finds the pairs that `parseProperties` finds. Returns whether all bytes are ASCII. */
  #readProperties(bytes: Buffer, words: DataView, start: number, end: number): boolean {
    let bits = 0;
    let pairStart = start;
    let nameEnd = -1;
    for (let at = start; at <= end; at++) {
      // This skips four bytes at a time, up to the next byte below 3, which may be a separator. The subtraction sets
      // the high bit of such a byte, and clz32 finds the first. `bits` collects all bytes for the ASCII check.
      while (at + 4 <= end) {
        const four = words.getInt32(at, true);
        const low = (four - ABOVE_ENDS) & ~four & HIGH_BITS;
        bits |= four;
        at += low === 0 ? 4 : (31 - Math.clz32(low & -low)) >> 3;
        if (low !== 0) break;
      }
      const byte = at < end ? bytes[at]! : PAIR_END;
      bits |= byte;
      if (byte === NAME_END && nameEnd < 0) nameEnd = at;
      if (byte !== PAIR_END) continue;
      if (nameEnd > pairStart && at > nameEnd + 1) this.#addProperty(bytes, pairStart, nameEnd, at);
      pairStart = at + 1;
      nameEnd = -1;
    }
    return (bits & HIGH_BITS) === 0;
  }

  #addProperty(bytes: Buffer, start: number, nameEnd: number, end: number): void {
    const { isUsers, name, showsType, slot } = ROLES.of(bytes, start, nameEnd);
    if (!isUsers && slot < 0 && !showsType) return;
    const value = new Text(bytes, nameEnd + 1, end);
    if (isUsers) this.user.push(new Text(bytes, start, nameEnd), value);
    if (slot >= 0) this.system[slot] = value;
    if (showsType) this.signs |= typeBitOf(name, value);
  }
}

/**
 * Reads consecutive records up to the first invalid one. With `unpack`, a batch is split into one record for each
 * message.
 */
export function storedRecords(body: Uint8Array, unpack: boolean, inflation: Inflation): StoredRecord[] {
  const bytes = bufferOf(body);
  const words = viewOf(bytes);
  const view = new RecordView();
  const records: StoredRecord[] = [];
  let at = 0;
  while (readRecord(bytes, words, at, bytes.length, Verify.STRUCTURE, view) === RecordOutcome.RECORD) {
    at += view.totalSize;
    const record = StoredRecord.inPlace(bytes, words, view);
    if (record !== undefined) {
      record.isPutOff = inflation.isUsedUp;
      records.push(record);
      continue;
    }
    const message = toMessage(bytes, view);
    const isPutOff = inflation.isUsedUp;
    const batch = unpack && isInnerBatch(message) ? inflation.bodyOf(message) : undefined;
    if (!(batch instanceof Uint8Array)) {
      records.push(StoredRecord.of(message, inflation));
    }
    // A batch is counted already, and is delivered or put off as a whole.
    else {
      for (const one of innerMessages(message, batch)) records.push(Object.assign(StoredRecord.of(one), { isPutOff }));
    }
  }
  return records;
}
