import assert from 'node:assert/strict';
import fs from 'node:fs';
import { mkdtemp, open, rm, stat } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { promised } from '../common/index.ts';
import { nodeFileSystem, syncDescriptor } from './index.ts';

test("files are created and removed although file handles can't sync, as under Yarn's Plug'n'Play", async (t) => {
  const folder = await mkdtemp(`${tmpdir()}/gantry-`);
  t.after(() => rm(folder, { recursive: true }));
  const handle = await open(`${folder}/any`, 'w');
  await handle.close();
  for (const name of ['sync', 'datasync']) t.mock.method(Object.getPrototypeOf(handle), name, () => assert.fail(name));
  await promised((done) => nodeFileSystem.createSized(`${folder}/file`, 100, done));
  assert.equal((await stat(`${folder}/file`)).size, 100);
  await promised((done) => nodeFileSystem.removeLater(`${folder}/file`, done));
  await assert.rejects(syncDescriptor(0x7fff_0000, 'all'), { code: 'EBADF' });
});

test('syncs that stall leave a thread of the pool free, and the others follow in order', async (t) => {
  const begun: number[] = [];
  const stalled: Array<(error: Error | null) => void> = [];
  t.mock.method(fs, 'fdatasync', (fd: number, done: (error: Error | null) => void) => {
    begun.push(fd);
    stalled.push(done);
  });
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });
  const outcomes = Promise.allSettled([1, 2, 3, 4, 5].map((fd) => syncDescriptor(fd, 'data')));
  assert.deepEqual(begun, [1, 2, 3]);
  stalled.shift()!(new Error('EIO'));
  assert.deepEqual(begun, [1, 2, 3, 4]);
  while (stalled.length > 0) stalled.shift()!(null);
  assert.deepEqual(
    (await outcomes).map(({ status }) => status),
    ['rejected', 'fulfilled', 'fulfilled', 'fulfilled', 'fulfilled'],
  );
});

test('a file system that cannot sync folders is usable, and any other failure of such a sync is an error', async (t) => {
  if (process.platform === 'win32') return t.skip('Windows syncs no folders');
  const folder = await mkdtemp(`${tmpdir()}/gantry-`);
  let code = 'EINVAL';
  const failure = (): Error => Object.assign(new Error(code), { code });
  t.mock.method(fs, 'fsync', (_fd: number, done: (error: Error) => void) => queueMicrotask(() => done(failure())));
  t.mock.method(fs, 'fsyncSync', () => {
    throw failure();
  });
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
    return rm(folder, { recursive: true });
  });
  const changes: Array<() => Promise<unknown>> = [
    async () => nodeFileSystem.syncDirectory(folder),
    () => promised((done) => nodeFileSystem.syncDirectoryLater(folder, done)),
    () => promised((done) => nodeFileSystem.createSized(`${folder}/file`, 100, done)),
    () => promised((done) => nodeFileSystem.removeLater(`${folder}/file`, done)),
  ];
  for (const change of changes) await change();
  code = 'EIO';
  for (const change of changes) await assert.rejects(change, { code: 'IO', message: /EIO/ });
});
