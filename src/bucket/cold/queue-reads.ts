// Reads a queue of the cold tier by offset and by time.
//
//   queue offset ─► the section (a search by the queue's end in each) ─► the unit ─► its window ─► the record

import type { GetRequest, OlderRecord, OlderRun } from '../../store/index.ts';
import type { Catalog, Chain, ColdQueue } from './catalog.ts';
import { Section, type SectionDependencies } from './section.ts';
import type { Units } from './section-format.ts';
import { type Extract, Windows, type WindowsDependencies } from './windows.ts';

/** The places of this many queues are remembered. */
const MAX_PLACES = 4096;

/** Where a queue was read last. The next read usually goes on there. */
interface Place {
  readonly folder: string;
  readonly section: number;
  /** The key of the extract in the cache. */
  readonly key: string;
  /** The extract has the queue offsets from here on. */
  readonly from: number;
  readonly end: number;
  /** The key of the extract that follows, if the queue is read in a row. */
  nextKey: string | undefined;
}

/** The unit `at` is the first one that a reader wants. */
interface Spot {
  readonly section: Section;
  readonly units: Units;
  readonly at: number;
}

export class QueueReads {
  readonly #deps: SectionDependencies & WindowsDependencies;
  readonly #windows: Windows;
  readonly #places = new Map<number, Place>();

  constructor(deps: SectionDependencies & WindowsDependencies) {
    this.#deps = deps;
    this.#windows = new Windows(deps);
  }

  /** The offset must lie in [queue.first, queue.end). */
  async read(catalog: Catalog, queue: ColdQueue, request: GetRequest): Promise<OlderRun> {
    const { offset, filter } = request;
    const { cache } = this.#deps;
    const place = this.#places.get(queue.id);
    if (place !== undefined && offset >= place.from && offset < place.end) {
      // What was read ahead counts as used. It would otherwise be the oldest entry, and go just before its turn.
      if (place.nextKey !== undefined) cache.get(place.nextKey);
      const extract = cache.get<Extract>(place.key);
      if (extract !== undefined) return runOf(extract, request);
    }
    const spot = await this.#find(catalog, queue, offset);
    if (spot === undefined) return { records: [], next: offset < queue.packedEnd ? queue.packedEnd : queue.end };
    const { section, units } = spot;
    let { at } = spot;
    // No window is fetched for messages with other tags.
    while (!filter.all && at < units.length && !filter.codes.has(units.tag(at))) at++;
    if (at === units.length) return { records: [], next: units.end(at - 1) };
    const window = section.head.windows.findIndex((end) => units.at(at) < end);
    const key = Windows.keyOf(section, window, queue);
    // Revives and look-ups of times want one message, for which a window is too much. `maxBytes` tells them from a
    // consumer that takes one message after the other.
    if (request.maxBytes <= 1 && !cache.has(key)) {
      const bytes = await section.record(units, at);
      return { records: [{ bytes, queueOffset: units.queueOffset(at), count: units.count(at) }], next: units.end(at) };
    }
    const isInRow = place?.end === offset;
    // This leaves room for the extracts of the topic's slower queues, each of which would cost a whole window again.
    if (isInRow) cache.finish(place.key);
    const extract = await this.#windows.extract(section, window, queue, catalog.queuesOf(queue.topic));
    const [from, end] = [extract.units.queueOffset(0), extract.units.end(extract.units.length - 1)];
    if (this.#places.size >= MAX_PLACES) this.#places.clear();
    const { folder } = chainOf(catalog, queue, offset);
    const reached: Place = { folder, section: section.number, key, from, end, nextKey: undefined };
    this.#places.set(queue.id, reached);
    // A failure here is met again by the read that wants these records, and is reported there.
    if (isInRow && filter.all) this.#readAhead(catalog, queue, reached, section, window).catch(() => {});
    return runOf(extract, request);
  }

  /**
   * Fetches the window behind the one that a queue has reached. If another queue of the topic is one step behind, that
   * is left to it. A queue that runs away then has to wait for its GETs, which keeps the queues close enough together
   * to share them.
   */
  async #readAhead(catalog: Catalog, queue: ColdQueue, place: Place, section: Section, window: number): Promise<void> {
    if (place.end >= queue.end || !this.#windows.isIdle) return;
    const spot = await this.#find(catalog, queue, place.end);
    if (spot === undefined) return;
    const next = spot.section.head.windows.findIndex((end) => spot.units.at(spot.at) < end);
    place.nextKey = Windows.keyOf(spot.section, next, queue);
    const siblings = catalog.queuesOf(queue.topic);
    if (siblings.some((other) => this.#places.get(other.id)?.nextKey === Windows.keyOf(section, window, other))) return;
    await this.#windows.extract(spot.section, next, queue, siblings);
  }

  /** Finds the first unit with a message at `offset` or behind it. */
  async #find(catalog: Catalog, queue: ColdQueue, offset: number): Promise<Spot | undefined> {
    const chain = chainOf(catalog, queue, offset);
    const place = this.#places.get(queue.id);
    const share = (offset - queue.first) / (queue.end - queue.first);
    const guess =
      place?.folder === chain.folder ? place.section : chain.first + Math.floor(share * (chain.end - chain.first));
    const passes = async (section: Section): Promise<boolean> => (await section.directory()).runOf(queue).end > offset;
    const section = await Section.first(this.#deps, chain, guess, passes);
    if (section === undefined) return undefined;
    const units = await unitsIn(section, catalog, queue);
    const at = units.firstWith((i) => units.end(i) > offset);
    return at < units.length ? { section, units, at } : undefined;
  }

  /** See `OlderMessages.firstSince`. */
  async firstSince(catalog: Catalog, queue: ColdQueue, time: number): Promise<number | undefined> {
    const packs = queue.first < queue.packedEnd ? catalog.packs.get(queue.topic) : undefined;
    for (const chain of packs === undefined ? [catalog.log] : [packs, catalog.log]) {
      const section = await Section.first(this.#deps, chain, chain.first, ({ head }) => head.newest >= time);
      if (section === undefined) continue;
      const units = await unitsIn(section, catalog, queue);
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

async function unitsIn(section: Section, catalog: Catalog, queue: ColdQueue): Promise<Units> {
  const siblings = catalog.queuesOf(queue.topic);
  return (await section.unitsOf(siblings))[siblings.indexOf(queue)]!;
}

function runOf(extract: Extract, { offset, filter, maxMessages, maxBytes }: GetRequest): OlderRun {
  const { units } = extract;
  const records: OlderRecord[] = [];
  let i = units.firstWith((k) => units.end(k) > offset);
  for (
    let bytes = 0;
    i < units.length && (records.length === 0 || (records.length < maxMessages && bytes < maxBytes));
    i++
  ) {
    if (!filter.all && !filter.codes.has(units.tag(i))) continue;
    records.push({ bytes: extract.record(i), queueOffset: units.queueOffset(i), count: units.count(i) });
    bytes += units.size(i);
  }
  return { records, next: units.end(i - 1) };
}
