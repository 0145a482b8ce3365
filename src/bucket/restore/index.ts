export { type Restored, type RestoreOptions, restoreStore } from './restore.ts';
export { startsWithLimits } from './write-tables.ts';
