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

type Stretch = { from: number; to: number };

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

  /** Notes that a pull is told to go on at `offset`. */
  moved(group: string, topic: string, queueId: number, offset: number): void {
    const { consumers, subscriptions } = this.#deps;
    if (consumers.find(group)?.isBroadcasting) return;
    this.#stretchesOf(group, topic).set(queueId, { from: offset, to: offset });
    const moved = subscriptions.find(group, topic)?.moved ?? [];
    if (!moved.includes(queueId)) subscriptions.note(group, topic, { moved: [...moved, queueId] });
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
