// Sums up the claims on a topic's queues, for the previews of commands and for a broker that gets the topic too.

import { TimeSlice } from '../../../common/index.ts';
import type { TopicClaim } from '../../../protocol/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { isLiteTopic } from '../../consume/lite/lite-metadata.ts';

type Context = Pick<BrokerContext, 'claims' | 'clock' | 'offsets' | 'store' | 'subscriptions' | 'topics'>;
type Sum = TopicClaim & { count: number; earlier: number };

/**
 * Lists every group that has a claim, even one that lacks nothing. The result is undefined for the parent of lite
 * topics, whose claims lie in other queues.
 * @throws GantryError IO
 */
export async function topicClaims(
  context: Context,
  topic: string,
  beforeMs: number,
): Promise<TopicClaim[] | undefined> {
  const { claims, clock, offsets, store, subscriptions, topics } = context;
  const config = topics.select(topic);
  if (config !== undefined && isLiteTopic(config)) return undefined;
  store.dispatchNow();
  const sums = new Map<string, Sum>();
  const slice = new TimeSlice(clock);
  // A topic without messages has no queue in the store.
  for (const queueId of new Set([0, ...store.queueIdsOf(topic)])) {
    await claims.findStarts(topic, queueId);
    const end = store.maxOffsetInQueue(topic, queueId);
    const cut = Number.isFinite(beforeMs) ? await store.offsetInQueueByTime(topic, queueId, beforeMs, 'LOWER') : end;
    for (const [field, to] of [['count', end] as const, ['earlier', Math.min(cut, end)] as const]) {
      for (const { count, group, kind } of claims.withJobs({ topic, queueId, from: 0, to })) {
        sums.getOrInsertComputed(`${kind} ${group}`, () => ({ kind, group, count: 0, earlier: 0 }))[field] += count;
      }
    }
    if (slice.step()) await slice.next();
  }
  return [...sums.values()].flatMap((sum) => {
    if (sum.kind !== 'group') return sum;
    if (!subscriptions.isSubscribed(sum.group, topic)) return [];
    const filters = offsets.history.filtersOf(`${topic}@${sum.group}`);
    return { ...sum, mode: subscriptions.find(sum.group, topic)?.mode, filters };
  });
}
