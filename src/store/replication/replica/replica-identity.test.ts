import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { nodeFileSystem } from '../../../io/index.ts';
import { ReplicaIdentity } from './replica-identity.ts';

test('on a real disk, a moved store stays its own, and a backup is noticed wherever it is put', (t) => {
  const folder = mkdtempSync(`${tmpdir()}/gantry-origin-`);
  t.after(() => rmSync(folder, { recursive: true }));
  const at = (name: string) => new ReplicaIdentity(nodeFileSystem, `${folder}/${name}`);
  const copy = (from: string, to: string) =>
    cpSync(`${folder}/${from}`, `${folder}/${to}`, { recursive: true, preserveTimestamps: true });
  const origin = { isMaster: true, foundAt: 7, forks: [8, 9] };
  at('first').write(origin);
  renameSync(`${folder}/first`, `${folder}/store`);
  assert.deepEqual(at('store').read(), origin);
  copy('store', 'backup');
  assert.deepEqual([at('backup').identity !== undefined, at('backup').read()], [true, undefined]);
  at('store').write(origin);
  copy('backup', 'store');
  assert.equal(at('store').read(), undefined);
});
