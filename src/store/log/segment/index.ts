// Presents a folder of equal-sized files as one range of bytes, and reads from those files.

export { RangeRead, RangeReader, type RangeVisitor } from './range-reader.ts';
export { ReadScheduler } from './read-scheduler.ts';
export { ReadWindow } from './read-window.ts';
export {
  BLOCK_BYTES,
  basesIn,
  endOfBytes,
  isBlank,
  loadSegments,
  removeSegmentsFrom,
  SegmentFile,
  segmentAt,
  segmentName,
  segmentNames,
  truncateSegments,
  zeroBytes,
  zeroTail,
} from './segment-directory.ts';
export { BufferedMemory, type Chunk, type SegmentMemory } from './segment-memory.ts';
export { planSegments, type SegmentPlan, segmentMemory, warmFiles } from './segment-settings.ts';
export { consistently, type Ready, resume, run, runAtOnce, type Steps, waitFor } from './steps.ts';
export { WarmFiles } from './warm-files.ts';
