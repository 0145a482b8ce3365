// A whole message as an object, for clients, tools and the broker's slower paths. The hot paths never make one.

import { bufferOf, copyBytes, sameBytes, viewOf } from '../common/index.ts';
import { hostText, IdsOfHost } from './message-id.ts';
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
class RepeatedField<T> {
  #bytes: Uint8Array | undefined;
  #value: T | undefined;
  readonly #decode: (bytes: Uint8Array) => T;

  constructor(decode: (bytes: Uint8Array) => T) {
    this.#decode = decode;
  }

  of(record: Uint8Array, start: number, end: number): T {
    const last = this.#bytes;
    if (end - start !== last?.length || !sameBytes(record, start, last, 0, end - start)) {
      this.#bytes = record.subarray(start, end);
      this.#value = this.#decode(this.#bytes);
    }
    return this.#value!;
  }
}

/** The fields that neighbouring records usually share. Their bytes must not change while this is used. */
export class RepeatedFields {
  readonly topic: RepeatedField<string> = new RepeatedField((bytes) => bufferOf(bytes).toString('utf8'));
  readonly bornHost: RepeatedField<string> = new RepeatedField(hostText);
  readonly storeHost: RepeatedField<string> = new RepeatedField(hostText);
  readonly #ids = new RepeatedField((bytes) => new IdsOfHost(bytes));

  /** Returns the offset message id of a record. */
  idOf(bytes: Uint8Array, view: RecordView): string {
    return this.#ids.of(bytes, view.storeHostStart, view.storeHostEnd).at(view.physicalOffset);
  }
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
  const storeHost = fields.storeHost.of(bytes, view.storeHostStart, view.storeHostEnd);
  const properties = parsePropertyBytes(bytes, view.propertiesStart, view.propertiesEnd);
  const offsetMessageId = fields.idOf(bytes, view);
  return {
    topic: fields.topic.of(bytes, view.topicStart, view.topicEnd),
    queueId: view.queueId,
    queueOffset: view.queueOffset,
    physicalOffset: view.physicalOffset,
    storeSize: view.totalSize,
    flag: view.flag,
    sysFlag: view.sysFlag,
    bodyCrc: view.bodyCrc,
    bornTimestamp: view.bornTimestamp,
    bornHost: fields.bornHost.of(bytes, view.bornHostStart, view.bornHostEnd),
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
