// Pulls messages ahead into a buffer for each queue, from which `take` returns them. RocketMQ calls this
// DefaultLitePullConsumerImpl.
//
//         committed      position      nextOffset
//             |             |              |
//    consumed |  returned   |  in buffer   | not pulled yet
//
// Returned messages count as consumed at the next `take`.

import { GantryError, Waiter } from '../../common/index.ts';
import { type AbortSignalLike, onAbort } from '../connection/abort.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { Events } from '../connection/events.ts';
import type { ConsumerData } from '../connection/heartbeat.ts';
import type { ProcessQueue } from '../fetch/process-queue.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import { type MessageQueue, queueKey, queueText } from '../message/queues.ts';
import { type MessageSelector, parseSubscription } from '../message/subscription.ts';
import { Telemetry } from '../message/telemetry.ts';
import { checkTopic } from '../message/validators.ts';
import { BrokerOffsetStore } from '../offsets/broker-offset-store.ts';
import type { RunningState } from './consumer-running-info.ts';
import type { ConsumeCounts } from './listener-calls.ts';
import type { PullConsumerOptions } from './pull-consumer.ts';
import { QueueMember } from './queue-member.ts';

/** A broker may hold a pull for this long. RocketMQ calls this brokerSuspendMaxTimeMillis. */
const SUSPEND_MS = 20_000;

/** Does the work behind a PullConsumer. */
export class PullMember extends QueueMember {
  protected readonly consumeType = 'CONSUME_ACTIVELY';
  readonly #telemetry: Telemetry;
  readonly #autoCommit: boolean;
  readonly #thresholdForAll: number;
  /** The queues that `assign` has chosen. It is undefined if the group rebalances the queues. */
  #fixed: readonly MessageQueue[] | undefined;
  /** The next offset to return, for each queue that has returned messages. */
  readonly #positions = new Map<string, { queue: MessageQueue; offset: number }>();
  readonly #consumed = new Map<string, ConsumeCounts>();
  /** `take` sleeps here until messages arrive. */
  readonly #arrival: Waiter;
  readonly #paused = new Set<string>();
  /** The number of messages in all buffers. It is undefined if they must be counted again. */
  #inHand: number | undefined;
  #turn = 0;

  constructor(client: ClientInstance, options: PullConsumerOptions, events: Events) {
    super(client, options, { withSubscription: true, suspendMs: SUSPEND_MS }, events);
    this.#telemetry = new Telemetry(client, options, this.group);
    this.#autoCommit = options.autoCommit ?? true;
    this.#thresholdForAll = options.pullThresholdForAll ?? 10_000;
    this.#arrival = new Waiter(client.clock);
  }

  override async subscribe(topic: string, expression: string | MessageSelector): Promise<void> {
    this.checkOpen();
    if (this.#fixed !== undefined) {
      throw new GantryError('CLIENT_STATE', 'queues were assigned by hand: subscribe is not possible');
    }
    await super.subscribe(topic, expression);
  }

  async assign(queues: readonly MessageQueue[], expression: string): Promise<void> {
    this.checkOpen();
    if (this.#fixed === undefined && this.subscriptions.topics().length > 0) {
      throw new GantryError('CLIENT_STATE', 'topics were subscribed to: assign is not possible');
    }
    const topics = new Set(queues.map((queue) => queue.topic));
    // All arguments are checked first, so that an error leaves the earlier assignment as it is.
    for (const topic of topics) {
      checkTopic(topic);
      parseSubscription(topic, expression, 0);
    }
    this.#fixed = [...queues];
    for (const topic of this.subscriptions.topics()) if (!topics.has(topic)) this.subscriptions.delete(topic);
    for (const topic of topics) this.subscriptions.set(topic, expression);
    await this.settle();
  }

  protected override async onClose(): Promise<void> {
    this.#arrival.wakeAll();
    await this.persistOffsets(true);
    await super.onClose();
  }

  /** Returns messages of one queue. Waits at most `timeoutMs` for the first one. An abort ends the wait. */
  take(timeoutMs: number, limit: number, signal?: AbortSignalLike): Promise<ReceivedMessage[]> {
    return this.#telemetry.receive(() => this.#take(timeoutMs, limit, signal));
  }

  async #take(timeoutMs: number, limit: number, signal: AbortSignalLike | undefined): Promise<ReceivedMessage[]> {
    this.checkRunning();
    if (this.#autoCommit) this.#commitPositions();
    const deadline = this.client.clock.monotonic() + timeoutMs;
    for (;;) {
      const messages = this.#takeNow(limit);
      this.#inHand = undefined;
      if (messages.length > 0) return messages;
      const left = deadline - this.client.clock.monotonic();
      if (left <= 0 || !this.isRunning()) return [];
      const stop = onAbort(signal, () => this.#arrival.wakeAll());
      await this.#arrival.sleep(left);
      stop();
      if (signal?.aborted) return [];
    }
  }

  async commit(): Promise<void> {
    this.checkRunning();
    this.#commitPositions();
    await this.persistOffsets(true);
  }

  seek(queue: MessageQueue, offset: number): void {
    this.checkRunning();
    const taken = this.rebalancer.get(queue);
    if (taken === undefined || taken.dropped) {
      throw new GantryError('CLIENT_STATE', `${queueText(queue)} is not assigned to this consumer`);
    }
    this.#positions.set(queueKey(queue), { queue, offset });
    this.rebalancer.restart(taken, offset);
  }

  setPaused(queues: readonly MessageQueue[], paused: boolean): void {
    for (const queue of queues) {
      if (paused) this.#paused.add(queueKey(queue));
      else this.#paused.delete(queueKey(queue));
    }
    this.#inHand = undefined;
    // There may be messages in a queue that was paused.
    if (!paused) this.#arrival.wakeAll();
  }

  paused(): MessageQueue[] {
    return this.assignment().filter((queue) => this.#paused.has(queueKey(queue)));
  }

  position(queue: MessageQueue): number | undefined {
    const taken = this.rebalancer.get(queue);
    if (taken === undefined) return undefined;
    return this.#positions.get(queueKey(queue))?.offset ?? (taken.count > 0 ? taken.firstOffset : taken.nextOffset);
  }

  fetchCommitted(queue: MessageQueue): Promise<number | undefined> {
    this.checkRunning();
    return new BrokerOffsetStore(this.client, this.group).fetch(queue);
  }

  fixedQueues(topic: string): readonly MessageQueue[] | undefined {
    return this.#fixed?.filter((queue) => queue.topic === topic);
  }

  override heartbeatData(): ConsumerData {
    // Queues from `assign` take no part in a rebalance, so brokers need not know the subscription.
    return this.#fixed === undefined ? super.heartbeatData() : { ...super.heartbeatData(), subscriptionDataSet: [] };
  }

  async queueRemoved(taken: ProcessQueue): Promise<boolean> {
    this.#inHand = undefined;
    await this.store.persist([taken.queue], true);
    this.store.remove(taken.queue);
    this.#positions.delete(queueKey(taken.queue));
    return true;
  }

  isPaused(taken: ProcessQueue): boolean {
    return this.#paused.has(queueKey(taken.queue));
  }

  /** Messages of paused queues are left out of the total, because they would otherwise block the other queues. */
  isFull(): boolean {
    if (this.#inHand === undefined) {
      this.#inHand = 0;
      for (const taken of this.rebalancer.queues()) if (!this.isPaused(taken)) this.#inHand += taken.count;
    }
    return this.#inHand > this.#thresholdForAll;
  }

  /** Offsets are saved by a timer and by `commit`, not with pulls. */
  commitOffset(): number | undefined {
    return undefined;
  }

  deliver(): void {
    this.#inHand = undefined;
    this.#arrival.wakeAll();
  }

  caughtUp(taken: ProcessQueue): void {
    // The messages since the last returned one did not match the filter, so the position moves past them.
    const position = this.#positions.get(queueKey(taken.queue));
    if (position !== undefined) position.offset = taken.nextOffset;
    else if (this.#autoCommit) this.store.update(taken.queue, taken.nextOffset, true);
  }

  override startOver(taken: ProcessQueue): void {
    this.#positions.delete(queueKey(taken.queue));
    super.startOver(taken);
  }

  async moved(taken: ProcessQueue, offset: number): Promise<void> {
    this.#positions.set(queueKey(taken.queue), { queue: taken.queue, offset });
    this.store.update(taken.queue, offset, false);
    this.rebalancer.restart(taken, offset);
  }

  async resetOffsets(topic: string, offsets: Array<[MessageQueue, number]>): Promise<void> {
    for (const [queue, offset] of offsets) {
      const taken = queue.topic === topic ? this.rebalancer.get(queue) : undefined;
      if (taken !== undefined && !taken.dropped) await this.moved(taken, offset);
    }
    await this.persistOffsets(true);
  }

  protected runningState(): RunningState {
    return { orderly: false, queues: this.rebalancer.queues(), offsets: this.store, consumed: this.#consumed };
  }

  #commitPositions(): void {
    for (const { queue, offset } of this.#positions.values()) this.store.update(queue, offset, false);
  }

  /** Returns buffered messages of the next queue that has some. The queues take turns. */
  #takeNow(limit: number): ReceivedMessage[] {
    const queues = this.rebalancer.queues();
    for (let i = 0; i < queues.length; i++) {
      const taken = queues[(this.#turn + i) % queues.length]!;
      if (taken.count === 0 || (this.#paused.size > 0 && this.isPaused(taken))) continue;
      this.#turn = (this.#turn + i + 1) % queues.length;
      const messages = taken.first(limit);
      const last = messages[messages.length - 1]!;
      taken.remove(messages);
      const offset = taken.count === 0 ? taken.nextOffset : last.queueOffset + 1;
      this.#positions.set(queueKey(taken.queue), { queue: taken.queue, offset });
      const { topic } = taken.queue;
      const { ok = 0 } = this.#consumed.get(topic) ?? {};
      this.#consumed.set(topic, { ok: ok + messages.length, failed: 0 });
      return messages;
    }
    return [];
  }
}
