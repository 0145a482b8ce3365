import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { removeFileSync, removeTreeSync } from './node-remove.ts';

test('a tree is removed without what its links lead to, and what is missing is no error', () => {
  const base = mkdtempSync(`${tmpdir()}/gantry-项目-`);
  for (const folder of ['tree/inner', 'kept']) {
    mkdirSync(`${base}/${folder}`, { recursive: true });
    writeFileSync(`${base}/${folder}/file`, '');
  }
  symlinkSync(`${base}/kept`, `${base}/tree/link`, 'junction');
  assert.throws(() => removeFileSync(`${base}/tree`));
  for (const remove of [removeTreeSync, removeTreeSync, removeFileSync]) remove(`${base}/tree`);
  assert.deepEqual([readdirSync(base), readdirSync(`${base}/kept`)], [['kept'], ['file']]);
  removeTreeSync(base);
  assert.equal(existsSync(base), false);
});
