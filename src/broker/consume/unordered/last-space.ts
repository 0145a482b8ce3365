// Keeps failing jobs from taking the last bytes of a disk, which a purge or a reset needs. Each pop and each failure is a
// record in the log, and a consumer whose jobs fail takes the next ones until it has popped its whole backlog. A consumer
// that finishes its jobs goes on, because only that frees files without an operator.

import { DiskLevel, type MessageStore } from '../../../store/index.ts';
import type { JobTable } from './job-table.ts';

/** A queue with more unfinished messages than this hands out no further ones. */
export const MAX_JOBS_ON_LAST_SPACE = 100;

export function waitsForSpace(store: Pick<MessageStore, 'diskLevel'>, jobs: Pick<JobTable, 'size'>): boolean {
  return store.diskLevel === DiskLevel.LAST && jobs.size > MAX_JOBS_ON_LAST_SPACE;
}

/** Tells whether a pop may be waiting for no reason any more, after a message of the queue was finished. */
export function mayHaveWaited(store: Pick<MessageStore, 'diskLevel'>, jobs: Pick<JobTable, 'size'>): boolean {
  return store.diskLevel === DiskLevel.LAST && jobs.size <= MAX_JOBS_ON_LAST_SPACE;
}
