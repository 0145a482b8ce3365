// Converts a stored message to the one that a client receives. Field numbers are those of protocol/definition.ts.
// RocketMQ calls this GrpcConverter.

import { hash } from 'node:crypto';
import { indexOfByte } from '../../common/index.ts';
import { type StoredMessage, typeOfBits } from '../../message/index.ts';
import { codecOf } from '../protocol/codec.ts';
import { DigestType, Encoding, MessageType } from '../protocol/codes.ts';
import { Text } from '../protocol/text.ts';
import type { Message } from '../protocol/types.ts';
import { WireWriter } from '../protocol/wire-writer.ts';
import type { PoppedMessage } from './popped-messages.ts';
import { Slot, StoredRecord } from './stored-records.ts';
import { timeOf } from './times.ts';

const SPACE = 0x20;

/** Writes the messages of one topic. */
export class MessageWriter {
  readonly #out: WireWriter;
  readonly #topic: Text;

  /**
   * `topic` is the topic to show. For a retried message, it is the original topic. Unlike RocketMQ, a name with `%` is
   * not split into namespace and name, because clients would acknowledge the message under the part after the `%`,
   * which is a different topic.
   */
  constructor(out: WireWriter, topic: string) {
    this.#out = out;
    this.#topic = Text.of(topic);
  }

  /** Writes a whole response of ReceiveMessage or PullMessage. */
  response(record: StoredRecord, popped?: PoppedMessage): void {
    const out = this.#out;
    const response = out.beginMessage();
    const message = out.begin(2);
    this.fields(record, popped);
    out.end(message);
    out.endMessage(response);
  }

  /** Writes the fields of a Message. */
  fields(record: StoredRecord, popped?: PoppedMessage): void {
    const out = this.#out;
    const topic = out.begin(1);
    out.text(2, this.#topic);
    out.end(topic);
    for (let i = 0; i < record.user.length; i += 2) writePair(out, 2, record.user[i], record.user[i + 1]);
    const system = out.begin(3);
    writeSystemProperties(out, record, popped);
    out.end(system);
    out.text(4, record.body);
  }
}

/** Returns the message as an object, for the commands of the telemetry stream. */
export function toProtocolMessage(stored: StoredMessage, topic: string): Message {
  const out = new WireWriter();
  new MessageWriter(out, topic).fields(StoredRecord.of(stored));
  return codecOf<Message>('Message').decode(out.view());
}

function writeSystemProperties(out: WireWriter, record: StoredRecord, popped: PoppedMessage | undefined): void {
  const { system } = record;
  const deliveryMs = numberIn(system[Slot.TIMER_DELIVER_MS]);
  const priority = numberIn(system[Slot.PRIORITY]);
  out.text(1, system[Slot.TAGS]);
  writeKeys(out, 2, system[Slot.KEYS]);
  out.text(3, record.messageId);
  writeDigest(out, 4, record.body);
  // A body that could not be decoded has no encoding. Only the commands of the telemetry stream can carry such a body.
  if (record.bodyFault === undefined) out.int(5, record.isGzip ? Encoding.GZIP : Encoding.IDENTITY);
  out.int(6, MessageType[typeOfBits(record.signs)]);
  writeTime(out, 7, record.bornTimestamp);
  out.text(8, record.bornHost);
  writeTime(out, 9, record.storeTimestamp);
  out.text(10, record.storeHost);
  if (Number.isSafeInteger(deliveryMs)) writeTime(out, 11, deliveryMs);
  if (popped === undefined) out.text(12, system[Slot.POP_CK]);
  else writeHandle(out, 12, popped);
  out.int(13, record.queueId || undefined);
  out.int(14, record.queueOffset);
  out.int(16, (record.reconsumeTimes + 1) | 0);
  out.text(17, system[Slot.SHARDING_KEY]);
  out.text(18, system[Slot.TRACE_CONTEXT]);
  writePair(out, 20, system[Slot.DLQ_ORIGIN_TOPIC], system[Slot.DLQ_ORIGIN_MESSAGE_ID]);
  out.text(21, system[Slot.LITE_TOPIC]);
  if (priority >= 0) out.int(22, priority | 0);
}

function writeHandle(out: WireWriter, field: number, { handles, message, queueOffset }: PoppedMessage): void {
  const start = out.begin(field);
  handles.write(out, queueOffset, message.physicalOffset);
  out.end(start);
}

function numberIn(text: Text | undefined): number {
  return text === undefined ? Number.NaN : Number(text.toString());
}

/** Writes a message of two texts, unless one of them is missing. */
function writePair(out: WireWriter, field: number, first: Text | undefined, second: Text | undefined): void {
  if (first === undefined || second === undefined) return;
  const start = out.begin(field);
  out.text(1, first);
  out.text(2, second);
  out.end(start);
}

function writeKeys(out: WireWriter, field: number, keys: Text | undefined): void {
  if (keys === undefined) return;
  for (let at = keys.start; at < keys.end;) {
    const end = indexOfByte(keys.bytes, SPACE, at, keys.end);
    if (end > at) out.text(field, new Text(keys.bytes, at, end));
    at = end + 1;
  }
}

/** Clients throw if a message has no digest. We use MD5, because clients format the other checksums differently. */
function writeDigest(out: WireWriter, field: number, { bytes, end, start }: Text): void {
  const digest = out.begin(field);
  out.int(1, DigestType.MD5);
  out.string(2, hash('md5', bytes.subarray(start, end)).toUpperCase());
  out.end(digest);
}

export function writeTime(out: WireWriter, field: number, ms: number): void {
  const { nanos, seconds } = timeOf(ms);
  const start = out.begin(field);
  out.int(1, seconds || undefined);
  out.int(2, nanos || undefined);
  out.end(start);
}
