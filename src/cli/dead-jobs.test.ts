// Runs `gantry jobs` with `--state dead`, and the commands that must agree with it.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { storeLetters } from '../testing/dead-letters.test.support.ts';
import { start, topic } from '../testing/jobs.test.support.ts';
import { Run } from './run.test.support.ts';

const group = 'mailer';

/** Returns a function that runs a command beside three dead letters. Only the first was sent to a topic that exists. */
async function withLetters(t: TestContext): Promise<(words: string, exitCode?: number) => Promise<string>> {
  const { mq } = await start(t, { groups: [group] });
  await storeLetters(mq.broker.internals, { group, topic }, ['away']);
  await storeLetters(mq.broker.internals, { group, topic: 'deleted' }, ['away', 'away']);
  return async (words, exitCode = 0) => {
    const command = new Run(words.split(' '), { NAMESRV_ADDR: mq.namesrvAddress });
    assert.equal(await command.end(), exitCode, command.stdout + command.stderr);
    return exitCode === 0 ? command.stdout : command.stderr;
  };
}

test('--topic selects the dead letters of a deleted topic, and a mistyped topic is still refused', async (t) => {
  const run = await withLetters(t);
  assert.match(await run('jobs list mailer --state dead --topic deleted'), /^2 dead letters/);
  assert.match(await run('jobs drop mailer --state dead --topic deleted --yes'), /^Done: 2 dead letters dropped/);
  assert.match(await run('jobs list mailer --state dead --topic mials', 1), /there is no topic mials/);
  assert.match(await run('jobs drop mailer --state dead --topic mials --yes', 1), /there is no topic mials/);
});

test('an action with --limit and `gantry status` both say how many letters are left', async (t) => {
  const run = await withLetters(t);
  assert.match(await run('jobs drop mailer --state dead --limit 1 --yes'), /Unchanged: 2 dead letters, .*--limit/);
  assert.match(await run('status'), / 2 dead letters/);
  assert.doesNotMatch(await run('jobs drop mailer --state dead --limit 2 --yes'), /Unchanged/);
});
