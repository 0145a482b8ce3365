// Takes a message from its admission to its answer: decides when it is written and synced, releases the sends that wait
// for that, and writes the checkpoints.

export { AckQueue, type AckTarget, type WaitLevel } from './ack-queue.ts';
export { AdmissionControl } from './admission.ts';
export { Checkpointer } from './checkpointer.ts';
export { DiskLevel, DiskMonitor, diskLimits, type PerFullLevel } from './disk-monitor.ts';
export { PoolCommit } from './pool-commit.ts';
export { ReplicaState } from './replica-state.ts';
export { derivedRatio, storedBytes } from './stored-bytes.ts';
export { WritePipeline } from './write-pipeline.ts';
