// Protects a group's offset after the broker has moved it, because of a reset or a data loss. Java's lite pull consumer
// and the C++ client pull from the new offset, but keep committing their old offset until they finish a message. That
// would undo the move at their next start. So a member's commit is accepted only if it lies within the range that was
// pulled since the move. The rule ends with the first accepted commit that advances the offset.

import { newMap } from '../../../common/index.ts';
import type { Channel } from '../../../remoting/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { ConsumerManager } from '../client/consumer-manager.ts';
import type { ConsumerOffsetManager } from '../offset/consumer-offset-manager.ts';
import type { ReturningMembers } from './returning-members.ts';
import type { Subscriptions } from './subscriptions.ts';

interface Dependencies {
  readonly config: BrokerConfig;
  readonly store: MessageStore;
  readonly consumers: ConsumerManager;
  readonly offsets: ConsumerOffsetManager;
  readonly subscriptions: Subscriptions;
  readonly members: ReturningMembers;
}

interface Stretch {
  from: number;
  to: number;
  /**
   * The client that was told about an offset reset. It is remembered until a later pull shows that the client has
   * received that answer.
   */
  told?: { readonly clientId: string; readonly channelId: number } | undefined;
}

interface PulledQueue {
  readonly group: string;
  readonly askedTopic: string;
  readonly queueId: number;
  readonly offset: number;
}

export class MovedQueues {
  readonly #deps: Dependencies;
  /**
   * The range that has been pulled from each queue since the broker moved the group's offset (at a reset or after a
   * data loss), by the group's GroupOffsets object and queue id. It is not saved: after a restart, new pulls fill it
   * again.
   */
  #pulled = new WeakMap<object, Map<number, Stretch>>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /**
   * Forgets which offsets have been pulled since each reset or rewind. Called when the broker becomes master, because
   * another master may have moved a group's offsets in the meantime.
   */
  forgetPulls(): void {
    this.#pulled = new WeakMap();
  }

  /**
   * Notes that the broker has redirected a pull to `offset`, so that commits of the client's old offset can be
   * rejected. If a reset is the reason, `channel` is the pull's connection.
   */
  moved(group: string, topic: string, queueId: number, offset: number, channel?: Channel): void {
    const { consumers, subscriptions } = this.#deps;
    const info = consumers.find(group);
    if (info?.isBroadcasting) return;
    const member = channel && info?.channels.get(channel);
    const told = member && { clientId: member.clientId, channelId: member.channel.id };
    this.#stretchesOf(group, topic).set(queueId, { from: offset, to: offset, told });
    const moved = subscriptions.find(group, topic)?.moved ?? [];
    if (!moved.includes(queueId)) subscriptions.note(group, topic, { moved: [...moved, queueId] });
  }

  /**
   * Detects a client that has missed a reset. A reset is reported in a single answer, which is lost if the client
   * reconnects at that moment. If the same client then pulls from a different offset over a newer connection, this
   * returns the offset of the reset. Otherwise it returns -1.
   */
  missedReset(channel: Channel, { askedTopic: topic, group, offset, queueId }: PulledQueue): number {
    if (!this.#isMoved(group, topic, queueId)) return -1;
    const { consumers, offsets } = this.#deps;
    const stretch = this.#stretchesOf(group, topic).get(queueId);
    if (stretch?.told === undefined || channel.id < stretch.told.channelId) return -1;
    const { from, told } = stretch;
    const isSameClient = consumers.find(group)?.channels.get(channel)?.clientId === told.clientId;
    // The reset is not repeated if a tool has committed a different offset since.
    const isInForce = offsets.query(group, topic, queueId) === from;
    if (isSameClient && channel.id > told.channelId && offset !== from && isInForce) return from;
    stretch.told = undefined;
    return -1;
  }

  /** Records that a pull, which was not redirected, has read from the offset `from` up to `to`. */
  pulled(group: string, topic: string, queueId: number, from: number, to: number): void {
    if (!this.#isMoved(group, topic, queueId) || from > this.#deps.store.maxOffsetInQueue(topic, queueId)) return;
    const stretch = this.#stretchesOf(group, topic).getOrInsertComputed(queueId, () => ({ from, to }));
    stretch.from = Math.min(stretch.from, from);
    stretch.to = Math.max(stretch.to, to);
  }

  /**
   * Returns whether a committed offset is accepted. After a reset or a rewind, a member's commit is rejected if it lies
   * outside the range that has been pulled since. If the result is true, the caller must store the offset.
   */
  admits(channel: Channel, group: string, topic: string, queueId: number, offset: number): boolean {
    if (!this.#isMoved(group, topic, queueId) || !this.#mayBeMember(channel, group, topic, queueId)) return true;
    const { config, offsets, store } = this.#deps;
    const committed = offsets.query(group, topic, queueId);
    if (offset === committed) return true;
    const stretch = this.#stretchesOf(group, topic).get(queueId);
    // This broker does not see what a member pulls from a slave. If the member may have done so, any offset up to the
    // end of the queue is accepted.
    const mayUseSlave = config.slaveReadEnable && (stretch === undefined || stretch.to > stretch.from);
    const to = mayUseSlave ? store.maxOffsetInQueue(topic, queueId) : (stretch?.to ?? -1);
    if (offset < Math.min(committed, stretch?.from ?? committed) || offset > to) return false;
    if (offset > (stretch?.from ?? committed)) this.end(group, topic, queueId);
    return true;
  }

  end(group: string, topic: string, queueId: number): void {
    const { subscriptions } = this.#deps;
    if (!this.#isMoved(group, topic, queueId)) return;
    const moved = subscriptions.find(group, topic)!.moved!.filter((id) => id !== queueId);
    subscriptions.note(group, topic, { moved: moved.length > 0 ? moved : undefined });
  }

  #isMoved(group: string, topic: string, queueId: number): boolean {
    return this.#deps.subscriptions.find(group, topic)?.moved?.includes(queueId) === true;
  }

  /**
   * Returns whether a commit may come from a member of the group rather than from a tool. A tool neither registers nor
   * pulls. But after a restart, a member may also commit before its first heartbeat, so every connection counts as a
   * member while members are still expected back.
   */
  #mayBeMember(channel: Channel, group: string, topic: string, queueId: number): boolean {
    const { consumers, members, offsets } = this.#deps;
    if (consumers.find(group)?.channels.has(channel) || members.isAwaiting(group)) return true;
    return offsets.find(group, topic)?.pullers?.get(queueId) === channel.remoteAddress;
  }

  #stretchesOf(group: string, topic: string): Map<number, Stretch> {
    const entry = this.#deps.offsets.of(group, topic);
    return this.#pulled.getOrInsertComputed(entry, newMap);
  }
}
