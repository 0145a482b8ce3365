// Holds what push and pull consumers have in common: queues, pull loops and offsets.

import { errorText, is, isRecord, type Rules } from '../../common/index.ts';
import { isRetryTopic } from '../../protocol/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { Events, RebalancedEvent } from '../connection/events.ts';
import type { ConsumeFromWhere, MessageModel } from '../connection/heartbeat.ts';
import type { OwnProblem } from '../connection/readiness.ts';
import type { ProcessQueue } from '../fetch/process-queue.ts';
import { type PullLimits, PullLoop, type PullLoopOwner, type PullMode } from '../fetch/pull-loop.ts';
import type { MessageQueue } from '../message/queues.ts';
import { BrokerOffsetStore } from '../offsets/broker-offset-store.ts';
import { initialOffset } from '../offsets/initial-offset.ts';
import { LocalOffsetStore } from '../offsets/local-offset-store.ts';
import type { OffsetStore } from '../offsets/offset-store.ts';
import { type RebalanceOwner, Rebalancer } from '../rebalance/rebalancer.ts';
import { Member } from './member.ts';

const HALF_HOUR_MS = 1_800_000;
/** A search by our own time begins this much earlier, since the broker's clock may be behind ours. */
const CLOCK_SKEW_MS = 10_000;

/** The rules for those options of a QueueMember that PULL_RULES doesn't have. */
export function queueMemberRules(options: unknown): Rules<Omit<QueueMemberOptions, keyof PullLimits>> {
  const isTimeUsed = isRecord(options) && options['consumeFromWhere'] === 'CONSUME_FROM_TIMESTAMP';
  return {
    group: is.required(is.text),
    messageModel: {
      ...is.orUnset(is.oneOf('CLUSTERING', 'BROADCASTING')),
      correct: (value) => (typeof value === 'string' && value.toUpperCase() === 'CLUSTERING' ? 'CLUSTERING' : value),
    },
    consumeFromWhere: is.orUnset(
      is.oneOf('CONSUME_FROM_LAST_OFFSET', 'CONSUME_FROM_FIRST_OFFSET', 'CONSUME_FROM_TIMESTAMP'),
    ),
    consumeTimestamp: isTimeUsed ? is.number() : is.harmless(is.number()),
  };
}

export interface QueueMemberOptions extends PullLimits {
  group: string;
  /** The default is CLUSTERING. */
  messageModel?: MessageModel;
  /** The default is CONSUME_FROM_FIRST_OFFSET, or CONSUME_FROM_LAST_OFFSET for a broadcasting member. */
  consumeFromWhere?: ConsumeFromWhere;
  /** The time for CONSUME_FROM_TIMESTAMP, in ms since the Unix epoch. The default is half an hour ago. */
  consumeTimestamp?: number;
}

export abstract class QueueMember extends Member implements RebalanceOwner, PullLoopOwner {
  readonly messageModel: MessageModel;
  protected readonly from: ConsumeFromWhere;
  protected readonly store: OffsetStore;
  protected readonly rebalancer: Rebalancer;
  readonly #events: Events;
  readonly #timestamp: number;
  readonly #pullLoop: PullLoop;
  /** The same object as `store`, if the member broadcasts. */
  readonly localOffsets: LocalOffsetStore | undefined;
  /** The topics that a broadcasting member reads for the first time, until their first rebalance has ended. */
  readonly #newTopics = new Set<string>();

  constructor(client: ClientInstance, options: QueueMemberOptions, mode: PullMode, events: Events) {
    super(client, options.group);
    this.#events = events;
    const { clock, logger, failStop, settings, clientId } = client;
    this.messageModel = options.messageModel ?? 'CLUSTERING';
    // A broadcasting member keeps its offsets on its own disk, so it is new again in each new container.
    const usual = this.messageModel === 'BROADCASTING' ? 'CONSUME_FROM_LAST_OFFSET' : 'CONSUME_FROM_FIRST_OFFSET';
    this.from = options.consumeFromWhere ?? usual;
    this.#timestamp = options.consumeTimestamp ?? clock.now() - HALF_HOUR_MS;
    this.localOffsets =
      this.messageModel === 'BROADCASTING'
        ? new LocalOffsetStore(
            settings.fs,
            logger,
            failStop,
            `${settings.localOffsetStoreDir}/${clientId}/${this.group}`,
          )
        : undefined;
    this.store = this.localOffsets ?? new BrokerOffsetStore(client, this.group);
    this.rebalancer = new Rebalancer(client, this);
    this.#pullLoop = new PullLoop(client, this, this.waiter, { ...options, ...mode });
  }

  abstract queueRemoved(taken: ProcessQueue): Promise<boolean>;
  abstract isPaused(taken: ProcessQueue): boolean;
  abstract commitOffset(taken: ProcessQueue): number | undefined;
  abstract deliver(taken: ProcessQueue, messages: Parameters<PullLoopOwner['deliver']>[1]): void;
  abstract caughtUp(taken: ProcessQueue): void;
  abstract moved(taken: ProcessQueue, offset: number): Promise<void>;

  /** Returns the queues that are pulled from. */
  assignment(): MessageQueue[] {
    return this.rebalancer.queues().map((taken) => taken.queue);
  }

  async rebalance(): Promise<boolean> {
    if (!this.isRunning()) return true;
    this.#noteNewTopics();
    const isBalanced = await this.rebalancer.rebalance();
    this.#newTopics.clear();
    return isBalanced;
  }

  /**
   * Unlike in RocketMQ, `consumeFromWhere` applies to a broadcasting member only when it first reads a topic. In a
   * queue that it finds later, it begins with what was stored since then. A broker does the same for a group that does
   * not broadcast.
   */
  async initialOffset(queue: MessageQueue): Promise<number> {
    const { client, store, from } = this;
    store.remove(queue);
    if (this.localOffsets === undefined) return initialOffset(client, store, queue, from, this.#timestamp);
    const { atMs, isNew } = this.localOffsets.since(queue.topic, client.clock.now());
    if (isNew) this.#newTopics.add(queue.topic);
    const isLate = !this.#newTopics.has(queue.topic) && from !== 'CONSUME_FROM_FIRST_OFFSET';
    const sinceMs = Math.min(atMs - CLOCK_SKEW_MS, from === 'CONSUME_FROM_TIMESTAMP' ? this.#timestamp : atMs);
    const offset = await (isLate
      ? initialOffset(client, store, queue, 'CONSUME_FROM_TIMESTAMP', sinceMs)
      : initialOffset(client, store, queue, from, this.#timestamp));
    // The offset of a queue is saved even if no message comes, so that a restart doesn't choose it again.
    store.update(queue, offset, false);
    return offset;
  }

  /** The time is noted even for a topic that doesn't exist yet, whose first messages would be skipped otherwise. */
  #noteNewTopics(): void {
    try {
      for (const topic of this.topics()) {
        if (this.localOffsets?.since(topic, this.client.clock.now()).isNew) this.#newTopics.add(topic);
      }
    } catch (error) {
      this.client.warn(`${this.group}: ${errorText(error)}`);
    }
  }

  /** A broadcasting member has no offset at the broker, which tells it of a reset by a request instead. */
  async foreignOffset({ queue }: ProcessQueue): Promise<number | undefined> {
    if (this.localOffsets !== undefined) return undefined;
    const saved = await new BrokerOffsetStore(this.client, this.group).fetch(queue);
    return saved === this.store.peek(queue) ? undefined : saved;
  }

  protected override onStart(): void {
    this.localOffsets?.open(this.client.nextMessageId());
  }

  protected override async onClose(): Promise<void> {
    this.rebalancer.dropAll();
    this.localOffsets?.close();
  }

  async queuesChanged(topic: string): Promise<void> {
    this.subscriptions.renew(topic);
    await this.announce();
  }

  rebalanced(event: RebalancedEvent): void {
    if (this.isRunning()) this.#events.emit('rebalanced', event);
  }

  protected override problems(): OwnProblem[] {
    const routed = this.isRunning() ? this.topics().filter((topic) => this.client.routes.get(topic)) : [];
    const unknown = routed.filter((topic) => !isRetryTopic(topic) && !this.rebalancer.knowsShareOf(topic));
    const text = `${this.group} does not know yet which queues of ${unknown.join(', ')} it reads; its log says why`;
    return [
      ...super.problems(),
      ...(unknown.length === 0 ? [] : [{ code: 'no-assignment', text, isFatal: true } as const]),
    ];
  }

  queueAdded(taken: ProcessQueue): void {
    void this.#pullLoop.run(taken);
  }

  /**
   * Unlike RocketMQ, we drop the old offset. It would skip the first messages of a topic that was deleted and created
   * again.
   */
  startOver(taken: ProcessQueue): void {
    this.store.remove(taken.queue);
    this.rebalancer.restart(taken, 0);
  }

  async persistOffsets(confirm: boolean): Promise<void> {
    await this.store.persist(
      this.rebalancer.queues().map((taken) => taken.queue),
      confirm,
    );
  }

  offsets(topic: string): Array<[MessageQueue, number]> {
    return this.store.entries(topic);
  }
}
