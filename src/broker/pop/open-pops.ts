// The pops of one queue that still have unacknowledged messages. Only diagnosis uses this, so it need not be
// exact, and it is not saved.

import { sumBy } from '../../common/index.ts';

/** An entry is dropped this long after its messages were to come back, in case their return was never reported. */
const STALE_MS = 60_000;

interface OpenPop {
  readonly popTime: number;
  /** The `host:port` of the consumer. */
  readonly address: string;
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

  add(popTime: number, offset: number, count: number, untilMs: number, address: string, hasFailed = false): void {
    const pops = hasFailed ? this.#failed : this.#held;
    const pop = pops.get(popTime);
    if (pop === undefined) pops.set(popTime, { popTime, address, hasFailed, count, offset, untilMs });
    else {
      pop.count += count;
      pop.offset = Math.min(pop.offset, offset);
      pop.untilMs = Math.max(pop.untilMs, untilMs);
    }
  }

  /** Removes messages of a pop. Returns true if a consumer still had them. */
  remove(popTime: number, count: number): boolean {
    const pops = this.#held.has(popTime) ? this.#held : this.#failed;
    const pop = pops.get(popTime);
    if (pop === undefined) return false;
    pop.count -= count;
    if (pop.count <= 0) pops.delete(popTime);
    return pops === this.#held;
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
    let first: number | undefined;
    for (const { offset } of this.#held.values()) first = Math.min(offset, first ?? offset);
    return first;
  }

  get retrying(): number {
    return sumBy(this.#failed.values(), ({ count }) => count);
  }
}
