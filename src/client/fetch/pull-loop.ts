// Pulls from a queue as long as the consumer has it. The broker holds a pull until a message comes. RocketMQ calls this
// DefaultMQPushConsumerImpl#pullMessage.

import { errorText, GantryError, is, RETRY_MS, type Rules, reportBroken, type Waiter } from '../../common/index.ts';
import { normalTopicOf, PropertyName, type StoredMessage } from '../../message/index.ts';
import { isRetryTopic } from '../../protocol/index.ts';
import { ResponseCode } from '../../remoting/index.ts';
import { isQueueGone, isResponse } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import { type MessageQueue, queueText } from '../message/queues.ts';
import type { SubscriptionData } from '../message/subscription.ts';
import { maxOffset } from '../offsets/initial-offset.ts';
import type { ProcessQueue } from './process-queue.ts';
import { PullProtocol, type PullResult } from './pull-protocol.ts';

/** These limits say how far a consumer pulls ahead of what it has consumed. */
export interface PullLimits {
  /** One pull takes at most this many messages. The default is 32. */
  pullBatchSize?: number;
  /** A queue is not pulled from while more than this many of its messages are not consumed. The default is 1000. */
  pullThresholdForQueue?: number;
  /** A queue is not pulled from while its unconsumed bodies take more than this many MiB. The default is 100. */
  pullThresholdSizeForQueue?: number;
  /**
   * A queue is not pulled from while its highest and lowest unconsumed offsets are further apart than this. The default
   * is 2000.
   */
  consumeConcurrentlyMaxSpan?: number;
}

export const PULL_RULES: Rules<PullLimits> = {
  pullBatchSize: is.whole(1),
  pullThresholdForQueue: is.whole(1),
  pullThresholdSizeForQueue: is.whole(1),
  consumeConcurrentlyMaxSpan: is.whole(1),
};

export interface PullMode {
  /** If true, each pull carries the subscription. */
  withSubscription: boolean;
  /** The time in ms that a broker may hold a pull until a message comes. */
  suspendMs: number;
}

export interface PullLoopOwner {
  readonly group: string;
  isRunning(): boolean;
  isPaused(taken: ProcessQueue): boolean;
  /** Returns whether all queues together have enough messages. */
  isFull?(): boolean;
  subscription(topic: string): SubscriptionData | undefined;
  /** Returns an offset that the broker saves with the pull. */
  commitOffset(taken: ProcessQueue): number | undefined;
  /** Asks for the offset that the broker has saved. Returns undefined if that is the consumer's own, or none. */
  foreignOffset(taken: ProcessQueue): Promise<number | undefined>;
  /** Called with new messages, which are in `taken` already. */
  deliver(taken: ProcessQueue, messages: readonly ReceivedMessage[]): void;
  /** Called when all messages below `taken.nextOffset` are consumed or filtered out. */
  caughtUp(taken: ProcessQueue): void;
  /** Called when the topic was deleted. A new one of the same name must be read from its first message. */
  startOver(taken: ProcessQueue): void;
  /** Called when the queue does not have the next offset. Reading must continue at `offset`. */
  moved(taken: ProcessQueue, offset: number): Promise<void>;
  /** Called when somebody has reset the group to these offsets. */
  resetOffsets(topic: string, offsets: Array<[MessageQueue, number]>): Promise<void>;
}

const TIMEOUT_MS = 30_000;
const MAX_BYTES = 262_144;
const BROKER_FLOW_CONTROL_MS = 20;
const FLOW_CONTROL_MS = 50;
/** While a queue is not pulled from, the broker is asked this often whether the group was reset. */
const RESET_CHECK_MS = 1000;
const MIB = 1024 * 1024;

/** The state of a queue's pull loop while the loop is paused or its buffer is full. */
interface Idle {
  /** The monotonic time of the last pull, or of the last check for a reset. */
  askedAt: number;
  /** The last offset that somebody else had saved at the broker, and that turned out not to be a reset. */
  harmless: number | undefined;
}

export class PullLoop {
  readonly #client: ClientInstance;
  readonly #owner: PullLoopOwner;
  readonly #originalTopic: (stored: StoredMessage) => string | undefined;
  readonly #limits: Required<PullLimits>;
  readonly #mode: PullMode;
  readonly #waiter: Waiter;
  readonly #protocol: PullProtocol;

  constructor(client: ClientInstance, owner: PullLoopOwner, waiter: Waiter, options: PullLimits & PullMode) {
    this.#client = client;
    this.#owner = owner;
    this.#originalTopic = (stored) => originalTopic(stored, owner.group);
    this.#waiter = waiter;
    this.#mode = options;
    this.#protocol = new PullProtocol(client);
    this.#limits = {
      pullBatchSize: options.pullBatchSize ?? 32,
      pullThresholdForQueue: options.pullThresholdForQueue ?? 1000,
      pullThresholdSizeForQueue: options.pullThresholdSizeForQueue ?? 100,
      consumeConcurrentlyMaxSpan: options.consumeConcurrentlyMaxSpan ?? 2000,
    };
  }

  /** Runs until the queue is dropped or the consumer is closed. It never rejects. */
  async run(taken: ProcessQueue): Promise<void> {
    const idle: Idle = { askedAt: this.#client.clock.monotonic(), harmless: undefined };
    try {
      while (this.#goesOn(taken)) await this.#turn(taken, idle);
    } catch (error) {
      if (reportBroken(this.#client.failStop, error)) return;
      this.#client.logger.error(`the pull loop of ${queueText(taken.queue)} ended: ${errorText(error)}`);
    }
  }

  #goesOn(taken: ProcessQueue): boolean {
    return this.#owner.isRunning() && !taken.dropped;
  }

  async #turn(taken: ProcessQueue, idle: Idle): Promise<void> {
    taken.lastPullAt = this.#client.clock.monotonic();
    const isPaused = this.#owner.isPaused(taken);
    if (isPaused || this.#tooMuchInHand(taken)) {
      if (taken.lastPullAt - idle.askedAt >= RESET_CHECK_MS) return this.#checkForReset(taken, idle);
      return this.#waiter.sleep(isPaused ? RETRY_MS : FLOW_CONTROL_MS);
    }
    idle.askedAt = taken.lastPullAt;
    const changes = this.#client.masterChanges;
    let result: PullResult;
    try {
      result = await this.#pull(taken);
    } catch (error) {
      if (this.#goesOn(taken)) await this.#failed(error, taken, changes);
      return;
    }
    await this.#answered(taken, result);
  }

  /**
   * A broker reports a reset only in the answer to a pull. So a consumer that is paused, or stuck at a message with a
   * full buffer, pulls once if the saved offset is not its own. Any message in that answer is pulled again later.
   */
  async #checkForReset(taken: ProcessQueue, idle: Idle): Promise<void> {
    try {
      const saved = await this.#owner.foreignOffset(taken);
      if (saved !== undefined && saved !== idle.harmless && this.#goesOn(taken)) {
        const result = await this.#pull(taken, true);
        if (result.status === 'OFFSET_ILLEGAL') await this.#answered(taken, result);
        else idle.harmless = saved;
      }
    } catch (error) {
      if (!(error instanceof GantryError) || error.code === 'INVARIANT') throw error;
      this.#client.logger.debug(`whether ${queueText(taken.queue)} was reset cannot be known yet: ${errorText(error)}`);
    }
    idle.askedAt = this.#client.clock.monotonic();
  }

  async #answered(taken: ProcessQueue, result: PullResult): Promise<void> {
    if (!taken.dropped) await this.#pulled(taken, result);
    else if (wasReset(taken, result) && this.#owner.isRunning()) {
      // The broker reports a reset only once. Here the report has come in the answer to a dropped queue's pull, so it
      // must be passed on to the queue's new pull loop.
      await this.#owner.resetOffsets(taken.queue.topic, [[taken.queue, result.nextBeginOffset]]);
    }
  }

  #tooMuchInHand(taken: ProcessQueue): boolean {
    return (
      taken.count > this.#limits.pullThresholdForQueue ||
      taken.bytes > this.#limits.pullThresholdSizeForQueue * MIB ||
      taken.span > this.#limits.consumeConcurrentlyMaxSpan ||
      this.#owner.isFull?.() === true
    );
  }

  #pull(taken: ProcessQueue, isProbe = false): Promise<PullResult> {
    const { queue } = taken;
    const subscription = this.#owner.subscription(queue.topic);
    if (subscription === undefined) {
      return Promise.reject(new GantryError('CLIENT_STATE', `${queue.topic} is not subscribed to any more`));
    }
    return this.#protocol.pull({
      group: this.#owner.group,
      queue,
      offset: taken.nextOffset,
      subscription,
      withSubscription: this.#mode.withSubscription,
      commitOffset: isProbe ? undefined : this.#owner.commitOffset(taken),
      maxMessages: isProbe ? 1 : this.#limits.pullBatchSize,
      maxBytes: MAX_BYTES,
      suspendMs: isProbe ? 0 : this.#mode.suspendMs,
      timeoutMs: TIMEOUT_MS,
      originalTopic: this.#originalTopic,
    });
  }

  async #failed(error: unknown, taken: ProcessQueue, changes: number): Promise<void> {
    if (isResponse(error, ResponseCode.FLOW_CONTROL)) return this.#waiter.sleep(BROKER_FLOW_CONTROL_MS);
    // The text is the same for all queues of a broker, so that it is logged once.
    this.#client.warn(`${this.#owner.group}: ${errorText(error)}`);
    // The broker does not know the group or its newest subscription.
    if (
      isResponse(error, ResponseCode.SUBSCRIPTION_NOT_EXIST) ||
      isResponse(error, ResponseCode.SUBSCRIPTION_NOT_LATEST)
    ) {
      await this.#client.heartbeatAll();
    }
    // A queue of a static topic has moved.
    if (isResponse(error, ResponseCode.NOT_LEADER_FOR_QUEUE)) {
      await this.#client.routes.refreshIfOlder(taken.queue.topic, RETRY_MS);
    }
    if (isQueueGone(error) && (await this.#client.routes.refreshIfOlder(taken.queue.topic, RETRY_MS))) {
      void this.#client.rebalanceNow();
    }
    if (isResponse(error, ResponseCode.TOPIC_NOT_EXIST)) await this.#topicGone(taken);
    await this.#client.pauseAfterFailure(changes, RETRY_MS);
  }

  /** If the topic is created again, it may have other queues, and its offsets start at 0. */
  async #topicGone(taken: ProcessQueue): Promise<void> {
    const { queue } = taken;
    try {
      if (await this.#client.routes.refreshIfOlder(queue.topic, RETRY_MS)) void this.#client.rebalanceNow();
      // If a queue ends before the offset that was already pulled, it is a new queue with the same name.
      const isNew = taken.nextOffset > 0 && (await maxOffset(this.#client, queue)) < taken.nextOffset;
      if (isNew && this.#goesOn(taken)) this.#owner.startOver(taken);
    } catch (error) {
      this.#client.logger.debug(`whether ${queueText(queue)} is a new one cannot be known yet: ${errorText(error)}`);
    }
  }

  async #pulled(taken: ProcessQueue, result: PullResult): Promise<void> {
    if (result.status === 'OFFSET_ILLEGAL') {
      // A move empties the buffer, and the broker does not know how far a broadcasting member has consumed.
      const unconsumed = result.isAfterLoss && taken.count > 0 ? taken.firstOffset : Number.POSITIVE_INFINITY;
      const offset = Math.min(result.nextBeginOffset, unconsumed);
      // The broker also reports a reset to a consumer that has already started at the new offset.
      if (offset !== taken.nextOffset) {
        this.#client.logger.warn(
          `${queueText(taken.queue)} has the offsets ${result.minOffset} to ${result.maxOffset}; ` +
            `${this.#owner.group} asked for ${taken.nextOffset} and continues at ${offset}`,
        );
      }
      return this.#owner.moved(taken, offset);
    }
    taken.nextOffset = result.nextBeginOffset;
    const fresh = taken.put(result.messages);
    if (fresh.length > 0) this.#owner.deliver(taken, fresh);
    else if (taken.count === 0) this.#owner.caughtUp(taken);
  }
}

/**
 * Returns whether the answer reports a reset of the group's offset. The broker then names another offset, although the
 * one that was asked for is within the queue.
 */
function wasReset(taken: ProcessQueue, { status, minOffset, maxOffset }: PullResult): boolean {
  return status === 'OFFSET_ILLEGAL' && minOffset <= taken.nextOffset && taken.nextOffset <= maxOffset;
}

/**
 * Returns the topic that a message from a retry topic was first sent to, or undefined for other messages. RocketMQ
 * calls this resetRetryAndNamespace.
 */
export function originalTopic(stored: StoredMessage, group: string): string | undefined {
  if (!isRetryTopic(stored.topic)) return undefined;
  const topic = normalTopicOf(stored.topic, group);
  return topic === stored.topic ? stored.properties.get(PropertyName.RETRY_TOPIC) : topic;
}
