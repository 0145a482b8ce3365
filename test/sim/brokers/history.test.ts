import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runElectionsHistory } from './elections.ts';
import { runBrokersHistory, runCalmHistory } from './history.ts';

// A history takes seconds, so this has only a few. `npm run sim -- --brokers` runs many, in all modes.
test("clients can't tell a pair from one broker that never fails, and the seed replays exactly", async () => {
  const traces: string[][] = [[], []];
  for (const lines of traces) {
    const report = await runBrokersHistory(2, (line) => lines.push(line), 'pair').catch((cause: unknown) => {
      throw new Error('replay: npm run sim -- --brokers --mode pair --seed 2', { cause });
    });
    assert.ok(
      report['acknowledged messages']! > 20 && report['audits']! > 1 && report['faults']! > 3,
      JSON.stringify(report),
    );
  }
  assert.deepEqual(traces[0], traces[1]);
});

test('no group skips a new message after one broker under ASYNC_FLUSH has lost acknowledged ones', async () => {
  const report = await runBrokersHistory(3, undefined, 'single').catch((cause: unknown) => {
    throw new Error('replay: npm run sim -- --brokers --mode single --seed 3', { cause });
  });
  assert.ok(report['the end of the log is lost']! > 0, JSON.stringify(report));
  assert.ok(report['acknowledged messages that a fault or deletion has taken']! > 0, JSON.stringify(report));
  assert.equal(report['audits that leave out a group which doctor has named'], undefined);
});

test('a returning master keeps an ordered pop that its lagging slave has not copied', async () => {
  const report = await runBrokersHistory(139_700_057).catch((cause: unknown) => {
    throw new Error('replay: npm run sim -- --brokers --seed 139700057', { cause });
  });
  assert.ok(report['the slave acts as master']! > 0, JSON.stringify(report));
});

test('three brokers lose nothing through crashes and partitions, and end with the same log', async () => {
  const report = await runElectionsHistory(0).catch((cause: unknown) => {
    throw new Error('replay: npm run sim -- --cluster --seed 0', { cause });
  });
  assert.ok(report['acknowledged messages']! > 20, JSON.stringify(report));
});

test('drop-outs below the limits, thin links, bursts and slow disks harm nobody', async () => {
  const report = await runCalmHistory(0).catch((cause: unknown) => {
    throw new Error('replay: npm run sim -- --calm --seed 0', { cause });
  });
  assert.ok(report['acknowledged messages']! > 20 && report['a machine drops out']! > 0, JSON.stringify(report));
});
