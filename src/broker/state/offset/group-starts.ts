// The saved table of the facts that decide where a consumer group continues when its offset alone can't tell
// (config/gantryGroupStarts.json). It records when each group began to read each topic, the limits of offsets after a
// loss, the members of broadcasting groups, and which groups and topics were deleted lately.
//
// In a queue where a group has no offset, the group begins with the first message that was stored after the recorded
// time. RocketMQ has no such table and ignores the file: it treats a group as new in every queue where the group has no
// offset.
//
//   {"groupTable":{"billing":{"deletedMs":1766700000000,"topics":{"orders":{"sinceMs":1766720000000}}}}}
//
// The members of a broadcasting group, and their limits, stand under GROUP@broadcast. An older file may have
// `staleQueues` and `uncheckedQueues`. Each queue in them is read as a limit with the offset 0.
//
// The time of a group's deletion is remembered for 30 days, to tell the old group's pops from those of a new group with
// the same name.

import { type JsonObject, type PrettyBean, type PrettyDocument, PrettyTable } from '../../../common/index.ts';
import type { PopCheckPoint } from '../../../message/index.ts';
import { broadcastGroup, isBroadcast } from '../../../protocol/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { KeyedManager } from '../../base/entry-table.ts';
import { readInteger, readList, readObject, readTable, toInteger } from '../../base/json-fields.ts';
import { type OffsetLimit, readLimit, withLimits } from './limit-rules.ts';

/** How long a deleted group, and the start of a group in a deleted topic, are remembered. */
const MAX_REMEMBERED_MS = 30 * 86_400_000;
/** A broadcasting member that is still running has its time renewed this often. */
const RENEW_MEMBER_MS = 86_400_000;
const MAX_MEMBERS = 1024;

/** All times are ms since 1970. */
interface TopicStart {
  /**
   * When the group began to read the topic. 0 stands for "before all its messages", and is the value for a group that
   * had offsets before its start was noted.
   */
  sinceMs: number;
  /** Each loss adds to this list. */
  limits?: OffsetLimit[] | undefined;
  /** When each member of a broadcasting group was last seen, to a day, by its client id. */
  members?: Map<string, number> | undefined;
  /** When the topic was deleted. If no deletion was noted for the group, the time is that of `firstPop`. */
  topicDeletedMs?: number;
  /** The earliest time of the group's pops since the topic was deleted at the position `deletedBelow` of the log. */
  firstPop?: { deletedBelow: number; ms: number } | undefined;
}

interface GroupStart {
  /** When a group of this name was last deleted. Its earlier pops and retries are dropped. */
  deletedMs: number | undefined;
  readonly topics: Map<string, TopicStart>;
}

export class GroupStarts extends KeyedManager {
  /** These groups are deleted, and get their `deletedMs` once that is on disk. */
  readonly beingDeleted: Set<string> = new Set();
  readonly #table = new Map<string, GroupStart>();

  constructor(deps: ConfigDependencies) {
    super(deps, 'gantryGroupStarts.json');
    this.saveByEntry({ field: 'groupTable', entry: (group) => this.entry(group) });
  }

  /** Returns when the group began to read the topic, or undefined if that was never noted. */
  sinceMs(group: string, topic: string): number | undefined {
    return this.#table.get(group)?.topics.get(topic)?.sinceMs;
  }

  /** Notes when a group began. If a time is already noted, the earlier of the two is kept. */
  began(group: string, topic: string, sinceMs: number): void {
    if ((this.sinceMs(group, topic) ?? Infinity) <= sinceMs) return;
    this.#of(group).topics.getOrInsertComputed(topic, () => ({ sinceMs })).sinceMs = sinceMs;
    this.groupChanged(group);
  }

  /** When a group of this name was last deleted; -1 if none was. Earlier pops and retries were the old group's. */
  deletedMs(group: string): number {
    return this.#table.get(group)?.deletedMs ?? -1;
  }

  groupDeleted(group: string): void {
    this.#of(group).deletedMs = this.deps.clock.now();
    this.groupChanged(group);
  }

  /**
   * Called for each pop. If the clock was set back after a group of this name was deleted, a new pop could seem older
   * than the deletion, and be dropped as one of the deleted group. So the time of the deletion is moved back to that of
   * the pop.
   */
  popped(group: string, popTime: number): void {
    const entry = this.#table.get(group);
    if (entry?.deletedMs === undefined || entry.deletedMs <= popTime) return;
    entry.deletedMs = popTime;
    this.groupChanged(group);
  }

  /**
   * Called for each new check point of a group that has offsets in the topic. A check point doesn't say whether it was
   * made before or after a deletion of its topic, so the earliest pop time since the deletion is noted.
   */
  poppedFrom(ck: PopCheckPoint, deletedBelow: number): void {
    if (!this.isBeforeFirstPop(ck, deletedBelow)) return;
    const { topics } = this.#of(ck.group);
    const start = { sinceMs: 0, topicDeletedMs: ck.popTime, ...topics.get(ck.topic) };
    topics.set(ck.topic, { ...start, firstPop: { deletedBelow, ms: ck.popTime } });
    this.groupChanged(ck.group);
  }

  /** Returns whether the topic was deleted, and no pop that was noted since has a time as early as this one. */
  isBeforeFirstPop(
    { group, popTime, topic }: Pick<PopCheckPoint, 'group' | 'popTime' | 'topic'>,
    deletedBelow: number,
  ): boolean {
    const first = this.#table.get(group)?.topics.get(topic)?.firstPop;
    return deletedBelow > 0 && (first?.deletedBelow !== deletedBelow || popTime < first.ms);
  }

  /** Forgets the group's starts, so that it is treated as new in every topic. */
  forgetStarts(group: string): void {
    if (!this.#table.get(group)?.topics.size) return;
    this.#of(group).topics.clear();
    this.groupChanged(group);
  }

  /** Notes that a topic which the group has read is deleted. If it is created again, the group gets all of it. */
  topicDeleted(group: string, topic: string): void {
    const { topics } = this.#of(group);
    topics.set(topic, { sinceMs: 0, topicDeletedMs: this.deps.clock.now(), members: topics.get(topic)?.members });
    this.groupChanged(group);
  }

  topicDeletedMs(group: string, topic: string): number | undefined {
    return this.#table.get(group)?.topics.get(topic)?.topicDeletedMs;
  }

  /** Yields each group with each topic in which its start is noted. */
  *entries(): Generator<[group: string, topic: string]> {
    for (const [group, { topics }] of this.#table) for (const topic of topics.keys()) yield [group, topic];
  }

  // --- Limits (offset-limits.ts)

  /** Returns the limits in all queues of a topic, the oldest first. Call `groupChanged` after changing one. */
  limitsOf(group: string, topic: string): readonly OffsetLimit[] | undefined {
    return this.#table.get(group)?.topics.get(topic)?.limits;
  }

  /** Works like `entries`, for those with limits. */
  *limited(): Generator<[group: string, topic: string]> {
    for (const [group, { topics }] of this.#table) {
      for (const [topic, { limits }] of topics) if (limits !== undefined) yield [group, topic];
    }
  }

  addLimits(group: string, topic: string, limits: readonly OffsetLimit[]): void {
    if (limits.length === 0) return;
    const start = this.#startOf(group, topic);
    start.limits = withLimits(start.limits ?? [], limits);
    this.groupChanged(group);
  }

  /** Returns whether there was any to drop. */
  dropLimits(group: string, topic: string, isChosen: (limit: OffsetLimit) => boolean): boolean {
    const start = this.#table.get(group)?.topics.get(topic);
    if (!start?.limits?.some(isChosen)) return false;
    const kept = start.limits.filter((limit) => !isChosen(limit));
    start.limits = kept.length > 0 ? kept : undefined;
    this.groupChanged(group, false);
    return true;
  }

  /** Notes that a member of a broadcasting group reads a topic, so that it is recognized after a loss. */
  noteMember(group: string, topic: string, clientId: string): void {
    const start = this.#startOf(broadcastGroup(group), topic);
    const seenMs = start.members?.get(clientId);
    const now = Math.floor(this.deps.clock.now());
    if (seenMs === undefined ? start.members?.size === MAX_MEMBERS : now - seenMs < RENEW_MEMBER_MS) return;
    start.members = (start.members ?? new Map()).set(clientId, now);
    this.groupChanged(broadcastGroup(group));
  }

  /** `owner` is the name of a broadcasting group with its suffix. Any other group has no members here. */
  members(owner: string, topic: string): string[] {
    return [...(this.#table.get(owner)?.topics.get(topic)?.members?.keys() ?? [])];
  }

  /** Forgets the broadcasting members that have been away for long, and a topic with its last member. */
  forgetAbsentMembers(): void {
    const before = this.deps.clock.now() - MAX_REMEMBERED_MS;
    for (const [group, { topics }] of this.#table) {
      if (!isBroadcast(group)) continue;
      for (const [topic, { members }] of topics) {
        for (const [clientId, seenMs] of members ?? []) {
          if (seenMs >= before) continue;
          members!.delete(clientId);
          if (members!.size === 0) topics.delete(topic);
          this.groupChanged(group, false);
        }
      }
      if (topics.size === 0) this.#table.delete(group);
    }
  }

  /** Returns the groups whose start in a topic is noted. */
  groupsOf(topic: string): string[] {
    const groups: string[] = [];
    for (const [group, { topics }] of this.#table) if (topics.has(topic)) groups.push(group);
    return groups;
  }

  /** Forgets the groups and topics that were deleted long ago and have not come back. */
  forgetDeleted(hasTopic: (topic: string) => boolean): void {
    const before = this.deps.clock.now() - MAX_REMEMBERED_MS;
    for (const [group, entry] of this.#table) {
      const { topics, deletedMs = 0 } = entry;
      const { size } = topics;
      for (const [topic, { topicDeletedMs = before }] of topics) {
        if (topicDeletedMs < before && !hasTopic(topic)) topics.delete(topic);
      }
      const isOver = topics.size === 0 && deletedMs < before;
      if (isOver) this.#table.delete(group);
      if (isOver || topics.size < size) this.groupChanged(group);
    }
  }

  // --- Copies on slaves

  keys(): Iterable<string> {
    return this.#table.keys();
  }

  /** A group's entry as the file has it; undefined if there is none. */
  entry(group: string): PrettyBean | undefined {
    const entry = this.#table.get(group);
    return entry && fieldsOf(entry);
  }

  /** Takes a group's entry from the master; undefined removes it. @throws on invalid content. */
  adoptEntry(group: string, json: JsonObject | undefined): void {
    if (json === undefined) this.#table.delete(group);
    else this.#table.set(group, readGroupStart(json));
    this.groupChanged(group);
  }

  protected override document(): PrettyDocument {
    return { groupTable: PrettyTable.of(this.#table, fieldsOf) };
  }

  protected override decode(json: JsonObject): void {
    for (const [group, entry] of readTable(json, 'groupTable', readGroupStart)) this.#table.set(group, entry);
  }

  #of(group: string): GroupStart {
    return this.#table.getOrInsertComputed(group, () => ({ deletedMs: undefined, topics: new Map() }));
  }

  #startOf(group: string, topic: string): TopicStart {
    return this.#of(group).topics.getOrInsertComputed(topic, (): TopicStart => ({ sinceMs: 0 }));
  }

  /**
   * An urgent change starts a save without waiting for the periodic one. If a crash lost a group's start, the group
   * would be treated as new a second time.
   */
  groupChanged(group: string, isUrgent = true): void {
    this.entryChanged(group);
    if (isUrgent) this.saveSoon();
  }
}

/** `olderLimits` has read these fields. Unless they are named here, a save would keep them as unknown ones. */
const CONVERTED = { staleQueues: undefined, uncheckedQueues: undefined };

function fieldsOf({ deletedMs, topics }: GroupStart): PrettyBean {
  return {
    deletedMs,
    topics: new Map([...topics].map(([topic, start]) => [topic, { ...structuredClone(start), ...CONVERTED }])),
  };
}

function readGroupStart(json: JsonObject): GroupStart {
  return { deletedMs: readInteger(json, 'deletedMs'), topics: new Map(readTable(json, 'topics', readTopicStart)) };
}

function readTopicStart(json: JsonObject): TopicStart {
  const sinceMs = readInteger(json, 'sinceMs') ?? 0;
  const topicDeletedMs = readInteger(json, 'topicDeletedMs');
  const limits = [...(readList(json, 'limits') ?? []).map((limit) => readLimit(Object(limit))), ...olderLimits(json)];
  const seen = Object.entries(readObject(json, 'members') ?? {});
  const members = seen.length > 0 ? new Map(seen.map(([id, ms]) => [id, toInteger(ms, 'members')])) : undefined;
  const start = { sinceMs, limits: limits.length > 0 ? limits : undefined, members };
  if (topicDeletedMs === undefined) return start;
  const pop = readObject(json, 'firstPop');
  const firstPop = pop && { deletedBelow: readInteger(pop, 'deletedBelow') ?? 0, ms: readInteger(pop, 'ms') ?? 0 };
  return { ...start, topicDeletedMs, firstPop };
}

/** Earlier versions list the queues of a deleted topic that no client has pulled from their start yet. */
function olderLimits(json: JsonObject): OffsetLimit[] {
  const listed = ['staleQueues', 'uncheckedQueues'].flatMap((field) =>
    (readList(json, field) ?? []).map((value) => toInteger(value, field)),
  );
  const atMs = readInteger(json, 'topicDeletedMs');
  return Array.from(new Set(listed), (queueId) => ({ queueId, offset: 0, atMs }));
}
