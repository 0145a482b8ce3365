// Sends one pull and reads its answer. RocketMQ calls this PullAPIWrapper.

import { GantryError, type Logger } from '../../common/index.ts';
import {
  decodeMessages,
  decompressBody,
  innerMessages,
  isInnerBatch,
  PropertyName,
  type StoredMessage,
} from '../../message/index.ts';
import { type RemotingResponse, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { BrokerError } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { ReceivedMessage } from '../message/message-types.ts';
import { type MessageQueue, queueKey, queueText } from '../message/queues.ts';
import { type SubscriptionData, wantsTag } from '../message/subscription.ts';

/** With this flag, the broker saves `commitOffset`. */
const FLAG_COMMIT = 1;
/** With this flag, the broker may wait for a message. */
const FLAG_SUSPEND = 2;
/** With this flag, the request carries the subscription, so no heartbeat is needed. */
const FLAG_SUBSCRIPTION = 4;

export type PullStatus = 'FOUND' | 'NO_NEW_MSG' | 'NO_MATCHED_MSG' | 'OFFSET_ILLEGAL';

export interface PullResult {
  status: PullStatus;
  /** The offset of the next pull. */
  nextBeginOffset: number;
  minOffset: number;
  maxOffset: number;
  messages: ReceivedMessage[];
  /** The queue has lost its messages from `nextBeginOffset` on. Unlike a reset, that skips no earlier ones. */
  isAfterLoss?: true;
}

export interface PullRequest {
  group: string;
  queue: MessageQueue;
  offset: number;
  subscription: SubscriptionData;
  /** If true, the request carries the subscription. */
  withSubscription: boolean;
  /** The broker saves this offset. */
  commitOffset: number | undefined;
  maxMessages: number;
  maxBytes: number;
  /** The time in ms that the broker may wait for a message. */
  suspendMs: number;
  timeoutMs: number;
  /** The topic to show for messages from retry topics. */
  originalTopic: (stored: StoredMessage) => string | undefined;
}

const STATUS: ReadonlyMap<number, PullStatus> = new Map([
  [ResponseCode.SUCCESS, 'FOUND'],
  [ResponseCode.PULL_NOT_FOUND, 'NO_NEW_MSG'],
  [ResponseCode.PULL_RETRY_IMMEDIATELY, 'NO_MATCHED_MSG'],
  [ResponseCode.PULL_OFFSET_MOVED, 'OFFSET_ILLEGAL'],
]);

/** Remembers for each queue whether the broker suggested reading from a slave. */
export class PullProtocol {
  readonly #client: ClientInstance;
  readonly #suggested = new Map<string, number>();

  constructor(client: ClientInstance) {
    this.#client = client;
  }

  /** @throws BrokerError for answers that are not pull results, GantryError NO_ROUTE and REMOTING_... */
  async pull(request: PullRequest): Promise<PullResult> {
    const { queue, subscription } = request;
    const key = queueKey(queue);
    const brokerId = this.#suggested.get(key) ?? 0;
    // After a failure the next pull goes to the master again.
    this.#suggested.delete(key);
    const address = await this.#client.readAddress(queue, brokerId);
    // A slave does not keep offsets.
    const commitOffset = brokerId === 0 ? request.commitOffset : undefined;
    const sysFlag =
      (commitOffset === undefined ? 0 : FLAG_COMMIT) |
      (request.suspendMs > 0 ? FLAG_SUSPEND : 0) |
      (request.withSubscription ? FLAG_SUBSCRIPTION : 0);
    const response = await this.#client.invokeBroker(
      address,
      RequestCode.PULL_MESSAGE,
      {
        consumerGroup: request.group,
        topic: queue.topic,
        queueId: queue.queueId,
        queueOffset: request.offset,
        maxMsgNums: request.maxMessages,
        maxMsgBytes: request.maxBytes,
        sysFlag,
        commitOffset: commitOffset ?? 0,
        suspendTimeoutMillis: request.suspendMs,
        subVersion: subscription.subVersion,
        subscription: request.withSubscription ? subscription.subString : undefined,
        expressionType: subscription.expressionType,
        bname: queue.brokerName,
      },
      null,
      request.timeoutMs,
    );
    const status = STATUS.get(response.code);
    if (status === undefined) throw new BrokerError(`a pull from ${queueText(queue)}`, address, response);
    this.#suggested.set(key, Number(response.ext['suggestWhichBrokerId'] ?? 0));
    return readPullResult(status, response, request, this.#client.logger);
  }
}

export function readPullResult(
  status: PullStatus,
  response: RemotingResponse,
  request: PullRequest,
  logger: Logger,
): PullResult {
  const result: PullResult = {
    status,
    nextBeginOffset: Number(response.ext['nextBeginOffset'] ?? request.offset),
    minOffset: Number(response.ext['minOffset'] ?? 0),
    maxOffset: Number(response.ext['maxOffset'] ?? 0),
    messages: [],
  };
  if (response.ext['gantryAfterLoss'] === 'true') result.isAfterLoss = true;
  if (status !== 'FOUND') return result;
  const stored = decodeMessages(response.body);
  // For a static topic, this is the difference between the offsets of the logic queue and those in the records.
  const delta = Number(response.ext['offsetDelta'] ?? 0);
  if (!Number.isSafeInteger(delta)) throw new GantryError('HEADER', `bad offsetDelta for ${queueText(request.queue)}`);
  const minOffset = String(result.minOffset);
  const maxOffset = String(result.maxOffset);
  let bytes = 0;
  for (const record of stored) {
    bytes += record.storeSize;
    const message = delta === 0 ? record : { ...record, queueOffset: record.queueOffset + delta };
    for (const part of unwrap(message, logger)) {
      if (
        part.queueOffset < request.offset ||
        !wantsTag(request.subscription, part.properties.get(PropertyName.TAGS))
      ) {
        continue;
      }
      part.properties.set(PropertyName.MIN_OFFSET, minOffset);
      part.properties.set(PropertyName.MAX_OFFSET, maxOffset);
      const topic = request.originalTopic(part);
      const from = topic === undefined ? { queue: request.queue } : { queue: request.queue, topic };
      result.messages.push(new ReceivedMessage(part, from));
    }
  }
  if (bytes < response.body.length) {
    // Part of the answer can't be decoded. RocketMQ silently skips the rest of it. We log an error, and start the next
    // pull after the last message that could be read.
    const last = stored[stored.length - 1];
    if (last !== undefined) result.nextBeginOffset = last.queueOffset + delta + 1;
    logger.error(
      `an answer for ${queueText(request.queue)} at offset ${request.offset} cannot be decoded from byte ${bytes} of ` +
        `${response.body.length} on; pulling continues at ${result.nextBeginOffset}`,
    );
  }
  return result;
}

/**
 * Topics of the type BatchCQ store a batch as one record. Returns its messages, or the message itself if it is not a
 * batch.
 */
export function unwrap(message: StoredMessage, logger: Logger): StoredMessage[] {
  if (!isInnerBatch(message)) return [message];
  try {
    return innerMessages(message, decompressBody(message.body, message.sysFlag));
  } catch (error) {
    logger.error(`the batch ${message.messageId} of ${message.topic} cannot be taken apart: ${String(error)}`);
    return [message];
  }
}
