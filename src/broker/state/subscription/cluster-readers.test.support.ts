// Producers, consumers and an administrator of whole brokers, as single requests.

import assert from 'node:assert/strict';
import { systemClock } from '../../../common/index.ts';
import {
  decodeMessages,
  propertiesTextInJavaOrder,
  receiptHandleText,
  type StoredMessage,
} from '../../../message/index.ts';
import { type ExtFields, type RemotingClient, type RemotingResponse, RequestCode } from '../../../remoting/index.ts';
import type { Broker } from '../../broker.ts';

/** What these helpers need of the test's brokers. */
interface Cluster {
  aheadMs: number;
  ask(server: { address: string }, code: number, ext: ExtFields, body?: string): ReturnType<RemotingClient['invoke']>;
  until(condition: () => boolean | Promise<boolean>): Promise<void>;
}

export interface Received {
  readonly body: string;
  readonly message: StoredMessage;
  /** The fields of a request that acknowledges the message. */
  readonly ack: ExtFields;
}

export const INVISIBLE_MS = 600_000;
/**
 * Without these two, a group gets all of a queue whose first message is still in memory, which in a test is every
 * queue.
 */
export const NO_YOUNG_QUEUES = { gantryYoungQueueFromZero: false, initPopOffsetByCheckMsgInMem: false };

export class Readers {
  readonly #cluster: Cluster;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  async ok(broker: { address: string }, code: number, ext: ExtFields, body?: string): Promise<RemotingResponse> {
    const response = await this.#cluster.ask(broker, code, ext, body);
    assert.equal(response.code, 0, response.remark ?? '');
    return response;
  }

  async makeTopic(broker: Broker, topic: string, queues = 1, attributes = ''): Promise<void> {
    const fields = {
      readQueueNums: queues,
      writeQueueNums: queues,
      perm: 6,
      topicFilterType: 'SINGLE_TAG',
      attributes,
    };
    await this.ok(broker, RequestCode.UPDATE_AND_CREATE_TOPIC, { topic, ...fields });
  }

  /** Sends messages, and moves the clock so that nothing else happens in their millisecond. */
  async send(
    broker: Broker,
    topic: string,
    bodies: string[],
    queueId = 0,
    more: Record<string, string> = {},
  ): Promise<void> {
    this.#cluster.aheadMs += 2;
    const properties = propertiesTextInJavaOrder(new Map(Object.entries(more)));
    const fixed = { producerGroup: 'P', defaultTopic: 'TBW102', defaultTopicQueueNums: 1, sysFlag: 0, flag: 0 };
    const header = { ...fixed, topic, queueId, properties, bornTimestamp: systemClock.now() + this.#cluster.aheadMs };
    for (const body of bodies) await this.ok(broker, RequestCode.SEND_MESSAGE, header, body);
    await broker.internals.store.whenDispatched(broker.internals.store.watermarks.wrote);
    this.#cluster.aheadMs += 2;
  }

  /** One pop of a group that wants new messages only, unless `more` says otherwise. */
  popAnswer(broker: Broker, consumerGroup: string, topic: string, more: ExtFields = {}): Promise<RemotingResponse> {
    const wants = { queueId: -1, maxMsgNums: 32, initMode: 1, invisibleTime: INVISIBLE_MS, pollTime: 0, bornTime: 0 };
    return this.#cluster.ask(broker, RequestCode.POP_MESSAGE, { consumerGroup, topic, ...wants, ...more });
  }

  async pop(broker: Broker, consumerGroup: string, topic: string, more: ExtFields = {}): Promise<Received[]> {
    const { body, code, ext } = await this.popAnswer(broker, consumerGroup, topic, more);
    if (code !== 0) return [];
    return decodeMessages(body).map((message) => {
      const { queueId, queueOffset } = message;
      const start = ext['startOffsetInfo']!.split(';').find((item) => item.startsWith(`0 ${queueId} `));
      const extraInfo = receiptHandleText({
        startOffset: Number(start?.split(' ')[2]),
        popTime: Number(ext['popTime']),
        invisibleTimeMs: Number(ext['invisibleTime']),
        reviveQueueId: Number(ext['reviveQid']),
        retryFlag: '0',
        brokerName: broker.internals.config.brokerName,
        queueId,
        queueOffset,
      });
      const ack = { consumerGroup, topic, queueId, offset: queueOffset, extraInfo };
      return { body: Buffer.from(message.body).toString(), message, ack };
    });
  }

  async popBodies(broker: Broker, group: string, topic: string, more: ExtFields = {}): Promise<string[]> {
    return (await this.pop(broker, group, topic, more)).map(({ body }) => body).sort();
  }

  pullAnswer(
    broker: Broker,
    consumerGroup: string,
    topic: string,
    queueOffset: number,
    queueId = 0,
  ): Promise<RemotingResponse> {
    const fixed = {
      maxMsgNums: 32,
      sysFlag: 4,
      subscription: '*',
      subVersion: 0,
      commitOffset: 0,
      suspendTimeoutMillis: 0,
    };
    return this.#cluster.ask(broker, RequestCode.PULL_MESSAGE, {
      consumerGroup,
      topic,
      queueId,
      queueOffset,
      ...fixed,
    });
  }

  /** What the client of a group that wants new messages only gets from a queue that it has not seen before. */
  async beginPulling(broker: Broker, consumerGroup: string, topic: string, queueId = 0): Promise<string[]> {
    const found = await this.#cluster.ask(broker, RequestCode.QUERY_CONSUMER_OFFSET, {
      consumerGroup,
      topic,
      queueId,
      gantryNewOnly: true,
    });
    const { body } = await this.pullAnswer(broker, consumerGroup, topic, Number(found.ext['offset']), queueId);
    return decodeMessages(body).map((message) => Buffer.from(message.body).toString());
  }

  /** Lets the clock run fast until `condition` holds. */
  hurry(condition: () => boolean | Promise<boolean>): Promise<void> {
    return this.#cluster.until(() => {
      this.#cluster.aheadMs += 500;
      return condition();
    });
  }

  /** Ends the invisible time of all pops, and waits until a queue has this many messages. */
  async expire(broker: Broker, topic: string, count: number): Promise<void> {
    this.#cluster.aheadMs += INVISIBLE_MS;
    await this.hurry(() => broker.internals.store.maxOffsetInQueue(topic, 0) >= count);
  }
}
