// Finds where a message goes that the broker has kept for later: a delayed or timed message that is due, or a committed
// transaction. Its topic and queue were checked when it was sent, and either may be gone by now. RocketMQ stores such a
// message all the same, where no consumer looks.

import { errorText, type Logger } from '../../../common/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { TopicConfigManager } from './topic-config-manager.ts';

/** A topic is created with at most this many queues, because the queue id in a record may be any number. */
const MAX_QUEUES = 1024;

export interface DestinationDependencies {
  readonly config: BrokerConfig;
  readonly logger: Logger;
  readonly store: MessageStore;
  readonly topics: TopicConfigManager;
}

/**
 * Creates the topic of a waiting message if it is missing, unless it was deleted after the message had been sent. A
 * failover can lose a topic that was created just before. Returns false while the new topic is not on disk, so that the
 * message must wait.
 *
 * `sentAt` is the physical offset of the message's first record. Pass 0 if the broker has stored the message again since,
 * so that any deletion on record counts.
 */
export function prepareTopic(deps: DestinationDependencies, topic: string, queueId: number, sentAt: number): boolean {
  const { store, topics } = deps;
  if (!topics.has(topic) && sentAt >= store.deletedBelow(topic) && !topics.systemTopics.isSystem(topic)) {
    createTopic(deps, topic, queueId);
  }
  return !topics.isUnsaved(topic);
}

function createTopic({ config, logger, store, topics }: DestinationDependencies, topic: string, queueId: number): void {
  const fault = topics.creationFault(topic);
  if (fault !== undefined) {
    logger.error(`a message that has waited is stored, but cannot be read until its topic exists. ${fault}`);
    return;
  }
  const lastId = store.queueIdsOf(topic).reduce((a, b) => Math.max(a, b), Math.min(queueId, MAX_QUEUES - 1));
  const queues = Math.max(lastId + 1, isRetryTopic(topic) ? 1 : config.defaultTopicQueueNums);
  logger.warn(`topic ${topic} is missing, and is created for a message that has waited: check its settings`);
  // The table repeats a failed save.
  topics.createImplicitly(topic, queues).catch((error: unknown) => logger.error(errorText(error)));
}

/** Returns `queueId` if consumers can still read that queue, and otherwise a queue that the topic has kept. */
export function readableQueue(topics: TopicConfigManager, topic: string, queueId: number): number {
  const config = topics.select(topic);
  if (config === undefined || queueId < config.readQueueNums) return queueId;
  const { attributes, readQueueNums, writeQueueNums } = config;
  if (readQueueNums === 0 || topics.systemTopics.isSystem(topic)) return queueId;
  // A queue that can be read but not written is about to be removed too.
  const queues = Math.min(readQueueNums, writeQueueNums || readQueueNums);
  // The queue of a priority topic is the message's priority, so the nearest queue is taken.
  return attributes.get('message.type') === 'PRIORITY' ? queues - 1 : queueId % queues;
}
