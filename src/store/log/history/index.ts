// Answers whether another copy of the log has the same history as ours, and where the two diverge. Replication, the
// bucket and self-repair all ask here (docs/design/replication.md, "One history").
//
// Every answer rests on one fact. A log grows only at its end, a copy is made in order, and a record contains its
// offset, its store time and its producer's address. So two logs that have the same record at one offset have the same
// bytes before it. Equal lengths, fillers, indexes or terms prove nothing.
//
// This folder knows no store, so that the store can use it too.
//
// Who asks, how the point of divergence is found, and after the arrow what may happen behind it:
//
// - a slave with a fixed role: it streams from its last record (`LogComparer`), and goes back a file at a time ─► it
//   truncates only where its master went on after a crash or a promotion.
// - a slave under a controller: by the epochs (`commonEnd`), and then as above ─► it truncates what is not confirmed.
// - a DLedger leader, for a follower: a binary search over entries (`findSharedEnd`) ─► the follower truncates what is
//   not committed.
// - the backup and the cold tier: by the epochs, and the same search over the last records of pieces ─► a later master
//   forks the backup; any other is refused.
// - self-repair: an intact record after the corruption, which the other copy has too (`isSameRecord`) ─► nothing is
//   taken from that copy.

export { commonEnd, type Epoch, type EpochEntry, follows, withEnds } from './epochs.ts';
export { hasBytes, readLog } from './local-log.ts';
export { LogComparer } from './log-comparer.ts';
export { contradicts, isSameRecord, WITNESS_BYTES } from './records.ts';
export { type Comparison, findSharedEnd } from './search.ts';
