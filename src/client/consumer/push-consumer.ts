// What programs see of the push consumer; push-member.ts does the work. RocketMQ: DefaultMQPushConsumer.

import { GantryError, is, type Rules } from '../../common/index.ts';
import { MAX_POP_MESSAGES } from '../../message/index.ts';
import { CLOSABLE_RULES, Closable, type ClosableOptions, checkOptions } from '../connection/closable.ts';
import type { ConsumeFromWhere, MessageModel } from '../connection/heartbeat.ts';
import { PULL_RULES, type PullLimits } from '../fetch/pull-loop.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import type { MessageQueue } from '../message/queues.ts';
import type { MessageSelector } from '../message/subscription.ts';
import { checkGroup } from '../message/validators.ts';
import { TRACE_RULES, type TraceOptions } from '../producer/message-trace.ts';
import type { ConsumeContext, MessageListener } from './consume-service.ts';
import { CONSUME_FROM_WHERE } from './member.ts';
import type { OrderlyContext, OrderlyListener } from './orderly-service.ts';
import { markListener } from './own-listener.ts';
import type { PopLimits } from './pop-service.ts';
import { PushMember } from './push-member.ts';

/** Handles one message. Returning acknowledges it. Throwing, or a rejection, has it tried again. */
export type MessageHandler<Context = ConsumeContext> = (message: ReceivedMessage, context: Context) => unknown;

/** Settings of a PushConsumer. It needs exactly one of `handler`, `orderlyHandler`, `listener` and `orderlyListener`. */
export interface PushConsumerOptions extends ClosableOptions, PullLimits, PopLimits, TraceOptions {
  /** The consumer group. All members must subscribe to the same topics and tags. */
  group: string;
  /** Called for each message, many calls at once. */
  handler?: MessageHandler;
  /** Like `handler`, and otherwise as `orderlyListener`. */
  orderlyHandler?: MessageHandler<OrderlyContext>;
  /** Called for each message or batch, many calls at once. It answers with a status. */
  listener?: MessageListener;
  /**
   * Called for the messages of a queue in their order, one call at a time. A failed message blocks its queue until it succeeds.
   */
  orderlyListener?: OrderlyListener;
  /** CLUSTERING (default): the members share the messages. BROADCASTING: each member gets all, and there are no retries. */
  messageModel?: MessageModel;
  /**
   * False: a broker shares the queues out, and decides whether they are pulled or popped from (`mqadmin setConsumeMode`).
   * All members of a group should have the same value. Not for ordered or broadcasting consumers. Default true.
   */
  clientRebalance?: boolean;
  /** Where the group begins in a queue without a saved offset. Default CONSUME_FROM_LAST_OFFSET. */
  consumeFromWhere?: ConsumeFromWhere;
  /** For CONSUME_FROM_TIMESTAMP: ms since the Unix epoch. Default: half an hour before the consumer was made. */
  consumeTimestamp?: number;
  /** Listener calls at once; with `orderlyListener` at most one for each queue. Default 20. */
  concurrency?: number;
  /** Most messages of one listener call. Default 1. */
  consumeMessageBatchMaxSize?: number;
  /** Tries before a message becomes a dead letter. Default -1: 16, with `orderlyListener` no limit. */
  maxReconsumeTimes?: number;
  /** With `orderlyListener`: ms until a failed message is tried again, 10 to 30000. Default 1000. */
  suspendCurrentQueueTimeMillis?: number;
  /** Minutes after which a message is tried again although its listener still runs. Default 15. Not with `orderlyListener`. */
  consumeTimeoutMinutes?: number;
  /** Ms that `close` waits for running listeners. Default 10000. */
  closeTimeoutMs?: number;
}

const RULES: Rules<PushConsumerOptions> = {
  ...CLOSABLE_RULES,
  ...PULL_RULES,
  ...TRACE_RULES,
  group: is.required(is.text),
  handler: is.function,
  orderlyHandler: is.function,
  listener: is.function,
  orderlyListener: is.function,
  messageModel: is.oneOf('CLUSTERING', 'BROADCASTING'),
  clientRebalance: is.boolean,
  consumeFromWhere: CONSUME_FROM_WHERE,
  consumeTimestamp: is.number(),
  concurrency: is.whole(1),
  consumeMessageBatchMaxSize: is.whole(1),
  maxReconsumeTimes: is.number(),
  suspendCurrentQueueTimeMillis: is.number(),
  consumeTimeoutMinutes: is.whole(1),
  closeTimeoutMs: is.number(),
  popInvisibleTime: is.whole(5000, 300_000),
  popBatchNums: is.whole(1, MAX_POP_MESSAGES),
  popThresholdForQueue: is.whole(1),
};

/**
 * Consumes topics with a handler or a listener.
 *
 * @example
 * const consumer = new PushConsumer({
 *   namesrvAddr: '127.0.0.1:9876',
 *   group: 'GID_orders',
 *   handler: (message) => console.log(message.text()),
 * });
 * consumer.subscribe('orders', 'paid || shipped');
 * await consumer.start();
 */
export class PushConsumer extends Closable {
  readonly group: string;
  readonly #member: PushMember;
  readonly #isAwaitedByListener: () => Promise<boolean>;
  #closing: Promise<void> | undefined;

  /** @throws GantryError CONFIG_VALUE */
  constructor(given: PushConsumerOptions) {
    const checked = checkOptions('a PushConsumer', given, RULES);
    checkGroup(checked.group);
    const options = withListener(checked);
    if (
      options.clientRebalance === false &&
      (options.orderlyListener !== undefined || options.messageModel === 'BROADCASTING')
    ) {
      throw new GantryError('CONFIG_VALUE', 'clientRebalance=false is not for ordered or broadcasting consumers');
    }
    // As in RocketMQ: a broadcasting consumer finds its offsets by this name.
    super(options, options.messageModel === 'BROADCASTING' ? { instanceName: 'DEFAULT' } : {});
    this.group = options.group;
    this.#member = new PushMember(this.client, options);
    this.#isAwaitedByListener = markListener(
      (options.listener ?? options.orderlyListener)!,
      this.client.nextMessageId(),
    );
  }

  /** The queues that are being consumed now. */
  get assignment(): MessageQueue[] {
    return this.#member.assignment();
  }

  /**
   * Adds or replaces a topic, also while running. `expression` is `*` (default) or tags: `TagA || TagB`,
   * or a MessageSelector. A broker checks an SQL92 expression when the consumer starts.
   * @throws GantryError CONFIG_VALUE, MESSAGE (illegal topic), CLIENT_STATE after `close`
   */
  subscribe(topic: string, expression: string | MessageSelector = '*'): void {
    this.#member.subscribeSoon(topic, expression);
  }

  /** Stops to consume a topic. */
  unsubscribe(topic: string): void {
    void this.#member.unsubscribe(topic);
  }

  /**
   * Starts to consume. Resolves after the queues were shared out for the first time. Brokers that are away then are found later.
   * @throws GantryError CLIENT_STATE when started before, or when the instance has a consumer of this group already;
   * BrokerError when a broker refuses an SQL92 expression
   */
  async start(): Promise<void> {
    this.#member.checkOpen();
    this.obeySignal();
    await this.#member.start();
  }

  /** Stops to pull. Messages that were pulled before are still consumed. */
  pause(): void {
    this.#member.setPaused(true);
  }

  /** Pulls again after `pause`. */
  resume(): void {
    this.#member.setPaused(false);
  }

  /**
   * Starts no more listener calls, waits for those that run (at most closeTimeoutMs) and saves the offsets.
   * Other members take over at once. It may be called twice.
   *
   * A handler or listener may await `close` of its own consumer. That call resolves once the offsets so far are saved.
   * The handler's result still counts, and the consumer finishes closing when all handlers have returned.
   */
  override async close(): Promise<void> {
    this.ignoreSignal();
    this.#closing ??= this.#member.close();
    // A failure is reported below, or by a later call. Until then it must not count as unhandled.
    this.#closing.catch(() => {});
    await ((await this.#isAwaitedByListener()) ? this.#member.persistOffsets(true) : this.#closing);
  }
}

/**
 * Returns the options with a listener of our own that calls the program's function, so that `markListener` may name it.
 * @throws GantryError CONFIG_VALUE
 */
function withListener({ handler, orderlyHandler, ...options }: PushConsumerOptions): PushConsumerOptions {
  if ([handler, orderlyHandler, options.listener, options.orderlyListener].filter(Boolean).length !== 1) {
    throw new GantryError(
      'CONFIG_VALUE',
      'exactly one of handler, orderlyHandler, listener and orderlyListener is needed',
    );
  }
  if ((handler ?? orderlyHandler) !== undefined && (options.consumeMessageBatchMaxSize ?? 1) > 1) {
    throw new GantryError('CONFIG_VALUE', 'a handler gets one message; consumeMessageBatchMaxSize needs a listener');
  }
  if (handler !== undefined) return { ...options, listener: listenerOf(handler, 'CONSUME_SUCCESS', 'RECONSUME_LATER') };
  const { listener, orderlyListener } = options;
  if (listener) return { ...options, listener: async (...call) => await listener(...call) };
  if (orderlyListener) return { ...options, orderlyListener: async (...call) => await orderlyListener(...call) };
  return { ...options, orderlyListener: listenerOf(orderlyHandler!, 'SUCCESS', 'SUSPEND_CURRENT_QUEUE_A_MOMENT') };
}

/** A handler that answers with a listener's status of failure means it, so its message is not acknowledged. */
function listenerOf<C, const S>(handler: MessageHandler<C>, success: S, failure: S) {
  return async ([message]: readonly ReceivedMessage[], context: C): Promise<S> =>
    (await handler(message!, context)) === failure ? failure : success;
}
