import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BackOff, BackOffs, backOffMs } from './back-off.ts';
import { SeededRandom } from './random.ts';

test('pauses double up to their limit, and begin again after a success', () => {
  const backOff = new BackOff();
  assert.deepEqual(
    Array.from({ length: 6 }, () => backOff.failed()),
    [100, 200, 400, 800, 1000, 1000],
  );
  backOff.succeeded();
  assert.equal(backOff.failed(), 100);
});

test('the pause stays at its limit after any number of failures', () => {
  assert.equal(backOffMs(1e9, BackOffs.PATIENT), 60_000);
});

test('with jitter, those who fail together return at different times, and never later than without it', () => {
  const random = new SeededRandom(1);
  const pauses = Array.from({ length: 100 }, () => new BackOff(BackOffs.STEADY, random).failed());
  assert.ok(pauses.every((ms) => ms >= 500 && ms <= 1000));
  assert.ok(new Set(pauses).size > 80);
});
