import assert from 'node:assert/strict';
import { isUtf8 } from 'node:buffer';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { viewOf } from '../../common/index.ts';
import { parsePropertyBytes, RecordSource, recordBytes, writeRecord } from '../../message/index.ts';
import { Inflation } from './inflation.ts';
import { storedRecords } from './stored-records.ts';

function recordWith(properties: Buffer): Buffer {
  const host = new Uint8Array(8);
  const fields = { topicBytes: Buffer.from('T'), bornHost: host, storeHost: host };
  const source = Object.assign(new RecordSource(), fields, { properties, propertiesEnd: properties.length });
  const record = Buffer.alloc(recordBytes(source, 1, properties.length));
  writeRecord(record, viewOf(record), 0, source, 0, 1, record.length, properties.length, false, 0, 0, 0);
  return record;
}

test('properties that are read in place are those that the parser finds, whatever their bytes', async () => {
  const bytes = fc.array(fc.constantFrom(0, 1, 1, 2, 2, 3, 0x61, 0x62, 0x63, 0x64, 0xc3, 0xa9), {
    maxLength: 60,
    size: 'max',
  });
  await fc.assert(
    fc.property(bytes, (tail) => {
      const properties = Buffer.concat([Buffer.from('UNIQ_KEY\u0001id\u0002'), Buffer.from(tail)]);
      const { user } = storedRecords(recordWith(properties), false, new Inflation(false))[0]!;
      const texts = user.map((text) => text.bytes.subarray(text.start, text.end));
      const found = new Map(texts.flatMap((text, i) => (i % 2 === 0 ? [[`${text}`, `${texts[i + 1]}`] as const] : [])));
      const expected = parsePropertyBytes(properties, 0, properties.length);
      expected.delete('UNIQ_KEY');
      assert.deepEqual(found, expected);
      assert.ok(texts.every((text) => isUtf8(text)));
    }),
    { seed: 1, numRuns: 3000 },
  );
});
