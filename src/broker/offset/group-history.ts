// Records why a group's offset may be past a message that it never got (config/gantryGroupHistory.json): the group had a
// filter, was reset, or began later. Only `gantry trace` reads this. It changes when subscriptions or offsets are
// changed, and not while messages flow.

import type { JsonObject } from '../../common/index.ts';
import { normalTopicOf, retryFlagOf } from '../../message/index.ts';
import { groupAt } from '../../tables/index.ts';
import { EntryTable } from '../entry-table.ts';

/** The keys are made by `placeOf`. */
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
  /** Where the group began, for the queues in which that was not at 0. */
  readonly began?: QueueOffsets;
}

/** Only the newest steps are kept. */
export const MAX_STEPS = 16;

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
  }

  reset(key: string, from: QueueOffsets, offsets: QueueOffsets): void {
    const { isApproximate: _, ...last } = this.of(key).steps.at(-1) ?? { filters: [], isApproximate: false };
    this.#add(key, { ...last, atMs: this.deps.clock.now(), from, offsets });
  }

  began(key: string, queueId: number, offset: number): void {
    const history = this.of(key);
    this.#put(key, { ...history, began: { ...history.began, [queueId]: offset } });
  }

  /** Takes the entry of a slave if it has a later step, which this master has lost in a crash. */
  advance(key: string, theirs: JsonObject | undefined): void {
    const timeOf = (history?: TopicHistory): number => history?.steps?.at(-1)?.atMs ?? 0;
    if (timeOf(theirs as TopicHistory | undefined) > timeOf(this.of(key))) this.adoptEntry(key, theirs);
  }

  remove(isChosen: (topic: string, group: string) => boolean): void {
    for (const key of this.keys())
      if (isChosen(key.slice(0, groupAt(key)), key.slice(groupAt(key) + 1))) this.adoptEntry(key, undefined);
  }

  #add(key: string, step: HistoryStep): void {
    const history = this.of(key);
    this.#put(key, { ...history, steps: [...history.steps, step].slice(-MAX_STEPS) });
  }

  /** The table is saved with the offsets, every few seconds. */
  #put(key: string, history: TopicHistory): void {
    this.adoptEntry(key, history as unknown as JsonObject);
  }
}
