// Reads a queue of the cold tier by offset and by time.
//
//   queue offset ─► the section (a search by the queue's end in each) ─► the unit ─► its window ─► the record

import type { GetRequest, OlderRecord, OlderRun, Units } from '../../store/index.ts';
import type { Catalog, Chain, ColdQueue } from './catalog.ts';
import type { Extract } from './extract.ts';
import { Section, type SectionDependencies } from './section.ts';
import { extractKey, type Window, Windows, type WindowsDependencies, windowAt } from './windows.ts';

/** The last read position is remembered for this many queues. */
const MAX_PLACES = 4096;

/** Where a queue was read last. The next read usually goes on there. */
interface Place {
  /** The epoch of the catalog. In another epoch, a fork may have given the same queue offsets to other messages. */
  readonly epoch: number;
  readonly folder: string;
  readonly section: number;
  /** The key of the extract in the cache. */
  readonly key: string;
  /** The extract has the queue offsets [from, end). */
  readonly from: number;
  readonly end: number;
  /** The key of the extract that follows, if the queue is read sequentially. */
  nextKey: string | undefined;
}

/** The location of the first message that a reader wants. */
interface Spot {
  readonly section: Section;
  /** The section's units for each queue of the topic. */
  readonly topic: readonly Units[];
  /** The units of the reader's queue, and the number of the wanted one among them. */
  readonly units: Units;
  readonly at: number;
}

export interface QueueReadsDependencies extends SectionDependencies, WindowsDependencies {
  /** Returns how many bytes the store puts into one answer. No more than that is copied out of the cache. */
  maxRunBytes(): number;
}

export class QueueReads {
  readonly #deps: QueueReadsDependencies;
  readonly #windows: Windows;
  readonly #places = new Map<number, Place>();

  constructor(deps: QueueReadsDependencies) {
    this.#deps = deps;
    this.#windows = new Windows(deps);
  }

  /** The offset must lie in [queue.first, queue.end). */
  async read(catalog: Catalog, queue: ColdQueue, request: GetRequest): Promise<OlderRun> {
    const { offset, filter } = request;
    const { cache } = this.#deps;
    const { epoch } = catalog;
    const place = this.#places.get(queue.id);
    if (place?.epoch === epoch && offset >= place.from && offset < place.end) {
      // This marks the extract that was read ahead as used. The cache would otherwise drop it just before it is needed.
      if (place.nextKey !== undefined) cache.get(place.nextKey);
      const extract = cache.get<Extract>(place.key);
      if (extract !== undefined) return runOf(extract, request, this.#deps.maxRunBytes());
    }
    const spot = await this.#find(catalog, queue, offset);
    if (spot === undefined) return { records: [], next: offset < queue.packedEnd ? queue.packedEnd : queue.end };
    const { section, topic, units } = spot;
    let { at } = spot;
    // Skip messages whose tags don't match the filter, so that no window is fetched for them.
    while (!filter.all && at < units.length && !filter.codes.has(units.tag(at))) at++;
    if (at === units.length) return { records: [], next: units.end(at - 1) };
    const window = windowAt(section, topic, units.at(at));
    const key = extractKey(window, queue);
    // Revives and look-ups of a store time want a single record, and fetch only that. They are recognized by a
    // `maxBytes` of 1. A consumer that pulls one message at a time passes more, and for it the whole window is worth
    // fetching.
    if (request.maxBytes <= 1 && !cache.has(key)) {
      const bytes = await section.record(units, at);
      return { records: [{ bytes, queueOffset: units.queueOffset(at), count: units.count(at) }], next: units.end(at) };
    }
    const isSequential = place?.end === offset;
    // Mark the previous extract as finished, so that the cache drops it first. The cache would otherwise drop the
    // extracts of the topic's slower queues, and each of them would cost the GET of a whole window again.
    if (isSequential) cache.finish(place.key);
    return await this.#windows.read(window, queue, catalog.queuesOf(queue.topic), (extract) => {
      const from = extract.units.queueOffset(0);
      const end = extract.units.end(extract.units.length - 1);
      if (this.#places.size >= MAX_PLACES) this.#places.clear();
      const { folder } = chainOf(catalog, queue, offset);
      const reached: Place = { epoch, folder, section: section.number, key, from, end, nextKey: undefined };
      this.#places.set(queue.id, reached);
      // If this fails, the read that wants these records meets the same failure and reports it.
      if (isSequential && filter.all) this.#readAhead(catalog, queue, reached, window).catch(() => {});
      return runOf(extract, request, this.#deps.maxRunBytes());
    });
  }

  /**
   * Fetches the window that follows a queue's current window. If another queue of the topic is still in the previous
   * window, the fetch is left to that slower queue. The faster queue then has to wait for its GETs, which keeps the
   * queues close enough together to share them.
   */
  async #readAhead(catalog: Catalog, queue: ColdQueue, place: Place, window: Window): Promise<void> {
    if (place.end >= queue.end || !this.#windows.isIdle) return;
    const spot = await this.#find(catalog, queue, place.end);
    if (spot === undefined) return;
    const next = windowAt(spot.section, spot.topic, spot.units.at(spot.at));
    place.nextKey = extractKey(next, queue);
    const siblings = catalog.queuesOf(queue.topic);
    if (siblings.some((other) => this.#places.get(other.id)?.nextKey === extractKey(window, other))) return;
    await this.#windows.read(next, queue, siblings, () => {});
  }

  /** Finds the first unit with a message at or after `offset`. */
  async #find(catalog: Catalog, queue: ColdQueue, offset: number): Promise<Spot | undefined> {
    const chain = chainOf(catalog, queue, offset);
    const place = this.#places.get(queue.id);
    const share = (offset - queue.first) / (queue.end - queue.first);
    const guess =
      place?.folder === chain.folder ? place.section : chain.first + Math.floor(share * (chain.end - chain.first));
    const passes = async (section: Section): Promise<boolean> => (await section.directory()).runOf(queue).end > offset;
    const hasOffset = async (section: Section): Promise<boolean> => {
      const { units } = await unitsIn(section, catalog, queue);
      return units.length > 0 && units.queueOffset(0) <= offset;
    };
    const section = await Section.first(this.#deps, chain, guess, passes, hasOffset);
    if (section === undefined) return undefined;
    const { topic, units } = await unitsIn(section, catalog, queue);
    const at = units.firstWith((i) => units.end(i) > offset);
    return at < units.length ? { section, topic, units, at } : undefined;
  }

  /** See `OlderMessages.firstSince`. */
  async firstSince(catalog: Catalog, queue: ColdQueue, time: number): Promise<number | undefined> {
    const packs = queue.first < queue.packedEnd ? catalog.packs.get(queue.topic) : undefined;
    for (const chain of packs === undefined ? [catalog.log] : [packs, catalog.log]) {
      const section = await Section.firstSince(this.#deps, chain, time);
      if (section === undefined) continue;
      const { units } = await unitsIn(section, catalog, queue);
      const at = units.firstWith((i) => units.time(i) >= time);
      const offset = at < units.length ? units.queueOffset(at) : (await section.directory()).runOf(queue).end;
      return Math.max(offset, queue.first);
    }
    return queue.end;
  }
}

function chainOf(catalog: Catalog, queue: ColdQueue, offset: number): Chain {
  return (offset < queue.packedEnd ? catalog.packs.get(queue.topic) : undefined) ?? catalog.log;
}

async function unitsIn(section: Section, catalog: Catalog, queue: ColdQueue): Promise<Pick<Spot, 'topic' | 'units'>> {
  const siblings = catalog.queuesOf(queue.topic);
  const topic = await section.unitsOf(siblings);
  return { topic, units: topic[siblings.indexOf(queue)]! };
}

/** Returns copies of the records that a request wants from an extract. Neighbouring records are copied together. */
function runOf(extract: Extract, { offset, filter, maxMessages, maxBytes }: GetRequest, maxRunBytes: number): OlderRun {
  const { units } = extract;
  const records: OlderRecord[] = [];
  let count = 0;
  let bytes = 0;
  const hasRoom = (): boolean => count === 0 || (count < maxMessages && bytes < maxBytes && bytes < maxRunBytes);
  let i = units.firstWith((k) => units.end(k) > offset);
  while (i < units.length && hasRoom()) {
    const first = i;
    for (; i < units.length && hasRoom() && (filter.all || filter.codes.has(units.tag(i))); i++, count++) {
      bytes += units.size(i);
    }
    if (i === first) {
      i++;
      continue;
    }
    const { buffer, byteOffset } = extract.copy(first, i);
    for (let k = first, at = byteOffset; k < i; at += units.size(k++)) {
      const record = new Uint8Array(buffer, at, units.size(k));
      records.push({ bytes: record, queueOffset: units.queueOffset(k), count: units.count(k) });
    }
  }
  return { records, next: units.end(i - 1) };
}
