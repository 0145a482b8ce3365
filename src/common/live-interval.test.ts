import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock } from './clock.ts';
import { everyLive } from './live-interval.ts';

test('a new interval counts after the round under way, and the timer can still be cancelled', () => {
  const clock = new FakeClock(0);
  const times: number[] = [];
  let intervalMs = 100;
  const timer = everyLive(
    clock,
    () => intervalMs,
    () => times.push(clock.now()),
  );
  clock.advance(150);
  intervalMs = 10;
  clock.advance(70);
  timer.cancel();
  clock.advance(500);
  assert.deepEqual(times, [100, 200, 210, 220]);
});
