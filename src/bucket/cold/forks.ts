// A fork is a physical offset from which a later master has replaced the log in the bucket, as after a restore to an
// earlier time. What the cold tier has indexed from there on is wrong, and this file takes it out of the catalog.

import { epochOf, firstForkAfter, type Manifest } from '../format/index.ts';
import type { Catalog, Chain, ColdQueue } from './catalog.ts';
import { Section, type SectionDependencies } from './section.ts';

export interface ForkDependencies extends SectionDependencies {
  deletedBelow(topic: string): number;
  /**
   * Adds the records of a topic's section that lie below a physical offset to the pending catalog, as a new section.
   */
  repack(topic: string, section: Section, below: number): Promise<void>;
}

/** Returns the start of the first file that the catalog describes wrongly, or undefined if there is none. */
export function forkIn(catalog: Catalog, manifest: Manifest): number | undefined {
  const at = firstForkAfter(manifest, catalog.epoch);
  return at < catalog.log.to ? at - (at % manifest.fileSize) : undefined;
}

/**
 * Truncates the pending catalog at `file`, the start of a file, from which the log is then indexed again. If that file
 * is gone from the log, the repacked topics have the only copy of its records before the fork, and keep them.
 */
export async function followFork(
  deps: ForkDependencies,
  pending: Catalog,
  manifest: Manifest,
  file: number,
): Promise<void> {
  const isGone = file < Math.min(manifest.start, pending.log.from);
  const at = isGone ? firstForkAfter(manifest, pending.epoch) : file;
  for (const [topic, chain] of pending.packs) {
    if (chain.to <= at) continue;
    const last = await lastBefore(deps, chain, at);
    const next = isGone
      ? await Section.open(deps, chain, last === undefined ? chain.first : last.number + 1)
      : undefined;
    const packed = await last?.directory();
    for (const queue of pending.queuesOf(topic)) queue.packedEnd = packed?.runOf(queue).end ?? 0;
    pending.nextPack = Math.max(pending.nextPack, chain.end);
    truncateChain(chain, last, last?.head.to ?? chain.from);
    if (next !== undefined) await deps.repack(topic, next, at);
  }
  const last = await lastBefore(deps, pending.log, at);
  const directory = await last?.directory();
  truncateChain(pending.log, last, isGone ? file + manifest.fileSize : file);
  for (const queue of pending.queues()) {
    queue.end = Math.max(queue.packedEnd, directory?.runOf(queue).end ?? 0);
    if (queue.last < at) continue;
    // The place of a queue's last record costs GETs, so an upper bound stands in for it. The bound is not enough if the
    // topic was deleted before `at`, because only the exact place tells whether the queue is older than the deletion.
    const deletedAt = deps.deletedBelow(queue.topic);
    const exact = deletedAt > 0 && deletedAt < at ? await lastPosition(deps, pending, queue) : undefined;
    queue.last = exact ?? at - 1;
    queue.lastMs = 0;
  }
  pending.epoch = epochOf(manifest.writer);
}

/** Returns the physical offset of a queue's last record, or undefined if the queue is empty. */
async function lastPosition(
  deps: SectionDependencies,
  pending: Catalog,
  queue: ColdQueue,
): Promise<number | undefined> {
  if (queue.first >= queue.end) return undefined;
  const chain = queue.end > queue.packedEnd ? pending.log : pending.packs.get(queue.topic)!;
  const hasEnd = async (section: Section) => (await section.directory()).runOf(queue).end >= queue.end;
  const [units] = (await (await Section.first(deps, chain, chain.end, hasEnd))?.unitsOf([queue])) ?? [];
  return units?.length ? units.position(units.length - 1) : undefined;
}

/**
 * Returns the last section of a chain that lies wholly before `at`. No section has records of two files, because the
 * log is indexed and repacked file by file.
 */
async function lastBefore(deps: SectionDependencies, chain: Chain, at: number): Promise<Section | undefined> {
  const end = (await Section.first(deps, chain, chain.end, ({ head }) => head.to > at))?.number ?? chain.end;
  return end > chain.first ? await Section.open(deps, chain, end - 1) : undefined;
}

/** Makes a chain end with the section `last`, or be empty, at the physical offset `to`. */
function truncateChain(chain: Chain, last: Section | undefined, to: number): void {
  chain.end = last === undefined ? chain.first : last.number + 1;
  chain.newest = last?.head.newest ?? 0;
  chain.tokens = chain.tokens.filter(([first]) => first < chain.end);
  chain.from = Math.min(chain.from, to);
  chain.to = to;
}
