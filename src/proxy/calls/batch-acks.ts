// With enableBatchAck, the entries of one AckMessage call go to each broker in one request, and share its answer.
// RocketMQ calls this ConsumerProcessor#batchAckMessage.

import { type BatchAck, encodeBatchAcks } from '../../message/index.ts';
import { type AnswerListener, RequestCode } from '../../remoting/index.ts';
import type { BrokerLink } from '../brokers/brokers.ts';
import { type Held, TIMEOUT_MS } from '../clients/held-messages.ts';

/**
 * These limit the number of messages in a request, and the number of bits in a check point. They keep a body below 1
 * MiB.
 */
const MAX_MESSAGES = 1000;
const MAX_BITS = 2048;

interface Batch {
  readonly brokerName: string;
  readonly topic: string;
  readonly checkPoints: Map<string, BatchAck>;
  readonly listeners: AnswerListener[];
}

/** All messages are of one topic and group. */
export class BatchAcks {
  readonly #link: BrokerLink;
  readonly #batches = new Map<string, Batch>();

  constructor(link: BrokerLink) {
    this.#link = link;
  }

  /** Returns false for a message that a batch can't name. It needs a request of its own. */
  add({ group, handle, liteTopic, topic }: Held, listener: AnswerListener): boolean {
    const { brokerName, invisibleTimeMs, popTime, queueId, retryFlag, reviveQueueId, startOffset } = handle;
    const bit = handle.queueOffset - startOffset;
    if (liteTopic || bit < 0 || bit >= MAX_BITS) return false;
    const batch: Batch = this.#batches.get(brokerName) ?? { brokerName, topic, checkPoints: new Map(), listeners: [] };
    this.#batches.set(brokerName, batch);
    const key = `${retryFlag} ${queueId} ${startOffset} ${popTime} ${invisibleTimeMs} ${reviveQueueId}`;
    if (!batch.checkPoints.has(key)) {
      const ack = { group, topic, retryFlag, startOffset, queueId, reviveQueueId, popTime, invisibleTimeMs, bits: [] };
      batch.checkPoints.set(key, ack);
    }
    batch.checkPoints.get(key)!.bits.push(bit);
    if (batch.listeners.push(listener) === MAX_MESSAGES) this.#send(batch);
    return true;
  }

  send(): void {
    for (const batch of this.#batches.values()) this.#send(batch);
  }

  #send({ brokerName, checkPoints, listeners, topic }: Batch): void {
    this.#batches.delete(brokerName);
    const body = Buffer.from(encodeBatchAcks({ brokerName, acks: [...checkPoints.values()] }));
    // The topic's route gives the address of a broker in another process.
    const request = { brokerName, code: RequestCode.BATCH_ACK_MESSAGE, ext: { topic }, body, timeoutMs: TIMEOUT_MS };
    this.#link.call(request, {
      answered(...answer) {
        for (const listener of listeners) listener.answered(...answer);
      },
      failed(error) {
        for (const listener of listeners) listener.failed(error);
      },
    });
  }
}
