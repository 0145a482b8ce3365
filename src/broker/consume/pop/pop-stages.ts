// Decides in which order a pop visits a topic and the group's retry topics. Messages are chosen by priority first, and
// then by the time at which they became available, which is their position in the log. While both retries and new
// messages are waiting, each kind gets a share of the pops. If the operator has set the probability of reading retries
// first, that setting applies as in RocketMQ instead.

import type { BrokerContext } from '../../broker-context.ts';
import type { TopicConfig } from '../../state/topic/topic-config.ts';
import { hasSeparateRetryQueues, retryTopicsToRead } from '../popped/retry-topics.ts';
import type { Pop, PopStage } from './pop.ts';

type Context = Pick<BrokerContext, 'config' | 'delivery' | 'pop' | 'isGiven' | 'store' | 'topics'>;

/**
 * Normally a pop begins with the retries or with the new messages, whichever have waited longer. In this percentage of
 * pops it begins with the other kind, so that neither starves. The value is the default of popFromRetryProbability.
 */
const SHARE = 20;

/**
 * Returns the topics that a pop visits, in order. A group can have two retry topics, with a V1 and a V2 name. As in
 * RocketMQ, a pop reads one of them beside the topic. Unlike in RocketMQ, it also reads the other retry topic if it
 * finds nothing else.
 * @param chance a random number from 0 to 99
 * @param firstQueue the queue of the topic that the pop visits first, or undefined if it follows the priorities
 */
export function stagesOf(
  context: Context,
  pop: Pop,
  topic: TopicConfig,
  chance: number,
  firstQueue: number | undefined,
): PopStage[] {
  const { config, isGiven, topics } = context;
  const own: PopStage = { topic: topic.topicName, isRetry: false, queues: topic.readQueueNums, only: pop.queueId };
  const names = retryTopicsToRead(config, own.topic, pop.group);
  if (config.enableRetryTopicV2 && chance % 2 === 0) names.reverse();
  const [retry, other] = names.map((name): PopStage | undefined => {
    const queues = topics.select(name)?.readQueueNums;
    return queues ? { topic: name, isRetry: true, queues, only: -1 } : undefined;
  });
  if (pop.wants.isOrder) {
    return inOrder(
      pop,
      own,
      [retry, other].filter((stage) => stage !== undefined),
    );
  }
  const last = other === undefined ? [] : [{ ...other, isLast: true }];
  if (retry === undefined) return [own, ...last];
  const [setting, usual] =
    firstQueue === undefined
      ? (['popFromRetryProbabilityForPriority', 0] as const)
      : (['popFromRetryProbability', SHARE] as const);
  if (config[setting] !== usual || isGiven(setting)) {
    return chance < config[setting] ? [retry, own, ...last] : [own, retry, ...last];
  }
  const byAge = (retries: PopStage, fresh: PopStage, queueId: number): PopStage[] =>
    isOlder(context, pop.group, retries, own.topic, queueId) === chance >= SHARE ? [retries, fresh] : [fresh, retries];
  if (firstQueue !== undefined || pop.queueId >= 0 || !hasSeparateRetryQueues(context, topic)) {
    return [...byAge(retry, own, pop.queueId >= 0 ? pop.queueId : (firstQueue ?? 0)), ...last];
  }
  const levels = Array.from({ length: Math.max(own.queues, retry.queues) }, (_, only) =>
    byAge({ ...retry, only }, { ...own, only }, only).filter(({ queues }) => only < queues),
  );
  return [...(config.priorityOrderAsc ? levels.reverse() : levels).flat(), ...last];
}

/**
 * Returns the topics that an ordered pop visits, in sequence. The retry topics come first, because retries are older
 * than any unfinished message in the topic itself. They are always tracked by sharding key, even if the group is
 * ordered by queue.
 */
function inOrder({ isByKey }: Pop, own: PopStage, retries: readonly PopStage[]): PopStage[] {
  const stages = (isByKey ? [...retries, own] : retries).map(
    (stage): PopStage => ({ ...stage, only: -1, keys: 'prepare' }),
  );
  if (stages.length > 0) stages.push({ ...own, only: 0, keys: 'take' });
  return isByKey ? stages : [...stages, own];
}

/**
 * Returns whether the group's next retry was stored before its next message in a queue of the topic. Returns false if
 * either is missing.
 */
function isOlder(context: Context, group: string, retries: PopStage, topic: string, queueId: number): boolean {
  const position = nextPosition(context, group, retries.topic, queueId < retries.queues ? queueId : 0);
  return position !== undefined && position < (nextPosition(context, group, topic, queueId) ?? 0);
}

/**
 * Returns the log position of the group's next message in a queue, or undefined if there is no such message. If the
 * lookup would have to wait for the disk, the position of the last popped message is used as an estimate.
 */
function nextPosition(
  { delivery, pop, store }: Context,
  group: string,
  topic: string,
  queueId: number,
): number | undefined {
  const offset = delivery.offsets.ofLook(group, topic, queueId);
  if (offset >= store.maxOffsetInQueue(topic, queueId)) return undefined;
  return store.positionAtOnce(topic, queueId, offset) ?? pop.queues.of(topic, group, queueId).lastPosition;
}
