// Keeps track of cancellations. When a client recalls a timed message, or an operator cancels it, a cancellation is
// stored: a record in the timer's topic that names the message in TIMER_DEL_UNIQKEY and goes into the same slot of the
// timer wheel. The cancellation is also noted here in memory, so that it takes effect even before the timer has read
// that record.

import { newMap } from '../../../common/index.ts';
import { PropertyBytes } from '../../../message/index.ts';
import { TimerMagic } from '../../../store/index.ts';
import type { DueUnits } from './due-units.ts';
import type { RecordFetch } from './record-fetch.ts';
import { deleteKey } from './timer-put.ts';
import { NO_TOPIC, TimerRecord } from './timer-record.ts';
import type { TimerState } from './timer-state.ts';

const { TIMER_DEL_UNIQKEY, TIMER_OUT_MS } = PropertyBytes;

export interface SlotCancellations {
  /**
   * The indexes of the cancellations among the entries of one slot of the timer wheel. A cancellation that is due
   * beyond the wheel's range, and only waits here to be stored again, is not included.
   */
  readonly units: ReadonlySet<number>;
  readonly keys: ReadonlySet<string>;
  /** For each cancellation that could be read, the destination topic of the message that it cancels. */
  readonly topics: readonly string[];
  /**
   * The physical offset of the last cancellation that can't be read from the cold tier at the moment, or -1. Any
   * message before this offset may be its target.
   */
  readonly unreadAt: number;
  /**
   * Whether an unreadable cancellation is due in a later slot of the timer wheel. The message that it cancels may
   * already have moved to that slot.
   */
  readonly hasUnreadRoll: boolean;
}

export class Cancellations {
  readonly #state: TimerState;
  readonly #fetch: RecordFetch;
  /**
   * The keys of cancelled messages that are not due yet, by slot of the timer wheel. The value is the log offset at
   * which the cancellation ends. A message from before a change of the precision can name any time within its slot.
   */
  readonly #cancelled = new Map<number, Map<string, number>>();

  constructor(state: TimerState, fetch: RecordFetch) {
    this.#state = state;
    this.#fetch = fetch;
  }

  /**
   * Notes that the message with `key`, in the timer wheel's slot `slotMs`, is cancelled. The cancellation's record is
   * in the log before the physical offset `logEnd`.
   */
  note(slotMs: number, key: string, logEnd: number): void {
    const keys = this.#cancelled.getOrInsertComputed(this.#state.tick(slotMs), newMap);
    keys.getOrInsert(key, logEnd);
  }

  /** Forgets the cancellations whose records were removed by a truncation of the log. */
  logTruncated(logEnd: number): void {
    for (const keys of this.#cancelled.values()) for (const [key, end] of keys) if (end > logEnd) keys.delete(key);
  }

  /** Returns the keys of the messages in a slot of the timer wheel whose cancellations have been noted in memory. */
  cancelledIn(slotMs: number): ReadonlyMap<string, number> | undefined {
    return this.#cancelled.get(this.#state.tick(slotMs));
  }

  /** Forgets the cancellations of a slot of the timer wheel after the slot has been delivered. */
  forget(slotMs: number): void {
    this.#cancelled.delete(slotMs);
  }

  /**
   * Reads the cancellations among the entries of a slot of the timer wheel, and returns the keys of the messages that
   * they cancel. Returns undefined if the slot has no cancellations.
   */
  async keysOf(due: DueUnits): Promise<SlotCancellations | undefined> {
    const only = due.having(TimerMagic.DELETE);
    if (only.count === 0) return undefined;
    const keys = new Set<string>();
    const topics: string[] = [];
    const units = new Set<number>();
    let unreadAt = -1;
    let hasUnreadRoll = false;
    const message = new TimerRecord();
    for (let from = 0, i = -1; from < only.count;) {
      const batch = await this.#fetch.read(only, from);
      for (let k = 0; k < batch.length; k++) {
        const missing = batch.open(k, message);
        i = due.positions.indexOf(only.positions[from + k]!, i + 1);
        const offset = due.offsets[i]!;
        const magic = due.magics[i]!;
        const isRoll = (magic & TimerMagic.ROLL) !== 0;
        if (missing === undefined ? rollsOn(this.#state, magic, message) : isRoll && !missing.isCold) continue;
        units.add(i);
        if (missing?.isCold) unreadAt = Math.max(unreadAt, offset);
        if (missing?.isCold && isRoll) hasUnreadRoll = true;
        if (missing !== undefined) continue;
        const key = message.properties.get(TIMER_DEL_UNIQKEY);
        // The key lacks its topic if it was stored before appendTopicForTimerDeleteKey was turned on.
        if (key !== undefined) keys.add(key).add(deleteKey(this.#state.config, message.realTopic.name, key));
        if (message.realTopic !== NO_TOPIC) topics.push(message.realTopic.name);
      }
      from += batch.length;
    }
    return { units, keys, topics, unreadAt, hasUnreadRoll };
  }
}

/**
 * Returns whether a message or a cancellation must be stored again, because it is due in a later slot of the timer
 * wheel. That is not done for a record that was postponed past its due time: the new record would be overdue and bypass
 * the wheel, so no cancellation could stop it.
 */
export function rollsOn(state: TimerState, magic: number, record: TimerRecord): boolean {
  return (magic & TimerMagic.ROLL) !== 0 && !(record.number(TIMER_OUT_MS) < state.progress.openFrom);
}
