// Reads the stored record of a job (a popped, unfinished message), whether the job waits in its own queue, in the timer
// or at a delay level.

import { decodeMessages, normalTopicOf, type StoredMessage, withRealId } from '../../../message/index.ts';
import { type JobRecord, SCHEDULE_TOPIC, TIMER_TOPIC } from '../../../protocol/index.ts';
import { recordsWithId } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { DelayedJob, FoundJob, PoppedJob } from '../../consume/pending/job-list.ts';
import { isInBatch, messageInQueue, messagesInQueue } from '../../consume/popped/message-in-queue.ts';
import { delayedEntryOf, recordIdOf } from '../../consume/unordered/delayed-retries.ts';
import { Job } from '../../consume/unordered/job.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';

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

async function recordOfRetry(context: ReadContext, { retry, id }: DelayedJob): Promise<StoredMessage | undefined> {
  const { store } = context;
  const isOwn = (record: StoredMessage): boolean => delayedEntryOf(context, record)?.id === id;
  const queue =
    retry.level === 0 ? { topic: TIMER_TOPIC, queueId: 0 } : { topic: SCHEDULE_TOPIC, queueId: retry.level - 1 };
  const first = await messageInQueue(store, queue, retry.queueOffset);
  if (first !== undefined && isOwn(first)) return first;
  // Retention may have removed the record at the remembered offset. During a long wait the timer stores the retry again
  // from time to time, so a newer record is looked up by its id.
  const recordId = retry.level === 0 ? recordIdOf(retry) : undefined;
  const rounds =
    recordId === undefined ? [] : await recordsWithId(store, TIMER_TOPIC, recordId, store.config.maxMsgsNumBatch);
  return rounds.flatMap((record) => decodeMessages(record)).findLast(isOwn);
}
