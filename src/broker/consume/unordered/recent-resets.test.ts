import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock } from '../../../common/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import { FIRST_POP_TIME } from '../popped/retry-message.ts';
import { Reset } from './recent-resets.ts';

test('a dead letter that is replayed after a reset is new, although it was first popped before', () => {
  const reset = new Reset(new FakeClock(), 5000, 100);
  const properties = new Map([[FIRST_POP_TIME, '1000']]);
  const ageOf = (physicalOffset: number, reconsumeTimes: number) =>
    reset.ageOfRetry({ physicalOffset, reconsumeTimes, properties } as unknown as StoredMessage);
  assert.deepEqual([ageOf(100, 0), ageOf(100, 1), ageOf(99, 0)], ['new', 'old', 'old']);
});
