import assert from 'node:assert/strict';
import { test } from 'node:test';
import { stolenMs } from './steal.ts';
import { faultsOf } from './verdict.ts';

test('linear growth passes, and growth with the square or a long turn fails', () => {
  const cost = (factor: number, ms: number) => ({
    cpuMs: 1000 * factor,
    writtenBytes: 5e6 * factor,
    peakBytes: 64e6 + 20e6 * factor,
    turn: { ms, ownMs: 0 },
  });
  assert.deepEqual(faultsOf(cost(1, 10), cost(10, 250)), []);
  assert.deepEqual(faultsOf(cost(1, 10), cost(100, 251)), [
    'a turn took 251 ms, the limit is 250',
    'CPU time grew by a factor of 100',
    'bytes written grew by a factor of 100',
    'memory grew by a factor of 100',
  ]);
});

test('steal time is that of one core, and 0 if the core is not listed', () => {
  const stat = (first: number, second: number): string =>
    `cpu  2 0 2 2 0 0 0 ${first + second} 0 0\ncpu1 1 0 1 1 0 0 0 ${first} 0 0\ncpu10 1 0 1 1 0 0 0 ${second} 0 0\n`;
  assert.deepEqual(
    ['1', '10', '2'].map((core) => stolenMs(stat(5, 7), stat(14, 8), core)),
    [90, 10, 0],
  );
});
