export type * from './database.ts';
export { Cursor, checksum, readRecords, recordFile, sized, varint } from './encoding.ts';
export { isDamage } from './engine.ts';
export { hasRocksDbLibrary, requireRocksDbLibrary } from './native/library.ts';
export { isDatabase, openDatabase } from './open-database.ts';
export { changesOf, WriteBatch } from './write-batch.ts';
