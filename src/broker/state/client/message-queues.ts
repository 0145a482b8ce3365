// Reads and writes a queue as RocketMQ's MessageQueue appears in bodies: as a value in lists, and as an unquoted key in
// maps (see remoting's toJson).

import type { MessageQueue } from '../../../protocol/index.ts';
import type { JsonObject } from '../../../remoting/index.ts';
import { readInteger, readText } from '../../base/json-fields.ts';
import { objects } from './request-bodies.ts';

export function messageQueue(topic: string, brokerName: string, queueId: number): MessageQueue {
  return { brokerName, queueId, topic };
}

/**
 * Reads a list field as a set of queues. Skips duplicates, and entries without a topic. As in RocketMQ, a missing id is
 * 0: the .NET client NewLife.RocketMQ leaves out every number that is 0.
 */
export function readMessageQueues(json: JsonObject, field: string): MessageQueue[] {
  const queues = new Map<string, MessageQueue>();
  for (const one of objects(json, field)) {
    const topic = readText(one, 'topic');
    const queueId = readInteger(one, 'queueId') ?? 0;
    if (topic !== undefined) {
      const queue = messageQueue(topic, readText(one, 'brokerName') ?? '', queueId);
      queues.set(`${queue.topic}@${queue.brokerName}@${queueId}`, queue);
    }
  }
  return [...queues.values()];
}
