// Keeps the durable subscription of each group to each topic (config/gantryGroupTopics.json). It begins with the group's
// first read, and outlasts its members. Only `gantry groups unsubscribe`, or the deletion of the group or the topic, ends
// it. Its filters are the last step of the group's history. RocketMQ knows only the subscriptions of connected clients.

import { innerMap, isSlaveRole, type JsonObject, removeInner } from '../../../common/index.ts';
import { normalTopicOf } from '../../../message/index.ts';
import { BUILT_IN_GROUP, isLightQueue, isRetryTopic, retryTopic } from '../../../protocol/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { EntryTable } from '../../base/entry-table.ts';
import { forEachInTurns } from '../../base/in-turns.ts';
import type { ConsumerManager } from '../client/consumer-manager.ts';
import { liteParts } from '../topic/lite-names.ts';

export type ReadMode = 'pull' | 'pop' | 'ordered-pop';

/** The key of an entry is `topic@group`. What holds for all topics of a group stands under `@group`. */
export interface SavedSubscription {
  readonly mode?: ReadMode | 'broadcast' | 'ended' | undefined;
  /** The time that a handler may take. That of a topic is the invisible time of its pops, that of a group an operator's. */
  readonly handlerMs?: number | undefined;
  /** The queues in which the group was moved, and has not advanced since (moved-queues.ts). */
  readonly moved?: readonly number[] | undefined;
  /** The client ids of the group's members (returning-members.ts). */
  readonly members?: readonly string[] | undefined;
  /** When the last of them left, in ms since 1970. */
  readonly leftMs?: number | undefined;
}

interface Dependencies {
  readonly consumers: ConsumerManager;
  readonly groups: { has(group: string): boolean };
  readonly store: { readonly config: { readonly brokerRole: string } };
}

/** Stands for the topic in the entry of a whole group. */
export const ALL_TOPICS = '';
/** While members read in different ways, the saved way changes only after it was not used for this long. */
const SETTLED_MS = 5000;

export class Subscriptions extends EntryTable {
  readonly #tables: Dependencies;
  /** The entries by group and topic, each with the monotonic time of the last read that agreed with it. */
  readonly #byGroup = new Map<string, Map<string, { readonly saved: SavedSubscription; seenMs: number }>>();
  #isRoutine = false;
  #loadedMs = this.deps.clock.monotonic();

  constructor(deps: ConfigDependencies, tables: Dependencies) {
    super(deps, 'gantryGroupTopics.json');
    this.#tables = tables;
    this.whenChanged((key) => this.#index(key));
  }

  /** Whether clients, and not an operator, have caused the change that is being reported. */
  get isRoutine(): boolean {
    return this.#isRoutine;
  }

  find(group: string, topic: string): SavedSubscription | undefined {
    return this.#byGroup.get(group)?.get(topic)?.saved;
  }

  /** Returns for how long a group without members has been unused at least. A consumer can read without being one. */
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

  groups(): Iterable<string> {
    return this.#byGroup.keys();
  }

  topicsOf(group: string): string[] {
    return [...(this.#byGroup.get(group)?.keys() ?? [])].filter(
      (topic) => topic !== ALL_TOPICS && !isRetryTopic(topic),
    );
  }

  /** Returns whether the broker owes a group the unread messages of a topic, a retry topic or a lite topic. */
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
    // Offsets from RocketMQ or an earlier version may be those of a topic that the group gave up long ago.
    if (mode === undefined) return !consumers.hasLeft(group, topic);
    return mode !== 'broadcast' && mode !== 'ended';
  }

  /** Is called for each pull and pop. It does next to nothing while the group goes on reading in the same way. */
  noteRead(group: string, topic: string, way: ReadMode, handlerMs: number | undefined): void {
    const known = this.#byGroup.get(group)?.get(topic);
    const before = known?.saved.mode;
    // After a restart, a member may pull before its heartbeat says that it broadcasts.
    const broadcasts = this.#tables.consumers.find(group)?.isBroadcasting ?? before === 'broadcast';
    const mode = broadcasts && way === 'pull' ? 'broadcast' : way;
    const now = this.deps.clock.monotonic();
    if (known !== undefined && before === mode && known.saved.handlerMs === handlerMs) {
      known.seenMs = now;
      return;
    }
    if (isRetryTopic(topic) || isLightQueue(topic) || isLightQueue(group) || BUILT_IN_GROUP.test(group)) return;
    const isLonger = (handlerMs ?? 0) > (known?.saved.handlerMs ?? 0);
    const wasPopped = before === 'pop' || before === 'ordered-pop';
    if (wasPopped && !isLonger && now - known!.seenMs < SETTLED_MS) return;
    this.note(group, topic, { mode, handlerMs });
  }

  /** Saves what a master has learned from clients. The table of a slave is a copy. */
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

  /** A field that is given as undefined is removed. */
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
    if (json === undefined) removeInner(this.#byGroup, group, topic);
    else innerMap(this.#byGroup, group).set(topic, { saved: savedIn(json), seenMs: this.deps.clock.monotonic() });
  }
}

/** An invalid field counts as missing, and the group's next read replaces it. */
function savedIn({ handlerMs, leftMs, members, mode, moved }: JsonObject): SavedSubscription {
  return {
    mode: typeof mode === 'string' ? (mode as SavedSubscription['mode']) : undefined,
    handlerMs: typeof handlerMs === 'number' ? handlerMs : undefined,
    leftMs: typeof leftMs === 'number' ? leftMs : undefined,
    moved: Array.isArray(moved) ? moved.map(Number) : undefined,
    members: Array.isArray(members) ? members.map(String) : undefined,
  };
}
