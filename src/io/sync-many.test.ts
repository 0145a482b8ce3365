import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { syncMany } from './sync-many.ts';

test('the thread syncs up to the first path that it cannot open or sync', {
  skip: process.platform !== 'linux',
}, async (t) => {
  const folder = mkdtempSync(`${tmpdir()}/gantry-sync-`);
  t.after(() => rmSync(folder, { recursive: true }));
  writeFileSync(`${folder}/file`, 'a');
  const syncWith = (path: string) =>
    new Promise((resolve) => {
      let synced = 0;
      syncMany(
        Array(600).fill(`${folder}/file`).with(70, path),
        (count) => (synced = count),
        (error) => resolve([synced, error?.code]),
      );
    });
  assert.deepEqual(await syncWith(folder), [600, undefined]);
  assert.deepEqual(await syncWith(`${folder}/missing`), [64, undefined]);
  // The folders of /proc answer a sync with EINVAL, as /dev/null does.
  assert.deepEqual(await syncWith('/proc/sys'), [600, undefined]);
  assert.deepEqual(await syncWith('/dev/null'), [70, 'IO']);
});
