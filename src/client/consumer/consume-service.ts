// Calls the listener, with many calls running concurrently, and sends back the messages that it could not consume.
// RocketMQ calls this ConsumeMessageConcurrentlyService.

import { errorText, type FailStop, SLOW_RETRY_MS, type Timer } from '../../common/index.ts';
import type { MessageModel } from '../connection/heartbeat.ts';
import type { ProcessQueue } from '../fetch/process-queue.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import type { MessageQueue } from '../message/queues.ts';
import type { OffsetStore } from '../offsets/offset-store.ts';
import { CallPool } from './call-pool.ts';
import { ListenerCalls, type ListenerOptions, RETURNED_FAILURE } from './listener-calls.ts';
import type { Failure, RetryPlan } from './retry-plan.ts';

/** A listener returns CONSUME_SUCCESS if it is done, and RECONSUME_LATER to have its messages tried again. */
export type ConsumeStatus = 'CONSUME_SUCCESS' | 'RECONSUME_LATER';

/** A handler or listener gets this with each call, and may change its fields before it returns. */
export interface ConsumeContext {
  /** The queue that the messages come from. Its id is -1 for popped messages, each of which names its own queue. */
  readonly queue: MessageQueue;
  /**
   * A listener may set the delay level after which a failed message is tried again. With 0, the default, the broker
   * chooses. With -1 the message becomes a dead letter immediately.
   */
  delayLevelWhenNextConsume: number;
  /**
   * A listener that returns CONSUME_SUCCESS may set this to the index of the last message that is done. Those after it
   * are tried again. By default, all are done.
   */
  ackIndex: number;
}

/** Consumes messages. A rejection is treated as RECONSUME_LATER. */
export type MessageListener = (messages: readonly ReceivedMessage[], context: ConsumeContext) => Promise<ConsumeStatus>;

const MAX_EXPIRED_AT_ONCE = 16;
/**
 * As in RocketMQ, a message whose listener takes too long is sent back with this delay level. By default, that is ten
 * seconds.
 */
const EXPIRED_DELAY_LEVEL = 3;

export interface ConsumeServiceOptions extends ListenerOptions {
  readonly failStop: FailStop;
  listener: MessageListener;
  /** A message is sent back after this many ms, even if its listener still runs. */
  consumeTimeoutMs: number;
  messageModel: MessageModel;
  offsets: OffsetStore;
  /** The queues of this member. */
  queues: () => Iterable<ProcessQueue>;
  sendBack: (message: ReceivedMessage, delayLevel: number, plan: RetryPlan) => Promise<void>;
}

interface Task {
  taken: ProcessQueue;
  messages: ReceivedMessage[];
}

export class ConsumeService {
  readonly #options: ConsumeServiceOptions;
  readonly calls: ListenerCalls<ConsumeContext, ConsumeStatus>;
  readonly #pool: CallPool<Task>;
  #expiryTimer: Timer | undefined;

  constructor(options: ConsumeServiceOptions) {
    this.#options = options;
    this.#pool = new CallPool(options.concurrency, options.logger, options.failStop, (task) => this.#run(task));
    this.calls = new ListenerCalls({
      ...options,
      success: 'CONSUME_SUCCESS',
      failure: 'RECONSUME_LATER',
      timeoutMs: options.consumeTimeoutMs,
    });
  }

  /** Starts to look for listeners that take too long. */
  start(): void {
    this.#expiryTimer = this.#options.clock.every(this.#options.consumeTimeoutMs, () => void this.#sendBackExpired());
  }

  /** Schedules listener calls for messages, which must be in `taken` already. */
  submit(taken: ProcessQueue, messages: readonly ReceivedMessage[]): void {
    const size = this.#options.batchSize;
    for (let at = 0; at < messages.length; at += size) {
      this.#pool.add({ taken, messages: messages.slice(at, at + size) });
    }
  }

  /** Starts no more listener calls, and resolves when the running ones have ended. */
  stop(): Promise<void> {
    this.#expiryTimer?.cancel();
    return this.#pool.stop();
  }

  /** Calls the listener with the message of a CONSUME_MESSAGE_DIRECTLY request. Rejects if the listener throws. */
  async consumeDirectly(messages: ReceivedMessage[], queue: MessageQueue): Promise<ConsumeStatus | undefined> {
    return await this.#options.listener(messages, newContext(queue));
  }

  /**
   * Gives up on messages whose listener has run longer than the time-out, so that their queue can move on. In cluster
   * mode they are sent back for another try.
   */
  async #sendBackExpired(): Promise<void> {
    const { clock, consumeTimeoutMs, offsets } = this.#options;
    const deadline = clock.now() - consumeTimeoutMs;
    for (const taken of this.#options.queues()) {
      const expired = taken.expired(deadline, MAX_EXPIRED_AT_ONCE);
      for (const message of expired) await this.#giveUp(taken, message);
      if (expired.length > 0 && !taken.dropped) await offsets.persist([taken.queue], false);
    }
  }

  async #giveUp(taken: ProcessQueue, message: ReceivedMessage): Promise<void> {
    const { group, logger, consumeTimeoutMs, messageModel } = this.#options;
    const what = `${group}: message ${message.msgId} was not consumed within ${consumeTimeoutMs} ms`;
    try {
      const plan = {
        givesUp: false,
        delayMs: undefined,
        lastError: `the handler did not return within ${consumeTimeoutMs} ms`,
      };
      if (messageModel === 'CLUSTERING') await this.#options.sendBack(message, EXPIRED_DELAY_LEVEL, plan);
      logger.warn(`${what} and ${messageModel === 'CLUSTERING' ? 'goes back to the broker' : 'is passed by'}`);
      if (taken.has(message)) this.#commit(taken, taken.remove([message]));
    } catch (error) {
      logger.error(`${what} and could not be sent back: ${errorText(error)}`);
    }
  }

  async #run({ taken, messages }: Task): Promise<void> {
    if (taken.dropped) return;
    const context = newContext(taken.queue);
    const now = this.#options.clock.now();
    for (const message of messages) {
      taken.started(message, now);
      message.consumeStarts(now);
    }
    const failure = await this.calls.call(messages, context);
    // Another member has the queue now and starts from the saved offset, so the result is ignored.
    if (taken.dropped) return;
    const ackIndex = failure === undefined ? context.ackIndex : -1;
    const done = messages.slice(0, Math.min(Math.max(ackIndex, -1), messages.length - 1) + 1);
    const failed = messages.slice(done.length);
    this.calls.count(taken.queue.topic, done.length, failed.length);
    const again = failed.length === 0 ? [] : await this.#handleFailed(taken, failed, context, failure);
    const finished = again.length === 0 ? messages : messages.filter((message) => !again.includes(message));
    this.#commit(taken, taken.remove(finished));
    if (again.length === 0) return;
    this.#options.clock.after(SLOW_RETRY_MS, () => {
      if (!taken.dropped) this.submit(taken, again);
    });
  }

  /** Sends failed messages back. Returns those that could not be sent and must be tried again here. */
  async #handleFailed(
    taken: ProcessQueue,
    failed: readonly ReceivedMessage[],
    { delayLevelWhenNextConsume: delayLevel }: ConsumeContext,
    failure: Failure = RETURNED_FAILURE,
  ): Promise<ReceivedMessage[]> {
    const { messageModel, group, logger, retries } = this.#options;
    const again: ReceivedMessage[] = [];
    for (const message of failed) {
      // The message's listener has timed out, so `#sendBackExpired` has sent it back already.
      if (!taken.has(message)) continue;
      const plan = retries.plan(message, failure, delayLevel);
      if (messageModel === 'BROADCASTING') {
        logger.warn(`${group}: message ${message.msgId} failed and is dropped: there is no retry in broadcast mode`);
        continue;
      }
      try {
        await this.#options.sendBack(message, delayLevel, plan);
      } catch (error) {
        logger.error(
          `${group}: message ${message.msgId} could not be sent back, it is tried again here: ${errorText(error)}`,
        );
        message.countRetryHere(plan.lastError);
        again.push(message);
      }
    }
    return again;
  }

  #commit(taken: ProcessQueue, offset: number): void {
    if (offset >= 0 && !taken.dropped) this.#options.offsets.update(taken.queue, offset, true);
  }
}

export function newContext(queue: MessageQueue): ConsumeContext {
  return { queue, delayLevelWhenNextConsume: 0, ackIndex: Number.MAX_SAFE_INTEGER };
}
