import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KeyAttempts } from './key-attempts.ts';

const FAILING = { key: 'a', msgId: 'ID', failures: 3 };

function afterThreePops(isLease: boolean) {
  const attempts = new KeyAttempts();
  const pops = [0, 1, 2].map((atMs) => ({ atMs, isLease }));
  attempts.sending('body', 'a');
  for (const pop of pops) attempts.delivered('body', 'ID', pop);
  return { attempts, pops };
}

test('a blocked key is confirmed only with its message, and with no more failures than attempts', () => {
  const { attempts } = afterThreePops(true);
  assert.ok(attempts.confirms(FAILING, 10));
  for (const wrong of [{ key: 'b' }, { msgId: 'OTHER' }, { failures: 2 }, { failures: 4 }]) {
    assert.ok(!attempts.confirms({ ...FAILING, ...wrong }, 10), JSON.stringify(wrong));
  }
  attempts.unanswered({ atMs: 3, isLease: true });
  assert.ok(attempts.confirms({ ...FAILING, failures: 4 }, 10));
});

test('only the end of the last delivery counts', () => {
  for (const how of ['acknowledged', 'given back'] as const) {
    const { attempts, pops } = afterThreePops(true);
    attempts.ended('body', pops[0]!, how);
    assert.ok(attempts.confirms(FAILING, 10));
    attempts.ended('body', pops[2]!, how);
    assert.ok(!attempts.confirms(FAILING, 10));
  }
});

test('a held message blocks its key after a minute, and never with a lease', () => {
  const isHeld = (isLease: boolean, nowMs: number) =>
    afterThreePops(isLease).attempts.confirms({ ...FAILING, failures: 0 }, nowMs);
  assert.deepEqual([isHeld(false, 59_000), isHeld(false, 60_000), isHeld(true, 60_000)], [false, true, false]);
});
