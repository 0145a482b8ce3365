import assert from 'node:assert/strict';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { type TestContext, test } from 'node:test';
import { type FileHandle, nodeFileSystem } from './index.ts';

const skip = process.platform === 'win32';

function opened(t: TestContext): { folder: string; file: FileHandle } {
  const folder = fs.mkdtempSync(`${tmpdir()}/gantry-`);
  fs.mkdirSync(`${folder}/store`);
  const file = nodeFileSystem.open(`${folder}/store/file`, 'create');
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
    file.close();
    fs.rmSync(folder, { recursive: true });
  });
  return { folder, file };
}

test('a link to an open file does not replace it, and a link to its copy does', { skip }, (t) => {
  const { folder, file } = opened(t);
  fs.renameSync(`${folder}/store`, `${folder}/moved`);
  assert.throws(() => file.isReplaced(), { code: 'IO' });
  fs.symlinkSync(`${folder}/moved`, `${folder}/store`);
  assert.equal(file.isReplaced(), false);
  fs.copyFileSync(`${folder}/moved/file`, `${folder}/copy`);
  fs.renameSync(`${folder}/copy`, `${folder}/moved/file`);
  assert.equal(file.isReplaced(), true);
});

test('a file does not count as replaced where inode numbers are zero or invented', { skip }, (t) => {
  const { file } = opened(t);
  let ino = 0n;
  let step = 0n;
  const stat = () => {
    ino += step;
    return { ino, dev: 1n };
  };
  for (const name of ['statSync', 'fstatSync'] as const) t.mock.method(fs, name, stat);
  syncBuiltinESMExports();
  const withZeros = file.isReplaced();
  step = 1n;
  const withInvented = file.isReplaced();
  t.mock.restoreAll();
  assert.deepEqual([withZeros, withInvented], [false, false]);
});
