import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { type FileSystem, MemoryFileSystem } from '../index.ts';
import { openDatabase } from './index.ts';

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

test("a wrapper that does not forward openDatabase leaves the machine's disk alone", async (t) => {
  const folder = mkdtempSync(`${tmpdir()}/gantry-`);
  t.after(() => rmSync(folder, { recursive: true }));
  const fs = wrapped('openDatabase');
  fs.makeDirectory(`${folder}/store`);
  await openDatabase({ fs }, `${folder}/store/db`, OPTIONS).close();
  assert.deepEqual(fs.list(`${folder}/store/db`).sort(), ['CURRENT', 'TABLE', 'WAL']);
  assert.equal(existsSync(`${folder}/store`), false);
});
