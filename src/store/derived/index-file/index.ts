// Keeps the hash tables that lead from a message's key to its place in the log.

export { IndexHeader, IndexLayout, indexFileName } from './index-format.ts';
export { type IndexType, keyHash, queryHash, storedHash, type TopicSeeds, topicSeeds } from './index-key.ts';
export type { IndexOptions, IndexProgress } from './index-load.ts';
export { IndexService } from './index-service.ts';
export type { KeySearch } from './key-search.ts';
export type { ExpectedKey } from './lost-keys.ts';
export { scanAhead } from './scan-ahead.ts';
