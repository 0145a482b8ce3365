// Reads the newest records of the log again. The broker uses this to remember which messages were sent shortly before a
// restart.

import type { BaseDependencies } from '../../../common/index.ts';
import { type RecordView, Verify } from '../../../message/index.ts';
import { scanLog, scanProgress } from '../../log/scan/index.ts';
import type { SegmentFile } from '../../log/segment/index.ts';
import type { DeletedTopics } from '../../state-files/index.ts';
import { startByTime } from './checkpoint-position.ts';
import { topicOf } from './queue-gaps.ts';

export interface ScanSinceOptions extends BaseDependencies {
  files: readonly SegmentFile[];
  /** The end of the written part of the log. */
  end: number;
  /** The store time of the first record to visit. */
  since: number;
  visit: (bytes: Uint8Array, record: RecordView) => void;
  deleted: DeletedTopics;
}

/** A scan begins no earlier than `from`, and leaves out the files before its last `maxRecords` records that count. */
export interface ScanLimit {
  readonly from: number;
  readonly maxRecords: number;
  counts(bytes: Uint8Array, record: RecordView): unknown;
}

/**
 * Visits the records stored at `since` or later, except those of deleted topics. It simply stops at a damaged record,
 * since handling damage is the job of recovery.
 */
export async function scanSince(options: ScanSinceOptions, limit?: ScanLimit): Promise<void> {
  const { end, since, visit, deleted, clock, logger } = options;
  // A file that begins at the end may not have been created yet.
  const files = options.files.filter(({ base }) => base < end);
  if (files.length === 0) return;
  let from = Math.max(startByTime(files, since - 1), limit?.from ?? 0);
  // Counting reads a file once more, which is not worth it for a short range.
  for (let at = files.length - 1, count = 0; limit !== undefined && (files[at - 1]?.base ?? 0) > from; at--) {
    const range = { from: files[at]!.base, to: files[at + 1]?.base ?? end };
    const tally = (bytes: Uint8Array, record: RecordView): void => {
      if (limit.counts(bytes, record)) count++;
    };
    const progress = scanProgress(clock, logger, range.to - range.from, 'the last sends are counted');
    await scanLog({ files, ...range, verify: Verify.STRUCTURE, visit: tally, progress });
    if (count > limit.maxRecords) from = range.from;
  }
  await scanLog({
    files,
    from,
    to: end,
    verify: Verify.STRUCTURE,
    visit: (bytes, record) => {
      if (record.storeTimestamp < since) return;
      if (deleted.isEmpty || record.physicalOffset >= deleted.endOf(topicOf(bytes, record))) visit(bytes, record);
    },
    progress: scanProgress(clock, logger, end - from, 'the last sends are read'),
  });
}
