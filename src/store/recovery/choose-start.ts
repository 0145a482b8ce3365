// Chooses where a start begins to scan the log: at the lowest position from which a queue or the index may lack something.

import { type Logger, peekI64, viewOf } from '../../common/index.ts';
import { ENTRY_HEAD_BYTES, headBytesAt, MAGIC_V1, MAGIC_V2, PHYSICAL_OFFSET_AT } from '../../message/index.ts';
import type { StoreCheckpoint } from '../checkpoint/index.ts';
import type { QueueKinds } from '../consume-queue/index.ts';
import type { IndexService } from '../index-file/index.ts';
import type { QueueBounds } from '../notes/queue-bounds.ts';
import { type SegmentFile, segmentAt } from '../segment/index.ts';
import type { MessageStoreConfig } from '../store-config.ts';
import type { LostUnits } from './recover-kinds.ts';

export interface StartInput {
  config: MessageStoreConfig;
  files: readonly SegmentFile[];
  kinds: QueueKinds;
  checkpoint: StoreCheckpoint;
  bounds: QueueBounds;
  clean: boolean;
  index?: IndexService | undefined;
  /** undefined if batch queues and extended units have not been checked yet. They don't count then. */
  lost?: readonly LostUnits[];
}

/** Where the scan begins, and why. */
export interface Start {
  /** Records from here on are dispatched. */
  dispatchFrom: number;
  /** Records from here on are checked. This is the start of the file with `dispatchFrom`, or that position itself. */
  scanFrom: number;
  /** Index of the file with `scanFrom`. */
  first: number;
  reason: string;
}

/**
 * Chooses the position from which records are dispatched again, and where the scan begins. Without an index, only the queues
 * count.
 */
export function chooseStart(input: StartInput, logger: Logger): Start {
  const { files, kinds, checkpoint, index, bounds, clean, config } = input;
  const minimum = files[0]!.base;
  // Records are dispatched in log order, so no queue has a unit behind the highest end, whatever a checkpoint claims.
  // The exception is an interrupted recovery, which may have passed many records that belong to no queue.
  let highest = Math.max(minimum, bounds.recovered?.to ?? 0);
  for (const queue of kinds.all()) highest = Math.max(highest, queue.maxPhysicalEnd);
  let offset = highest;
  let reason = 'the queues end here';
  const lower = (position: number, why: string): void => {
    if (position >= offset) return;
    offset = position;
    reason = why;
  };
  if (bounds.anew !== undefined) lower(minimum, bounds.anew);
  if (bounds.database !== undefined) lower(bounds.database.checkpoint, 'RocksDB vouches for the queues up to here');
  if (!clean && !bounds.database?.isAlone) {
    const { logicsPhysicalOffset, logicsMsgTimestamp } = checkpoint;
    const what = logicsPhysicalOffset > 0 ? 'the checkpoint' : "the checkpoint's time";
    const vouches = logicsPhysicalOffset > 0 || logicsMsgTimestamp > 0;
    lower(
      claimOf(files, checkpoint),
      vouches ? `${what} vouches for the queues up to here` : 'the checkpoint vouches for nothing',
    );
  }
  for (const [topic, ofTopic] of bounds.anew === undefined ? bounds.queues : []) {
    for (const [queueId, { bound }] of ofTopic) {
      const queue = kinds.find(topic, queueId);
      if (input.lost === undefined && queue?.isBatch) continue;
      const found = queue?.maxOffset ?? 0;
      if (found >= bound) continue;
      logger.warn(
        `${topic} queue ${queueId} ends at ${found}, but had ${bound} durable units: it is built again from the log`,
      );
      const lostFrom = Math.max(minimum, queue?.maxPhysicalEnd ?? minimum);
      if (lostFrom <= offset) reason = `${topic} queue ${queueId} has lost units`;
      offset = Math.min(offset, lostFrom);
    }
  }
  if (bounds.lost) lower(minimum, 'what was saved of the queues is lost');
  for (const { queue, position } of input.lost ?? []) {
    lower(Math.max(minimum, position), `${queue.topic} queue ${queue.queueId} has lost units`);
  }
  if (index !== undefined) lower(Math.max(minimum, index.durableOffset), 'the index ends here');
  offset = Math.max(minimum, offset);
  const file = segmentAt(files, offset) ?? files.at(-1)!;
  const start: Start = { dispatchFrom: offset, scanFrom: file.base, first: files.indexOf(file), reason };
  // Another broker wrote last, so the bounds tell nothing. Its queues are compared with the log from the start of the file on.
  if (!bounds.known) start.dispatchFrom = file.base;
  const isChecked = bounds.recovered !== undefined && offset >= bounds.recovered.from;
  if ((config.enableAcceleratedRecovery || isChecked) && !clean && bounds.known && recordBeginsAt(file, offset)) {
    start.scanFrom = offset;
    start.reason += ', and the log before is not looked at';
  }
  return start;
}

/** Whether the bytes at an offset look like the head of a record. */
export function recordBeginsAt(file: SegmentFile, offset: number): boolean {
  const head = new Uint8Array(PHYSICAL_OFFSET_AT + 8);
  if (file.handle().readSync(head, 0, head.length, offset - file.base) < head.length) return false;
  const view = viewOf(head);
  const magic = view.getInt32(4);
  return (magic === MAGIC_V1 || magic === MAGIC_V2) && peekI64(view, PHYSICAL_OFFSET_AT) === offset;
}

/**
 * RocketMQ: without logicsPhysicalOffset, the scan begins with the newest file whose first record was stored by
 * logicsMsgTimestamp.
 */
export function startByTime(files: readonly SegmentFile[], time: number): number {
  const head = new Uint8Array(ENTRY_HEAD_BYTES + 80);
  for (let i = files.length - 1; i > 0 && time > 0; i--) {
    const file = files[i]!;
    if (file.handle().readSync(head, 0, head.length, 0) < head.length) continue;
    const view = new DataView(head.buffer, headBytesAt(viewOf(head), 0));
    const born = view.getInt32(36) & 0x10 ? 20 : 8;
    const storeTimestamp = view.getInt32(48 + born) * 0x1_0000_0000 + view.getUint32(52 + born);
    if (view.getInt32(0) > 0 && storeTimestamp > 0 && storeTimestamp <= time) return file.base;
  }
  return files[0]!.base;
}

/** Lets the checkpoint claim no more than the records below `offset`, durably. @throws GantryError IO, DISK_FULL. */
export function lowerClaim(checkpoint: StoreCheckpoint, offset: number): void {
  checkpoint.logicsPhysicalOffset = offset;
  // Used where no offset is known, and by Java brokers.
  checkpoint.logicsMsgTimestamp = 0;
  checkpoint.flush(true);
}

/** Every record below this position has its durable queue units, according to the checkpoint. */
export function claimOf(
  files: readonly SegmentFile[],
  { logicsPhysicalOffset, logicsMsgTimestamp }: StoreCheckpoint,
): number {
  return logicsPhysicalOffset > 0 ? logicsPhysicalOffset : startByTime(files, logicsMsgTimestamp);
}

/** Call this before queues are emptied in order to be built again from the whole log. @throws GantryError IO, DISK_FULL. */
export function claimNothing(files: readonly SegmentFile[], checkpoint: StoreCheckpoint): void {
  const minimum = files[0]?.base;
  if (minimum !== undefined && claimOf(files, checkpoint) > minimum) lowerClaim(checkpoint, minimum);
}
