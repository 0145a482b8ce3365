// What this broker answers to the requests of conversation.ts, beside what a Java broker has answered to the same.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { CHECKOUT } from '../../src/common/checkout.test.support.ts';
import { CollectingLogger } from '../../src/common/index.ts';
import { FakeClock, startBroker } from '../../src/testing/index.ts';
import { converse, DELAY_LEVELS, type Said } from './conversation.ts';

/** As test/interop/system.ts sets a Java broker up. */
const config = {
  brokerName: 'interop-broker',
  brokerClusterName: 'InteropCluster',
  defaultTopicQueueNums: 4,
  reviveQueueNum: 1,
};
const storeConfig = { messageDelayLevel: DELAY_LEVELS };

/** Where our answer differs on purpose, and why. */
const OTHERWISE: Readonly<Record<string, string>> = {
  'pull few bytes': 'maxMsgBytes is honoured',
  'pull what was committed': 'a transaction that is committed twice is delivered once',
  'SQL: nonsense': 'Java hands out everything for an expression that it cannot read',
};

test('requests that carry messages are answered as Java answers them', async () => {
  const java = JSON.parse(readFileSync(`${CHECKOUT}/test/fixtures/conversation.json`, 'utf8')) as Record<string, Said>;
  const logger = new CollectingLogger();
  // The clock stands still, so no timer, invisible time or background round changes an answer on a slow machine.
  const server = await startBroker({ clock: new FakeClock(Date.now()), logger, config, storeConfig });
  const said = await converse(server.address);
  await server.stop();
  const wrong: string[] = [];
  for (const [name, ours] of said) {
    if (name in OTHERWISE) {
      assert.notDeepEqual(ours, java[name], `${name} is no longer otherwise`);
      continue;
    }
    for (const difference of differences(ours, java[name])) wrong.push(`${name}: ${difference}`);
  }
  assert.deepEqual(wrong, []);
  assert.deepEqual(
    logger.texts('error').filter((text) => text.startsWith('the handler of request')),
    [],
  );
});

const EXCEPTION = /^(java|org)\./;

function* differences(ours: Said, theirs: Said | undefined): Generator<string> {
  if (theirs === undefined) return yield 'Java was not asked';
  // An exception has no words of its own, and no fields.
  if (EXCEPTION.test(theirs.remark ?? '') && ours.code === theirs.code) return;
  for (const part of ['code', 'remark', 'fields', 'body', 'asked'] as const) {
    const [a, b] = [ours[part], theirs[part]].map((value) => JSON.stringify(value));
    if (a !== b && !(part === 'remark' && goesOn(ours.remark, theirs.remark))) yield `${part} ${a}   Java: ${b}`;
  }
}

/** Ours may say more behind Java's words. */
function goesOn(ours = '', theirs = ''): boolean {
  return theirs !== '' && ours.startsWith(theirs.replace(/[\s.,]*$/, ''));
}
