// Presents the log as the numbered entries of DLedger, RocketMQ's Raft log.

export { EntryWriter } from './entry-writer.ts';
export { Ledger } from './ledger.ts';
export { loadLogFiles, logFoldersOf } from './ledger-folders.ts';
