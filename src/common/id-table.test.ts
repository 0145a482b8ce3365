import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { IdTable } from './id-table.ts';

test('it holds what a Map holds, also when ids share a slot', async () => {
  const ids = fc.integer({ min: -4, max: 12 }).map((n) => n * 256);
  const property = fc.property(fc.array(fc.tuple(ids, fc.boolean()), { size: 'medium' }), (steps) => {
    const table = new IdTable<{ id: number }>();
    const map = new Map<number, { id: number }>();
    for (const [id, adds] of steps) {
      assert.equal(table.get(id), map.get(id));
      if (!adds) for (const each of [table, map]) each.delete(id);
      else if (!map.has(id)) table.add(map.set(id, { id }).get(id)!);
      assert.deepEqual([table.size, table.values()], [map.size, [...map.values()].sort((a, b) => a.id - b.id)]);
    }
  });
  await fc.assert(property, { seed: 1 });
});
