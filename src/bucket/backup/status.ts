// The state of a broker's backup, as `gantry backup status`, `doctor` and the metrics get it.

import type { BucketCounts, BucketFault } from '../target/index.ts';

/**
 * `standby`: this broker is not a master. `starting`: it has not stored its first manifest yet. `failing`: the last try
 * has failed, and is repeated. `refused`: the prefix belongs to another writer, until a person or an election changes
 * that.
 */
export type UploadState = 'standby' | 'starting' | 'uploading' | 'failing' | 'refused';

/** The status of one broker's backup. It is plain JSON, and holds no secret. */
export interface UploadStatus {
  readonly url: string;
  readonly state: UploadState;
  /** Why the state is `failing` or `refused`. */
  readonly problem?: string | undefined;
  /** The kind of failure, if the bucket is at fault. */
  readonly fault?: BucketFault | undefined;
  /** `epoch`, `start`, `end` and `bytes` come from this broker's last manifest, and are 0 before its first. */
  readonly epoch: number;
  readonly start: number;
  readonly end: number;
  /** The bytes of the log in the bucket. */
  readonly bytes: number;
  /** The bytes of the cold tier's index and repacked topics, which `bytes` does not include. Only a master has this. */
  readonly coldBytes?: number | undefined;
  /** The bytes of the copies of kept files, which `bytes` does not include. */
  readonly keptBytes?: number | undefined;
  /** The number of objects that the master knows to be lost or corrupt, and has not repaired. */
  readonly damagedObjects?: number | undefined;
  /** The bytes of the log that left the disk before their upload. */
  readonly gapBytes: number;
  /** The confirmed bytes, of the log and of kept files, that no manifest has yet. */
  readonly behindBytes: number;
  /** The age of the oldest change that a restore could lack. It is 0 if all messages are uploaded and nothing fails. */
  readonly behindMs: number;
  /** How long the upload has been waiting for the bucket to answer a request. */
  readonly unansweredMs: number;
  readonly maxLagMs: number;
  readonly counts: BucketCounts;
}
