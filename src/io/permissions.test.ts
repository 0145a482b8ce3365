import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { after, test } from 'node:test';
import { nodeFileSystem } from './node-file-system.ts';
import { copyPermissions, isOpenToOthers, makePrivateDirectory } from './permissions.ts';
import { StateFile } from './state-file.ts';
import { saveDurably } from './whole-file.ts';

const skip = process.platform === 'win32' && 'files have no modes on Windows';
const needsRoot = { skip: process.getuid?.() !== 0 };
const base = fs.mkdtempSync(`${tmpdir()}/gantry-permissions-`);
fs.chmodSync(base, 0o755);
process.umask(0o022);
after(() => fs.rmSync(base, { recursive: true }));

const modeOf = (path: string): string => (fs.statSync(path).mode & 0o7777).toString(8);
const ownerOf = (path: string): string => `${fs.statSync(path).uid}:${fs.statSync(path).gid}`;

function file(name: string, mode: number): string {
  fs.writeFileSync(`${base}/${name}`, 'old');
  fs.chmodSync(`${base}/${name}`, mode);
  return `${base}/${name}`;
}

/** Runs `work` as a user who has only the group of the same number. */
function asUser(id: number, work: () => void): void {
  process.setegid!(id);
  process.seteuid!(id);
  try {
    work();
  } finally {
    process.seteuid!(0);
    process.setegid!(0);
  }
}

test('a rewrite and its backup copy keep the mode, whatever the umask and an old draft say', { skip }, () => {
  for (const mode of ['600', '640', '664', '400']) {
    const path = file(mode, Number.parseInt(mode, 8));
    file(`${mode}.tmp`, 0o644);
    for (const text of ['one', 'two']) saveDurably(nodeFileSystem, path, text);
    assert.deepEqual([modeOf(path), modeOf(`${path}.bak`), fs.readFileSync(path, 'utf8')], [mode, mode, 'two']);
  }
});

test('a file that is restored from its backup copy, or copied to it, keeps the mode', { skip }, () => {
  file('lost.bak', 0o600);
  saveDurably(nodeFileSystem, `${base}/lost`, 'new');
  assert.equal(modeOf(`${base}/lost`), '600');
  new StateFile(nodeFileSystem, file('vote', 0o600), 'if missing').reserveSpace();
  assert.equal(modeOf(`${base}/vote.bak`), '600');
});

test('a rewrite by root keeps the owner', needsRoot, () => {
  const path = file('owned', 0o640);
  fs.chownSync(path, 1234, 5678);
  saveDurably(nodeFileSystem, path, 'new');
  assert.deepEqual([ownerOf(path), modeOf(path)], ['1234:5678', '640']);
});

test('a user who cannot keep the group gives its own group no access', needsRoot, () => {
  fs.mkdirSync(`${base}/etc`);
  fs.chownSync(`${base}/etc`, 1234, 1234);
  const foreign = file('etc/foreign', 0o640);
  const shared = file('etc/shared', 0o640);
  fs.chownSync(foreign, 1234, 5678);
  fs.chownSync(shared, 0, 1234);
  asUser(1234, () => {
    for (const path of [foreign, shared]) saveDurably(nodeFileSystem, path, 'new');
  });
  assert.deepEqual([ownerOf(foreign), modeOf(foreign)], ['1234:1234', '600']);
  assert.deepEqual([ownerOf(shared), modeOf(shared)], ['1234:1234', '640']);
});

test('a private folder loses only the access of others, and hides what lies below it', { skip }, () => {
  const results = ['755', '700', '2775', '1777'].map((mode) => {
    const folder = `${base}/folder-${mode}`;
    fs.mkdirSync(`${folder}/inner`, { recursive: true });
    fs.chmodSync(folder, mode);
    makePrivateDirectory(nodeFileSystem, folder);
    return modeOf(folder);
  });
  assert.deepEqual(results, ['750', '700', '2770', '1777']);
  assert.equal(isOpenToOthers(nodeFileSystem, `${base}/folder-755/inner`), false);
  assert.equal(isOpenToOthers(nodeFileSystem, `${base}/folder-1777/inner`), isOpenToOthers(nodeFileSystem, base));
});

test('a rebuilt folder gets the permissions of the one that it replaces', { skip }, () => {
  for (const name of ['old', 'built/more']) fs.mkdirSync(`${base}/${name}`, { recursive: true });
  fs.chmodSync(`${base}/old`, 0o750);
  file('old/same', 0o600);
  for (const name of ['same', 'more/new']) file(`built/${name}`, 0o644);
  copyPermissions(nodeFileSystem, `${base}/old`, `${base}/built`);
  const modes = ['', 'same', 'more', 'more/new'].map((name) => modeOf(`${base}/built/${name}`));
  assert.deepEqual(modes, ['750', '600', '750', '640']);
});
