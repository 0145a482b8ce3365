// Whether a group is failing is the same after a restart, which empties the broker's counts of failures.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { groupSnapshots } from '../broker/operate/diagnosis/group-snapshots.ts';
import { until } from '../common/until.test.support.ts';
import { AS_CHECK_POINT, AS_DELAYED_RETRY, type JobBroker, start } from './jobs.test.support.ts';

const bodies = (count: number, word: string): string[] =>
  Array.from({ length: count }, (_, n) => `${word}${n} ${word}`);

async function failingGroups({ mq }: JobBroker): Promise<string[]> {
  const snapshots = await groupSnapshots(mq.broker.internals);
  return snapshots.flatMap(({ group, topics }) => (topics.some(({ failures }) => failures?.isFailing) ? group : []));
}

for (const [where, delayMs, order, attempts] of [
  ['as check points', AS_CHECK_POINT, undefined, 1],
  ['as check points in the retry topic', AS_CHECK_POINT, undefined, 2],
  ['as delayed retries', AS_DELAYED_RETRY, undefined, 1],
  ['at the heads of their keys', AS_DELAYED_RETRY, 'key', 1],
] as const) {
  test(`after a restart, only a group whose last jobs have failed is failing, if they wait ${where}`, async (t) => {
    const world = await start(t);
    const { admin, mq, send, stopWork, waiting, work } = world;
    // The broker judges the groups in this order. Only the last messages of the third have mostly failed.
    const fails = { recovered: /early/, scattered: /late1[0-3]/, broken: /late/ };
    let handled = 0;
    const workAll = async (): Promise<void> => {
      for (const [group, pattern] of Object.entries(fails)) {
        const handler = (message: { text(): string }): void => {
          handled++;
          if (pattern.test(message.text())) throw new Error('away');
        };
        await work(group, 0, { order, retryDelayMs: delayMs, handler });
      }
    };
    await workAll();
    await send(...bodies(25, 'early'), ...bodies(25, 'late'));
    await until(() => handled === 150);
    for (let attempt = 1; attempt <= attempts; attempt++) {
      for (const [group, count] of Object.entries({ recovered: 25, scattered: 4, broken: 25 })) {
        await waiting(group, count);
        if (attempt < attempts) await admin.retryJobs(group);
      }
    }
    await stopWork();
    await mq.restart();
    await until(async () => (await failingGroups(world)).includes('broken'));
    assert.deepEqual(await failingGroups(world), ['broken']);

    await workAll();
    await send('good');
    await until(async () => {
      mq.broker.internals.failing.sweep();
      return (await failingGroups(world)).length === 0;
    });
  });
}
