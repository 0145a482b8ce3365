// Writes tables as the rows of RocksDB that a Java broker would leave.

import { type JsonObject, silentLogger, systemClock, toJson } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { loadRows } from '../../io/rocksdb/rows.test.support.ts';
import { readFiles } from './files.ts';
import {
  databasePath,
  ENTRY_FIELDS,
  groupAt,
  objectOf,
  offsetsOf,
  type RowLayout,
  TABLE_NAMES,
  type TableName,
  tablePaths,
  versionOf,
} from './layouts.ts';

type Row = [family: string, key: string, value: string];

const hex = (text: string): string => Buffer.from(text).toString('hex');
const int = (value: number | bigint, bytes: number): string =>
  BigInt.asUintN(8 * bytes, BigInt(value))
    .toString(16)
    .padStart(2 * bytes, '0');
const sized = (name: string): string => int(Buffer.byteLength(name), 2) + hex(name);

function* textRows(layout: RowLayout, name: TableName, json: JsonObject): Generator<Row> {
  const family = layout === 'v1' ? 'default' : name.slice(0, -1);
  const versions = layout === 'v1' ? 'kvDataVersion' : `${family}Version`;
  if (json['dataVersion']) yield [versions, hex('kvDataVersionKey'), hex(toJson(json['dataVersion']))];
  for (const [i, field] of ENTRY_FIELDS[name].entries()) {
    for (const [key, entry] of Object.entries(objectOf(json[field]))) {
      const value = name === 'consumerOffsets' ? { offsetTable: entry } : entry;
      yield [i === 0 ? family : 'forbidden', hex(key), hex(toJson(value))];
    }
  }
}

function* binaryRows(name: TableName, json: JsonObject): Generator<Row> {
  const table = { consumerOffsets: '0001', topics: '0003', subscriptionGroups: '0004' }[name];
  const { stateVersion, timestamp, counter } = versionOf(json);
  const version = [stateVersion, timestamp, counter].map((value) => int(value, 8)).join('');
  if (json['dataVersion']) yield ['default', `01${table}01${hex('data_version')}`, version];
  for (const [i, field] of ENTRY_FIELDS[name].entries()) {
    const prefix = `${i === 0 ? '01' : '00'}${table}02`;
    for (const [key, entry] of Object.entries(objectOf(json[field]))) {
      if (name !== 'consumerOffsets') {
        yield ['default', prefix + sized(key), `01${hex(toJson(entry))}`];
        continue;
      }
      const names = `${sized(key.slice(groupAt(key) + 1))}01${sized(key.slice(0, groupAt(key)))}01`;
      for (const [queueId, offset] of offsetsOf(entry)) {
        yield ['default', prefix + names + int(queueId, 4), int(offset, 8)];
      }
    }
  }
}

/** Replaces the databases of these tables. */
export async function leaveRows(
  fs: FileSystem,
  root: string,
  layout: RowLayout,
  tables: Partial<Record<TableName, JsonObject | undefined>>,
): Promise<void> {
  const databases = new Map<string, Record<string, string[][]>>();
  for (const name of TABLE_NAMES) {
    const json = tables[name];
    if (json === undefined) continue;
    const path = databasePath(root, layout, name);
    const families = databases.get(path) ?? { default: [] };
    databases.set(path, families);
    for (const [family, ...row] of layout === 'v2' ? binaryRows(name, json) : textRows(layout, name, json)) {
      families[family] = [...(families[family] ?? []), row];
    }
  }
  for (const [path, families] of databases) await loadRows(fs, path, families);
}

/** Turns the JSON files of a store into rows. */
export async function turnIntoRows(fs: FileSystem, root: string, layout: RowLayout): Promise<void> {
  const deps = { fs, clock: systemClock, logger: silentLogger };
  await leaveRows(
    fs,
    root,
    layout,
    Object.fromEntries(TABLE_NAMES.map((name) => [name, readFiles(deps, root, name)?.json])),
  );
  for (const path of TABLE_NAMES.flatMap((name) => tablePaths(root, 'json', name))) {
    if (fs.stat(path) !== undefined) fs.remove(path);
  }
  fs.syncDirectory(`${root}/config`);
}
