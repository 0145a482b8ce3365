// Fetches records a window at a time. In a window the records of all topics lie mixed. One GET brings those of the
// wanted topic, and they are sorted into one extract for each of its queues. Only the extracts are cached. So a topic
// that is a hundredth of the log needs a hundredth of the memory, and queues that are read at different places don't
// push each other out.

import type { ByteCache } from './byte-cache.ts';
import type { ColdQueue } from './catalog.ts';
import type { Section } from './section.ts';
import { Units } from './section-format.ts';

/** At most this many bytes are fetched at the same time, unless one window is longer. */
const MAX_BYTES_IN_FLIGHT = 16 * 1024 * 1024;

/** The records that one queue has in one window. */
export class Extract {
  readonly units: Units;
  readonly #bytes: Uint8Array;
  readonly #starts: Uint32Array;

  /** `window` has the records from `base` on, counted like `Units.at`. */
  constructor(units: Units, window: Uint8Array, base: number) {
    // A part of the cached units would keep all of them in memory.
    this.units = new Units(Buffer.from(units.bytes));
    this.#starts = new Uint32Array(units.length + 1);
    for (let i = 0; i < units.length; i++) this.#starts[i + 1] = this.#starts[i]! + units.size(i);
    const length = this.#starts[units.length]!;
    this.#bytes = length === window.length ? window : Buffer.allocUnsafeSlow(length);
    if (this.#bytes === window) return;
    for (let i = 0; i < units.length; i++) {
      const at = units.at(i) - base;
      this.#bytes.set(window.subarray(at, at + units.size(i)), this.#starts[i]);
    }
  }

  get byteLength(): number {
    return this.#bytes.length + this.units.bytes.length + this.#starts.byteLength;
  }

  record(i: number): Uint8Array {
    return this.#bytes.subarray(this.#starts[i], this.#starts[i + 1]);
  }
}

export interface WindowsDependencies {
  readonly cache: ByteCache;
  /** Resolves when the budget for cold reads allows this many bytes. */
  pace(bytes: number): Promise<void>;
}

export class Windows {
  readonly #deps: WindowsDependencies;
  #inFlight = 0;
  readonly #waiting: Array<{ bytes: number; start: () => void }> = [];

  constructor(deps: WindowsDependencies) {
    this.#deps = deps;
  }

  /** Whether a read ahead would delay nobody. */
  get isIdle(): boolean {
    return this.#waiting.length === 0 && this.#inFlight <= MAX_BYTES_IN_FLIGHT / 2;
  }

  static keyOf(section: Section, window: number, queue: ColdQueue): string {
    return `${section.key} window ${window} of ${queue.id}`;
  }

  /** Returns a queue's records in a window, of which there must be some. `siblings` are all queues of its topic. */
  async extract(section: Section, window: number, queue: ColdQueue, siblings: readonly ColdQueue[]): Promise<Extract> {
    const { cache } = this.#deps;
    const key = Windows.keyOf(section, window, queue);
    for (;;) {
      const known = cache.get<Extract>(key);
      if (known !== undefined) return known;
      // A fetch that is under way leaves out the queues that were cached when it began, and this may be one of them.
      const made = await cache.once(`${section.key} window ${window} ${queue.topic}`, () =>
        this.#fetch(section, window, queue, siblings),
      );
      const extract = made.get(queue.id);
      if (extract === undefined) continue;
      cache.set(key, extract);
      return extract;
    }
  }

  async #fetch(
    section: Section,
    window: number,
    wanted: ColdQueue,
    siblings: readonly ColdQueue[],
  ): Promise<Map<number, Extract>> {
    const { cache, pace } = this.#deps;
    const { windows } = section.head;
    const parts = (await section.unitsOf(siblings))
      .map((all, i) => ({ queue: siblings[i]!, units: all.within(windows[window - 1] ?? 0, windows[window]!) }))
      .filter(
        ({ queue, units }) =>
          units.length > 0 && (queue === wanted || !cache.has(Windows.keyOf(section, window, queue))),
      );
    const [from, to] = spanOf(parts.map(({ units }) => units));
    await this.#admit(to - from);
    try {
      await pace(to - from);
      const bytes = await section.records(from, to);
      const made = new Map(parts.map(({ queue, units }) => [queue.id, new Extract(units, bytes, from)]));
      for (const { queue } of parts) cache.set(Windows.keyOf(section, window, queue), made.get(queue.id)!);
      return made;
    } finally {
      this.#inFlight -= to - from;
      this.#startWaiting();
    }
  }

  #admit(bytes: number): Promise<void> {
    return new Promise((start) => {
      this.#waiting.push({ bytes, start });
      this.#startWaiting();
    });
  }

  #startWaiting(): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      if (this.#inFlight > 0 && this.#inFlight + next.bytes > MAX_BYTES_IN_FLIGHT) return;
      this.#inFlight += next.bytes;
      this.#waiting.shift()!.start();
    }
  }
}

/** Returns the range that covers the records of all lists, counted like `Units.at`. No list may be empty. */
export function spanOf(lists: readonly Units[]): [from: number, to: number] {
  let [from, to] = [Infinity, 0];
  for (const units of lists) {
    from = Math.min(from, units.at(0));
    to = Math.max(to, units.at(units.length - 1) + units.size(units.length - 1));
  }
  return [from, to];
}
