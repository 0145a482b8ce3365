import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, NO_FAIL_STOP, silentLogger } from '../common/index.ts';
import { ConnectionHub, type HubMember } from './connection-hub.ts';
import { MemoryBudget } from './memory-budget.ts';

test('input from a crowd of connections is spread over turns, in the order of its arrival', () => {
  const clock = new FakeClock(0, { manual: true });
  const hub = new ConnectionHub(clock, silentLogger, NO_FAIL_STOP, {}, new MemoryBudget(clock));
  const served: number[] = [];
  for (let i = 0; i < 200; i++) {
    const continueInput = (): void => {
      if (hub.beginTurn(member) === 0) return hub.queueInput(member);
      served.push(i);
      clock.advance(1);
    };
    const member: HubMember = { continueInput, flush() {}, sweep() {} };
    hub.wake();
    continueInput();
  }
  for (let before = 0; served.length < 200; assert.ok(clock.runSoon())) {
    assert.equal(served.length - before, 26);
    before = served.length;
    assert.ok(clock.runSoon());
    assert.equal(served.length, before, 'a round without input follows');
  }
  assert.deepEqual(served, [...Array(200).keys()]);
});

test('after a crowd of connections has closed, the cleaning up is spread over turns', () => {
  const clock = new FakeClock(0, { manual: true });
  const hub = new ConnectionHub(clock, silentLogger, NO_FAIL_STOP, {}, new MemoryBudget(clock));
  const cleaned: number[] = [];
  for (let i = 0; i < 100; i++) hub.cleanUp(() => cleaned.push(i) > 32 && clock.advance(1));
  assert.equal(cleaned.length, 32);
  assert.ok(clock.runSoon());
  assert.equal(cleaned.length, 34);
  while (clock.runSoon());
  assert.deepEqual(cleaned, [...Array(100).keys()]);
});

test('long output for a crowd of connections is spread over turns', () => {
  const clock = new FakeClock(0, { manual: true });
  const hub = new ConnectionHub(clock, silentLogger, NO_FAIL_STOP, {}, new MemoryBudget(clock));
  const flushed: number[] = [];
  for (let i = 0; i < 10; i++) {
    const flush = (): void => {
      flushed.push(i);
      hub.wrote(4 * 1024 * 1024);
    };
    hub.queueOutput({ continueInput() {}, flush, sweep() {} });
  }
  const counts: number[] = [];
  while (clock.runSoon()) counts.push(flushed.length);
  assert.deepEqual(counts, [4, 8, 10]);
  assert.deepEqual(flushed, [...Array(10).keys()]);
});
