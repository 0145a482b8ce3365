import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { CollectingLogger } from '../../../common/index.ts';
import { MemoryFileSystem, nodeFileSystem } from '../../../io/index.ts';
import { openDatabase } from '../../../io/rocksdb/index.ts';
import { loadRows, withLibrary } from '../../../io/rocksdb/rows.test.support.ts';
import { timeKey } from './damaged-blocks.ts';
import { PopRows } from './pop-rows.ts';

const FIRST_MS = 1_700_000_000_000;
const COUNT = 5000;

function rowAt(offset: number): string[] {
  const row = { popTime: FIRST_MS, groupId: 'G', topicId: 'T', queueId: 0, attemptTimes: 0 };
  const value = JSON.stringify({ ...row, invisibleTime: 7 * offset, offset });
  return [timeKey(FIRST_MS + 7 * offset).toString('hex'), Buffer.from(value).toString('hex')];
}

async function offsetsIn(rows: PopRows): Promise<number[]> {
  const pages = await Array.fromAsync(rows.pages());
  await rows.close();
  return pages.flat().map(({ offset }) => offset);
}

test('a row that describes no pop is named, and the others are read', async () => {
  const deps = { fs: new MemoryFileSystem(), logger: new CollectingLogger() };
  await loadRows(deps.fs, '/kvStore', { popState: [rowAt(0), [rowAt(1)[0]!, '7b7d'], rowAt(2)] });
  const rows = new PopRows(deps, '/kvStore');
  assert.deepEqual([await offsetsIn(rows), rows.isDamaged], [[0, 2], true]);
  assert.match(deps.logger.texts('error').join(), new RegExp(`/kvStore: the row ${rowAt(1)[0]} describes no`));
});

test('a damaged block of kvStore is named, and holds up no row behind it', withLibrary(), async (t) => {
  const folder = mkdtempSync(`${tmpdir()}/gantry-kv-`);
  t.after(() => rmSync(folder, { recursive: true }));
  const path = `${folder}/kvStore`;
  const deps = { fs: nodeFileSystem, logger: new CollectingLogger() };
  await loadRows(deps.fs, path, { popState: Array.from({ length: COUNT }, (_, offset) => rowAt(offset)) });
  // An open moves the rows from the WAL into a table file.
  await openDatabase(deps, path, { families: {}, neededBy: 'this test' }).close();
  const table = `${path}/${readdirSync(path).find((name) => name.endsWith('.sst'))}`;
  const bytes = readFileSync(table);
  bytes[bytes.length >> 2]! ^= 0xff;
  writeFileSync(table, bytes);

  const offsets = await offsetsIn(new PopRows(deps, path));
  const gap = offsets.findIndex((offset, i) => offset !== i);
  const lost = COUNT - offsets.length;
  assert.ok(gap > 0 && lost < COUNT / 10, `${lost} rows are lost from ${gap} on`);
  assert.deepEqual(
    offsets.slice(gap),
    Array.from({ length: COUNT - gap - lost }, (_, i) => gap + lost + i),
  );
  const from = new Date(FIRST_MS + 7 * (gap - 1)).toISOString();
  assert.match(deps.logger.texts('error').join(), new RegExp(`due from ${from} to \\S+ may not come back: .*${path}`));
});
