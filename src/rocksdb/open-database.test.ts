import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { type FileSystem, MemoryFileSystem } from '../io/index.ts';
import { openDatabase } from './index.ts';
import { withLibrary } from './rows.test.support.ts';

const OPTIONS = { families: {}, neededBy: 'this test' };

/** Wraps a disk in memory, and hides one of its members. */
function wrapped(hidden?: keyof FileSystem): FileSystem {
  return new Proxy(new MemoryFileSystem(), {
    get(disk, name) {
      const value: unknown = name === hidden ? undefined : Reflect.get(disk, name);
      return typeof value === 'function' ? value.bind(disk) : value;
    },
  });
}

test('a disk in memory keeps its databases to itself, also behind a wrapper', async () => {
  const fs = wrapped();
  await openDatabase({ fs }, '/db', OPTIONS).close();
  assert.deepEqual(fs.list('/db').sort(), ['CURRENT', 'TABLE', 'WAL']);
});

test("a disk that has no database of its own, and is not the machine's, is refused", withLibrary(), (t) => {
  const folder = mkdtempSync(`${tmpdir()}/gantry-`);
  t.after(() => rmSync(folder, { recursive: true }));
  assert.throws(() => openDatabase({ fs: wrapped('openDatabase') }, `${folder}/db`, OPTIONS), /not the machine's/);
  assert.equal(existsSync(`${folder}/db`), false);
});
