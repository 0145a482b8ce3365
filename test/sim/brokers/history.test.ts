import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runElectionsHistory } from './elections.ts';
import { runBrokersHistory } from './history.ts';

// A history takes seconds, so this has only a few. `npm run sim -- --brokers` runs many, in all modes.
test("clients can't tell a pair from one broker that never fails, and the seed replays exactly", async () => {
  const traces: string[][] = [[], []];
  for (const lines of traces) {
    const report = await runBrokersHistory(2, (line) => lines.push(line), 'pair').catch((cause: unknown) => {
      throw new Error('replay: npm run sim -- --brokers --mode pair --seed 2', { cause });
    });
    assert.ok(report['acknowledged messages']! > 20 && report['audits']! > 3, JSON.stringify(report));
  }
  assert.deepEqual(traces[0], traces[1]);
});

test("a dead letter outlives an unacknowledged message that a pair's master loses with its disk", async () => {
  await runBrokersHistory(800825, undefined, 'pair').catch((cause: unknown) => {
    throw new Error('replay: npm run sim -- --brokers --mode pair --seed 800825', { cause });
  });
});

test('three brokers lose nothing through crashes and partitions, and end with the same log', async () => {
  const report = await runElectionsHistory(0).catch((cause: unknown) => {
    throw new Error('replay: npm run sim -- --cluster --seed 0', { cause });
  });
  assert.ok(report['acknowledged messages']! > 20, JSON.stringify(report));
});
