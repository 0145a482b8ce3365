import assert from 'node:assert/strict';
import { test } from 'node:test';
import { mayHaveLostEnd } from './votes.ts';

test('a DLedger voter that does not say whether it has lost entries is doubted, unless it is a Gantry', () => {
  const votes = [{}, { gantry: true }, { gantry: true, gantryLostEnd: false }, { gantry: true, gantryLostEnd: true }];
  assert.deepEqual(votes.map(mayHaveLostEnd), [true, false, false, true]);
});
