// Appends to the CommitLog, writes and syncs it, and reads its bytes.

export { CommitLog } from './commit-log.ts';
export { type ReadGuard, removed } from './log-reads.ts';
export { StoreStatus } from './store-status.ts';
