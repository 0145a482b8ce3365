import assert from 'node:assert/strict';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { type TestContext, test } from 'node:test';
import { nodeFileSystem } from './node-file-system.ts';
import { renameFile } from './node-rename.ts';

/** Lets the next `failures` renames fail with `code`. The returned function counts the attempts. */
function refuse(t: TestContext, code: string, failures: number): () => number {
  let attempts = 0;
  const rename = (): void => {
    if (attempts++ < failures) throw Object.assign(new Error(code), { code });
  };
  t.mock.method(fs, 'renameSync', rename);
  t.mock.method(fs.promises, 'rename', async () => rename());
  syncBuiltinESMExports();
  // The pauses between the attempts don't keep a process alive.
  const stayAlive = setInterval(() => {}, 60_000);
  t.after(() => {
    clearInterval(stayAlive);
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });
  return () => attempts;
}

const RENAMES = {
  'the store': async () => nodeFileSystem.rename('from', 'to'),
  'a bucket': () => renameFile('from', 'to'),
};

for (const [place, rename] of Object.entries(RENAMES)) {
  test(`a rename in ${place} outlasts a virus scanner`, async (t) => {
    const attempts = refuse(t, 'EPERM', 4);
    await rename();
    assert.equal(attempts(), 5);
  });

  test(`a rename in ${place} reports a refusal that lasts`, async (t) => {
    refuse(t, 'EPERM', Number.POSITIVE_INFINITY);
    await assert.rejects(rename(), /EPERM/);
  });

  test(`a rename in ${place} does not retry any other error`, async (t) => {
    const attempts = refuse(t, 'EIO', 1);
    await assert.rejects(rename(), /EIO/);
    assert.equal(attempts(), 1);
  });
}
