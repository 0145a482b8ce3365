// The pops of one queue that still have unacknowledged messages. Only diagnosis uses this, so it need not be
// exact, and it is not saved.

import type { ChangeReason, Handout } from '../account/open-message.ts';
import { OpenMessage } from '../account/open-message.ts';

/** An entry is dropped this long after its messages were to come back, in case their return was never reported. */
const STALE_MS = 60_000;

/** The messages of one check point. `offset` is that of the first. Their attempts are counted in their records. */
class OpenPop extends OpenMessage {
  /** A change of the invisible time gives a message a new pop time, but keeps this. */
  receivedMs: number = Number.POSITIVE_INFINITY;

  override get sinceMs(): number {
    return this.receivedMs;
  }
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

  add(offset: number, count: number, handout: Handout, reason?: ChangeReason, sinceMs: number = handout.popTime): void {
    const pops = reason?.kind === 'failure' ? this.#failed : this.#held;
    const pop = new OpenPop(offset);
    const other = pops.get(handout.popTime);
    pop.deliver(handout);
    if (reason !== undefined) pop.change(reason, pop.dueMs);
    pop.count = count + (other?.count ?? 0);
    pop.offset = Math.min(offset, other?.offset ?? offset);
    pop.receivedMs = Math.min(sinceMs, other?.receivedMs ?? sinceMs);
    pop.dueMs = Math.max(pop.dueMs, other?.dueMs ?? 0);
    pops.set(handout.popTime, pop);
  }

  /** Removes messages of a pop. Returns that pop if a consumer still had them. */
  remove(popTime: number, count: number): OpenMessage | undefined {
    const pops = this.#held.has(popTime) ? this.#held : this.#failed;
    const pop = pops.get(popTime);
    if (pop === undefined) return undefined;
    pop.count -= count;
    if (pop.count <= 0) pops.delete(popTime);
    return pops === this.#held ? pop : undefined;
  }

  list(): OpenMessage[] {
    return [...this.#held.values(), ...this.#failed.values()];
  }

  clear(): void {
    this.#held.clear();
    this.#failed.clear();
  }

  dropStale(now: number): void {
    for (const pops of [this.#held, this.#failed]) {
      for (const [popTime, { dueMs }] of pops) if (dueMs + STALE_MS < now) pops.delete(popTime);
    }
  }
}
