// Adds a sample of each queue's jobs to the snapshot of a single group, for the dashboard.

import type { TimeSlice } from '../../../common/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { messageOf, queueOfRetry, type ReadContext } from '../../consume/pending/found-job.ts';
import {
  delayedJobOf,
  detailsOf,
  type FoundJob,
  orderedJobsIn,
  unorderedJobAt,
} from '../../consume/pending/job-list.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { GroupSnapshot, Job, QueueLag } from './types.ts';

type Context = ReadContext & Pick<BrokerContext, 'clock' | 'consumers' | 'pop' | 'watch'>;

/** The sample of a queue has at most this many running jobs, and as many waiting jobs. */
const MAX_JOBS = 10;

export async function addJobs(context: Context, { group, topics }: GroupSnapshot, slice: TimeSlice): Promise<void> {
  for (const { queues, topic } of topics) {
    for (const queue of queues) {
      Object.assign(queue, await sampleOf(context, { group, topic, queueId: queue.queueId }, slice));
      if (slice.step()) await slice.next();
    }
  }
}

/** Returns the jobs that have been running longest and the jobs that are due first, and counts the running retries. */
async function sampleOf(
  context: Context,
  queue: GroupQueue,
  slice: TimeSlice,
): Promise<Pick<QueueLag, 'jobs' | 'runningRetries'>> {
  const running: FoundJob[] = [];
  const waiting: FoundJob[] = [];
  let runningRetries = 0;
  for (const job of jobsIn(context, queue)) {
    const isRunning = job.kind !== 'delayed' && job.state !== 'waiting';
    keepEarliest(isRunning ? running : waiting, job);
    if (isRunning && (job.attempts > 1 || isRetryTopic(queue.topic))) runningRetries++;
    if (slice.step()) await slice.next();
  }
  if (running.length + waiting.length === 0) return {};
  return { jobs: await Promise.all([...running, ...waiting].map((job) => rowOf(context, job))), runningRetries };
}

function* jobsIn(context: Context, queue: GroupQueue): Generator<FoundJob> {
  const { queries } = context.pop.pending;
  // The caller pauses between jobs. The loop has an end, so that new pops can't keep it going.
  const end = context.store.maxOffsetInQueue(queue.topic, queue.queueId);
  for (const offset of queries.offsetsIn(queue)) {
    if (offset >= end) break;
    const job = unorderedJobAt(context, queue, offset);
    if (job !== undefined) yield job;
  }
  yield* orderedJobsIn(context, queue);
  for (const retry of queries.delayedRetriesIn(queue)) yield delayedJobOf(queue, retry);
}

/** Inserts a job into a sorted sample of at most MAX_JOBS. A queue may have a million jobs, which are not worth sorting. */
function keepEarliest(sample: FoundJob[], job: FoundJob): void {
  if (sample.length === MAX_JOBS && timeOf(job) >= timeOf(sample.at(-1)!)) return;
  sample.splice(sample.findLastIndex((other) => timeOf(other) <= timeOf(job)) + 1, 0, job);
  sample.splice(MAX_JOBS);
}

function timeOf({ dueMs, sinceMs, state }: FoundJob): number {
  return state === 'waiting' ? dueMs : sinceMs;
}

async function rowOf(context: Context, job: FoundJob): Promise<Job> {
  const { kind, offset, queue, state } = job;
  const place = { ...(kind === 'delayed' ? queueOfRetry(job.retry) : queue), offset };
  const readMessage = async () => await context.watch.learn(() => messageOf(context, job), place);
  return {
    offset: kind === 'delayed' ? undefined : offset,
    messages: 1,
    isRunning: state !== 'waiting',
    atMs: timeOf(job),
    ...(await detailsOf(job, readMessage)),
  };
}
