// Counts what a start and a truncation cost for each queue.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { promised } from '../../src/common/index.ts';
import { reaching } from '../../src/common/marks.test.support.ts';
import type { FileHandle, FileSystem } from '../../src/io/index.ts';
import { simulatedSyncMany } from '../../src/io/sync-many.test.support.ts';
import { dispatched, ROOT } from './engine.ts';
import { LOG, SmallStore } from './small-store.ts';

const QUEUES = `${ROOT}/consumequeue/`;
const FIRST_FILE = '0'.repeat(20);
const PAGE_BYTES = 4096;

/** Sends a message to each queue, and returns the end of the log. */
async function sendRound(small: SmallStore, queues: number): Promise<number> {
  const results = Array.from({ length: queues }, (_, queueId) => small.put({ queueId }));
  await small.acknowledged(results.at(-1)!);
  await dispatched(small.world, small.store);
  return small.store.watermarks.wrote;
}

async function flush({ store, world }: SmallStore): Promise<void> {
  await world.until(() => world.waiting === 0, 'no flush is under way');
  await world.settle(
    promised((done) => store.checkpointNow(done)),
    'the queues are flushed',
  );
  await world.until(() => world.waiting === 0, 'the checkpoint is written');
}

/** Each queue has two durable messages. The second ones begin at `middle`. */
async function storeWith(queues: number): Promise<{ small: SmallStore; middle: number }> {
  const sizes = { mappedFileSizeCommitLog: 2 ** 20, mappedFileSizeConsumeQueue: 60_000 };
  const small = await SmallStore.create({ ...sizes, gantryQueuesLookedAt: 100 });
  const middle = await sendRound(small, queues);
  await sendRound(small, queues);
  await flush(small);
  return { small, middle };
}

async function costOf(t: TestContext, { fs }: SmallStore, work: () => Promise<unknown>) {
  const handle = fs.open(`${LOG}/${FIRST_FILE}`, 'read');
  handle.close();
  const handles: FileHandle = Object.getPrototypeOf(handle);
  const [reads, blocking, syncs] = (['readSync', 'syncSync', 'sync'] as const).map((name) =>
    t.mock.method(handles, name),
  );
  await work();
  const ofQueues = (spy: typeof reads) =>
    spy!.mock.calls.filter((call) => (call.this as FileHandle).path.startsWith(QUEUES));
  return {
    bytesRead: ofQueues(reads).reduce((sum, { result }) => sum + Number(result), 0),
    syncs: { onLoop: ofQueues(blocking).length, offLoop: ofQueues(syncs).length },
  };
}

for (const queues of [200, 2000]) {
  test(`a start after a kill in a write reads about a page of each of ${queues} queues, and syncs none`, async (t) => {
    const { small } = await storeWith(queues);
    const end = await sendRound(small, queues);
    small.kill();
    small.overwrite(`${LOG}/${FIRST_FILE}`, end, Buffer.from('the head of a torn record'));
    const { bytesRead, syncs } = await costOf(t, small, () => small.start());
    assert.ok(bytesRead > 0 && bytesRead < queues * 2 * PAGE_BYTES, `${bytesRead / queues} bytes for each queue`);
    assert.deepEqual(syncs, { onLoop: 0, offLoop: 0 });
    await small.expectQueue(0, 3, 'T', queues - 1);
  });

  test(`a truncation reads about a page of each of ${queues} queues, and syncs them off the loop`, async (t) => {
    const { small, middle } = await storeWith(queues);
    const { bytesRead, syncs } = await costOf(t, small, () =>
      small.world.settle(small.store.truncateTo(middle), 'the cut'),
    );
    assert.ok(bytesRead < queues * 2 * PAGE_BYTES, `${bytesRead / queues} bytes for each queue`);
    assert.deepEqual(syncs, { onLoop: 0, offLoop: queues });
    small.powerCut();
    for (let id = 0; id < queues; id += 19) assert.deepEqual(unitOf(small, id, 1), Buffer.alloc(20));
  });
}

function unitOf(small: SmallStore, queueId: number, offset: number): Uint8Array {
  return small.bytesOf(`${QUEUES}T/${queueId}/${FIRST_FILE}`).subarray(20 * offset, 20 * offset + 20);
}

test('the zeros that a killed truncation has not synced are durable after the next start', async () => {
  const { small, middle } = await storeWith(30);
  void small.store.truncateTo(middle);
  await small.world.until(() => unitOf(small, 29, 1).every((byte) => byte === 0), 'the zeros are written');
  small.kill();
  await reaching('a start finds unsynced truncations', () => small.start());
  small.powerCut();
  assert.deepEqual(unitOf(small, 29, 1), Buffer.alloc(20));
});

test('a file whose sync fails among many is written again, and the flush fails', async () => {
  const { small } = await storeWith(5);
  (small.fs as FileSystem).syncMany = simulatedSyncMany(small.fs, () => true);
  await sendRound(small, 5);
  small.fs.fail({ operation: 'sync', path: `${QUEUES}T/2/${FIRST_FILE}` });
  await reaching('one of many syncs has failed', () => assert.rejects(flush(small), { code: 'IO' }));
  await flush(small);
  small.powerCut();
  for (let id = 0; id < 5; id++) assert.notDeepEqual(unitOf(small, id, 2), Buffer.alloc(20));
});

test('the deletion of a topic during a flush does not make the other files sync one by one', async () => {
  const { small } = await storeWith(5);
  const lists: Array<readonly string[]> = [];
  const syncMany = simulatedSyncMany(small.fs, () => true);
  (small.fs as FileSystem).syncMany = (paths, onSynced, done) => {
    if (lists.push(paths) > 1) return syncMany(paths, onSynced, done);
    void Promise.resolve()
      .then(() => small.store.deleteTopics(['Gone']))
      .then(() => done(undefined));
    return true;
  };
  small.put({ topic: 'Gone' });
  await sendRound(small, 5);
  await reaching('many syncs go on after the removal of a file', () => flush(small));
  assert.deepEqual(
    lists[1],
    lists[0]!.filter((path) => !path.includes('Gone')),
  );
});

test('units that a power failure has left behind a long gap are truncated with their records', async () => {
  const small = await SmallStore.create({ mappedFileSizeCommitLog: 2 ** 20, mappedFileSizeConsumeQueue: 200_000 });
  const end = await sendRound(small, 1);
  await flush(small);
  small.powerCut();
  const lost = Buffer.from(unitOf(small, 0, 0));
  lost.writeBigInt64BE(BigInt(end));
  for (const offset of [1, 9000]) small.overwrite(`${QUEUES}T/0/${FIRST_FILE}`, 20 * offset, lost);
  await small.start();
  small.powerCut();
  assert.deepEqual(unitOf(small, 0, 9000), Buffer.alloc(20));
});
