// Imports the tables that a store has in RocksDB into JSON files, and sets the databases aside.
//
// The outdated copies are set aside first, then the files are written, and the databases that were read go last. So
// after a crash at any point, a table has either its database, or its file, or both with the same content. RocketMQ
// must find no database afterwards: it would add the file's entries to the old rows, and so bring deleted ones back.

import { type FileSystem, makeDirectoryDurably, replaceWhole } from '../../io/index.ts';
import { readFiles, writeTable } from './files.ts';
import { importable, readTable } from './find.ts';
import {
  type CheckEntry,
  databasesIn,
  IMPORTED,
  layoutsIn,
  TABLE_LAYOUTS,
  TABLE_NAMES,
  type TableDependencies,
  type TableName,
  type TableSettings,
  tableFileName,
  tablePaths,
} from './layouts.ts';

export const V2_ADVICE = 'Remove configManagerVersion=v2 before a return to Java, which would not read the JSON files';

/** The caller holds the store's lock. @throws GantryError as `readTable`, before anything is changed; IO, DISK_FULL */
export function importTables(
  deps: TableDependencies,
  root: string,
  settings: TableSettings,
  checks: Partial<Record<TableName, CheckEntry>> = {},
): void {
  const { fs, logger } = deps;
  if (databasesIn(fs, root).length === 0) return;
  const tables = TABLE_NAMES.map((name) => ({ name, table: readTable(deps, root, name, settings, checks[name]) }));
  const imported = tables.flatMap(({ name, table }) => (table && table.layout !== 'json' ? { name, table } : []));
  const sources = new Set(imported.map(({ table }) => table.path));
  // A database that can't be read stays in place, where each start names it.
  const staying = tables.flatMap(({ name, table }) =>
    TABLE_LAYOUTS.filter((one) => one !== 'json' && table?.unreadable.has(one)).flatMap((one) =>
      tablePaths(root, one, name),
    ),
  );
  for (const { table } of tables) if (table?.unreadable.size) logger.warn(table.notes.at(-1)!);
  for (const { text } of imported.flatMap(({ table }) => table.damaged)) {
    logger.error(`${text}; it is left out, and stays in the old copy`, { code: 'CONFIG_FILE' });
  }
  const databases = databasesIn(fs, root).filter((path) => !staying.includes(path));
  if (databases.length + imported.length === 0) return;
  const hasV2 = settings.layout === 'v2' || layoutsIn(fs, root).includes('v2');
  const aside = asideFolder(fs, root);
  const oldFiles = imported.flatMap(({ name }) => tablePaths(root, 'json', name));
  setAside(fs, root, [...databases.filter((path) => !sources.has(path)), ...oldFiles], aside);
  // The topics come last, because their file shows that a table without a file is empty (find.ts).
  for (const { name, table } of imported.toReversed()) {
    writeTable(fs, root, name, importable(table.json), settings.hasLightFile);
  }
  replaceWhole(fs, `${root}/${IMPORTED}`, '');
  setAside(fs, root, databases, aside);
  const what =
    imported.length === 0
      ? 'topics, groups and offsets are read from their JSON files'
      : `topics, groups and offsets were imported from RocksDB (${[...sources].join(', ')}) into JSON files`;
  logger.warn(`${what}; their other copies were moved to ${aside}${hasV2 ? `. ${V2_ADVICE}` : ''}`);
}

/**
 * Moves the offsets from lmqConsumerOffset.json into consumerOffset.json. The first file is then set aside, because a
 * later start with enableLmq would prefer it. Unlike Gantry, RocketMQ goes on with whatever the second file has.
 */
export function leaveLightFile(deps: TableDependencies, root: string): void {
  const { fs, logger } = deps;
  const name = 'consumerOffsets';
  const light = `${root}/config/${tableFileName(name, true)}`;
  const paths = [`${light}.bak`, light].filter((path) => fs.stat(path) !== undefined);
  if (paths.length === 0) return;
  const { json, path } = readFiles(deps, root, name, false)!;
  const aside = asideFolder(fs, root);
  writeTable(fs, root, name, json, false);
  setAside(fs, root, paths, aside);
  const what = path === light ? 'the consumer offsets are taken over from it' : `${path} is newer, and is used`;
  logger.warn(`enableLmq is off or storeType is defaultRocksDB, so ${light} was moved to ${aside}; ${what}`);
}

function asideFolder(fs: FileSystem, root: string): string {
  const parent = `${root}/config/gantry-old`;
  return `${parent}/${Math.max(0, ...fs.list(parent).map((name) => Number(name) || 0)) + 1}`;
}

function setAside(fs: FileSystem, root: string, paths: readonly string[], aside: string): void {
  makeDirectoryDurably(fs, aside);
  for (const path of paths.filter((one) => fs.stat(one) !== undefined)) {
    fs.rename(path, `${aside}${path.slice(path.lastIndexOf('/'))}`);
    fs.syncDirectory(aside);
    fs.syncDirectory(`${root}/config`);
  }
}
