import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ReadRate } from './read-rate.ts';

/**
 * Runs windows of 50 ms. Readers want `wanted` bytes a ms, and `waitAt` gives the wait of sends beside a rate of reads.
 */
function run(rate: ReadRate, sent: number, wanted: number, waitAt: (read: number) => number): number[] {
  return Array.from({ length: 200 }, (_, window) => {
    const read = window < 40 ? 0 : Math.min(wanted, rate.bytesPerMs);
    if (read > 0) rate.noteRead(read < wanted);
    rate.noteWait(waitAt(read));
    rate.noteSent(50 * sent, 50 * window);
    return read;
  }).slice(100);
}

test('reads that cost the sends nothing get what they want, and the rate rises no further', () => {
  const rate = new ReadRate(64_000, true);
  assert.deepEqual(new Set(run(rate, 1, 2000, () => 20)), new Set([2000]));
  assert.ok(rate.bytesPerMs < 3000);
});

test('the rate stays near that at which the disk begins to delay sends', () => {
  const reads = run(new ReadRate(64_000, true), 1, 10_000, (read) => (read > 400 ? 30 : 1));
  assert.ok(Math.min(...reads) >= 200 && Math.max(...reads) <= 600, reads.join());
});

test('a group that is behind gains on fast producers, whatever that costs', () => {
  const reads = run(new ReadRate(64_000, true), 200, 10_000, (read) => (read > 0 ? 30 : 1));
  assert.deepEqual(new Set(reads), new Set([300]));
});

test('a rate that does not adapt stays as it is set, and 0 stays no limit', () => {
  assert.deepEqual(new Set(run(new ReadRate(64_000, false), 200, 10_000, () => 1)), new Set([64]));
  const unlimited = new ReadRate(0, true);
  run(unlimited, 200, 10_000, () => 1);
  assert.equal(unlimited.bytesPerMs, 0);
});
