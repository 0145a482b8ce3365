// Sums up the lengths of a store's files. RocketMQ calls this DefaultMessageStore#getMajorFileSize.

import type { CommitLog } from '../commit-log/commit-log.ts';
import type { QueueKinds } from '../consume-queue/index.ts';
import type { IndexService } from '../index-file/index.ts';

/** Returns the bytes of log, queues and index together. */
export function storedBytes(log: CommitLog, kinds: QueueKinds, index: IndexService | undefined): number {
  let bytes = log.files.length * log.fileSize + (index?.storedBytes ?? 0) + kinds.queues.storedBytes;
  for (const queue of kinds.batch.all()) for (const file of queue.stream.files) bytes += file.size;
  return bytes;
}
