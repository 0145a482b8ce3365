import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startBroker } from './index.ts';
import { TestClock } from './test-clock.ts';

test('idle days take few steps, and no message is leapt over', async (t) => {
  const clock = new TestClock();
  const broker = await startBroker({ clock, topics: ['T'] });
  t.after(() => broker.stop());
  const startMs = broker.now();
  await broker.publish('T', { body: 'two hours', delayLevel: 18 });
  await broker.publish('T', { body: 'a day', delaySeconds: 86_400 });
  const { mock } = t.mock.method(clock, 'advance');
  await broker.advance('3d');
  assert.ok(mock.callCount() < 500, `${mock.callCount()} steps`);
  const minutes = (await broker.messages('T')).map(({ storeTimestamp }) => (storeTimestamp - startMs) / 60_000);
  assert.deepEqual(
    minutes.map((late) => late - (late % 2)),
    [120, 1440],
  );
});
