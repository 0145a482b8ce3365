// Knows what an operator has purged from a store's saved tables, for a reader without a broker.

import { attempt, type JsonObject, newMap } from '../../common/index.ts';
import { PURGED_MARK } from '../../protocol/index.ts';
import { groupAt } from './layouts.ts';
import { boundsIn, PurgedMessages } from './purged-messages.ts';
import { entriesOf } from './topic-entries.ts';

/** The entries of the table of consumer offsets, by `topic@group`. */
type OffsetEntries = Iterable<readonly [string, JsonObject]>;

/** Returns the offsets before which one of `marks` hides the messages, by topic and queue. */
export function markedEnds(offsets: OffsetEntries, marks: readonly string[]): Map<string, Map<number, number>> {
  const ends = new Map<string, Map<number, number>>();
  for (const [key, entry] of offsets) {
    if (!marks.includes(key.slice(groupAt(key) + 1))) continue;
    const ofTopic = ends.getOrInsertComputed(key.slice(0, groupAt(key)), newMap);
    for (const [id, end] of Object.entries(entry)) {
      ofTopic.set(Number(id), Math.max(Number(end), ofTopic.get(Number(id)) ?? 0));
    }
  }
  return ends;
}

export class SavedPurges extends PurgedMessages {
  readonly table: PurgedMessages['table'];
  readonly #ends: ReadonlyMap<string, ReadonlyMap<number, number>>;

  /** `file` is the content of PURGES_FILE. `gantry store verify` reports one that is corrupt. */
  constructor(file: JsonObject | undefined, offsets: OffsetEntries) {
    super();
    const isReadable = ([, entry]: [string, JsonObject]): boolean => attempt(() => boundsIn(entry)) !== undefined;
    const entries = new Map([...entriesOf(file, 'table')].filter(isReadable));
    this.table = { size: entries.size, entry: (topic) => entries.get(topic) };
    this.#ends = markedEnds(offsets, [PURGED_MARK]);
  }

  endOf(topic: string, queueId: number): number {
    return this.#ends.get(topic)?.get(queueId) ?? 0;
  }
}
