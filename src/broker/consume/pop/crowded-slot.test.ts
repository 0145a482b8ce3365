import assert from 'node:assert/strict';
import { test } from 'node:test';
import { numbered } from '../../broker-rig.test.support.ts';
import { PopBroker } from './pop-broker.test.support.ts';

const JOBS = 8;

async function popTogether() {
  const w = await PopBroker.open({ broker: { timerCongestNumEachSlot: 1 } });
  w.context.revive.start();
  await w.send(numbered(JOBS));
  const { popped } = await w.settle(w.pop({ maxMsgNums: JOBS, invisibleTime: 30_000 }));
  assert.equal(popped.length, JOBS);
  return { w, popped };
}

test('timerCongestNumEachSlot refuses no acknowledgement, since that would repeat a finished job', async () => {
  const { w, popped } = await popTogether();
  for (const job of popped) {
    assert.equal((await w.settle(w.ack(job))).code, 0);
    await w.pass(200, 100);
  }
  await w.pass(45_000, 500);
  assert.deepEqual((await w.settle(w.pop({ maxMsgNums: JOBS }))).popped, []);
});

test('timerCongestNumEachSlot still refuses a check point', async () => {
  const { w, popped } = await popTogether();
  const dueMs = w.clock.now() + 120_000;
  const codes: number[] = [];
  for (const job of popped) {
    codes.push((await w.settle(w.change(job, dueMs - w.clock.now()))).code);
    await w.pass(200, 100);
  }
  assert.equal(codes[0], 0);
  assert.notEqual(codes.at(-1), 0);
});
