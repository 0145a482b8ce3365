// Calls the listener, with many calls running concurrently, and sends back the messages that it could not consume.
// RocketMQ calls this ConsumeMessageConcurrentlyService.

import { errorText, type FailStop, SLOW_RETRY_MS } from '../../common/index.ts';
import type { MessageModel } from '../connection/heartbeat.ts';
import type { ProcessQueue } from '../fetch/process-queue.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import type { MessageQueue } from '../message/queues.ts';
import type { OffsetStore } from '../offsets/offset-store.ts';
import { CallPool } from './call-pool.ts';
import { CallContext, HandlerCall, type HandlerSignal } from './handler-call.ts';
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
  /**
   * It is aborted at the time limit, when the messages have gone to another member, and when `close` stops waiting. A
   * consumer always sets it.
   */
  readonly signal?: HandlerSignal;
}

/** Consumes messages. A rejection is treated as RECONSUME_LATER. */
export type MessageListener = (messages: readonly ReceivedMessage[], context: ConsumeContext) => Promise<ConsumeStatus>;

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

  setPaused(paused: boolean): void {
    this.#pool.setPaused(paused);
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
    return this.#pool.stop();
  }

  /** Calls the listener with the message of a CONSUME_MESSAGE_DIRECTLY request. Rejects if the listener throws. */
  async consumeDirectly(messages: ReceivedMessage[], call: HandlerCall): Promise<ConsumeStatus | undefined> {
    return await this.#options.listener(messages, new ConcurrentContext(call));
  }

  async #run({ taken, messages }: Task): Promise<void> {
    if (taken.dropped) return;
    const call = new HandlerCall(taken.queue);
    const context = new ConcurrentContext(call);
    taken.lastConsumeAt = this.#options.clock.now();
    for (const message of messages) message.consumeStarts(taken.lastConsumeAt);
    taken.calls.add(call);
    const failure = await this.calls.call(messages, context, call);
    // Another member starts from the saved offset, so the result is ignored, and an interruption is no failure.
    if (taken.dropped || (failure !== undefined && call.reason?.name === 'AbortError')) {
      taken.calls.delete(call);
      return;
    }
    if (call.isAbandoned && context.delayLevelWhenNextConsume === 0) {
      context.delayLevelWhenNextConsume = EXPIRED_DELAY_LEVEL;
    }
    const failed = messages.slice(failure === undefined ? doneCount(context, messages.length) : 0);
    this.calls.count(taken.queue.topic, messages.length - failed.length, failed.length);
    const again = failed.length === 0 ? [] : await this.#handleFailed(taken, failed, context, failure);
    taken.calls.delete(call);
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
      // The group's offset was reset meanwhile.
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

export class ConcurrentContext extends CallContext implements ConsumeContext {
  delayLevelWhenNextConsume = 0;
  ackIndex: number = Number.MAX_SAFE_INTEGER;
}

/** Returns how many of its `count` messages a listener that has succeeded has consumed. */
export function doneCount({ ackIndex }: ConsumeContext, count: number): number {
  return Math.trunc(Math.min(Math.max(ackIndex, -1), count - 1) + 1) || 0;
}
