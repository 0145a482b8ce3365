import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseDuration } from './duration.ts';

test('a duration has units, and a typo is no duration', () => {
  const read = ['0s', '250ms', '1.5h', '1h30m', '3 min 20 s', '999999d'].map(parseDuration);
  assert.deepEqual(read, [0, 250, 5_400_000, 5_400_000, 200_000, 999_999 * 86_400_000]);
  for (const typo of ['', '30', '1h30', '1h3x', '1,5h', '-1h', '1M', '1e3s', 'h', '1:30h']) {
    assert.equal(parseDuration(typo), undefined, typo);
  }
});
