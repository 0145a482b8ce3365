import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runClusterHistory } from './history.ts';

test('three brokers lose nothing through crashes and partitions, and end with the same log', async () => {
  const total = { acknowledged: 0, cuts: 0 };
  for (let seed = 0; seed < 32; seed++) {
    const report = await runClusterHistory(seed).catch((cause: unknown) => {
      throw new Error(`replay: npm run sim -- --cluster --seed ${seed}`, { cause });
    });
    total.acknowledged += report.acknowledged;
    total.cuts += report.cuts;
  }
  assert.ok(total.acknowledged > 500 && total.cuts > 0, JSON.stringify(total));
});

test('a former master whose confirmed log ends with a filler that the new master lacks follows it', async () => {
  assert.ok((await runClusterHistory(100)).cuts > 0);
});

test('after an election that follows the last trouble, the route names the new master', async () => {
  assert.equal((await runClusterHistory(34_062)).elections, 3);
});

test('a seed gives the same history each time', async () => {
  const traces: string[][] = [[], []];
  for (const lines of traces) await runClusterHistory(3, (line) => lines.push(line));
  assert.deepEqual(traces[0], traces[1]);
});
