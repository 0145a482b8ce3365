// Knows from where on the log is still needed, and by whom. The master finds that out (operate/retention/backlogs.ts).
//
//   retention ── a file is held ──► HeldLog ── wish ──► the master's Backlogs, directly or through the change feed
//   retention ◄── may it go? ────── HeldLog ◄── from ── the master's list of holders
//
// A slave does not know which messages are popped and unfinished. So it keeps its log from where its master needs it.

import { isSlaveRole } from '../../../common/index.ts';
import type { KeptLog } from '../../../protocol/index.ts';
import type { HeldRange, MessageStore, Readers, Removal } from '../../../store/index.ts';
import type { Holding } from '../../base/log-holder.ts';
import type { UnreadHolds } from './unread-holds.ts';

/** A master keeps one wish for itself, for its bucket and for each of its slaves. */
const MAX_WISHES = 32;

export class HeldLog implements Readers {
  /**
   * No message before this physical offset waits for anybody. It is 0 until the master has said so, and Infinity under
   * a master that does not hold unread messages.
   */
  from = 0;
  /** The holders that an operator must know of, the oldest first. A slave has none. */
  reported: readonly Holding[] = [];
  onWish: () => void = () => {};
  readonly #store: MessageStore;
  readonly #holds: UnreadHolds;
  readonly #wishes = new Map<number, HeldRange>();

  constructor(store: MessageStore, holds: UnreadHolds) {
    this.#store = store;
    this.#holds = holds;
    store.watchLog({
      truncated: () => {
        this.from = Math.min(this.from, store.watermarks.wrote);
      },
    });
  }

  /** Says which part of the log a replica must have in order to take over. */
  get kept(): KeptLog {
    const { config, isGiven, watermarks } = this.#store;
    // A master has all that it needs, even before it has listed the holders.
    const from = isSlaveRole(config.brokerRole) ? this.from : Math.max(this.from, watermarks.minimum);
    const heldFrom = isGiven('fileReservedTime') ? Number.POSITIVE_INFINITY : from;
    return { hours: config.fileReservedTime, bytes: config.gantryLocalReservedBytes, heldFrom };
  }

  hasUnread({ end, moves }: Removal): boolean {
    if (isSlaveRole(this.#store.config.brokerRole)) {
      if (end > this.from) return true;
      // Offsets reach a slave only behind the log. If its disk has no room for that, its own are out of date for good.
      if (this.#store.writeRefusal !== undefined && Number.isFinite(this.from)) return false;
    }
    return this.#holds.hasUnread(moves);
  }

  held(wish: HeldRange): void {
    if (this.#wishes.size >= MAX_WISHES) this.#wishes.clear();
    if (wish.isDiskShort || !this.#wishes.get(wish.start)?.isDiskShort) this.#wishes.set(wish.start, wish);
    this.onWish();
  }

  /** Returns and forgets the ranges that were wished away. A wish that still stands comes again within seconds. */
  takeWishes(): HeldRange[] {
    const wishes = [...this.#wishes.values()];
    this.#wishes.clear();
    return wishes;
  }
}
