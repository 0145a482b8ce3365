import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeBatch } from '../../../message/index.ts';
import { withBatchProperties } from './batch-properties.ts';

const OWN = new Map(Object.entries({ TAGS: 'a', WAIT: 'true', größe: '1' }));

/** In the texts, `=` and `;` stand for the separators. */
function batch(...texts: string[]): Buffer {
  const bytesOf = (text: string) => Buffer.from(text.replaceAll('=', '\x01').replaceAll(';', '\x02'));
  return Buffer.from(
    encodeBatch(texts.map((text, flag) => ({ flag, body: Buffer.alloc(flag, 'b'), properties: bytesOf(text) }))),
  );
}

test("a message gets the batch's properties that it lacks", () => {
  assert.deepEqual(
    withBatchProperties(OWN, batch('', 'TAGS=b;', 'x=TAGS', 'größe=2;TAGS=c', 'TAGS=;')),
    batch('TAGS=a;größe=1;', 'TAGS=b;größe=1;', 'x=TAGS;TAGS=a;größe=1;', 'größe=2;TAGS=c', 'TAGS=;TAGS=a;größe=1;'),
  );
});

test('a batch that lacks nothing, or is invalid, is not copied', () => {
  assert.equal(withBatchProperties(OWN, batch('größe=2;TAGS=c;')), undefined);
  assert.equal(withBatchProperties(OWN, batch('', 'x=y;').subarray(0, -1)), undefined);
});
