// Decides what has expired in the bucket, and takes it out of a pending copy of the cold tier's catalog. sweep.ts
// removes the objects only after that catalog is saved. docs/formats/bucket.md explains catalogs, sections and
// chains.
//
//   log     ··· expired ···│··· shared log objects, for gantryBucketReservedHours ···│··· also on disk ···│
//   topic   │·· repacked ··│    (a topic that is kept longer)
//
// Nothing expires that is still on the master's disk, since the bucket is its backup.

import type { QueueMove, Removal } from '../../store/index.ts';
import { type Catalog, type Chain, type ColdQueue, Section, type SectionDependencies } from '../cold/index.ts';
import { BucketDamage, unlessDamaged } from '../format/index.ts';
import { type RepackDependencies, Repacker } from './repacker.ts';

export interface ExpiryDependencies extends SectionDependencies, RepackDependencies {
  readonly nowMs: number;
  readonly fileSize: number;
  readonly localMinimum: number;
  /** How long the shared log objects are kept. */
  readonly reservedMs: number;
  /** How long the bucket keeps a topic's messages. */
  keepMs(topic: string): number;
}

/** The oldest sections of a chain, up to `last`, have expired. */
export interface Expired {
  /** This is undefined for the sections of the shared log. */
  readonly topic: string | undefined;
  readonly last: Section;
  /** These topics are repacked, and lose nothing. */
  readonly kept: readonly string[];
  readonly removal: Removal;
}

/** All files of the shared log that have expired. */
export interface ExpiredLog {
  readonly end: number;
  /** `end` must be the end of a file. */
  removalUpTo(end: number): Promise<Removal>;
}

/** Returns the next thing to expire, or undefined. Repacked topics come first, since they are older than the log. */
export async function nextExpired(deps: ExpiryDependencies, catalog: Catalog): Promise<Expired | undefined> {
  for (const [topic, chain] of catalog.packs) {
    const since = deps.nowMs - deps.keepMs(topic);
    const young = await Section.first(deps, chain, chain.first, ({ head }) => head.newest > since).catch(
      (error: unknown) => {
        // A damaged section has no readable time. It expires together with the next intact section.
        if (error instanceof BucketDamage) return firstYoung(deps, chain, since);
        throw error;
      },
    );
    const end = young?.number ?? chain.end;
    const last = end > chain.first ? await intactSection(deps, chain, end - 1) : undefined;
    if (last !== undefined) {
      return { topic, last, kept: [], removal: await removalOf(chain, last, catalog.queuesOf(topic)) };
    }
  }
  const chain = catalog.log;
  let newest = 0;
  for (let number = chain.first; number < chain.end; number++) {
    const last = await intactSection(deps, chain, number);
    if (last === undefined) continue;
    newest = Math.max(newest, last.head.newest);
    if (stays(deps, { newest, to: last.head.to })) return undefined;
    if (last.head.to % deps.fileSize !== 0) continue;
    // A topic that has been repacked before is repacked again in any case, or its queues would have a hole.
    const kept = new Set(
      [...catalog.topics.keys()].filter(
        (topic) => catalog.packs.has(topic) || newest > deps.nowMs - deps.keepMs(topic),
      ),
    );
    const losing = [...catalog.queues()].filter(({ topic }) => !kept.has(topic));
    return { topic: undefined, last, kept: [...kept], removal: await removalOf(chain, last, losing) };
  }
  return undefined;
}

/** Tells whether a section of the shared log is too young to expire, or is still on the disk. */
function stays(deps: ExpiryDependencies, { newest, to }: { newest: number; to: number }): boolean {
  return newest > deps.nowMs - deps.reservedMs || to > deps.localMinimum;
}

/** Returns how far the shared log could expire now, beginning with `first`. A damaged section ends that early. */
export async function expiredLog(deps: ExpiryDependencies, catalog: Catalog, first: Expired): Promise<ExpiredLog> {
  const chain = catalog.log;
  const find = (passes: (section: Section) => boolean) => Section.first(deps, chain, first.last.number, passes);
  const staying = find(({ head }) => stays(deps, head));
  const to = (await unlessDamaged(staying.then((section) => section?.head.from ?? chain.to))) ?? 0;
  const losing = [...catalog.queues()].filter(({ topic }) => !first.kept.includes(topic));
  const removalUpTo = async (end: number): Promise<Removal> => {
    const found = await unlessDamaged(find(({ head }) => head.to >= end));
    const last = found && (await intactSection(deps, chain, found.number));
    return await removalOf(chain, last ?? first.last, losing);
  };
  return { end: Math.max(first.removal.end, to - (to % deps.fileSize)), removalUpTo };
}

async function firstYoung(deps: SectionDependencies, chain: Chain, since: number): Promise<Section | undefined> {
  for (let number = chain.first; number < chain.end; number++) {
    const section = await intactSection(deps, chain, number);
    if (section !== undefined && section.head.newest > since) return section;
  }
  return undefined;
}

/** Returns undefined for a damaged section, which must not keep all later ones from expiring. */
async function intactSection(deps: SectionDependencies, chain: Chain, number: number): Promise<Section | undefined> {
  const section = await unlessDamaged(Section.open(deps, chain, number));
  const directory = section && (await unlessDamaged(section.directory()));
  return directory && section;
}

async function removalOf(chain: Chain, last: Section, queues: readonly ColdQueue[]): Promise<Removal> {
  const directory = await last.directory();
  const moves: QueueMove[] = [];
  for (const queue of queues) {
    const { end } = directory.runOf(queue);
    if (end > queue.first) moves.push({ topic: queue.topic, queueId: queue.queueId, from: queue.first, to: end });
  }
  return { start: chain.from, end: last.head.to, forced: false, moves };
}

/** Repacks what is kept, and takes the expired sections out of the pending catalog. */
export async function expire(
  deps: ExpiryDependencies,
  pending: Catalog,
  { topic, last, kept, removal }: Expired,
): Promise<void> {
  const chain = topic === undefined ? pending.log : pending.packs.get(topic)!;
  if (kept.length > 0) {
    const repacker = new Repacker(deps, pending, kept);
    for (let number = chain.first; number <= last.number; number++) {
      await repacker.add(await Section.open(deps, chain, number));
    }
    await repacker.finish();
  }
  for (const { topic: name, queueId, to } of removal.moves) pending.find(name, queueId)!.first = to;
  pending.shorten(chain, last.number + 1, last.head.to);
}
