// Counts the retries that a reset of a topic leaves in place. They have records of their own, which no offset of the topic
// brings back or skips.

import { sumBy } from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import { type QueueReset, retryTopic, type StayingRetries } from '../../../protocol/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { retryTopicsToRead } from '../../consume/popped/retry-topics.ts';
import type { GroupQueue } from '../../state/owed/owed-messages.ts';
import { type GroupSource, groupSnapshots } from '../diagnosis/group-snapshots.ts';
import { hasRun } from './job-scan.ts';

export type RetryContext = Pick<BrokerContext, 'owed' | 'pop' | 'store'>;

/** Counts the retries that are due, and lie in a queue of a retry topic of pops for the next consumer. */
export function readyRetries({ owed, pop, store }: RetryContext, queue: GroupQueue): number {
  const { group, queueId, topic } = queue;
  if (normalTopicOf(topic, group) === topic) return 0;
  const account = pop.account.of(queue);
  const from = Math.max(pop.nextOffset(topic, group, queueId), store.minOffsetInQueue(topic, queueId));
  const unread = owed.between(queue, from, store.maxOffsetInQueue(topic, queueId)).count;
  // In order, the offset stays before the jobs that have been delivered.
  const delivered = account?.order === 'key' ? account.unfinished.filter(hasRun).length : 0;
  return Math.max(0, unread - delivered);
}

export async function stayingRetries(
  context: GroupSource & RetryContext,
  { group, topic }: Omit<GroupQueue, 'queueId'>,
  steps: readonly QueueReset[],
): Promise<StayingRetries> {
  const { clock, config, pop, store, subscriptions, topics } = context;
  const { interventions } = pop.account;
  const isPulled = subscriptions.find(group, topic)?.mode === 'pull';
  const pulled = isPulled ? (await groupSnapshots(context, group))[0] : undefined;
  const waitingIn = (queue: GroupQueue): number[] =>
    [...interventions.offsetsIn(queue)].filter((offset) =>
      interventions.jobsAt(queue, offset).some((job) => !interventions.isRunning(job, clock.now())),
    );
  const queuesOf = (name: string): GroupQueue[] =>
    Array.from({ length: topics.select(name)?.readQueueNums ?? 0 }, (_, queueId) => ({ group, topic: name, queueId }));

  const own = queuesOf(topic).map((queue) => ({ queue, offsets: waitingIn(queue) }));
  const twice = sumBy(own, ({ offsets, queue }) => {
    const step = steps.find(({ queueId }) => queueId === queue.queueId);
    return offsets.filter((offset) => offset >= (step?.to ?? Number.POSITIVE_INFINITY)).length;
  });
  const retryQueues = retryTopicsToRead(config, topic, group).flatMap(queuesOf);
  const unread = retryQueues.filter(
    (queue) => readyRetries(context, queue) > 0 || pop.account.of(queue)?.order === 'key',
  );
  const ofPops = sumBy(retryQueues, (queue) => {
    const account = pop.account.of(queue);
    const heads = account?.order === 'key' ? account.unfinished.filter(hasRun).length : 0;
    const copies = pop.account.outstanding(queue, 0).copies.length;
    return waitingIn(queue).length + heads + copies + readyRetries(context, queue);
  });
  const elsewhere = ofPops + (pulled?.topics.find((one) => one.topic === retryTopic(group))?.lag ?? 0);

  // The record of a retry does not say where its first message lies.
  const repeatsAll =
    steps.length === own.length && steps.every((one) => one.to <= store.minOffsetInQueue(topic, one.queueId));
  const repeatsAny = steps.some(({ from, to }) => to < from);
  return {
    count: sumBy(own, ({ offsets }) => offsets.length) + elsewhere,
    twice: twice + (repeatsAll && !isPulled ? elsewhere : 0),
    perhapsTwice: repeatsAny && !(repeatsAll && !isPulled) ? elsewhere : 0,
    isKnown: isPulled ? pulled?.hasUncountedRetries !== true : pop.account.isKnown,
    isPulled,
    retryTopics: [...new Set(unread.map((queue) => queue.topic))],
  };
}
