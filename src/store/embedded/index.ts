// Offers the engine to programs as a library, through the class `Store`.

export type { Appended, NewMessage } from './appender.ts';
export { type ReadOptions, Store, type StoreMessage } from './store.ts';
