// Collects one page of a list of jobs (popped, unfinished messages). Jobs are sorted by their rank, a string that
// begins with the due time. A page starts after the rank of the previous page's last job, so jobs that finish between
// two requests don't shift the pages.

import { type Clock, TimeSlice } from '../../../common/index.ts';
import type { BrokerJobs } from '../../../protocol/index.ts';
import { messageOf, originOf, type ReadContext, recordOf } from '../../consume/pending/found-job.ts';
import { detailsOf, type FoundJob } from '../../consume/pending/job-list.ts';

const TIME_DIGITS = 16;
/** Longer keys stay shortened, so that the largest page fits into a response. */
const MAX_LISTED_KEY_CHARS = 1024;

interface Ranked {
  readonly rank: string;
  readonly job: FoundJob;
}

export class JobPage {
  readonly #brokerName: string;
  readonly #size: number;
  readonly #after: string;
  readonly #afterMs: number;
  #first: Ranked[] = [];
  /**
   * Once the page is full, this is the due time of its last message. The list is sorted by due time, so messages that
   * are due later can be ignored.
   */
  #lastMs: number = Number.POSITIVE_INFINITY;

  constructor(brokerName: string, size: number, after: string) {
    this.#brokerName = brokerName;
    this.#size = size;
    this.#after = after;
    this.#afterMs = Number(after.slice(0, TIME_DIGITS)) || 0;
  }

  offer(job: FoundJob): void {
    const dueMs = Math.max(0, job.dueMs);
    if (this.#size === 0 || dueMs < this.#afterMs || dueMs > this.#lastMs) return;
    const { offset, queue } = job;
    // `rank` is the sort key and the paging cursor. Clients send it back, possibly to a broker of another release, so
    // its format must not change.
    const place = job.kind === 'delayed' ? `copy${job.retry.level}` : job.kind;
    const time = String(dueMs).padStart(TIME_DIGITS, '0');
    const rank = `${time},${this.#brokerName},${queue.topic},${queue.queueId},${place},${offset}`;
    if (rank <= this.#after) return;
    this.#first.push({ rank, job });
    if (this.#first.length < 2 * this.#size) return;
    this.#shorten();
    this.#lastMs = Math.max(0, this.#first.at(-1)!.job.dueMs);
  }

  async describe(context: ReadContext & { readonly clock: Clock }, withRecords: boolean): Promise<BrokerJobs['jobs']> {
    this.#shorten();
    const jobs: BrokerJobs['jobs'] = [];
    const slice = new TimeSlice(context.clock);
    for (const { job, rank } of this.#first) {
      if (slice.step()) await slice.next();
      const { dueMs, queue } = job;
      const state = job.state === 'waiting' ? 'waiting' : 'running';
      const readMessage = () => messageOf(context, job).catch(() => undefined);
      // A script may pass the listed key to an action, which compares only whole keys.
      const details = await detailsOf(job, readMessage, MAX_LISTED_KEY_CHARS);
      const record = withRecords ? await recordOf(context, job).catch(() => undefined) : undefined;
      jobs.push({ rank, record, topic: originOf(queue), brokerName: this.#brokerName, state, dueMs, ...details });
    }
    return jobs;
  }

  #shorten(): void {
    this.#first = this.#first.sort((a, b) => (a.rank < b.rank ? -1 : 1)).slice(0, this.#size);
  }
}
