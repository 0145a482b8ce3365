// Offers the engine to programs as a library, through the class `Store`.

export type { Appended } from './appender.ts';
export type { CommitOptions } from './commits.ts';
export type { LastOfKey } from './key-heads.ts';
export type { NewMessage } from './new-message.ts';
export type { ReadOptions } from './reads.ts';
export { type QueueRange, Store, type StoreTopic } from './store.ts';
export type { StoreMessage } from './store-message.ts';
