// GANTRY_MONTH_SEED runs all set-ups with another seed, and prints each step.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Month } from './month.ts';

const asked = process.env['GANTRY_MONTH_SEED'];

const trace = (line: string): void => console.log(`${(performance.now() / 1000).toFixed(1)} s  ${line}`);

const SET_UPS = [
  { seed: 1, replicas: 1, hasRocksDb: false },
  { seed: 2, replicas: 1, hasRocksDb: true },
  { seed: 3, replicas: 3, hasRocksDb: false },
  { seed: 4, replicas: 3, hasRocksDb: true },
  { seed: 5, replicas: 1, hasRocksDb: false, getsSecondBroker: true },
] as const;

for (const setUp of SET_UPS) {
  const brokers = 'getsSecondBroker' in setUp ? 'a second broker' : 'one broker';
  const where = `${setUp.replicas === 1 ? brokers : 'three replicas'} with ${setUp.hasRocksDb ? 'RocksDB' : 'files'}`;
  test(`a month on a small disk loses no acknowledged message, and sends go on: ${where}`, async (t) => {
    const month = await Month.start({ ...setUp, ...(asked && { seed: Number(asked), trace }) });
    t.after(() => month.stop());
    await month.run();
    const { cutMoves, failovers, keptFiles, newDisks } = month.reached;
    const counts = { keptFiles: keptFiles.size, cutMoves, ...(setUp.replicas > 1 && { failovers, newDisks }) };
    t.diagnostic(`${month.model.acknowledgedCount} messages; ${JSON.stringify(counts)}`);
    if (asked === undefined) assert.ok(!Object.values(counts).includes(0), 'a step has never met a kept file');
  });
}
