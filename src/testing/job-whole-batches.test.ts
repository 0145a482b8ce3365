// RocketMQ and release 0.9.0 pop a batch record as one job. No change of such a job may lose the batch's other messages.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { JobTracker } from '../broker/consume/unordered/job-tracker.ts';
import { until } from '../common/until.test.support.ts';
import { Producer, type ReceivedMessage, RetryLaterError, SimpleConsumer } from '../entry/client.ts';
import { AS_CHECK_POINT, AS_DELAYED_RETRY, type JobBroker, start, topic } from './jobs.test.support.ts';

const BODIES = ['a', 'b', 'c'];

/** Stores a batch. The next pop gets a check point that lists only the batch's first offset, as in those brokers. */
async function withBatch(t: TestContext): Promise<JobBroker> {
  const world = await start(t, { topics: [] });
  await world.admin.createTopic(topic, {
    readQueueNums: 1,
    writeQueueNums: 1,
    attributes: { 'queue.type': 'BatchCQ' },
  });
  const producer = await world.started(new Producer({ ...world.base, group: 'P' }));
  await producer.sendBatch(BODIES.map((body) => ({ topic, body })));
  const { checkPointOf } = JobTracker.prototype;
  function ofWholeBatch(this: JobTracker, ...[queue, offset, handout]: Parameters<typeof checkPointOf>) {
    return { ...checkPointOf.call(this, queue, offset, handout), namesMembers: false };
  }
  t.mock.method(JobTracker.prototype, 'checkPointOf', ofWholeBatch, { times: 1 });
  return world;
}

for (const [action, target] of [
  ['retryJobs', `%RETRY%G_${topic}`],
  ['deadLetterJobs', '%DLQ%G'],
] as const) {
  test(`${action} takes all messages of a batch that was popped as one job`, async (t) => {
    const { base, mq, started } = await withBatch(t);
    const consumer = new SimpleConsumer({ ...base, group: 'G', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' });
    await consumer.subscribe(topic);
    await started(consumer);
    await until(async () => (await consumer.receive(16, AS_CHECK_POINT)).length > 0);
    await consumer.close();
    assert.equal((await mq[action]('G', { withHeld: true })).changed, 1);
    assert.deepEqual(
      (await mq.messages(target)).map((message) => message.text()),
      BODIES,
    );
  });
}

for (const [wait, delayMs] of Object.entries({ short: AS_CHECK_POINT, long: AS_DELAYED_RETRY })) {
  test(`after a failure with a ${wait} delay, all messages of a batch that was popped as one job come back`, async (t) => {
    const { mq, stopWork, waiting, work } = await withBatch(t);
    const handler = (message: ReceivedMessage): void => {
      if (message.text() === 'a') throw new RetryLaterError(delayMs, 'later');
    };
    await work('G', 0, { handler });
    await waiting('G', 1);
    await stopWork();
    await mq.advance('3h');
    assert.deepEqual(
      (await mq.messages(`%RETRY%G_${topic}`)).map((message) => message.text()),
      BODIES,
    );
  });
}
