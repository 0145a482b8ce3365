// Counts the jobs that one request has seen.

import { getOrCreate } from '../../../common/index.ts';
import { type BrokerJobs, type JobsLeft, MAX_COUNTED_ERRORS, MAX_NAMED_JOBS } from '../../../protocol/index.ts';
import type { FoundJob } from './job-scan.ts';

/** Each text continues a sentence such as "3 jobs stay as they are, because". */
export const Left = {
  DUE: 'they are due, and their retries are being stored',
  IN_LEVEL: 'they wait at a delay level, from which nothing can be recalled',
  NO_ID: 'the timer recalls a message by its id, and they have none or share it with too many others',
  NO_INDEX: 'their copies in the timer cannot be looked up without the index (messageIndexEnable)',
  UNREADABLE: 'their messages are gone, corrupt or in a light queue',
  TAKEN: 'a consumer has got them meanwhile',
} as const;

export class JobTally {
  running = 0;
  held = 0;
  waiting = 0;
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

  get counts(): Pick<BrokerJobs, 'changed' | 'errors' | 'held' | 'left' | 'running' | 'waiting'> {
    const { changed, held, running, waiting } = this;
    const errors = Array.from(this.#errors, ([error, count]) => ({ error, count }));
    return { running, held, waiting, changed, errors, left: [...this.#left.values()] };
  }
}

/** Returns why no action can change a waiting job, as far as its entry tells. */
export function obstacleOf(job: FoundJob, nowMs: number): string | undefined {
  if (job.kind === 'head') return undefined;
  if (job.kind === 'copy' && job.copy.level > 0) return Left.IN_LEVEL;
  // From its deadline on, the revive service or the timer may be storing the retry.
  if (job.dueMs <= nowMs) return Left.DUE;
  return job.kind === 'copy' && !job.copy.msgId ? Left.NO_ID : undefined;
}
