// Truncates the log, and everything that is derived from it.

export { assertFitsLog } from './invariants.ts';
export { offsetAtPosition } from './offset-at-position.ts';
export { type Aside, copyAside, saveTruncated } from './save-truncated.ts';
export { dropUnitOf, lastPhysicalEnd, readUnit, rebuildFrom, truncateToLog } from './truncate-queues.ts';
export { type TruncationOptions, truncate } from './truncation.ts';
export { reserveOffsets, savedConfirmOffset } from './unconfirmed.ts';
