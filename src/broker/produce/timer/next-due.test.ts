import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { DueQuery } from './next-due.ts';
import { TimerBroker } from './timer-broker.test.support.ts';

const ALL = { topics: new Set(['T']), count: 3, fromMs: 0, isWanted: () => true, isOver: () => false };

test(`the next messages are found by due time, without cancelled ones`, async () => {
  const w = await new TimerBroker().start();
  const start = w.clock.now();
  const dueOf = (minutes: number): number => start + minutes * 60_000;
  for (const minutes of [5, 1, 4, 2, 3]) await w.at(dueOf(minutes), `in ${minutes}`);
  await w.at(dueOf(1), 'of another topic', 'U');
  await w.send({ TIMER_DELIVER_MS: String(dueOf(2)), TIMER_DEL_UNIQKEY: 'in 2' }, 'in 2');
  await w.pass(2000);
  const next = (query: Partial<DueQuery>) => w.broker.context.timer.nextDue({ ...ALL, ...query });
  assert.deepEqual(await next({}), { offsets: [1, 4, 2], isWhole: true });
  assert.deepEqual(await next({ fromMs: dueOf(3.5) }), { offsets: [2, 0], isWhole: true });
  assert.equal((await next({ count: 10, isOver: () => true })).isWhole, false);
});
