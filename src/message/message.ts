// A whole message as an object, for clients, tools and the broker's slower paths. The hot paths never make one.

import { bufferOf, copyBytes, sameBytes, viewOf } from '../common/index.ts';
import { createOffsetMessageId, hostText } from './message-id.ts';
import { parsePropertyBytes } from './properties.ts';
import { PropertyName } from './property-names.ts';
import { RecordOutcome, RecordView, readRecord, Verify } from './record-reader.ts';

/** A stored message. RocketMQ calls this MessageExt. */
export interface StoredMessage {
  topic: string;
  queueId: number;
  queueOffset: number;
  physicalOffset: number;
  /** The record has this many bytes. */
  storeSize: number;
  flag: number;
  sysFlag: number;
  bodyCrc: number;
  bornTimestamp: number;
  /** Hosts are given as `ip:port`. */
  bornHost: string;
  storeTimestamp: number;
  storeHost: string;
  reconsumeTimes: number;
  preparedTransactionOffset: number;
  properties: Map<string, string>;
  /** The body is as it was stored, so it is still compressed if the sysFlag says so. */
  body: Uint8Array;
  /** The store host and the physical offset, in hex. */
  offsetMessageId: string;
  /** This is UNIQ_KEY if there is one, or else the offset message id. */
  messageId: string;
}

/** Decodes a field only if it differs from the previous record's. */
class RepeatedField {
  bytes: Uint8Array = new Uint8Array(0);
  #text = '';
  readonly #decode: (bytes: Uint8Array) => string;

  constructor(decode: (bytes: Uint8Array) => string) {
    this.#decode = decode;
  }

  text(record: Uint8Array, start: number, end: number): string {
    if (end - start !== this.bytes.length || !sameBytes(record, start, this.bytes, 0, end - start)) {
      this.bytes = record.subarray(start, end);
      this.#text = this.#decode(this.bytes);
    }
    return this.#text;
  }
}

class RepeatedFields {
  readonly topic = new RepeatedField((bytes) => bufferOf(bytes).toString('utf8'));
  readonly bornHost = new RepeatedField(hostText);
  readonly storeHost = new RepeatedField(hostText);
}

/** Returns the message that `view` describes; copies what it needs out of `bytes`. */
export function toMessage(bytes: Uint8Array, view: RecordView): StoredMessage {
  return decode(bytes, view, new RepeatedFields(), false);
}

/** Returns a faster `toMessage` for one batch of records, whose bytes must not change while it or its messages are used. */
export function batchDecoder(): typeof toMessage {
  const fields = new RepeatedFields();
  return (bytes, view) => decode(bytes, view, fields, true);
}

function decode(bytes: Uint8Array, view: RecordView, fields: RepeatedFields, shareBody: boolean): StoredMessage {
  const storeHost = fields.storeHost.text(bytes, view.storeHostStart, view.storeHostEnd);
  const properties = parsePropertyBytes(bytes, view.propertiesStart, view.propertiesEnd);
  const offsetMessageId = createOffsetMessageId(fields.storeHost.bytes, view.physicalOffset);
  return {
    topic: fields.topic.text(bytes, view.topicStart, view.topicEnd),
    queueId: view.queueId,
    queueOffset: view.queueOffset,
    physicalOffset: view.physicalOffset,
    storeSize: view.totalSize,
    flag: view.flag,
    sysFlag: view.sysFlag,
    bodyCrc: view.bodyCrc,
    bornTimestamp: view.bornTimestamp,
    bornHost: fields.bornHost.text(bytes, view.bornHostStart, view.bornHostEnd),
    storeTimestamp: view.storeTimestamp,
    storeHost,
    reconsumeTimes: view.reconsumeTimes,
    preparedTransactionOffset: view.preparedTransactionOffset,
    properties,
    body: shareBody ? bytes.subarray(view.bodyStart, view.bodyEnd) : copyBytes(bytes, view.bodyStart, view.bodyEnd),
    offsetMessageId,
    messageId: properties.get(PropertyName.UNIQ_KEY) ?? offsetMessageId,
  };
}

/**
 * Decodes consecutive records, such as a pull response's body. Stops at the first invalid or incomplete one.
 * With `shareBodies`, bodies are views of `bytes` instead of copies.
 */
export function decodeMessages(bytes: Uint8Array, options?: { shareBodies: boolean }): StoredMessage[] {
  const fields = new RepeatedFields();
  const messages: StoredMessage[] = [];
  const dataView = viewOf(bytes);
  const view = new RecordView();
  let at = 0;
  while (readRecord(bytes, dataView, at, bytes.length, Verify.STRUCTURE, view) === RecordOutcome.RECORD) {
    messages.push(decode(bytes, view, fields, options?.shareBodies === true));
    at += view.totalSize;
  }
  return messages;
}
