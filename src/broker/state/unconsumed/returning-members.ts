// Saves the members of each group, and gives them time to reconnect after a restart or a failover. Otherwise the first
// member to reconnect would be treated as the whole group. It would take over queues that the other members are still
// working on, and would skip messages that only their filters accept.

import { attempt, type Clock, type Timer } from '../../../common/index.ts';
import { buildSubscription, type SubscriptionData } from '../../../protocol/filter/index.ts';
import { BUILT_IN_GROUP } from '../../../protocol/index.ts';
import type { ConsumerManager } from '../client/consumer-manager.ts';
import { type AwaitedVariant, RECONNECT_MS } from '../client/subscription-differences.ts';
import type { ConsumerOffsetManager } from '../offset/consumer-offset-manager.ts';
import { ALL_TOPICS, type Subscriptions } from './subscriptions.ts';

/**
 * How long the broker waits for a group's members to reconnect after a restart or a failover. Clients send a heartbeat
 * at least every 30 s.
 */
export const RETURN_MS = 35_000;
/**
 * After a crash, an absent member may have died together with the master. So its queues are reserved only for this long
 * after the most recent reconnection of another member.
 */
export const STRAGGLER_MS = 3000;
/**
 * The member list of a group up to this size is saved at each change. For a larger group, changes are collected for
 * LARGE_GROUP_MS.
 */
const MAX_SMALL_GROUP = 16;
const LARGE_GROUP_MS = 1000;
const MAX_SAVED_MEMBERS = 4096;
const MAX_CLIENT_ID_CHARS = 256;

interface Dependencies {
  readonly peerClock: Clock;
  readonly consumers: ConsumerManager;
  readonly offsets: ConsumerOffsetManager;
  readonly subscriptions: Subscriptions;
}

interface Awaited {
  readonly ids: Set<string>;
  /**
   * Whether any of the members from before the restart or failover has reconnected. Until then no queues are reserved
   * for absent members, because all members may have stopped together with the broker.
   */
  isOneBack: boolean;
  /**
   * Whether the connected members may now take over the queues of the members that have not reconnected. Messages that
   * only the absent members' filters accept are still not skipped.
   */
  isReleased?: boolean;
  release?: Timer;
  /** The group's filters for each topic, as they were saved before any member connected to this master. */
  readonly filters: Map<string, SubscriptionData[]>;
}

export class ReturningMembers {
  readonly #deps: Dependencies;
  readonly #awaited = new Map<string, Awaited>();
  readonly #saves = new Map<string, Timer>();
  #isLeading = false;
  #isPlanned = false;
  #endMs = 0;
  #ending: Timer | undefined;

  constructor(deps: Dependencies) {
    this.#deps = deps;
    deps.consumers.onMemberChange((group, clientId, how) => this.#changed(group, clientId, how === 'gone'));
    deps.consumers.differences.alsoCompare((group, topic) => this.#variantsOf(group, topic));
  }

  /** Called when the broker becomes master. `isPlanned` says that a graceful shutdown or a handover came before. */
  start(isPlanned = false): void {
    const { consumers, peerClock, subscriptions } = this.#deps;
    this.#isLeading = true;
    this.#isPlanned = isPlanned;
    for (const group of subscriptions.groups()) {
      const saved = subscriptions.find(group, ALL_TOPICS)?.members ?? [];
      const ids = new Set(saved.filter((id) => consumers.find(group)?.findClient(id) === undefined));
      if (ids.size > 0) this.#awaited.set(group, { ids, isOneBack: false, filters: new Map() });
      if (ids.size > 0 && ids.size < saved.length) this.#noteReturn(group, this.#awaited.get(group)!);
    }
    for (const { groupName } of consumers.groups()) this.#save(groupName);
    this.#endMs = peerClock.monotonic() + RETURN_MS;
    if (this.#awaited.size > 0) this.#ending = peerClock.after(RETURN_MS, () => this.#giveUp());
  }

  /**
   * Must be called before the broker closes its connections, so that the disconnected consumers are not removed from
   * the saved member lists.
   */
  stop(): void {
    this.#isLeading = false;
    this.#ending?.cancel();
    for (const timer of this.#saves.values()) timer.cancel();
    this.#saves.clear();
    for (const { release } of this.#awaited.values()) release?.cancel();
    this.#awaited.clear();
  }

  isAwaiting(group: string): boolean {
    return this.#awaited.has(group);
  }

  /**
   * Returns the client ids among which a pulling group divides its queues. That includes members that have not
   * reconnected since a restart or a failover, while their queues are still reserved for them.
   */
  sharers(group: string): string[] {
    const connected = this.#deps.consumers.find(group)?.clientIds() ?? [];
    const awaited = this.#awaited.get(group);
    return awaited?.isOneBack && !awaited.isReleased && connected.length > 0
      ? [...connected, ...awaited.ids]
      : connected;
  }

  /**
   * Stops expecting a member to reconnect after a restart or a failover, because it has unregistered. A member can do
   * that without having sent this master a heartbeat.
   */
  unregistered(group: string, clientId: string): void {
    if (this.#awaited.get(group)?.ids.has(clientId)) this.#changed(group, clientId, false);
  }

  #changed(group: string, clientId: string, mayReconnect: boolean): void {
    const { consumers, peerClock } = this.#deps;
    if (!this.#isLeading) return;
    const awaited = this.#awaited.get(group);
    if (awaited?.ids.delete(clientId)) this.#noteReturn(group, awaited);
    if (awaited?.ids.size === 0) this.#awaited.delete(group);
    const isSmall = (consumers.find(group)?.channels.size ?? 0) <= MAX_SMALL_GROUP;
    if (isSmall && !mayReconnect) return this.#save(group);
    this.#saves.getOrInsertComputed(group, () =>
      peerClock.after(mayReconnect ? RECONNECT_MS : LARGE_GROUP_MS, () => {
        this.#saves.delete(group);
        this.#save(group);
      }),
    );
  }

  #noteReturn(group: string, awaited: Awaited): void {
    const { consumers, peerClock } = this.#deps;
    awaited.isOneBack = true;
    awaited.release?.cancel();
    if (this.#isPlanned || awaited.isReleased || awaited.ids.size === 0) return;
    awaited.release = peerClock.after(STRAGGLER_MS, () => {
      // If the members have different filters, the queues of those that have not reconnected stay reserved for longer.
      // The connected members could not consume the messages of the absent members anyway.
      if (consumers.differences.ofGroup(group)?.size) return this.#noteReturn(group, awaited);
      awaited.isReleased = true;
      consumers.askToRebalance(group);
    });
  }

  #save(group: string): void {
    const { consumers, subscriptions } = this.#deps;
    if (BUILT_IN_GROUP.test(group)) return;
    const online = consumers.find(group);
    const all = online?.isBroadcasting
      ? []
      : [...(online?.clientIds() ?? []), ...(this.#awaited.get(group)?.ids ?? [])];
    const ids = all
      .filter((id) => id.length <= MAX_CLIENT_ID_CHARS)
      .slice(0, MAX_SAVED_MEMBERS)
      .sort();
    if (ids.join() === (subscriptions.find(group, ALL_TOPICS)?.members ?? []).join()) return;
    subscriptions.noteMembers(group, ids);
  }

  #giveUp(): void {
    for (const [group, { isOneBack, isReleased, release }] of this.#awaited) {
      release?.cancel();
      this.#awaited.delete(group);
      this.#save(group);
      if (isOneBack && !isReleased) this.#deps.consumers.askToRebalance(group);
    }
  }

  /**
   * Returns the possible filters of the group's members that have not reconnected since a restart or a failover. The
   * broker does not save which member had which filter, so all saved filters apply while any member is absent.
   */
  #variantsOf(group: string, topic: string): AwaitedVariant[] {
    const { offsets, peerClock } = this.#deps;
    const awaited = this.#awaited.get(group);
    if (awaited === undefined) return [];
    const [clientId = ''] = awaited.ids;
    const filters = awaited.filters.getOrInsertComputed(topic, () =>
      offsets.history
        .filtersOf(`${topic}@${group}`)
        .flatMap((one) => attempt(() => buildSubscription(topic, one.subString, one.expressionType)) ?? []),
    );
    return filters.map((data) => ({ clientId, data, keptMs: this.#endMs - peerClock.monotonic() }));
  }
}
