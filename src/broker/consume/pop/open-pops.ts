// The pops of one queue that still have unacknowledged messages. Only diagnosis uses this, so it need not be
// exact, and it is not saved.

import { sumBy } from '../../../common/index.ts';
import type { Channel } from '../../../remoting/index.ts';

/** An entry is dropped this long after its messages were to come back, in case their return was never reported. */
const STALE_MS = 60_000;

export type Consumer = Pick<Channel, 'isOpen' | 'remoteAddress'>;

interface OpenPop {
  readonly popTime: number;
  readonly consumer: Consumer;
  /** When the messages were received. A change of their invisible time gives them a new pop time, but keeps this. */
  sinceMs: number;
  readonly hasFailed: boolean;
  count: number;
  /** The queue offset of the pop's first message. */
  offset: number;
  /** The wall-clock time at which its messages become visible again. */
  untilMs: number;
}

/** Both maps have the pop time as their key, since that is what acknowledgements and check points name. */
export class OpenPops {
  /** A consumer has these messages. */
  readonly #held = new Map<number, OpenPop>();
  /** A consumer has reported these as failed, and they wait for their retry. */
  readonly #failed = new Map<number, OpenPop>();

  /** When the consumer had received the newest of the messages that it has acknowledged. */
  newestDoneSinceMs = 0;
  lastDoneMs = 0;
  /** When the lease ends that was renewed last. */
  leasedUntilMs = 0;

  add(
    popTime: number,
    offset: number,
    count: number,
    untilMs: number,
    consumer: Consumer,
    hasFailed = false,
    sinceMs: number = popTime,
  ): void {
    const pops = hasFailed ? this.#failed : this.#held;
    const pop = pops.get(popTime);
    if (pop === undefined) pops.set(popTime, { popTime, consumer, sinceMs, hasFailed, count, offset, untilMs });
    else {
      pop.count += count;
      pop.offset = Math.min(pop.offset, offset);
      pop.sinceMs = Math.min(pop.sinceMs, sinceMs);
      pop.untilMs = Math.max(pop.untilMs, untilMs);
    }
  }

  /** Removes messages of a pop. Returns that pop if a consumer still had them. */
  remove(popTime: number, count: number): OpenPop | undefined {
    const pops = this.#held.has(popTime) ? this.#held : this.#failed;
    const pop = pops.get(popTime);
    if (pop === undefined) return undefined;
    pop.count -= count;
    if (pop.count <= 0) pops.delete(popTime);
    return pops === this.#held ? pop : undefined;
  }

  /** Returns the pop that a connected consumer has had for longest, among those that are still invisible. */
  oldestHeld(now: number): OpenPop | undefined {
    let oldest: OpenPop | undefined;
    for (const pop of this.#held.values())
      if (pop.untilMs > now && pop.consumer.isOpen && pop.sinceMs < (oldest?.sinceMs ?? now)) oldest = pop;
    return oldest;
  }

  /** Returns the pops that begin at or before a queue offset, ordered by their offsets. */
  upTo(offset: number): OpenPop[] {
    const all = [...this.#held.values(), ...this.#failed.values()];
    return all.filter((pop) => pop.offset <= offset).sort((a, b) => a.offset - b.offset);
  }

  clear(): void {
    this.#held.clear();
    this.#failed.clear();
  }

  dropStale(now: number): void {
    for (const pops of [this.#held, this.#failed]) {
      for (const [popTime, { untilMs }] of pops) if (untilMs + STALE_MS < now) pops.delete(popTime);
    }
  }

  /** The lowest offset that a consumer may still have, or undefined if none has a message. */
  get firstHeld(): number | undefined {
    return lowestOffset(this.#held);
  }

  /** The lowest offset that may wait for its retry. */
  get firstFailed(): number | undefined {
    return lowestOffset(this.#failed);
  }

  get retrying(): number {
    return sumBy(this.#failed.values(), ({ count }) => count);
  }
}

function lowestOffset(pops: ReadonlyMap<number, OpenPop>): number | undefined {
  let first: number | undefined;
  for (const { offset } of pops.values()) first = Math.min(offset, first ?? offset);
  return first;
}
