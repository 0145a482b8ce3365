// Stores the records that are still needed of files that have left the log, with their offsets and times unchanged.

export { hasIntactIndex } from './check-index.ts';
export { FRAME_HEAD_BYTES, type Frame, isIntactFrame, type KeptBytes, keptBytesAt, scanFrames } from './frames.ts';
export type { KeptFile, Run } from './kept-file.ts';
export { KeptFiles } from './kept-files.ts';
export { KeptReads } from './kept-reads.ts';
export { keptBytesOf } from './kept-repair.ts';
export {
  FORMAT_MARK as KEPT_FORMAT_MARK,
  INDEX_SUFFIX as KEPT_INDEX_SUFFIX,
  type KeptName,
  keptFolderOf,
  listKeptFiles,
  markKeptFormat,
  overlaps,
  parseKeptName,
  unmarkKeptFormat,
} from './names.ts';
