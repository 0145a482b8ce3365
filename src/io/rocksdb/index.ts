export * from '../database/index.ts';
export { hasRocksDbLibrary, requireRocksDbLibrary } from './native/library.ts';
export { isDatabase, openDatabase } from './open-database.ts';
