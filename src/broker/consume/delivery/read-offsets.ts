// Chooses the offset at which a read begins in a queue. The first of the following that exists is used:
//
//   1. the target of an operator's offset reset
//   2. the queue's new end (called a limit), if a failure has lost its last messages and the client had read them
//   3. the reader's current position
//   4. the offset at which a new group starts
//
// A client that pulls keeps its position itself and sends it with each request, so it has asked for 4 in an earlier
// request. Only such a client needs 2, because for all other reads the broker keeps the position, and corrects it.

import { isSlaveRole } from '../../../common/index.ts';
import { isLightQueue, isRetryTopic } from '../../../protocol/index.ts';
import type { Channel } from '../../../remoting/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { isYoungQueue } from '../../base/store-reads.ts';
import type { ConsumerManager } from '../../state/client/consumer-manager.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import type { Beginnings } from '../../state/offset/beginnings.ts';
import type { OffsetLimits } from '../../state/offset/offset-limits.ts';
import type { Claims } from '../../state/unconsumed/claims.ts';
import type { MovedQueues } from '../../state/unconsumed/moved-queues.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';

export interface OffsetDependencies extends Pick<ConsumptionTables, 'offsets'> {
  readonly config: BrokerConfig;
  readonly store: MessageStore;
  readonly beginnings: Beginnings;
  readonly claims: Claims;
  readonly consumers: ConsumerManager;
  readonly limits: OffsetLimits;
  readonly moves: MovedQueues;
  readonly pop: { nextOffset(topic: string, group: string, queueId: number): number };
}

/** `topic` is the queue in the store, which may be a light queue of `askedTopic`. */
type Pulled = GroupQueue & { readonly askedTopic: string; readonly offset: number };

/** Where a popping client wants a new group to begin. RocketMQ's clients name the end, without their user having asked. */
export type WantedStart = 'first' | 'default' | 'end';

/** The object that tracks the messages which pops have delivered from a queue. */
export interface PoppedMessages {
  /** Forgets the delivered messages, and commits `offset` as the group's offset. */
  restartAt(offset: number): void;
}

export class ReadOffsets {
  /**
   * Whether the last call of `ofPull` redirected the pull because the queue had lost messages, rather than because of a
   * reset.
   */
  isAfterLoss = false;
  readonly #deps: OffsetDependencies;

  constructor(deps: OffsetDependencies) {
    this.#deps = deps;
  }

  /**
   * Records that a client is reading this queue, and from which offset. Call this when a pull arrives, before the
   * offset in the request is committed.
   */
  notePull(channel: Channel, { askedTopic, group, offset, queueId, topic }: Pulled): void {
    const { beginnings, claims, limits } = this.#deps;
    limits.noteReader(channel, group, topic, queueId, offset);
    if (beginnings.sinceMs(group, askedTopic) !== undefined || isRetryTopic(askedTopic)) return;
    // A client that has not asked where to begin shows by its offset whether it wants what was kept.
    beginnings.noteReading(group, askedTopic, offset <= claims.firstKept({ topic, queueId }));
  }

  /**
   * Returns the offset to which a pull must be redirected, or -1 if the pull may read from the offset that it asked
   * for.
   * @param floor where the queue begins, if that is not at its first message, as in a static topic
   */
  ofPull(channel: Channel, pulled: Pulled, floor: number | undefined): number {
    const { config, limits, moves, offsets } = this.#deps;
    const { askedTopic, group, offset, queueId } = pulled;
    // If useServerSideResetOffset has been turned off, a pending reset is still removed here, but is not applied.
    // RocketMQ does the same.
    const pending = offsets.takeReset(group, askedTopic, queueId);
    const reset = pending >= 0 ? pending : moves.missedReset(channel, pulled);
    const limit = limits.atPull(channel, pulled, floor);
    const isReset = config.useServerSideResetOffset && reset >= 0;
    const target = isReset ? reset : limit;
    this.isAfterLoss = !isReset && limit >= 0;
    if (target >= 0) moves.moved(group, askedTopic, queueId, target, isReset ? channel : undefined);
    else moves.pulled(group, askedTopic, queueId, offset, offset);
    return target;
  }

  /**
   * Gives a group its first offset in a queue, if a member that subscribes to the topic pulls it. Some clients commit only
   * after a message, and would have no claim until then. The offset is not beyond the group's start, because a client that
   * has outlived a crash of the broker may still hold earlier messages.
   */
  claimAtPull(pulled: Pulled): void {
    if (this.#lacksOffset(pulled)) void this.#commitFirst(pulled).catch(() => {});
  }

  #lacksOffset({ group, queueId, topic }: GroupQueue): boolean {
    const { consumers, offsets, store } = this.#deps;
    if (offsets.query(group, topic, queueId) >= 0 || isRetryTopic(topic) || isLightQueue(topic)) return false;
    const online = consumers.find(group);
    if (online === undefined || online.isBroadcasting || isSlaveRole(store.config.brokerRole)) return false;
    return online.subscriptions.has(topic) && offsets.starts.sinceMs(group, topic) !== undefined;
  }

  /** If the start can't be read, the next pull tries again. */
  async #commitFirst({ group, offset, queueId, topic }: Pulled): Promise<void> {
    const { claims, offsets, store } = this.#deps;
    const queue = { group, topic, queueId };
    await claims.findStart(queue);
    if (offset < 0 || !this.#lacksOffset(queue)) return;
    const first = Math.min(offset, claims.beginOf(queue), store.maxOffsetInQueue(topic, queueId));
    offsets.commit('', group, topic, queueId, first);
  }

  /**
   * Returns the offset at which a pop begins, after applying a pending reset. A result of -1 means that the group has
   * no offset yet, so the caller must call `beginning`.
   */
  ofPop({ group, queueId, topic }: GroupQueue, position: number, popped: PoppedMessages): number {
    const reset = this.#deps.offsets.takeReset(group, topic, queueId);
    if (reset < 0) return position;
    popped.restartAt(reset);
    return reset;
  }

  /**
   * Returns the offset at which the group's next pop would begin, or the start of the queue if the group has no offset.
   * Used by requests that consume nothing, such as peeks, so it changes nothing.
   */
  ofLook(group: string, topic: string, queueId: number): number {
    const { pop, store } = this.#deps;
    return Math.max(pop.nextOffset(topic, group, queueId), store.minOffsetInQueue(topic, queueId));
  }

  /**
   * Finds where a popping group begins in a queue in which it has no offset. If the group is new to the topic, the
   * start position in the client's request decides. But it may be the queue that is new, not the group. In that case
   * the group must miss none of the queue's messages (docs/design/delivery.md, "Where a group begins").
   */
  beginning(queue: GroupQueue, wanted: WantedStart): number | Promise<number> {
    const { beginnings, config, offsets, store } = this.#deps;
    const { group, queueId, topic } = queue;
    const min = store.minOffsetInQueue(topic, queueId);
    const max = store.maxOffsetInQueue(topic, queueId);
    const wantsAll = isRetryTopic(topic) ? offsets.starts.deletedMs(group) < 0 : wanted === 'first';
    const takesKept = wanted === 'first' || (wanted === 'default' && config.initPopOffsetByCheckMsgInMem);
    // As in RocketMQ, a new group starts at the last message, not after it, so that it gets an offset.
    if (!wantsAll && min !== max) return this.#searchBeginning(queue, min, Math.max(0, max - 1), takesKept);
    beginnings.noteReading(group, topic, takesKept);
    return min;
  }

  async #searchBeginning(
    { group, queueId, topic }: GroupQueue,
    min: number,
    last: number,
    takesKept: boolean,
  ): Promise<number> {
    const { beginnings, config, store } = this.#deps;
    const first = (await beginnings.firstOffset(group, topic, queueId, true, takesKept)) ?? last;
    if (isRetryTopic(topic)) return Math.max(min, first);
    const offset = Math.max(min, Math.min(first, last));
    // As in RocketMQ, a new group starts at the first message if that is so recent that it is still in memory.
    const mayBeYoung = offset > 0 && config.initPopOffsetByCheckMsgInMem && store.minOffsetInLog(topic, queueId) <= 0;
    return mayBeYoung && (await isYoungQueue(store, topic, queueId)) ? 0 : offset;
  }
}
