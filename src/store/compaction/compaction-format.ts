// These are the file formats of compaction topics: sizes, units, and how a file ends. See
// docs/formats/consume-queue.md.
//
//   compaction/compactionLog/<topic>/<queueId>/<20 digits>   records of the CommitLog, each with its position here
//   compaction/compactionCq/<topic>/<queueId>/<same name>    one unit for each record of the log file of the same name
//
//   unit, 46 bytes: position i64 | size i32 | tagsCode i64 | store time i64 | queue offset i64 | 1 i16 | -1 i32 | 0 i32
//   end unit:       -1 i64       | 0 i32    | 0 i64        | 0 i64          | 0 i64            | 0 i16 | -1 i32 | 0 i32
//   end of a log file: number of bytes left i32 | CBD43194 | zeros
//
// RocketMQ calls this CompactionLog and SparseConsumeQueue.

import { peekI64, viewOf, writeI64 } from '../../common/index.ts';

/** The length of a unit. */
export const UNIT_BYTES = 46;
/** A log file is at least as long as this many queue files. */
const MIN_QUEUE_FILES = 5;

/** More unsynced bytes than this are synced at the next check, which runs every second. */
export const UNSYNCED_BYTES: number = 4 * 1024 * 1024;

export const COMPACTION_FOLDER = 'compaction';
/** The folder where a compaction writes its new files. RocketMQ calls this COMPACTING_SUB_FOLDER. */
export const COMPACTING_FOLDER = 'compacting';
/** The suffix of a file that is being replaced and will be deleted. */
export const DELETE_SUFFIX = '.delete';

/** The size in bytes of a log file and of a queue file. */
export interface CompactionSizes {
  readonly log: number;
  readonly queue: number;
}

/** RocketMQ does this in CompactionLog#getCompactionLogSize. */
export function compactionSizes(compactionMappedFileSize: number, compactionCqMappedFileSize: number): CompactionSizes {
  const queue = Math.max(1, Math.floor(compactionCqMappedFileSize / UNIT_BYTES)) * UNIT_BYTES;
  const whole = Math.floor(compactionMappedFileSize / queue);
  if (whole < MIN_QUEUE_FILES) return { log: queue * MIN_QUEUE_FILES, queue };
  const rest = compactionMappedFileSize % queue;
  return { log: rest > 0 && rest < queue >> 1 ? whole * queue : (whole + 1) * queue, queue };
}

/** A unit read from a queue file. Each reader has one object and fills it again for every unit. */
export class CompactionUnit {
  /** The position of the record in the compaction log. */
  position = 0;
  size = 0;
  tagsCode = 0;
  storeTimestamp = 0;
  queueOffset = 0;

  /** Reads the unit at `at`. Returns false for zeros, an end unit, or bytes that are no valid unit. */
  read(view: DataView, at: number): boolean {
    this.position = peekI64(view, at);
    this.size = view.getInt32(at + 8);
    this.tagsCode = peekI64(view, at + 12);
    this.storeTimestamp = peekI64(view, at + 20);
    this.queueOffset = peekI64(view, at + 28);
    return this.position >= 0 && this.size > 0 && this.queueOffset >= 0 && view.getInt16(at + 36) > 0;
  }
}

/**
 * The unit that ends a file which is closed before it is full. RocketMQ does this in
 * SparseConsumeQueue#putEndPositionInfo.
 */
export const END_UNIT: Uint8Array = endUnit();

function endUnit(): Uint8Array {
  const bytes = new Uint8Array(UNIT_BYTES);
  const view = viewOf(bytes);
  writeI64(view, 0, -1);
  view.setInt32(38, -1);
  return bytes;
}
