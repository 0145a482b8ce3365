export { ByteCache } from './byte-cache.ts';
export {
  CATALOGS,
  Catalog,
  type Chain,
  type ColdQueue,
  emptyChain,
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
export { SectionBuilder } from './section-builder.ts';
export type { Units } from './section-format.ts';
export { SpareBuffers } from './spare-buffers.ts';
export { spanOf } from './windows.ts';
