import assert from 'node:assert/strict';
import { test } from 'node:test';
import { identityOf } from './send-identity.ts';

const identityWith = (name: string, value: number): Uint8Array =>
  identityOf(Buffer.from('id'), Buffer.from('reminder'), Buffer.from(`${name}\x01${value}\x02`));

test('a message that is sent again with another delay is another message, but not with another span', () => {
  for (const name of ['DELAY', 'TIMER_DELAY_SEC', 'TIMER_DELAY_MS', 'TIMER_DELIVER_MS']) {
    assert.notDeepEqual(identityWith(name, 1), identityWith(name, 2), name);
  }
  for (const name of ['traceparent', 'TRACE_CONTEXT', '__BORNHOST']) {
    assert.deepEqual(identityWith(name, 1), identityWith(name, 2), name);
  }
});
