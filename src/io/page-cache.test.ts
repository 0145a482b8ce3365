import assert from 'node:assert/strict';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { readCached } from './page-cache.ts';

test('a read from the page cache gives all the bytes that were asked for, or says that it failed', (t) => {
  const content = readFileSync(import.meta.filename);
  const fd = openSync(import.meta.filename, 'r');
  t.after(() => closeSync(fd));
  const target = Buffer.alloc(30);
  if (!readCached(fd, target.subarray(10), 10, 7)) return t.skip('this system has no such read');
  assert.deepEqual(target, Buffer.concat([Buffer.alloc(10), content.subarray(7, 17), Buffer.alloc(10)]));
  assert.equal(readCached(fd, target, 10, content.length - 5), false, 'beyond the end of the file');
  assert.equal(readCached(fd, target, 31, 0), false, 'beyond the end of the target');
  assert.equal(readCached(-1, target, 10, 0), false, 'no open file');
});
