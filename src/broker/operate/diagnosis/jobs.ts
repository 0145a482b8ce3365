// Lists the popped messages of one group that run or wait for a retry, for the dashboard. A row is one message.

import type { TimeSlice } from '../../../common/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { shownKeyOf } from '../../consume/popped/key-names.ts';
import { messageInQueue } from '../../consume/popped/message-in-queue.ts';
import { MessageState } from '../../consume/popped/open-message.ts';
import type { Unfinished } from '../../consume/popped/tracker.ts';
import type { DelayedRetry } from '../../consume/unordered/job.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import type { GroupSnapshot, Job, QueueLag } from './types.ts';

type Context = Pick<BrokerContext, 'clock' | 'pop' | 'store' | 'watch'>;

/** A queue lists this many that run, and as many that wait. */
const MAX_JOBS = 10;

export async function addJobs(context: Context, { group, topics }: GroupSnapshot, slice: TimeSlice): Promise<void> {
  for (const { queues, topic } of topics) {
    for (const queue of queues.filter(({ inFlight }) => inFlight > 0)) {
      Object.assign(queue, await jobsOf(context, { group, topic, queueId: queue.queueId }));
      if (slice.step(queue.inFlight)) await slice.next();
    }
  }
}

/** It lists the messages that the queue's lag counts as in flight. */
async function jobsOf(context: Context, queue: GroupQueue): Promise<Pick<QueueLag, 'jobs' | 'runningRetries'>> {
  const { clock, pop } = context;
  const { group, queueId, topic } = queue;
  const { order = 'none', unfinished = [] } = pop.pending.queries.of(queue) ?? {};
  const { delayedRetries, popped } = pop.pending.queries.outstanding(queue, pop.nextOffset(topic, group, queueId));
  const now = clock.now();
  const isInFlight = ({ dueMs, state }: Unfinished): boolean =>
    order === 'queue' || (state !== MessageState.WAITING && dueMs > now);
  const all = order === 'none' ? popped : [...popped, ...unfinished.filter(isInFlight)];
  if (all.length + delayedRetries.length === 0) return {};
  const running = all.filter(({ state }) => state !== MessageState.FAILED);
  const failed = all.filter(({ state }) => state === MessageState.FAILED);
  const runningRetries = running.filter(({ attempts }) => attempts > 1 || isRetryTopic(topic)).length;
  const listed = [
    ...earliest(running, ({ sinceMs }) => sinceMs),
    ...earliest([...failed, ...delayedRetries], ({ dueMs }) => dueMs),
  ];
  const jobs = await Promise.all(
    listed.map((one) => ('state' in one ? ofMessage(context, queue, one) : ofDelayedRetry(one))),
  );
  return { jobs, runningRetries };
}

/** A queue may have a million, which are not worth sorting. */
function earliest<T>(items: readonly T[], timeOf: (item: T) => number): T[] {
  const first: T[] = [];
  for (const item of items) {
    if (first.length === MAX_JOBS && timeOf(item) >= timeOf(first.at(-1)!)) continue;
    first.splice(first.findLastIndex((other) => timeOf(other) <= timeOf(item)) + 1, 0, item);
    first.splice(MAX_JOBS);
  }
  return first;
}

async function ofMessage({ store, watch }: Context, queue: GroupQueue, open: Unfinished): Promise<Job> {
  // A key may have moved on after the read.
  const { attempts, dueMs, holder, isOut, lastError, name, offset, sinceMs, state } = open;
  const isRunning = state !== MessageState.FAILED;
  const message = await watch.learn(() => messageInQueue(store, queue, offset), { ...queue, offset });
  return {
    offset,
    messages: 1,
    msgId: message?.messageId,
    attempt: message && message.reconsumeTimes + attempts + (isOut ? 0 : 1),
    isRunning,
    atMs: isRunning ? sinceMs : dueMs,
    key: message === undefined ? name : shownKeyOf(message.properties),
    consumer: isRunning ? holder?.remoteAddress : undefined,
    lastError,
  };
}

function ofDelayedRetry({ dueMs: atMs, failures, key, lastError, msgId }: DelayedRetry): Job {
  return {
    offset: undefined,
    messages: 1,
    msgId,
    attempt: failures + 1,
    isRunning: false,
    atMs,
    key,
    consumer: undefined,
    lastError,
  };
}
