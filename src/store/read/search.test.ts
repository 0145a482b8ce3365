import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../../common/index.ts';
import { run } from '../log/segment/index.ts';
import { type Estimates, firstReaching } from './search.ts';

const COUNT = 100_000;
const SEARCHES = 300;

function rising(step: () => number): number[] {
  let time = 1e9;
  return Array.from({ length: COUNT }, () => {
    time += step();
    return Math.floor(time);
  });
}

/** Searches for values of the list, checks each result, and returns the mean and the largest number of probes. */
function probesIn(values: readonly number[], estimates: Estimates | undefined, random: SeededRandom) {
  const counts = Array.from({ length: SEARCHES }, () => {
    const wanted = values[random.int(COUNT)]! + random.int(2);
    let probes = 0;
    function* valueAt(index: number) {
      probes++;
      yield* [];
      return values[index]!;
    }
    const found = run(firstReaching(valueAt, 0, COUNT, wanted, estimates)) as number;
    assert.ok(found === COUNT || values[found]! >= wanted, `index ${found} is too early for ${wanted}`);
    assert.ok(found === 0 || values[found - 1]! < wanted, `index ${found} is too late for ${wanted}`);
    return probes;
  });
  return { mean: counts.reduce((sum, count) => sum + count) / SEARCHES, most: Math.max(...counts) };
}

const SHAPES: Array<[name: string, step: (random: SeededRandom) => number, margin: number, mean: number]> = [
  ['a steady queue that spans the log', (random) => random.int(10), 1, 7],
  ['a steady queue in a small part of the log', (random) => random.int(10), 1e9, 9],
  ['many messages in each millisecond', (random) => random.int(10) / 50, 1, 9],
  ['bursts with long pauses', (random) => (random.int(5000) === 0 ? 1e7 : random.int(10)), 1, 13],
];

for (const [name, step, margin, mean] of SHAPES) {
  test(`a search takes fewer probes than a binary one: ${name}`, () => {
    const random = new SeededRandom(7);
    const values = rising(() => step(random));
    const binary = probesIn(values, undefined, random);
    assert.equal(binary.most, 17);
    const probes = probesIn(values, { before: values[0]! - margin, after: values.at(-1)! + margin }, random);
    assert.ok(probes.mean < mean, `${probes.mean} probes on average`);
    assert.ok(probes.most <= 12 + binary.most, `${probes.most} probes at most`);
  });
}
