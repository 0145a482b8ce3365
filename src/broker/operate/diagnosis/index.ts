export { brokerSnapshot, type SnapshotSource } from './broker-snapshot.ts';
export { busiest } from './busiest.ts';
export { diagnose, diagnoseInTurns } from './diagnose.ts';
export { type GroupSource, groupSnapshots } from './group-snapshots.ts';
export { withoutHiddenContents } from './hidden-contents.ts';
export { topicSnapshots } from './topic-snapshots.ts';
export type * from './types.ts';
