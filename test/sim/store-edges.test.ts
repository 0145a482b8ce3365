// Rules of the store that its seeded histories don't depend on.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PutMessageStatus } from '../../src/store/index.ts';
import { StoreCheckpoint } from '../../src/store/log/checkpoint/index.ts';
import { ROOT } from './engine.ts';
import { LOG, SmallStore } from './small-store.ts';

const FIRST_FILE = `${LOG}/${'0'.repeat(20)}`;

async function checkpointAfter({ fs, world }: SmallStore, seconds: number): Promise<StoreCheckpoint> {
  for (let i = 0; i < seconds; i++) {
    await world.advance(1000);
    while ((await world.complete()) || (await world.soon()));
  }
  return StoreCheckpoint.load(fs, `${ROOT}/checkpoint`);
}

test('the checkpoint covers a trickle of messages after flushConsumeQueueThoroughInterval', async () => {
  const small = await SmallStore.create({ flushConsumeQueueThoroughInterval: 10_000, flushConsumeQueueLeastPages: 2 });
  const [, last] = await small.sendMany(2);
  assert.equal((await checkpointAfter(small, 5)).logicsPhysicalOffset, 0);
  assert.equal((await checkpointAfter(small, 7)).logicsPhysicalOffset, last!.wroteOffset);
});

test('the checkpoint has the confirm offset, at which a Java broker continues its dispatch', async () => {
  const small = await SmallStore.create({ enableControllerMode: true });
  const [, , third] = await small.sendMany(3);
  small.store.replication.confirm(third!.wroteOffset);
  assert.equal((await checkpointAfter(small, 3)).confirmPhyOffset, third!.wroteOffset);
});

test('properties may have 32,767 bytes, and no more', async () => {
  const small = await SmallStore.create({ mappedFileSizeCommitLog: 1 << 17, maxMessageSize: 1 << 16 });
  const statusWith = (bytes: number) => small.put({ tags: 'x'.repeat(bytes - 'TAGS=;'.length) }).status;
  assert.deepEqual([32_767, 32_768].map(statusWith), [
    PutMessageStatus.PUT_OK,
    PutMessageStatus.PROPERTIES_SIZE_EXCEEDED,
  ]);
});

for (const name of ['epochFileCheckpoint', 'dledger-n0']) {
  test(`no corrupt record is replaced in a store whose ${name} shows that others have its log`, async () => {
    const small = await SmallStore.create({ gantryDamagedRecord: 'skip' });
    const [, second] = await small.sendMany(3);
    await small.stop();
    small.overwrite(FIRST_FILE, second!.wroteOffset + 88, Buffer.from('!'));
    small.overwrite(`${ROOT}/${name}`, 0, Buffer.from('0'));
    await assert.rejects(small.start(), { code: 'STORE_DAMAGED', message: new RegExp(name) });
  });
}

test('a log of only zeros is empty, and not corrupt, in a store that Java has left', async () => {
  const small = await SmallStore.create();
  await small.sendMany(1);
  await small.stop();
  small.zeroLogFrom(0);
  small.fs.removeTree(`${ROOT}/gantry`);
  small.leaveAbort();
  await small.start();
  assert.equal(small.store.watermarks.wrote, 0);
});
