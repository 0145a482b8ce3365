// This is the public side of the Worker; worker-member.ts and pop-service.ts do the work.

import { is, type Rules } from '../../common/index.ts';
import { Closable, type ClosableOptions, checkOptions } from '../connection/closable.ts';
import type { ReadinessNeeds } from '../connection/readiness.ts';
import type { MessageSelector } from '../message/subscription.ts';
import { checkGroup } from '../message/validators.ts';
import type { TraceOptions } from '../producer/message-trace.ts';
import type { ConsumeContext } from './consume-service.ts';
import type { HandlerSignal } from './handler-call.ts';
import { markListener } from './own-listener.ts';
import type { PopLimits } from './pop-service.ts';
import { HANDLER_RULES, listenerOf, type MessageHandler } from './push-consumer.ts';
import type { RetryDelay } from './retry-plan.ts';
import { WorkerMember } from './worker-member.ts';

/** The handler of a Worker gets this with each message. */
export interface WorkerContext extends ConsumeContext {
  /** It is aborted at the time limit, when the lease is lost, and when `close` stops waiting. */
  readonly signal: HandlerSignal;
}

/** The settings of a Worker. */
export interface WorkerOptions extends ClosableOptions, PopLimits, TraceOptions {
  /** The consumer group: each message goes to one of its members. All must have the same subscriptions and `order`. */
  group: string;
  /** This function is called for each message. If it throws, the message is tried again. */
  handler: MessageHandler<WorkerContext>;
  /** At most this many handlers run at the same time. The default is 20. */
  concurrency?: number;
  /**
   * With `key`, messages with the same sharding key run one after the other, and with `queue`, those of a queue do. A
   * failed message holds back its successors until it succeeds or becomes a dead letter. A Java broker orders by queue in
   * both cases. By default, the Worker keeps the order of its group, if that has one.
   */
  order?: 'key' | 'queue' | undefined;
  /** Where a new group begins. With the default, CONSUME_FROM_FIRST_OFFSET, it gets the messages that already wait. */
  consumeFromWhere?: 'CONSUME_FROM_FIRST_OFFSET' | 'CONSUME_FROM_LAST_OFFSET';
  /**
   * A failed message is tried again this many times before it becomes a dead letter. By default, a limit that is set for
   * the group applies. Without one, and with -1, the limit is 16, or there is none with `order`.
   */
  maxReconsumeTimes?: number;
  /**
   * A failed message is tried again after this many ms, or after what this function returns for the message and its
   * error. By default, the delays that are set for the group apply. Without those, the delays are 10 s, 30 s, 1 min and
   * so on, or always 1 s with `order`.
   */
  retryDelayMs?: RetryDelay;
  /**
   * With `worker`, the group's limit and delays are ignored. A limit of 16 is what every new group has, so it counts as
   * set only with `group`. A Java broker does not tell its groups' settings.
   */
  retryPolicy?: 'group' | 'worker';
  /**
   * After this many minutes, which may be a fraction, a handler's signal is aborted, its slot is freed, and its attempt
   * has failed. By default, there is no limit.
   */
  consumeTimeoutMinutes?: number;
  /** The event `stalled` reports a handler that has run for this many ms. The default is 60000. */
  stalledAfterMs?: number;
  /** `close` waits this many ms for running handlers, and then aborts their signals. By default, there is no limit. */
  closeTimeoutMs?: number;
}

const RULES: Rules<WorkerOptions> = {
  ...HANDLER_RULES,
  group: is.required(is.text),
  handler: is.required(is.function),
  retryPolicy: is.oneOf('group', 'worker'),
  order: is.oneOf('key', 'queue'),
  consumeFromWhere: is.oneOf('CONSUME_FROM_FIRST_OFFSET', 'CONSUME_FROM_LAST_OFFSET'),
  consumeTimeoutMinutes: is.number(0.0001),
};

/**
 * Runs a handler for each message, however long that takes. A message is leased while its handler runs, so deployments,
 * pauses and graceful restarts of the broker neither repeat nor reorder it. It needs Gantry or RocketMQ 5.
 *
 * @example
 * const worker = new Worker({
 *   namesrvAddr: '127.0.0.1:9876',
 *   group: 'GID_orders',
 *   handler: (message) => console.log(message.text()), // → order-17
 * });
 * worker.subscribe('orders');
 * await worker.start();
 */
export class Worker extends Closable<'handlerFailed' | 'stalled'> {
  /** The name of its consumer group. */
  readonly group: string;
  readonly #member: WorkerMember;
  readonly #isAwaitedByHandler: () => Promise<boolean>;
  #closing: Promise<void> | undefined;

  /** @throws GantryError CONFIG_VALUE */
  constructor(given: WorkerOptions) {
    const options = checkOptions('a Worker', given, RULES);
    checkGroup(options.group);
    super(options, {}, ['handlerFailed', 'stalled']);
    this.group = options.group;
    const listener = listenerOf(options.handler as MessageHandler, 'CONSUME_SUCCESS', 'RECONSUME_LATER');
    this.#member = new WorkerMember(this.instance, options, listener, this.clientEvents);
    this.#isAwaitedByHandler = markListener(listener, this.instance.nextMessageId());
  }

  /**
   * Adds or replaces a subscription, even while the Worker runs. `expression` is `*` (default) or tags: `TagA || TagB`,
   * or a MessageSelector. The topic need not exist yet.
   * @throws GantryError CONFIG_VALUE, MESSAGE (illegal topic), CLIENT_STATE after `close`
   */
  subscribe(topic: string, expression: string | MessageSelector = '*'): void {
    this.#member.subscribeSoon(topic, expression);
  }

  /** Stops consuming a topic. Running handlers finish. */
  unsubscribe(topic: string): void {
    void this.#member.unsubscribe(topic);
  }

  /**
   * Starts consuming. Brokers that are unreachable now are found later; `readiness` tells whether they were.
   * @throws GantryError CLIENT_STATE when started before, or when the instance has a consumer of this group already;
   * BrokerError when a broker refuses an SQL92 expression
   */
  async start(): Promise<void> {
    this.#member.checkOpen();
    this.noteStart();
    await this.#member.start();
  }

  /** Starts no more handlers until `resume`. Running ones finish, and the group's other members get all other messages. */
  pause(): void {
    this.#member.setPaused(true);
  }

  /** Starts handlers again after `pause`. */
  resume(): void {
    this.#member.setPaused(false);
  }

  /**
   * Starts no more handlers, and resolves when the running ones have ended and the broker has their results. Other members
   * get all other messages meanwhile. This method may be called twice. If the Worker's own handler awaits it, it resolves
   * at once, and the Worker finishes closing when all handlers have returned.
   */
  override async close(): Promise<void> {
    this.noteClose();
    this.#closing ??= this.#member.close();
    // A handler's call does not wait, so a failure must not become an unhandled rejection.
    this.#closing.catch(() => {});
    if (!(await this.#isAwaitedByHandler())) await this.#closing;
  }

  /** @internal */
  protected override readinessNeeds(): ReadinessNeeds {
    return this.#member.readinessNeeds();
  }
}
