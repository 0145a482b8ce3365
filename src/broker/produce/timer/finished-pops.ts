// The check point of a pop and its acknowledgements wait in the timer. If every message is acknowledged, the revive
// service would only read, match and drop them. So the timer drops them itself, without reading or storing them again.
//
//   last acknowledgement ─► `add` ─► the check point's slot begins ─► are the acknowledgements durable?
//                                                                     ├ yes: drop it, and drop them a second later
//                                                                     └ no: forward all of them
//
// A record is dropped only if it is listed here, by the offset at which it ends in the log. So any record that this
// broker does not know or has forgotten is forwarded. Acknowledgements are dropped only after their check point was
// dropped, and the timer saves its progress in the order of the slots. So after a crash, the revive service never gets
// a check point without its acknowledgements. At worst it gets acknowledgements without their check point, which is
// harmless.

import { newSet } from '../../../common/index.ts';
import { ACK_TIME_INTERVAL_MS } from '../../../message/index.ts';
import type { BrokerEvents, OfPop } from '../../base/broker-events.ts';
import type { DueUnits } from './due-units.ts';

/**
 * Limits the memory for remembering fully acknowledged pops, whose records the timer can drop. A pop with one
 * acknowledgement takes four numbers of 8 bytes. Beyond the limit, the records of further pops are forwarded to the
 * revive topic as usual.
 */
const MAX_NUMBERS = 2_700_000;
/**
 * A fully acknowledged pop is remembered so that the timer can drop its records, unless they are due more than this far
 * ahead. Such a pop would occupy memory that many shorter pops could use in that time.
 */
const MAX_WAIT_MS = 3_600_000;

/**
 * The fully acknowledged pops whose check points wait in one slot of the timer wheel. They are packed into flat arrays,
 * since a slot may have very many pops.
 */
interface SlotPops {
  /**
   * For each pop, in sequence: the log offset at which its check point ends, its revive queue id, the number of its
   * acknowledgements, and the end offset of each acknowledgement.
   */
  readonly numbers: number[];
  readonly owners: OfPop[];
}

export class FinishedPops {
  readonly #waiting = new Map<number, SlotPops>();
  /**
   * The log offsets at which the records of fully acknowledged pops end, by slot of the timer wheel. The timer drops
   * these records. The offsets are remembered until the slot is finished, because a failed delivery of the slot is
   * repeated.
   */
  readonly #dropped = new Map<number, Set<number>>();
  #numbers = 0;
  /**
   * Check points up to this log offset are always forwarded to the revive topic, even if they seem fully acknowledged,
   * because a truncation may have removed their acknowledgements.
   */
  #intactFrom = 0;
  /**
   * The last slot of the timer wheel whose delivery has begun. No further pop in it is marked for dropping, even if
   * that delivery fails and is repeated, because some of its check points may already be in the revive topic.
   */
  #begunMs = 0;

  /**
   * Remembers a fully acknowledged pop whose check point waits in the timer wheel's slot `slotMs`, so that the timer
   * can drop its records. `ackEnds` must be ascending. `openFromMs` is the first slot whose delivery has not begun, and
   * a pop in an earlier slot is ignored.
   */
  add(
    slotMs: number,
    openFromMs: number,
    checkPointEnd: number,
    ackEnds: readonly number[],
    owner: OfPop,
    reviveQueueId: number,
  ): void {
    if (slotMs < openFromMs || slotMs <= this.#begunMs || slotMs > openFromMs + MAX_WAIT_MS) return;
    if (checkPointEnd <= this.#intactFrom || this.#numbers >= MAX_NUMBERS) return;
    const { numbers, owners } = this.#waiting.getOrInsertComputed(slotMs, noPops);
    owners.push(owner);
    numbers.push(checkPointEnd, reviveQueueId, ackEnds.length);
    for (const end of ackEnds) numbers.push(end);
    this.#numbers += 3 + ackEnds.length;
  }

  /**
   * Called when the delivery of a slot of the timer wheel begins. Returns the end offsets of the slot's records that
   * can be dropped, because they belong to fully acknowledged pops. Dropped records are reported to `events` as read,
   * because alerts compare the number of revive records that were read with the number that were written.
   */
  begin(slotMs: number, due: DueUnits, safeEnd: number, events?: BrokerEvents): ReadonlySet<number> | undefined {
    this.#begunMs = slotMs;
    for (const earlierMs of this.#dropped.keys()) if (earlierMs < slotMs) this.#dropped.delete(earlierMs);
    const pops = this.#take(slotMs);
    if (pops === undefined) return this.#dropped.get(slotMs);
    const { numbers, owners } = pops;
    // Only pops whose check point is really in this slot of the timer wheel are dropped. If the timer read a check
    // point after its due time, it has already forwarded it to the revive topic, so the acknowledgements must follow.
    const present = new Set<number>();
    for (let i = 0; i < due.count; i++) present.add(due.offsets[i]! + due.sizes[i]!);
    const checkPoints = this.#droppedIn(slotMs);
    const acks = this.#droppedIn(slotMs + ACK_TIME_INTERVAL_MS);
    for (let pop = 0, at = 0, next = 0; at < numbers.length; pop++, at = next) {
      next = at + 3 + numbers[at + 2]!;
      if (!present.has(numbers[at]!) || numbers[next - 1]! > safeEnd) continue;
      const reviveQueueId = numbers[at + 1]!;
      checkPoints.add(numbers[at]!);
      events?.reviveRead(owners[pop]!, 'CK', reviveQueueId);
      for (let i = at + 3; i < next; i++) {
        acks.add(numbers[i]!);
        events?.reviveRead(owners[pop]!, 'ACK', reviveQueueId);
      }
    }
    return checkPoints;
  }

  /**
   * Forgets all fully acknowledged pops. Must be called at a change of role, and after a truncation, because new
   * records may then end at the same offsets.
   */
  forget(logEnd: number): void {
    this.#waiting.clear();
    this.#dropped.clear();
    this.#numbers = 0;
    this.#begunMs = 0;
    this.#intactFrom = logEnd;
  }

  /**
   * Removes and returns the fully acknowledged pops of a slot of the timer wheel, and discards those of earlier slots.
   * An earlier slot can be left over if all its records were read late and bypassed the wheel, so that the timer
   * skipped the slot.
   */
  #take(slotMs: number): SlotPops | undefined {
    const own = this.#waiting.get(slotMs);
    for (const [otherMs, { numbers }] of this.#waiting) {
      if (otherMs > slotMs) continue;
      this.#waiting.delete(otherMs);
      this.#numbers -= numbers.length;
    }
    return own;
  }

  #droppedIn(slotMs: number): Set<number> {
    return this.#dropped.getOrInsertComputed(slotMs, newSet);
  }
}

function noPops(): SlotPops {
  return { numbers: [], owners: [] };
}
