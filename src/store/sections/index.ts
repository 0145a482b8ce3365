// The index of a stretch of the log whose records have left it. The bucket's cold tier and the kept files share it.

export {
  addChecksums,
  BLOCK_BYTES,
  CHECKSUM_BYTES,
  isIntactBlock,
  logBytesOf,
  objectBytes,
  STRIDE,
  seedOf,
} from './blocks.ts';
export { ByteCache } from './byte-cache.ts';
export { SectionBuilder } from './section-builder.ts';
export {
  positionHash,
  readHead,
  SECTION_VERSION,
  UNIT_BYTES as SECTION_UNIT_BYTES,
  UnitField,
  Units,
} from './section-format.ts';
export { type Directory, type QueueRun, SectionIndex } from './section-index.ts';
export { SpareBuffers } from './spare-buffers.ts';
export { atOnce, type PausableWork, withPauses } from './steps.ts';
