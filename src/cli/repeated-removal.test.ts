import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MASTER, Pair } from '../broker/cluster/replication/state/pair.test.support.ts';
import { Run } from './run.test.support.ts';

test('a command that finds nothing to remove says so if an earlier attempt may be unconfirmed', async (t) => {
  const pair = new Pair(t);
  const master = await pair.group.start({}, MASTER);
  const failureOf = async (words: string): Promise<string> => {
    const run = new Run([...words.split(' '), '-n', await pair.group.namesrvAddr()]);
    assert.equal(await run.end(), 1, run.stderr);
    return run.stderr;
  };
  for (const words of ['topics delete gone', 'groups delete gone', 'transactions commit gone']) {
    assert.match(await failureOf(words), /no .* gone.*still unconfirmed/);
  }
  await pair.slaveOf(master);
  assert.doesNotMatch(await failureOf('groups delete gone'), /unconfirmed/);
});
