import assert from 'node:assert/strict';
import { test } from 'node:test';
import { mayHaveLostEnd } from './votes.ts';

test('a DLedger voter that does not say whether it has lost entries is doubted, unless it is a Gantry that syncs', () => {
  const votes = [{}, { gantry: true }, { gantry: true, gantryLostEnd: false }, { gantry: true, gantryLostEnd: true }];
  const doubted = (flushDiskType: string) => votes.map((vote) => mayHaveLostEnd(vote, flushDiskType));
  assert.deepEqual(doubted('SYNC_FLUSH'), [true, false, false, true]);
  assert.deepEqual(doubted('ASYNC_FLUSH'), [true, true, false, true]);
});
