// Records when each consumer group began to read each topic, and which groups were deleted lately
// (config/gantryGroupStarts.json). In a queue where a group has no offset, it begins with the first message that was
// stored after the recorded time. RocketMQ has no such table and ignores the file: it treats a group as new in every
// queue where the group has no offset.

import { getOrCreate, type JsonObject, type PrettyBean, type PrettyDocument, PrettyTable } from '../../common/index.ts';
import type { PopCheckPoint } from '../../message/index.ts';
import type { ConfigDependencies } from '../config-manager.ts';
import { KeyedManager } from '../entry-table.ts';
import { readInteger, readList, readObject, readTable, toInteger } from '../json-fields.ts';

/** How long a deleted group, and the start of a group in a deleted topic, are remembered. */
const MAX_REMEMBERED_MS = 30 * 86_400_000;
/**
 * A broadcasting member that is new can't be told from one that has read what a restore lost. For this long after the
 * first member is back, both are moved to the restored end. Later, a member counts as new.
 */
const MEMBERS_RETURN_MS = 3_600_000;
/** Running consumers are back within this time. After it, a loss that is only possible holds up no seek or commit. */
const PRECAUTION_MS = 300_000;
/** A client may connect anew for each pull. So an address is noted only while a queue has fewer checked names. */
const MAX_ADDRESSES = 16;

/** Until `endMs`, a lifted limit still applies to the clustering members whose client id or address is not `checked`. */
type LiftedLimit = { limit: number; endMs: number; checked: string[] };

/** All times are ms since 1970. */
interface TopicStart {
  /** This is 0 for a group that had offsets before its start was noted. */
  sinceMs: number;
  /** By queue id, the highest offset that a client can rightly have after a restore, or -1 once it has been checked. */
  restoredLimits?: number[] | undefined;
  /** When the limits expire. It is set by a precaution, or when the first broadcasting member has been checked. */
  limitsEndMs?: number | undefined;
  /** The queues whose limits stem from a known loss, and so don't expire with a later precaution. */
  lasting?: number[] | undefined;
  /** The broadcasting members that have been checked, each as `queueId@clientId`. */
  checked?: PrettyBean | undefined;
  /** The limits that a pull has lifted, by queue id. They outlast a further restore or precaution. */
  lifted?: Record<number, LiftedLimit> | undefined;
  topicDeletedMs?: number;
  /** The queues that the group's clients were pulling when the topic was deleted. They still know the old offsets. */
  staleQueues?: number[];
  /** The queues in which the group had offsets then. A client that the broker did not know of may still have those. */
  uncheckedQueues?: number[] | undefined;
  /** The earliest time of the group's pops since the topic was deleted at the position `deletedBelow` of the log. */
  firstPop?: { deletedBelow: number; ms: number } | undefined;
}

interface GroupStart {
  deletedMs: number | undefined;
  readonly topics: Map<string, TopicStart>;
}

export class GroupStarts extends KeyedManager {
  readonly #table = new Map<string, GroupStart>();

  constructor(deps: ConfigDependencies) {
    super(deps, 'gantryGroupStarts.json');
  }

  /** Returns when the group began to read the topic, or undefined if that was never noted. */
  sinceMs(group: string, topic: string): number | undefined {
    return this.#table.get(group)?.topics.get(topic)?.sinceMs;
  }

  /** Notes when a group began. If a time is already noted, the earlier of the two is kept. */
  began(group: string, topic: string, sinceMs: number): void {
    if ((this.sinceMs(group, topic) ?? Infinity) <= sinceMs) return;
    getOrCreate(this.#of(group).topics, topic, () => ({ sinceMs })).sinceMs = sinceMs;
    this.#changed(group);
  }

  /** When a group of this name was last deleted; -1 if none was. Earlier pops and retries were the old group's. */
  deletedMs(group: string): number {
    return this.#table.get(group)?.deletedMs ?? -1;
  }

  groupDeleted(group: string): void {
    this.#of(group).deletedMs = this.deps.clock.now();
    this.#changed(group);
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
    this.#changed(group);
  }

  /**
   * Called for each new check point of a group that has offsets in the topic. A check point doesn't say whether it was
   * made before or after a deletion of its topic, so the earliest pop time since the deletion is noted.
   */
  poppedFrom(ck: PopCheckPoint, deletedBelow: number): void {
    if (!this.isBeforeFirstPop(ck, deletedBelow)) return;
    const { topics } = this.#of(ck.group);
    const start = { sinceMs: 0, topicDeletedMs: ck.popTime, staleQueues: [], ...topics.get(ck.topic) };
    topics.set(ck.topic, { ...start, firstPop: { deletedBelow, ms: ck.popTime } });
    this.#changed(ck.group);
  }

  /** Returns whether the topic was deleted, and no pop that was noted since has a time as early as this one. */
  isBeforeFirstPop({ group, popTime, topic }: PopCheckPoint, deletedBelow: number): boolean {
    const first = this.#table.get(group)?.topics.get(topic)?.firstPop;
    return deletedBelow > 0 && (first?.deletedBelow !== deletedBelow || popTime < first.ms);
  }

  /** Forgets the group's starts, so that it is treated as new in every topic. */
  forgetStarts(group: string): void {
    if (!this.#table.get(group)?.topics.size) return;
    this.#of(group).topics.clear();
    this.#changed(group);
  }

  /** Notes that a topic which the group has read is deleted. If it is created again, the group gets all of it. */
  topicDeleted(group: string, topic: string, staleQueues: number[], withOffsets: Iterable<number>): void {
    const { topics } = this.#of(group);
    const uncheckedQueues = [...new Set([...withOffsets, ...(topics.get(topic)?.uncheckedQueues ?? [])])];
    topics.set(topic, { sinceMs: 0, topicDeletedMs: this.deps.clock.now(), staleQueues, uncheckedQueues });
    this.#changed(group);
  }

  /** Returns whether the group has got no offset in a queue since its topic was deleted, so that only 0 is valid. */
  isUnchecked(group: string, topic: string, queueId: number): boolean {
    return this.#table.get(group)?.topics.get(topic)?.uncheckedQueues?.includes(queueId) ?? false;
  }

  /** Notes that the group has got an offset of the present topic: by a query, a reset or a pull from the start. */
  gotOffset(group: string, topic: string, queueId: number): void {
    this.#dropQueue('uncheckedQueues', group, topic, queueId);
  }

  /** Notes that a client has pulled a queue from its start, so it has dropped the offset of the deleted topic. */
  startedOver(group: string, topic: string, queueId: number): void {
    this.#dropQueue('staleQueues', group, topic, queueId);
    this.gotOffset(group, topic, queueId);
  }

  #dropQueue(list: 'staleQueues' | 'uncheckedQueues', group: string, topic: string, queueId: number): void {
    const start = this.#table.get(group)?.topics.get(topic);
    if (!start?.[list]?.includes(queueId)) return;
    start[list] = start[list].filter((other) => other !== queueId);
    this.#changed(group);
  }

  /** Returns the offset above which a client's position stems from messages that a restore has lost, or -1. */
  restoredLimit(group: string, topic: string, queueId: number, member?: string): number {
    const start = this.#table.get(group)?.topics.get(topic);
    const isOver = start?.limitsEndMs && start.limitsEndMs < this.deps.clock.now() && !start.lasting?.includes(queueId);
    return isOver || start?.checked?.[`${queueId}@${member}`] ? -1 : (start?.restoredLimits?.[queueId] ?? -1);
  }

  /** Sets limits that expire, by queue id. Earlier limits that still apply are kept, and never expire sooner. */
  limitAsPrecaution(group: string, topic: string, ends: readonly number[]): void {
    const start = getOrCreate(this.#of(group).topics, topic, (): TopicStart => ({ sinceMs: 0 }));
    const earlier = ends.map((_, queueId) => this.restoredLimit(group, topic, queueId));
    start.lasting = (start.limitsEndMs ? start.lasting : [...earlier.keys()])?.filter((id) => earlier[id]! >= 0);
    start.limitsEndMs = Math.floor(this.deps.clock.now()) + PRECAUTION_MS;
    start.restoredLimits = earlier.map((limit, queueId) => (limit < 0 ? ends[queueId]! : limit));
    this.#changed(group);
  }

  /** Notes that a client has pulled a queue from a valid offset. A broadcasting `member` speaks only for itself. */
  liftLimit(group: string, topic: string, queueId: number, member?: string): void {
    const start = this.#table.get(group)!.topics.get(topic)!;
    if (member === undefined) {
      // A member may still be away with an offset from an earlier loss.
      const limit = Math.min(start.restoredLimits![queueId]!, this.lifted(group, topic, queueId)?.limit ?? Infinity);
      const endMs = Math.floor(this.deps.clock.now()) + PRECAUTION_MS;
      start.lifted = { ...start.lifted, [queueId]: { limit, endMs, checked: [] } };
      start.restoredLimits![queueId] = -1;
    } else {
      start.limitsEndMs ??= Math.floor(this.deps.clock.now()) + MEMBERS_RETURN_MS;
      start.checked = Object.assign(start.checked ?? {}, { [`${queueId}@${member}`]: true });
    }
    this.#changed(group);
  }

  /** Returns a queue's lifted limit, as long as members are checked against it. */
  lifted(group: string, topic: string, queueId: number): LiftedLimit | undefined {
    const lifted = this.#table.get(group)?.topics.get(topic)?.lifted?.[queueId];
    return lifted && lifted.endMs >= this.deps.clock.now() ? lifted : undefined;
  }

  /** Exempts a client id or an address from a lifted limit. */
  noteChecked(group: string, topic: string, queueId: number, name: string, isAddress = false): void {
    const checked = this.lifted(group, topic, queueId)?.checked;
    if (checked === undefined || checked.includes(name) || (isAddress && checked.length >= MAX_ADDRESSES)) return;
    checked.push(name);
    this.#changed(group);
  }

  /** Forgets the lifted limits that have expired. They name clients for each queue, which would slow every save. */
  forgetLifted(): void {
    for (const [group, { topics }] of this.#table) {
      for (const start of topics.values()) {
        if (!start.lifted || Object.values(start.lifted).some(({ endMs }) => endMs >= this.deps.clock.now())) continue;
        start.lifted = undefined;
        this.#changed(group);
      }
    }
  }

  /** Returns the groups whose start in a topic is noted. */
  groupsOf(topic: string): string[] {
    return [...this.#table].filter(([, { topics }]) => topics.has(topic)).map(([group]) => group);
  }

  *staleQueues(): Generator<{ group: string; topic: string; queueId: number }> {
    for (const [group, { topics }] of this.#table) {
      for (const [topic, start] of topics)
        for (const queueId of start.staleQueues ?? []) yield { group, topic, queueId };
    }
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
      if (isOver || topics.size < size) this.#changed(group);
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
    this.#changed(group);
  }

  protected override document(): PrettyDocument {
    return { groupTable: PrettyTable.of(this.#table, fieldsOf) };
  }

  protected override decode(json: JsonObject): void {
    for (const [group, entry] of readTable(json, 'groupTable', readGroupStart)) this.#table.set(group, entry);
  }

  #of(group: string): GroupStart {
    return getOrCreate(this.#table, group, () => ({ deletedMs: undefined, topics: new Map() }));
  }

  /**
   * Starts a save without waiting for the periodic one. If a crash lost a group's start, the group would be treated as
   * new a second time.
   */
  #changed(group: string): void {
    this.entryChanged(group);
    this.saveSoon();
  }
}

function fieldsOf({ deletedMs, topics }: GroupStart): PrettyBean {
  return { deletedMs, topics: new Map([...topics].map(([topic, start]) => [topic, { ...structuredClone(start) }])) };
}

function readGroupStart(json: JsonObject): GroupStart {
  return { deletedMs: readInteger(json, 'deletedMs'), topics: new Map(readTable(json, 'topics', readTopicStart)) };
}

function readTopicStart(json: JsonObject): TopicStart {
  const sinceMs = readInteger(json, 'sinceMs') ?? 0;
  const topicDeletedMs = readInteger(json, 'topicDeletedMs');
  const integers = (field: string) => readList(json, field)?.map((value) => toInteger(value, field));
  const limits = { restoredLimits: integers('restoredLimits'), lasting: integers('lasting') };
  const checked = readObject(json, 'checked') as PrettyBean | undefined;
  const lifted = readObject(json, 'lifted') as TopicStart['lifted'];
  const start = { sinceMs, ...limits, limitsEndMs: readInteger(json, 'limitsEndMs'), checked, lifted };
  if (topicDeletedMs === undefined) return start;
  const staleQueues = integers('staleQueues') ?? [];
  const pop = readObject(json, 'firstPop');
  const firstPop = pop && { deletedBelow: readInteger(pop, 'deletedBelow') ?? 0, ms: readInteger(pop, 'ms') ?? 0 };
  return { ...start, topicDeletedMs, staleQueues, uncheckedQueues: integers('uncheckedQueues'), firstPop };
}
