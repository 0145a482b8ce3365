import assert from 'node:assert/strict';
import { test } from 'node:test';
import { indexOfByte, longText } from './bytes.ts';

test('a byte is found where it is first, and nowhere beyond the end', () => {
  for (let length = 0; length <= 13; length++) {
    for (let at = 0; at <= length + 2; at++) {
      const bytes = new Uint8Array(20).fill(7);
      bytes[3 + at] = 9;
      bytes[2] = 9;
      assert.equal(indexOfByte(bytes, 9, 3, 3 + length), 3 + Math.min(at, length), `${length} ${at}`);
    }
  }
});

test('the text of a long number is that of String', () => {
  for (const value of [0, -5e12, 1e9 - 1, 1e9, 1_800_000_000_007, 2 ** 53 - 1, 2 ** 63, 1e12 + 0.5, Number.NaN]) {
    assert.equal(longText(value), String(value));
  }
});
