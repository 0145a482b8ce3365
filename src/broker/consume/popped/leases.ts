// A lease is a pop whose invisible time the consumer keeps renewing while its handler runs. No consumer can renew a
// lease while there is no master. So a broker that becomes master grants a grace period, during which earlier leases
// don't expire.

import { type Clock, isSlaveRole, noteMoment, type Timer } from '../../../common/index.ts';
import type { MessageStore } from '../../../store/index.ts';

const GRACE_MS = 5000;
/**
 * For this long after it has become master, a broker accepts the receipts of ordered pops that it has no record of
 * (pending/adoption.ts).
 */
export const ADOPTION_MS = 60_000;

export class Leases {
  /**
   * The end of the log when this broker became master. A former master can have delivered only records before this
   * offset.
   */
  inheritedTo = 0;
  readonly #clock: Clock;
  readonly #store: MessageStore;
  readonly #onGraceEnd: () => void;
  /**
   * The wall-clock times at which this broker became master, and at which its grace period ended. During that period,
   * consumers may still renew their expired leases on messages that they popped earlier.
   */
  #leadMs = (): number => Number.NEGATIVE_INFINITY;
  #graceEndMs = (): number => 0;
  /**
   * The timer that ends the grace period, in which a new master lets consumers renew their expired leases on popped
   * messages. It is undefined outside that period.
   */
  #timer: Timer | undefined;
  #knowsAllPops: boolean;

  constructor({ clock, store }: { readonly clock: Clock; readonly store: MessageStore }, onGraceEnd: () => void) {
    this.#clock = clock;
    this.#store = store;
    this.#onGraceEnd = onGraceEnd;
    this.#knowsAllPops = store.recovery.clean && !isSlaveRole(store.config.brokerRole);
  }

  start(): void {
    this.inheritedTo = this.#store.watermarks.wrote;
    if (this.inheritedTo === 0) return;
    this.#leadMs = noteMoment(this.#clock);
    this.#timer = this.#clock.after(GRACE_MS, () => {
      this.#timer = undefined;
      this.#graceEndMs = noteMoment(this.#clock);
      this.#onGraceEnd();
    });
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#knowsAllPops = false;
  }

  /** Whether this broker's record of ordered pops may be outdated, because of a crash or a failover. */
  get mayLackPops(): boolean {
    return !this.#knowsAllPops && this.inheritedTo > 0;
  }

  /**
   * Whether the grace period after a crash or a failover is running, in which consumers may still renew ordered pops
   * that this broker has no record of.
   */
  get awaitsUnknown(): boolean {
    return this.#timer !== undefined && !this.#knowsAllPops;
  }

  /** Returns whether a pop was made before this broker became master. */
  isInherited(popTime: number): boolean {
    return popTime <= this.#leadMs();
  }

  /**
   * Returns whether a lease (a pop that its consumer keeps renewing) must not expire now, because it began before this
   * broker became master and the grace period for renewing it is still running.
   */
  protects(popTime: number): boolean {
    return this.#timer !== undefined && popTime <= this.#leadMs();
  }

  /**
   * Returns whether a new master's grace period keeps a lease (a pop that its consumer keeps renewing) from expiring,
   * for a caller that has read the stored renewals and acknowledgements only up to the time `knownMs`. The lease stays
   * protected until that caller has read past the end of the grace period.
   */
  protectedAt(popTime: number, knownMs: number): boolean {
    return popTime <= this.#leadMs() && (this.#timer !== undefined || knownMs < this.#graceEndMs());
  }

  mayAdopt(popTime: number): boolean {
    return !this.#knowsAllPops && popTime <= this.#leadMs() && this.#clock.now() - this.#leadMs() < ADOPTION_MS;
  }
}
