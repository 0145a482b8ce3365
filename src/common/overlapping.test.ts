import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { overlapping } from './overlapping.ts';

test('calls overlap up to the width, none begins after a failure, and the earliest item names the error', async () => {
  const calls: Array<PromiseWithResolvers<void>> = [];
  let error: unknown;
  const all = overlapping([0, 1, 2, 3, 4, 5], 3, (item) => {
    calls[item] = Promise.withResolvers();
    return calls[item].promise;
  }).catch((thrown) => {
    error = thrown;
  });
  assert.equal(calls.length, 3);
  calls[0]!.resolve();
  await turn();
  assert.equal(calls.length, 4);
  calls[3]!.reject('late item');
  calls[2]!.resolve();
  await turn();
  assert.deepEqual([calls.length, error], [4, undefined]);
  calls[1]!.reject('early item');
  await all;
  assert.equal(error, 'early item');
});
