import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, FakeClock } from '../../common/index.ts';
import { EventCounts } from './event-counts.ts';
import { warnOnce } from './left-out.ts';
import { RequestTimes } from './request-times.ts';

test('events and requests that get no series are named in the log, once for each kind', () => {
  const logger = new CollectingLogger();
  const leftOut = warnOnce(logger);
  const events = new EventCounts(new FakeClock(), 2, leftOut);
  const times = new RequestTimes(leftOut);
  for (const topic of ['a', 'b', 'a']) events.rolledBack(topic);
  assert.deepEqual(logger.texts('warn'), []);
  for (const topic of ['c', 'd']) events.rolledBack(topic);
  events.deadLettered('a', 'g'.repeat(2000));
  for (let code = 20_000; code < 20_600; code++) times.add(code, 0, false, 1, 1);
  assert.deepEqual(
    logger.texts('warn').map((line) => line.replace(/^some series of (.*) are left out of the metrics, since/, '$1:')),
    [
      'the counters of transactions: there are more than metricsOtelCardinalityLimit allows',
      'the counters of dead letters: their names are too long',
      'rocketmq_rpc_latency: clients have sent too many unknown request codes',
    ],
  );
});
