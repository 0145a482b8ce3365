import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { RecordView } from '../../../src/message/index.ts';
import { PutMessageStatus } from '../../../src/store/index.ts';
import { dispatched, query } from '../engine.ts';
import { LOG, SmallStore } from '../small-store.ts';

/** Ten messages. The confirm offset lies inside of the sixth, as a Java slave may report it. */
async function halfConfirmed() {
  const small = await SmallStore.create({ enableControllerMode: true });
  const results = await small.sendMany(10, (n) => ({ keys: `k${n}`, body: Buffer.alloc(2000, 1) }));
  small.store.replication.confirm(results[5]!.wroteOffset + 10);
  await small.world.settle(small.store.replication.settle(), 'five are dispatched');
  await small.world.settle(new Promise((resolve) => small.store.checkpointNow(resolve)), 'the queues are saved');
  return { small, results };
}

async function confirmAll(small: SmallStore): Promise<void> {
  small.store.replication.confirm(Infinity);
  await dispatched(small.world, small.store);
}

describe('records above the confirm offset', () => {
  for (const ending of ['stop', 'kill', 'powerCut'] as const) {
    it(`stay unseen after a ${ending}, and new messages do not reuse their queue offsets`, async () => {
      const { small } = await halfConfirmed();
      await small[ending]();
      await small.start();
      const later = await small.sendMany(3);
      assert.deepEqual(
        later.map((result) => result.queueOffset),
        [10, 11, 12],
      );
      await small.expectQueue(0, 5);
      assert.equal((await query(small.world, small.store, 'T', 'k7')).length, 0);
      await confirmAll(small);
      await small.expectQueue(0, 13);
      assert.equal((await query(small.world, small.store, 'T', 'k7')).length, 1);
    });
  }

  it('give back the queue offsets of those that are cut', async () => {
    const { small, results } = await halfConfirmed();
    const ends: number[] = [];
    small.store.watchLog({ truncated: () => void ends.push(small.store.maxOffsetInQueue('T', 0, false)) });
    await small.world.settle(small.store.truncateTo(results[8]!.wroteOffset), 'the log is truncated');
    assert.ok(ends.length === 1 && ends[0]! <= 8, `a watcher sees the queue end at ${ends}`);
    assert.equal(small.put().queueOffset, 8);
    await small.expectQueue(0, 5);
  });

  it('leave the memory, hold up no sender, and are dispatched from the disk, also after a failed read', async () => {
    const settings = { mappedFileSizeCommitLog: 2 << 20, gantryMaxDispatchBehindBytes: 1 << 20 };
    const small = await SmallStore.create({ enableControllerMode: true, ...settings });
    const body = Buffer.alloc(1_500_000, 1);
    for (let n = 0; n < 18; n++) assert.equal((await small.send({ body })).status, PutMessageStatus.PUT_OK);
    assert.equal(small.store.pressed, false);
    assert.equal(small.store.recordInMemory(0, new RecordView()), undefined);
    const fault = small.fs.fail({ operation: 'read', path: LOG });
    await confirmAll(small);
    assert.deepEqual([fault.hits, small.store.maxOffsetInQueue('T', 0)], [1, 18]);
  });

  it('are dispatched behind one that was damaged while it waited', async () => {
    const { small, results } = await halfConfirmed();
    await small.stop();
    await small.start();
    small.overwrite(`${LOG}/${'0'.repeat(20)}`, results[5]!.wroteOffset, Buffer.alloc(8, 0x7f));
    await confirmAll(small);
    assert.deepEqual(
      (await small.drain()).map((record) => record.queueOffset),
      [0, 1, 2, 3, 4, 6, 7, 8, 9],
    );
    assert.match(
      small.log.texts().join(),
      new RegExp(`corrupt from ${results[5]!.wroteOffset} to ${results[6]!.wroteOffset}`),
    );
  });

  it('do not exist in a store for which elections have just been turned on', async () => {
    const small = await SmallStore.create();
    await small.sendMany(10);
    await small.stop();
    await small.start({ enableControllerMode: true });
    await small.expectQueue(0, 10);
  });
});
