import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SpareCore } from './spare-core.ts';

/** Each sample gives the ms of 100 in which the loop was busy, and in which a core was idle. */
function decisions(...samples: Array<[loop: number, idle: number]>): boolean[] {
  const sums = { now: 0, loop: 0, idle: 0 };
  const core = new SpareCore({ now: () => sums.now, loopBusy: () => sums.loop, coresIdle: () => sums.idle });
  assert.equal(core.isWorthUsing(), false);
  return samples.map(([loop, idle]) => {
    Object.assign(sums, { now: sums.now + 100, loop: sums.loop + loop, idle: sums.idle + idle });
    return core.isWorthUsing();
  });
}

test('a loop with time to spare, a saturated machine and an unknown one get no thread', () => {
  assert.deepEqual(decisions([50, 150], [100, 10], [100, Number.NaN]), [false, false, false]);
});

test('the relief that the thread brings does not end its use', () => {
  assert.deepEqual(decisions([100, 70], [55, 10], [55, 10], [55, 10]), [true, true, true, true]);
});

test('the work returns to the loop when other programs take the spare core', () => {
  assert.deepEqual(decisions([100, 70], [90, 0], [90, 0], [90, 0], [90, 10]), [true, true, true, false, false]);
});
