import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TimerWheel } from '../../../store/index.ts';
import { numbered } from '../../broker-rig.test.support.ts';
import { PopBroker } from '../../consume/pop/pop-broker.test.support.ts';

const SLOTS = 200;

test('a listing reads the slots of other topics once', async (t) => {
  const w = await PopBroker.open();
  w.context.revive.start();
  await w.send(numbered(SLOTS));
  for (let i = 0; i < SLOTS; i++) await w.settle(w.pop({ maxMsgNums: 1, invisibleTime: 60_000 + 1000 * i }));
  await w.pass(1000, 250);
  const read = t.mock.method(TimerWheel.prototype, 'read');
  const countOf = async (topic: string): Promise<number> => {
    let count = 0;
    for await (const batch of w.context.timer.pending(new Set([topic]))) count += batch.length;
    return count;
  };
  assert.equal(await w.settle(countOf('Other')), 0);
  const reads = read.mock.callCount();
  assert.ok(reads >= SLOTS && reads < 1.5 * SLOTS, `${reads} reads of ${SLOTS} slots`);
  assert.equal(await w.settle(countOf(w.context.pop.revive.topic)), SLOTS);
});
