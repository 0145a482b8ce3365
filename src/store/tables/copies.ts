// Reads and writes a table in one layout, regardless of what the other layouts contain.

import {
  crc32,
  GantryError,
  type JsonObject,
  type PrettyDocument,
  type PrettyValue,
  parseJson,
  prettyJson,
  toJsonBytes,
} from '../../common/index.ts';
import { type FileSystem, findSaved, makeDirectoryDurably, readWhole, saveDurably } from '../../io/index.ts';
import { type Database, isDatabase, openDatabase } from '../../io/rocksdb/index.ts';
import { isLightQueue } from '../index.ts';
import {
  databasePath,
  ENTRY_FIELDS,
  groupAt,
  objectOf,
  offsetsOf,
  type RowLayout,
  TABLE_NAMES,
  type TableCopy,
  type TableDependencies,
  type TableName,
  type TableSettings,
  tableFileName,
  versionOf,
} from './layouts.ts';
import { currentOffsets } from './light-offsets.ts';
import { rowFormats } from './row-formats.ts';
import { type CheckEntry, TableRows } from './table-rows.ts';

const FAMILY_OPTIONS = { compression: 'none', writeBufferBytes: 8 * 1024 * 1024 } as const;

export function openTableDatabase(
  deps: TableDependencies,
  root: string,
  layout: RowLayout,
  name: TableName,
  readOnly = false,
): Database {
  const path = databasePath(root, layout, name);
  const formats = readOnly ? [] : (layout === 'v1' ? [name] : TABLE_NAMES).flatMap((one) => rowFormats(layout, one));
  const families = Object.fromEntries(formats.map(({ family }) => [family, FAMILY_OPTIONS]));
  const setting = layout === 'v2' ? 'configManagerVersion=v2' : 'storeType=defaultRocksDB';
  return openDatabase(deps, path, {
    families,
    readOnly,
    damageLogger: deps.logger,
    neededBy: readOnly ? path : setting,
  });
}

/**
 * Changes nothing. Returns undefined if the layout doesn't have the table.
 * @throws GantryError if the table is there and can't be read.
 */
export function readCopy(
  deps: TableDependencies,
  root: string,
  name: TableName,
  { layout, enableLmq }: TableSettings,
  check?: CheckEntry,
): TableCopy | undefined {
  if (layout === 'json') {
    const read = (light: boolean) => readFile(deps, filePath(root, name, light), name, check);
    if (name !== 'consumerOffsets') return read(false);
    const light = read(true);
    if (light === undefined) return read(false);
    return enableLmq === false ? currentOffsets(deps.fs, read(false), light) : light;
  }
  if (!hasDatabase(deps.fs, databasePath(root, layout, name))) return undefined;
  const database = openTableDatabase(deps, root, layout, name, true);
  try {
    return new TableRows(database, layout, name, deps.logger).read(check);
  } finally {
    void database.close();
  }
}

function hasDatabase(fs: FileSystem, path: string): boolean {
  if (isDatabase(fs, path)) return true;
  if (!fs.list(path).some((file) => /\.(sst|log)$/.test(file) && fs.stat(`${path}/${file}`)!.size > 0)) return false;
  throw new GantryError('STORE_DAMAGED', `${path} has rows, but no file CURRENT. Restore the folder from a copy`);
}

/** Durably replaces a table in one layout. Damaged rows stay. */
export async function writeTable(
  deps: TableDependencies,
  root: string,
  name: TableName,
  json: JsonObject,
  { layout, enableLmq }: TableSettings,
): Promise<void> {
  makeDirectoryDurably(deps.fs, `${root}/config`);
  if (layout === 'json') {
    const light = enableLmq ?? deps.fs.stat(filePath(root, name, true)) !== undefined;
    saveDurably(deps.fs, filePath(root, name, light), fileText(name, json, light));
    return;
  }
  const database = openTableDatabase(deps, root, layout, name);
  try {
    const rows = new TableRows(database, layout, name, deps.logger);
    keepDamaged(deps.fs, rows.read());
    rows.saveSync(json as PrettyDocument);
    database.flushSync();
  } finally {
    await database.close();
  }
}

/** Copies damaged rows to `<database>.damaged`, because a new entry of the same name replaces its row. */
export function keepDamaged(fs: FileSystem, copy: TableCopy | undefined): void {
  if (copy === undefined || copy.damaged.length === 0) return;
  const path = `${copy.path}.damaged`;
  const before = Buffer.from(readWhole(fs, path) ?? []).toString();
  const kept = new Set(before.split('\n'));
  const lines = copy.damaged.map(({ key, value }) => `${key.toString('hex')} ${value.toString('hex')}`);
  const fresh = lines.filter((line) => !kept.has(line));
  if (fresh.length > 0) saveDurably(fs, path, `${before}${fresh.join('\n')}\n`);
}

/**
 * Writes the JSON file of a table that lives in RocksDB. The file gets a checksum, by which a later start can tell an
 * unchanged export from a file that a broker or a person has changed since.
 */
export function exportTable(fs: FileSystem, root: string, name: TableName, json: JsonObject, enableLmq: boolean): void {
  const gantryExport = crc32(toJsonBytes(parseJson(fileText(name, json, enableLmq), { exactLongs: true })));
  saveDurably(fs, filePath(root, name, enableLmq), fileText(name, { ...json, gantryExport }, enableLmq));
}

function filePath(root: string, name: TableName, enableLmq: boolean): string {
  return `${root}/config/${tableFileName(name, enableLmq)}`;
}

function readFile(
  { fs, logger }: TableDependencies,
  path: string,
  name: TableName,
  check?: CheckEntry,
): TableCopy | undefined {
  let copy: TableCopy | undefined;
  findSaved(fs, logger, path, (file) => {
    const { gantryExport, ...found } = file;
    check?.(file);
    versionOf(found);
    const json = name === 'consumerOffsets' ? withOneOffsetTable(found) : found;
    const read = name === 'consumerOffsets' ? offsetsOf : objectOf;
    for (const field of ENTRY_FIELDS[name]) {
      const entries = Object.entries(objectOf(json[field])).filter(([, entry]) => entry !== null);
      for (const [, entry] of entries) read(entry);
      json[field] = Object.fromEntries(entries);
    }
    const isExport = gantryExport !== undefined && gantryExport === crc32(toJsonBytes({ ...file, gantryExport: null }));
    copy = { layout: 'json', path, json, damaged: [], isExport };
    return undefined;
  });
  return copy;
}

/** Merges the offsets of light queues into `offsetTable`, and leaves out the fields and keys that no broker reads. */
function withOneOffsetTable({
  lmqOffsetTable,
  offsetTable,
  groupTopicMap,
  pullOffsetTable,
  ...others
}: JsonObject): JsonObject {
  const light = Object.entries(objectOf(lmqOffsetTable)).map(([key, offset]) => [key, { 0: offset }] as const);
  const entries = [...light, ...Object.entries(objectOf(offsetTable))].filter(([key]) => groupAt(key) > 0);
  return { ...others, offsetTable: Object.fromEntries(entries) };
}

export function fileText(name: TableName, json: JsonObject, enableLmq: boolean): string {
  if (name !== 'consumerOffsets') return prettyJson(json as PrettyValue);
  const offsetTable = new Map<string, PrettyValue>();
  const light = new Map<string, PrettyValue>();
  for (const [key, entry] of Object.entries(objectOf(json['offsetTable']))) {
    const offsets = offsetsOf(entry);
    const isLight = enableLmq && isLightQueue(key.slice(groupAt(key) + 1)) && offsets.size === 1 && offsets.has(0);
    if (isLight) light.set(key, offsets.get(0));
    else offsetTable.set(key, offsets);
  }
  return prettyJson({ ...json, offsetTable, lmqOffsetTable: enableLmq ? light : undefined } as PrettyValue);
}
