import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../../../../common/index.ts';
import type { Holder } from '../../../state/progress/queue-flow.ts';
import { nextRows } from './columns.ts';
import { KeyHolders } from './key-holders.ts';

test('each key keeps its consumer, while more consumers come and go than there are ids', () => {
  const [random, holders, model] = [new SeededRandom(1), new KeyHolders(), new Map<number, Holder>()];
  holders.grow(9);
  for (let step = 0; step < 250_000; step++) {
    const key = 1 + random.int(8);
    const holder = model.get(random.int(24)) ?? { isOpen: true, remoteAddress: `${step}` };
    if (random.int(4) === 0) {
      holders.remove(key);
      model.delete(key);
    } else {
      holders.set(key, holder);
      model.set(key, holder);
    }
    const other = 1 + random.int(8);
    assert.equal(holders.of(other), model.get(other));
  }
});

test('the columns that a backlog outgrows are small beside its last one', () => {
  for (const keys of [1000, 6250, 10_300, 65_535]) {
    let [rows, outgrown] = [0, 0];
    for (; rows < keys; rows = nextRows(rows, keys - rows)) outgrown += rows;
    assert.equal(rows, keys);
    assert.ok(outgrown < keys / 10, `${outgrown} rows for ${keys} keys`);
  }
});
