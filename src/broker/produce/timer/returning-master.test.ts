import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TimerBroker } from './timer-broker.test.support.ts';

test('a returning master skips the timers that its slave has delivered, and not those that it never had', async () => {
  const w = await new TimerBroker().start();
  const { clock, timer } = w.context;
  const dueMs = clock.now() + 10_000;
  await w.at(dueMs, 'copied');
  await w.pass(2000);
  const ofSlave = timer.liveProgress()!;
  await w.at(dueMs, 'only on the master');
  await w.pass(2000);
  await w.stop();
  await w.pass(20_000);
  await w.load();
  w.context.timer.skipDeliveredBySlave(ofSlave, w.context.clock.now());
  w.context.timer.start();
  await w.pass(3000);
  assert.deepEqual(await w.bodies(), ['only on the master']);
});
