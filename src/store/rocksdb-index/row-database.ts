// Opens the database `rocksdbstore/`, and provides what its three families share. Besides its rows, each family holds
// saved positions, which say how far it has come. The key of a row begins with a time or an offset, whose first byte is
// 0. The key of a position is a word, so positions sort after all rows.

import { type Clock, GantryError, peekI64, viewOf, writeI64 } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { type Database, type Family, openDatabase } from '../../io/rocksdb/index.ts';

export const ROWS_FOLDER = 'rocksdbstore';
/** This is greater than the key of any row, and less than that of any position. */
export const END_OF_ROWS: Uint8Array = Uint8Array.of(1);
export const LAST_OFFSET: Uint8Array = Buffer.from('lastOffsetPy');

const BOOKKEEPING = /^(CURRENT|IDENTITY|LOCK|LOG|MANIFEST|OPTIONS)/;

/**
 * Tells whether the database has any data. It only looks at the files, so it works without the RocksDB library. The
 * folder alone proves nothing: a Java broker creates an empty database even if no setting asks for it.
 */
export function holdsRows(fs: FileSystem, root: string): boolean {
  const folder = `${root}/${ROWS_FOLDER}`;
  return fs.list(folder).some((name) => !BOOKKEEPING.test(name) && (fs.stat(`${folder}/${name}`)?.size ?? 0) > 0);
}

export function openRowDatabase(
  deps: { fs: FileSystem; clock: Clock },
  root: string,
  neededBy: string,
  readOnly = false,
): Database {
  return openDatabase(deps, `${root}/${ROWS_FOLDER}`, {
    families: { default: { compression: 'none' }, timer: { compression: 'zstd' }, trans: { compression: 'none' } },
    neededBy,
    readOnly,
  });
}

/** Returns a key that consists of an i64 and a text. */
export function keyOf(number: number, text = ''): Buffer {
  const bytes = Buffer.allocUnsafe(8 + Buffer.byteLength(text));
  writeI64(viewOf(bytes), 0, number);
  bytes.write(text, 8);
  return bytes;
}

export function numberAt(bytes: Uint8Array, at = 0): number {
  return peekI64(viewOf(bytes), at);
}

/** @throws GantryError STORE_DAMAGED, IO. */
export function readPosition(db: Database, family: Family, key: Uint8Array): number | undefined {
  const value = db.getSync(family, key);
  if (value === undefined) return undefined;
  const position = value.length === 8 ? numberAt(value) : -1;
  if (Number.isSafeInteger(position) && position >= 0) return position;
  throw badRow(db, family, key);
}

export function badRow(db: Database, family: Family, key: Uint8Array): GantryError {
  const row = Buffer.from(key).toString('hex');
  return new GantryError('STORE_DAMAGED', `${db.path}: the row ${row} of the family ${family.name} is invalid`);
}
