// Runs `gantry store migrate`.

import { countOf } from '../../common/index.ts';
import { requireRocksDbLibrary } from '../../io/rocksdb/index.ts';
import { KIND_NAMES, type Migration, migrateStore } from '../../offline/index.ts';
import { Progress, print, printJson, usage } from '../../server/terminal/index.ts';
import { PLACES } from '../../store/tables/index.ts';
import type { OnlineOptions } from './migrate-online.ts';
import { openStore, type StoreOptions, withLock, withProgress } from './open.ts';
import { DRY_RUN, printEach, printJournal, printSettings } from './output.ts';

export async function migrate(directory: string | undefined, options: StoreOptions & OnlineOptions): Promise<void> {
  if ((directory === undefined) === (options.broker === undefined)) {
    usage('name either the directory of a stopped store, or a running broker with -b');
  }
  if (directory === undefined) return await (await import('./migrate-online.ts')).migrateOnline(options);
  const { to, yes: write = false } = options;
  if (to === 'rocksdb') requireRocksDbLibrary('--to rocksdb');
  let bar: Progress | undefined;
  const comparing = (done: number, total: number): void => {
    bar ??= new Progress('comparing');
    bar.update(done, total);
  };
  const migration = await withLock(await openStore(directory, options), write, (store) =>
    withProgress('building', (building) => migrateStore(store, { to, write, building, comparing })),
  ).finally(() => bar?.end());
  if (options.json) printJson({ ...migration, moved: migration.journal !== undefined });
  else printMigration(migration);
}

function printMigration({ to, tables, isNeeded, queues, units, settings, notes, journal }: Migration): void {
  printEach('note', notes, 'yellow');
  const parts = [`${countOf(units, 'unit')} of ${countOf(queues, 'queue')} to ${KIND_NAMES[to]}`];
  if (tables.from !== tables.to) parts.push(`topics, groups and offsets to ${PLACES[tables.to]}`);
  if (isNeeded) printEach(journal === undefined ? 'to move' : 'moved and checked', parts);
  else print(`There is nothing to move to ${KIND_NAMES[to]}.`);
  if (journal !== undefined) printJournal(journal);
  const isDryRun = isNeeded && journal === undefined;
  printSettings(isDryRun ? 'The broker will then need:' : 'Start the broker with:', settings);
  if (isDryRun) print(DRY_RUN);
}
