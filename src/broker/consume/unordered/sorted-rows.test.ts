import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../../../common/index.ts';
import { SortedRows } from './sorted-rows.ts';

const rowsFrom = (rows: SortedRows<string>, from: number) => [
  ...rows.map(from, (numbers, at, value) => [numbers[at], numbers[at + 1], value]),
];

test('the rows equal those of a sorted Map, while they grow and shrink in any order', () => {
  for (let seed = 0; seed < 6; seed++) {
    const random = new SeededRandom(seed);
    const rows = new SortedRows<string>(2);
    const model = new Map<number, number>();
    for (let step = 0; step < 6000; step++) {
      const isGrowing = Math.floor(step / 1500) % 2 === 0;
      const key = seed % 2 === 0 && isGrowing ? step % 1000 : random.int(1000);
      if (random.int(10) < (isGrowing ? 9 : 1)) {
        rows.set(key, `v${step}`, [step]);
        model.set(key, step);
      } else {
        rows.delete(key);
        model.delete(key);
      }
      const probe = random.int(1000);
      assert.equal(rows.get(probe), model.has(probe) ? `v${model.get(probe)}` : undefined);
      if (step % 100 > 0) continue;
      const expected = [...model].filter(([own]) => own >= probe).sort(([a], [b]) => a - b);
      assert.deepEqual(
        rowsFrom(rows, probe),
        expected.map(([own, number]) => [own, number, `v${number}`]),
      );
      assert.equal(rows.size, model.size);
    }
  }
});

test('a loop meets every row once, although it removes the rows that it meets', () => {
  const rows = new SortedRows<string>();
  const keys = Array.from({ length: 640 }, (_, at) => 2 ** 40 + 3 * at);
  for (const key of keys) rows.set(key, '');
  const met: number[] = [];
  for (const key of rows.map(0, (numbers, at) => numbers[at])) {
    met.push(key);
    rows.delete(key);
  }
  assert.deepEqual([met, rows.size], [keys, 0]);
});
