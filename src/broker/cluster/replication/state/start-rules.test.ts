import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { lossOf, nextStartStep, type StartFacts, WAIT_RULES } from './start-rules.ts';

/** A SYNC_MASTER that needs its one slave restarts gracefully, and that slave is away. */
const RESTART: StartFacts = {
  store: 'master',
  hasCrashed: false,
  wasInterrupted: false,
  lacksSnapshot: false,
  ownEnd: 100,
  slaveEnd: 0,
  answering: 0,
  silent: 0,
  configured: 1,
  needed: 1,
  hasNameServers: true,
  wait: 'running',
  acceptsLoss: false,
};
const EMPTY = { store: 'new', ownEnd: 0 } as const;

const CASES: Array<[name: string, facts: Partial<StartFacts>, step: string, loss?: string]> = [
  ['a graceful restart', {}, 'lead'],
  ['a graceful restart with an unlimited wait', { wait: 'unlimited' }, 'wait'],
  ['a crash', { hasCrashed: true }, 'wait'],
  ['a stop during that wait', { wasInterrupted: true }, 'wait'],
  ['a crash, after the wait', { hasCrashed: true, wait: 'over' }, 'lead'],
  ['a crash without name servers', { hasCrashed: true, hasNameServers: false }, 'lead'],
  ['a crash of a master that needs no slave', { hasCrashed: true, needed: 0 }, 'lead'],
  ['a crash, with equal logs', { hasCrashed: true, answering: 1, slaveEnd: 100 }, 'lead'],
  ['a slave with more', { answering: 1, slaveEnd: 101 }, 'copy', 'copy-back'],
  ['a slave with more that has fallen silent', { slaveEnd: 101, silent: 1 }, 'copy', 'copy-back'],
  ['a promoted slave', { store: 'slave' }, 'lead', 'failover'],
  ['a copy, however long it waits', { store: 'copy', wait: 'over' }, 'wait'],
  ['a copy whose slave has less', { store: 'copy', answering: 1, slaveEnd: 50 }, 'lead'],
  ['a copy, with unclean elections', { store: 'copy', acceptsLoss: true }, 'lead'],
  ['a new group', EMPTY, 'lead'],
  ['a new disk, and a slave that may exist', { ...EMPTY, silent: undefined }, 'wait'],
  ['a new disk, and a silent slave after the wait', { ...EMPTY, silent: 1, wait: 'over' }, 'lead', 'unclean-election'],
  ['an interrupted copy back', { store: 'new', lacksSnapshot: true, wasInterrupted: true, wait: 'over' }, 'wait'],
  ['a copy back that lacks only the state', { lacksSnapshot: true, answering: 1, slaveEnd: 100 }, 'copy', 'copy-back'],
];

for (const [name, changes, step, loss] of CASES) {
  test(`the start of a fixed master: ${name}`, () => {
    const facts = { ...RESTART, ...changes };
    assert.deepEqual([nextStartStep(facts).type, lossOf(facts)], [step, loss]);
  });
}

test('the design lists the rules of waiting in their order', () => {
  const page = readFileSync(new URL('../../../../../../docs/design/replication.md', import.meta.url), 'utf8');
  const table = page.slice(page.indexOf('| at the start of a fixed master |')).split('\n\n')[0]!;
  const rows = table.split('\n').slice(2, -1);
  assert.deepEqual(
    rows.map((row) => row.split('|')[1]!.trim()),
    WAIT_RULES.map(({ when }) => when),
  );
});
