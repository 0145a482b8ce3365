// Says which dead letters are settled: replayed, or dropped by an operator. Those below the offset of the group
// `gantry-replay-GROUP` are. Ranges beyond that offset are kept in config/gantryReplayed.json until the offset passes them.
//
// An entry maps "FIRST-LAST", or the queue offset of a single letter, to the physical offset of the last letter. Versions
// up to 0.10.0 know only single letters and ignore a longer range, so they replay those letters again and lose none.
//
// The file has the entries of each queue under GROUP@QUEUE_ID. A range counts only while its last letter is at that
// physical offset.

import type { JsonObject } from '../../../common/index.ts';
import { type LetterPlace, SettledLetters } from '../../../message/index.ts';
import { dlqTopic, type LetterRange, REPLAY_GROUP_PREFIX } from '../../../protocol/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { EntryTable } from '../../base/entry-table.ts';
import type { ConsumptionTables } from '../dependencies.ts';

/** One queue keeps at most this many ranges. */
export const MAX_SETTLED_RANGES = 20_000;

type Tables = Pick<ConsumptionTables, 'groups' | 'offsets'> & { readonly store: MessageStore };

export class ReplayedLetters extends EntryTable {
  readonly #tables: Tables;
  /** Each report of the lag needs the ranges, and an entry is replaced whenever it changes. */
  readonly #parsed = new WeakMap<JsonObject, readonly LetterRange[]>();

  /** The actions that change dead letters now, by their group. They never reject. */
  readonly #running = new Map<string, Promise<unknown>>();

  constructor(deps: ConfigDependencies, tables: Tables) {
    super(deps, 'gantryReplayed.json');
    this.#tables = tables;
  }

  runningAction(group: string): Promise<unknown> | undefined {
    return this.#running.get(group);
  }

  /** Runs an action on the dead letters of a group. The caller has made sure that no other is running. */
  async alone(group: string, action: () => Promise<void>): Promise<void> {
    const running = action().finally(() => this.#running.delete(group));
    this.#running.set(
      group,
      running.catch(() => {}),
    );
    await running;
  }

  /** Returns the queue offset at which the next replay begins. */
  start(group: string, queueId: number): number {
    const { offsets, store } = this.#tables;
    const topic = dlqTopic(group);
    return Math.max(offsets.query(REPLAY_GROUP_PREFIX + group, topic, queueId), store.minOffsetInQueue(topic, queueId));
  }

  /** Returns the settled letters from the queue offset `from` on. */
  settled(group: string, queueId: number, from: number = this.start(group, queueId)): SettledLetters {
    const entry = this.entry(`${group}@${queueId}`);
    const ranges = entry === undefined ? [] : this.#rangesOf(entry);
    return new SettledLetters(this.#stillValid(dlqTopic(group), queueId, ranges, from));
  }

  isSettled(group: string, letter: LetterPlace & { readonly queueId: number }): boolean {
    return letter.queueOffset < this.start(group, letter.queueId) || this.settled(group, letter.queueId).has(letter);
  }

  /** Settles letters, and advances the offset over those at its front. The ranges must ascend. */
  add(group: string, queueId: number, added: readonly LetterRange[]): void {
    const { groups, offsets } = this.#tables;
    const topic = dlqTopic(group);
    const start = this.start(group, queueId);
    const all = [...this.settled(group, queueId, 0).ranges, ...this.#stillValid(topic, queueId, added, start)];
    const ranges = joined(all, (range) => this.#endsAsSaved(topic, queueId, range));
    this.#save(group, queueId, ranges);
    const front = new SettledLetters(ranges).rangeAt(start);
    const reader = REPLAY_GROUP_PREFIX + group;
    if (front === undefined || !this.#endsAsSaved(topic, queueId, front)) return;
    // If the group may not be created, the range stays in the table. That is no fault, so no refusal is reported.
    if (groups.findOrDefault(reader) && groups.findOrCreate(reader)) {
      offsets.commit('dashboard', reader, topic, queueId, front[1] + 1);
    }
  }

  /**
   * Forgets the ranges that the offset has passed, so that a reset of that offset replays their letters again. The offset
   * must be durable first, or a crash would bring those letters back. `whenCopied` waits until the slaves have it.
   */
  async forgetPassed(group: string, queueId: number, whenCopied: () => Promise<unknown>): Promise<void> {
    const { offsets } = this.#tables;
    const passed = this.start(group, queueId);
    const entry = this.entry(`${group}@${queueId}`);
    if (entry === undefined || (this.#rangesOf(entry)[0]?.[0] ?? 0) >= passed) return;
    offsets.reportAsChange(REPLAY_GROUP_PREFIX + group, dlqTopic(group));
    await Promise.all([offsets.saved(), whenCopied()]);
    this.#save(group, queueId, this.settled(group, queueId, Math.min(passed, this.start(group, queueId))).ranges);
  }

  #rangesOf(entry: JsonObject): readonly LetterRange[] {
    const ranges = this.#parsed.getOrInsertComputed(entry, rangesIn);
    return ranges;
  }

  #save(group: string, queueId: number, ranges: readonly LetterRange[]): void {
    this.set(`${group}@${queueId}`, ranges.length === 0 ? undefined : entryOf(ranges));
  }

  /** Leaves out what lies before `from`, in a deleted topic, or in a part of the log that has been truncated. */
  #stillValid(topic: string, queueId: number, ranges: readonly LetterRange[], from: number): LetterRange[] {
    const deletedBelow = this.#tables.store.deletedBelow(topic);
    const valid = ranges.filter(([, last, physicalOffset]) => last >= from && physicalOffset >= deletedBelow);
    // A truncation removes only the end of a queue, so all ranges before an intact range are intact too.
    while (valid.length > 0 && !this.#endsAsSaved(topic, queueId, valid.at(-1)!)) valid.pop();
    const [front] = valid;
    if (front !== undefined && front[0] < from) valid[0] = [from, front[1], front[2]];
    return valid;
  }

  /** Returns whether the last letter of a range is still the letter that was settled. */
  #endsAsSaved(topic: string, queueId: number, [, last, physicalOffset]: LetterRange): boolean {
    const { store } = this.#tables;
    if (last >= store.maxOffsetInQueue(topic, queueId)) return false;
    // The local queue no longer knows a letter that is only in the cold tier, where nothing is truncated.
    if (physicalOffset < store.watermarks.minimum) return true;
    const offsetAt = (position: number): number => store.offsetAtPosition(topic, queueId, position);
    return offsetAt(physicalOffset) === last && offsetAt(physicalOffset + 1) === last + 1;
  }
}

function rangesIn(entry: JsonObject): LetterRange[] {
  const ranges = Object.entries(entry).map(([key, physicalOffset]): LetterRange => {
    const [first, last = first] = key.split('-').map(Number);
    return [first!, last!, Number(physicalOffset)];
  });
  return ranges.filter((range) => range.every(Number.isSafeInteger)).sort((a, b) => a[0] - b[0]);
}

function entryOf(ranges: readonly LetterRange[]): JsonObject {
  return Object.fromEntries(
    ranges.map(([first, last, physicalOffset]) => [first === last ? `${first}` : `${first}-${last}`, physicalOffset]),
  );
}

/**
 * Sorts ranges, and joins those that touch. A joined range forgets the physical offset at which its first part ended, so
 * that part must be intact. An earlier version may have kept a single letter that a truncation has replaced.
 */
function joined(ranges: LetterRange[], isIntact: (range: LetterRange) => boolean): LetterRange[] {
  const result: LetterRange[] = [];
  for (const range of ranges.sort((a, b) => a[0] - b[0] || a[1] - b[1])) {
    const before = result.at(-1);
    if (before === undefined || before[1] + 1 < range[0]) result.push(range);
    else if (range[1] < before[1]) continue;
    else result[result.length - 1] = isIntact(before) ? [before[0], range[1], range[2]] : range;
  }
  return result;
}
