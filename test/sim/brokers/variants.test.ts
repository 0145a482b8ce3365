// One history of each variant, whose counters show that it reaches what it is meant to test.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runBrokersHistory } from './history.ts';
import type { Mode } from './set-up.ts';

async function expectCounts(seed: number, mode: Mode, names: readonly string[]): Promise<void> {
  const report = await runBrokersHistory(seed, undefined, mode).catch((cause: unknown) => {
    throw new Error(`replay: npm run sim -- --brokers --mode ${mode} --seed ${seed}`, { cause });
  });
  for (const name of names) assert.ok(report[name]! > 0, `no "${name}" in ${JSON.stringify(report)}`);
}

test('no job is lost through actions and a failover', () =>
  expectCounts(25, 'controller', ['an action comes just before a failover', 'actions on jobs: dead-letter']));

test('a slave acts as master, and its messages arrive from the second master', () =>
  expectCounts(11, 'pair', [
    'times that a slave has acted as master',
    'from the second master: delayed',
    'from the second master: timer',
    'retries from the second master',
  ]));
