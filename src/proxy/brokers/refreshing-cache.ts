// Caches what other servers have answered. An entry that is in use is refreshed in the background, so no caller waits.
// An entry that nobody has used for a while is looked up again before it is served, because it may describe something
// that has since been deleted.

import { type Clock, setNewest } from '../../common/index.ts';
import { briefly } from './briefly.ts';

interface Entry<T> {
  value: T | undefined;
  askedAt: number;
  asking: Promise<T | undefined> | undefined;
}

/** Looks a name up. Undefined means that it does not exist. `before` is the cached value. */
type Ask<T> = (name: string, before: T | undefined) => Promise<T | undefined>;

/** Clients can make up any number of names. */
const MAX_ENTRIES = 20_000;
/** After this many refresh periods without a look-up, an entry is looked up again before it is served. */
const MAX_UNUSED_PERIODS = 2;

export class RefreshingCache<T> {
  readonly #clock: Clock;
  readonly #refreshMs: number;
  readonly #ask: Ask<T>;
  /** The entries are in the order of their last look-ups. */
  readonly #entries = new Map<string, Entry<T>>();

  constructor(clock: Clock, refreshMs: number, ask: Ask<T>) {
    this.#clock = clock;
    this.#refreshMs = refreshMs;
    this.#ask = ask;
  }

  /** Returns the cached value, if it can be served without waiting. */
  known(name: string): T | undefined {
    const entry = this.#entries.get(name);
    if (entry?.value === undefined) return undefined;
    const age = this.#clock.monotonic() - entry.askedAt;
    if (age >= MAX_UNUSED_PERIODS * this.#refreshMs) return undefined;
    if (age >= this.#refreshMs) this.#lookUp(name, entry).catch(() => {});
    return entry.value;
  }

  /**
   * Looks the name up now. If that fails or is slow, the cached value is returned. It rejects only if no value is
   * cached.
   */
  async fresh(name: string): Promise<T | undefined> {
    const entry = this.#entries.get(name) ?? { value: undefined, askedAt: 0, asking: undefined };
    const asking = this.#lookUp(name, entry);
    if (entry.value === undefined) return await asking;
    await briefly(this.#clock, asking);
    return entry.value;
  }

  #lookUp(name: string, entry: Entry<T>): Promise<T | undefined> {
    if (entry.asking !== undefined) return entry.asking;
    entry.askedAt = this.#clock.monotonic();
    setNewest(this.#entries, name, entry, MAX_ENTRIES);
    entry.asking = this.#ask(name, entry.value)
      .then((value) => (entry.value = value))
      .finally(() => {
        entry.asking = undefined;
        if (entry.value === undefined && this.#entries.get(name) === entry) this.#entries.delete(name);
      });
    return entry.asking;
  }
}
