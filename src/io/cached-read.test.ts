import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { loadKoffi } from '../common/index.ts';
import { cachedReader, refusesCachedReads } from './cached-read.ts';
import { nodeFileSystem } from './node-file-system.ts';

test('bytes in the page cache are read to their place, and nothing beside them is touched', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'gantry-cached-read-'));
  const path = join(folder, 'file');
  writeFileSync(path, '0123456789');
  const file = nodeFileSystem.open(path, 'read');
  t.after(() => {
    file.close();
    rmSync(folder, { recursive: true, force: true });
  });
  const whole = Buffer.alloc(12, '.');
  const target = whole.subarray(2, 10);
  const got = file.readCached(target, 1, 4, 3);
  if (got === 0) return t.skip('this system cannot read so');
  assert.equal(got, 4);
  assert.equal(whole.toString(), '...3456.....');
  assert.equal(file.readCached(target, 5, 3, 8), 2, 'the file ends');
  assert.equal(whole.toString(), '...345689...');
  assert.throws(() => file.readCached(target, 5, 4, 0), /runs over its target/);
});

test('a refusal of RWF_NOWAIT is told from a miss', (t) => {
  // Linux has a tmpfs here, and the temporary folder is usually on a disk.
  for (const parent of [tmpdir(), '/dev/shm'].filter((path) => existsSync(path))) {
    const folder = mkdtempSync(join(parent, 'gantry-cached-read-'));
    const path = join(folder, 'file');
    writeFileSync(path, '0123456789');
    const file = nodeFileSystem.open(path, 'write');
    t.after(() => {
      file.close();
      rmSync(folder, { recursive: true, force: true });
    });
    const refuses = file.readCached(Buffer.alloc(1), 0, 1, 0) === 0;
    file.syncSync();
    file.dropCached!(0, 0);
    assert.deepEqual(
      { byHandle: file.refusesCachedReads(), byPath: nodeFileSystem.refusesCachedReads(path) },
      { byHandle: refuses, byPath: refuses },
    );
  }
});

test('only the errors that deny the flag are a refusal, and EAGAIN of an old kernel or a busy XFS is not', (t) => {
  const reader = cachedReader();
  if (reader === undefined) return t.skip('this system has no preadv2');
  const names = ['EAGAIN', 'EINTR', 'EIO', 'EOPNOTSUPP', 'ENOSYS', 'EINVAL'] as const;
  const read = t.mock.method(reader, 'read');
  const refusals = names.filter((name) => {
    read.mock.mockImplementation(() => {
      loadKoffi().errno(constants.errno[name]);
      return -1;
    });
    return refusesCachedReads(0);
  });
  assert.deepEqual(refusals, ['EOPNOTSUPP', 'ENOSYS', 'EINVAL']);
});
