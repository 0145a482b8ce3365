// This is what a key-value database is to Gantry, without an implementation. The real one is in src/io/rocksdb, and the
// disk in memory has its own (src/io/memory-database).

export type * from './database.ts';
export { Cursor, checksum, readRecords, recordFile, sized, varint } from './encoding.ts';
export { databaseError, type Engine, isDamage, type RowIterator } from './engine.ts';
export { type BatchChange, changesOf, joinBatches, WriteBatch } from './write-batch.ts';
