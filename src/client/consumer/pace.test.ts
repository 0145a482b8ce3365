import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { Pace } from './pace.ts';

/** `compute` lets time pass without running a timer. */
function setUp() {
  const clock = new FakeClock();
  const monotonic = clock.monotonic.bind(clock);
  const state = { computedMs: 0, resumed: 0 };
  clock.monotonic = () => monotonic() + state.computedMs;
  const pace = new Pace(clock, 20, 30_000, () => state.resumed++);
  return { clock, pace, state, compute: (ms: number) => (state.computedMs += ms) };
}

test('the loop turns after a handler that computes, but not between quick ones', async () => {
  const { clock, compute, pace, state } = setUp();
  assert.ok(pace.mayStart() && pace.mayStart());
  compute(3000);
  assert.ok(!pace.mayStart());
  await until(() => {
    clock.advance(0);
    return state.resumed === 1;
  });
  assert.ok(pace.isStartSlow && pace.mayStart());
});

test('fewer handlers run after they have blocked the loop, and more again while it turns', () => {
  const { clock, compute, pace } = setUp();
  for (let i = 0; i < 20; i++) pace.began();
  clock.advance(60_000);
  assert.equal(pace.limit, 20, 'long handlers that only wait');
  compute(40_000);
  clock.advance(250);
  for (let i = 0; i < 18; i++) pace.ended(0);
  assert.deepEqual([pace.limit, pace.mayStart()], [2, false]);
  pace.ended(clock.monotonic());
  assert.equal(pace.limit, 3);
  clock.advance(90_000);
  assert.equal(pace.limit, 20);
});
