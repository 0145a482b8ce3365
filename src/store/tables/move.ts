// Finds a table in whatever layouts a store has, and moves it into one of them.
//
// A move first makes all three tables durable in the new layout. Then it sets the other copies aside, so that they
// can't become outdated. If the process is killed in between, the next move finds several copies, of which none is
// newer than the one just written.
//
// If copies disagree, their versions decide, and the log names the entries. Unknown fields of topics and groups move
// along; those at the top of a file stay in the old copy. A start on JSON files leaves a database that it can't read
// alone, with a warning. It is refused if no table has a file, or if one has none and a move was interrupted.

import { errorText, type JsonObject } from '../../common/index.ts';
import { type FileSystem, makeDirectoryDurably, removeDurably, saveDurably } from '../../io/index.ts';
import { fileText, keepDamaged, readCopy, writeTable } from './copies.ts';
import {
  layoutsIn,
  TABLE_NAMES,
  type TableCopy,
  type TableDependencies,
  type TableLayout,
  type TableName,
  type TableSettings,
  tableFileName,
  tablePaths,
  versionOf,
} from './layouts.ts';
import { mergeCopies } from './merge.ts';
import type { CheckEntry } from './table-rows.ts';

/** This file exists during a move. A table without a JSON file may then have its only copy in RocksDB. */
const MOVING = 'config/gantry-moving';

/** `layout` and `path` are those of the copy that the settings name, or else of the newest one. */
export interface FoundTable extends TableCopy {
  /** The copies that were merged into this table. */
  readonly copies: readonly TableCopy[];
  /** The layouts with a copy that can't be read. */
  readonly unreadable: readonly TableLayout[];
  /** Notes for the operator on where the copies disagree, and which copies can't be read. */
  readonly notes: readonly string[];
}

/**
 * Returns the table as a broker with these settings would take it, or undefined if no layout has it. Changes nothing.
 * @throws GantryError if a copy can't be read, unless the configured layout has a readable copy.
 */
export function readTable(
  deps: TableDependencies,
  root: string,
  name: TableName,
  settings: Partial<TableSettings> = {},
  check?: CheckEntry,
): FoundTable | undefined {
  const found: TableCopy[] = [];
  const failures = new Map<TableLayout, unknown>();
  for (const layout of layoutsIn(deps.fs, root, [name])) {
    try {
      const copy = readCopy(deps, root, name, { ...settings, layout }, check);
      if (copy !== undefined) found.push(copy);
    } catch (error) {
      failures.set(layout, error);
    }
  }
  // A JSON file that was exported from a database is used only if there is no other copy.
  const copies = found.length + failures.size > 1 ? found.filter((copy) => copy.isExport !== true) : found;
  copies.sort((a, b) => versionOf(a.json).timestamp - versionOf(b.json).timestamp);
  const own = copies.find(({ layout }) => layout === settings.layout) ?? copies.at(-1);
  const isNamed = own !== undefined && own.layout === (settings.layout ?? own.layout);
  if (found.length === 0 && failures.size > 0 && !failures.has('json') && isKeptInFiles(deps, root, settings)) {
    const notes = [...failures.values()].map(
      (error) => `the table ${name} has no file, and begins empty. Another copy cannot be read: ${errorText(error)}`,
    );
    const path = `${root}/config/${tableFileName(name, settings.enableLmq)}`;
    return { layout: 'json', path, json: {}, damaged: [], copies: [], unreadable: [...failures.keys()], notes };
  }
  if (failures.size > 0 && !isNamed) throw [...failures.values()].at(-1);
  if (own === undefined) return undefined;
  const { json, notes } = mergeCopies(
    name,
    own,
    copies.filter((copy) => copy !== own),
  );
  for (const error of failures.values()) {
    notes.push(`${own.path} is used. Another copy may be newer, but cannot be read: ${errorText(error)}`);
  }
  return {
    ...own,
    json,
    damaged: copies.flatMap((copy) => copy.damaged),
    copies,
    unreadable: [...failures.keys()],
    notes,
  };
}

/**
 * Returns whether a broker has run on the JSON files. Such a broker writes no file for a table that has never changed,
 * so a missing file then means an empty table.
 */
function isKeptInFiles(deps: TableDependencies, root: string, { layout }: Partial<TableSettings>): boolean {
  if (layout !== 'json' || deps.fs.stat(`${root}/${MOVING}`) !== undefined) return false;
  return TABLE_NAMES.some((name) => readCopy(deps, root, name, { layout })?.isExport === false);
}

type Checks = Partial<Record<TableName, CheckEntry | undefined>>;

/** Moves all tables into the configured layout, and logs what it does. The caller holds the store's lock. */
export async function moveTables(
  deps: TableDependencies,
  root: string,
  settings: TableSettings,
  checks: Checks,
): Promise<void> {
  await moveAll(deps, root, settings, checks);
  removeDurably(deps.fs, `${root}/${MOVING}`);
  if (settings.layout === 'json' && settings.enableLmq === false) await leaveLightFile(deps, root, settings);
}

/**
 * Moves the offsets from lmqConsumerOffset.json into consumerOffset.json. The first file is then set aside, because a
 * later start with enableLmq would prefer it. Unlike Gantry, RocketMQ goes on with whatever the second file has.
 */
async function leaveLightFile(deps: TableDependencies, root: string, settings: TableSettings): Promise<void> {
  const { fs, logger } = deps;
  const name = 'consumerOffsets';
  const light = `${root}/config/${tableFileName(name, true)}`;
  const paths = [`${light}.bak`, light].filter((path) => fs.stat(path) !== undefined);
  if (paths.length === 0) return;
  const { json, path } = readCopy(deps, root, name, settings)!;
  const aside = asideFolder(fs, root);
  await writeTable(deps, root, name, json, settings);
  setAside(fs, root, paths, aside);
  const what = path === light ? 'the consumer offsets are taken over from it' : `${path} is newer, and is used`;
  logger.warn(`enableLmq is off, so ${light} was moved to ${aside}; ${what}`);
}

async function moveAll(deps: TableDependencies, root: string, settings: TableSettings, checks: Checks): Promise<void> {
  const { fs, logger } = deps;
  const others = layoutsIn(fs, root).filter((layout) => layout !== settings.layout);
  if (others.length === 0) return;
  const tables = TABLE_NAMES.map((name) => ({ name, table: readTable(deps, root, name, settings, checks[name]) }));
  const aside = asideFolder(fs, root);
  const staying = new Set<string>();
  const outdated: string[] = [];
  for (const { name, table } of tables) {
    if (table === undefined) continue;
    for (const note of table.notes) logger.warn(note);
    const hasFile = table.copies.some(({ layout }) => layout === 'json');
    for (const layout of [...table.unreadable, ...(hasFile ? [] : ['json' as const])]) {
      for (const path of tablePaths(root, layout, name)) staying.add(path);
    }
    await moveTable(deps, root, name, table, settings, aside);
    // A later start with enableLmq would prefer lmqConsumerOffset.json, which may be an old export, to the file just
    // written. So that file is set aside.
    const isFromRows = settings.layout === 'json' && table.copies.some(({ layout }) => layout !== 'json');
    if (name === 'consumerOffsets' && isFromRows && settings.enableLmq === false) {
      outdated.push(...['.bak', ''].map((ending) => `${root}/config/${tableFileName(name, true)}${ending}`));
    }
  }
  const paths = new Set(others.flatMap((layout) => TABLE_NAMES.flatMap((name) => tablePaths(root, layout, name))));
  const old = [...outdated, ...[...paths].filter((path) => !staying.has(path))].filter((path) => fs.stat(path));
  if (old.length === 0) return;
  // The files that were read are moved last. Otherwise a start after a kill could find only an older file, such as a
  // `.bak` or the other file of offsets, and take it for the table.
  const read = tables.flatMap(({ table }) => table?.copies.flatMap(({ path }) => [`${path}.bak`, path]) ?? []);
  old.sort((a, b) => read.indexOf(a) - read.indexOf(b));
  setAside(fs, root, old, aside);
  logger.warn(
    `topics, groups and offsets now lie only in ${PLACES[settings.layout]}; their other copies were moved to ${aside}`,
  );
}

export const PLACES: Record<TableLayout, string> = {
  json: 'JSON files',
  v1: 'RocksDB (config/topics, subscriptionGroups and consumerOffsets)',
  single: 'RocksDB (config/metadata)',
  v2: 'RocksDB (config/rdb)',
};

async function moveTable(
  deps: TableDependencies,
  root: string,
  name: TableName,
  table: FoundTable,
  settings: TableSettings,
  aside: string,
): Promise<void> {
  const own = table.copies.find(({ layout }) => layout === settings.layout);
  const others = table.copies.filter((copy) => copy !== own);
  if (others.length === 0) return;
  if (deps.fs.stat(`${root}/${MOVING}`) === undefined) saveDurably(deps.fs, `${root}/${MOVING}`, '');
  for (const { text } of others.flatMap((copy) => copy.damaged)) deps.logger.error(`${text}; it stays in the old copy`);
  if (own !== undefined) {
    keepDamaged(deps.fs, own);
    makeDirectoryDurably(deps.fs, aside);
    saveDurably(deps.fs, `${aside}/${name}.before.json`, fileText(name, own.json, false));
  }
  await writeTable(deps, root, name, importable(table.json), settings);
}

/** Raises a counter of 0 to 1, because RocketMQ never imports a table whose counter is 0. */
export function importable(json: JsonObject): JsonObject {
  const version = versionOf(json);
  return version.counter > 0 ? json : { ...json, dataVersion: { ...version, counter: 1 } };
}

function asideFolder(fs: FileSystem, root: string): string {
  const parent = `${root}/config/gantry-old`;
  return `${parent}/${Math.max(0, ...fs.list(parent).map((name) => Number(name) || 0)) + 1}`;
}

function setAside(fs: FileSystem, root: string, paths: readonly string[], aside: string): void {
  makeDirectoryDurably(fs, aside);
  for (const path of paths) {
    fs.rename(path, `${aside}${path.slice(path.lastIndexOf('/'))}`);
    fs.syncDirectory(aside);
    fs.syncDirectory(`${root}/config`);
  }
}
