export type { Appended, NewMessage } from './appender.ts';
export { type ReadOptions, Store, type StoreMessage } from './store.ts';
