// Once the messages of a queue have expired, the log no longer tells where the queue goes on. That must survive every
// crash.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ROOT } from './engine.ts';
import { runHistory } from './power-cut.ts';
import { LOG, SmallStore } from './small-store.ts';

const FILE_BYTES = 16_384;

/** A running store whose log begins with its second file. The three messages of `Old` were in the first. */
async function withExpiredQueue(): Promise<SmallStore> {
  const small = await SmallStore.create();
  await small.sendMany(3, () => ({ topic: 'Old' }));
  await small.sendMany(30, () => ({ body: 'x'.repeat(1200) }));
  await small.stop();
  small.fs.remove(`${LOG}/00000000000000000000`);
  await small.start();
  return small;
}

test('a crash at any step of a cut, and the loss of the queue files, leave an expired queue its offset', async () => {
  for (let steps = 0, isOver = false; !isOver; steps++) {
    const small = await withExpiredQueue();
    small.fs.powerOffAfter(steps);
    small.store.truncateTo(2 * FILE_BYTES).then(
      () => (isOver = !small.fs.isDown),
      () => {},
    );
    await small.world
      .settle(new Promise((resolve) => small.world.clock.after(100, () => resolve(0))), 'a cut')
      .catch(() => {});
    small.powerCut();
    small.fs.removeTree(`${ROOT}/consumequeue`);
    await small.start();
    assert.equal(small.store.maxOffsetInQueue('Old', 0), 3, `after ${steps} steps`);
    assert.ok(steps < 200, 'the cut ends');
  }
});

test('a queue that was built again keeps its offset when a cut takes all its messages', async () => {
  const small = await withExpiredQueue();
  const first = small.store.minOffsetInQueue('T', 0);
  small.kill();
  small.fs.removeTree(`${ROOT}/consumequeue`);
  await small.start();
  await small.world.settle(small.store.truncateTo(FILE_BYTES), 'the log is cut');
  small.powerCut();
  await small.start();
  await small.expectQueue(first, first);
});

test('a queue that loses its first file after the log has lost its own finds its old messages again', async () => {
  const small = await SmallStore.create({ mappedFileSizeConsumeQueue: 400 });
  await small.sendMany(30, () => ({ body: 'x'.repeat(1200) }));
  await small.stop();
  small.fs.remove(`${LOG}/00000000000000000000`);
  small.fs.remove(`${ROOT}/consumequeue/T/0/00000000000000000000`);
  await small.start();
  await small.expectQueue(12, 30);
});

test('the histories that found these faults', async () => {
  await runHistory(202_968, { queues: 'switching', retention: true });
  for (const seed of [213_801, 160_683]) await runHistory(seed, { retention: true });
});
