// Counts the retries that a reset of a topic leaves in place. Retries are stored separately, so moving the group's
// offsets in the topic neither repeats nor skips them.

import { TimeSlice } from '../../../common/index.ts';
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
  const slice = new TimeSlice(clock);
  /** Counts the waiting jobs of a queue that lie at `from` or later. */
  const waitingIn = async (queue: GroupQueue, from: number): Promise<number> => {
    const end = store.maxOffsetInQueue(queue.topic, queue.queueId);
    let count = 0;
    for (const offset of queries.offsetsIn(queue, from)) {
      if (offset >= end) break;
      if (queries.jobsAt(queue, offset).some((job) => !queries.isRunning(job, clock.now()))) count++;
      if (slice.step()) await slice.next();
    }
    return count;
  };

  const own = queuesOf(context, { group, topic });
  let inOwn = 0;
  let twice = 0;
  for (const queue of own) {
    const step = steps.find(({ queueId }) => queueId === queue.queueId);
    inOwn += await waitingIn(queue, 0);
    if (step !== undefined) twice += await waitingIn(queue, step.to);
  }
  const retryQueues = retryQueuesOf(context, { group, topic });
  const unread = retryQueues.filter((queue) => retriesAhead(context, queue) > 0);
  let ofPops = 0;
  for (const queue of retryQueues) {
    ofPops += (await waitingIn(queue, 0)) + queries.outstanding(queue, 0).delayed.count + retriesAhead(context, queue);
  }
  const elsewhere = ofPops + (pulled?.topics.find((one) => one.topic === retryTopic(group))?.lag ?? 0);

  // A retry does not record the offset of its original message. So the original is certain to be delivered again only
  // if the reset rewinds every queue to its start.
  const repeatsAll =
    steps.length === own.length && steps.every((one) => one.to <= store.minOffsetInQueue(topic, one.queueId));
  const repeatsAny = steps.some(({ from, to }) => to < from);
  return {
    count: inOwn + elsewhere,
    twice: twice + (repeatsAll && !isPulled ? elsewhere : 0),
    perhapsTwice: repeatsAny && !(repeatsAll && !isPulled) ? elsewhere : 0,
    isKnown: isPulled ? pulled?.hasUncountedRetries !== true : pop.pending.queries.knows(group),
    isPulled,
    retryTopics: [...new Set(unread.map((queue) => queue.topic))],
  };
}
