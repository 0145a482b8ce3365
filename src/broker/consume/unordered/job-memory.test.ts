// What a table of jobs takes of the heap, and that the budget knows it.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { oldSpaceLimit } from '../../../common/memory-limit.ts';
import { type PopCheckPoint, PropertyName } from '../../../message/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import { JobBudget, jobBytesFor } from '../popped/job-budget.ts';
import { type DelayServices, delayedEntryOf, setFailedPop } from './delayed-retries.ts';
import { type DelayedRetry, Job, Place } from './job.ts';
import { JOB_BYTES, JobTable, RETRY_BYTES, Step } from './job-table.ts';
import { timerIdOf } from './retry-handles.ts';

const COUNT = 40_000;
const MIB = 2 ** 20;
const NOW = 1_800_000_000_000;
const QUEUE = { group: 'G', topic: 'T', queueId: 0 };

setFlagsFromString('--expose-gc');
const collectGarbage: () => void = runInNewContext('gc');

function usedBytes(): number {
  collectGarbage();
  return getHeapStatistics().used_heap_size;
}

/** As in a decoded record, each text is a slice of all the properties. */
function sliced(text: string): string {
  return Buffer.from(`${'b'.repeat(1000)}${text}`)
    .toString()
    .slice(1000);
}

function retryOf(n: number, error: string, hasTimerId = true): DelayedRetry {
  const timerId = timerIdOf(QUEUE, n, { popTime: NOW, invisibleTimeMs: n });
  const properties = new Map<string, string>([
    [PropertyName.REAL_TOPIC, '%RETRY%G_T'],
    [PropertyName.ORIGIN_GROUP, 'G'],
    [PropertyName.TIMER_OUT_MS, `${NOW + n}`],
    [PropertyName.UNIQ_KEY, sliced(hasTimerId ? timerId : `an id of the application ${n}`)],
    [PropertyName.KEYS, sliced(`the order with the number ${n}`)],
    [PropertyName.LAST_ERROR, sliced(error)],
  ]);
  if (hasTimerId) setFailedPop(properties, { ...QUEUE, offset: n, sinceMs: NOW });
  const record = { topic: TIMER_TOPIC, queueId: 0, queueOffset: n, reconsumeTimes: 1, properties };
  return delayedEntryOf({} as DelayServices, { ...record, bornTimestamp: NOW, storeTimestamp: NOW })!.retry;
}

function jobOf(n: number, error: string): Job {
  const ck = { startOffset: n, popTime: NOW + n, invisibleTimeMs: 60_000, lastError: sliced(error) };
  return new Job(ck as PopCheckPoint, 0, Place.CHECK_POINT, 2 ** 40 + n);
}

const sameError = (): string => 'Error: the mail server is away';
const ownError = (n: number): string => `Error: the mail server has not answered request ${n}`;

for (const [what, add, maxBytes] of [
  ['a delayed retry', (table, n) => table.changeRetry(Step.DELAY, undefined, retryOf(n, sameError())), 150],
  ['a check point', (table, n) => table.change(Step.CHANGE, n, undefined, jobOf(n, sameError())), 180],
  ['a retry of 0.9.0', (table, n) => table.changeRetry(Step.FIND, undefined, retryOf(n, ownError(n), false)), 500],
  ['a job with its own error', (table, n) => table.change(Step.FIND, n, undefined, jobOf(n, ownError(n))), 400],
] as Array<[string, (table: JobTable, n: number) => void, number]>) {
  test(`${what} takes at most ${maxBytes} bytes whatever its properties, and the budget counts about as much`, (t) => {
    const budget = new JobBudget(Number.POSITIVE_INFINITY);
    const table = new JobTable(budget);
    // The first jobs also make V8 compile the code.
    for (let n = 0; n < COUNT / 4; n++) add(table, COUNT / 4 - n);
    const [before, chargedBefore] = [usedBytes(), budget.usedBytes];
    for (let n = 1; n <= COUNT; n++) add(table, COUNT + n);
    const [taken, charged] = [(usedBytes() - before) / COUNT, (budget.usedBytes - chargedBefore) / COUNT];
    t.diagnostic(`${taken} bytes taken, ${charged} counted`);
    assert.ok(taken < maxBytes && taken < 1.15 * charged, `${taken} bytes taken, ${charged} counted`);

    for (const retry of table.retries.from(0, () => false)) table.changeRetry(Step.EXPIRE, retry, undefined);
    table.endIf(Step.FORGET, () => true);
    assert.deepEqual([table.isEmpty, budget.usedBytes], [true, 0]);
  });
}

test('a retry that the timer has stored again replaces its earlier record, and keeps its id', () => {
  for (const hasTimerId of [true, false]) {
    const table = new JobTable();
    const first = retryOf(7, 'away', hasTimerId);
    const again = { ...first, queueOffset: 9 };
    for (const retry of [first, retryOf(8, 'away', hasTimerId), again]) table.changeRetry(Step.FIND, undefined, retry);
    const rows = () => Array.from(table.retries.from(0, () => false));
    assert.deepEqual(
      rows().map(({ queueOffset, recordId }) => [queueOffset, recordId === first.recordId]),
      [
        [8, false],
        [9, true],
      ],
    );
    table.changeRetry(Step.RECALL, first, undefined);
    assert.deepEqual([rows().length, table.retries.has(again)], [1, false]);
  }
});

test('the budget follows the limit for long-lived objects, and holds a million jobs in a heap of 256 MiB', () => {
  const heapBytes = oldSpaceLimit(448 * MIB, '--max-old-space-size=4096 --inspect --max_old_space_size=256');
  assert.equal(heapBytes, 256 * MIB);
  assert.ok(jobBytesFor(heapBytes, 1024 * MIB) > 1_000_000 * Math.max(JOB_BYTES, RETRY_BYTES));
  assert.equal(jobBytesFor(128 * MIB, 1024 * MIB), 64 * MIB);
  assert.ok(jobBytesFor(64 * MIB, 1024 * MIB) > 120_000 * JOB_BYTES);
  assert.equal(jobBytesFor(heapBytes, 256 * MIB), 64 * MIB);
  assert.ok(oldSpaceLimit(4144 * MIB, '') < 4096 * MIB);
});
