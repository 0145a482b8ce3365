// Counts the jobs that one request has seen.

import { getOrCreate } from '../../../common/index.ts';
import { type BrokerJobs, type JobsLeft, MAX_COUNTED_ERRORS, MAX_NAMED_JOBS } from '../../../protocol/index.ts';
import { Job, Place } from '../../consume/unordered/job.ts';
import type { FoundJob, JobScan } from './job-scan.ts';

/** Each text continues a sentence such as "3 jobs stay as they are, because". */
export const Left = {
  DUE: 'they are due, and their retries are being stored',
  IN_LEVEL: 'they wait at a delay level, from which nothing can be recalled',
  NO_ID: 'the timer recalls a message by its id, and they have none or share it with too many others',
  NO_INDEX: 'their copies in the timer cannot be looked up without the index (messageIndexEnable)',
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
  readonly #errors = new Map<string | undefined, number>();
  readonly #left = new Map<string, JobsLeft>();

  count({ lastError, state }: FoundJob): void {
    if (state === 'held') this.held++;
    if (state !== 'waiting') {
      this.running++;
      return;
    }
    this.waiting++;
    const count = this.#errors.get(lastError);
    if (count !== undefined || this.#errors.size < MAX_COUNTED_ERRORS) this.#errors.set(lastError, (count ?? 0) + 1);
  }

  leave(reason: string, msgId: string | undefined): void {
    const left = getOrCreate(
      this.#left,
      reason,
      (): JobsLeft => ({ reason, isDue: reason === Left.DUE, count: 0, msgIds: [] }),
    );
    left.count++;
    if (msgId !== undefined && left.msgIds.length < MAX_NAMED_JOBS) left.msgIds.push(msgId);
  }

  get counts(): Pick<BrokerJobs, 'changed' | 'errors' | 'held' | 'left' | 'ready' | 'running' | 'waiting'> {
    const { changed, held, ready, running, waiting } = this;
    const errors = Array.from(this.#errors, ([error, count]) => ({ error, count }));
    return { running, held, waiting, ready, changed, errors, left: [...this.#left.values()] };
  }
}

/** Returns why no action can change a waiting job, as far as its entry tells. */
export function obstacleOf(job: FoundJob, { isByName }: JobScan, nowMs: number): string | undefined {
  // The consumer of such a head has been killed, and the head is either the cause or a bystander.
  if (job.kind === 'head') return job.state === 'waiting' && job.job.isOut && !isByName ? Left.NOT_FAILED : undefined;
  // It would end in memory only, since the group's offset stays behind the other jobs of its pop.
  if (job.kind === 'popped' && job.job instanceof Job && job.job.place === Place.BUFFER) return Left.IN_BUFFER;
  if (job.kind === 'copy' && job.copy.level > 0) return Left.IN_LEVEL;
  // From its deadline on, the revive service or the timer may be storing the retry.
  if (job.dueMs <= nowMs) return Left.DUE;
  return job.kind === 'copy' && !job.copy.msgId ? Left.NO_ID : undefined;
}
