// Keeps the durable subscription of each group to each topic (config/gantryGroupTopics.json). A subscription begins
// with the group's first read, unless that is a bare pull, and continues while no member is connected. It ends only with `gantry groups
// unsubscribe`, or with the deletion of the group or the topic. Its filters are not stored here, but in the newest
// entry of the group's history. RocketMQ knows only the subscriptions of connected clients.

import { isSlaveRole, type JsonObject, newMap, newSet, removeInner } from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import { BUILT_IN_GROUP, isLightQueue, isRetryTopic, retryTopic } from '../../../protocol/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { EntryTable } from '../../base/entry-table.ts';
import { forEachInTurns } from '../../base/in-turns.ts';
import type { ConsumerManager } from '../client/consumer-manager.ts';
import { liteParts } from '../topic/lite-names.ts';

export type ReadMode = 'pull' | 'pop' | 'ordered-pop';

/**
 * The saved subscription of one group to one topic, whose key is `topic@group`. Fields that apply to the whole group
 * are saved under the key `@group`.
 */
export interface SavedSubscription {
  readonly mode?: ReadMode | 'broadcast' | 'ended' | undefined;
  /** Whether a group that pulls has a claim even without an offset: a member has subscribed, here or on another broker. */
  readonly hasClaim?: boolean | undefined;
  /**
   * How long a consumer may take to process a message. In the subscription to a topic, this is the invisible time of
   * the group's pops. Under the key for the whole group, it is a value that an operator has set.
   */
  readonly handlerMs?: number | undefined;
  /**
   * The ids of the queues in which the broker has moved the group's offset (at a reset or after a data loss), and in
   * which the group has not advanced since (moved-queues.ts).
   */
  readonly moved?: readonly number[] | undefined;
  /** The client ids of the group's members (returning-members.ts). */
  readonly members?: readonly string[] | undefined;
  /** When the group's last member left, in ms since 1970. */
  readonly leftMs?: number | undefined;
  /** Whether a member that pulls has read the group's retry topic, or subscribed to it. */
  readonly pullsRetries?: boolean | undefined;
  /** Whether a member has locked a queue, as consumers do that keep its order. */
  readonly locksQueues?: boolean | undefined;
}

interface Dependencies {
  readonly consumers: ConsumerManager;
  readonly groups: { has(group: string): boolean };
  readonly offsets: { find(group: string, topic: string): { readonly committed: { size: number } } | undefined };
  readonly store: { readonly config: { readonly brokerRole: string } };
}

/** Used in place of a topic name in the key of the saved fields that apply to a whole group. */
export const ALL_TOPICS = '';
/**
 * If the members of a popping group read in different modes (pull, pop or ordered pop), the saved mode changes only
 * after no member has used it for this long. That keeps the saved subscription from changing with every request.
 */
const SETTLED_MS = 5000;

export class Subscriptions extends EntryTable {
  readonly #tables: Dependencies;
  /**
   * The saved subscriptions by group and topic. `seenMs` is the monotonic time of the last read that used the saved
   * mode and invisible time.
   */
  readonly #byGroup = new Map<string, Map<string, { readonly saved: SavedSubscription; seenMs: number }>>();
  readonly #groupsByTopic = new Map<string, Set<string>>();
  #isRoutine = false;
  #loadedMs = this.deps.clock.monotonic();

  constructor(deps: ConfigDependencies, tables: Dependencies) {
    super(deps, 'gantryGroupTopics.json');
    this.#tables = tables;
    this.whenChanged((key) => this.#index(key));
  }

  /**
   * Tells a change listener whether the current change was caused by ordinary client activity, and not by an operator.
   */
  get isRoutine(): boolean {
    return this.#isRoutine;
  }

  find(group: string, topic: string): SavedSubscription | undefined {
    return this.#byGroup.get(group)?.get(topic)?.saved;
  }

  /**
   * Returns a lower bound for how long a group without members has been unused. Reads count as use too, because a
   * consumer can read without registering as a member.
   */
  unusedMs(group: string): number {
    const { clock } = this.deps;
    let seenMs = this.#loadedMs;
    for (const entry of this.#byGroup.get(group)?.values() ?? []) seenMs = Math.max(seenMs, entry.seenMs);
    const leftMs = seenMs === this.#loadedMs ? this.find(group, ALL_TOPICS)?.leftMs : undefined;
    return leftMs === undefined ? clock.monotonic() - seenMs : clock.now() - leftMs;
  }

  noteMembers(group: string, ids: readonly string[]): void {
    const [members, leftMs] = ids.length > 0 ? [ids] : [undefined, this.deps.clock.now()];
    this.note(group, ALL_TOPICS, { members, leftMs });
  }

  noteLock(group: string): void {
    if (this.find(group, ALL_TOPICS)?.locksQueues || BUILT_IN_GROUP.test(group)) return;
    this.note(group, ALL_TOPICS, { locksQueues: true });
  }

  groups(): Iterable<string> {
    return this.#byGroup.keys();
  }

  /** Returns the groups with a saved subscription to a topic, even one that has ended. */
  groupsOf(topic: string): Iterable<string> {
    return this.#groupsByTopic.get(topic) ?? [];
  }

  topicsOf(group: string): string[] {
    return [...(this.#byGroup.get(group)?.keys() ?? [])].filter(
      (topic) => topic !== ALL_TOPICS && !isRetryTopic(topic),
    );
  }

  /**
   * Returns whether a group has a durable subscription that covers the topic `storedIn`, so that unread messages there
   * count as unconsumed. `storedIn` may also be a retry topic or a lite topic. The result is false for a broadcasting
   * group.
   */
  isSubscribed(group: string, storedIn: string): boolean {
    const { consumers, groups } = this.#tables;
    if (!groups.has(group)) return false;
    const topic = liteParts(storedIn)?.parent ?? normalTopicOf(storedIn, group);
    const online = consumers.find(group);
    if (online?.subscriptions.has(topic)) return !online.isBroadcasting;
    if (topic === retryTopic(group)) {
      const topics = this.topicsOf(group);
      return topics.length === 0 || topics.some((name) => this.find(group, name)?.mode !== 'ended');
    }
    const mode = this.find(group, topic)?.mode;
    // Offsets from RocketMQ or an earlier release have no saved subscription, and the group may have stopped reading
    // the topic long ago. So the group counts as subscribed unless its connected consumers show that it has left the
    // topic.
    if (mode === undefined) return !consumers.hasLeft(group, topic);
    return mode !== 'broadcast' && mode !== 'ended';
  }

  /**
   * Tells whether a group pulls a topic with a consumer that hands failed messages back, and goes on from the group's
   * offset. Such a consumer also pulls the retry topic. Others, such as Flink's, may keep their offsets elsewhere.
   */
  pullsWithRetries(group: string, topic: string): boolean {
    return this.find(group, ALL_TOPICS)?.pullsRetries === true && (this.find(group, topic)?.mode ?? 'pull') === 'pull';
  }

  /**
   * Records how a group reads a topic. This is called for every pull and pop, so it returns quickly if nothing has
   * changed.
   */
  noteRead(group: string, topic: string, way: ReadMode, handlerMs: number | undefined): void {
    const known = this.#byGroup.get(group)?.get(topic);
    const before = known?.saved.mode;
    // After a restart, a member may pull before its first heartbeat. Until then, the saved mode says whether the group
    // broadcasts.
    const broadcasts = this.#tables.consumers.find(group)?.isBroadcasting ?? before === 'broadcast';
    const mode = broadcasts && way === 'pull' ? 'broadcast' : way;
    const now = this.deps.clock.monotonic();
    if (known !== undefined && before === mode && known.saved.handlerMs === handlerMs) {
      known.seenMs = now;
      return;
    }
    if (isLightQueue(topic) || isLightQueue(group) || BUILT_IN_GROUP.test(group)) return;
    const isBare = way === 'pull' && this.#tables.consumers.subscription(group, topic) === undefined;
    if (isBare && !isRetryTopic(topic) && !this.#tables.offsets.find(group, topic)?.committed.size) return;
    // A member that ends soon may have subscribed to the retry topic without having pulled it.
    const retry = retryTopic(group);
    const readsRetries = topic === retry || this.#tables.consumers.find(group)?.subscriptions.has(retry) === true;
    if (mode === 'pull' && readsRetries && !this.find(group, ALL_TOPICS)?.pullsRetries) {
      this.note(group, ALL_TOPICS, { pullsRetries: true });
    }
    if (isRetryTopic(topic)) return;
    const isLonger = (handlerMs ?? 0) > (known?.saved.handlerMs ?? 0);
    const wasPopped = before === 'pop' || before === 'ordered-pop';
    if (wasPopped && !isLonger && now - known!.seenMs < SETTLED_MS) return;
    this.note(group, topic, { mode, handlerMs, hasClaim: (mode === 'pull' && !isBare) || undefined });
  }

  /**
   * Saves fields of a subscription that a master has learned from its clients. Does nothing on a slave, whose table is
   * replicated from the master.
   */
  note(group: string, topic: string, fields: SavedSubscription): void {
    const { groups, store } = this.#tables;
    if (isSlaveRole(store.config.brokerRole) || !groups.has(group)) return;
    this.#isRoutine = true;
    try {
      this.change(group, topic, fields);
    } finally {
      this.#isRoutine = false;
    }
  }

  /** Merges `fields` into the saved subscription of a group to a topic. A field whose value is undefined is removed. */
  change(group: string, topic: string, fields: SavedSubscription): void {
    const key = `${topic}@${group}`;
    const kept = Object.entries({ ...this.entry(key), ...fields }).filter(([, value]) => value !== undefined);
    this.set(key, kept.length === 0 ? undefined : (Object.fromEntries(kept) as JsonObject));
  }

  removeGroup(group: string): void {
    for (const topic of this.#byGroup.get(group)?.keys() ?? []) this.set(`${topic}@${group}`, undefined);
  }

  removeTopics(names: ReadonlySet<string>): Promise<void> {
    return forEachInTurns(this.deps.clock, this.#byGroup, ([group, topics]) => {
      for (const topic of topics.keys()) if (names.has(topic)) this.set(`${topic}@${group}`, undefined);
    });
  }

  protected override decode(json: JsonObject): void {
    super.decode(json);
    for (const key of this.keys()) this.#index(key);
    this.#loadedMs = this.deps.clock.monotonic();
  }

  #index(key: string): void {
    const at = key.lastIndexOf('@');
    const topic = key.slice(0, at);
    const group = key.slice(at + 1);
    const json = this.entry(key);
    if (json === undefined) {
      removeInner(this.#byGroup, group, topic);
      removeInner(this.#groupsByTopic, topic, group);
      return;
    }
    this.#byGroup
      .getOrInsertComputed(group, newMap)
      .set(topic, { saved: savedIn(json), seenMs: this.deps.clock.monotonic() });
    this.#groupsByTopic.getOrInsertComputed(topic, newSet).add(group);
  }
}

/** Parses a saved subscription. An invalid field is treated as missing, and the group's next read replaces it. */
function savedIn({
  handlerMs,
  hasClaim,
  leftMs,
  locksQueues,
  members,
  mode,
  moved,
  pullsRetries,
}: JsonObject): SavedSubscription {
  return {
    mode: typeof mode === 'string' ? (mode as SavedSubscription['mode']) : undefined,
    hasClaim: hasClaim === true || undefined,
    handlerMs: typeof handlerMs === 'number' ? handlerMs : undefined,
    leftMs: typeof leftMs === 'number' ? leftMs : undefined,
    moved: Array.isArray(moved) ? moved.map(Number) : undefined,
    members: Array.isArray(members) ? members.map(String) : undefined,
    pullsRetries: pullsRetries === true || undefined,
    locksQueues: locksQueues === true || undefined,
  };
}
