export { firstBlock, scanBlocks } from './blocks.ts';
export { BucketLog, sharedEnd } from './bucket-log.ts';
export { COMPACTED_LIST, type CompactedQueue, mayPredate, readCompactedList, readCompactedQueue } from './compacted.ts';
export { BucketDamage, getNeeded, unlessDamaged } from './damage.ts';
export { earlierManifests, manifestNames, newestManifest } from './find-manifest.ts';
export {
  checkKeptPart,
  copiesInUse,
  findKeptPart,
  isCrcOf,
  isIntactKeptFile,
  type KeptCopy,
  type KeptList,
  type KeptPart,
  keptPartAt,
  keptParts,
  readKept,
  salvageKept,
} from './kept.ts';
export { LogIndex } from './log-index.ts';
export {
  type CompactedCopy,
  decodeDocument,
  type Entry,
  encodeDocument,
  encodeManifest,
  firstForkAfter,
  isEntryList,
  isLogObject,
  type LogObject,
  type Manifest,
  needsKept,
  type Page,
  readManifest,
  type TableRef,
  wholeFrom,
} from './manifest.ts';
export {
  COMPACTED,
  compactedFolder,
  EPOCHS,
  endOfKey,
  epochOf,
  KEPT,
  keptFolder,
  LOG_OBJECTS,
  logObjectFolder,
  logObjectKey,
  MANIFESTS,
  manifestKey,
  PAGES,
  pageKey,
  rangeOfKey,
  writerId,
  writerOfKeptFolder,
  writerOfMarker,
} from './names.ts';
export { adoptStoreNote, readStoreNote, type StoreNote, saveStoreNote } from './store-note.ts';
export { decodeRows, openSealed, QUEUE_ENDS, ROWS, readTable, SEALED, SMALL_TABLE_BYTES, USERS } from './tables.ts';
