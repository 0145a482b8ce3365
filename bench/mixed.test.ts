import assert from 'node:assert/strict';
import { test } from 'node:test';
import { climb } from './mixed.ts';

test('the rate doubles until it is missed twice, and the gap is then narrowed', async () => {
  const tried: number[] = [];
  const steps = await climb(async (rate) => {
    const isStall = rate === 10_000 && !tried.includes(rate);
    tried.push(rate);
    return { rate, 'consumed/s': Math.min(rate, 30_000), 'p99 ms': isStall ? 90 : 5, errors: 0 };
  });
  assert.deepEqual(tried, [2500, 5000, 10_000, 10_000, 20_000, 40_000, 40_000, 28_300, 33_700, 33_700]);
  assert.deepEqual(
    steps.map((step) => `${step['rate']} ${step['p99 ms']}`),
    ['2500 5', '5000 5', '10000 5', '20000 5', '28300 5', '33700 5', '40000 5'],
  );
});
