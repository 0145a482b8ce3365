export {
  CATALOGS,
  Catalog,
  type Chain,
  type ColdQueue,
  emptyChain,
  extendChain,
  LOG_FOLDER,
  PACK_FOLDERS,
  packFolder,
  sectionKeys,
} from './catalog.ts';
export { type ForkDependencies, followFork, forkIn } from './forks.ts';
export { type IndexerDependencies, indexNextFile } from './indexer.ts';
export { type LookUpDependencies, queryKey, recordAt } from './look-ups.ts';
export { QueueReads } from './queue-reads.ts';
export { rebuildSection } from './rebuild.ts';
export { indexedLog } from './recent.ts';
export { checkSection, Section, type SectionDependencies } from './section.ts';
export { spanOf } from './windows.ts';
