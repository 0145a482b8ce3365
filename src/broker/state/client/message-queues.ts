// Reads and writes a queue as RocketMQ's MessageQueue appears in bodies: as a value in lists, and as an unquoted key in
// maps (see remoting's toJson).

import type { MessageQueue } from '../../../protocol/index.ts';
import type { JsonObject } from '../../../remoting/index.ts';
import { readInteger, readText } from '../../base/json-fields.ts';
import { objects } from './request-bodies.ts';

export function messageQueue(topic: string, brokerName: string, queueId: number): MessageQueue {
  return { brokerName, queueId, topic };
}

/** Reads a list field as a set of queues. Skips duplicates, and entries without a name or id. */
export function readMessageQueues(json: JsonObject, field: string): MessageQueue[] {
  const queues = new Map<string, MessageQueue>();
  for (const one of objects(json, field)) {
    const topic = readText(one, 'topic');
    const queueId = readInteger(one, 'queueId');
    if (topic !== undefined && queueId !== undefined) {
      const queue = messageQueue(topic, readText(one, 'brokerName') ?? '', queueId);
      queues.set(`${queue.topic}@${queue.brokerName}@${queueId}`, queue);
    }
  }
  return [...queues.values()];
}
