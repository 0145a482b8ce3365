export type { Piece } from './piece-cache.ts';
export { type Block, ReadCache, type Ready } from './read-cache.ts';
export { ReadLane } from './read-lane.ts';
export {
  basesIn,
  cutSegments,
  endOfBytes,
  isBlank,
  loadSegments,
  removeSegmentsFrom,
  SegmentFile,
  segmentAt,
  segmentName,
  segmentNames,
  shortRead,
  zeroBytes,
  zeroTail,
} from './segment-directory.ts';
export { BufferedMemory, type Chunk, type SegmentMemory } from './segment-memory.ts';
export { planSegments, type SegmentPlan, segmentMemory, warmFiles } from './segment-settings.ts';
export { WarmFiles } from './warm-files.ts';
