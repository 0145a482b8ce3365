// Defines the answers to admin requests, and reads them from JSON.

import type { JsonValue } from '../../remoting/index.ts';
import { jsonField, jsonNumber, queueEntries } from '../message/queue-json.ts';
import { compareQueues, type MessageQueue } from '../message/queues.ts';

/** Which offsets one queue holds. */
export interface QueueStats {
  /** The queue that these offsets belong to. */
  queue: MessageQueue;
  /** The offset of the first message that is still there. */
  minOffset: number;
  /** The offset of the next message. */
  maxOffset: number;
  /** The store time of the last message, or 0 if there is none. */
  lastUpdateTimestamp: number;
}

/** How far a group has come in one queue. */
export interface QueueProgress {
  /** The queue that these offsets belong to. */
  queue: MessageQueue;
  /** The offset that the next stored message will get. */
  brokerOffset: number;
  /** The offset of the next message to consume. */
  consumerOffset: number;
  /** The offset up to which the group has pulled. It may be ahead of what is consumed. */
  pullOffset: number;
  /** The number of messages that the group has yet to consume. */
  diff: number;
  /** The store time of the last consumed message, or 0 if there is none. */
  lastTimestamp: number;
}

/** How far a group has come in all its queues. */
export interface ConsumerProgress {
  /** The progress in each queue. */
  queues: QueueProgress[];
  /** The messages consumed per second, as the brokers report it. */
  consumeTps: number;
  /**
   * As in RocketMQ, the sum of the differences between offsets. A pop moves the offset, so this leaves out the jobs that
   * run or wait for a retry.
   */
  diffTotal: number;
  /**
   * The number of messages that the group has yet to finish, as `gantry lag` counts them. With a topic, it includes all
   * retries of a group that pulls. It is missing while a broker still counts, and if one runs RocketMQ.
   */
  lag?: number | undefined;
}

/** Lists the members of a group that are online, and what they subscribe to. */
export interface ConsumerConnection {
  /** The members of the group that are connected. */
  connections: Array<{ clientId: string; clientAddr: string; language: string; version: number }>;
  /** RocketMQ's name for the kind of consumer, such as `CONSUME_PASSIVELY` for a push consumer. */
  consumeType: string;
  /** `CLUSTERING` if the members share the messages, or `BROADCASTING` if each gets all. */
  messageModel: string;
  /** Where the group begins without a saved offset, such as `CONSUME_FROM_LAST_OFFSET`. */
  consumeFromWhere: string;
  /** Maps each topic to the expression of its subscription. */
  subscriptions: Record<string, string>;
}

function entries(value: JsonValue | undefined): Array<[string, JsonValue]> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return [];
  return value instanceof Map ? [...value].map(([key, item]) => [String(key), item]) : Object.entries(value);
}

function text(value: JsonValue | undefined): string {
  return typeof value === 'string' ? value : '';
}

export function parseTopicStats(json: JsonValue): QueueStats[] {
  return queueEntries(jsonField(json, 'offsetTable'))
    .map(([queue, item]) => ({
      queue,
      minOffset: jsonNumber(jsonField(item, 'minOffset')),
      maxOffset: jsonNumber(jsonField(item, 'maxOffset')),
      lastUpdateTimestamp: jsonNumber(jsonField(item, 'lastUpdateTimestamp')),
    }))
    .sort((a, b) => compareQueues(a.queue, b.queue));
}

export function parseConsumerProgress(json: JsonValue): ConsumerProgress {
  const queues = queueEntries(jsonField(json, 'offsetTable')).map(([queue, item]) => {
    const brokerOffset = jsonNumber(jsonField(item, 'brokerOffset'));
    const consumerOffset = jsonNumber(jsonField(item, 'consumerOffset'));
    return {
      queue,
      brokerOffset,
      consumerOffset,
      pullOffset: jsonNumber(jsonField(item, 'pullOffset')),
      diff: brokerOffset - consumerOffset,
      lastTimestamp: jsonNumber(jsonField(item, 'lastTimestamp')),
    };
  });
  queues.sort((a, b) => compareQueues(a.queue, b.queue));
  const diffTotal = queues.reduce((sum, queue) => sum + queue.diff, 0);
  return { queues, consumeTps: jsonNumber(jsonField(json, 'consumeTps')), diffTotal };
}

export function parseConsumerConnection(json: JsonValue): ConsumerConnection {
  const set = jsonField(json, 'connectionSet');
  const table = entries(jsonField(json, 'subscriptionTable'));
  return {
    connections: (Array.isArray(set) ? set : []).map((item) => ({
      clientId: text(jsonField(item, 'clientId')),
      clientAddr: text(jsonField(item, 'clientAddr')),
      language: text(jsonField(item, 'language')),
      version: jsonNumber(jsonField(item, 'version')),
    })),
    consumeType: text(jsonField(json, 'consumeType')),
    messageModel: text(jsonField(json, 'messageModel')),
    consumeFromWhere: text(jsonField(json, 'consumeFromWhere')),
    subscriptions: Object.fromEntries(table.map(([topic, data]) => [topic, text(jsonField(data, 'subString'))])),
  };
}
