import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock } from '../common/index.ts';
import { FIRST_OPAQUE, PendingCalls } from './pending-calls.ts';

test('after 2^30 requests the ids begin again, and still tell which request came later', () => {
  const calls = new PendingCalls(new FakeClock(), () => 'peer', 2 ** 31 - 2);
  const ids = [calls.nextOpaque(), calls.nextOpaque()];
  assert.deepEqual(ids, [2 ** 31 - 1, FIRST_OPAQUE + 1]);
  assert.deepEqual(
    [2 ** 31 - 3, ...ids].map((id) => calls.hasArrived(id)),
    [true, false, false],
  );
});
