// Reads SendMessageRequest and AckMessageRequest without the protobuf library, because every message needs one of each.
// The library would make a string of every text. Here a text stays a range of the request's bytes, and is copied from
// there into the record. wire-reader.ts explains the encoding.
//
//   SendMessageRequest
//   └─ 1 Message, repeated                              readMessage
//      ├─ 1 topic: Resource                             readResource
//      ├─ 2 user property, repeated: 1 name, 2 value    readUserProperty
//      ├─ 3 SystemProperties: tag, keys, id, times…     readSystemProperties
//      └─ 4 body                                        stays a view of the request
//
// The field numbers are those of definition.ts. WireReader negates them for varints. These functions must accept and
// refuse the same bytes as the library. So a message field that comes twice is merged, as protobuf demands, and fields
// that we don't use are still checked.

import { GrpcStatus, StreamFault } from './grpc-status.ts';
import { NO_TEXT, type Text } from './text.ts';
import type { Duration, Resource, Timestamp } from './types.ts';
import type { WireReader } from './wire-reader.ts';

/**
 * One request may have this many messages, keys, properties and entries. The limit is needed because each becomes an
 * object in memory, but may take only two bytes on the wire.
 */
const MAX_PARTS = 200_000;

/** A Message together with its SystemProperties. */
export class SentMessage {
  topic: Resource | null = null;
  userProperties: Map<string, { name: Text; value: Text }> | undefined = undefined;
  body: Buffer = NO_TEXT.bytes;
  hasSystemProperties = false;
  tag: Text = NO_TEXT;
  readonly keys: Text[] = [];
  messageId: Text = NO_TEXT;
  bodyEncoding = 0;
  messageType = 0;
  bornTimestamp: Timestamp | null = null;
  bornHost: Text = NO_TEXT;
  deliveryTimestamp: Timestamp | null = null;
  deliveryAttempt = 0;
  messageGroup: Text = NO_TEXT;
  traceContext: Text = NO_TEXT;
  orphanedTransactionRecoveryDuration: Duration | null = null;
  liteTopic: Text = NO_TEXT;
  priority: number | null = null;
}

export interface SendRequest {
  readonly messages: readonly SentMessage[];
}

export interface AckEntry {
  messageId: Text;
  receiptHandle: Text;
  liteTopic: string | null;
}

export interface AckRequest {
  group: Resource | null;
  topic: Resource | null;
  readonly entries: AckEntry[];
}

export function readSendRequest(reader: WireReader): SendRequest {
  const messages: SentMessage[] = [];
  let parts = 0;
  while (reader.next()) {
    if (reader.field !== 1) continue;
    const message = readMessage(reader.message());
    parts += 1 + message.keys.length + (message.userProperties?.size ?? 0);
    checkParts(parts);
    messages.push(message);
  }
  return { messages };
}

function checkParts(count: number): void {
  if (count <= MAX_PARTS) return;
  const text = `a request may have at most ${MAX_PARTS} messages, keys, properties and entries`;
  throw new StreamFault(GrpcStatus.RESOURCE_EXHAUSTED, text);
}

function readMessage(reader: WireReader): SentMessage {
  const message = new SentMessage();
  while (reader.next()) {
    const { field } = reader;
    if (field === 1) message.topic = readResource(reader.message(), message.topic);
    else if (field === 2) readUserProperty(reader.message(), message);
    else if (field === 3) readSystemProperties(reader.message(), message);
    else if (field === 4) message.body = reader.bytes();
  }
  return message;
}

function readUserProperty(reader: WireReader, message: SentMessage): void {
  const property = { name: NO_TEXT, value: NO_TEXT };
  let key = '';
  while (reader.next()) {
    if (reader.field === 1) {
      key = reader.name();
      property.name = reader.text();
    } else if (reader.field === 2) property.value = reader.text();
  }
  message.userProperties ??= new Map();
  checkParts(message.userProperties.set(key, property).size);
}

function readSystemProperties(reader: WireReader, to: SentMessage): void {
  to.hasSystemProperties = true;
  while (reader.next()) {
    const { field } = reader;
    if (field === 1) to.tag = reader.text();
    else if (field === 2) checkParts(to.keys.push(reader.text()));
    else if (field === 3) to.messageId = reader.text();
    else if (field === -5) to.bodyEncoding = reader.int32;
    else if (field === -6) to.messageType = reader.int32;
    else if (field === 7) to.bornTimestamp = readTime(reader.message(), to.bornTimestamp);
    else if (field === 8) to.bornHost = reader.text();
    else if (field === 11) to.deliveryTimestamp = readTime(reader.message(), to.deliveryTimestamp);
    else if (field === -16) to.deliveryAttempt = reader.int32;
    else if (field === 17) to.messageGroup = reader.text();
    else if (field === 18) to.traceContext = reader.text();
    else if (field === 19) {
      to.orphanedTransactionRecoveryDuration = readTime(reader.message(), to.orphanedTransactionRecoveryDuration);
    } else if (field === 21) to.liteTopic = reader.text();
    else if (field === -22) to.priority = reader.int32;
    else checkUnused(reader);
  }
}

function checkUnused(reader: WireReader): void {
  const { field } = reader;
  if (field === 9 || field === 15) readTime(reader.message(), null);
  else if (field === 10 || field === 12) reader.text();
  // A DeadLetterQueue has two texts, as a Resource has.
  else if (field === 20) readResource(reader.message(), null);
  else if (field === 4) for (const digest = reader.message(); digest.next();) if (digest.field === 2) digest.text();
}

export function readAckRequest(reader: WireReader): AckRequest {
  const request: AckRequest = { group: null, topic: null, entries: [] };
  while (reader.next()) {
    if (reader.field === 1) request.group = readResource(reader.message(), request.group);
    else if (reader.field === 2) request.topic = readResource(reader.message(), request.topic);
    else if (reader.field === 3) checkParts(request.entries.push(readAckEntry(reader.message())));
  }
  return request;
}

function readAckEntry(reader: WireReader): AckEntry {
  const entry: AckEntry = { messageId: NO_TEXT, receiptHandle: NO_TEXT, liteTopic: null };
  while (reader.next()) {
    if (reader.field === 1) entry.messageId = reader.text();
    else if (reader.field === 2) entry.receiptHandle = reader.text();
    else if (reader.field === 3) entry.liteTopic = reader.text().toString();
  }
  return entry;
}

/** The namespace is ignored. */
function readResource(reader: WireReader, earlier: Resource | null): Resource {
  const resource = earlier ?? { name: '' };
  while (reader.next()) {
    if (reader.field === 1) reader.text();
    else if (reader.field === 2) resource.name = reader.name();
  }
  return resource;
}

function readTime(reader: WireReader, earlier: Timestamp | null): Timestamp {
  const time = earlier ?? { seconds: 0, nanos: 0 };
  while (reader.next()) {
    if (reader.field === -1) time.seconds = reader.int64;
    else if (reader.field === -2) time.nanos = reader.int32;
  }
  return time;
}
