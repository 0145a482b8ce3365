import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock } from './clock.ts';
import { spareTime } from './loop-share.ts';

/** Returns for how many turns a task waits if other work takes these times in them, and none afterwards. */
async function turnsWaited(turnsMs: readonly number[], isUrgent = false): Promise<number> {
  const clock = new FakeClock(undefined, { manual: true });
  const pause = spareTime(clock, () => isUrgent);
  clock.advance(1);
  let hasEnded = false;
  void Promise.resolve(pause()).then(() => (hasEnded = true));
  let turns = 0;
  for (; !hasEnded; turns++) {
    clock.advance(turnsMs[turns] ?? 0);
    clock.runSoon();
    await new Promise(setImmediate);
  }
  return turns;
}

test('a task in spare time waits for an idle turn, but not for ever, and not if it is urgent', async () => {
  assert.equal(await turnsWaited([]), 1);
  assert.equal(await turnsWaited([2, 2, 2]), 4);
  assert.equal(await turnsWaited(Array(100).fill(2)), 10);
  assert.equal(await turnsWaited([2, 2, 2], true), 1);
});
