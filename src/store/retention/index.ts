// Removes expired files of the log, and the queues of deleted topics.

export { closedAt } from './file-age.ts';
export { type Limit, nextLimit } from './grace.ts';
export { isTimeToDelete, parseHours } from './hours.ts';
export type { PreparedMove } from './keep-aside.ts';
export type {
  HeldRange,
  MissingFiles,
  QueueMove,
  Readers,
  Removal,
  RetentionCounts,
  RetentionFloor,
} from './removal.ts';
export { Retention } from './retention.ts';
export { TopicDeletion } from './topic-deletion.ts';
