// Decides when the next sync starts under SYNC_FLUSH. One sync runs at a time. If the next one started immediately, it
// would miss the senders whose answers are just leaving, and two groups of senders would take turns for ever:
//
//    no hold   |== A ==|== B ==|== A ==|      each sender waits for two syncs
//    held      |== A and B ==|··|== A and B ==|
//
// So the next sync is held back until as many senders are waiting as at the end of the last one, but for at most
// 0.5 ms, and no longer than that sync took. If holding it back gains few senders, it is tried less often. A single
// sender never waits.

import type { Clock } from '../../../common/index.ts';
import type { AckQueue } from './ack-queue.ts';

/** A sync waits at most this long. Meanwhile the event loop looks for senders in every turn. */
const MAX_HOLD_MS = 0.5;
const MAX_POLLS = 200;
/** After a sync of more bytes than this, the next one starts immediately, since many senders share it anyway. */
const SMALL_SYNC_BYTES = 16 * 1024;
/** After waits in which too few senders came, up to this many syncs start without waiting. */
const MAX_SKIPS = 64;

/** The part of the CommitLog that group commit uses. */
export interface GroupCommitLog {
  readonly committed: number;
  readonly flushed: number;
  readonly unflushed: number;
  readonly syncing: boolean;
  readonly lastSyncMs: number;
  readonly lastSyncBytes: number;
  flush(): void;
}

export class GroupCommit {
  readonly #clock: Clock;
  readonly #log: GroupCommitLog;
  readonly #acks: AckQueue;
  /** The next sync waits until this time. With 0 it does not wait. */
  #holdUntil = 0;
  /** The number of waiting entries when the wait began, and the number that it waits for. */
  #waitedBefore = 0;
  #expected = 0;
  #polls = 0;
  #polling = false;
  #fruitless = 0;
  #skips = 0;
  readonly #poll = (): void => {
    this.#polling = false;
    this.committed();
  };

  constructor(clock: Clock, log: GroupCommitLog, acks: AckQueue) {
    this.#clock = clock;
    this.#log = log;
    this.#acks = acks;
  }

  /** Call this when more is written. It starts a sync, or lets it wait for more senders. */
  committed(): void {
    const log = this.#log;
    if (log.syncing || log.unflushed === 0) return;
    if (this.#holdUntil !== 0) {
      const missing = this.#expected - this.#acks.waitingForSync;
      if (missing > 0 && this.#polls < MAX_POLLS && this.#clock.monotonic() < this.#holdUntil) {
        if (!this.#polling) {
          this.#polling = true;
          this.#polls++;
          this.#clock.soon(this.#poll);
        }
        return;
      }
      this.#judge(missing);
    }
    log.flush();
  }

  /** Called when a sync has ended, before its answers leave. */
  ended(): void {
    this.#expected = this.#acks.waitingForSync;
    this.#acks.progress(this.#log.committed, this.#log.flushed);
    this.#waitedBefore = this.#acks.waitingForSync;
    this.#polls = 0;
    this.#holdUntil = 0;
    const released = this.#expected - this.#waitedBefore;
    if (this.#skips > 0) this.#skips--;
    else if (released > 0 && this.#expected > 1 && this.#log.lastSyncBytes <= SMALL_SYNC_BYTES) {
      this.#holdUntil = this.#clock.monotonic() + Math.min(MAX_HOLD_MS, this.#log.lastSyncMs);
    }
    this.committed();
  }

  /**
   * Ends a wait. If fewer than half of the expected senders came, the next few syncs don't wait. The number of such
   * syncs doubles each time this happens.
   */
  #judge(missing: number): void {
    this.#holdUntil = 0;
    if (missing * 2 <= this.#expected - this.#waitedBefore) {
      this.#fruitless = 0;
      return;
    }
    this.#fruitless = Math.min(this.#fruitless + 1, Math.log2(MAX_SKIPS));
    this.#skips = 2 ** this.#fruitless - 1;
  }
}
