import assert from 'node:assert/strict';
import { test } from 'node:test';
import { costRatio } from './against.ts';

test('a machine that drifts shows no difference, and neither do a few bad rounds; a steady cost does', () => {
  const before = [10, 20, 40, 10, 20, 40, 10, 20];
  assert.deepEqual(costRatio(before, before), { median: 1, mostRounds: 1 });
  assert.deepEqual(costRatio(before, [30, 60, 120, ...before.slice(3)]), { median: 1, mostRounds: 1 });
  assert.deepEqual(costRatio(before, [5, ...before.slice(1).map((cost) => 1.5 * cost)]), {
    median: 1.5,
    mostRounds: 1.5,
  });
});
