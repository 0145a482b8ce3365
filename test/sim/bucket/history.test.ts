import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runColdHistory } from './cold-history.ts';
import { runBucketHistory } from './history.ts';

test('a store can be restored after the bucket has failed, masters have changed and files have expired', async () => {
  const totals: Record<string, number> = {};
  for (let seed = 0; seed < 6; seed++) {
    for (const [name, n] of Object.entries(await runBucketHistory(seed))) totals[name] = (totals[name] ?? 0) + n;
  }
  for (const name of ['failovers', 'powerCuts', 'forks', 'restores']) assert.ok(totals[name]! > 0, name);
});

test('a master keeps its files while it does not know whether it has discarded the index', async () => {
  await runColdHistory(145);
});

test('readers get every old message that is kept, while the bucket fails, masters change and topics expire', async () => {
  const traces: string[][] = [[], []];
  const reports = [];
  for (const trace of traces) reports.push(await runColdHistory(9, (line) => trace.push(line)));
  assert.deepEqual(traces[0], traces[1], 'a seed replays exactly');
  for (const name of ['kills', 'filesLeft', 'repacked', 'reads']) assert.ok(reports[0]![name]! > 0, name);
});
