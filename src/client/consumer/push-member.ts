// Does the work behind a PushConsumer. RocketMQ calls this DefaultMQPushConsumerImpl. A message takes this path:
//
//   Rebalancer -> PullLoop -> ProcessQueue -> ConsumeService or OrderlyService -> listener -> OffsetStore
//
// With `clientRebalance=false` a broker assigns the queues, and PopService pops from some of them.

import { type Clock, endsWithin, MINUTE_MS } from '../../common/index.ts';
import type { StoredMessage } from '../../message/index.ts';
import { isRetryTopic, popRetryTopicV1, retryTopic } from '../../protocol/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { Events } from '../connection/events.ts';
import type { OwnProblem } from '../connection/readiness.ts';
import type { ProcessQueue } from '../fetch/process-queue.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import { type MessageQueue, queueText } from '../message/queues.ts';
import { queryAssignment } from '../rebalance/assignment.ts';
import { handOverIdleQueues } from '../rebalance/hand-over.ts';
import { QueueLocks } from '../rebalance/queue-locks.ts';
import { ConsumeService } from './consume-service.ts';
import type { RunningState } from './consumer-running-info.ts';
import { HandlerHost } from './handler-host.ts';
import { OrderlyService } from './orderly-service.ts';
import { PopService } from './pop-service.ts';
import type { PushConsumerOptions } from './push-consumer.ts';
import { QueueMember } from './queue-member.ts';

/** A broker may hold a pull for this long. RocketMQ calls this BROKER_SUSPEND_MAX_TIME_MILLIS. */
const SUSPEND_MS = 15_000;
const DEFAULT_SUSPEND_MS = 1000;
/** A rebalance waits this long for the listener of a queue that is given away. */
const RELEASE_WAIT_MS = 500;

export class PushMember extends QueueMember {
  protected readonly consumeType = 'CONSUME_PASSIVELY';
  readonly #clock: Clock;
  readonly #closeTimeoutMs: number;
  readonly #service: ConsumeService | OrderlyService;
  /** The same object as `#service`, if the member consumes in order. */
  readonly #orderly: OrderlyService | undefined;
  /** This is set only with clientRebalance=false. In that case the member does not consume in order. */
  readonly #pop: PopService | undefined;
  readonly #host: HandlerHost;
  readonly #locks: QueueLocks;
  #paused = false;

  constructor(client: ClientInstance, options: PushConsumerOptions, events: Events) {
    // The distance between the lowest and the highest unconsumed offset needs no limit, since ordered messages do not
    // overtake each other.
    const inOrder = options.orderlyListener !== undefined;
    const limits = inOrder ? { ...options, consumeConcurrentlyMaxSpan: Number.MAX_SAFE_INTEGER } : options;
    super(client, limits, { withSubscription: false, suspendMs: SUSPEND_MS }, events);
    this.#clock = client.clock;
    this.#closeTimeoutMs = options.closeTimeoutMs ?? 10_000;
    this.#locks = new QueueLocks(client, this.group);
    const heads = (): ReceivedMessage[] => (inOrder ? this.rebalancer.queues().flatMap((taken) => taken.first(1)) : []);
    this.#host = new HandlerHost(client, options, events, { inOrder, heads });
    const { sendBack } = this.#host;
    const shared = {
      ...this.#host.shared,
      messageModel: this.messageModel,
      offsets: this.store,
      consumeTimeoutMs: (options.consumeTimeoutMinutes ?? 15) * MINUTE_MS,
    };
    if (options.orderlyListener !== undefined) {
      this.#orderly = new OrderlyService({
        ...shared,
        listener: options.orderlyListener,
        suspendMs: options.suspendCurrentQueueTimeMillis ?? DEFAULT_SUSPEND_MS,
        locks: this.#locks,
        queues: () => this.rebalancer.held(),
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
        protocol: this.protocol,
        popInvisibleTime: options.popInvisibleTime ?? 60_000,
        failsWithErrors: false,
        order: undefined,
        subscription: (topic) => this.subscriptions.get(topic),
        giveUp: (message, lastError) => sendBack.giveUp(message, lastError),
      });
    }
    this.#service = new ConsumeService({
      ...shared,
      listener,
      sendBack: (message, delayLevel, plan) => sendBack.sendBack(message, delayLevel, plan),
    });
  }

  override assignment(): MessageQueue[] {
    return [...super.assignment(), ...(this.#pop?.sources.list() ?? []).map((from) => from.queue)];
  }

  setPaused(paused: boolean): void {
    this.#paused = paused;
    this.#service.setPaused(paused);
    this.#pop?.setPaused(paused);
  }

  protected override onStart(): void {
    super.onStart();
    if (this.messageModel === 'CLUSTERING') this.subscriptions.set(retryTopic(this.group), '*');
    this.#orderly?.start();
    this.#host.shared.stalls.start();
  }

  protected override problems(): OwnProblem[] {
    return [...super.problems(), ...this.#host.problems()];
  }

  protected override async onClose(): Promise<void> {
    const finished = this.#host.finish(Promise.all([this.#service.stop(), this.#pop?.stop()]), this.#closeTimeoutMs);
    if (this.messageModel === 'CLUSTERING') {
      const { client, group, rebalancer } = this;
      const inOrder = this.#orderly !== undefined;
      await handOverIdleQueues({ client, group, rebalancer, inOrder, leave: () => this.leave() }, finished);
    }
    await finished;
    this.#service.calls.stop();
    const held = this.rebalancer.held().filter((taken) => !taken.dropped || taken.locked);
    await this.store.persist(
      held.map((taken) => taken.queue),
      true,
    );
    await this.#locks.release(held);
    await super.onClose();
    await this.leave();
    await this.#pop?.close();
    await this.#host.shared.trace?.close();
  }

  override async rebalance(): Promise<boolean> {
    // Unlike in RocketMQ, a paused member takes part in the rebalance. Otherwise it would keep queues that belong to
    // others now, and overwrite their progress with its old offsets.
    if (!this.isRunning()) return true;
    this.#pop?.sources.retain(new Set(this.topics()));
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
    taken.abortCalls(`this member no longer reads ${queueText(taken.queue)}`);
    // If the queue's lock was lost, our offset is not saved: another member may have saved a newer one.
    if (this.lockQueue === undefined || taken.locked) await this.store.persist([taken.queue], true);
    this.store.remove(taken.queue);
    await this.#locks.release([taken]);
    return true;
  }

  isPaused(taken: ProcessQueue): boolean {
    return this.#paused || (this.#orderly !== undefined && !taken.locked && this.messageModel === 'CLUSTERING');
  }

  /** If this member lacks the queue's lock, a reset of the offset is meant for the member that has the lock. */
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
      concurrency: this.#host.shared.concurrency,
      orderly: this.#orderly !== undefined,
      isPaused: this.#paused,
      queues: this.rebalancer.queues(),
      popQueues: this.#pop?.sources.list() ?? [],
      offsets: this.store,
      consumed: new Map([...(this.#pop?.calls.counts ?? []), ...this.#service.calls.counts]),
    };
  }

  override consumeDirectly(stored: StoredMessage, brokerName: string): Promise<object> {
    return this.#host.consumeDirectly(stored, brokerName, (messages, call) =>
      this.#service.consumeDirectly(messages, call),
    );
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
    pop.sources.assign(topic, popped);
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
   * unlocks such a queue after 20 s regardless. We renew the lock until the listener returns.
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

  /** Drops a queue and saves an offset, from which the next rebalance starts again. */
  async #moveTo(taken: ProcessQueue, offset: number): Promise<void> {
    taken.dropped = true;
    taken.clear();
    this.store.updateAndFreeze(taken.queue, offset);
    await this.rebalancer.drop(taken);
  }
}
