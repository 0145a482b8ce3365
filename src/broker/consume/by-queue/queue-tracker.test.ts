import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock } from '../../../common/index.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { QUEUE, QueueRig } from './queue-rig.test.support.ts';
import { QueueTracker } from './queue-tracker.ts';

const DAY_MS = 86_400_000;

/** This tracker saves nothing, like that of lite topics. */
function setUp() {
  const rig = new QueueRig(new FakeClock());
  const freed: GroupQueue[] = [];
  rig.tracker = new QueueTracker({ ...rig, notifies: () => true, free: (queue) => freed.push(queue) });
  rig.tracker.start();
  return { ...rig, freed, now: rig.clock.now() };
}

test('a pop blocks only its own group and queue, and is forgotten when all of it is acknowledged', () => {
  const { ack, blocked, tracker, now, pop } = setUp();
  pop(undefined, [5, 6, 7]);
  for (const other of [{ group: 'H' }, { topic: 'U' }, { queueId: 0 }]) {
    assert.ok(!tracker.isBlocked({ ...QUEUE, ...other }, undefined, 1));
  }
  assert.deepEqual([ack(6, now), ack(5, now), blocked()], [5, 7, true]);
  assert.deepEqual([ack(7, now), blocked(), tracker.table.size], [8, false, 0]);
});

test('a failure counts, giving back does not, and a late renewal shortens neither wait', () => {
  const { change, clock, freed, now, pop } = setUp();
  pop(undefined, [0, 1]);
  assert.equal(change(0, now - 1, 1, 'failure'), 'stale');
  assert.deepEqual([change(0, now, 20_000, 'failure'), change(1, now, 60_000, 'unseen')], ['changed', 'changed']);
  assert.deepEqual(
    [change(0, now, 1), change(1, now, 1), change(1, now, 60_000, 'unseen')],
    ['stale', 'stale', 'repeated'],
  );
  clock.advance(59_999);
  assert.deepEqual(freed, []);
  clock.advance(1);
  assert.deepEqual([freed, pop(undefined, [0, 1, 2])], [[QUEUE], [1, 0, 0]]);
});

test('after a restart, an acknowledgement counts only for the first unfinished message', () => {
  const { ack, now } = setUp();
  assert.deepEqual([ack(2, now), ack(0, now)], [0, 1]);
});

test('an invisible time that no timer takes is waited for, and a day later its pop is forgotten', () => {
  const { blocked, clock, freed, tracker, pop } = setUp();
  pop(undefined, [0], 40 * DAY_MS);
  clock.advance(39 * DAY_MS);
  tracker.clean();
  assert.deepEqual([freed, blocked()], [[], true]);
  clock.advance(2 * DAY_MS + 1);
  tracker.clean();
  assert.deepEqual([freed, tracker.table.size], [[QUEUE], 0]);
});
