// Turns the entries of a table into rows of RocksDB, and back (docs/formats/config-files.md).

import { type JsonObject, parseJson, toJsonBytes } from '../../common/index.ts';
import type { KeyRange } from '../../io/rocksdb/index.ts';
import { ENTRY_FIELDS, groupAt, objectOf, offsetsOf, type RowLayout, type TableName, versionOf } from './layouts.ts';

export type Row = readonly [key: Buffer, value: Buffer];

/** The rows for one field of a table's JSON file. The data version is one entry without a name. */
export interface RowFormat {
  readonly field: string;
  readonly family: string;
  readonly range: KeyRange;
  /** Returns the entry, or the part of it that the row holds. @throws if the row is damaged. */
  read(key: Buffer, value: Buffer): [name: string, entry: JsonObject];
  write(name: string, entry: unknown): Row[];
}

export const VERSION_FIELD = 'dataVersion';

/** Returns new formats for one open table, because a format remembers the unknown fields that it has read. */
export function rowFormats(layout: RowLayout, name: TableName): RowFormat[] {
  return layout === 'v2' ? binaryFormats(name) : textFormats(layout, name);
}

function parse(value: Buffer): JsonObject {
  return objectOf(parseJson(value.toString(), { exactLongs: true }));
}

function queuesOf(entry: unknown): ReadonlyMap<number, number | bigint> {
  return entry instanceof Map ? entry : offsetsOf(entry as JsonObject);
}

function only(key: Buffer): KeyRange {
  return { from: key, to: Buffer.concat([key, Buffer.of(0)]) };
}

// These are the formats of layout v1, in three databases or in one.

const SINGLE_FAMILY = { topics: 'topic', subscriptionGroups: 'subscriptionGroup', consumerOffsets: 'consumerOffset' };

function textFormats(layout: 'v1' | 'single', name: TableName): RowFormat[] {
  const family = layout === 'v1' ? 'default' : SINGLE_FAMILY[name];
  const version = textVersion(layout === 'v1' ? 'kvDataVersion' : `${family}Version`);
  if (name === 'consumerOffsets') return [version, textOffsets(family)];
  return [version, ...ENTRY_FIELDS[name].map((field, i) => textEntries(field, i === 0 ? family : 'forbidden'))];
}

function textVersion(family: string): RowFormat {
  const key = Buffer.from('kvDataVersionKey');
  return {
    field: VERSION_FIELD,
    family,
    range: only(key),
    read(_, value) {
      const dataVersion = parse(value);
      return ['', { ...dataVersion, ...versionOf({ dataVersion }) }];
    },
    write: (_, version) => [[key, toJsonBytes(version)]],
  };
}

function textEntries(field: string, family: string): RowFormat {
  return {
    field,
    family,
    range: {},
    read: (key, value) => [key.toString(), parse(value)],
    write: (name, entry) => [[Buffer.from(name), toJsonBytes(entry)]],
  };
}

function textOffsets(family: string): RowFormat {
  const unknown = new Map<string, JsonObject>();
  return {
    field: 'offsetTable',
    family,
    range: {},
    read(key, value) {
      const name = key.toString();
      const { offsetTable, ...others } = parse(value);
      if (groupAt(name) <= 0) throw new Error('its key is not topic@group');
      if (offsetTable === undefined) throw new Error('it has no offsetTable');
      offsetsOf(offsetTable);
      if (Object.keys(others).length > 0) unknown.set(name, others);
      return [name, objectOf(offsetTable)];
    },
    write: (name, entry) => [[Buffer.from(name), toJsonBytes({ ...unknown.get(name), offsetTable: queuesOf(entry) })]],
  };
}

// These are the formats of layout v2. A key begins with a u8 for the owner, a u16 for the table and a u8 for the kind
// of record.

/**
 * RocketMQ doesn't save forbidden topics here. Gantry's rows for them sort before all of RocketMQ's, where RocketMQ
 * never looks.
 */
const Owner = { GANTRY: 0, ROCKETMQ: 1 } as const;
const TABLE_ID = { consumerOffsets: 1, topics: 3, subscriptionGroups: 4 };
const Kind = { VERSION: 1, DATA: 2 } as const;
const PREFIX_BYTES = 4;
const SEPARATOR = Buffer.of(1);
/** The first byte of a value that is JSON. */
const JSON_TYPE = Buffer.of(1);
const VERSION_ORDER = ['stateVersion', 'timestamp', 'counter'] as const;

function binaryFormats(name: TableName): RowFormat[] {
  const prefix = (owner: number, kind: number): Buffer => Buffer.of(owner, 0, TABLE_ID[name], kind);
  const data = (owner: number) => ({ from: prefix(owner, Kind.DATA), to: prefix(owner, Kind.DATA + 1) });
  const version = binaryVersion(Buffer.concat([prefix(Owner.ROCKETMQ, Kind.VERSION), Buffer.from('data_version')]));
  if (name === 'consumerOffsets') return [version, binaryOffsets(data(Owner.ROCKETMQ))];
  const owners = [Owner.ROCKETMQ, Owner.GANTRY];
  return [version, ...ENTRY_FIELDS[name].map((field, i) => binaryEntries(field, data(owners[i]!)))];
}

function binaryVersion(key: Buffer): RowFormat {
  return {
    field: VERSION_FIELD,
    family: 'default',
    range: only(key),
    read(_, value) {
      expectLength('value', value, 8 * VERSION_ORDER.length);
      return ['', Object.fromEntries(VERSION_ORDER.map((field, i) => [field, readLong(value, 8 * i)]))];
    },
    write(_, entry) {
      const version = versionOf({ dataVersion: entry as JsonObject });
      return [[key, Buffer.concat(VERSION_ORDER.map((field) => long(version[field])))]];
    },
  };
}

function binaryEntries(field: string, range: Required<Pick<KeyRange, 'from' | 'to'>>): RowFormat {
  return {
    field,
    family: 'default',
    range,
    read(key, value) {
      const [name, end] = readName(key, PREFIX_BYTES);
      expectLength('key', key, end);
      if (value[0] !== JSON_TYPE[0]) throw new Error('its value is not marked as JSON');
      return [name, parse(value.subarray(1))];
    },
    write: (name, entry) => [
      [Buffer.concat([range.from, sized(name)]), Buffer.concat([JSON_TYPE, toJsonBytes(entry)])],
    ],
  };
}

function binaryOffsets(range: Required<Pick<KeyRange, 'from' | 'to'>>): RowFormat {
  return {
    field: 'offsetTable',
    family: 'default',
    range,
    read(key, value) {
      const [group, groupEnd] = readName(key, PREFIX_BYTES);
      const [topic, topicEnd] = readName(key, groupEnd + 1);
      expectLength('key', key, topicEnd + 1 + 4);
      expectLength('value', value, 8);
      return [`${topic}@${group}`, { [key.readInt32BE(topicEnd + 1)]: readLong(value, 0) }];
    },
    write(name, entry) {
      const at = groupAt(name);
      const start = Buffer.concat([
        range.from,
        sized(name.slice(at + 1)),
        SEPARATOR,
        sized(name.slice(0, at)),
        SEPARATOR,
      ]);
      return Array.from(queuesOf(entry), ([queueId, offset]) => {
        const key = Buffer.concat([start], start.length + 4);
        key.writeInt32BE(queueId, start.length);
        return [key, long(offset)];
      });
    },
  };
}

function sized(name: string): Buffer {
  const bytes = Buffer.from(`\0\0${name}`);
  bytes.writeInt16BE(bytes.length - 2);
  return bytes;
}

function readName(key: Buffer, at: number): [name: string, end: number] {
  if (at + 2 > key.length) throw new Error('its key ends too early');
  const end = at + 2 + key.readUInt16BE(at);
  return [key.toString('utf8', at + 2, end), end];
}

function long(value: number | bigint): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeBigInt64BE(BigInt(value));
  return bytes;
}

function readLong(bytes: Buffer, at: number): number | bigint {
  const value = bytes.readBigInt64BE(at);
  return Number.isSafeInteger(Number(value)) ? Number(value) : value;
}

function expectLength(what: string, bytes: Buffer, length: number): void {
  if (bytes.length !== length) throw new Error(`its ${what} has ${bytes.length} bytes, not ${length}`);
}
