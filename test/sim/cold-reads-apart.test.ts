// Counts what readers of old messages take from the disk, and tests the records that are read singly.

import assert from 'node:assert/strict';
import { it } from 'node:test';
import { pull } from './engine.ts';
import { LOG, SmallStore } from './small-store.ts';

const FILE = `${LOG}/${'0'.repeat(20)}`;
const BLOCK_BYTES = 256 * 1024;
const COUNT = 4000;

/** Spreads messages of 1 KiB over the topics T0, T1 and so on, restarts, and notes the length of each read of the log. */
async function backlog(topics: number) {
  const small = await SmallStore.create({
    mappedFileSizeCommitLog: 8 << 20,
    mappedFileSizeConsumeQueue: 20 * COUNT,
  });
  const puts = await small.sendMany(COUNT, (n) => ({ topic: `T${n % topics}`, body: `${n}`.padEnd(1024) }));
  await small.stop();
  await small.start();
  const disk = { reads: [] as number[], underWay: 0, mostAtOnce: 0 };
  const readLater = small.fs.readLater.bind(small.fs);
  small.fs.readLater = (handle, target, start, length, position, done) => {
    if (handle.path === FILE) disk.reads.push(length);
    disk.mostAtOnce = Math.max(disk.mostAtOnce, ++disk.underWay);
    readLater(handle, target, start, length, position, (error, got) => {
      disk.underWay--;
      done(error, got);
    });
  };
  const logBytes = puts.at(-1)!.wroteOffset + puts.at(-1)!.wroteBytes;
  return { small, disk, puts, logBytes };
}

const sum = (lengths: number[]): number => lengths.reduce((total, length) => total + length, 0);

/** Returns the numbers of the first four messages of T0, as far as they arrive. */
async function firstFour({ world, store }: SmallStore): Promise<number[]> {
  const { records } = await pull(world, store, 'T0', 0, 0, { maxMessages: 4 });
  return records.map(({ body }) => Number(body.toString()));
}

it('one topic of a hundred reads only its records, several at once', async (t) => {
  const { small, disk, puts } = await backlog(100);
  await small.expectQueue(0, COUNT / 100, 'T7');
  t.diagnostic(`${disk.reads.length} reads, ${sum(disk.reads)} bytes, ${disk.mostAtOnce} at once`);
  assert.equal(sum(disk.reads), (COUNT / 100) * puts[7]!.wroteBytes);
  assert.ok(disk.mostAtOnce >= 8);
});

it('a dense queue reads each block once', async (t) => {
  const { small, disk, logBytes } = await backlog(4);
  await small.expectQueue(0, COUNT / 4, 'T1');
  t.diagnostic(`${disk.reads.length} reads, ${sum(disk.reads)} bytes`);
  assert.equal(disk.reads.length, Math.ceil(logBytes / BLOCK_BYTES));
  assert.equal(sum(disk.reads), logBytes);
});

it('the readers of a hundred topics share blocks', async (t) => {
  const { small, disk, logBytes } = await backlog(100);
  await Promise.all(Array.from({ length: 100 }, (_, n) => small.expectQueue(0, COUNT / 100, `T${n}`)));
  t.diagnostic(`${disk.reads.length} reads, ${sum(disk.reads)} bytes`);
  assert.ok(disk.reads.length < COUNT / 10);
  assert.ok(sum(disk.reads) < 1.2 * logBytes);
});

it('a damaged record that is read singly is left out and named', async () => {
  const { small, puts } = await backlog(100);
  small.overwrite(FILE, puts[200]!.wroteOffset + 500, Buffer.from('x'));
  assert.deepEqual(await firstFour(small), [0, 100, 300]);
  assert.match(small.log.texts('warn').join(), new RegExp(`${puts[200]!.wroteOffset}`));
});

it('a single read that fails or ends early is an error, and is not remembered', async () => {
  const { small, puts } = await backlog(100);
  const whole = small.bytesOf(FILE);
  small.resize(FILE, puts[200]!.wroteOffset + 500);
  await assert.rejects(firstFour(small), /it was truncated/);
  small.overwrite(FILE, 0, whole);
  small.fs.fail({ operation: 'read', path: FILE });
  await assert.rejects(firstFour(small), { code: 'IO' });
  assert.deepEqual(await firstFour(small), [0, 100, 200, 300]);
});

it('records that were read singly do not come back after the log is cut', async () => {
  const { small, puts } = await backlog(100);
  assert.deepEqual(await firstFour(small), [0, 100, 200, 300]);
  await small.world.settle(small.store.truncateTo(puts[200]!.wroteOffset), 'the log is truncated');
  // The new records take the places of the old ones, and so many follow that they leave the log's memory.
  await small.sendMany(200, (n) => ({ topic: `T${n % 100}`, body: `${n + 9200}`.padEnd(1024) }));
  await small.sendMany(12, () => ({ topic: 'Other', body: new Uint8Array(1_000_000) }));
  assert.deepEqual(await firstFour(small), [0, 100, 9200, 9300]);
});
