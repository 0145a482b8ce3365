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

test('the properties of B3, Jaeger, X-Ray and SkyWalking do not count, and similar names of a program do', () => {
  const b3 = ['b3', 'X-B3-TraceId', 'x-b3-spanid'];
  for (const name of [...b3, 'uber-trace-id', 'X-Amzn-Trace-Id', 'sw8', 'sw8-x', 'sw8-correlation']) {
    assert.deepEqual(identityWith(name, 1), identityWith(name, 2), name);
  }
  for (const name of [
    'b3cell',
    'x-b3',
    'uber-ride',
    'X-Amzn-Order',
    'sw',
    'my-sw8',
    'sw800',
    'SW8_port',
    'uberctx-user',
  ]) {
    assert.notDeepEqual(identityWith(name, 1), identityWith(name, 2), name);
  }
});
