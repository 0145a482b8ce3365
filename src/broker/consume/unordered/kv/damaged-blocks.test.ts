import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { CollectingLogger, systemClock } from '../../../../common/index.ts';
import { nodeFileSystem } from '../../../../io/index.ts';
import { withLibrary } from '../../../../io/rocksdb/rows.test.support.ts';
import { PopRows } from './pop-rows.ts';

const FIRST_MS = 1_700_000_000_000;
const COUNT = 5000;
const ROW = { groupId: 'G', topicId: 'T', queueId: 0, retryFlag: 0, attemptTimes: 0, attemptId: '', suspend: false };

test('a damaged block of kvStore is named, and holds up no row behind it', withLibrary(), async (t) => {
  const path = mkdtempSync(`${tmpdir()}/gantry-kv-`);
  t.after(() => rmSync(path, { recursive: true }));
  const deps = { fs: nodeFileSystem, clock: systemClock, logger: new CollectingLogger() };
  const written = new PopRows(deps, path);
  for (let i = 0; i < COUNT; i++) written.put({ ...ROW, popTime: FIRST_MS, invisibleTime: 7 * i, offset: i }, [i]);
  await written.close();
  // An open moves the rows from the WAL into a table file.
  await new PopRows(deps, path).close();
  const table = `${path}/${readdirSync(path).find((name) => name.endsWith('.sst'))}`;
  const bytes = readFileSync(table);
  bytes[bytes.length >> 2]! ^= 0xff;
  writeFileSync(table, bytes);

  const rows = new PopRows(deps, path);
  t.after(() => rows.close());
  await assert.rejects(rows.find({}, COUNT), { code: 'STORE_DAMAGED' });
  const offsets = (await rows.findDue(0, FIRST_MS + 7 * COUNT, COUNT)).map(({ row }) => row!.offset);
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
