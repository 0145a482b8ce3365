// Reads and writes the JSON file of a table.

import { crc32, type JsonObject, type PrettyValue, prettyJson, toJsonBytes } from '../../common/index.ts';
import { type FileSystem, findSaved, makeDirectoryDurably, saveDurably } from '../../io/index.ts';
import { isLightQueue } from '../index.ts';
import {
  type CheckEntry,
  ENTRY_FIELDS,
  groupAt,
  objectOf,
  offsetsOf,
  type TableCopy,
  type TableDependencies,
  type TableName,
  tableFileName,
  versionOf,
} from './layouts.ts';
import { currentOffsets } from './light-offsets.ts';

/**
 * Changes nothing. Returns undefined if the table has no file. `hasLightFile` is as in `TableSettings`.
 * @throws GantryError if the file is there and can't be read.
 */
export function readFiles(
  deps: TableDependencies,
  root: string,
  name: TableName,
  hasLightFile?: boolean,
  check?: CheckEntry,
): TableCopy | undefined {
  const read = (light: boolean) => readFile(deps, filePath(root, name, light), name, check);
  if (name !== 'consumerOffsets') return read(false);
  const light = read(true);
  if (light === undefined) return read(false);
  return hasLightFile === false ? currentOffsets(deps.fs, read(false), light) : light;
}

/** Durably replaces the file of a table. */
export function writeTable(fs: FileSystem, root: string, name: TableName, json: JsonObject, isLight = false): void {
  makeDirectoryDurably(fs, `${root}/config`);
  saveDurably(fs, filePath(root, name, isLight), fileText(name, json, isLight));
}

function filePath(root: string, name: TableName, isLight: boolean): string {
  return `${root}/config/${tableFileName(name, isLight)}`;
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

function fileText(name: TableName, json: JsonObject, inLightFile: boolean): string {
  if (name !== 'consumerOffsets') {
    return prettyJson({
      ...Object.fromEntries(ENTRY_FIELDS[name].map((field) => [field, {}])),
      ...json,
    } as PrettyValue);
  }
  const offsetTable = new Map<string, PrettyValue>();
  const light = new Map<string, PrettyValue>();
  for (const [key, entry] of Object.entries(objectOf(json['offsetTable']))) {
    const offsets = offsetsOf(entry);
    const isLight = inLightFile && isLightQueue(key.slice(groupAt(key) + 1)) && offsets.size === 1 && offsets.has(0);
    if (isLight) light.set(key, offsets.get(0));
    else offsetTable.set(key, offsets);
  }
  return prettyJson({ ...json, offsetTable, lmqOffsetTable: inLightFile ? light : undefined } as PrettyValue);
}
