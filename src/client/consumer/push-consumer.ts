// This is the public side of the push consumer; push-member.ts does the work. RocketMQ calls this
// DefaultMQPushConsumer.

import { GantryError, is, type Rules } from '../../common/index.ts';
import { MAX_POP_MESSAGES } from '../../message/index.ts';
import { CLOSABLE_RULES, Closable, type ClosableOptions, checkOptions } from '../connection/closable.ts';
import type { ConsumeFromWhere, MessageModel } from '../connection/heartbeat.ts';
import type { ReadinessNeeds } from '../connection/readiness.ts';
import { PULL_RULES, type PullLimits } from '../fetch/pull-loop.ts';
import { RETRY_DELAY } from '../message/handler-errors.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import type { MessageQueue } from '../message/queues.ts';
import type { MessageSelector } from '../message/subscription.ts';
import { checkGroup } from '../message/validators.ts';
import { TRACE_RULES, type TraceOptions } from '../producer/message-trace.ts';
import type { ConsumeContext, MessageListener } from './consume-service.ts';
import type { OrderlyContext, OrderlyListener } from './orderly-service.ts';
import { markListener } from './own-listener.ts';
import type { PopLimits } from './pop-service.ts';
import { PushMember } from './push-member.ts';
import { queueMemberRules } from './queue-member.ts';
import type { RetryDelay } from './retry-plan.ts';

/**
 * Handles one message. If it returns, the message counts as consumed. If it throws or rejects, the message is tried
 * again. A RetryLaterError chooses the delay, and an UnrecoverableError makes the message a dead letter at once.
 */
export type MessageHandler<Context = ConsumeContext> = (message: ReceivedMessage, context: Context) => unknown;

/**
 * The settings of a PushConsumer. It needs exactly one of `handler`, `orderlyHandler`, `listener` and
 * `orderlyListener`.
 */
export interface PushConsumerOptions extends ClosableOptions, PullLimits, PopLimits, TraceOptions {
  /** The consumer group. All members must subscribe to the same topics and tags. */
  group: string;
  /** This function is called for each message. Many calls run concurrently. */
  handler?: MessageHandler;
  /**
   * This function is called for the messages of a queue in their order, one at a time. If it throws, the message blocks
   * its queue until a retry succeeds.
   */
  orderlyHandler?: MessageHandler<OrderlyContext>;
  /** This function is called for each message or batch, and returns a status. Many calls run concurrently. */
  listener?: MessageListener;
  /**
   * This function is called for the messages of a queue in their order, one call at a time, and returns a status. A
   * failed message blocks its queue until it succeeds.
   */
  orderlyListener?: OrderlyListener;
  /**
   * With CLUSTERING, the default, the members share the messages. With BROADCASTING, each member gets all of them, and
   * there are no retries.
   */
  messageModel?: MessageModel;
  /**
   * If false, a broker shares out the queues, and decides whether they are pulled or popped from
   * (`mqadmin setConsumeMode`). Ordered and broadcasting consumers can't do that. All members of a group should have
   * the same value. The default is true.
   */
  clientRebalance?: boolean;
  /**
   * Where the group begins in a queue for which it has no saved offset. The default is CONSUME_FROM_FIRST_OFFSET, or
   * CONSUME_FROM_LAST_OFFSET if the group broadcasts.
   */
  consumeFromWhere?: ConsumeFromWhere;
  /**
   * With CONSUME_FROM_TIMESTAMP, the group begins at this time, in ms since the Unix epoch. The default is half an hour
   * before the consumer was created.
   */
  consumeTimestamp?: number;
  /**
   * At most this many calls run at the same time. An ordered consumer runs at most one for each queue. The default is
   * 20.
   */
  concurrency?: number;
  /** One call of a listener gets at most this many messages. The default is 1. */
  consumeMessageBatchMaxSize?: number;
  /**
   * A failed message is tried again this many times before it becomes a dead letter. The default, -1, means 16, or no
   * limit for an ordered consumer.
   */
  maxReconsumeTimes?: number;
  /**
   * A failed message is tried again after this many ms, or after what this function returns for the message and its
   * error. A Java broker rounds the delay up to one of its levels. By default the delays are 10 s, 30 s, 1 min and so
   * on.
   */
  retryDelayMs?: RetryDelay;
  /**
   * The event `stalled` reports a handler that has run, or a message that has blocked an ordered queue, for this many
   * ms. The default is 60000.
   */
  stalledAfterMs?: number;
  /** An ordered consumer tries a failed message again after this many ms, from 10 to 30000. The default is 1000. */
  suspendCurrentQueueTimeMillis?: number;
  /**
   * After this many minutes, a call's signal is aborted, its slot is freed, and its attempt has failed. Ordered
   * consumers ignore this. The default is 15.
   */
  consumeTimeoutMinutes?: number;
  /** `close` waits at most this many ms for running listeners, and then aborts their signals. The default is 10000. */
  closeTimeoutMs?: number;
}

/** The rules for the options that a Worker has too. */
export const HANDLER_RULES: Rules<
  ClosableOptions &
    PopLimits &
    TraceOptions &
    Pick<
      PushConsumerOptions,
      'concurrency' | 'maxReconsumeTimes' | 'retryDelayMs' | 'stalledAfterMs' | 'closeTimeoutMs'
    >
> = {
  ...CLOSABLE_RULES,
  ...TRACE_RULES,
  concurrency: is.whole(1),
  maxReconsumeTimes: is.orUnset(is.number()),
  retryDelayMs: is.orUnset({ ...RETRY_DELAY, ...is.either(RETRY_DELAY, is.function) }),
  stalledAfterMs: is.harmless(is.number(1)),
  closeTimeoutMs: is.harmless(is.number()),
  popInvisibleTime: is.whole(5000, 300_000),
  popBatchNums: is.whole(1, MAX_POP_MESSAGES),
  popThresholdForQueue: is.whole(1),
};

const rulesFor = (options: unknown): Rules<PushConsumerOptions> => ({
  ...HANDLER_RULES,
  ...PULL_RULES,
  ...queueMemberRules(options),
  handler: is.orUnset(is.function),
  orderlyHandler: is.orUnset(is.function),
  listener: is.function,
  orderlyListener: is.function,
  clientRebalance: is.boolean,
  consumeMessageBatchMaxSize: is.whole(1),
  suspendCurrentQueueTimeMillis: is.harmless(is.number()),
  consumeTimeoutMinutes: is.whole(1),
});

/**
 * Consumes topics. It needs exactly one of `handler`, `orderlyHandler`, `listener` and `orderlyListener`.
 *
 * @example
 * const consumer = new PushConsumer({
 *   namesrvAddr: '127.0.0.1:9876',
 *   group: 'GID_orders',
 *   handler: (message) => console.log(message.text()), // → order-17
 * });
 * consumer.subscribe('orders', 'paid || shipped');
 * await consumer.start();
 */
export class PushConsumer extends Closable<'rebalanced' | 'handlerFailed' | 'stalled'> {
  /** The name of its consumer group. */
  readonly group: string;
  readonly #member: PushMember;
  readonly #isAwaitedByListener: () => Promise<boolean>;
  #closing: Promise<void> | undefined;

  /** @throws GantryError CONFIG_VALUE */
  constructor(given: PushConsumerOptions) {
    const checked = checkOptions('a PushConsumer', given, rulesFor(given));
    checkGroup(checked.group);
    const options = withListener(checked);
    if (
      options.clientRebalance === false &&
      (options.orderlyListener !== undefined || options.messageModel === 'BROADCASTING')
    ) {
      throw new GantryError('CONFIG_VALUE', 'clientRebalance=false is not for ordered or broadcasting consumers');
    }
    // The instance name is part of the path of a broadcasting consumer's offsets. As in RocketMQ, it is a fixed one by
    // default, so that a restarted consumer finds them.
    super(options, options.messageModel === 'BROADCASTING' ? { instanceName: 'DEFAULT' } : {}, [
      'rebalanced',
      'handlerFailed',
      'stalled',
    ]);
    this.group = options.group;
    this.#member = new PushMember(this.instance, options, this.clientEvents);
    this.#isAwaitedByListener = markListener(
      (options.listener ?? options.orderlyListener)!,
      this.instance.nextMessageId(),
    );
  }

  /** The queues that are being consumed now. */
  get assignment(): MessageQueue[] {
    return this.#member.assignment();
  }

  /**
   * Adds or replaces a subscription, even while the consumer runs. `expression` is `*` (default) or tags:
   * `TagA || TagB`, or a MessageSelector. A broker checks an SQL92 expression when the consumer starts.
   * @throws GantryError CONFIG_VALUE, MESSAGE (illegal topic), CLIENT_STATE after `close`
   */
  subscribe(topic: string, expression: string | MessageSelector = '*'): void {
    this.#member.subscribeSoon(topic, expression);
  }

  /** Stops consuming a topic. */
  unsubscribe(topic: string): void {
    void this.#member.unsubscribe(topic);
  }

  /**
   * Starts consuming. Resolves after the queues were shared out for the first time. Brokers that are unreachable at
   * that point are found later; `readiness` tells whether they were.
   * @throws GantryError CLIENT_STATE when started before, or when the instance has a consumer of this group already;
   * BrokerError when a broker refuses an SQL92 expression
   */
  async start(): Promise<void> {
    this.#member.checkOpen();
    this.noteStart();
    await this.#member.start();
  }

  /**
   * Starts no more listener calls. Running ones finish. The consumer stays a member of its group, so the queues that it
   * pulls from wait for `resume`.
   */
  pause(): void {
    this.#member.setPaused(true);
  }

  /** Consumes again after `pause`. */
  resume(): void {
    this.#member.setPaused(false);
  }

  /**
   * Starts no more listener calls, waits for the running ones (at most closeTimeoutMs) and saves the offsets.
   * Other members take over each queue in which nothing runs. This method may be called twice.
   *
   * A handler or listener may await `close` of its own consumer. That call resolves once the offsets so far are saved.
   * The handler's result still takes effect, and the consumer finishes closing when all handlers have returned.
   */
  override async close(): Promise<void> {
    this.noteClose();
    this.#closing ??= this.#member.close();
    // A failure is reported below, or by a later call. This handler keeps it from becoming an unhandled rejection
    // meanwhile.
    this.#closing.catch(() => {});
    await ((await this.#isAwaitedByListener()) ? this.#member.persistOffsets(true) : this.#closing);
  }

  /** @internal */
  protected override readinessNeeds(): ReadinessNeeds {
    return this.#member.readinessNeeds();
  }
}

/**
 * Returns the options with a listener of our own that wraps the program's function. `markListener` can then rename the
 * wrapper.
 * @throws GantryError CONFIG_VALUE
 */
function withListener({ handler, orderlyHandler, ...options }: PushConsumerOptions): PushConsumerOptions {
  const { listener, orderlyListener } = options;
  if ([handler, orderlyHandler, listener, orderlyListener].filter(Boolean).length !== 1) {
    throw new GantryError(
      'CONFIG_VALUE',
      'exactly one of handler, orderlyHandler, listener and orderlyListener is needed',
    );
  }
  if (listener) return { ...options, listener: async (...call) => await listener(...call) };
  if (orderlyListener) return { ...options, orderlyListener: async (...call) => await orderlyListener(...call) };
  if ((options.consumeMessageBatchMaxSize ?? 1) > 1) {
    throw new GantryError('CONFIG_VALUE', 'a handler gets one message; consumeMessageBatchMaxSize needs a listener');
  }
  if (handler !== undefined) return { ...options, listener: listenerOf(handler, 'CONSUME_SUCCESS', 'RECONSUME_LATER') };
  return { ...options, orderlyListener: listenerOf(orderlyHandler!, 'SUCCESS', 'SUSPEND_CURRENT_QUEUE_A_MOMENT') };
}

/**
 * If a handler returns a listener's failure status, such as RECONSUME_LATER, that counts as a failure, and the message
 * is not acknowledged.
 */
export function listenerOf<C, const S>(handler: MessageHandler<C>, success: S, failure: S) {
  return async ([message]: readonly ReceivedMessage[], context: C): Promise<S> =>
    (await handler(message!, context)) === failure ? failure : success;
}
