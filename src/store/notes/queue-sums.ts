// Checksums of the newest units of each queue, computed at an orderly stop and saved with the queues' bounds. The next start
// compares them, and so notices units that were damaged in between. They cover only what a start reads anyway: units of each
// queue's last file, 64 MiB for all queues together.
//
//   files      |---------------|-----------|
//   covered             from ^=============^ bound
//
// With more queues than `gantryQueuesLookedAt`, a start reads no queue files, and there are no checksums.

import { crc32 } from 'node:zlib';
import {
  BATCH_UNIT_BYTES,
  type BatchQueue,
  type BatchQueueStore,
  type ConsumeQueue,
  CQ_UNIT_BYTES,
  type QueueKinds,
} from '../consume-queue/index.ts';

const STEP_UNITS = 3200;
/** Bytes of newest units that a start reads, for all queues together. */
const LOOK_BYTES = 64 * 1024 * 1024;

/**
 * First ordinal that is covered, and the CRC of the units from there to the queue's end. For a batch queue: index of the first
 * unit, CRC, and index behind the last unit.
 */
export type SavedSum = [from: number, crc: number, end?: number];

/** Number of units that a start reads below the known end of each queue, if there are `count` queues. */
export function unitsLookedAt(count: number): number {
  return Math.max(1, Math.floor(LOOK_BYTES / CQ_UNIT_BYTES / Math.max(1, count)));
}

/** A checksum of units that come in pieces. */
export class UnitSum {
  #value = 0;

  add(units: Uint8Array): void {
    this.#value = crc32(units, this.#value);
  }

  get value(): number {
    return this.#value;
  }
}

/** The checksums of all queues; undefined if there are too many queues. All units must be written. @throws GantryError IO. */
export function queueSums(
  kinds: QueueKinds,
  mostLookedAt: number,
): Record<string, Record<string, SavedSum>> | undefined {
  const store = kinds.queues;
  const queues = [...store.all()];
  if (queues.length > mostLookedAt) return undefined;
  const look = unitsLookedAt(queues.length);
  // Without a prototype, as a topic may be called toString or __proto__.
  const sums: Record<string, Record<string, SavedSum>> = Object.create(null);
  const step = new Uint8Array(STEP_UNITS * CQ_UNIT_BYTES);
  for (const queue of queues) {
    const from = coveredFrom(queue, look);
    if (from === undefined) continue;
    const sum = new UnitSum();
    for (let at = from; at < queue.maxOffset; ) {
      const got = store.readUnitsSync(queue, at, STEP_UNITS, step);
      if (got === 0) break;
      sum.add(step.subarray(0, got * CQ_UNIT_BYTES));
      at += got;
    }
    sums[queue.topic] ??= {};
    sums[queue.topic]![queue.queueId] = [from, sum.value];
  }
  for (const queue of kinds.batch.all()) {
    if (queue.stream.files.length === 0 || queue.synced !== queue.maxOffset) continue;
    const from = Math.max(lastFileOf(queue), queue.endUnit - look);
    sums[queue.topic] ??= {};
    sums[queue.topic]![queue.queueId] = [from, batchSum(kinds.batch, queue, from, queue.endUnit), queue.endUnit];
  }
  return sums;
}

/** Index of the first unit of a batch queue's last file. */
export function lastFileOf(queue: BatchQueue): number {
  return queue.stream.files.at(-1)!.base / BATCH_UNIT_BYTES;
}

/** The checksum of the units [from, end) of a batch queue. @throws GantryError IO. */
export function batchSum(store: BatchQueueStore, queue: BatchQueue, from: number, end: number): number {
  const sum = new UnitSum();
  const step = new Uint8Array(STEP_UNITS * BATCH_UNIT_BYTES);
  for (let at = from; at < end; ) {
    const got = store.readUnitsSync(queue, at, Math.min(STEP_UNITS, end - at), step);
    if (got === 0) break;
    sum.add(step.subarray(0, got * BATCH_UNIT_BYTES));
    at += got;
  }
  return sum.value;
}

function coveredFrom(queue: ConsumeQueue, look: number): number | undefined {
  const { files, maxOffset } = queue;
  const last = files.at(-1);
  if (last === undefined || queue.synced !== maxOffset || last.base / CQ_UNIT_BYTES >= maxOffset) return undefined;
  return Math.max(last.base / CQ_UNIT_BYTES, maxOffset - look);
}
