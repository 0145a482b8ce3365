import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inTurns, warmUp } from './rounds.ts';

const deps = { isQuick: false, say: () => {}, warmUps: [] };

test('a warm-up outlasts a dip, and ends when the rate has stopped rising', async () => {
  const rates = [10, 20, 30, 40, 50, 45, 70, 90, 100, 100, 100, 100, 100, 100, 7];
  assert.equal(await warmUp('a broker', 6, async () => ({ 'p99 ms': 1, 'sends/s': rates.shift()! }), deps), 100);
  assert.deepEqual(rates, [7]);
});

test('a rate that never stops rising gives no measurement', async () => {
  let windows = 0;
  const load = async () => ({ 'sends/s': 100 * 1.1 ** windows++ });
  await assert.rejects(warmUp('a broker', 6, load, deps), /does not stop rising/);
});

test('every second round goes in the opposite order', async () => {
  let turn = 0;
  assert.deepEqual(await inTurns(['a', 'b'], 2, async () => ({ turn: ++turn })), [
    [{ turn: 1 }, { turn: 4 }],
    [{ turn: 2 }, { turn: 3 }],
  ]);
});
