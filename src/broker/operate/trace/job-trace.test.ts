import assert from 'node:assert/strict';
import { test } from 'node:test';
import { messageWith } from '../../broker-fixture.test.support.ts';
import { PopBroker } from '../../consume/pop/pop-broker.test.support.ts';
import { traceOnBroker } from './trace-message.ts';

const RETRY_MS = 30_000;

for (const hasId of [true, false]) {
  test(`a trace asks the pending messages after a kill, ${hasId ? 'and is sure of' : 'but without an id doubts'} an overdue retry`, async () => {
    const w = await PopBroker.open();
    const properties = new Map([['KEYS', 'k']]);
    if (hasId) properties.set('UNIQ_KEY', 'ID1');
    await w.broker.put(messageWith({ topic: 'T', queueId: 0, properties }));
    await w.broker.dispatched();
    const { popped } = await w.pop();
    await w.settle(w.change(popped[0]!, RETRY_MS));
    await w.settle(w.context.store.flushLog());
    w.context.groups.persist();
    w.context.offsets.persist();
    await w.kill();
    const trace = async () => {
      const { messages } = await w.settle(traceOnBroker(w.context, 'k', 'T'));
      const { reason, state } = messages[0]!.groups.find(({ group }) => group === 'G')!;
      return { state, isUncertain: reason?.includes('uncertain') ?? false };
    };
    assert.equal((await trace()).isUncertain, false);
    // The revive service does not run here, so the job stays overdue.
    await w.pass(RETRY_MS);
    assert.deepEqual(await trace(), { state: 'retrying', isUncertain: !hasId });
  });
}
