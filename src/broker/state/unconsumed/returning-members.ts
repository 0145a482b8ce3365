// Saves the members of each group, and gives them time to return after a start or a failover. Otherwise the first one
// back would be the whole group: it would take the queues in which the others still work, and skip what only they want.

import { attempt, type Clock, getOrCreate, type Timer } from '../../../common/index.ts';
import { buildSubscription, type SubscriptionData } from '../../../protocol/filter/index.ts';
import { BUILT_IN_GROUP } from '../../../protocol/index.ts';
import type { ConsumerManager } from '../client/consumer-manager.ts';
import { type AwaitedVariant, RECONNECT_MS } from '../client/subscription-differences.ts';
import type { ConsumerOffsetManager } from '../offset/consumer-offset-manager.ts';
import { ALL_TOPICS, type Subscriptions } from './subscriptions.ts';

/** Clients send a heartbeat at least every 30 s. */
export const RETURN_MS = 35_000;
/** After a crash, an absent member may have died with the master. Its queues wait this long after the last return. */
export const STRAGGLER_MS = 3000;
/** The changes of a larger group are collected for LARGE_GROUP_MS. */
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
  /** Until one of them is back, they may all have ended with the broker, and no queue is kept for them. */
  isOneBack: boolean;
  /** Whether their queues have gone to the others. Their filters still count. */
  isReleased?: boolean;
  release?: Timer;
  /** The group's filters in each topic, as they were before any other member came. */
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

  /** Is called when the broker becomes master. `isPlanned` says that a graceful shutdown or a handover came before. */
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

  /** Must be called before the broker closes its connections, because their members have not left. */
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

  /** Returns the client ids among which a group's pulled queues are shared. */
  sharers(group: string): string[] {
    const connected = this.#deps.consumers.find(group)?.clientIds() ?? [];
    const awaited = this.#awaited.get(group);
    return awaited?.isOneBack && !awaited.isReleased && connected.length > 0
      ? [...connected, ...awaited.ids]
      : connected;
  }

  /** A member may unregister without having sent a heartbeat since the start. */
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
    getOrCreate(this.#saves, group, () =>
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
      // With other filters, those who are back could not take over the messages of the absent anyway.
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

  /** It is not saved which member had which filter, so all of them count while any member is awaited. */
  #variantsOf(group: string, topic: string): AwaitedVariant[] {
    const { offsets, peerClock } = this.#deps;
    const awaited = this.#awaited.get(group);
    if (awaited === undefined) return [];
    const [clientId = ''] = awaited.ids;
    const filters = getOrCreate(awaited.filters, topic, () =>
      offsets.history
        .filtersOf(`${topic}@${group}`)
        .flatMap((one) => attempt(() => buildSubscription(topic, one.subString, one.expressionType)) ?? []),
    );
    return filters.map((data) => ({ clientId, data, keptMs: this.#endMs - peerClock.monotonic() }));
  }
}
