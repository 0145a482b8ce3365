// Computes checksums of the newest units of each queue. A graceful shutdown saves them with the queues' bounds. The
// next start compares them, and so notices units that were damaged in between. They cover only what a start reads
// anyway: units of each queue's last file, 64 MiB for all queues together.
//
//   files      |---------------|-----------|
//   covered             from ^=============^ bound
//
// With more queues than `gantryQueuesLookedAt`, a start reads no queue files, and there are no checksums.

import { crc32 } from 'node:zlib';
import {
  type AnyQueue,
  BATCH_UNIT_BYTES,
  type BatchQueue,
  CQ_UNIT_BYTES,
  type QueueStores,
} from '../derived/consume-queue/index.ts';

const STEP_UNITS = 3200;
/** A start reads this many bytes of the newest units, for all queues together. */
const LOOK_BYTES = 64 * 1024 * 1024;

/**
 * A checksum covers the units from the queue offset `from` to the queue's end. In a batch queue, `from` and `end` are
 * numbers of units, not queue offsets.
 */
export type SavedChecksum = [from: number, crc: number, end?: number];

/** Returns how many of each queue's newest units a start reads, if there are `count` queues. */
export function unitsLookedAt(count: number): number {
  return Math.max(1, Math.floor(LOOK_BYTES / CQ_UNIT_BYTES / Math.max(1, count)));
}

/**
 * Returns the checksums of all queues, or undefined if there are too many queues. All units must be written.
 * @throws GantryError IO.
 */
export function queueChecksums(
  queueStores: QueueStores,
  maxQueuesRead: number,
): Record<string, Record<string, SavedChecksum>> | undefined {
  const store = queueStores.queues;
  const queues = [...store.all()];
  if (queues.length > maxQueuesRead) return undefined;
  const look = unitsLookedAt(queues.length);
  // The table has no prototype, as a topic may be called toString or __proto__.
  const checksums: Record<string, Record<string, SavedChecksum>> = Object.create(null);
  for (const queue of queues) {
    const lastFile = (queue.files.at(-1)?.base ?? Number.POSITIVE_INFINITY) / CQ_UNIT_BYTES;
    if (queue.synced !== queue.maxOffset || lastFile >= queue.maxOffset) continue;
    const from = Math.max(lastFile, queue.maxOffset - look);
    checksums[queue.topic] ??= {};
    checksums[queue.topic]![queue.queueId] = [from, unitsChecksum(store, queue, from, queue.maxOffset).crc];
  }
  for (const queue of queueStores.batch.all()) {
    if (queue.stream.files.length === 0 || queue.synced !== queue.maxOffset) continue;
    const from = Math.max(lastFileOf(queue), queue.endUnit - look);
    checksums[queue.topic] ??= {};
    checksums[queue.topic]![queue.queueId] = [
      from,
      unitsChecksum(queueStores.batch, queue, from, queue.endUnit).crc,
      queue.endUnit,
    ];
  }
  return checksums;
}

/** Returns the number of the first unit in a batch queue's last file. */
export function lastFileOf(queue: BatchQueue): number {
  return queue.stream.files.at(-1)!.base / BATCH_UNIT_BYTES;
}

/**
 * Computes the checksum of the units [from, end). `isWhole` is false if the files end before `end`.
 * @throws GantryError IO.
 */
export function unitsChecksum<Queue extends AnyQueue>(
  store: { readUnitsSync(queue: Queue, from: number, count: number, into: Uint8Array): number },
  queue: Queue,
  from: number,
  end: number,
): { crc: number; isWhole: boolean } {
  const unitBytes = queue.isBatch ? BATCH_UNIT_BYTES : CQ_UNIT_BYTES;
  const step = Buffer.allocUnsafe(Math.max(0, Math.min(STEP_UNITS, end - from)) * unitBytes);
  let crc = 0;
  for (let at = from; at < end;) {
    const got = store.readUnitsSync(queue, at, Math.min(STEP_UNITS, end - at), step);
    if (got === 0) return { crc, isWhole: false };
    crc = crc32(step.subarray(0, got * unitBytes), crc);
    at += got;
  }
  return { crc, isWhole: true };
}
