import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock } from '../../../../common/index.ts';
import type { ReviveDependencies } from './revive-dependencies.ts';
import { ReviveFrontier } from './revive-frontier.ts';

test('the frontier waits for an acknowledgement that is stored, but not dispatched yet', () => {
  const position = { precisionMs: 1000, queueOffset: 0, readMs: 0, slotMs: -1 };
  const store = { maxOffsetInQueue: (_topic: string, _id: number, isDispatched = true) => (isDispatched ? 0 : 1) };
  const deps = { clock: new FakeClock(5000), store, timer: { position } };
  const frontier = new ReviveFrontier(deps as unknown as ReviveDependencies);
  frontier.check();
  position.readMs = 60_000;
  frontier.check();
  assert.equal(frontier.storedMs, 0);
  position.queueOffset = 1;
  frontier.check();
  assert.equal(frontier.storedMs, 5000);
});
