// This is Raft as a pure state machine. It has no socket, file, timer or randomness of its own.

export { Election, majorityValue } from './election.ts';
export { afterWrite, firstSaved } from './raft-log.ts';
export { differingMembers, RaftNode } from './raft-node.ts';
export type * from './types.ts';
