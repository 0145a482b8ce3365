// Checks an index file at startup, and cuts off invalid units. Everything here is synchronous.
//
// Units can be checked without the header: each must point to the previous unit of its slot, and offsets never
// decrease. The scan rebuilds the slot table as it goes.

import { peekI64, viewOf } from '../../../common/index.ts';
import { type FileHandle, type FileSystem, withFile } from '../../../io/index.ts';
import { HEADER_BYTES, IndexHeader, type IndexLayout, SLOT_BYTES, UNIT_BYTES } from './index-format.ts';

/** The number of units fetched by one read, about 1 MiB. */
const BLOCK_UNITS = 52_428;
const SLOT_BLOCK = 65_536;

/** Returns the store time in ms of the record at a physical offset, or undefined if it is unknown. */
export type StoreTimeOf = (physicalOffset: number) => number | undefined;

/** Fills `target` from `position`. Bytes beyond the file's end read as zeros. */
export function readOrZeros(file: FileHandle, target: Uint8Array, position: number, length: number): void {
  const got = file.readSync(target, 0, length, position);
  if (got < length) target.fill(0, got, length);
}

/** Returns the header of a file; missing bytes count as zeros. */
export function readHeader(file: FileHandle): IndexHeader {
  const bytes = new Uint8Array(HEADER_BYTES);
  readOrZeros(file, bytes, 0, HEADER_BYTES);
  return IndexHeader.decode(bytes);
}

/** Reads single units through a block buffer, for walks along the file in either direction. */
export class UnitBlocks {
  readonly view: DataView;
  readonly #file: FileHandle;
  readonly #layout: IndexLayout;
  readonly #bytes: Uint8Array;
  #first = 1;
  #count = 0;

  constructor(file: FileHandle, layout: IndexLayout, blockUnits: number = BLOCK_UNITS) {
    this.#file = file;
    this.#layout = layout;
    this.#bytes = new Uint8Array(Math.min(blockUnits, layout.units) * UNIT_BYTES);
    this.view = viewOf(this.#bytes);
  }

  /** Returns a unit's position in `view`. On a miss, reads the block that starts (`forward`) or ends with it. */
  at(unit: number, forward: boolean): number {
    if (unit < this.#first || unit >= this.#first + this.#count) {
      const maxUnits = this.#bytes.length / UNIT_BYTES;
      this.#first = forward ? unit : Math.max(1, unit - maxUnits + 1);
      this.#count = Math.min(maxUnits, this.#layout.units - this.#first);
      readOrZeros(this.#file, this.#bytes, this.#layout.unitPosition(this.#first), this.#count * UNIT_BYTES);
    }
    return (unit - this.#first) * UNIT_BYTES;
  }

  phyOffset(unit: number): number {
    return peekI64(this.view, this.at(unit, true) + 4);
  }

  isZero(unit: number): boolean {
    const at = this.at(unit, true);
    for (let i = 0; i < UNIT_BYTES; i += 4) if (this.view.getInt32(at + i) !== 0) return false;
    return true;
  }
}

/** Checks a header against its first and last unit. Returns the fault, or undefined if it is plausible. */
export function headerFault(file: FileHandle, layout: IndexLayout, header: IndexHeader): string | undefined {
  const { indexCount, hashSlotCount } = header;
  if (indexCount > layout.units) return `indexCount ${indexCount} is above ${layout.units}`;
  for (const value of [header.beginTimestamp, header.endTimestamp, header.beginPhyOffset, header.endPhyOffset]) {
    if (!Number.isSafeInteger(value) || value < 0) return 'a header field is out of range';
  }
  const units = new UnitBlocks(file, layout, 1);
  if (indexCount < layout.units && !units.isZero(indexCount)) return `there are units from number ${indexCount} on`;
  if (indexCount === 1) return hashSlotCount === 0 ? undefined : 'slots are in use without a unit';
  if (hashSlotCount < 1 || hashSlotCount > Math.min(layout.slots, indexCount - 1)) {
    return `hashSlotCount ${hashSlotCount} does not fit ${indexCount - 1} units`;
  }
  if (units.phyOffset(1) !== header.beginPhyOffset) return 'beginPhyOffset is not that of the first unit';
  if (units.phyOffset(indexCount - 1) !== header.endPhyOffset) return 'endPhyOffset is not that of the last unit';
  return undefined;
}

/** The valid units at the start of a file, and the slot table built from them. */
export interface UnitScan {
  /** The number of valid units. They are numbered from 1. */
  units: number;
  usedSlots: number;
  /** The physical offset of unit 1 and of the last intact unit, or -1 without units. */
  firstOffset: number;
  lastOffset: number;
  /** The store time of the last valid unit, in seconds after the header's beginTimestamp. */
  lastTimeDiff: number;
  slots: Int32Array;
  /** Why the scan ended before the file did, or empty if the units simply end. */
  reason: string;
}

/** Scans from unit 1 up to the first invalid unit. Offsets must be in [minOffset, maxOffset). */
export function scanUnits(file: FileHandle, layout: IndexLayout, minOffset: number, maxOffset: number): UnitScan {
  const { slots: slotCount, units: end } = layout;
  const slots = new Int32Array(slotCount);
  const bytes = new Uint8Array(Math.min(BLOCK_UNITS, end) * UNIT_BYTES);
  const view = viewOf(bytes);
  let usedSlots = 0;
  let firstOffset = -1;
  let lastOffset = minOffset;
  let lastTimeDiff = 0;
  let reason = '';
  let unit = 1;
  scan: while (unit < end) {
    const length = Math.min(BLOCK_UNITS, end - unit) * UNIT_BYTES;
    readOrZeros(file, bytes, layout.unitPosition(unit), length);
    for (let at = 0; at < length; at += UNIT_BYTES, unit++) {
      const hash = view.getInt32(at);
      const offset = peekI64(view, at + 4);
      const timeDiff = view.getInt32(at + 12);
      const previous = view.getInt32(at + 16);
      if ((hash | timeDiff | previous) === 0 && offset === 0) break scan;
      if ((hash | timeDiff) < 0) {
        reason = `unit ${unit} has a negative field`;
        break scan;
      }
      if (offset < lastOffset || offset >= maxOffset) {
        reason = `unit ${unit} points to ${offset}`;
        break scan;
      }
      const slot = hash % slotCount;
      const expected = slots[slot]!;
      if (previous !== expected) {
        reason = `unit ${unit} follows ${previous} and should follow ${expected}`;
        break scan;
      }
      // Adds 1 if `expected` is 0. A branch here would often be mispredicted.
      usedSlots += (expected - 1) >>> 31;
      slots[slot] = unit;
      if (unit === 1) firstOffset = offset;
      lastOffset = offset;
      lastTimeDiff = timeDiff;
    }
  }
  if (unit === 1) lastOffset = -1;
  return { units: unit - 1, usedSlots, firstOffset, lastOffset, lastTimeDiff, slots, reason };
}

/** Reads the slot table from the file. As in RocketMQ, a value outside [1, indexCount) counts as an empty slot. */
export function loadSlots(file: FileHandle, layout: IndexLayout, indexCount: number): Int32Array {
  const slots = new Int32Array(layout.slots);
  eachDiskSlot(file, layout, (slot, value) => {
    if (value > 0 && value < indexCount) slots[slot] = value;
  });
  return slots;
}

/** Calls `changed` for each slot whose value on disk is not that of `slots`. */
export function compareSlots(
  file: FileHandle,
  layout: IndexLayout,
  slots: Int32Array,
  changed: (slot: number) => void,
): void {
  let next = 0;
  const nonZeroOnlyHere = (to: number): void => {
    for (; next < to; next++) if (slots[next] !== 0) changed(next);
  };
  eachDiskSlot(file, layout, (slot, value) => {
    nonZeroOnlyHere(slot);
    if (slots[slot] !== value) changed(slot);
    next = slot + 1;
  });
  nonZeroOnlyHere(layout.slots);
}

/** Visits the slots that are not 0, in order. Runs of zeros (holes of a sparse file) are passed over quickly. */
function eachDiskSlot(file: FileHandle, layout: IndexLayout, visit: (slot: number, value: number) => void): void {
  const block = Math.min(SLOT_BLOCK, layout.slots);
  const bytes = Buffer.alloc(block * SLOT_BYTES);
  const zeros = Buffer.alloc(block * SLOT_BYTES);
  const view = viewOf(bytes);
  for (let first = 0; first < layout.slots; first += block) {
    const count = Math.min(block, layout.slots - first);
    readOrZeros(file, bytes, layout.slotPosition(first), count * SLOT_BYTES);
    if (bytes.compare(zeros, 0, count * SLOT_BYTES, 0, count * SLOT_BYTES) === 0) continue;
    for (let i = 0; i < count; i++) {
      const value = view.getInt32(i * SLOT_BYTES);
      if (value !== 0) visit(first + i, value);
    }
  }
}

/**
 * Removes trailing units from `slots` and `header` while `drop` is true for their physical offsets. No scan is needed:
 * each unit holds the slot value that it replaced. The new end time comes from `storeTimeOf`, or else from the last
 * unit (at most a second late).
 */
export function popUnits(
  file: FileHandle,
  layout: IndexLayout,
  slots: Int32Array,
  header: IndexHeader,
  drop: (physicalOffset: number) => boolean,
  storeTimeOf: StoreTimeOf | undefined,
): void {
  const blocks = new UnitBlocks(file, layout, 4096);
  const view = blocks.view;
  const before = header.unitCount;
  let unit = before;
  for (; unit >= 1; unit--) {
    const at = blocks.at(unit, false);
    if (!drop(peekI64(view, at + 4))) break;
    const previous = Math.max(0, view.getInt32(at + 16));
    slots[Math.max(0, view.getInt32(at)) % layout.slots] = previous < unit ? previous : 0;
    if (previous === 0) header.hashSlotCount--;
  }
  if (unit === before) return;
  header.indexCount = unit + 1;
  if (unit === 0) return;
  const at = blocks.at(unit, false);
  const offset = peekI64(view, at + 4);
  header.endPhyOffset = offset;
  header.endTimestamp = unitTime(header, unit, offset, view.getInt32(at + 12), storeTimeOf);
}

function unitTime(
  header: IndexHeader,
  unit: number,
  offset: number,
  timeDiff: number,
  storeTimeOf: StoreTimeOf | undefined,
): number {
  if (unit === 1 || offset === header.beginPhyOffset) return header.beginTimestamp;
  const known = storeTimeOf?.(offset);
  if (known !== undefined) return known;
  return Math.max(header.beginTimestamp, Math.min(header.endTimestamp, header.beginTimestamp + timeDiff * 1000 + 999));
}

/**
 * Zeroes everything after the units that `header` counts, so old bytes can't be mistaken for units, then writes the
 * header and syncs. Leaves the slots on disk unchanged: they are written only when the file is full or the store stops.
 * @throws GantryError IO, DISK_FULL.
 */
export function truncateFile(fs: FileSystem, path: string, layout: IndexLayout, header: IndexHeader): void {
  withFile(fs, path, 'write', (file) => {
    file.truncateSync(layout.unitPosition(header.indexCount));
    file.truncateSync(layout.fileBytes);
    file.writeSync(header.encode(), 0, HEADER_BYTES, 0);
    file.syncSync();
  });
}

/**
 * Removes files durably, newest first, so that a crash leaves no gap. @throws GantryError IO.
 */
export function removeNewestFirst(
  fs: FileSystem,
  folder: string,
  files: ReadonlyArray<{ readonly path: string }>,
): void {
  for (const { path } of [...files].reverse()) {
    fs.remove(path);
    fs.syncDirectory(folder);
  }
}

/**
 * Durably rewrites header and slots of a full file from a scan. They may be outdated after a crash.
 * @throws GantryError IO, DISK_FULL.
 */
export function repairFile(
  fs: FileSystem,
  path: string,
  layout: IndexLayout,
  header: IndexHeader,
  slots: Int32Array,
): void {
  withFile(fs, path, 'write', (file) => {
    const stale = new Set<number>();
    compareSlots(file, layout, slots, (slot) => stale.add(Math.floor(slot / SLOT_BLOCK)));
    const bytes = new Uint8Array(Math.min(SLOT_BLOCK, layout.slots) * SLOT_BYTES);
    const view = viewOf(bytes);
    for (const block of stale) {
      const first = block * SLOT_BLOCK;
      const count = Math.min(SLOT_BLOCK, layout.slots - first);
      for (let i = 0; i < count; i++) view.setInt32(i * SLOT_BYTES, slots[first + i]!);
      file.writeSync(bytes, 0, count * SLOT_BYTES, layout.slotPosition(first));
    }
    file.writeSync(header.encode(), 0, HEADER_BYTES, 0);
    file.syncSync();
  });
}
