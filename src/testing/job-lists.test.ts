// `gantry jobs` and the snapshot of a group, which the dashboard reads, must describe the same jobs in the same way.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { groupSnapshots } from '../broker/operate/diagnosis/group-snapshots.ts';
import { SimpleConsumer } from '../client/index.ts';
import { until } from '../common/until.test.support.ts';
import { AS_CHECK_POINT, AS_DELAYED_RETRY, type JobBroker, start, topic } from './jobs.test.support.ts';

interface Row {
  readonly isRunning: boolean;
  readonly attempt: number | undefined;
  readonly key: string | undefined;
  readonly lastError: string | undefined;
}

const ERROR = 'RetryLaterError: no 1';

async function assertBothList({ mq }: JobBroker, expected: Row): Promise<void> {
  const rowOf = ({ attempt, isRunning, key, lastError }: Partial<Row>) => ({ isRunning, attempt, key, lastError });
  const listed = (await mq.listJobs('G')).jobs.map((job) => rowOf({ ...job, isRunning: job.state === 'running' }));
  const [snapshot] = await groupSnapshots(mq.broker.internals, 'G');
  const inSnapshot = snapshot!.topics.flatMap(({ queues }) => queues).flatMap(({ jobs = [] }) => jobs.map(rowOf));
  assert.deepEqual({ listed, inSnapshot }, { listed: [expected], inSnapshot: [expected] });
}

async function receiveOne({ base, started }: JobBroker, fifo: boolean): Promise<SimpleConsumer> {
  const simple = await started(new SimpleConsumer({ ...base, group: 'G', fifo }));
  await simple.subscribe(topic);
  await until(async () => (await simple.receive(1, 60_000)).length === 1);
  return simple;
}

for (const delayMs of [AS_CHECK_POINT, AS_DELAYED_RETRY]) {
  test(`both lists show the last error of a job that waits ${delayMs} ms, and while its retry runs`, async (t) => {
    const world = await start(t);
    await world.work('G', delayMs);
    await world.send('a bad 1');
    await world.waiting('G', 1);
    await assertBothList(world, { isRunning: false, attempt: 2, key: 'a', lastError: ERROR });
    await world.stopWork();
    await world.mq.retryJobs('G');
    await receiveOne(world, false);
    await assertBothList(world, { isRunning: true, attempt: 2, key: 'a', lastError: ERROR });
  });
}

test('both lists show an ordered job as waiting once its invisible time is over', async (t) => {
  const world = await start(t);
  await world.send('a');
  await (await receiveOne(world, true)).close();
  await assertBothList(world, { isRunning: true, attempt: 1, key: 'a', lastError: undefined });
  await world.mq.advance('2m');
  await assertBothList(world, { isRunning: false, attempt: 2, key: 'a', lastError: undefined });
});

test('both lists keep a waiting job after its group is reset to before the message', async (t) => {
  const world = await start(t);
  await world.work('G', AS_CHECK_POINT);
  await world.send('a bad 1');
  await world.waiting('G', 1);
  await world.stopWork();
  await world.admin.resetOffset('G', topic, 0, true);
  await assertBothList(world, { isRunning: false, attempt: 2, key: 'a', lastError: ERROR });
});
