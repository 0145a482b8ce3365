import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runBrokersHistory } from './history.ts';

for (const seed of [3, 5]) {
  test(`no key is overtaken or skipped in random queues, through the faults of seed ${seed}`, async () => {
    const counts = await runBrokersHistory(seed, undefined, undefined, ['ordered pops']);
    assert.ok(counts['pops by key']! > 0);
  });
}
