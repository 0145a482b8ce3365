// In a DLedger group, brokers elect a leader among themselves and copy its log. The files are in store/replication/dledger.

export { BallotFile } from './ballot-file.ts';
export { LedgerServer, type LedgerServerOptions } from './ledger-server.ts';
export { LedgerCode } from './protocol.ts';
