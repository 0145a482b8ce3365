// Sums up the lengths of a store's files. RocketMQ calls this DefaultMessageStore#getMajorFileSize.

import {
  BATCH_UNIT_BYTES,
  CQ_UNIT_BYTES,
  EXT_UNIT_BYTES,
  type QueueStores,
} from '../../derived/consume-queue/index.ts';
import type { IndexService } from '../../derived/index-file/index.ts';
import { CombinedQueues } from '../../derived/rocksdb-queues/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';

/** Returns the bytes of log, kept files, queues and index together. */
export function storedBytes(
  log: CommitLog,
  queueStores: QueueStores,
  index: IndexService | undefined,
  kept: ReadonlyArray<{ readonly diskBytes: number }>,
): number {
  let bytes = log.files.length * log.fileSize + (index?.storedBytes ?? 0) + queueStores.queues.storedBytes;
  for (const { diskBytes } of kept) bytes += diskBytes;
  for (const queue of queueStores.batch.all()) for (const file of queue.stream.files) bytes += file.size;
  return bytes;
}

/**
 * Returns the bytes of queues and index for each byte of the log. It counts units, because a file has its full length
 * from the start. A unit in RocksDB counts like one in a file.
 */
export function derivedRatio(log: CommitLog, queueStores: QueueStores, index: IndexService | undefined): number {
  const copies = queueStores.queues instanceof CombinedQueues ? 2 : 1;
  const unitBytes = copies * CQ_UNIT_BYTES + (queueStores.ext === undefined ? 0 : EXT_UNIT_BYTES);
  let bytes = 0;
  for (const { minOffset, maxOffset } of queueStores.queues.all()) bytes += (maxOffset - minOffset) * unitBytes;
  for (const { firstUnit, endUnit } of queueStores.batch.all()) bytes += (endUnit - firstUnit) * BATCH_UNIT_BYTES;
  // The oldest file of the index may begin long before the log does.
  const indexFrom = index?.describe()[0]?.header.beginPhyOffset ?? 0;
  return bytes / Math.max(1, log.wrote - log.minimum) + (index?.usedBytes ?? 0) / Math.max(1, log.wrote - indexFrom);
}
