// After a reset or a limit has moved a group, a member's commit counts only within what was pulled since. Java's lite
// pull consumer and the C++ client follow a move with their pulls, but go on committing their old offset until they
// finish a message. That would undo the move at their next start. The rule ends with the first commit that advances.

import { getOrCreate } from '../../../common/index.ts';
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
  /** The member that was told of a reset. It is kept until a pull shows that the answer has arrived. */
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
  /** What was pulled of each moved queue, by the entry of the group's offsets. After a start, pulls show it anew. */
  #pulled = new WeakMap<object, Map<number, Stretch>>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /** Is called when the broker becomes master, because another one may have moved a group meanwhile. */
  forgetPulls(): void {
    this.#pulled = new WeakMap();
  }

  /** Notes that a pull is told to go on at `offset`. If a reset is the reason, `channel` is the pull's connection. */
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
   * A reset is reported in one answer, which its client drops if it replaces the connection meanwhile. Returns the
   * reset's offset if that client goes on elsewhere over a newer connection, and otherwise -1.
   */
  missedReset(channel: Channel, { askedTopic: topic, group, offset, queueId }: PulledQueue): number {
    if (!this.#isMoved(group, topic, queueId)) return -1;
    const { consumers, offsets } = this.#deps;
    const stretch = this.#stretchesOf(group, topic).get(queueId);
    if (stretch?.told === undefined || channel.id < stretch.told.channelId) return -1;
    const { from, told } = stretch;
    const isSameClient = consumers.find(group)?.channels.get(channel)?.clientId === told.clientId;
    // A tool may have committed another offset since.
    const isInForce = offsets.query(group, topic, queueId) === from;
    if (isSameClient && channel.id > told.channelId && offset !== from && isInForce) return from;
    stretch.told = undefined;
    return -1;
  }

  /** Notes a pull that was not moved. It has read from the offset `from` up to `to`. */
  pulled(group: string, topic: string, queueId: number, from: number, to: number): void {
    if (!this.#isMoved(group, topic, queueId) || from > this.#deps.store.maxOffsetInQueue(topic, queueId)) return;
    const stretch = getOrCreate(this.#stretchesOf(group, topic), queueId, () => ({ from, to }));
    stretch.from = Math.min(stretch.from, from);
    stretch.to = Math.max(stretch.to, to);
  }

  /** Returns whether a commit counts. The caller must then store it. */
  admits(channel: Channel, group: string, topic: string, queueId: number, offset: number): boolean {
    if (!this.#isMoved(group, topic, queueId) || !this.#mayBeMember(channel, group, topic, queueId)) return true;
    const { config, offsets, store } = this.#deps;
    const committed = offsets.query(group, topic, queueId);
    if (offset === committed) return true;
    const stretch = this.#stretchesOf(group, topic).get(queueId);
    // This broker does not see what a member pulls from a slave.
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

  /** A tool commits without pulling. So may a member that has not sent a heartbeat since the start. */
  #mayBeMember(channel: Channel, group: string, topic: string, queueId: number): boolean {
    const { consumers, members, offsets } = this.#deps;
    if (consumers.find(group)?.channels.has(channel) || members.isAwaiting(group)) return true;
    return offsets.find(group, topic)?.pullers?.get(queueId) === channel.remoteAddress;
  }

  #stretchesOf(group: string, topic: string): Map<number, Stretch> {
    const entry = this.#deps.offsets.of(group, topic);
    if (!this.#pulled.has(entry)) this.#pulled.set(entry, new Map());
    return this.#pulled.get(entry)!;
  }
}
