// Says which dead letters have been replayed. Those below the offset of the group `gantry-replay-GROUP` have. Single ones
// beyond that offset are kept in config/gantryReplayed.json until the offset passes them.

import { dlqTopic, REPLAY_GROUP_PREFIX } from '../../../protocol/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { EntryTable } from '../../base/entry-table.ts';
import type { ConsumptionTables } from '../dependencies.ts';

/** One queue keeps at most this many single ones. */
export const MAX_SINGLE_REPLAYS = 20_000;

type Tables = Pick<ConsumptionTables, 'groups' | 'offsets'> & { readonly store: MessageStore };

export class ReplayedLetters extends EntryTable {
  readonly #tables: Tables;

  constructor(deps: ConfigDependencies, tables: Tables) {
    super(deps, 'gantryReplayed.json');
    this.#tables = tables;
  }

  /** Returns the queue offset at which the next replay begins. */
  start(group: string, queueId: number): number {
    const { offsets, store } = this.#tables;
    const topic = dlqTopic(group);
    return Math.max(offsets.query(REPLAY_GROUP_PREFIX + group, topic, queueId), store.minOffsetInQueue(topic, queueId));
  }

  /**
   * Maps the queue offsets of the single ones to their offsets in the log. A reader compares both, because a queue offset
   * is used again after a truncation.
   */
  singles(group: string, queueId: number, from?: number): Map<number, number> {
    const { store } = this.#tables;
    const entry = this.entry(`${group}@${queueId}`);
    if (entry === undefined) return new Map();
    const topic = dlqTopic(group);
    const start = from ?? this.start(group, queueId);
    const end = store.maxOffsetInQueue(topic, queueId);
    const pairs = Object.entries(entry).map(([offset, inLog]) => [Number(offset), Number(inLog)] as const);
    const deletedBelow = store.deletedBelow(topic);
    return new Map(pairs.filter(([offset, inLog]) => offset >= start && offset < end && inLog >= deletedBelow));
  }

  /** Notes replayed dead letters, and advances the offset over those at its front. */
  add(group: string, queueId: number, letters: ReadonlyArray<{ queueOffset: number; physicalOffset: number }>): void {
    const { groups, offsets } = this.#tables;
    const singles = this.singles(group, queueId);
    const start = this.start(group, queueId);
    for (const { queueOffset, physicalOffset } of letters) {
      if (queueOffset >= start) singles.set(queueOffset, physicalOffset);
    }
    const reader = REPLAY_GROUP_PREFIX + group;
    if (letters.length > 0 && singles.has(start) && groups.findOrCreate(reader)) {
      let next = start;
      while (singles.delete(next)) next++;
      offsets.commit('dashboard', reader, dlqTopic(group), queueId, next);
    }
    this.set(`${group}@${queueId}`, singles.size === 0 ? undefined : Object.fromEntries(singles));
  }
}
