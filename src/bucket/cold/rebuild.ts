// Rebuilds lost or corrupt sections of the log from its log objects. The new sections get the old numbers and a new
// token, because readers may have cached parts of the old ones.

import { unlessDamaged } from '../format/index.ts';
import { type Catalog, sectionKey } from './catalog.ts';
import { type IndexerDependencies, reindexRange } from './indexer.ts';
import { checkSection, Section, type SectionDependencies } from './section.ts';

/**
 * Rebuilds the section `number` together with its damaged neighbours, since only an intact section tells where the
 * next one begins.
 * @throws BucketError, BucketDamage
 */
export async function rebuildSection(
  deps: IndexerDependencies & SectionDependencies,
  pending: Catalog,
  number: number,
): Promise<void> {
  const chain = pending.log;
  const intactFrom = async (first: number, step: number): Promise<Section | undefined> => {
    for (let at = first; at >= chain.first && at < chain.end; at += step) {
      const checked = checkSection(deps.bucket, sectionKey(chain, at));
      const section = await unlessDamaged(checked.then(() => Section.open(deps, chain, at)));
      if (section !== undefined) return section;
    }
    return undefined;
  };
  const before = await intactFrom(number - 1, -1);
  const after = await intactFrom(number + 1, 1);
  const first = before === undefined ? chain.first : before.number + 1;
  const end = after?.number ?? chain.end;
  // The indexer works on a copy of the catalog as it was after the section before.
  const past = pending.copy();
  Object.assign(past.log, { end: first, to: before?.head.to ?? chain.from, newest: before?.head.newest ?? 0 });
  past.log.tokens = chain.tokens.filter(([from]) => from < first);
  const directory = await before?.directory();
  for (const queue of past.queues()) queue.end = directory?.runOf(queue).end ?? Math.max(queue.first, queue.packedEnd);
  const following = await after?.directory();
  await reindexRange(deps, past, {
    to: after?.head.from ?? chain.to,
    end,
    endOf: (queue) => following?.runOf(queue).end ?? pending.find(queue.topic, queue.queueId)!.end,
  });
  const rest = chain.tokens.filter((_, i) => (chain.tokens[i + 1]?.[0] ?? chain.end) > end);
  chain.tokens = [...past.log.tokens, ...rest.map(([from, token]) => [Math.max(from, end), token] as const)];
}
