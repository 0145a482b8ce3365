// Keeps the index of keys, the timers and the open transactions in RocksDB, if the settings ask for that.

export type { MessageRows } from './message-rows.ts';
export { holdsRows, ROWS_FOLDER } from './row-database.ts';
export type { TimerRows } from './timer-rows.ts';
export type { TransRows } from './trans-rows.ts';
