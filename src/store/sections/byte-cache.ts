// Keeps what was read from the bucket or from the index of a kept file, up to a limit in bytes. When it needs room, it first drops the entries that
// their readers have finished with, and then those that were used longest ago.

/** An entry is charged this much beyond its bytes, so that tiny ones can't pile up. */
const ENTRY_BYTES = 512;
/** Finished entries may keep this share of the cache, since another reader may need them soon. */
const FINISHED_SHARE = 1 / 16;

export interface Sized {
  readonly byteLength: number;
}

export class ByteCache {
  bytes = 0;
  readonly #limit: () => number;
  /** The entry that was used last comes last. */
  readonly #entries = new Map<string, Sized>();
  /** The entry that was finished last comes last. */
  readonly #finished = new Set<string>();
  #finishedBytes = 0;
  readonly #onDrop = new Map<string, () => void>();
  readonly #loading = new Map<string, Promise<unknown>>();

  constructor(limit: () => number) {
    this.#limit = limit;
  }

  /** A key always stands for a value of the same type. */
  get<T extends Sized>(key: string): T | undefined {
    const value = this.#entries.get(key);
    if (value === undefined) return undefined;
    this.#entries.delete(key);
    this.#entries.set(key, value);
    if (this.#finished.delete(key)) this.#finishedBytes -= value.byteLength;
    return value as T;
  }

  has(key: string): boolean {
    return this.#entries.has(key);
  }

  clear(): void {
    for (const key of this.#entries.keys()) this.#remove(key);
  }

  /** Marks an entry to be dropped first when room is needed. Using the entry again removes the mark. */
  finish(key: string): void {
    const value = this.#entries.get(key);
    if (value === undefined || this.#finished.has(key)) return;
    this.#finished.add(key);
    this.#finishedBytes += value.byteLength;
  }

  /**
   * The newest entry stays even if it alone exceeds the limit, since its reader would otherwise fetch it again for each
   * pull. `onDrop` is called when the entry leaves the cache, or is replaced.
   */
  set(key: string, value: Sized, onDrop?: () => void): void {
    this.#remove(key);
    this.#entries.set(key, value);
    if (onDrop !== undefined) this.#onDrop.set(key, onDrop);
    this.bytes += value.byteLength + ENTRY_BYTES;
    const limit = this.#limit();
    for (const finished of this.#finished) {
      if (this.bytes <= limit || this.#finishedBytes <= limit * FINISHED_SHARE) break;
      this.#remove(finished);
    }
    for (const oldest of this.#entries.keys()) {
      if (this.bytes <= limit || oldest === key) break;
      this.#remove(oldest);
    }
  }

  /** Returns a value from the cache, or loads it once for all who ask meanwhile. A failure is not cached. */
  async load<T extends Sized>(key: string, fetch: () => Promise<T>): Promise<T> {
    const known = this.get<T>(key);
    if (known !== undefined) return known;
    return await this.once(key, async () => {
      const value = await fetch();
      this.set(key, value);
      return value;
    });
  }

  /** Runs `work`. If work with the same key is already under way, returns the result of that work instead. */
  once<T>(key: string, work: () => Promise<T>): Promise<T> {
    return this.#loading.getOrInsertComputed(key, () => work().finally(() => this.#loading.delete(key))) as Promise<T>;
  }

  #remove(key: string): void {
    const value = this.#entries.get(key);
    if (value === undefined) return;
    this.#entries.delete(key);
    this.bytes -= value.byteLength + ENTRY_BYTES;
    if (this.#finished.delete(key)) this.#finishedBytes -= value.byteLength;
    this.#onDrop.get(key)?.();
    this.#onDrop.delete(key);
  }
}
