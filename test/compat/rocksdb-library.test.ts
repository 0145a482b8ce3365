// The system's RocksDB library: on databases that RocketMQ wrote, on damaged ones, and when it is missing.

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { type TestContext, test } from 'node:test';
import { CollectingLogger, loadKoffi } from '../../src/common/index.ts';
import { nodeFileSystem as fs } from '../../src/io/index.ts';
import { type Database, openDatabase, requireRocksDbLibrary, WriteBatch } from '../../src/io/rocksdb/index.ts';
import type { Koffi } from '../../src/io/rocksdb/native/c-api.ts';
import { libraryFiles } from '../../src/io/rocksdb/native/library.ts';
import { type HexRows, readRows, rowsOf, withLibrary } from '../../src/io/rocksdb/rows.test.support.ts';
import { goldenFiles, goldenManifest, unpack } from './golden.ts';

const SRC = `${import.meta.dirname}/../../src`;
const open = (path: string): Database => openDatabase({ fs }, path, { families: {}, neededBy: 'this test' });

function folderOf(t: TestContext, golden?: string): string {
  const root = mkdtempSync(`${tmpdir()}/gantry-rocksdb-`);
  t.after(() => rmSync(root, { recursive: true }));
  if (golden !== undefined) unpack(fs, root, goldenFiles(golden));
  return root;
}

for (const [golden, folder, what] of [
  ['550-rdbv2-popkv', 'consumequeue', 'LZ4 blocks'],
  ['550-rdbv2-popkv', 'kvStore', 'pops'],
  ['550-rocksmessage', 'rocksdbstore', 'ZSTD blocks'],
  ['550-rocksdb-crash', 'config/topics', 'the WAL of a killed broker'],
] as const) {
  test(
    `a database of RocketMQ with ${what} has its rows, and is rewritten in RocketMQ's format`,
    withLibrary(),
    async (t) => {
      const path = `${folderOf(t, golden)}/${folder}`;
      const expected = (Reflect.get(goldenManifest(golden), 'rocksdbAfterJavaShutdown') as Record<string, HexRows>)[
        folder
      ];
      const found = await readRows(fs, path);
      // The manifest was made after another start of RocketMQ, which adds rows to the family `offset`.
      assert.deepEqual({ ...found, offset: [] }, { ...expected, offset: [] });
      const db = open(path);
      assert.throws(() => open(path), { code: 'STORE_LOCKED' });
      const batch = new WriteBatch();
      for (const family of db.families) {
        db.scanSync(family, {}, (key, value) => batch.put(family, key, value).count > 0);
      }
      await Promise.all([db.write(batch, 'no-wal'), db.flush(), ...db.families.map((family) => db.compact(family))]);
      assert.deepEqual(rowsOf(db), found);
      await db.close();
      const footers = readdirSync(path)
        .filter((name) => name.endsWith('.sst'))
        .map((name) => readFileSync(`${path}/${name}`).subarray(-53));
      assert.deepEqual(
        new Set(footers.map((footer) => `checksum ${footer[0]}, format ${footer[41]}`)),
        new Set(['checksum 1, format 5']),
      );
    },
  );
}

test('a damaged or missing file is named as damage', withLibrary(), async (t) => {
  // No test before may have read this table: the block cache knows copies of a file.
  const path = `${folderOf(t, '550-rocksdb-crash')}/consumequeue`;
  const table = `${path}/000011.sst`;
  writeFileSync(table, readFileSync(table).fill(7, 100, 110));
  await assert.rejects(readRows(fs, path), { code: 'STORE_DAMAGED', message: /checksum.*000011\.sst/ });
  rmSync(table);
  assert.throws(() => open(path), { code: 'STORE_DAMAGED', message: /000011/ });
  rmSync(`${path}/CURRENT`);
  assert.throws(() => open(path), { code: 'STORE_DAMAGED', message: /CURRENT is missing/ });
});

test('a damaged WAL is named and costs one block; a torn end is no damage', withLibrary(), async (t) => {
  for (const isTorn of [false, true]) {
    const path = `${folderOf(t)}/db`;
    const damageLogger = new CollectingLogger();
    const db = open(path);
    for (let i = 0; i < 200; i++) {
      await db.write(new WriteBatch().put(db.families[0]!, Buffer.from([i]), Buffer.alloc(1000, 1)), 'wal');
    }
    await db.syncWal();
    await db.close();
    const name = readdirSync(path).find((file) => file.endsWith('.log'))!;
    const whole = readFileSync(`${path}/${name}`);
    const wal = isTorn ? whole.subarray(0, -500) : whole.fill(7, 20_000, 20_001);
    writeFileSync(`${path}/${name}`, wal);
    for (const readOnly of [true, false, false]) {
      const again = openDatabase({ fs }, path, { families: {}, readOnly, damageLogger, neededBy: 'this test' });
      assert.equal(rowsOf(again)['default']!.length, isTorn ? 199 : 187);
      await again.close();
    }
    const named = damageLogger.texts('error').map((text) => /db: .*checksum.*write-ahead log/.test(text));
    assert.deepEqual(named, isTorn ? [] : [true, true]);
    if (!isTorn) assert.deepEqual(readFileSync(`${path}.damaged-wal/${name}`), wal);
  }
});

test('a flush ends only when it is durable, even if RocksDB does not wait for it', withLibrary(), async (t) => {
  // RocksDB 7.8 acts like this after a full disk. Options of zeros say `wait = false`.
  const library = requireRocksDbLibrary('this test');
  const { flushAll } = library;
  const options = new ArrayBuffer(128);
  t.mock.method(library, 'flushAll', (...args: Parameters<typeof flushAll>) => {
    const call = flushAll(...args);
    call.args[1] = (loadKoffi() as unknown as Koffi).address(options);
    return call;
  });
  for (const flush of ['flush', 'flushSync'] as const) {
    const path = folderOf(t);
    const db = open(path);
    await db.write(new WriteBatch().put(db.families[0]!, Buffer.from('key'), Buffer.alloc(8 << 20)), 'no-wal');
    await db[flush]();
    await db.close();
    assert.equal((await readRows(fs, path))['default']!.length, 1, flush);
  }
});

test('a process may exit while it writes, flushes and compacts', withLibrary(), (t) => {
  const script = `
    import { randomBytes } from 'node:crypto';
    import { nodeFileSystem as fs } from '${SRC}/io/index.js';
    import { openDatabase, WriteBatch } from '${SRC}/io/rocksdb/index.js';
    const db = openDatabase({ fs }, process.argv[1], { families: { default: { compression: 'zstd', writeBufferBytes: 1 << 18 } } });
    for (let round = 0; round < 8; round++) {
      const batch = new WriteBatch();
      for (let i = 0; i < 3000; i++) batch.put(db.families[0], randomBytes(8), Buffer.alloc(200, i));
      await db.write(batch, 'wal');
      db.write(batch, 'wal'), db.flush(), db.compact(db.families[0]);
    }
    process.exit(7);`;
  const path = folderOf(t);
  for (let run = 0; run < 4; run++) {
    const { status, signal, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script, path], {
      timeout: 60_000,
    });
    assert.equal(status, 7, `${signal} ${stderr}`);
  }
});

test('without the library, a start names the setting and creates nothing', (t) => {
  const root = folderOf(t);
  writeFileSync(`${root}/broker.conf`, 'rocksdbCQDoubleWriteEnable=true\n');
  const args = [
    `${SRC}/bin/gantry.js`,
    'broker',
    '-c',
    `${root}/broker.conf`,
    '--store',
    `${root}/store`,
    '--host',
    '127.0.0.1',
    '--port',
    '0',
  ];
  const env = { ...process.env, GANTRY_ROCKSDB_LIBRARY: `${root}/none.so` };
  const { status, stderr } = spawnSync(process.execPath, args, { env, encoding: 'utf8', timeout: 60_000 });
  assert.ok(status! > 0);
  assert.match(stderr, /^.*rocksdbCQDoubleWriteEnable=true \(.*line 1\) needs .*install.*\n$/);
  assert.equal(existsSync(`${root}/store`), false);
});

test('the library is looked for where conda, Homebrew and Linux distributions put it', () => {
  const folders: Record<string, string[]> = {
    '/conda/lib': ['librocksdb.a', 'librocksdb.so'],
    '/opt/homebrew/lib': ['librocksdb.10.dylib'],
    '/usr/lib64': ['librocksdb.so.9', 'librocksdb.so.10', 'librocksdb_tools.so'],
  };
  assert.deepEqual(
    libraryFiles({ CONDA_PREFIX: '/conda' }, (folder) => folders[folder] ?? []),
    [
      '/conda/lib/librocksdb.so',
      '/opt/homebrew/lib/librocksdb.10.dylib',
      '/usr/lib64/librocksdb.so.10',
      '/usr/lib64/librocksdb.so.9',
    ],
  );
});
