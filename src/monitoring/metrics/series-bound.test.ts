import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Buckets, gauge, histogram, type Point } from './family.ts';
import { bounded } from './series-bound.ts';

test('small metrics stay whole, and the large ones share the rest and keep their highest values', () => {
  const lags = Array.from({ length: 100 }, (_, group): Point => [{ group }, group === 90 ? 5000 : 0]);
  const buckets = new Buckets([1, 2]);
  buckets.add(1);
  const sizes = Array.from({ length: 100 }, (_, topic) => [{ topic }, buckets] as const);
  const families = [gauge('up', '', [[{}, 1]]), gauge('lag', '', lags), histogram('size', '', sizes)];
  const [up, lag, size] = bounded(families, 1000, 21);
  assert.deepEqual([up!.leftOut, lag!.leftOut, size!.leftOut], [0, 90, 98]);
  assert.deepEqual(
    lag!.family.points.map(([{ group }]) => group),
    [0, 1, 2, 3, 4, 5, 6, 7, 8, 90],
  );
  const leftOut = (maxPoints: number) => Array.from(bounded(families, maxPoints, 1000), (one) => one.leftOut);
  assert.deepEqual(
    [leftOut(100), leftOut(60)],
    [
      [0, 0, 0],
      [0, 40, 40],
    ],
  );
});
