// Finds corrupt bytes in a running store by their checksums, and repairs them from a replica or a backup.

export { removeChecksums, repairBlocks, repairRuns, trustedEnd } from './at-start.ts';
export { ChecksumTable, checksumsFolder } from './checksum-table.ts';
export { keyOf, type RepairStatistics } from './damage-registry.ts';
export { writeFirstChecksums } from './first-checksums.ts';
export type { FindSources, LogSource } from './log-source.ts';
export { Repairer } from './repairer.ts';
export { SelfRepair } from './self-repair.ts';
