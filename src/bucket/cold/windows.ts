// Fetches records one window at a time. A window is a range of the log, usually one log object, in which the records of all
// topics are mixed. One GET fetches the range, and the records of the wanted topic are sorted into one extract for each
// of its queues. Only the extracts are cached. So a topic that is a hundredth of the log needs a hundredth of the
// memory, and queues that are read at different places don't push each other out of the cache.

import { GantryError } from '../../common/index.ts';
import type { ByteCache, Units } from '../../store/index.ts';
import type { ColdQueue } from './catalog.ts';
import { Extract, Pages } from './extract.ts';
import type { Section } from './section.ts';

/**
 * A longer window is fetched in parts if the topic fills much of it. Otherwise the cache could not hold two windows.
 */
const MAX_DENSE_WINDOW_BYTES = 8 * 1024 * 1024;
/**
 * The extracts that are being fetched have at most this many bytes together, unless those of one window are longer. Two
 * windows fit with room to spare.
 */
const MAX_BYTES_IN_FLIGHT = 17 * 1024 * 1024;
/** A fetch counts as at least this many bytes, which limits the number of GETs at a time. */
const MIN_FETCH_BYTES = MAX_BYTES_IN_FLIGHT / 8;

/** The records of a section that begin in [from, to), counted like `Units.at`. */
export interface Window {
  readonly section: Section;
  readonly from: number;
  readonly to: number;
}

/** Returns the window of the record at `at`. `topic` has the section's units for each queue of the record's topic. */
export function windowAt(section: Section, topic: readonly Units[], at: number): Window {
  const { windows } = section.head;
  const number = windows.findIndex((end) => at < end);
  const from = windows[number - 1] ?? 0;
  const to = windows[number]!;
  const parts = Math.ceil((to - from) / MAX_DENSE_WINDOW_BYTES);
  if (parts === 1 || bytesOf(topic.map((units) => units.within(from, to))) <= MAX_DENSE_WINDOW_BYTES) {
    return { section, from, to };
  }
  const length = Math.ceil((to - from) / parts);
  const start = at - ((at - from) % length);
  return { section, from: start, to: Math.min(to, start + length) };
}

/** Returns the cache's key for the extract of a queue in a window. */
export function extractKey({ section, from, to }: Window, queue: ColdQueue): string {
  return `${section.key} window ${from} ${to} of ${queue.id}`;
}

export interface WindowsDependencies {
  readonly cache: ByteCache;
  /** Resolves when the budget for cold reads allows this many bytes. */
  pace(bytes: number): Promise<void>;
}

export class Windows {
  readonly #deps: WindowsDependencies;
  readonly #pages = new Pages();
  /**
   * Counts the readers that wait for each extract, by its key. Such an extract keeps its pages if the cache drops it.
   */
  readonly #readers = new Map<string, number>();
  #inFlight = 0;
  readonly #waiting: Array<{ bytes: number; start: () => void }> = [];

  constructor(deps: WindowsDependencies) {
    this.#deps = deps;
  }

  /** Returns whether a window could be fetched ahead without delaying one that a consumer waits for. */
  get isIdle(): boolean {
    return this.#waiting.length === 0 && this.#inFlight <= MAX_BYTES_IN_FLIGHT / 2;
  }

  /**
   * Calls `use` with the records of a queue in a window. The queue must have at least one record there. The extract is
   * valid only during the call of `use`. `siblings` are all queues of the topic.
   */
  async read<T>(
    window: Window,
    queue: ColdQueue,
    siblings: readonly ColdQueue[],
    use: (extract: Extract) => T,
  ): Promise<T> {
    const { cache } = this.#deps;
    const key = extractKey(window, queue);
    this.#readers.set(key, (this.#readers.get(key) ?? 0) + 1);
    try {
      for (;;) {
        const known = cache.get<Extract>(key);
        if (known !== undefined) return use(known);
        const made = await cache.once(`${window.section.key} window ${window.from} ${window.to} ${queue.topic}`, () =>
          this.#fetch(window, queue, siblings),
        );
        const extract = made.get(queue.id);
        // A fetch that another reader began may have left this queue out, or its extract may have left the cache again.
        if (extract?.hasPages !== true) continue;
        this.#keep(key, extract);
        return use(extract);
      }
    } finally {
      const others = this.#readers.get(key)! - 1;
      if (others > 0) this.#readers.set(key, others);
      else this.#readers.delete(key);
    }
  }

  /**
   * Makes the extracts of `wanted` and of those siblings that have none in the cache. Returns them by `ColdQueue.id`.
   */
  async #fetch(window: Window, wanted: ColdQueue, siblings: readonly ColdQueue[]): Promise<Map<number, Extract>> {
    const { cache, pace } = this.#deps;
    const parts = (await window.section.unitsOf(siblings))
      .map((all, i) => ({ queue: siblings[i]!, units: all.within(window.from, window.to) }))
      .filter(({ queue, units }) => units.length > 0 && (queue === wanted || !cache.has(extractKey(window, queue))));
    const [from, to] = spanOf(parts.map(({ units }) => units));
    const held = Math.max(MIN_FETCH_BYTES, bytesOf(parts.map(({ units }) => units)));
    await this.#admit(held);
    try {
      await pace(to - from);
      const extracts = parts.map(({ units }) => new Extract(units));
      await window.section.scanRecords(from, to, (bytes, at) => {
        for (const extract of extracts) extract.fill(bytes, at, this.#pages);
      });
      // A later master may have replaced the log since it was indexed, and may have a filler in the place of a record.
      if (!extracts.every(({ isWhole }) => isWhole)) {
        throw new GantryError('BUCKET', `the log in the bucket lacks records that ${window.section.key} lists`);
      }
      for (const [i, { queue }] of parts.entries()) this.#keep(extractKey(window, queue), extracts[i]!);
      return new Map(parts.map(({ queue }, i) => [queue.id, extracts[i]!]));
    } finally {
      this.#inFlight -= held;
      this.#startWaiting();
    }
  }

  #keep(key: string, extract: Extract): void {
    this.#deps.cache.set(key, extract, () => {
      if (!this.#readers.has(key)) extract.release(this.#pages);
    });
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
  let from = Infinity;
  let to = 0;
  for (const units of lists) {
    from = Math.min(from, units.at(0));
    to = Math.max(to, units.at(units.length - 1) + units.size(units.length - 1));
  }
  return [from, to];
}

function bytesOf(lists: readonly Units[]): number {
  let bytes = 0;
  for (const units of lists) for (let i = 0; i < units.length; i++) bytes += units.size(i);
  return bytes;
}
