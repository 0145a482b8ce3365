// Reads one message of the timer's topic directly from the read buffer. To be fast, it creates no object for the
// message. Only the name of the real topic is decoded, and only if it differs from that of the previous message.

import { copyBytes, javaStringHash, sameBytes, viewOf } from '../../../common/index.ts';
import {
  type NameBytes,
  PropertyBytes,
  PropertyTable,
  RecordOutcome,
  RecordView,
  readRecord,
  toMessage,
  Verify,
} from '../../../message/index.ts';
import { isDeliverableTopicName, isNotAllowedSendTopic, isReviveTopic, TIMER_TOPIC } from '../../../protocol/index.ts';

/** A time has at most this many digits. */
const MAX_DIGITS = 15;
const MINUS = 0x2d;
const ZERO = 0x30;
const NO_BYTES = new Uint8Array(0);
const TIMER_TOPIC_BYTES: Uint8Array = Buffer.from(TIMER_TOPIC, 'utf8');
const { REAL_TOPIC, TIMER_DEL_UNIQKEY } = PropertyBytes;

/** The topic to which a message will be delivered. */
export interface RealTopic {
  readonly name: string;
  readonly bytes: Uint8Array;
  /** Java's hash of the name. */
  readonly hash: number;
  /** Whether messages may be delivered to this topic. */
  readonly isGood: boolean;
  /** Whether the topic takes the records of pops, under this name of the cluster or an earlier name. */
  readonly isRevive: boolean;
}

/** The placeholder for a record that has no REAL_TOPIC property. */
export const NO_TOPIC: RealTopic = { name: '', bytes: NO_BYTES, hash: 0, isGood: false, isRevive: false };

export class TimerRecord {
  readonly record: RecordView = new RecordView();
  /** The properties, in the order of the record. TimerDelivery modifies this table when it delivers the message. */
  readonly properties: PropertyTable = new PropertyTable();
  realTopic: RealTopic = NO_TOPIC;
  /** Whether this record is the cancellation of another message. */
  isCancellation = false;
  bytes: Uint8Array = NO_BYTES;
  #view = viewOf(NO_BYTES);
  #start = 0;
  #lastTopic: RealTopic = NO_TOPIC;

  /**
   * Reads the record at `bytes[start, end)`, which must not change while it is used. Returns false if there is no valid
   * record.
   */
  open(bytes: Uint8Array, start: number, end: number): boolean {
    if (bytes !== this.bytes) {
      this.bytes = bytes;
      this.#view = viewOf(bytes);
    }
    this.#start = start;
    const { properties, record } = this;
    if (readRecord(bytes, this.#view, start, end, Verify.STRUCTURE, record) !== RecordOutcome.RECORD) return false;
    properties.read(bytes, record.propertiesStart, record.propertiesEnd);
    this.isCancellation = properties.find(TIMER_DEL_UNIQKEY) >= 0;
    this.realTopic = this.#topicAt(properties.find(REAL_TOPIC));
    return true;
  }

  /** Whether a timer has stored this record in place of an earlier one. A timer in RocksDB says so with a label. */
  get isRolled(): boolean {
    const { properties } = this;
    return properties.find(PropertyBytes.TIMER_ROLL_TIMES) >= 0 || properties.find(PropertyBytes.TIMER_ROLL_LABEL) >= 0;
  }

  get queueOffset(): number {
    return this.record.queueOffset;
  }

  get physicalOffset(): number {
    return this.record.physicalOffset;
  }

  get storeSize(): number {
    return this.record.totalSize;
  }

  get storeTimestamp(): number {
    return this.record.storeTimestamp;
  }

  /** Returns the message id, for log lines. */
  get messageId(): string {
    return toMessage(this.bytes, this.record).messageId;
  }

  get isOfTimer(): boolean {
    const { topicEnd, topicStart } = this.record;
    const { length } = TIMER_TOPIC_BYTES;
    return topicEnd - topicStart === length && sameBytes(this.bytes, topicStart, TIMER_TOPIC_BYTES, 0, length);
  }

  copy(): Uint8Array {
    return copyBytes(this.bytes, this.#start, this.#start + this.record.totalSize);
  }

  /** Returns a property as an integer, or NaN if it is missing, not an integer or longer than 15 digits. */
  number(name: NameBytes): number {
    const index = this.properties.find(name);
    if (index < 0) return Number.NaN;
    const source = this.properties.sourceOf(index);
    const end = this.properties.valueEnd(index);
    const start = this.properties.valueStart(index);
    const isNegative = source[start] === MINUS;
    let at = isNegative ? start + 1 : start;
    if (at === end || end - at > MAX_DIGITS) return Number.NaN;
    let value = 0;
    for (; at < end; at++) {
      const digit = source[at]! - ZERO;
      if (digit < 0 || digit > 9) return Number.NaN;
      value = value * 10 + digit;
    }
    return isNegative ? -value : value;
  }

  #topicAt(index: number): RealTopic {
    if (index < 0) return NO_TOPIC;
    const source = this.properties.sourceOf(index);
    const start = this.properties.valueStart(index);
    const length = this.properties.valueEnd(index) - start;
    const last = this.#lastTopic;
    if (last.bytes.length === length && sameBytes(source, start, last.bytes, 0, length)) return last;
    const name = this.properties.valueText(index);
    const isGood = name !== TIMER_TOPIC && !isNotAllowedSendTopic(name) && isDeliverableTopicName(name);
    // The name is encoded again, since the bytes in the record may be invalid UTF-8.
    const bytes = Buffer.from(name, 'utf8');
    const topic = { name, bytes, hash: javaStringHash(name), isGood, isRevive: isReviveTopic(name) };
    this.#lastTopic = topic;
    return topic;
  }
}

/** Returns what a record adds to the statistics while it waits. */
export function countOf({ isCancellation }: TimerRecord): number {
  return isCancellation ? -1 : 1;
}
