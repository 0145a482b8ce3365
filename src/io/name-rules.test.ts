import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { MemoryFileSystem } from './memory-file-system.ts';
import { ANY_NAME, nameFault } from './name-rules.ts';
import { probeNameRules } from './node-name-rules.ts';

const WINDOWS = { ignoresCase: true, isWindows: true };

test('what Windows forbids, and what it takes for another name', () => {
  for (const name of ['a|b', 'CON', 'nul', 'Com1', 'aux.x', 'a:b', 'end.', 'ORDERS']) {
    assert.notEqual(nameFault(WINDOWS, name, ['orders']), undefined, name);
    assert.equal(nameFault(ANY_NAME, name, ['orders']), undefined, name);
  }
  for (const name of ['orders', 'CONTACT', 'COM10', '%RETRY%CON', 'a.b']) {
    assert.equal(nameFault(WINDOWS, name, ['orders']), undefined, name);
  }
});

test('the disk in memory plays such a disk', () => {
  const disk = new MemoryFileSystem({ directories: ['/orders/0'], names: WINDOWS });
  disk.makeDirectory('/Orders/1');
  assert.deepEqual([disk.list('/'), disk.list('/ORDERS').sort()], [['orders'], ['0', '1']]);
  assert.throws(() => disk.makeDirectory('/a|b'), /EINVAL/);
  assert.throws(() => disk.open('/NUL', 'create'), /EINVAL/);
});

test('a real disk is tried, and keeps nothing of that', (t) => {
  const folder = fs.mkdtempSync(`${tmpdir()}/gantry-names-`);
  t.after(() => fs.rmSync(folder, { recursive: true }));
  const { ignoresCase } = probeNameRules(`${folder}/not/there`, true);
  assert.deepEqual(fs.readdirSync(folder), []);
  fs.mkdirSync(`${folder}/orders`);
  assert.equal(ignoresCase, fs.existsSync(`${folder}/ORDERS`));
  assert.equal(probeNameRules(folder, false).ignoresCase, ignoresCase);
  // Two spellings side by side are no sign of a disk that ignores case.
  fs.mkdirSync(`${folder}/Orders`, { recursive: true });
  assert.equal(probeNameRules(folder, false).ignoresCase, ignoresCase);
});
