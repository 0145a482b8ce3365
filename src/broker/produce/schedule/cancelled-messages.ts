// Keeps the messages of delay levels that an operator has cancelled (config/gantryCancelled.json). RocketMQ can't cancel
// them, so neither it nor an earlier version of Gantry heeds this table.
//
// The file maps "LEVEL QUEUE_OFFSET UNIQ_KEY" to `atMs`, the time of the cancellation, and `dueMs`.

import { GantryError } from '../../../common/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import { EntryTable } from '../../base/entry-table.ts';

const MAX_CANCELLED = 10_000;
/** An entry stays for this long after its message was due, for a level that is late and for `gantry trace`. */
const KEPT_MS = 7 * 86_400_000;

type Named = Pick<StoredMessage, 'messageId' | 'queueId' | 'queueOffset'>;

/** The id is part of the key, because a place is used again after a truncation of the log. */
const keyOf = ({ messageId, queueId, queueOffset }: Named): string => `${queueId + 1} ${queueOffset} ${messageId}`;

export class CancelledMessages extends EntryTable {
  /** Returns when a message of the schedule topic was cancelled, or undefined if it was not. */
  atMs(message: Named): number | undefined {
    const entry = this.size === 0 ? undefined : this.entry(keyOf(message));
    return entry && Number(entry['atMs']);
  }

  messages(): Array<Omit<Named, 'queueId'>> {
    return Array.from(this.keys(), (key) => {
      const [, queueOffset, ...id] = key.split(' ');
      return { queueOffset: Number(queueOffset), messageId: id.join(' ') };
    });
  }

  /** Returns the queue offsets of a level's cancelled messages. */
  offsetsAt(level: number): Set<number> {
    const ofLevel = [...this.keys()].filter((key) => key.startsWith(`${level} `));
    return new Set(ofLevel.map((key) => Number(key.split(' ')[1])));
  }

  /** @throws GantryError RESPONSE if the table is full. */
  add(message: Named, dueMs: number): void {
    const now = this.deps.clock.now();
    for (const key of [...this.keys()]) if (Number(this.entry(key)!['dueMs']) < now - KEPT_MS) this.set(key, undefined);
    const atMs = this.atMs(message);
    if (atMs === undefined && this.size >= MAX_CANCELLED) {
      throw new GantryError('RESPONSE', `at most ${MAX_CANCELLED} messages of delay levels can be cancelled in a week`);
    }
    this.set(keyOf(message), { atMs: atMs ?? now, dueMs });
  }
}
