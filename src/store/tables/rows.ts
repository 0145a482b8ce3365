// Reads a table from the rows of RocksDB that RocketMQ or an earlier release has left (docs/formats/config-files.md).

import { errorText, GantryError, type JsonObject, parseJson, setOwn } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { type Database, isDatabase, type KeyRange, openDatabase } from '../../io/rocksdb/index.ts';
import {
  type CheckEntry,
  type DamagedRow,
  databasePath,
  ENTRY_FIELDS,
  groupAt,
  objectOf,
  offsetsOf,
  type RowLayout,
  type TableCopy,
  type TableDependencies,
  type TableName,
  versionOf,
} from './layouts.ts';

/** The rows for one field of a table's JSON file. The data version is one entry without a name. */
interface RowFormat {
  readonly field: string;
  readonly family: string;
  readonly range: KeyRange;
  /** Returns the entry, or the part of it that the row holds. @throws if the row is damaged. */
  read(key: Buffer, value: Buffer): [name: string, entry: JsonObject];
}

const VERSION_FIELD = 'dataVersion';
/** An error message shows at most this many characters of a key. */
const SHOWN_CHARS = 300;

/**
 * Changes nothing. Returns undefined if the layout has no rows of the table.
 * @throws GantryError if the database is there and can't be read.
 */
export function readRows(
  deps: TableDependencies,
  root: string,
  layout: RowLayout,
  name: TableName,
  check?: CheckEntry,
): TableCopy | undefined {
  const path = databasePath(root, layout, name);
  if (!hasDatabase(deps.fs, path)) return undefined;
  const database = openDatabase(deps, path, {
    families: {},
    readOnly: true,
    damageLogger: deps.logger,
    neededBy: path,
  });
  try {
    const json: JsonObject = {};
    const damaged: DamagedRow[] = [];
    for (const format of layout === 'v2' ? binaryFormats(name) : textFormats(layout, name)) {
      const entries = readField(database, format, damaged, check);
      if (Object.keys(entries).length > 0) json[format.field] = format.field === VERSION_FIELD ? entries['']! : entries;
    }
    return damaged.length + Object.keys(json).length === 0 ? undefined : { layout, path, json, damaged };
  } finally {
    void database.close();
  }
}

function hasDatabase(fs: FileSystem, path: string): boolean {
  if (isDatabase(fs, path)) return true;
  if (!fs.list(path).some((file) => /\.(sst|log)$/.test(file) && fs.stat(`${path}/${file}`)!.size > 0)) return false;
  throw new GantryError('STORE_DAMAGED', `${path} has rows, but no file CURRENT. Restore the folder from a copy`);
}

function readField(database: Database, format: RowFormat, damaged: DamagedRow[], check?: CheckEntry): JsonObject {
  const entries: Record<string, JsonObject> = {};
  const family = database.families.find((one) => one.name === format.family);
  // RocketMQ creates a family with its first row.
  if (family === undefined) return entries;
  database.scanSync(family, format.range, (key, value) => {
    try {
      const [name, entry] = format.read(key, value);
      if (format.field !== VERSION_FIELD) check?.({ [format.field]: { [name]: entry } });
      if (Object.hasOwn(entries, name)) Object.assign(entries[name]!, entry);
      else setOwn(entries, name, entry);
    } catch (error) {
      const place = `${database.path}: the row ${JSON.stringify(key.toString().slice(0, SHOWN_CHARS))} of ${format.field}`;
      damaged.push({ text: `${place} cannot be understood (${errorText(error)})`, key: Buffer.from(key) });
    }
    return true;
  });
  return entries;
}

function parse(value: Buffer): JsonObject {
  return objectOf(parseJson(value.toString(), { exactLongs: true }));
}

function only(key: Buffer): KeyRange {
  return { from: key, to: Buffer.concat([key, Buffer.of(0)]) };
}

// These are the formats of layout v1, in three databases or in one.

const SINGLE_FAMILY = { topics: 'topic', subscriptionGroups: 'subscriptionGroup', consumerOffsets: 'consumerOffset' };

function textFormats(layout: 'v1' | 'single', name: TableName): RowFormat[] {
  const family = layout === 'v1' ? 'default' : SINGLE_FAMILY[name];
  const version = {
    field: VERSION_FIELD,
    family: layout === 'v1' ? 'kvDataVersion' : `${family}Version`,
    range: only(Buffer.from('kvDataVersionKey')),
    read: textVersion,
  };
  const read = name === 'consumerOffsets' ? textOffsets : textEntry;
  const families = [family, 'forbidden'];
  return [version, ...ENTRY_FIELDS[name].map((field, i) => ({ field, family: families[i]!, range: {}, read }))];
}

const textVersion: RowFormat['read'] = (_, value) => ['', versionOf({ dataVersion: parse(value) })];

const textEntry: RowFormat['read'] = (key, value) => [key.toString(), parse(value)];

const textOffsets: RowFormat['read'] = (key, value) => {
  const { offsetTable } = parse(value);
  if (groupAt(key.toString()) <= 0) throw new Error('its key is not topic@group');
  if (offsetTable === undefined) throw new Error('it has no offsetTable');
  offsetsOf(offsetTable);
  return [key.toString(), objectOf(offsetTable)];
};

// These are the formats of layout v2. A key begins with a u8 for the owner, a u16 for the table and a u8 for the kind
// of record.

/** RocketMQ doesn't save forbidden topics here. Earlier releases of Gantry saved them under an owner of their own. */
const Owner = { GANTRY: 0, ROCKETMQ: 1 } as const;
const TABLE_ID = { consumerOffsets: 1, topics: 3, subscriptionGroups: 4 };
const Kind = { VERSION: 1, DATA: 2 } as const;
const PREFIX_BYTES = 4;
/** The first byte of a value that is JSON. */
const JSON_TYPE = 1;
const VERSION_ORDER = ['stateVersion', 'timestamp', 'counter'] as const;

function binaryFormats(name: TableName): RowFormat[] {
  const prefix = (owner: number, kind: number): Buffer => Buffer.of(owner, 0, TABLE_ID[name], kind);
  const versionKey = Buffer.concat([prefix(Owner.ROCKETMQ, Kind.VERSION), Buffer.from('data_version')]);
  const read = name === 'consumerOffsets' ? binaryOffset : binaryEntry;
  const entries = ENTRY_FIELDS[name].map((field, i) => {
    const owner = i === 0 ? Owner.ROCKETMQ : Owner.GANTRY;
    const range = { from: prefix(owner, Kind.DATA), to: prefix(owner, Kind.DATA + 1) };
    return { field, family: 'default', range, read };
  });
  return [{ field: VERSION_FIELD, family: 'default', range: only(versionKey), read: binaryVersion }, ...entries];
}

const binaryVersion: RowFormat['read'] = (_, value) => {
  expectLength('value', value, 8 * VERSION_ORDER.length);
  return ['', Object.fromEntries(VERSION_ORDER.map((field, i) => [field, readLong(value, 8 * i)]))];
};

const binaryEntry: RowFormat['read'] = (key, value) => {
  const [name, end] = readName(key, PREFIX_BYTES);
  expectLength('key', key, end);
  if (value[0] !== JSON_TYPE) throw new Error('its value is not marked as JSON');
  return [name, parse(value.subarray(1))];
};

const binaryOffset: RowFormat['read'] = (key, value) => {
  const [group, groupEnd] = readName(key, PREFIX_BYTES);
  const [topic, topicEnd] = readName(key, groupEnd + 1);
  expectLength('key', key, topicEnd + 1 + 4);
  expectLength('value', value, 8);
  return [`${topic}@${group}`, { [key.readInt32BE(topicEnd + 1)]: readLong(value, 0) }];
};

function readName(key: Buffer, at: number): [name: string, end: number] {
  if (at + 2 > key.length) throw new Error('its key ends too early');
  const end = at + 2 + key.readUInt16BE(at);
  return [key.toString('utf8', at + 2, end), end];
}

function readLong(bytes: Buffer, at: number): number | bigint {
  const value = bytes.readBigInt64BE(at);
  return Number.isSafeInteger(Number(value)) ? Number(value) : value;
}

function expectLength(what: string, bytes: Buffer, length: number): void {
  if (bytes.length !== length) throw new Error(`its ${what} has ${bytes.length} bytes, not ${length}`);
}
