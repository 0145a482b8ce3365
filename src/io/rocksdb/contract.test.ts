// The same calls against the library and its simulation.

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { type TestContext, test } from 'node:test';
import { type Random, SeededRandom } from '../../common/index.ts';
import { type FileSystem, MemoryFileSystem, nodeFileSystem } from '../index.ts';
import { type Database, type DatabaseOptions, isDatabase, openDatabase, WriteBatch } from './index.ts';
import { rowsOf, withLibrary } from './rows.test.support.ts';

const families = {
  default: { compression: 'lz4', compactionStyle: 'universal' },
  other: { compression: 'zstd' },
} as const;
const hex = (text: string): Buffer => Buffer.from(text, 'hex');
const put = (db: Database, key: string): WriteBatch => new WriteBatch().put(db.family('other'), hex(key), hex(key));

type Body = (open: (options?: Partial<DatabaseOptions>) => Database, fs: FileSystem, path: string) => Promise<void>;

function onBoth(name: string, body: Body): void {
  const run = (fs: FileSystem, path: string) =>
    body((options) => openDatabase({ fs }, path, { families, neededBy: 'this test', ...options }), fs, path);
  test(`simulated: ${name}`, () => run(new MemoryFileSystem(), '/store/db'));
  test(`library: ${name}`, withLibrary(), (t: TestContext) => {
    const folder = mkdtempSync(`${tmpdir()}/gantry-rocksdb-`);
    t.after(() => rmSync(folder, { recursive: true }));
    return run(nodeFileSystem, `${folder}/db`);
  });
}

function randomKey(random: Random): string {
  return Array.from({ length: random.int(4) }, () => ['00', '7f', '80', 'ff'][random.int(4)]).join('');
}

/** Makes the same changes in a batch and in `model`. */
function randomBatch(random: Random, db: Database, model: Map<string, string>[]): WriteBatch {
  const batch = new WriteBatch();
  for (let left = random.int(8); left > 0; left--) {
    const family = db.families[random.int(2)]!;
    const rows = model[family.id]!;
    const key = randomKey(random);
    const other = randomKey(random);
    const kind = random.int(20);
    if (kind === 0) {
      batch.deleteRange(family, hex(key), hex(other));
      for (const each of rows.keys()) if (each >= key && each < other) rows.delete(each);
    } else if (kind < 4) {
      batch.delete(family, hex(key));
      rows.delete(key);
    } else {
      rows.set(key, other.repeat(random.int(100)));
      batch.put(family, hex(key), hex(rows.get(key)!));
    }
  }
  return batch;
}

onBoth('seeded writes, reads, flushes and restarts agree with a model', async (open) => {
  const random = new SeededRandom(19);
  const model = [new Map<string, string>(), new Map<string, string>()];
  let db = open();
  for (let round = 1; round <= 120; round++) {
    const calls = Array.from({ length: 6 }, () => {
      const durability = random.int(30) === 0 ? 'synced' : (['no-wal', 'wal'] as const)[random.int(2)]!;
      return db[random.int(5) === 0 ? 'writeSync' : 'write'](randomBatch(random, db, model), durability);
    });
    const family = db.families[random.int(2)]!;
    if (round % 25 === 0) calls.push(db.compact(family));
    if (round % 20 === 0) calls.push(db.flush(), db.close());
    await Promise.all(calls);
    if (round % 20 === 0) db = open();

    const from = randomKey(random);
    const to = random.int(3) ? randomKey(random) : undefined;
    const reverse = random.int(2) === 0;
    const rows = model[family.id]!;
    const expected = [...rows].filter(([key]) => key >= from && key < (to ?? 'z')).sort();
    const seen: string[][] = [];
    const range = { from: hex(from), reverse, ...(to !== undefined && { to: hex(to) }) };
    await db[round % 2 ? 'scan' : 'scanSync'](
      family,
      range,
      (k, v) => seen.push([k.toString('hex'), v.toString('hex')]) < 9,
    );
    assert.deepEqual(seen, (reverse ? expected.reverse() : expected).slice(0, 9), `round ${round}`);
    assert.equal((await db[round % 2 ? 'get' : 'getSync'](family, hex(from)))?.toString('hex'), rows.get(from));
  }
  await db.close();
});

onBoth('a write without the WAL lasts only if it was flushed', async (open) => {
  let db = open();
  const written = db.write(put(db, '01'), 'no-wal');
  db.flushSync();
  await Promise.all([written, db.write(put(db, '02'), 'wal'), db.write(put(db, '03'), 'no-wal'), db.close()]);
  db = open({ families: {} });
  assert.deepEqual(
    rowsOf(db)['other']!.map(([key]) => key),
    ['01', '02'],
  );
  await db.close();
});

onBoth('close waits for a thousand calls under way, and refuses later ones', async (open) => {
  const db = open();
  const family = db.family('other');
  const keys = Array.from({ length: 1200 }, (_, i) => i.toString(16).padStart(4, '0'));
  await Promise.all(keys.map((key) => db.write(put(db, key), 'synced')));
  let scanned = 0;
  const values = Promise.all(keys.map((key) => db.get(family, hex(key))));
  const others = [
    db.scan(family, {}, () => ++scanned > 0),
    db.write(put(db, 'ff'), 'wal'),
    db.compact(family),
    db.flush(),
  ];
  await Promise.all([db.close(), db.close(), ...others]);
  assert.deepEqual(await values, keys.map(hex));
  assert.equal(scanned, keys.length, 'a scan does not see later writes');
  await assert.rejects(db.get(family, hex('00')), { code: 'STORE_CLOSED' });
  assert.throws(() => db.writeSync(put(db, '00'), 'wal'), { code: 'STORE_CLOSED' });
});

onBoth('a reader changes nothing, also beside a writer', async (open, fs, path) => {
  assert.throws(() => open({ readOnly: true }), /no such database/);
  assert.equal(isDatabase(fs, path), false);
  const writer = open();
  await writer.write(put(writer, '01'), 'wal');
  const files = () => fs.list(path).map((name) => [name, fs.stat(`${path}/${name}`)]);
  const before = files();
  const reader = open({ readOnly: true, families: { absent: {} } });
  assert.deepEqual(rowsOf(reader), { default: [], other: [['01', '01']] });
  assert.equal(reader.getSync(reader.family('absent'), hex('01')), undefined);
  await assert.rejects(
    reader.scan(reader.family('other'), {}, () => assert.fail('of the visitor')),
    /of the visitor/,
  );
  await assert.rejects(reader.write(put(reader, '02'), 'wal'), /reading only/);
  await reader.close();
  assert.deepEqual(files(), before);
  await writer.close();
});
