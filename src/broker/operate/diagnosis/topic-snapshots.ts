import { isDeadLetterTopic, isRetryTopic } from '../../../protocol/index.ts';
import { forEachInTurns } from '../../base/in-turns.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { TopicConfig } from '../../state/topic/topic-config.ts';
import type { TopicSnapshot } from './types.ts';

type TopicSource = Pick<BrokerContext, 'clock' | 'store' | 'topics' | 'traffic'>;

/** Returns all topics, or only the named one. */
export async function topicSnapshots(context: TopicSource, only?: string): Promise<TopicSnapshot[]> {
  const { clock, topics } = context;
  const snapshots: TopicSnapshot[] = [];
  await forEachInTurns(clock, only === undefined ? topics.all() : [topics.select(only)], (topic) => {
    if (topic !== undefined) snapshots.push(topicSnapshot(context, topic));
  });
  return snapshots;
}

export function topicSnapshot(context: TopicSource, config: TopicConfig): TopicSnapshot {
  const { store, traffic } = context;
  const { topicName: topic, perm, readQueueNums, writeQueueNums } = config;
  const queues = Array.from({ length: Math.max(readQueueNums, writeQueueNums) }, (_, queueId) => ({
    queueId,
    minOffset: store.minOffsetInQueue(topic, queueId),
    maxOffset: store.maxOffsetInQueue(topic, queueId),
  }));
  return {
    topic,
    kind: kindOf(context, topic),
    perm,
    messages: queues.reduce((sum, queue) => sum + queue.maxOffset - queue.minOffset, 0),
    messagesIn: traffic.puts.find(topic)?.messages ?? 0,
    rateIn: traffic.puts.tps(topic),
    queues,
  };
}

function kindOf({ topics }: TopicSource, topic: string): TopicSnapshot['kind'] {
  if (isRetryTopic(topic)) return 'retry';
  if (isDeadLetterTopic(topic)) return 'deadLetter';
  return topics.systemTopics.isSystem(topic) ? 'system' : 'normal';
}
