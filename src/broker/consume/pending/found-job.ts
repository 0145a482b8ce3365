// Reads the stored record of a job (a popped, unfinished message), whether the job waits in its own queue, in the timer
// or at a delay level.

import { decodeMessages, normalTopicOf, type StoredMessage, withRealId } from '../../../message/index.ts';
import { type JobRecord, SCHEDULE_TOPIC, TIMER_TOPIC } from '../../../protocol/index.ts';
import { recordsWithId } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { isInBatch, messageInQueue, messagesInQueue } from '../popped/message-in-queue.ts';
import { delayedEntryOf } from '../unordered/delayed-retries.ts';
import { type DelayedRetry, Job } from '../unordered/job.ts';
import { isSameRetry } from '../unordered/retry-rows.ts';
import type { DelayedJob, FoundJob, PoppedJob } from './job-list.ts';

export type ReadContext = Pick<BrokerContext, 'schedule' | 'store' | 'timer'>;

/**
 * Returns the topic to which the messages of a queue were originally sent. That is the queue's own topic, unless the
 * queue belongs to a retry topic.
 */
export function originOf({ group, topic }: GroupQueue): string {
  return normalTopicOf(topic, group);
}

/**
 * Returns the stored record of a job (a popped, unfinished message), or undefined if the message is deleted or corrupt.
 * A delayed retry is returned with the topic and the id that it will have in its retry topic.
 * @throws if the message can't be read now
 */
export async function messageOf(context: ReadContext, job: FoundJob): Promise<StoredMessage | undefined> {
  if (job.kind !== 'delayed') return await messageInQueue(context.store, job.queue, job.offset);
  const record = await recordOfRetry(context, job);
  return record && { ...withRealId(record), topic: job.queue.topic, queueId: job.queue.queueId };
}

/**
 * Returns all messages that finishing a job without order would finish. That is a whole batch if RocketMQ or release
 * 0.9.0 has popped it, and otherwise a single message.
 */
export function messagesOf({ store }: ReadContext, { job, offset, queue }: PoppedJob): Promise<StoredMessage[]> {
  return messagesInQueue(store, queue, offset, job instanceof Job && job.namesMembers);
}

/**
 * Returns where a job (a popped, unfinished message) is stored, unless it is deleted or corrupt. @throws if it can't be
 * read now
 */
export async function recordOf(context: ReadContext, job: FoundJob): Promise<JobRecord | undefined> {
  const message = await (job.kind === 'delayed' ? recordOfRetry(context, job) : messageOf(context, job));
  if (message === undefined) return undefined;
  const { messageId, offsetMessageId, queueId, queueOffset, topic } = message;
  const sharesRecord = job.kind !== 'delayed' && (await isInBatch(context.store, job.queue, job.offset));
  return { topic, queueId, queueOffset, exactId: sharesRecord ? messageId : offsetMessageId };
}

/** Returns the queue of the timer or of the delay level in which a retry waits. */
export function queueOfRetry({ level }: DelayedRetry): Omit<GroupQueue, 'group'> {
  return level === 0 ? { topic: TIMER_TOPIC, queueId: 0 } : { topic: SCHEDULE_TOPIC, queueId: level - 1 };
}

/** Returns the id of a job's message, which only serves to name the job. It is undefined if the message can't be read. */
export async function idOf(context: ReadContext, job: FoundJob): Promise<string | undefined> {
  return (await messageOf(context, job).catch(() => undefined))?.messageId;
}

async function recordOfRetry(
  context: ReadContext,
  { queue: retryQueue, retry }: DelayedJob,
): Promise<StoredMessage | undefined> {
  const { store } = context;
  const isOwn = (record: StoredMessage): boolean => {
    const entry = delayedEntryOf(context, record);
    return entry?.queue.topic === retryQueue.topic && isSameRetry(retry, entry.retry);
  };
  const first = await messageInQueue(store, queueOfRetry(retry), retry.queueOffset);
  if (first !== undefined && isOwn(first)) return first;
  // Retention may have removed the record at the remembered offset. During a long wait the timer stores the retry again
  // from time to time, so a newer record is looked up by its id.
  const { recordId } = retry;
  const rounds =
    recordId === undefined ? [] : await recordsWithId(store, TIMER_TOPIC, recordId, store.config.maxMsgsNumBatch);
  return rounds.flatMap((record) => decodeMessages(record)).findLast(isOwn);
}
