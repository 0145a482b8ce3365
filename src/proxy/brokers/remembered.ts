// A cache with expiry. A stale entry is still served while it is refreshed, so no caller waits.

import type { Clock } from '../../common/index.ts';

interface Entry<T> {
  value: Promise<T | undefined>;
  /** What `value` has resolved to. */
  known?: T;
  askedAt: number;
  isAsking: boolean;
}

/** Limits the cache, because clients can make up any number of names. */
const MOST_ENTRIES = 20_000;

export class Remembered<T> {
  readonly #clock: Clock;
  readonly #refreshMs: number;
  readonly #ask: (name: string) => Promise<T | undefined>;
  readonly #entries = new Map<string, Entry<T>>();

  constructor(clock: Clock, refreshMs: number, ask: (name: string) => Promise<T | undefined>) {
    this.#clock = clock;
    this.#refreshMs = refreshMs;
    this.#ask = ask;
  }

  /** Rejects if the lookup fails and nothing is cached. Negative results are not cached. */
  get(name: string): Promise<T | undefined> {
    return this.#refreshed(name)?.value ?? this.#first(name);
  }

  /** The cached value, if there is one. */
  known(name: string): T | undefined {
    return this.#refreshed(name)?.known;
  }

  #refreshed(name: string): Entry<T> | undefined {
    const entry = this.#entries.get(name);
    if (entry?.isAsking === false && this.#clock.monotonic() - entry.askedAt >= this.#refreshMs)
      void this.#again(name, entry);
    return entry;
  }

  #first(name: string): Promise<T | undefined> {
    if (this.#entries.size >= MOST_ENTRIES) this.#entries.delete(this.#entries.keys().next().value!);
    const entry: Entry<T> = { value: this.#ask(name), askedAt: this.#clock.monotonic(), isAsking: false };
    this.#entries.set(name, entry);
    const forget = (): void => {
      if (this.#entries.get(name) === entry) this.#entries.delete(name);
    };
    entry.value.then((value) => {
      if (value === undefined) forget();
      else entry.known ??= value;
    }, forget);
    return entry.value;
  }

  async #again(name: string, entry: Entry<T>): Promise<void> {
    entry.isAsking = true;
    entry.askedAt = this.#clock.monotonic();
    try {
      const value = await this.#ask(name);
      if (value === undefined) this.#entries.delete(name);
      else Object.assign(entry, { value: Promise.resolve(value), known: value });
    } catch {
      // The old answer serves on.
    } finally {
      entry.isAsking = false;
    }
  }
}
