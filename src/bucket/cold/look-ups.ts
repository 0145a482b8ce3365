// Finds single records of the cold tier: by physical offset, which a message's id names, and by key.

import { GantryError, peekI64, timeText, viewOf } from '../../common/index.ts';
import { MIN_RECORD_BYTES, PHYSICAL_OFFSET_AT } from '../../message/index.ts';
import { hasKey, type KeyQuery, positionHash, queryHash, storeTimeIn } from '../../store/index.ts';
import type { Catalog, Chain, ColdQueue } from './catalog.ts';
import { Section, type SectionDependencies } from './section.ts';

/** Timed messages that are due together are often stored close together. So a record is fetched with its neighbours. */
const NEIGHBOURHOOD_BYTES = 64 * 1024;
/** One look-up by key searches this many sections at the same time. */
const SECTIONS_AT_ONCE = 16;
const MAX_SEARCHED_SECTIONS = 1024;

export interface LookUpDependencies extends SectionDependencies {
  readonly fileSize: number;
  /** The writer of the log's manifest. Under another writer, a fork may have put other bytes at the same offsets. */
  readonly writer: string;
  /**
   * Returns the gap-free range of the bucket's log around a physical offset, or undefined if the bucket lacks that
   * offset.
   */
  rangeAround(position: number): readonly [from: number, to: number] | undefined;
  /** Called when a look-up by key stops at its limit of sections. The look-up then returns what it has found so far. */
  onSearchCut(text: string): void;
}

export async function recordAt(
  deps: LookUpDependencies,
  catalog: Catalog,
  position: number,
): Promise<Uint8Array | undefined> {
  if (position >= catalog.log.from) return await recordInLog(deps, position);
  for (const chain of catalog.packs.values()) {
    if (position < chain.from || position >= chain.to) continue;
    const guess =
      chain.first + Math.floor(((position - chain.from) / (chain.to - chain.from)) * (chain.end - chain.first));
    const section = await Section.first(
      deps,
      chain,
      guess,
      ({ head }) => head.to > position,
      ({ head }) => head.from <= position,
    );
    if (section === undefined || position < section.head.from) continue;
    for (const number of await section.candidates(positionHash(position))) {
      const unit = await section.units(number, number + 1);
      if (unit.position(0) === position) return await section.record(unit, 0);
    }
  }
  return undefined;
}

async function recordInLog(deps: LookUpDependencies, position: number): Promise<Uint8Array | undefined> {
  const range = deps.rangeAround(position);
  if (range === undefined) return undefined;
  const limit = Math.min(range[1], position - (position % deps.fileSize) + deps.fileSize);
  if (position + MIN_RECORD_BYTES > limit) return undefined;
  const aligned = position - (position % NEIGHBOURHOOD_BYTES);
  const from = Math.max(aligned, range[0]);
  const to = Math.min(aligned + NEIGHBOURHOOD_BYTES + MIN_RECORD_BYTES, limit);
  const around = await deps.cache.load(`log ${deps.writer} ${from} ${to}`, () => deps.readLog(from, to));
  // The caller may name any offset, so more is fetched only if a record begins there whose own physical-offset field
  // matches.
  const view = viewOf(around.subarray(position - from));
  const size = view.getInt32(0);
  if (size < MIN_RECORD_BYTES || position + size > limit || peekI64(view, PHYSICAL_OFFSET_AT) !== position) {
    return undefined;
  }
  return position + size <= to
    ? Uint8Array.from(around.subarray(position - from, position - from + size))
    : await deps.readLog(position, position + size);
}

/** See `OlderMessages.query`. `queues` are those of the topic. */
export async function queryKey(
  deps: LookUpDependencies,
  catalog: Catalog,
  queues: readonly ColdQueue[],
  query: KeyQuery,
): Promise<Uint8Array[]> {
  const found: Uint8Array[] = [];
  const packs = catalog.packs.get(query.topic);
  let searched = 0;
  for (const chain of packs === undefined ? [catalog.log] : [catalog.log, packs]) {
    const [first, end] = await numbersFor(deps, chain, query);
    for (let to = end; to > first; to -= SECTIONS_AT_ONCE) {
      if (found.length >= query.maxCount || (query.type === 'U' && found.length > 0)) return found.reverse();
      if (searched >= MAX_SEARCHED_SECTIONS) {
        const since = timeText((await Section.open(deps, chain, to - 1)).head.newest);
        const text = `a look-up by key in ${query.topic} has searched the bucket back to ${since} only; ask for an earlier end time`;
        if (found.length === 0) throw new GantryError('BUCKET', text);
        deps.onSearchCut(text);
        return found.reverse();
      }
      const numbers = Array.from({ length: Math.min(SECTIONS_AT_ONCE, to - first) }, (_, i) => to - 1 - i);
      searched += numbers.length;
      const hits = await Promise.all(numbers.map((number) => hitsIn(deps, chain, number, queues, query)));
      for (const { section, units } of hits) await collect(section, units, query, found);
    }
  }
  return found.reverse();
}

/** Returns the numbers [first, end) of the sections that may have records of the query's times and places. */
async function numbersFor(
  deps: SectionDependencies,
  chain: Chain,
  { begin, end, below }: KeyQuery,
): Promise<[number, number]> {
  const first = await Section.firstSince(deps, chain, begin);
  const behind = await Section.first(deps, chain, chain.end, ({ head }) => head.oldest > end || head.from >= below);
  return [first?.number ?? chain.end, behind?.number ?? chain.end];
}

/**
 * Returns the units that have the key's hash and belong to `queues`. That excludes units of a deleted topic with the
 * same name.
 */
async function hitsIn(
  deps: SectionDependencies,
  chain: Chain,
  number: number,
  queues: readonly ColdQueue[],
  { topic, key, type }: KeyQuery,
): Promise<{ section: Section; units: number[] }> {
  const section = await Section.open(deps, chain, number);
  const candidates = await section.candidates(queryHash(topic, key, type));
  if (candidates.length === 0) return { section, units: [] };
  const directory = await section.directory();
  const runs = queues.map((queue) => directory.runOf(queue));
  return {
    section,
    units: candidates.filter((unit) => runs.some(({ first, count }) => unit >= first && unit < first + count)),
  };
}

async function collect(
  section: Section,
  numbers: readonly number[],
  query: KeyQuery,
  found: Uint8Array[],
): Promise<void> {
  for (const number of numbers) {
    if (found.length >= query.maxCount) return;
    const unit = await section.units(number, number + 1);
    if (unit.position(0) >= query.below || unit.time(0) < query.begin) continue;
    const bytes = await section.record(unit, 0);
    const time = storeTimeIn(viewOf(bytes), 0);
    if (time >= query.begin && time <= query.end && hasKey(bytes, query.topic, query.key, query.type)) {
      found.push(bytes);
    }
  }
}
