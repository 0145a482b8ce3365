// Caches a value that comes from other servers. A server that does not answer must not hold up the page, so after a
// short wait the page gets the previous value.

import { type Clock, within } from '../../../common/index.ts';
import { Cached } from './cached.ts';

/** The wait is measured from the moment at which the servers were asked. */
const MAX_WAIT_MS = 1000;

export class Latest<T> {
  readonly #clock: Clock;
  readonly #cached: Cached<T>;
  #known: T | undefined;
  #askedAt = 0;
  #turns = 0;

  /** `make` must not fail. Without a `first` value, the first users wait for the servers however long it takes. */
  constructor(clock: Clock, make: () => Promise<T>, more: { first?: T; maxKeepMs?: number }) {
    this.#clock = clock;
    this.#known = more.first;
    const ask = async (): Promise<T> => {
      const turn = ++this.#turns;
      this.#askedAt = clock.monotonic();
      const value = await make();
      if (turn === this.#turns) this.#known = value;
      return value;
    };
    this.#cached = new Cached(clock, ask, more.maxKeepMs);
  }

  async get(): Promise<T> {
    const fresh = this.#cached.get();
    if (this.#known === undefined) return fresh;
    const leftMs = Math.max(0, this.#askedAt + MAX_WAIT_MS - this.#clock.monotonic());
    return (await within(this.#clock, leftMs, fresh, undefined)) ?? this.#known;
  }

  forget(): void {
    this.#cached.forget();
  }
}
