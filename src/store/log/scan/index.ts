// Scans the log from one record to the next, and tells intact records from corrupt records.

export { Found, LogReader, RECORD_HEAD_BYTES, recordStarts } from './log-reader.ts';
export { isPlaceholder, type Lost, minBytes, type Placeholder, placeholderBytes } from './placeholder-bytes.ts';
export { bytesAt, type DamagedRun, damagedRun, frameAt, isFiller, nextIntact, recordLike } from './resync.ts';
export { type ScanResult, scanLog, scanProgress } from './scan-log.ts';
export { ScanPool } from './scan-pool.ts';
export { firstStoreTime, STORE_TIME_HEAD_BYTES, storeTimeIn } from './store-time.ts';
export { hasLostBytes, looksTorn } from './torn-records.ts';
