import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NewEvent } from '../../../../common/index.ts';
import { REVIVE_GROUP } from '../../../../protocol/index.ts';
import { ReviveBroker, ROUNDS_MS } from './revive-broker.test.support.ts';

/** Finishes three pops, removes the file with their records, and stops reviving. Returns the events from then on. */
async function withExpiredRecords(): Promise<{ w: ReviveBroker; events: NewEvent[] }> {
  const w = await new ReviveBroker({}, { mappedFileSizeCommitLog: 65_536 }).start();
  w.make(['T']);
  await w.send(3);
  for (const offset of [0, 1, 2]) await w.ack(await w.pop([offset]), [offset]);
  await w.pass(5000 + ROUNDS_MS, 100);
  await w.send(20, 'T', { body: Buffer.alloc(7900, 'x') });
  await w.stop();
  w.fs.remove('/store/commitlog/00000000000000000000');
  await w.start();
  const { findings, revive, store } = w.broker.context;
  assert.equal(store.minOffsetInQueue(w.topic, 0), 6);
  await w.settle(revive.stop());
  const events: NewEvent[] = [];
  findings.sendEventsTo((event) => events.push(event));
  events.length = 0;
  return { w, events };
}

test('without a saved position, expired records of pops are unknown, and no loss', async () => {
  const { w, events } = await withExpiredRecords();
  w.broker.context.offsets.removeGroup(REVIVE_GROUP);
  w.broker.context.revive.start();
  await w.pop([20]);
  await w.pass(5000 + ROUNDS_MS, 100);
  assert.deepEqual(events, []);
  assert.equal(w.lines('its records below 6 have expired: it is unknown').length, 1);
  assert.equal((await w.revived()).length, 1);
  assert.deepEqual(w.position(), [6, 7]);
});

test('records that have expired behind a saved position are a loss', async () => {
  const { w, events } = await withExpiredRecords();
  w.broker.context.offsets.commit('test', REVIVE_GROUP, w.topic, 0, 1);
  w.broker.context.revive.start();
  await w.pass(ROUNDS_MS, 100);
  assert.deepEqual(
    events.map(({ kind }) => kind),
    ['discarded'],
  );
  assert.deepEqual(w.lines('it is unknown'), []);
});
