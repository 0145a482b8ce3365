// A retry is stored by the revive service after a short wait, and by the failed request itself before a long wait. The
// consumer must not notice which of the two has happened.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HOUR_MS } from '../../../common/index.ts';
import { messageWith } from '../../broker-fixture.test.support.ts';
import { PopBroker, type Popped } from './pop-broker.test.support.ts';

const REVIVE_MS = 20_000;

async function opened(): Promise<PopBroker> {
  const w = await PopBroker.open({ store: { mappedFileSizeCommitLog: 4 * 1024 * 1024 } });
  w.context.revive.start();
  return w;
}

/** Reports the failure of a message, and pops its retry. */
async function retryAfter(w: PopBroker, failed: Popped, delayMs: number): Promise<Popped> {
  assert.equal((await w.settle(w.change(failed, delayMs, { gantryFailed: true }))).code, 0);
  await w.pass(delayMs, delayMs / 20);
  await w.pass(REVIVE_MS, 500);
  const { popped } = await w.pop();
  assert.equal(popped.length, 1);
  return popped[0]!;
}

for (const [wait, delayMs] of Object.entries({ short: 10_000, long: 2 * HOUR_MS })) {
  test(`a retry after a ${wait} wait has the time of the first pop, and the broker as its born host`, async () => {
    const w = await opened();
    await w.send(['a']);
    const first = await w.pop();
    const { message } = await retryAfter(w, await retryAfter(w, first.popped[0]!, delayMs), delayMs);
    // A change in the millisecond of the pop gets the next millisecond as its pop time.
    const firstPopTime = Number(first.ext['popTime']) + (wait === 'short' ? 1 : 0);
    assert.equal(message.properties.get('1ST_POP_TIME'), String(firstPopTime));
    assert.equal(message.bornHost, w.context.brokerAddress);
    assert.equal(message.reconsumeTimes, 2);
  });

  test(`a retry after a ${wait} wait does not inherit the first pop time of a message that was sent on`, async () => {
    const w = await opened();
    await w.broker.put(messageWith({ topic: 'T', reconsumeTimes: 2, properties: new Map([['1ST_POP_TIME', '17']]) }));
    await w.broker.dispatched();
    const first = await w.pop();
    const { message } = await retryAfter(w, first.popped[0]!, delayMs);
    assert.ok(Number(message.properties.get('1ST_POP_TIME')) >= Number(first.ext['popTime']));
  });

  test(`a retry after a ${wait} wait counts no attempt for a lease that expired before its handler ran`, async () => {
    const w = await opened();
    await w.send(['a']);
    const [unseen] = (await w.pop({ gantryLease: true, invisibleTime: 5000 })).popped;
    await w.pass(5000 + REVIVE_MS, 500);
    await w.change(unseen!, 0, { gantryLease: true, suspend: true });
    const [first] = (await w.pop()).popped;
    assert.equal(first!.message.reconsumeTimes, 0);
    assert.equal((await retryAfter(w, first!, delayMs)).message.reconsumeTimes, 1);
  });

  test(`a message whose properties are full comes back once after a ${wait} wait`, async () => {
    const w = await opened();
    await w.broker.put(messageWith({ topic: 'T', properties: new Map([['p', 'x'.repeat(32_750)]]) }));
    await w.broker.dispatched();
    assert.equal((await retryAfter(w, (await w.pop()).popped[0]!, delayMs)).topic, '%RETRY%G+T');
  });
}
