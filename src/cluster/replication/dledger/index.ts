// In a DLedger group, brokers elect a leader among themselves and copy its log. The files are in store/replication/dledger.
//
// A group meets these events as follows:
//
// - the leader's process ends: Gantry members begin an election within 0.2 s; Java members wait 6 s.
// - the leader falls silent: an election begins after `gantryDLedgerElectionTimeoutMillis` (4 s) and up to 1.5 s more;
//   2 s later if it is a Java broker.
// - the leader loses its majority: waiting sends fail with SYSTEM_ERROR, and may still be delivered; the leader becomes
//   a slave.
// - the leader's disk is full, has failed, or hangs or is slow: it hands over, if the others are a majority with
//   healthy disks.
// - a replaced leader registers with a name server: a Gantry name server sees that its term is older, and ignores it.
//   At RocketMQ's name server, the new leader takes the route back in about a second, if it runs Gantry.
// - a member has uncommitted entries that the leader lacks: it moves them to `gantry/cut` and logs a warning.
// - a member is empty, or lacks entries that have expired: it drops its log and copies the leader's.
//
// If the others do not answer, a starting member acts according to what it has:
//
// - its own store: it continues after `gantryElectionWaitMillis` (20 s), so two of three members come back without the
//   third.
// - an empty store, as have all members that answer: it continues after the same time, so a majority of empty members
//   begins a new group.
// - an empty store, a copy, or a store just taken over from Java: it keeps waiting, and reports that.
//   `gantryUncleanElections=true` ends the wait, and may lose messages.

export { BallotFile } from './ballot-file.ts';
export { LedgerServer, type LedgerServerOptions } from './ledger-server.ts';
export { LedgerCode } from './protocol.ts';
