// Finds the slaves that would hold up all sends again and again, although they never lag for haMaxTimeSlaveNotCatchup:
// one whose link keeps failing, and one that is far slower than the others. sync-state.ts leaves them out of a set that
// can spare them. A verdict outlives the slave's connections, and ends after a time without new evidence.
//
// A stall is a lag of over half of haMaxTimeSlaveNotCatchup. After three stalls in a row, a slave stays out until it
// has had none for five times that setting. A slow slave returns when it has kept up for as long, or at once if it is
// needed. That time doubles with each relapse, up to 16-fold.

import { durationText, type Logger } from '../../../common/index.ts';
import type { MessageStoreConfig } from '../../../store/index.ts';

/** A slave is a laggard once it has stalled this often, each time soon after the last. */
const MAX_STALLS = 3;
/** Evidence is forgotten after this many times haMaxTimeSlaveNotCatchup. */
const MEMORY = 5;
/**
 * That time doubles whenever a slow slave relapses, up to this factor. So a slow slave that has seemed healthy only for
 * lack of messages does not join and leave the set all the time.
 */
const MAX_RELAPSE_FACTOR = 16;

export class Laggards {
  readonly #config: MessageStoreConfig;
  readonly #logger: Logger;
  readonly #stalls = new Map<number, { count: number; atMs: number; isOver: boolean }>();
  readonly #slow = new Map<number, { factor: number; untilMs: number }>();

  constructor(config: MessageStoreConfig, logger: Logger) {
    this.#config = config;
    this.#logger = logger;
  }

  /** A lag above this is a stall. */
  get stallMs(): number {
    return this.#config.haMaxTimeSlaveNotCatchup / 2;
  }

  get #memoryMs(): number {
    return MEMORY * this.#config.haMaxTimeSlaveNotCatchup;
  }

  has(id: number, now: number): boolean {
    return (this.#stalls.get(id)?.count ?? 0) >= MAX_STALLS || this.isSlow(id, now);
  }

  isSlow(id: number, now: number): boolean {
    return now < (this.#slow.get(id)?.untilMs ?? now);
  }

  /** Counts the times that a connected slave has fallen behind. */
  noteLag(id: number, lagMs: number, hasCaughtUp: boolean, now: number): void {
    const stalls = this.#stalls.get(id);
    if (lagMs > this.stallMs && Number.isFinite(lagMs)) {
      const count = (stalls?.count ?? 0) + Number(stalls?.isOver !== false);
      if (count === MAX_STALLS && stalls?.isOver) this.#warn(id, 'keeps stalling', this.#memoryMs);
      this.#stalls.set(id, { count, atMs: now, isOver: false });
    } else if (stalls !== undefined) {
      stalls.isOver ||= hasCaughtUp;
      if (now - stalls.atMs > this.#memoryMs) this.#stalls.delete(id);
    }
  }

  /** Notes that each recent acknowledgement of a slave has taken `ms`, while enough others were far faster. */
  noteSlow(id: number, ms: number, now: number): void {
    const slow = this.#slow.getOrInsertComputed(id, () => ({ factor: 1, untilMs: Number.NEGATIVE_INFINITY }));
    if (now >= slow.untilMs) {
      const isRelapse = now - slow.untilMs < MAX_RELAPSE_FACTOR * this.#memoryMs;
      slow.factor = isRelapse ? Math.min(MAX_RELAPSE_FACTOR, 2 * slow.factor) : 1;
      const what = `takes ${durationText(ms)} for each acknowledgement, so its disk or its link is slow`;
      this.#warn(id, what, slow.factor * this.#memoryMs);
    }
    slow.untilMs = now + slow.factor * this.#memoryMs;
  }

  #warn(id: number, what: string, ms: number): void {
    this.#logger.warn(
      `the slave ${id} ${what}; unless it is needed, it stays out of the sync state set until it has kept up for ${ms} ms`,
    );
  }
}
