// The DLedger store that Java wrote, and conversions of Java's stores between the two layouts.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { viewOf, writeI64 } from '../../src/common/index.ts';
import type { FileSystem } from '../../src/io/index.ts';
import { ENTRY_HEAD_BYTES, PHYSICAL_OFFSET_AT, writeEntryHead } from '../../src/message/index.ts';
import { convertStore, StoreDirectory } from '../../src/offline/index.ts';
import type { MessageStore } from '../../src/store/index.ts';
import { type GoldenManifest, goldenManifest, overwrite, sha256 } from './golden.ts';
import { goldenDisk, openStore, ROOT, read, storeConfig } from './open-store.ts';

const MEMBER = { enableDLegerCommitLog: true, dLegerSelfId: 'n0' };

function convert(fs: FileSystem, { brokerConf }: GoldenManifest, from: string, to: string, dLegerSelfId?: string) {
  const settings = { ...storeConfig(brokerConf), mappedFileSizeTimerLog: Number(brokerConf['mappedFileSizeTimerLog']) };
  return convertStore(new StoreDirectory(fs, from, settings), to, { dLegerSelfId });
}

async function assertHasQueues(store: MessageStore, manifest: GoldenManifest): Promise<void> {
  const { queues } = manifest.javaAfterStart!;
  assert.ok(queues.length > 0);
  for (const { topic, queueId, minOffset, maxOffset } of queues.filter((queue) => queue.maxOffset > 0)) {
    const found = await read(store, { topic, queueId, offset: minOffset, maxMsgs: 1 });
    assert.deepEqual([found.status, found.minOffset, found.maxOffset], ['FOUND', minOffset, maxOffset], topic);
  }
}

test("Java's DLedger store opens with all its records, and its index is built again byte for byte", async () => {
  const fs = goldenDisk('550-dledger');
  const manifest = goldenManifest('550-dledger');
  const units = (): Buffer => {
    const bytes = Buffer.alloc(65_536);
    fs.open(`${ROOT}/dledger-n0/index/${'0'.repeat(20)}`, 'read').readSync(bytes, 0, bytes.length, 0);
    return bytes;
  };
  const javas = units();
  fs.removeTree(`${ROOT}/dledger-n0/index`);
  const { store } = await openStore(fs, manifest.brokerConf, MEMBER);
  await assertHasQueues(store, manifest);
  for (const { physicalOffset, recordSha256 } of manifest.messages) {
    assert.equal(sha256((await store.recordAt(physicalOffset))!), recordSha256);
  }
  await store.close();
  assert.ok(units().equals(javas));
  assert.equal(await convert(fs, manifest, ROOT, '/plain'), manifest.messages.length);
});

test('entries that Java has cut but not erased do not come back', async () => {
  const disk = goldenDisk('550-dledger');
  const { messages, brokerConf } = goldenManifest('550-dledger');
  disk.removeTree(`${ROOT}/dledger-n0/index`);
  const end = messages.at(-1)!.physicalOffset + messages.at(-1)!.storeSize;
  const path = (base: number) => `${ROOT}/dledger-n0/data/${String(base).padStart(20, '0')}`;
  // The newest entry ends where an old one begins, or in the middle of the one before it.
  for (const rest of ['', 'the rest of an entry']) {
    const fs = disk.clone();
    const old = Buffer.alloc(ENTRY_HEAD_BYTES + messages[0]!.storeSize);
    fs.open(path(0), 'read').readSync(old, 0, old.length, 0);
    writeEntryHead(viewOf(old), 0, 7, 0, end + rest.length, old.length);
    writeI64(viewOf(old), ENTRY_HEAD_BYTES + PHYSICAL_OFFSET_AT, end + rest.length + ENTRY_HEAD_BYTES);
    overwrite(fs, path(65_536), end - 65_536, Buffer.concat([Buffer.from(rest), old]));
    const { store } = await openStore(fs, brokerConf, MEMBER);
    assert.deepEqual([store.watermarks.wrote, store.ledger!.endIndex], [end, messages.length - 1]);
    await store.close();
  }
});

for (const name of ['550-plain-clean', '550-pool-propcrc']) {
  test(`${name} keeps its queues when it is converted to DLedger and back`, async () => {
    const fs = goldenDisk(name);
    const manifest = goldenManifest(name);
    await convert(fs, manifest, ROOT, '/entries', 'n0');
    await convert(fs, manifest, '/entries', '/plain');
    for (const settings of [{ storePathRootDir: '/entries', ...MEMBER }, { storePathRootDir: '/plain' }]) {
      const { store, logger } = await openStore(fs, manifest.brokerConf, settings);
      await assertHasQueues(store, manifest);
      await store.close();
      assert.deepEqual(logger.texts('warn'), []);
    }
  });
}

test('a conversion that fails leaves nothing behind', async () => {
  const fs = goldenDisk('550-plain-clean');
  const manifest = goldenManifest('550-plain-clean');
  const before = fs.list('/');
  fs.fail({ operation: 'write', path: '/data/', skip: 1, code: 'DISK_FULL' });
  await assert.rejects(convert(fs, manifest, ROOT, '/entries', 'n0'), { code: 'DISK_FULL' });
  overwrite(fs, `${ROOT}/commitlog/${'0'.repeat(20)}`, 4, Buffer.from('junk'));
  await assert.rejects(convert(fs, manifest, ROOT, '/entries', 'n0'), { code: 'STORE_DAMAGED' });
  assert.deepEqual(fs.list('/'), before);
});
