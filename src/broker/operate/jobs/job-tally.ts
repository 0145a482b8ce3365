// Counts the jobs that one request has seen.

import { getOrCreate } from '../../../common/index.ts';
import { type BrokerJobs, ErrorCounts, type JobsLeft, MAX_NAMED_JOBS } from '../../../protocol/index.ts';
import type { FoundJob } from '../../consume/pending/job-list.ts';
import { Job, Place } from '../../consume/unordered/job.ts';
import type { JobSelector } from './job-selector.ts';

/**
 * The reasons why an action leaves a job unchanged. Each text continues a sentence such as "3 jobs stay as they are,
 * because".
 */
export const Left = {
  DUE: 'they are due, and their retries are being stored',
  IN_LEVEL: 'they wait at a delay level, from which nothing can be recalled',
  READY: 'they are due, and wait in the retry topic for the next consumer',
  NO_ID: 'an earlier version has put them into the timer without an id, so they run at their time',
  SHARED_ID:
    'an earlier version has put them into the timer with the same id and second as another waiting message, which would be deleted too, so they run at their time',
  NO_INDEX:
    'an earlier version has put them into the timer, where they cannot be checked without the index (messageIndexEnable), so they run at their time',
  UNREADABLE: 'their messages are gone, corrupt or in a light queue',
  NOT_FAILED: 'they are due, and their consumers have reported no failure; select such a job by its id or key',
  IN_BUFFER: 'their pops are still in the merge buffer; repeat this in a few seconds',
  TOO_LARGE: 'their messages would exceed a limit of the store with the properties of a retry',
  TAKEN: 'a consumer has got them meanwhile',
} as const;

export class JobTally {
  running = 0;
  held = 0;
  waiting = 0;
  ready = 0;
  changed = 0;
  repeated = 0;
  readonly #errors = new ErrorCounts();
  readonly #left = new Map<string, JobsLeft>();

  count({ lastError, state }: FoundJob): void {
    if (state === 'held') this.held++;
    if (state !== 'waiting') {
      this.running++;
      return;
    }
    this.waiting++;
    this.#errors.add(lastError, 1);
  }

  leave(reason: string, msgId: string | undefined): void {
    const left = getOrCreate(
      this.#left,
      reason,
      (): JobsLeft => ({ reason, isDue: reason === Left.DUE || reason === Left.READY, count: 0, msgIds: [] }),
    );
    left.count++;
    if (msgId !== undefined && left.msgIds.length < MAX_NAMED_JOBS) left.msgIds.push(msgId);
  }

  get counts(): Omit<BrokerJobs, 'jobs' | 'pops' | 'pulled'> {
    const { changed, held, ready, repeated, running, waiting } = this;
    return {
      running,
      held,
      waiting,
      ready,
      changed,
      repeated,
      errors: this.#errors.list(),
      left: [...this.#left.values()],
    };
  }
}

/**
 * Returns the reason why an action can't change a waiting job, or undefined if there is none. Only the checks that need
 * no read from the store are made here.
 */
export function obstacleOf(job: FoundJob, { isByName }: JobSelector, nowMs: number): string | undefined {
  // If an ordered message has timed out without a reported failure, its consumer has probably crashed. The message may
  // have nothing to do with that crash, so it is changed only if the operator selects it by id or key.
  if (job.kind === 'head') return job.state === 'waiting' && job.job.isOut && !isByName ? Left.NOT_FAILED : undefined;
  // A job in the merge buffer would be finished only in memory. The group's offset still waits for the other jobs of
  // its pop, so after a crash the job would be delivered again.
  if (job.kind === 'popped' && job.job instanceof Job && job.job.place === Place.BUFFER) return Left.IN_BUFFER;
  if (job.kind === 'delayed' && job.retry.level > 0) return Left.IN_LEVEL;
  // Once a job is due, the revive service or the timer may already be storing its retry.
  if (job.dueMs <= nowMs) return Left.DUE;
  return job.kind === 'delayed' && !job.retry.msgId ? Left.NO_ID : undefined;
}
