// Counts the retries that a reset of a topic leaves in place. Retries are stored separately, so moving the group's
// offsets in the topic neither repeats nor skips them.

import { sumBy } from '../../../common/index.ts';
import { type QueueReset, retryTopic, type StayingRetries } from '../../../protocol/index.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { type GroupSource, groupSnapshots } from '../diagnosis/group-snapshots.ts';
import { queuesOf, type RetryContext, retriesAhead, retryQueuesOf } from './due-retries.ts';

export async function stayingRetries(
  context: GroupSource & RetryContext,
  { group, topic }: Omit<GroupQueue, 'queueId'>,
  steps: readonly QueueReset[],
): Promise<StayingRetries> {
  const { clock, pop, store, subscriptions } = context;
  const { queries } = pop.pending;
  const isPulled = subscriptions.find(group, topic)?.mode === 'pull';
  const pulled = isPulled ? (await groupSnapshots(context, group))[0] : undefined;
  const waitingIn = (queue: GroupQueue): number[] =>
    [...queries.offsetsIn(queue)].filter((offset) =>
      queries.jobsAt(queue, offset).some((job) => !queries.isRunning(job, clock.now())),
    );

  const own = queuesOf(context, { group, topic }).map((queue) => ({ queue, offsets: waitingIn(queue) }));
  const twice = sumBy(own, ({ offsets, queue }) => {
    const step = steps.find(({ queueId }) => queueId === queue.queueId);
    return offsets.filter((offset) => offset >= (step?.to ?? Number.POSITIVE_INFINITY)).length;
  });
  const retryQueues = retryQueuesOf(context, { group, topic });
  const unread = retryQueues.filter((queue) => retriesAhead(context, queue) > 0);
  const ofPops = sumBy(retryQueues, (queue) => {
    const delayedRetries = pop.pending.queries.outstanding(queue, 0).delayedRetries.length;
    return waitingIn(queue).length + delayedRetries + retriesAhead(context, queue);
  });
  const elsewhere = ofPops + (pulled?.topics.find((one) => one.topic === retryTopic(group))?.lag ?? 0);

  // A retry does not record the offset of its original message. So the original is certain to be delivered again only
  // if the reset rewinds every queue to its start.
  const repeatsAll =
    steps.length === own.length && steps.every((one) => one.to <= store.minOffsetInQueue(topic, one.queueId));
  const repeatsAny = steps.some(({ from, to }) => to < from);
  return {
    count: sumBy(own, ({ offsets }) => offsets.length) + elsewhere,
    twice: twice + (repeatsAll && !isPulled ? elsewhere : 0),
    perhapsTwice: repeatsAny && !(repeatsAll && !isPulled) ? elsewhere : 0,
    isKnown: isPulled ? pulled?.hasUncountedRetries !== true : pop.pending.queries.knows(group),
    isPulled,
    retryTopics: [...new Set(unread.map((queue) => queue.topic))],
  };
}
