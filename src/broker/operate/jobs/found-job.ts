// Describes a job that a request has found, wherever it waits, and reads its message.

import { decodeMessages, normalTopicOf, type StoredMessage, withRealId } from '../../../message/index.ts';
import { SCHEDULE_TOPIC, TIMER_TOPIC } from '../../../protocol/index.ts';
import { recordsWithId } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { messageInQueue } from '../../consume/popped/message-in-queue.ts';
import type { Unfinished } from '../../consume/popped/tracker.ts';
import { delayedEntryOf, recordIdOf } from '../../consume/unordered/delayed-retries.ts';
import type { DelayedRetry } from '../../consume/unordered/job.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';

export type ReadContext = Pick<BrokerContext, 'schedule' | 'store' | 'timer'>;

interface Found {
  readonly queue: GroupQueue;
  /** For a copy, this is its offset in the queue of the timer or of its delay level. */
  readonly offset: number;
  /** `held` is a running job of a consumer that can't report a failure. */
  readonly state: 'running' | 'held' | 'waiting';
  readonly dueMs: number;
  /** When its consumer received it. */
  readonly sinceMs: number;
  readonly lastError: string | undefined;
}

/** `head` is the first unfinished message of an ordered key or queue. */
export type PoppedJob = Found & {
  readonly kind: 'popped' | 'head';
  readonly job: Unfinished;
  readonly popTime: number;
};
/** `id` is the key of the copy in its table. */
export type DelayedJob = Found & { readonly kind: 'delayed'; readonly id: string; readonly retry: DelayedRetry };
export type FoundJob = PoppedJob | DelayedJob;

/** An ordered message that was given back unseen keeps the time of that pop, but has had no attempt. */
export function hasRun({ attempts, popTime }: Unfinished): boolean {
  return popTime > 0 && attempts > 0;
}

/** Returns the topic to which the messages of a queue were sent, which differs from its own for a retry topic. */
export function originOf({ group, topic }: GroupQueue): string {
  return normalTopicOf(topic, group);
}

/**
 * Returns the message of a job, or undefined if it is gone or corrupt. A copy is returned as it will be in its retry topic.
 * @throws if it can't be read now
 */
export async function messageOf(context: ReadContext, job: FoundJob): Promise<StoredMessage | undefined> {
  if (job.kind !== 'delayed') return await messageInQueue(context.store, job.queue, job.offset);
  const record = await recordOfRetry(context, job);
  return record && { ...withRealId(record), topic: job.queue.topic, queueId: job.queue.queueId };
}

async function recordOfRetry(context: ReadContext, { retry, id }: DelayedJob): Promise<StoredMessage | undefined> {
  const { store } = context;
  const isOwn = (record: StoredMessage): boolean => delayedEntryOf(context, record)?.id === id;
  const queue =
    retry.level === 0 ? { topic: TIMER_TOPIC, queueId: 0 } : { topic: SCHEDULE_TOPIC, queueId: retry.level - 1 };
  const first = await messageInQueue(store, queue, retry.queueOffset);
  if (first !== undefined && isOwn(first)) return first;
  // The timer stores a long wait again for each round, and retention may have removed the record that the table names.
  const recordId = retry.level === 0 ? recordIdOf(retry) : undefined;
  const rounds =
    recordId === undefined ? [] : await recordsWithId(store, TIMER_TOPIC, recordId, store.config.maxMsgsNumBatch);
  return rounds.flatMap((record) => decodeMessages(record)).findLast(isOwn);
}
