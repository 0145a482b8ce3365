import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type FileSystem, MemoryFileSystem } from '../index.ts';
import { openDatabase } from './index.ts';

const OPTIONS = { families: {}, neededBy: 'this test' };

function wrapped(): FileSystem {
  return new Proxy(new MemoryFileSystem(), {
    get(disk, name) {
      const value: unknown = Reflect.get(disk, name);
      return typeof value === 'function' ? value.bind(disk) : value;
    },
  });
}

test('a disk in memory keeps its databases to itself, also behind a wrapper', async () => {
  const fs = wrapped();
  await openDatabase({ fs }, '/db', OPTIONS).close();
  assert.deepEqual(fs.list('/db').sort(), ['CURRENT', 'TABLE', 'WAL']);
});
