// Pops messages for a push consumer, calls its listener and acknowledges the messages that the listener has consumed. A
// failed message comes again later. In RocketMQ, see DefaultMQPushConsumerImpl#popMessage and
// ConsumeMessagePopConcurrentlyService.

import { errorText, RETRY_MS, type Waiter } from '../../common/index.ts';
import { ResponseCode } from '../../remoting/index.ts';
import { isResponse } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { Underway } from '../connection/underway.ts';
import { AT_ONCE_MS, AT_ONCE_PAUSE_MS, PopKernel, type PopResult } from '../fetch/pop-kernel.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import { type MessageQueue, queueKey, queueText } from '../message/queues.ts';
import type { SubscriptionData } from '../message/subscription.ts';
import { CallPool } from './call-pool.ts';
import { type ConsumeContext, type ConsumeStatus, type MessageListener, newContext } from './consume-service.ts';
import { ListenerCalls, type ListenerOptions, RETURNED_FAILURE } from './listener-calls.ts';
import type { Failure } from './retry-plan.ts';

/** These limits apply while a PushConsumer pops, which it does only with `clientRebalance: false`. */
export interface PopLimits {
  /** A popped message stays invisible to the group for this many ms, from 5000 to 300000. The default is 60000. */
  popInvisibleTime?: number;
  /** One pop takes at most this many messages, from 1 to 32. The default is 32. */
  popBatchNums?: number;
  /** Popping from a queue pauses while more than this many of its popped messages are unconsumed. The default is 96. */
  popThresholdForQueue?: number;
}

export interface PopServiceOptions extends PopLimits, ListenerOptions {
  listener: MessageListener;
  initMode: 0 | 1;
  maxReconsumeTimes: number;
  waiter: Waiter;
  isRunning: () => boolean;
  isPaused: () => boolean;
  subscription: (topic: string) => SubscriptionData | undefined;
  /** Puts a message into the dead letter topic. */
  giveUp: (message: ReceivedMessage, lastError: string | undefined) => Promise<void>;
}

/** A broker may hold a pop for this long. RocketMQ calls this BROKER_SUSPEND_MAX_TIME_MILLIS. */
const POLL_MS = 15_000;
const FLOW_CONTROL_MS = 50;
const BROKER_FLOW_CONTROL_MS = 20;
/**
 * Seconds until a failed message comes again, indexed by the number of its earlier tries. RocketMQ calls this
 * DefaultMQPushConsumerImpl.popDelayLevel.
 */
const RETRY_SECONDS = [10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200];

/** The state of a queue that is popped from. RocketMQ calls this PopProcessQueue. */
export interface PopQueue {
  readonly queue: MessageQueue;
  dropped: boolean;
  /** The number of messages that are not consumed yet. */
  waiting: number;
  /** The time of the last pop, on the monotonic clock. */
  lastPopAt: number;
}

interface Task {
  from: PopQueue;
  messages: ReceivedMessage[];
  /** The monotonic time from which another member may get the messages. */
  expiresAt: number;
}

export class PopService {
  readonly #client: ClientInstance;
  readonly #options: PopServiceOptions;
  readonly #invisibleMs: number;
  readonly #kernel: PopKernel;
  readonly calls: ListenerCalls<ConsumeContext, ConsumeStatus>;
  readonly #queues = new Map<string, PopQueue>();
  readonly #pool: CallPool<Task>;
  /** Consumed messages, which are acknowledged together at the end of the loop turn. */
  #done: ReceivedMessage[] = [];
  readonly #requests = new Underway();

  constructor(client: ClientInstance, options: PopServiceOptions) {
    this.#client = client;
    this.#options = options;
    this.#pool = new CallPool(options.concurrency, client.logger, client.failStop, async (task) => {
      await this.#run(task);
      task.from.waiting -= task.messages.length;
    });
    this.#invisibleMs = options.popInvisibleTime ?? 60_000;
    this.#kernel = new PopKernel(client, options.group);
    this.calls = new ListenerCalls({
      ...options,
      success: 'CONSUME_SUCCESS',
      failure: 'RECONSUME_LATER',
      timeoutMs: this.#invisibleMs,
    });
  }

  queues(): PopQueue[] {
    return [...this.#queues.values()];
  }

  /** Sets the queues of a topic that are popped from, replacing the earlier set. */
  assign(topic: string, queues: readonly MessageQueue[]): void {
    const wanted = new Map(queues.map((queue) => [queueKey(queue), queue]));
    for (const [key, from] of this.#queues) if (from.queue.topic === topic && !wanted.has(key)) this.#drop(key, from);
    for (const [key, queue] of wanted) {
      if (this.#queues.has(key)) continue;
      const from = { queue, dropped: false, waiting: 0, lastPopAt: this.#client.clock.monotonic() };
      this.#queues.set(key, from);
      this.#client.logger.info(`${this.#options.group} pops from ${queueText(queue)}`);
      void this.#loop(from);
    }
  }

  /** Stops popping from all other topics. */
  retain(topics: ReadonlySet<string>): void {
    for (const [key, from] of this.#queues) if (!topics.has(from.queue.topic)) this.#drop(key, from);
  }

  /**
   * Starts no more listener calls, and resolves when the running ones have ended and their messages are acknowledged.
   */
  async stop(): Promise<void> {
    for (const [key, from] of this.#queues) this.#drop(key, from);
    await this.#pool.stop();
    for (;;) {
      this.#flush();
      if (this.#requests.size === 0) return;
      await this.#requests.ended();
    }
  }

  #drop(key: string, from: PopQueue): void {
    from.dropped = true;
    this.#queues.delete(key);
  }

  async #loop(from: PopQueue): Promise<void> {
    const { isRunning, isPaused, waiter, popThresholdForQueue = 96 } = this.#options;
    while (isRunning() && !from.dropped) {
      from.lastPopAt = this.#client.clock.monotonic();
      if (isPaused()) await waiter.sleep(RETRY_MS);
      else if (from.waiting > popThresholdForQueue) await waiter.sleep(FLOW_CONTROL_MS);
      else await this.#turn(from);
    }
  }

  async #turn(from: PopQueue): Promise<void> {
    const { group, initMode, waiter, isRunning, subscription, popBatchNums = 32 } = this.#options;
    const wanted = subscription(from.queue.topic);
    if (wanted === undefined) return waiter.sleep(RETRY_MS);
    const { clock } = this.#client;
    const began = clock.monotonic();
    const changes = this.#client.masterChanges;
    let result: PopResult;
    try {
      result = await this.#kernel.pop({
        queue: from.queue,
        subscription: wanted,
        maxMessages: popBatchNums,
        invisibleMs: this.#invisibleMs,
        pollMs: POLL_MS,
        initMode,
        inOrder: false,
      });
    } catch (error) {
      if (!isRunning() || from.dropped) return;
      if (isResponse(error, ResponseCode.FLOW_CONTROL)) return waiter.sleep(BROKER_FLOW_CONTROL_MS);
      this.#client.warn(`${group}: ${errorText(error)}`);
      return this.#client.pauseAfterFailure(changes, RETRY_MS);
    }
    if (result.unwanted.length > 0) this.#ack(result.unwanted);
    if (result.messages.length > 0) this.#submit(from, result.messages);
    else if (result.status === 'POLLING_FULL') await waiter.sleep(RETRY_MS);
    else if (result.status === 'NOTHING' && clock.monotonic() - began < AT_ONCE_MS)
      await waiter.sleep(AT_ONCE_PAUSE_MS);
  }

  /**
   * Schedules listener calls for popped messages. This is done even if the queue has gone to another member meanwhile,
   * because these messages are invisible to that member until their invisible time ends.
   */
  #submit(from: PopQueue, messages: readonly ReceivedMessage[]): void {
    if (this.#pool.isStopped) return;
    const { batchSize, maxReconsumeTimes } = this.#options;
    // Messages without tries left become dead letters. RocketMQ's client acknowledges them instead, which loses them.
    const fresh = messages.filter((message) => message.reconsumeTimes <= maxReconsumeTimes);
    if (fresh.length < messages.length) {
      for (const message of messages) if (message.reconsumeTimes > maxReconsumeTimes) this.#giveUp(message);
    }
    const expiresAt = this.#client.clock.monotonic() + this.#invisibleMs;
    from.waiting += fresh.length;
    for (let at = 0; at < fresh.length; at += batchSize) {
      this.#pool.add({ from, messages: fresh.slice(at, at + batchSize), expiresAt });
    }
  }

  async #run({ from, messages, expiresAt }: Task): Promise<void> {
    if (this.#expired(messages, expiresAt, 'before its listener was called')) return;
    const context = newContext(from.queue);
    for (const message of messages) message.consumeStarts(this.#client.clock.now());
    const failure = await this.calls.call(messages, context);
    if (this.#expired(messages, expiresAt, 'before its listener had ended')) return;
    const ackIndex = failure === undefined ? context.ackIndex : -1;
    const done = messages.slice(0, Math.min(Math.max(ackIndex, -1), messages.length - 1) + 1);
    const failed = messages.slice(done.length);
    this.calls.count(from.queue.topic, done.length, failed.length);
    if (done.length > 0) this.#ack(done);
    for (const message of failed) this.#later(message, context.delayLevelWhenNextConsume, failure);
  }

  #expired(messages: readonly ReceivedMessage[], expiresAt: number, when: string): boolean {
    if (this.#client.clock.monotonic() < expiresAt) return false;
    const { group } = this.#options;
    this.#client.logger.warn(
      `${group}: message ${messages[0]!.msgId} was not done within ${this.#invisibleMs} ms, ${when}; it comes again`,
    );
    return true;
  }

  #later(message: ReceivedMessage, delayLevel: number, failure: Failure = RETURNED_FAILURE): void {
    const { maxReconsumeTimes, retries } = this.#options;
    const { givesUp, delayMs, lastError } = retries.plan(message, failure, delayLevel);
    if (givesUp || message.reconsumeTimes >= maxReconsumeTimes) return this.#giveUp(message, lastError);
    const level = Math.min(delayLevel === 0 ? message.reconsumeTimes : delayLevel, RETRY_SECONDS.length - 1);
    const change = this.#kernel.changeInvisibleTime(message, Math.max(1, delayMs ?? RETRY_SECONDS[level]! * 1000));
    this.#track(change, `message ${message.msgId}, which failed, keeps its time to come again`);
  }

  #giveUp(message: ReceivedMessage, lastError?: string): void {
    const given = this.#options.giveUp(message, lastError).then(() => this.#ack([message]));
    this.#track(given, `message ${message.msgId} could not be put into the dead letter topic and comes again`);
  }

  #ack(messages: readonly ReceivedMessage[]): void {
    if (this.#done.length === 0) this.#client.clock.soon(() => this.#flush());
    this.#done.push(...messages);
  }

  #flush(): void {
    if (this.#done.length === 0) return;
    const done = this.#done;
    this.#done = [];
    this.#track(this.#kernel.ackAll(done), `${done.length} messages could not be acknowledged and come again`);
  }

  #track(request: Promise<void>, failure: string): void {
    this.#requests.add(
      request.catch((error) => this.#client.logger.warn(`${this.#options.group}: ${failure}: ${errorText(error)}`)),
    );
  }
}
