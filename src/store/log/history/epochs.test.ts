import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commonEnd, withEnds } from './epochs.ts';

test('two logs agree up to the earlier end of their last common epoch', () => {
  const log = (starts: Record<number, number>, end: number) =>
    withEnds(
      Object.entries(starts).map(([epoch, startOffset]) => ({ epoch: Number(epoch), startOffset })),
      end,
    );
  assert.equal(commonEnd(log({ 1: 0, 2: 50 }, 90), log({ 1: 0, 3: 70 }, 99)), 50);
  assert.equal(commonEnd(log({ 1: 0 }, 90), log({ 1: 0, 3: 70 }, 99)), 70);
  assert.equal(commonEnd(log({ 1: 0, 3: 50 }, 90), log({ 1: 0, 2: 50, 4: 90 }, 99)), undefined);
  assert.equal(commonEnd(log({ 1: 0 }, 90), log({ 2: 0 }, 99)), undefined);
  assert.equal(commonEnd(log({ 1: 0, 2: 50 }, 90), log({ 1: 0, 2: 90 }, 99)), undefined);
});
