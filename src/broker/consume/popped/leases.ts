// A lease is a pop whose consumer renews it for as long as its handler runs. No consumer can do that while there is no
// master. So a broker that begins to lead grants a grace period, in which the leases of before don't expire.

import { type Clock, isSlaveRole, type Timer } from '../../../common/index.ts';
import type { MessageStore } from '../../../store/index.ts';

const GRACE_MS = 5000;
/** For this long, a new master adopts ordered pops that it has not heard of. */
export const ADOPTION_MS = 60_000;

export class Leases {
  /** The end of the log when this broker began to lead. No former master has delivered a later record. */
  inheritedTo = 0;
  readonly #clock: Clock;
  readonly #store: MessageStore;
  readonly #onGraceEnd: () => void;
  /** These two are wall-clock times. */
  #leadMs = Number.NEGATIVE_INFINITY;
  #graceEndMs = 0;
  /** It is set during the grace period. */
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
    this.#leadMs = this.#clock.now();
    this.#timer = this.#clock.after(GRACE_MS, () => {
      this.#timer = undefined;
      this.#graceEndMs = this.#clock.now();
      this.#onGraceEnd();
    });
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#knowsAllPops = false;
  }

  /** Whether a crash or a failover may have left this broker with an old state of ordered pops. */
  get mayLackPops(): boolean {
    return !this.#knowsAllPops && this.inheritedTo > 0;
  }

  /** Whether consumers may still report ordered pops that a crash or a failover has made this broker miss. */
  get awaitsUnknown(): boolean {
    return this.#timer !== undefined && !this.#knowsAllPops;
  }

  /** Whether a pop is from before this broker began to lead. */
  isInherited(popTime: number): boolean {
    return popTime <= this.#leadMs;
  }

  /** Returns whether the lease of a pop holds now, even if it is overdue. */
  protects(popTime: number): boolean {
    return this.#timer !== undefined && popTime <= this.#leadMs;
  }

  /** Works like `protects`, for a caller that has seen the renewals and acknowledgements up to `knownMs` only. */
  protectedAt(popTime: number, knownMs: number): boolean {
    return popTime <= this.#leadMs && (this.#timer !== undefined || knownMs < this.#graceEndMs);
  }

  mayAdopt(popTime: number): boolean {
    return !this.#knowsAllPops && popTime <= this.#leadMs && this.#clock.now() - this.#leadMs < ADOPTION_MS;
  }
}
