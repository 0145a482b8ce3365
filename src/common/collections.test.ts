import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memoizeByNames } from './collections.ts';

test('a memoized value belongs to both names, and neither long names nor many are kept', () => {
  const pairOf = memoizeByNames((first, second) => [first, second]);
  const kept = pairOf('a', 'bc');
  assert.deepEqual(pairOf('ab', 'c'), ['ab', 'c']);
  assert.equal(pairOf('a', 'bc'), kept);
  assert.notEqual(pairOf('a', 'x'.repeat(600)), pairOf('a', 'x'.repeat(600)));
  for (let i = 0; i < 5000; i++) assert.deepEqual(pairOf('a', `${i}`), ['a', `${i}`]);
  assert.notEqual(pairOf('a', 'bc'), kept);
});
