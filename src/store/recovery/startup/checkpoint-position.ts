// Reads and lowers the checkpoint's position: the offset in the log below which every record has its durable queue
// units.

import { peekI64, viewOf } from '../../../common/index.ts';
import { ENTRY_HEAD_BYTES, headBytesAt, MAGIC_V1, MAGIC_V2, PHYSICAL_OFFSET_AT } from '../../../message/index.ts';
import type { StoreCheckpoint } from '../../log/checkpoint/index.ts';
import { STORE_TIME_HEAD_BYTES, storeTimeIn } from '../../log/scan/index.ts';
import { type SegmentFile, segmentAt } from '../../log/segment/index.ts';

/** Whether the bytes at an offset look like the head of a record. */
export function recordBeginsAt(file: SegmentFile, offset: number): boolean {
  const head = new Uint8Array(PHYSICAL_OFFSET_AT + 8);
  if (file.handle().readSync(head, 0, head.length, offset - file.base) < head.length) return false;
  const view = viewOf(head);
  const magic = view.getInt32(4);
  return (magic === MAGIC_V1 || magic === MAGIC_V2) && peekI64(view, PHYSICAL_OFFSET_AT) === offset;
}

/** Returns the store time of the record at an offset, or undefined if there is none. @throws GantryError IO. */
export function storeTimeAt(files: readonly SegmentFile[], offset: number): number | undefined {
  const file = segmentAt(files, offset);
  if (file === undefined || !recordBeginsAt(file, offset)) return undefined;
  const head = new Uint8Array(STORE_TIME_HEAD_BYTES);
  file.handle().readSync(head, 0, head.length, offset - file.base);
  const time = storeTimeIn(viewOf(head), 0);
  return time > 0 ? time : undefined;
}

/**
 * Returns the start of the newest file whose first record was stored by `time`. As in RocketMQ, a scan begins there if
 * the checkpoint has no logicsPhysicalOffset.
 */
export function startByTime(files: readonly SegmentFile[], time: number): number {
  const head = new Uint8Array(ENTRY_HEAD_BYTES + 80);
  for (let i = files.length - 1; i > 0 && time > 0; i--) {
    const file = files[i]!;
    if (file.handle().readSync(head, 0, head.length, 0) < head.length) continue;
    const view = new DataView(head.buffer, headBytesAt(viewOf(head), 0));
    const storeTimestamp = storeTimeIn(view, 0);
    if (view.getInt32(0) > 0 && storeTimestamp > 0 && storeTimestamp <= time) return file.base;
  }
  return files[0]!.base;
}

/**
 * Durably lowers the checkpoint's position, so that it covers only the records below `offset`.
 * @throws GantryError IO, DISK_FULL.
 */
export function lowerCheckpoint(checkpoint: StoreCheckpoint, offset: number): void {
  checkpoint.logicsPhysicalOffset = offset;
  // Reset the time too. It serves as the position where no offset is known, and Java brokers use it.
  checkpoint.logicsMsgTimestamp = 0;
  checkpoint.flush(true);
}

/** Every record below this position has its durable queue units, according to the checkpoint. */
export function checkpointPosition(
  files: readonly SegmentFile[],
  { logicsPhysicalOffset, logicsMsgTimestamp }: StoreCheckpoint,
): number {
  return logicsPhysicalOffset > 0 ? logicsPhysicalOffset : startByTime(files, logicsMsgTimestamp);
}

/**
 * Call this before queues are emptied in order to be built again from the whole log. @throws GantryError IO, DISK_FULL.
 */
export function resetCheckpoint(files: readonly SegmentFile[], checkpoint: StoreCheckpoint): void {
  const minimum = files[0]?.base;
  if (minimum !== undefined && checkpointPosition(files, checkpoint) > minimum) lowerCheckpoint(checkpoint, minimum);
}
