import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runBucketHistory } from './history.ts';

test('a store can be restored after the bucket has failed, masters have changed and files have expired', async () => {
  const totals: Record<string, number> = {};
  for (let seed = 0; seed < 6; seed++) {
    for (const [name, n] of Object.entries(await runBucketHistory(seed))) totals[name] = (totals[name] ?? 0) + n;
  }
  for (const name of ['failovers', 'powerCuts', 'forks', 'restores']) assert.ok(totals[name]! > 0, name);
});
