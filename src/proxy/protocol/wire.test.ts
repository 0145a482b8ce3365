// Our own reader and writer of protobuf, compared with the library.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { codecOf } from './codec.ts';
import { readAckRequest, readSendRequest, type SentMessage } from './hot-requests.ts';
import { Text } from './text.ts';
import type { SystemProperties } from './types.ts';
import { WireReader } from './wire-reader.ts';
import { WireWriter } from './wire-writer.ts';

const SEEDED = { seed: 1, numRuns: 200 };
const text = fc.oneof(fc.string(), fc.string({ unit: 'grapheme' }), fc.string({ minLength: 120, maxLength: 140 }));
const time = fc.option(fc.record({ seconds: fc.maxSafeInteger(), nanos: fc.integer() }));
const resource = fc.record({ name: text });
const systemProperties = fc.record({
  tag: text,
  keys: fc.array(text),
  messageId: text,
  bodyEncoding: fc.integer(),
  messageType: fc.integer(),
  bornTimestamp: time,
  bornHost: text,
  deliveryTimestamp: time,
  deliveryAttempt: fc.integer(),
  messageGroup: text,
  traceContext: text,
  orphanedTransactionRecoveryDuration: time,
  liteTopic: text,
  priority: fc.option(fc.integer()),
});
const body = fc.uint8Array().map((bytes) => Buffer.from(bytes));
const message = fc.record({ topic: resource, userProperties: fc.dictionary(text, text), systemProperties, body });

/** Field 100 as a varint, 8 bytes, bytes, a group and 4 bytes; then field 1 with the wrong type. */
const UNKNOWN = Buffer.from(
  'a006ff01 a1060000000000000000 a20601ff a3060801a406 a50600000000 0801'.replaceAll(' ', ''),
  'hex',
);

const encoded = (type: string, value: object): Uint8Array => codecOf(type).encode(value);
const plain = (value: unknown): unknown =>
  JSON.parse(JSON.stringify(value, (_, v) => (v instanceof Text ? String(v) : v)));

/** Other bytes lie on both sides, as in a socket's chunk. */
function readerOf(...parts: Uint8Array[]): WireReader {
  const bytes = Buffer.concat([UNKNOWN, ...parts, UNKNOWN]);
  return new WireReader(bytes, UNKNOWN.length, bytes.length - UNKNOWN.length);
}

function asSent({ topic, userProperties, body, hasSystemProperties, ...systemProperties }: SentMessage): object {
  assert.ok(hasSystemProperties);
  const pairs = [...(userProperties?.values() ?? [])].map(({ name, value }) => [name, value]);
  return { topic, userProperties: Object.fromEntries(pairs), systemProperties, body };
}

test('every field of a send is read, and unknown fields are skipped', async () => {
  const property = fc.property(fc.array(message, { maxLength: 3 }), (messages) => {
    const read = readSendRequest(readerOf(UNKNOWN, encoded('SendMessageRequest', { messages }), UNKNOWN));
    assert.deepEqual(plain(read.messages.map(asSent)), plain(messages));
  });
  await fc.assert(property, SEEDED);
});

test('the fields of an acknowledgement may come in any order', async () => {
  const entry = fc.record({ messageId: text, receiptHandle: text, liteTopic: fc.option(text) });
  const property = fc.property(resource, resource, fc.array(entry), (group, topic, entries) => {
    const parts = [{ entries }, { topic }, { group }].map((part) => encoded('AckMessageRequest', part));
    assert.deepEqual(plain(readAckRequest(readerOf(...parts))), plain({ group, topic, entries }));
  });
  await fc.assert(property, SEEDED);
});

test('a request that is cut off, or has a text that is not UTF-8, is refused', () => {
  const bytes = Buffer.from(
    encoded('SendMessageRequest', { messages: [{ systemProperties: { tag: 'tag', priority: -1 } }] }),
  );
  for (let end = 1; end < bytes.length; end++) {
    assert.throws(() => readSendRequest(readerOf(bytes.subarray(0, end))), /before the end of its message/);
  }
  bytes[bytes.indexOf('tag')] = 0xff;
  assert.throws(() => readSendRequest(readerOf(bytes)), /not valid UTF-8/);
});

test('the library reads what is written, whatever its length', async () => {
  const long = fc.integer({ min: 16_370, max: 16_390 }).map((length) => 'x'.repeat(length));
  const property = fc.property(
    fc.oneof(text, long),
    fc.maxSafeInteger(),
    fc.integer(),
    (checksum, offset, priority) => {
      const out = new WireWriter();
      const digest = out.begin(4);
      out.string(2, checksum);
      out.end(digest);
      out.text(1, Text.of(checksum));
      out.int(14, offset);
      out.int(22, priority);
      const read = codecOf<SystemProperties>('SystemProperties').decode(out.view());
      assert.deepEqual(
        [read.bodyDigest?.checksum, read.tag, read.queueOffset, read.priority],
        [checksum, checksum, offset, priority],
      );
    },
  );
  await fc.assert(property, SEEDED);
});
