// Answers whether another copy of the log has the same history as ours, and where the two diverge. Replication, the
// bucket and self-repair all ask here (docs/design/replication.md, "One history").
//
// Every answer rests on one fact. A log grows only at its end, a copy is made in order, and a record contains its
// offset, its store time and its producer's address. So two logs that have the same record at one offset have the same
// bytes before it. Equal lengths, fillers, indexes or terms prove nothing.
//
// This folder knows no store, so that the store can use it too.

export { commonEnd, type Epoch, type EpochEntry, follows, withEnds } from './epochs.ts';
export { hasBytes, readLog } from './local-log.ts';
export { LogComparer } from './log-comparer.ts';
export { contradicts, isSameRecord, WITNESS_BYTES } from './records.ts';
export { type Comparison, findSharedEnd } from './search.ts';
