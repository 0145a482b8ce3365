import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, FakeClock, onlyLogging } from '../../common/index.ts';
import { MemoryFileSystem, readWhole, writeWhole } from '../../io/index.ts';
import { EntryTable } from './entry-table.ts';

const PATH = '/store/config/gantryTest.json';
const CHANGES = `${PATH}.changes`;

/** Returns a table that is large enough for its changes to be appended. `reopen` reads the files as after a kill. */
async function largeTable() {
  const fs = new MemoryFileSystem();
  const logger = new CollectingLogger();
  fs.makeDirectory('/store');
  const reopen = (): EntryTable => {
    const table = new EntryTable(
      { fs, ...onlyLogging(logger), clock: new FakeClock(), folder: '/store/config' },
      'gantryTest.json',
    );
    table.load();
    return table;
  };
  const table = reopen();
  const save = (key: string, value: number | undefined): Promise<void> => {
    table.adoptEntry(key, value === undefined ? undefined : { value });
    return table.saved();
  };
  for (let i = 0; i < 1000; i++) table.adoptEntry(`key${i}`, { text: 'x'.repeat(60) });
  await table.saved();
  const text = (path: string): string => Buffer.from(readWhole(fs, path)!).toString();
  return { fs, logger, reopen, save, table, text };
}

test('a change of a large table writes only that entry, and a start finds it', async () => {
  const { reopen, save, text } = await largeTable();
  const before = text(PATH);
  await save('__proto__', 1);
  await save('key1', 2);
  await save('key2', undefined);
  assert.equal(text(PATH), before);
  assert.ok(text(CHANGES).length < 200);
  const found = reopen();
  assert.deepEqual([found.entry('key1')?.['value'], found.entry('key2'), found.size], [2, undefined, 1000]);
});

test('a graceful shutdown leaves the whole table in its own file, and so do many changes', async () => {
  const { fs, save, table, text } = await largeTable();
  await save('new', 1);
  for (let round = 0; round < 3 && fs.stat(CHANGES) !== undefined; round++) {
    for (let i = 0; i < 1000; i++) table.adoptEntry(`key${i}`, { text: 'y'.repeat(100) });
    await table.saved();
  }
  assert.equal(fs.stat(CHANGES), undefined);
  await save('last', 7);
  assert.ok(fs.stat(CHANGES));
  await table.persistLast();
  assert.deepEqual([fs.stat(CHANGES), JSON.parse(text(PATH)).table.last], [undefined, { value: 7 }]);
});

test('a torn or corrupt line costs only its own changes', async () => {
  const { fs, logger, reopen, save, text } = await largeTable();
  for (const key of ['a', 'b', 'c']) await save(key, 1);
  writeWhole(fs, CHANGES, text(CHANGES).replace('"a"', '"A"').slice(0, -3));
  const found = reopen();
  assert.deepEqual([...found.keys()].slice(1000), ['b']);
  assert.deepEqual(logger.texts('warn'), [`line 2 of ${CHANGES} is corrupt, and is ignored`]);
});

test('changes are not applied to a file that an earlier release has written since', async () => {
  const { fs, reopen, save } = await largeTable();
  await save('a', 1);
  writeWhole(fs, PATH, '{"table":{"a":{"value":2}}}');
  const found = reopen();
  assert.equal(found.entry('a')?.['value'], 2);
  await found.saved();
  assert.equal(fs.stat(CHANGES), undefined);
});
