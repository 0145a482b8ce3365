import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HalfQueue } from './half-queue.ts';

test('a half message that is open again needs the end records of those after it', () => {
  const queue = new HalfQueue(0, 0, 0);
  queue.read(0, [1]);
  queue.scanned = 2;
  assert.deepEqual([queue.position, queue.opPosition], [2, 1]);
  queue.reopen(0);
  assert.deepEqual([queue.position, queue.opPosition], [0, 0]);
  queue.forget(0);
  queue.release(queue.opPosition);
  assert.deepEqual([queue.position, queue.opPosition, queue.open], [2, 1, true]);
  queue.tidy();
  assert.equal(queue.open, false);
});
