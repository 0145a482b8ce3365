// Recovers the store at a start, so that the log, the queues and the index fit each other again.

export { storeTimeAt } from './checkpoint-position.ts';
export { type RecoveryReport, Stopwatch } from './report.ts';
export { SAVE_EVERY_MS } from './save-progress.ts';
export { type ScanLimit, scanSince } from './scan-since.ts';
export { startStore } from './start.ts';
export { type FoundStore, findQueues, readNotes, type SavedStore, type StartDependencies } from './survey.ts';
