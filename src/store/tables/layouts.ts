// Describes the four ways in which RocketMQ keeps topics, groups and consumer offsets (docs/formats/config-files.md).
// Gantry writes only the JSON files, and imports the other three.

import { isJsonObject, type JsonObject, type JsonValue } from '../../common/index.ts';
import type { DiskDependencies, FileSystem } from '../../io/index.ts';
import { BROADCAST_SUFFIX } from '../../protocol/index.ts';
import { isLightQueue } from '../index.ts';

/**
 * `json` keeps each table in a JSON file, and `v1` in a database of its own. `single` has one database with families
 * for each table, and `v2` one database with binary keys.
 */
export const TABLE_LAYOUTS = ['json', 'v1', 'single', 'v2'] as const;
export type TableLayout = (typeof TABLE_LAYOUTS)[number];
export type RowLayout = Exclude<TableLayout, 'json'>;

export const TABLE_NAMES = ['topics', 'subscriptionGroups', 'consumerOffsets'] as const;
export type TableName = (typeof TABLE_NAMES)[number];

/** The fields of each table's JSON file that hold its entries. */
export const ENTRY_FIELDS: Readonly<Record<TableName, readonly [string, ...string[]]>> = {
  topics: ['topicConfigTable'],
  subscriptionGroups: ['subscriptionGroupTable', 'forbiddenTable'],
  consumerOffsets: ['offsetTable'],
};

export type TableDependencies = DiskDependencies;

export interface TableSettings {
  /** Where RocketMQ would keep the tables with these settings. It helps to choose among several copies. */
  readonly layout?: TableLayout | undefined;
  /** Whether the offsets belong in lmqConsumerOffset.json. By default that file is read if it exists. */
  readonly hasLightFile?: boolean | undefined;
}

/** Checks one entry, which is passed as a table that contains only this entry. @throws if the entry is not valid. */
export type CheckEntry = (json: JsonObject) => void;

/** This empty file shows that Gantry has imported the tables into their JSON files. */
export const IMPORTED = 'config/gantry-imported';

export interface DamagedRow {
  /** Names the database, the row and what is wrong with it. */
  readonly text: string;
  readonly key: Buffer;
}

/** The content of a table, as read from one layout. */
export interface TableCopy {
  readonly layout: TableLayout;
  readonly path: string;
  /** The table has the shape of its JSON file. The offsets of light queues are in `offsetTable` too. */
  readonly json: JsonObject;
  readonly damaged: readonly DamagedRow[];
  /** True for a file that an earlier release has exported from RocksDB, and that nobody has changed since. */
  readonly isExport?: boolean;
}

export function layoutOf(settings: {
  storeType?: string | undefined;
  configManagerVersion?: string | undefined;
  useSingleRocksDBForAllConfigs?: boolean | undefined;
}): TableLayout {
  if (settings.configManagerVersion === 'v2') return 'v2';
  if (settings.storeType?.toLowerCase() !== 'defaultrocksdb') return 'json';
  return settings.useSingleRocksDBForAllConfigs === true ? 'single' : 'v1';
}

/** With storeType=defaultRocksDB, RocketMQ imports the offsets only from consumerOffset.json, also with enableLmq. */
export function usesLightFile(settings: { storeType?: string | undefined; enableLmq?: boolean | undefined }): boolean {
  return settings.enableLmq === true && layoutOf({ storeType: settings.storeType }) === 'json';
}

export const PLACES: Record<TableLayout, string> = {
  json: 'JSON files',
  v1: 'RocksDB (config/topics, subscriptionGroups and consumerOffsets)',
  single: 'RocksDB (config/metadata)',
  v2: 'RocksDB (config/rdb)',
};

export function databasePath(root: string, layout: RowLayout, name: TableName): string {
  return `${root}/config/${{ v1: name, single: 'metadata', v2: 'rdb' }[layout]}`;
}

export function tableFileName(name: TableName, isLight = false): string {
  if (name === 'consumerOffsets') return isLight ? 'lmqConsumerOffset.json' : 'consumerOffset.json';
  return name === 'topics' ? 'topics.json' : 'subscriptionGroup.json';
}

/** Returns all files or folders that a layout may have for a table. */
export function tablePaths(root: string, layout: TableLayout, name: TableName): string[] {
  if (layout !== 'json') return [databasePath(root, layout, name)];
  const files = new Set([tableFileName(name), tableFileName(name, true)]);
  return [...files].flatMap((file) => [`${root}/config/${file}.bak`, `${root}/config/${file}`]);
}

/** Returns the layouts for which a store has files. Nothing is opened. */
export function layoutsIn(fs: FileSystem, root: string, names: readonly TableName[] = TABLE_NAMES): TableLayout[] {
  return TABLE_LAYOUTS.filter((layout) =>
    names.some((name) => tablePaths(root, layout, name).some((path) => fs.stat(path) !== undefined)),
  );
}

/** Returns the folders of RocksDB that hold tables. Nothing is opened. */
export function databasesIn(fs: FileSystem, root: string): string[] {
  const layouts = TABLE_LAYOUTS.filter((layout) => layout !== 'json');
  const paths = new Set(layouts.flatMap((layout) => TABLE_NAMES.map((name) => databasePath(root, layout, name))));
  return [...paths].filter((path) => fs.stat(path)?.isDirectory);
}

export { BROADCAST_SUFFIX };

/**
 * Returns the position of the "@" between topic and group. Clients choose the names of light queues, which may contain
 * an "@" too.
 */
export function groupAt(key: string): number {
  if (!isLightQueue(key)) return key.indexOf('@');
  return key.lastIndexOf('@', key.endsWith(BROADCAST_SUFFIX) ? key.length - BROADCAST_SUFFIX.length - 1 : key.length);
}

/** An absent value is treated as an empty object. @throws for any other value that is not an object. */
export function objectOf(value: JsonValue | undefined): JsonObject {
  if (value === undefined || value === null) return {};
  if (!isJsonObject(value)) throw new Error('an object is expected');
  return value;
}

/** Returns the offsets by queue id. @throws unless all ids and offsets are whole numbers. */
export function offsetsOf(value: JsonValue | undefined): Map<number, bigint> {
  const entries = Object.entries(objectOf(value)).filter(([, offset]) => offset !== null);
  return new Map(entries.map(([id, offset]) => [Number(wholeNumber(id, 32)), wholeNumber(offset, 64)]));
}

export function versionOf({ dataVersion }: JsonObject): { counter: number; stateVersion: number; timestamp: number } {
  const field = (name: string): number => Number(wholeNumber(objectOf(dataVersion)[name] ?? 0, 64));
  return { counter: field('counter'), stateVersion: field('stateVersion'), timestamp: field('timestamp') };
}

function wholeNumber(value: JsonValue, bits: number): bigint {
  const text = typeof value === 'object' ? 'an object' : String(value);
  if (/^\s*[+-]?\d+\s*$/.test(text) && BigInt.asIntN(bits, BigInt(text)) === BigInt(text)) return BigInt(text);
  throw new Error(`${text.slice(0, 40)} is no whole number of ${bits} bits`);
}
