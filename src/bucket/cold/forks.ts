// A fork is a physical offset from which a later master has replaced the log in the bucket, as after a restore to an
// earlier time. What the cold tier has indexed from there on is wrong, and this file takes it out of the catalog.

import { epochOf, type Manifest } from '../format/index.ts';
import type { Catalog } from './catalog.ts';
import { Section, type SectionDependencies } from './section.ts';

/** Returns the start of the first file that the catalog describes wrongly, or undefined if there is none. */
export function forkIn(catalog: Catalog, manifest: Manifest): number | undefined {
  const at = Math.min(...manifest.forks.filter(({ epoch }) => epoch > catalog.epoch).map((fork) => fork.at));
  return at < catalog.log.to ? at - (at % manifest.fileSize) : undefined;
}

/** Cuts the draft back so that it ends at `at`, which is the start of a file. */
export async function followFork(
  deps: SectionDependencies,
  draft: Catalog,
  manifest: Manifest,
  at: number,
): Promise<void> {
  const chain = draft.log;
  chain.end = (await Section.first(deps, chain, chain.end, ({ head }) => head.to > at))?.number ?? chain.end;
  const directory =
    chain.end > chain.first ? await (await Section.open(deps, chain, chain.end - 1)).directory() : undefined;
  // Repacked sections can't be cut in the middle. They are all dropped if the fork is before their end.
  const keepsPacks = at >= chain.from;
  for (const queue of draft.queues()) {
    queue.end = keepsPacks ? Math.max(queue.packedEnd, directory?.runOf(queue).end ?? 0) : 0;
    if (queue.last >= at) queue.lastMs = 0;
    queue.last = Math.min(queue.last, at - 1);
  }
  chain.tokens = chain.tokens.filter(([first]) => first < chain.end);
  chain.from = Math.min(chain.from, at);
  chain.to = at;
  draft.epoch = epochOf(manifest.writer);
}
