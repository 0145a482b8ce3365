// Does the work behind a PushConsumer. RocketMQ calls this DefaultMQPushConsumerImpl. A message takes this path:
//
//   Rebalancer -> PullLoop -> ProcessQueue -> ConsumeService or OrderlyService -> listener -> OffsetStore
//
// With `clientRebalance=false` a broker shares the queues out, and PopService pops from some of them.

import { type Clock, endsWithin, errorText } from '../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../message/index.ts';
import { isRetryTopic, popRetryTopicV1, retryTopic } from '../../protocol/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { Events } from '../connection/events.ts';
import type { OwnProblem } from '../connection/readiness.ts';
import { errorWithStack } from '../error-stack.ts';
import type { ProcessQueue } from '../fetch/process-queue.ts';
import { originalTopic } from '../fetch/pull-loop.ts';
import { ReceivedMessage } from '../message/message-types.ts';
import type { MessageQueue } from '../message/queues.ts';
import type { MessageSelector } from '../message/subscription.ts';
import { Telemetry } from '../message/telemetry.ts';
import { MessageTrace } from '../producer/message-trace.ts';
import { queryAssignment } from '../rebalance/assignment.ts';
import { QueueLocks } from '../rebalance/queue-locks.ts';
import { checkSubscription } from './check-subscription.ts';
import { ConsumeService } from './consume-service.ts';
import type { RunningState } from './consumer-running-info.ts';
import { OrderlyService } from './orderly-service.ts';
import { PopService } from './pop-service.ts';
import type { PushConsumerOptions } from './push-consumer.ts';
import { QueueMember } from './queue-member.ts';
import { RetryPlanner } from './retry-plan.ts';
import { deadLetterTopic, SendBack } from './send-back.ts';
import { StallWatch } from './stall-watch.ts';

const MINUTE_MS = 60_000;
/** A broker may hold a pull for this long. RocketMQ calls this BROKER_SUSPEND_MAX_TIME_MILLIS. */
const SUSPEND_MS = 15_000;
/** As in RocketMQ, a `maxReconsumeTimes` of -1 means this many retries for a concurrent consumer. */
const DEFAULT_MAX_RECONSUME_TIMES = 16;
/** For an ordered consumer, a `maxReconsumeTimes` of -1 means this many retries. */
const ENDLESS_RECONSUME_TIMES = 0x7fff_ffff;
const DEFAULT_SUSPEND_MS = 1000;
/** A rebalance waits this long for the listener of a queue that is given away. */
const RELEASE_WAIT_MS = 500;

export class PushMember extends QueueMember {
  protected readonly consumeType = 'CONSUME_PASSIVELY';
  readonly #clock: Clock;
  readonly #concurrency: number;
  readonly #closeTimeoutMs: number;
  readonly #service: ConsumeService | OrderlyService;
  /** The same object as `#service`, if the member consumes in order. */
  readonly #orderly: OrderlyService | undefined;
  /** This is set only with clientRebalance=false. In that case the member does not consume in order. */
  readonly #pop: PopService | undefined;
  readonly #trace: MessageTrace | undefined;
  readonly #stalls: StallWatch;
  #paused = false;

  constructor(client: ClientInstance, options: PushConsumerOptions, events: Events) {
    // The distance between the lowest and the highest unconsumed offset needs no limit, since ordered messages do not
    // overtake each other.
    const inOrder = options.orderlyListener !== undefined;
    const limits = inOrder ? { ...options, consumeConcurrentlyMaxSpan: Number.MAX_SAFE_INTEGER } : options;
    super(client, limits, { withSubscription: false, suspendMs: SUSPEND_MS }, events);
    const { clock, logger, failStop } = client;
    this.#clock = clock;
    this.#concurrency = options.concurrency ?? 20;
    this.#closeTimeoutMs = options.closeTimeoutMs ?? 10_000;
    const times = options.maxReconsumeTimes ?? -1;
    this.#trace = MessageTrace.of(client, this.group, 'CONSUME', options);
    const defaultTimes = inOrder ? ENDLESS_RECONSUME_TIMES : DEFAULT_MAX_RECONSUME_TIMES;
    const maxReconsumeTimes = times < 0 ? defaultTimes : times;
    const sendBack = new SendBack(client, this.group, maxReconsumeTimes);
    const heads = (): ReceivedMessage[] => (inOrder ? this.rebalancer.queues().flatMap((taken) => taken.first(1)) : []);
    this.#stalls = new StallWatch({ clock, events, afterMs: options.stalledAfterMs ?? MINUTE_MS, heads });
    const drops = !inOrder && this.messageModel === 'BROADCASTING';
    const { retryDelayMs } = options;
    const shared = {
      group: this.group,
      concurrency: this.#concurrency,
      batchSize: options.consumeMessageBatchMaxSize ?? 1,
      maxReconsumeTimes,
      messageModel: this.messageModel,
      offsets: this.store,
      queues: () => this.rebalancer.queues(),
      trace: this.#trace,
      telemetry: new Telemetry(client, options, this.group),
      retries: new RetryPlanner({ retryDelayMs, maxReconsumeTimes, drops, events, warn: client.warn }),
      stalls: this.#stalls,
      clock,
      logger,
      failStop,
    };
    if (options.orderlyListener !== undefined) {
      this.#orderly = new OrderlyService({
        ...shared,
        listener: options.orderlyListener,
        suspendMs: options.suspendCurrentQueueTimeMillis ?? DEFAULT_SUSPEND_MS,
        locks: new QueueLocks(client, this.group),
        lost: (taken) => void this.rebalancer.drop(taken).then(() => client.rebalanceNow()),
        sendBack: (message, plan) => sendBack.sendCopy(message, 0, plan),
        warn: client.warn,
      });
      this.#service = this.#orderly;
      return;
    }
    const listener = options.listener!;
    if (options.clientRebalance === false) {
      this.#pop = new PopService(client, {
        ...options,
        ...shared,
        listener,
        initMode: this.from === 'CONSUME_FROM_FIRST_OFFSET' ? 0 : 1,
        waiter: this.waiter,
        isRunning: () => this.isRunning(),
        isPaused: () => this.#paused,
        subscription: (topic) => this.subscriptions.get(topic),
        giveUp: (message, lastError) => sendBack.giveUp(message, lastError),
      });
    }
    this.#service = new ConsumeService({
      ...shared,
      listener,
      consumeTimeoutMs: (options.consumeTimeoutMinutes ?? 15) * MINUTE_MS,
      sendBack: (message, delayLevel, plan) => sendBack.sendBack(message, delayLevel, plan),
    });
  }

  override assignment(): MessageQueue[] {
    return [...super.assignment(), ...(this.#pop?.queues() ?? []).map((from) => from.queue)];
  }

  /** If a broker refuses the expression while the consumer runs, that is logged. */
  subscribeSoon(topic: string, expression: string | MessageSelector): void {
    this.checkOpen();
    this.subscriptions.set(topic, expression);
    if (this.isRunning()) void this.#subscribed(topic);
  }

  setPaused(paused: boolean): void {
    this.#paused = paused;
  }

  protected override onStart(): void {
    super.onStart();
    if (this.messageModel === 'CLUSTERING') this.subscriptions.set(retryTopic(this.group), '*');
    this.#service.start();
    this.#stalls.start();
  }

  protected override problems(): OwnProblem[] {
    const [first, ...others] = this.#stalls.stalls();
    if (first === undefined) return super.problems();
    const more = others.length === 0 ? '' : `, and ${others.length} more are stalled`;
    const text = `message ${first.message.msgId} of ${first.message.topic} has been ${first.reason} for ${first.forMs} ms${more}`;
    return [...super.problems(), { code: 'stalled', text, isFatal: false }];
  }

  protected override async onClose(): Promise<void> {
    this.#stalls.stop();
    const stopped = Promise.all([this.#service.stop(), this.#pop?.stop()]);
    const inTime = await endsWithin(this.#clock, this.#closeTimeoutMs, stopped);
    if (!inTime) this.client.logger.warn(`${this.group}: some listeners still run; their messages will come again`);
    const held = this.rebalancer.held().filter((taken) => !taken.dropped || taken.locked);
    await this.store.persist(
      held.map((taken) => taken.queue),
      true,
    );
    await this.#orderly?.unlock(held);
    await super.onClose();
    await this.#trace?.close();
  }

  override async rebalance(): Promise<boolean> {
    // Unlike in RocketMQ, a paused member takes part. Otherwise it would keep queues that belong to others now, and
    // overwrite their progress with its old offsets.
    if (!this.isRunning()) return true;
    this.#pop?.retain(new Set(this.topics()));
    return super.rebalance();
  }

  get assignedQueues(): ((topic: string) => Promise<readonly MessageQueue[] | undefined>) | undefined {
    const pop = this.#pop;
    return pop === undefined ? undefined : (topic) => this.#askAssignment(pop, topic);
  }

  get lockQueue(): ((queue: MessageQueue) => Promise<boolean>) | undefined {
    const orderly = this.#orderly;
    return orderly !== undefined && this.messageModel === 'CLUSTERING' ? (queue) => orderly.lock(queue) : undefined;
  }

  async queueRemoved(taken: ProcessQueue): Promise<boolean> {
    if (this.#orderly !== undefined && !(await this.#releaseInOrder(this.#orderly, taken))) return false;
    // If the queue's lock was lost, our offset is not saved: another member may have saved a newer one.
    if (this.lockQueue === undefined || taken.locked) await this.store.persist([taken.queue], true);
    this.store.remove(taken.queue);
    await this.#orderly?.unlock([taken]);
    return true;
  }

  isPaused(taken: ProcessQueue): boolean {
    return this.#paused || (this.#orderly !== undefined && !taken.locked && this.messageModel === 'CLUSTERING');
  }

  /** Without the queue's lock, a reset is for the member that has it. */
  override async foreignOffset(taken: ProcessQueue): Promise<number | undefined> {
    return this.lockQueue === undefined || taken.locked ? super.foreignOffset(taken) : undefined;
  }

  commitOffset(taken: ProcessQueue): number | undefined {
    const offset = this.messageModel === 'CLUSTERING' ? this.store.peek(taken.queue) : undefined;
    return offset === undefined || offset <= 0 ? undefined : offset;
  }

  deliver(taken: ProcessQueue, messages: readonly ReceivedMessage[]): void {
    this.#service.submit(taken, messages);
  }

  caughtUp(taken: ProcessQueue): void {
    this.store.update(taken.queue, taken.nextOffset, true);
  }

  async moved(taken: ProcessQueue, offset: number): Promise<void> {
    await this.#moveTo(taken, offset);
    void this.client.rebalanceNow();
  }

  async resetOffsets(topic: string, offsets: Array<[MessageQueue, number]>): Promise<void> {
    await Promise.all(
      offsets.map(async ([queue, offset]) => {
        const taken = queue.topic === topic ? this.rebalancer.get(queue) : undefined;
        if (taken !== undefined && !taken.dropped) await this.#moveTo(taken, offset);
      }),
    );
    await this.client.rebalanceNow();
  }

  protected runningState(): RunningState {
    return {
      concurrency: this.#concurrency,
      orderly: this.#orderly !== undefined,
      queues: this.rebalancer.queues(),
      popQueues: this.#pop?.queues() ?? [],
      offsets: this.store,
      consumed: new Map([...(this.#pop?.calls.counts ?? []), ...this.#service.calls.counts]),
    };
  }

  override async consumeDirectly(stored: StoredMessage, brokerName: string): Promise<object> {
    const queue = { topic: stored.topic, brokerName, queueId: stored.queueId };
    const topic = originalTopic(stored, this.group) ?? topicOfDeadLetter(stored, this.group);
    const message = new ReceivedMessage(stored, topic === undefined ? { queue } : { queue, topic });
    const begin = this.#clock.monotonic();
    let consumeResult = 'CR_RETURN_NULL';
    let remark: string | undefined;
    try {
      const status = await this.#service.consumeDirectly([message], queue);
      if (status === 'CONSUME_SUCCESS' || status === 'SUCCESS') consumeResult = 'CR_SUCCESS';
      else if (status === 'RECONSUME_LATER' || status === 'SUSPEND_CURRENT_QUEUE_A_MOMENT') consumeResult = 'CR_LATER';
    } catch (error) {
      consumeResult = 'CR_THROW_EXCEPTION';
      remark = errorText(error);
      this.client.logger.warn(`${this.group}: the listener failed on ${message.msgId}: ${errorWithStack(error)}`);
    }
    const spentTimeMills = Math.round(this.#clock.monotonic() - begin);
    return { autoCommit: true, consumeResult, order: this.#orderly !== undefined, remark, spentTimeMills };
  }

  /**
   * Returns the queues to pull from, and pops from the others. RocketMQ calls this
   * RebalanceImpl#updateMessageQueueAssignment.
   */
  async #askAssignment(pop: PopService, topic: string): Promise<readonly MessageQueue[] | undefined> {
    const assigned = await queryAssignment(this.client, topic, this.group, this.messageModel);
    if (assigned === undefined || !this.isRunning()) return undefined;
    const popped = assigned.filter(({ mode }) => mode === 'POP').map(({ queue }) => queue);
    const pulled = assigned.filter(({ mode }) => mode === 'PULL').map(({ queue }) => queue);
    pop.assign(topic, popped);
    if (assigned.length > 0 && !isRetryTopic(topic)) this.#readPopRetryTopic(topic, popped.length === 0);
    return pulled;
  }

  /**
   * Popped messages that failed are in a retry topic of their own. A pop reads that topic automatically, but a group
   * that pulls must subscribe to it.
   */
  #readPopRetryTopic(topic: string, wanted: boolean): void {
    const retry = popRetryTopicV1(topic, this.group);
    if (!wanted) this.subscriptions.delete(retry);
    else if (!this.subscriptions.topics().includes(retry)) {
      this.subscriptions.set(retry, '*');
      void this.settle();
    }
  }

  /**
   * Returns whether a queue's lock may be given up. That is not allowed while the queue's listener runs. RocketMQ
   * unlocks such a queue after 20 s regardless. We only stop renewing the lock, so it lasts until the listener returns
   * or the broker lets it expire.
   */
  async #releaseInOrder(orderly: OrderlyService, taken: ProcessQueue): Promise<boolean> {
    if (!taken.busy) return true;
    if (taken.tryUnlockTimes === 0) {
      if (taken.locked) await this.store.persist([taken.queue], true);
      if (await endsWithin(this.#clock, RELEASE_WAIT_MS, orderly.idle(taken))) return true;
    }
    taken.tryUnlockTimes++;
    void orderly.idle(taken).then(() => {
      if (this.isRunning()) void this.client.rebalanceNow();
    });
    return false;
  }

  async #subscribed(topic: string): Promise<void> {
    const data = this.subscriptions.get(topic);
    try {
      if (data !== undefined) await checkSubscription(this.client, this.group, data);
    } catch (error) {
      this.client.logger.error(`${topic} is not consumed: ${errorText(error)}`);
      this.subscriptions.delete(topic);
    }
    await this.settle();
  }

  /** Drops a queue and saves an offset, from which the next rebalance starts again. */
  async #moveTo(taken: ProcessQueue, offset: number): Promise<void> {
    taken.dropped = true;
    taken.clear();
    this.store.updateAndFreeze(taken.queue, offset);
    await this.rebalancer.drop(taken);
  }
}

/**
 * Returns the topic that a dead letter was first sent to, which is the one that listeners know.
 * Unlike RocketMQ, we don't show a listener the dead letter topic.
 */
function topicOfDeadLetter({ topic, properties }: StoredMessage, group: string): string | undefined {
  if (topic !== deadLetterTopic(group)) return undefined;
  return properties.get(PropertyName.DLQ_ORIGIN_TOPIC) ?? properties.get(PropertyName.RETRY_TOPIC);
}
