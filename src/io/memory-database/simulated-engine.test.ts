import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../../common/index.ts';
import { MemoryFileSystem } from '../index.ts';
import { type Database, openDatabase, WriteBatch } from '../rocksdb/index.ts';
import { rowsOf } from '../rocksdb/rows.test.support.ts';

const open = (fs: MemoryFileSystem): Database =>
  openDatabase({ fs }, '/db', { families: { other: {} }, neededBy: 'this test' });

/** One row in each family, over several pages of the disk. */
function batchOf(db: Database, n: number): WriteBatch {
  return db.families.reduce(
    (batch, family) => batch.put(family, Buffer.of(n), Buffer.alloc(3000, n)),
    new WriteBatch(),
  );
}

test('a power cut at any point keeps the durable batches, and whole later ones without a gap', () => {
  let lost = 0;
  for (let seed = 0; seed < 150; seed++) {
    const fs = new MemoryFileSystem();
    const random = new SeededRandom(seed);
    const usesWal = seed % 2 === 0;
    let written = 0;
    let durable = 0;
    fs.powerOffAfter(random.int(90));
    assert.throws(() => {
      for (let db = open(fs); written < 250;) {
        db.writeSync(batchOf(db, written++), usesWal ? 'wal' : 'no-wal');
        if (random.int(3) > 0) continue;
        if (usesWal) db.writeSync(new WriteBatch(), 'synced');
        else db.flushSync();
        durable = written;
        if (random.int(8) === 0) db = open(fs);
      }
    }, /power/);
    fs.powerCut(random);
    const rows = rowsOf(open(fs));
    const kept = rows['default']!.map(([key]) => Number.parseInt(key!, 16));
    assert.deepEqual(rows['other'], rows['default']);
    assert.deepEqual(kept, [...kept.keys()]);
    assert.ok(kept.length >= durable, `seed ${seed}`);
    lost += written - kept.length;
  }
  assert.ok(lost > 100);
});

test('a failed write fails those behind it, and writes that wait together share a sync', async () => {
  const fs = new MemoryFileSystem();
  const db = open(fs);
  const writeMany = () => Array.from({ length: 50 }, (_, n) => db.write(batchOf(db, n), 'synced'));
  fs.fail({ operation: 'write', code: 'DISK_FULL' });
  await Promise.all(writeMany().map((write) => assert.rejects(write, { code: 'DISK_FULL' })));
  assert.deepEqual(rowsOf(db), { default: [], other: [] });
  const operations: string[] = [];
  fs.onOperation = (operation) => operations.push(operation);
  await Promise.all(writeMany());
  assert.equal(operations.filter((operation) => operation === 'sync').length, 2);
});
