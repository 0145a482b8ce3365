import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Clock, systemClock, type Timer, withLongTimers } from './clock.ts';

/** Gives `work` a clock, the delay of each timer that it starts below, and a way to let the last one fire. */
function withTimers(work: (clock: Clock, delays: number[], fire: () => void) => void): void {
  const delays: number[] = [];
  let last: (() => void) | undefined;
  const cancel = (): void => {
    last = undefined;
  };
  const start = (delay: number, fn: () => void): Timer => {
    delays.push(delay);
    last = fn;
    return { cancel };
  };
  work(withLongTimers({ ...systemClock, after: start, every: start }), delays, () => last?.());
}

const MONTH_MS = 30 * 24 * 3600 * 1000;
const MOST = 2 ** 31 - 1;

test('what is due in a month does not run at once: Node counts 24.8 days', () => {
  withTimers((clock, delays, fire) => {
    let runs = 0;
    clock.after(MONTH_MS, () => {
      runs++;
    });
    fire();
    assert.equal(runs, 0);
    fire();
    assert.equal(runs, 1);
    assert.deepEqual(delays, [MOST, MONTH_MS - MOST]);
    const timer = clock.after(MONTH_MS, () => {
      runs++;
    });
    fire();
    timer.cancel();
    fire();
    assert.equal(runs, 1);
  });
});

test('what runs once a month does not run all the time', () => {
  withTimers((clock, delays, fire) => {
    let runs = 0;
    const timer = clock.every(MONTH_MS, () => {
      runs++;
    });
    for (let i = 0; i < 5; i++) fire();
    assert.equal(runs, 2);
    assert.ok(delays.every((delay) => delay <= MOST));
    timer.cancel();
    fire();
    assert.equal(runs, 2);
  });
});
