// Reads and writes the three kinds of files in a RocksDB folder, as far as RocketMQ's users and ACLs need them. These
// are the manifest, logs and tables. Any other feature of RocksDB's formats is refused with an error.

import {
  Cursor,
  changesOf,
  checksum,
  readRecords,
  recordFile,
  sized,
  varint,
  WriteBatch,
} from '../../io/rocksdb/index.ts';

/** Of all changes of a key, the one with the highest sequence number wins. A change without a value deletes the key. */
export interface Change {
  readonly sequence: number;
  readonly key: string;
  readonly value: string | undefined;
}

export interface Manifest {
  /** Logs with lower numbers are out of date. */
  logNumber: number;
  lastSequence: number;
  readonly tables: Set<number>;
  /** Whether Gantry wrote it. If so, its log is never empty. */
  isOurs: boolean;
}

const DELETE = 0;
const PUT = 1;
const Tag = { COMPARATOR: 1, LOG: 2, NEXT_FILE: 3, LAST_SEQUENCE: 4, DELETED_TABLE: 6, NEW_TABLE: 103 } as const;
/** These tags belong to numbers that don't matter here: next file, previous log, oldest log, highest column family. */
const UNUSED_NUMBERS = [Tag.NEXT_FILE, 9, 10, 203];
/** Tags with this bit are followed by a length, and may be skipped. */
const SKIPPABLE = 1 << 13;
const END_OF_TABLE_FIELDS = 1;

export function readManifest(file: Buffer): Manifest {
  const manifest: Manifest = { logNumber: -1, lastSequence: 0, tables: new Set(), isOurs: false };
  const records = readRecords(file);
  for (const record of records) {
    for (const edit = new Cursor(record); edit.hasMore;) {
      const tag = edit.varint();
      if (tag === Tag.LOG) manifest.logNumber = edit.varint();
      else if (tag === Tag.LAST_SEQUENCE) manifest.lastSequence = edit.varint();
      else if (tag === Tag.NEW_TABLE) manifest.tables.add(readNewTable(edit));
      else if (tag === Tag.DELETED_TABLE) manifest.tables.delete(readTableNumber(edit));
      else if (UNUSED_NUMBERS.includes(tag)) edit.varint();
      else if (tag === Tag.COMPARATOR || (tag & SKIPPABLE) !== 0) edit.sized();
      else throw new Error(`it has the unknown tag ${tag}`);
    }
  }
  if (manifest.logNumber < 0) throw new Error('it names no log');
  manifest.isOurs = records.length === 1 && manifest.logNumber > 0;
  return manifest;
}

function readTableNumber(edit: Cursor): number {
  edit.varint(); // level
  return edit.varint();
}

function readNewTable(edit: Cursor): number {
  const number = readTableNumber(edit);
  edit.varint(); // size
  edit.sized(); // first key
  edit.sized(); // last key
  edit.varint(); // first sequence number
  edit.varint(); // last sequence number
  while (edit.varint() !== END_OF_TABLE_FIELDS) edit.sized();
  return number;
}

/**
 * Returns a manifest without tables, because all content is in the log `logNumber`. The file of the manifest must get
 * the number `logNumber + 1`.
 */
export function manifestFile(logNumber: number, lastSequence: number): Buffer {
  const numbers = [Tag.LOG, logNumber, Tag.NEXT_FILE, logNumber + 2, Tag.LAST_SEQUENCE, lastSequence];
  return recordFile(Buffer.from([Tag.COMPARATOR, ...sized('leveldb.BytewiseComparator'), ...numbers.flatMap(varint)]));
}

export function readLog(file: Buffer): Change[] {
  const changes: Change[] = [];
  for (const record of readRecords(file)) {
    let sequence = record.readUIntLE(0, 6);
    for (const { familyId, key, value, end } of changesOf(record)) {
      if (familyId !== 0 || end !== undefined) throw new Error('it has column families, or deletes ranges of keys');
      changes.push({ sequence: sequence++, key: key.toString(), value: value?.toString() });
    }
  }
  return changes;
}

export function logFile(entries: ReadonlyMap<string, string>, firstSequence: number): Buffer {
  const batch = new WriteBatch();
  for (const [key, value] of entries) batch.put({ name: 'default', id: 0 }, Buffer.from(key), Buffer.from(value));
  const record = batch.bytes();
  record.writeUIntLE(firstSequence, 0, 6);
  return recordFile(record);
}

function isPut(type: number | undefined): boolean {
  if (type !== PUT && type !== DELETE) throw new Error(`it has an entry of the unknown type ${type}`);
  return type === PUT;
}

const FOOTER = 53;
/** A table ends with the format version 5 and the magic number of block-based tables. */
const FOOTER_END = '05000000f7cff485b741e288';

export function readTable(file: Buffer): Change[] {
  if (file.subarray(-12).toString('hex') !== FOOTER_END) throw new Error('it is no table of format version 5');
  const footer = new Cursor(file.subarray(1 - FOOTER));
  for (const [name] of entriesOf(blockAt(file, footer))) {
    if (name.toString() === 'rocksdb.range_del') throw new Error('it deletes ranges of keys');
  }
  const changes: Change[] = [];
  for (const index = blockAt(file, footer); index.hasMore;) {
    if (index.varint() !== 0) throw new Error('its index has shortened keys');
    index.sized();
    for (const [key, value] of entriesOf(blockAt(file, index))) {
      // A key ends with its type (1 byte) and its sequence number (7).
      const end = key.length - 8;
      changes.push({
        sequence: key.readUIntLE(end + 1, 6),
        key: key.toString('utf8', 0, end),
        value: isPut(key[end]) ? value.toString() : undefined,
      });
    }
  }
  return changes;
}

/** Reads position and size from `handle`, and returns the entries of that block. */
function blockAt(file: Buffer, handle: Cursor): Cursor {
  const start = handle.varint();
  const end = start + handle.varint();
  if (end + 5 > file.length || checksum(file.subarray(start, end + 1)) !== file.readUInt32LE(end + 1)) {
    throw new Error(`the block at byte ${start} is corrupt`);
  }
  const entriesEnd = end - 4 - 4 * file.readUInt32LE(end - 4);
  if (file[end] !== 0 || entriesEnd < start) throw new Error(`the block at byte ${start} is compressed or hashed`);
  return new Cursor(file.subarray(start, entriesEnd));
}

function* entriesOf(block: Cursor): Generator<[key: Buffer, value: Buffer]> {
  for (let key = Buffer.alloc(0); block.hasMore;) {
    const shared = block.varint();
    const rest = block.varint();
    const valueLength = block.varint();
    key = Buffer.concat([key.subarray(0, shared), block.take(rest)]);
    yield [key, block.take(valueLength)];
  }
}
