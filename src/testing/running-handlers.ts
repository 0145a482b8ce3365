// A handler takes real time, in which a test clock may pass its lease many times. So the clock waits briefly for it.

import type { Broker } from '../broker/index.ts';
import { pause, sumBy, systemClock } from '../common/index.ts';

/** A handler that takes longer is assumed to be held by the test, and so are its further attempts. */
const MAX_HANDLER_MS = 1000;
const MAX_TOTAL_MS = 3000;

export class RunningHandlers {
  readonly #brokers: readonly Broker[];
  #leftMs = MAX_TOTAL_MS;
  #delivered = -1;

  constructor(brokers: readonly Broker[]) {
    this.#brokers = brokers;
  }

  /** Waits for the handlers whose leases would expire before the brokers' time `targetMs`. */
  async ended(targetMs: number): Promise<void> {
    const delivered = sumBy(this.#brokers, ({ internals }) => internals.stats.getMessages);
    if (delivered === this.#delivered || this.#leftMs <= 0) return;
    this.#delivered = delivered;
    const began = systemClock.monotonic();
    let movedAt = began;
    let last = '';
    for (let running = this.#leases(targetMs); running !== ''; running = this.#leases(targetMs)) {
      const now = systemClock.monotonic();
      if (running !== last) [last, movedAt] = [running, now];
      if (now - movedAt >= MAX_HANDLER_MS) this.#leftMs = 0;
      if (now - began >= this.#leftMs) break;
      await pause(systemClock, 2);
    }
    this.#leftMs -= systemClock.monotonic() - began;
  }

  /** Returns a text that changes whenever a handler begins or ends, and is empty if none runs. */
  #leases(targetMs: number): string {
    let text = '';
    for (const { clock, offsets, pop } of this.#brokers.map(({ internals }) => internals)) {
      for (const { committed, group, topic } of offsets.entries()) {
        const unfinished = [...committed.keys()].flatMap(
          (queueId) => pop.pending.queries.of({ group, queueId, topic })?.unfinished ?? [],
        );
        for (const one of unfinished) {
          if (one.isLeased && one.isHeld(clock.now()) && one.dueMs <= targetMs && one.holder?.isOpen) {
            text += `${one.offset}+${one.count} `;
          }
        }
      }
    }
    return text;
  }
}
