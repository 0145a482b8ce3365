export type * from './database.ts';
export { WriteBatch } from './write-batch.ts';
