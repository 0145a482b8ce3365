// Tells subscribed clients which lite topics have new messages. A client may subscribe to thousands of lite topics, but
// its next pop reads only those for which it has an event. An event is the name of a queue. It goes to one client of
// each group. A client can hold only a limited number of events.
//
//   message arrives ─────┐
//   queue is unblocked ──┼─► event for one client of the group; its waiting pop is woken
//   new subscription ────┘       │ no client has room ─► later, all its subscriptions are checked ("full dispatch")
//                                └ the client doesn't pop ─► its events go to another client (scan)
//
// A full dispatch makes up for events that could not be given to anybody: it checks all subscriptions of a client for
// unread messages. Each planned full dispatch has its own timer, whereas RocketMQ's LiteEventDispatcher looks for due
// dispatches every liteEventCheckInterval. Unlike in RocketMQ, a full dispatch that was stopped by the limit of events
// resumes as soon as a client has taken its last event.

import { type BaseDependencies, type Random, type Timer, TimeSlice } from '../../../common/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { ConsumerOffsetManager } from '../../state/offset/consumer-offset-manager.ts';
import type { SubscriptionGroupManager } from '../../state/subscription/subscription-group-manager.ts';
import { isLiteQueueOf } from '../../state/topic/lite-names.ts';
import { bindTopicOf, isWildcardGroup, maxEvents } from './lite-metadata.ts';
import type { LiteSettings } from './lite-settings.ts';
import type { ClientGroup, LiteSubscriptions, SubscriptionListener } from './lite-subscriptions.ts';

/**
 * A client counts as blocked if it has been assigned lite topics to read and doesn't pop for INACTIVE_MS, or if it
 * doesn't pop at all for LONG_POLLING_MS. Its lite topics then go to other clients of the group.
 */
const INACTIVE_MS = 10_000;
const LONG_POLLING_MS = 35_000;
/** A client that has popped within this time counts as active. */
const ACTIVE_MS = 5000;
/** After a client has stopped popping, lite topics with new messages go preferably to other clients for this long. */
const BLACKLIST_MS = 10_000;
/**
 * A client's subscriptions are checked for unread messages only while its list of lite topics to read is filled to less
 * than this fraction of its limit.
 */
const LOW_WATER = 0.2;
const MIN_DELAY_MS = 50;
/**
 * When a group that consumes all lite topics of a parent gets a new client, those lite topics are checked for unread
 * messages after this delay.
 */
const NEW_WILDCARD_MS = 5000;

interface ClientEvents {
  readonly group: string;
  readonly queues: Set<string>;
  readonly maxSize: number;
  /** The wall-clock time in ms of the last pop. */
  accessedAt: number;
}

export interface LiteEventsOptions extends BaseDependencies {
  readonly config: LiteSettings;
  readonly random: Random;
  readonly groups: SubscriptionGroupManager;
  readonly offsets: ConsumerOffsetManager;
  readonly subscriptions: LiteSubscriptions;
  readonly endOf: (queue: string) => number;
  readonly store: MessageStore;
  /** Wakes a waiting pop of a client. */
  readonly wake: (clientId: string) => void;
}

export class LiteEvents implements SubscriptionListener {
  readonly #options: LiteEventsOptions;
  readonly #clients = new Map<string, ClientEvents>();
  /** Clients that have stopped popping, with the time until which other clients of their group are preferred. */
  readonly #blacklist = new Map<string, number>();
  /**
   * The timers of the planned full dispatches (checks of all subscriptions for unread messages), by client id or by
   * wildcard group.
   */
  readonly #full = new Map<string, Timer>();
  /**
   * Functions that resume a check of all subscriptions for unread messages, by client id or by wildcard group. A check
   * pauses when a client's list of lite topics to read is full, and resumes when the client has emptied that list.
   */
  readonly #paused = new Map<string, () => void>();
  #stopped = false;

  constructor(options: LiteEventsOptions) {
    this.#options = options;
  }

  /** Returns the number of clients that have a list of lite topics to read, even an empty list. */
  get size(): number {
    return this.#clients.size;
  }

  /** Returns the wall-clock time in ms of a client's last pop, or -1 if unknown. */
  lastAccess(clientId: string): number {
    return this.#clients.get(clientId)?.accessedAt ?? -1;
  }

  /** Called when a message has arrived in a lite topic. Tells one client of each subscribing group to read it. */
  arrived(queue: string): void {
    const { config, subscriptions } = this.#options;
    if (!config.enableLiteEventMode || subscriptions.isEmpty) return;
    for (const clients of subscriptions.allSubscribers(queue).values()) this.#give(queue, clients, undefined);
  }

  /** Tells one client of a group to read a lite topic. If possible, that is a client other than `except`. */
  dispatch(group: string, queue: string, except?: string): void {
    if (!this.#options.config.enableLiteEventMode) return;
    this.#give(queue, this.#options.subscriptions.subscribers(group, queue), except);
  }

  /**
   * Removes the next lite topic from the list that a client has to read, and returns its queue name, or undefined if
   * the list is empty.
   */
  next(clientId: string): string | undefined {
    const events = this.#clients.get(clientId);
    if (events === undefined) return undefined;
    events.accessedAt = this.#options.clock.now();
    for (const queue of events.queues) {
      events.queues.delete(queue);
      if (events.queues.size === 0 && this.#paused.size > 0) this.#goOn(clientId, events.group);
      return queue;
    }
    return undefined;
  }

  #goOn(clientId: string, group: string): void {
    for (const key of [clientId, keyOfGroup(group)]) {
      const resume = this.#paused.get(key);
      this.#paused.delete(key);
      if (resume !== undefined) this.#options.clock.soon(() => this.#stopped || resume());
    }
  }

  hasNext(clientId: string): boolean {
    return (this.#clients.get(clientId)?.queues.size ?? 0) > 0;
  }

  /**
   * Records the time of a client's pop. As in RocketMQ, a client that was never given a lite topic to read is ignored.
   */
  asked(clientId: string): void {
    const events = this.#clients.get(clientId);
    if (events !== undefined) events.accessedAt = this.#options.clock.now();
  }

  /**
   * Called when a pop could not read a lite topic. Schedules a check of all the client's subscriptions for unread
   * messages, so that the lite topic is tried again.
   */
  failed(clientId: string, group: string): void {
    const { config, groups } = this.#options;
    if (isWildcardGroup(groups.find(group))) {
      this.#fullForGroupIn(group, config.liteEventFullDispatchDelayTimeForWildcardGroup);
    } else {
      this.#fullForClientIn(clientId, group, config.liteEventFullDispatchDelayTime);
    }
  }

  subscribed(_clientId: string, group: string, queue: string): void {
    const { endOf, groups } = this.#options;
    if (isWildcardGroup(groups.find(group))) this.#fullForGroupIn(group, NEW_WILDCARD_MS);
    else if (endOf(queue) > 0) this.dispatch(group, queue);
  }

  /**
   * If a client unsubscribes from a lite topic that it was told to read, tells another client of the group instead.
   * Unlike in RocketMQ, a client can't pop from a lite topic that it no longer subscribes to.
   */
  unsubscribed(clientId: string, group: string, queue: string): void {
    if (this.#clients.get(clientId)?.queues.delete(queue) === true) this.dispatch(group, queue);
  }

  gone(clientId: string): void {
    this.#full.get(clientId)?.cancel();
    this.#full.delete(clientId);
    this.#paused.delete(clientId);
    this.#takeFrom(clientId);
  }

  /**
   * Finds the clients that have stopped popping, and gives the lite topics that they had to read to other clients. It
   * runs every liteEventCheckInterval.
   */
  scan(): void {
    const { clock, logger } = this.#options;
    const now = clock.now();
    for (const [clientId, until] of this.#blacklist) if (until <= now) this.#blacklist.delete(clientId);
    for (const [clientId, events] of this.#clients) {
      if (!this.#isBlocked(events)) continue;
      if (events.queues.size > 0) {
        logger.warn(`${clientId} does not fetch ${events.queues.size} lite topics that it was given: others get them`);
      }
      this.#blacklist.set(clientId, now + BLACKLIST_MS);
      this.#takeFrom(clientId);
    }
  }

  stop(): void {
    this.#stopped = true;
    for (const timer of this.#full.values()) timer.cancel();
    this.#full.clear();
    this.#paused.clear();
    this.#clients.clear();
  }

  /**
   * Checks the subscriptions of a client for unread messages, except the first `skipped`. RocketMQ calls this
   * doFullDispatchForClient.
   */
  fullForClient(clientId: string, group: string, skipped = 0): void {
    const { config, endOf, offsets, subscriptions } = this.#options;
    const subscription = subscriptions.of(clientId);
    if (!config.enableLiteEventMode || subscription === undefined || subscription.queues.size === 0) return;
    const events = this.#eventsOf(clientId, group);
    const again = (spreadMs: number): void =>
      this.#fullForClientIn(clientId, group, config.liteEventFullDispatchDelayTime + this.#upTo(spreadMs));
    const active = this.#options.clock.now() - events.accessedAt < ACTIVE_MS;
    if (this.#isBlocked(events)) return again(15_000);
    if (events.queues.size / events.maxSize >= LOW_WATER) return again(active ? 0 : 10_000);
    let checked = 0;
    for (const queue of subscription.queues) {
      if (checked++ < skipped) continue;
      const end = endOf(queue);
      if (end <= 0 || offsets.query(group, queue, 0) >= end) continue;
      if (!add(events, queue)) {
        again(active ? 0 : 15_000);
        this.#paused.set(clientId, () => this.fullForClient(clientId, group, checked - 1));
        break;
      }
    }
    // Wakes one waiting pop for every ten lite topics that the client has to read, so that the pops share the work.
    for (let left = events.queues.size; left > 0; left -= 10) this.#options.wake(clientId);
  }

  fullForGroup(group: string): void {
    const { groups, subscriptions } = this.#options;
    if (isWildcardGroup(groups.find(group))) this.#fullForWildcard(group);
    else for (const clientId of subscriptions.clientsOf(group)) this.fullForClient(clientId, group);
  }

  #fullForWildcard(group: string): void {
    const { clock, config, groups, store } = this.#options;
    const parent = bindTopicOf(groups.find(group));
    if (!config.enableLiteEventMode || parent === undefined) return;
    const queues = store.queues()[Symbol.iterator]();
    let next = queues.next();
    const step = (): void => {
      if (this.#stopped) return;
      const slice = new TimeSlice(clock);
      do {
        if (next.done) return;
        const { topic } = next.value;
        if (isLiteQueueOf(topic, parent) && !this.#giveToWildcard(group, parent, topic)) {
          this.#paused.set(keyOfGroup(group), step);
          return;
        }
        next = queues.next();
      } while (!slice.step());
      clock.soon(step);
    };
    step();
  }

  /**
   * If a lite topic has unread messages, tells one client of a wildcard group (which consumes all lite topics of the
   * parent) to read it. Returns false if no client of the group can take another lite topic.
   */
  #giveToWildcard(group: string, parent: string, queue: string): boolean {
    const { endOf, offsets, subscriptions } = this.#options;
    const end = endOf(queue);
    if (end <= 0 || offsets.query(group, queue, 0) >= end) return true;
    const clients = subscriptions.wildcardSubscribers(group, parent);
    return clients.length > 0 && this.#give(queue, clients, undefined);
  }

  /**
   * Tells one of the clients, which all belong to one group, to read a lite topic. Returns false if every client's list
   * of lite topics to read is full. RocketMQ calls this selectAndDispatch.
   */
  #give(queue: string, clients: readonly ClientGroup[], except: string | undefined): boolean {
    if (clients.length === 0) return true;
    const { config, groups, random, wake } = this.#options;
    const { group } = clients[0]!;
    const wildcard = isWildcardGroup(groups.find(group));
    const fallback: string[] = [];
    const start = clients.length === 1 ? 0 : random.int(clients.length);
    for (let i = 0; i < clients.length; i++) {
      const { clientId } = clients[(start + i) % clients.length]!;
      const isLast = clientId === except || (this.#isListed(clientId) && !wildcard);
      if (isLast) fallback.push(clientId);
      else if (!this.#isListed(clientId) && this.#offer(queue, clientId, group, wildcard)) {
        wake(clientId);
        return true;
      }
    }
    for (const clientId of fallback) {
      if (!this.#offer(queue, clientId, group, wildcard)) continue;
      wake(clientId);
      return true;
    }
    if (!wildcard) return false;
    this.#fullForGroupIn(group, config.liteEventFullDispatchDelayTimeForWildcardGroup);
    if (!this.#paused.has(keyOfGroup(group))) this.#paused.set(keyOfGroup(group), () => this.fullForGroup(group));
    return false;
  }

  #isListed(clientId: string): boolean {
    return (this.#blacklist.get(clientId) ?? 0) > this.#options.clock.now();
  }

  #offer(queue: string, clientId: string, group: string, wildcard: boolean): boolean {
    if (add(this.#eventsOf(clientId, group), queue)) return true;
    if (!wildcard) {
      if (!this.#paused.has(clientId)) this.#paused.set(clientId, () => this.fullForClient(clientId, group));
      const spread = this.#isListed(clientId) ? this.#upTo(15_000) : 0;
      this.#fullForClientIn(clientId, group, this.#options.config.liteEventFullDispatchDelayTime + spread);
    }
    return false;
  }

  #eventsOf(clientId: string, group: string): ClientEvents {
    let events = this.#clients.get(clientId);
    if (events === undefined) {
      const { clock, config, groups } = this.#options;
      const maxSize = maxEvents(groups.find(group), config.maxClientEventCount);
      events = { group, queues: new Set(), maxSize, accessedAt: clock.now() };
      this.#clients.set(clientId, events);
    }
    return events;
  }

  /**
   * Returns whether a client has not popped for so long that the lite topics that it has to read should go to other
   * clients. RocketMQ calls this maybeBlock.
   */
  #isBlocked({ accessedAt, queues }: ClientEvents): boolean {
    const silent = this.#options.clock.now() - accessedAt;
    return silent > LONG_POLLING_MS || (queues.size > 0 && silent > INACTIVE_MS);
  }

  #takeFrom(clientId: string): void {
    const events = this.#clients.get(clientId);
    if (events === undefined) return;
    this.#clients.delete(clientId);
    for (const queue of events.queues) this.dispatch(events.group, queue, clientId);
  }

  #fullForClientIn(clientId: string, group: string, delayMs: number): void {
    this.#fullIn(clientId, delayMs, () => this.fullForClient(clientId, group));
  }

  #fullForGroupIn(group: string, delayMs: number): void {
    this.#fullIn(keyOfGroup(group), delayMs, () => this.fullForGroup(group));
  }

  #fullIn(key: string, delayMs: number, run: () => void): void {
    if (this.#stopped || this.#full.has(key)) return;
    const timer = this.#options.clock.after(Math.max(MIN_DELAY_MS, delayMs), () => {
      this.#full.delete(key);
      run();
    });
    this.#full.set(key, timer);
  }

  #upTo(ms: number): number {
    return ms === 0 ? 0 : this.#options.random.int(ms);
  }
}

/**
 * Returns the key for a whole group in the maps whose other keys are client ids. The dollar signs keep the two apart.
 */
function keyOfGroup(group: string): string {
  return `$${group}$`;
}

/** Adds a lite topic to the list that a client has to read. Returns false if the list is full. */
function add({ queues, maxSize }: ClientEvents, queue: string): boolean {
  if (queues.has(queue)) return true;
  if (queues.size >= maxSize) return false;
  queues.add(queue);
  return true;
}
