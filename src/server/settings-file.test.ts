import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { type TestContext, test } from 'node:test';
import { RuntimeConfig } from '../broker/base/runtime-config.ts';
import { readBrokerSettings } from '../common/config/index.ts';
import { silentLogger } from '../common/index.ts';
import { MemoryFileSystem, nodeFileSystem, overwriteDurably, readWhole, writeWhole } from '../io/index.ts';
import { readSettingsFile } from './settings-file.ts';

const ON_LINUX = { skip: process.platform !== 'linux' };

/** Returns a file in the image, and a table of mounts in which it is mounted by itself. */
function mountedFile(t: TestContext): { path: string; mountInfo: string } {
  const folder = fs.realpathSync(fs.mkdtempSync(`${tmpdir()}/gantry mount-`));
  const path = `${folder}/broker.conf`;
  fs.writeFileSync(path, 'fileReservedTime=48\n');
  process.env['GANTRY_CONFIG_TEMPORARY'] = 'auto';
  t.after(() => {
    delete process.env['GANTRY_CONFIG_TEMPORARY'];
    fs.rmSync(folder, { recursive: true });
  });
  return { path, mountInfo: `36 35 98:0 /broker.conf ${path.replaceAll(' ', '\\040')} rw - ext4 /dev/sda rw\n` };
}

test('a change is written in place into a writable file that is mounted by itself', ON_LINUX, (t) => {
  const { path, mountInfo } = mountedFile(t);
  const { ino } = fs.statSync(path);
  const settings = readBrokerSettings({ file: readSettingsFile(path, mountInfo) });
  const config = new RuntimeConfig({
    fs: nodeFileSystem,
    logger: silentLogger,
    nowMs: 0,
    settings,
    tables: [],
    blackList: '',
  });
  assert.equal(config.hasMountedFile, true);
  for (const hours of [168, 9]) {
    assert.match(config.change(Buffer.from(`fileReservedTime=${hours}`), 'a test', 1).remark!, /change its source too/);
    assert.equal(fs.readFileSync(path, 'utf8'), `fileReservedTime=${hours}\n`);
    assert.equal(fs.statSync(path).ino, ino);
  }
});

test('a mounted file that the server may not write is temporary', ON_LINUX, (t) => {
  const { path, mountInfo } = mountedFile(t);
  // The mode of a file does not hold root back.
  t.mock.method(process.getBuiltinModule('node:fs'), 'accessSync', () => {
    throw new Error('EROFS');
  });
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });
  assert.equal(readSettingsFile(path, mountInfo).isTemporary, true);
});

test('a full disk leaves the old content of a file that is written in place', () => {
  const disk = new MemoryFileSystem();
  writeWhole(disk, '/broker.conf', 'a=1\n');
  disk.fail({ operation: 'write', code: 'DISK_FULL', keepBytes: 2 });
  assert.throws(() => overwriteDurably(disk, '/broker.conf', Buffer.from('a=1000\nb=2\n')), { code: 'DISK_FULL' });
  assert.equal(Buffer.from(readWhole(disk, '/broker.conf')!).toString(), 'a=1\n');
});
