// Keeps track of recalls. A client recalls a timed message to delete it before it is due. The recall is first stored
// as a "delete order": a message in the timer's topic that names the recalled message and goes into the same slot. It is
// then noted here in memory, so that it takes effect before the timer has read that order.

import { innerMap } from '../../../common/index.ts';
import { PropertyBytes } from '../../../message/index.ts';
import { TimerMagic } from '../../../store/index.ts';
import type { DueUnits } from './due-units.ts';
import type { RecordFetch } from './record-fetch.ts';
import { NO_TOPIC, TimerRecord } from './timer-record.ts';
import type { TimerState } from './timer-state.ts';

const { TIMER_DEL_UNIQKEY, TIMER_OUT_MS } = PropertyBytes;

export interface SlotCancellations {
  /** The indexes of the orders among the slot's units. An order that is on its way to a later slot is not one of them. */
  readonly units: ReadonlySet<number>;
  readonly keys: ReadonlySet<string>;
  /** The topic of each order that was read. */
  readonly topics: readonly string[];
  /** The last order that the bucket can't deliver now lies at this physical offset, and may name any message before it. */
  readonly unreadAt: number;
  /** Whether an unreadable order is due in a later slot. Its message may be there already. */
  readonly hasUnreadRoll: boolean;
}

export class Cancellations {
  readonly #state: TimerState;
  readonly #fetch: RecordFetch;
  /** The keys of recalled messages that are not due yet, by slot, each with the end of its delete order. */
  readonly #cancelled = new Map<number, Map<string, number>>();

  constructor(state: TimerState, fetch: RecordFetch) {
    this.#state = state;
    this.#fetch = fetch;
  }

  /** Notes a recall whose delete order is in the log below the physical offset `logEnd`. */
  note(slotMs: number, key: string, logEnd: number): void {
    const keys = innerMap(this.#cancelled, slotMs);
    if (!keys.has(key)) keys.set(key, logEnd);
  }

  /** Forgets the recalls whose delete orders were truncated. */
  logCut(logEnd: number): void {
    for (const keys of this.#cancelled.values()) for (const [key, end] of keys) if (end > logEnd) keys.delete(key);
  }

  /** Returns the keys in a slot that were recalled by handle. */
  cancelledIn(slotMs: number): ReadonlyMap<string, number> | undefined {
    return this.#cancelled.get(slotMs);
  }

  /** Removes the recalls of a slot that is delivered. */
  forget(slotMs: number): void {
    this.#cancelled.delete(slotMs);
  }

  /** Reads the keys that the delete orders of a slot name; undefined if the slot has no orders. */
  async keysOf(due: DueUnits): Promise<SlotCancellations | undefined> {
    const only = due.having(TimerMagic.DELETE);
    if (only.count === 0) return undefined;
    const keys = new Set<string>();
    const topics: string[] = [];
    const units = new Set<number>();
    let unreadAt = -1;
    let hasUnreadRoll = false;
    const message = new TimerRecord();
    for (let from = 0, i = -1; from < only.count; ) {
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
        if (key !== undefined) keys.add(key);
        if (message.realTopic !== NO_TOPIC) topics.push(message.realTopic.name);
      }
      from += batch.length;
    }
    return { units, keys, topics, unreadAt, hasUnreadRoll };
  }
}

/**
 * Returns whether a message or an order needs another round. One that was postponed past its due time does not: its
 * copy would be delivered without the wheel, where no order reaches it.
 */
export function rollsOn(state: TimerState, magic: number, record: TimerRecord): boolean {
  return (magic & TimerMagic.ROLL) !== 0 && !(record.number(TIMER_OUT_MS) < state.openFrom);
}
