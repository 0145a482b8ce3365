// Counts a group's dead letters. The statistics come from their queue, so they hold after a restart or a failover too.

import { dlqTopic } from '../../../protocol/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { GroupSnapshot } from './types.ts';

type Context = Pick<BrokerContext, 'clock' | 'unconsumed' | 'store' | 'topics' | 'watch'>;
type DeadLetterState = Pick<
  GroupSnapshot,
  'deadLetters' | 'deadLettersWaiting' | 'deadLetterFlow' | 'hasManyNewDeadLetters'
>;

/** A flow is steady if MIN_FLOW dead letters of the last FLOW_MS are not replayed, and came over MIN_SPREAD_MS or more. */
export const FLOW_MS = 600_000;
const MIN_FLOW = 10;
const MIN_SPREAD_MS = 60_000;

export async function deadLetterState(context: Context, group: string): Promise<DeadLetterState> {
  const { clock, unconsumed, store, topics, watch } = context;
  const topic = dlqTopic(group);
  const { readQueueNums = 0, writeQueueNums = 0 } = topics.select(topic) ?? {};
  let deadLetters = 0;
  let deadLettersWaiting = 0;
  let flow = 0;
  let hasManyNewDeadLetters = false;
  for (let queueId = 0; queueId < Math.max(readQueueNums, writeQueueNums); queueId++) {
    const from = store.minOffsetInQueue(topic, queueId);
    const to = store.maxOffsetInQueue(topic, queueId);
    const { count, first } = unconsumed.deadLetters(group, queueId, from, to);
    deadLetters += to - from;
    deadLettersWaiting += count;
    if (count < MIN_FLOW || ((await watch.storeTime(topic, queueId, to - MIN_FLOW)) ?? 0) < clock.now() - FLOW_MS) {
      continue;
    }
    hasManyNewDeadLetters = true;
    flow += await steadyFlow(context, topic, queueId, first, to);
  }
  return {
    deadLetters,
    deadLettersWaiting,
    ...(hasManyNewDeadLetters && { hasManyNewDeadLetters }),
    ...(flow > 0 && { deadLetterFlow: flow }),
  };
}

async function steadyFlow(context: Context, topic: string, queueId: number, from: number, to: number): Promise<number> {
  const { clock, store, watch } = context;
  const sinceMs = clock.now() - FLOW_MS;
  const search = () => store.offsetInQueueByTime(topic, queueId, sinceMs, 'LOWER');
  const first = Math.max(from, (await watch.learn(search, { topic, queueId, offset: from })) ?? to - MIN_FLOW);
  const firstMs = (await watch.storeTime(topic, queueId, first)) ?? Infinity;
  const lastMs = (await watch.storeTime(topic, queueId, to - 1)) ?? 0;
  return lastMs - firstMs >= MIN_SPREAD_MS ? to - first : 0;
}
