// Keeps the offsets from which `gantry trace` tells why a group is past a message that it never got
// (config/gantryGroupHistory.json): the group had a filter, was reset, began later, or a client jumped ahead.
//
// The history of events tells operators of the same changes, but can't replace this table. It drops its oldest events
// whatever group they are of, while an entry here is needed for as long as the group's messages are kept.
//
// The file maps TOPIC@GROUP to a `TopicHistory`.

import {
  countOf,
  type EventKind,
  type JsonObject,
  listText,
  type NewEvent,
  type OffsetRange,
} from '../../../common/index.ts';
import { normalTopicOf, retryFlagOf } from '../../../message/index.ts';
import { groupAt } from '../../../store/tables/index.ts';
import { EntryTable } from '../../base/entry-table.ts';

/** The keys are made by `placeOf`. A key is a queue id, or `retry1.ID` or `retry2.ID` for the retry topics of pops. */
export type QueueOffsets = Record<string, number>;

export interface Subscription {
  readonly subString: string;
  readonly expressionType: string;
}

/** A change of the members' subscriptions, or a reset. */
export interface HistoryStep {
  readonly atMs: number;
  /** The group went on at these offsets. A missing queue stands for offset 0, unless the step is a reset. */
  readonly offsets: QueueOffsets;
  /** Only a reset has this: the offsets before it. */
  readonly from?: QueueOffsets;
  /** The committed offsets before a reset, where consumers had fetched further than that. */
  readonly unfinished?: QueueOffsets | undefined;
  /** The different subscriptions of the members from then on. The list is empty if they are not known. */
  readonly filters: readonly Subscription[];
  /** Whether a message that only some members want could be skipped, because their grace period was over. */
  readonly isUnprotected?: boolean | undefined;
  /** Whether a member may have read beyond `offsets` with the earlier filters, from a slave or a former master. */
  readonly isApproximate?: boolean | undefined;
}

export interface TopicHistory {
  /** The oldest first. */
  readonly steps: readonly HistoryStep[];
  /** Where the group began, for the queues in which that was not at 0, or where it was when this table began. */
  readonly began?: QueueOffsets;
  /** The newest ranges that a client has gone past without fetching them here (jumps.ts). */
  readonly jumps?: readonly Jump[];
  /** The time of the newest jump that is no longer listed. */
  readonly jumpsDroppedMs?: number | undefined;
}

export interface Jump extends OffsetRange {
  readonly atMs: number;
  /** Whether the range may have been delivered all the same, as by another broker or before this one's start. */
  readonly isUncertain?: boolean;
}

/** Only the newest steps are kept. */
export const MAX_STEPS = 16;
const MAX_JUMPS = 256;

/**
 * Returns the key of the entry that covers a queue, and the queue's key within it. A pop's retries pass the same filter
 * as its topic, so their queues belong to the topic's entry.
 */
export function placeOf(group: string, topic: string, queueId: number): [entry: string, queue: string] {
  const normal = normalTopicOf(topic, group);
  return [`${normal}@${group}`, normal === topic ? `${queueId}` : `retry${retryFlagOf(topic)}.${queueId}`];
}

/** The key is `topic@group`. */
export class GroupHistory extends EntryTable {
  of(key: string): TopicHistory {
    const entry = this.entry(key) as TopicHistory | undefined;
    return Array.isArray(entry?.steps) ? entry : { steps: [] };
  }

  /** Returns the filters that the members had last. The list is empty if they are not known. */
  filtersOf(key: string): readonly Subscription[] {
    return this.of(key).steps.at(-1)?.filters ?? [];
  }

  /** Notes the subscriptions of a group's members, unless they are known already. Without offsets, they hold since the last step. */
  subscribed(
    key: string,
    filters: Subscription[],
    isUnprotected: boolean,
    position: () => { offsets: QueueOffsets; isSeen: boolean } | undefined,
  ): void {
    const last = this.of(key).steps.at(-1);
    const textOf = (list: readonly Subscription[] = []): string => `${list.map(({ subString }) => subString).sort()}`;
    if (textOf(last?.filters) === textOf(filters) && (last?.isUnprotected ?? false) === isUnprotected) return;
    // The first filter that is known is assumed for all earlier messages too.
    const { offsets, isSeen } = (last && position()) ?? { offsets: last?.offsets ?? {}, isSeen: true };
    // A member that has left has committed its position, so only one that stays can be further than this broker knows.
    const stays = last?.filters.some((old) => filters.some(({ subString }) => subString === old.subString));
    this.#add(key, {
      atMs: this.deps.clock.now(),
      offsets,
      filters,
      ...(isUnprotected && { isUnprotected }),
      ...(stays && !isSeen && { isApproximate: true }),
    });
    this.saveSoon();
    if (last?.filters.length && textOf(last.filters) !== textOf(filters)) {
      const [now, before] = [filters, last.filters].map((list) => listText(list.map((one) => `"${one.subString}"`)));
      this.#record(key, 'subscribed', `The members subscribe to ${now}. Before, that was ${before}.`);
    }
  }

  reset(key: string, from: QueueOffsets, offsets: QueueOffsets, unfinished?: QueueOffsets): void {
    for (const [queue, offset] of Object.entries(offsets)) {
      this.delivered(key, { queueId: Number(queue), from: offset, to: Number.POSITIVE_INFINITY });
    }
    const { isApproximate: _, ...last } = this.of(key).steps.at(-1) ?? { filters: [], isApproximate: false };
    this.#add(key, { ...last, atMs: this.deps.clock.now(), from, offsets, unfinished });
  }

  /** A jump that continues the last one of its queue is joined with it. */
  jumped(key: string, range: Omit<Jump, 'atMs'>): void {
    const history = this.of(key);
    const { queueId, from, to, isUncertain } = range;
    const last = history.jumps?.findLast((jump) => jump.queueId === queueId);
    const goesOn = last !== undefined && last.isUncertain === isUncertain && last.from <= from && from <= last.to;
    if (goesOn && to <= last.to) return;
    if (!isUncertain) this.#recordJump(key, { queueId, from: goesOn ? last.to : from, to });
    const others = history.jumps?.filter((jump) => !goesOn || jump !== last) ?? [];
    this.#putJumps(key, [...others, { ...range, from: goesOn ? last.from : from, atMs: this.deps.clock.now() }]);
  }

  /** Notes that the group gets a range after all, which it may have jumped over before. */
  delivered(key: string, { from, queueId, to }: OffsetRange): void {
    const { jumps } = this.of(key);
    const overlaps = (jump: Jump): boolean => jump.queueId === queueId && jump.from < to && from < jump.to;
    if (!jumps?.some(overlaps)) return;
    const restsOf = (jump: Jump): Jump[] => [
      { ...jump, to: from },
      { ...jump, from: to },
    ];
    const rests = jumps.flatMap((jump) => (overlaps(jump) ? restsOf(jump) : jump));
    this.#putJumps(
      key,
      rests.filter((jump) => jump.from < jump.to),
    );
  }

  /** Returns the offset at which the furthest jump in a queue ends, or 0. */
  jumpsEnd(key: string, queueId: number): number {
    return Math.max(0, ...(this.of(key).jumps ?? []).map((jump) => (jump.queueId === queueId ? jump.to : 0)));
  }

  began(key: string, queueId: number, offset: number): void {
    const history = this.of(key);
    this.#put(key, { ...history, began: { ...history.began, [queueId]: offset } });
    if (history.began === undefined) {
      this.#record(key, 'subscribed', 'The group begins in the middle of the topic, and gets no earlier message.');
    }
  }

  /** Notes the offsets with which a group has come from a broker that kept no history, unless that is known. */
  inherited(key: string, offsets: QueueOffsets): void {
    const history = this.of(key);
    if (history.began === undefined) this.#put(key, { ...history, began: offsets });
  }

  /** Takes the entry of a slave if it has a later step or jump: one that came there, or that this master has lost. */
  advance(key: string, theirs: JsonObject | undefined): void {
    const timeOf = (history?: TopicHistory): number =>
      Math.max(history?.steps?.at(-1)?.atMs ?? 0, history?.jumps?.at(-1)?.atMs ?? 0);
    if (timeOf(theirs as TopicHistory | undefined) > timeOf(this.of(key))) this.adoptEntry(key, theirs);
  }

  remove(isChosen: (topic: string, group: string) => boolean): void {
    for (const key of this.keys()) {
      if (isChosen(key.slice(0, groupAt(key)), key.slice(groupAt(key) + 1))) this.adoptEntry(key, undefined);
    }
  }

  #add(key: string, step: HistoryStep): void {
    const history = this.of(key);
    this.#put(key, { ...history, steps: [...history.steps, step].slice(-MAX_STEPS) });
  }

  #putJumps(key: string, jumps: Jump[]): void {
    const history = this.of(key);
    const jumpsDroppedMs = jumps.at(-MAX_JUMPS - 1)?.atMs ?? history.jumpsDroppedMs;
    this.#put(key, { ...history, jumps: jumps.slice(-MAX_JUMPS), jumpsDroppedMs });
  }

  #recordJump(key: string, range: OffsetRange): void {
    const count = range.to - range.from;
    const text = `A client has moved the group past ${countOf(count, 'message')} that it had not fetched.`;
    this.#record(key, 'jumped', text, { count, ranges: [range] });
  }

  #record(key: string, kind: EventKind, text: string, which: Partial<NewEvent> = {}): void {
    const topic = key.slice(0, groupAt(key));
    const group = key.slice(groupAt(key) + 1);
    this.deps.recordEvent({ kind, text, topic, group, ...which });
  }

  /** The table is saved with the offsets, every few seconds. */
  #put(key: string, history: TopicHistory): void {
    this.adoptEntry(key, history as unknown as JsonObject);
  }
}
