import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SECTION_UNIT_BYTES, UnitField, Units } from '../../store/index.ts';
import { Extract, Pages } from './extract.ts';

test('an extract has its records however the window is divided, also a record that the queue has twice', () => {
  const window = Buffer.from(Array.from({ length: 150_000 }, (_, i) => i % 251));
  // The properties of a record may name one queue several times, with different offsets.
  const records = [window.subarray(10, 200), window.subarray(900, 70_000), window.subarray(900, 70_000)];
  records.push(window.subarray(70_000, 70_300), window.subarray(149_000));
  const units = Buffer.alloc(records.length * SECTION_UNIT_BYTES);
  for (const [i, { byteOffset, length }] of records.entries()) {
    units.writeUInt32BE(byteOffset - window.byteOffset, i * SECTION_UNIT_BYTES + UnitField.AT);
    units.writeUInt32BE(length, i * SECTION_UNIT_BYTES + UnitField.SIZE);
  }
  for (const partBytes of [97, 32_768, window.length]) {
    const extract = new Extract(new Units(units));
    const pages = new Pages();
    for (let at = 0; at < window.length; at += partBytes) {
      assert.ok(!extract.isWhole);
      extract.fill(window.subarray(at, at + partBytes), at, pages);
    }
    assert.ok(extract.isWhole);
    assert.ok(Buffer.concat(records).equals(extract.copy(0, records.length)), `parts of ${partBytes} bytes`);
  }
});
