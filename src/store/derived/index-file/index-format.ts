// This is the layout of an index file (docs/formats/index-file.md). All numbers are big-endian and signed.
//
//   header   0 beginTimestamp i64 | 8 endTimestamp i64 | 16 beginPhyOffset i64 | 24 endPhyOffset i64
//           32 hashSlotCount i32 (slots in use) | 36 indexCount i32 (number of the next free unit, starts at 1)
//   slot s  40 + 4 s             i32: number of the slot's newest unit, 0 = none
//   unit n  40 + 4 S + 20 n      0 keyHash i32 | 4 phyOffset i64 | 12 timeDiff i32 (seconds) |
//                                16 previous unit of the slot i32
//
// S and N (units that there is space for; unit 0 is never used) are settings and not in the file.

import { assert, peekI64, viewOf, writeI64 } from '../../../common/index.ts';

export const HEADER_BYTES = 40;
export const SLOT_BYTES = 4;
export const UNIT_BYTES = 20;
/** The largest timeDiff that a unit holds. */
export const MAX_TIME_DIFF = 0x7fffffff;

/** The two settings that shape a file. RocketMQ calls them maxHashSlotNum and maxIndexNum. */
export class IndexLayout {
  /** The number of slots, S. */
  readonly slots: number;
  /** The number of places for units, N. Unit 0 stays unused. */
  readonly units: number;
  /** The length of a file. */
  readonly fileBytes: number;

  constructor(slots: number, units: number) {
    assert(slots > 0 && units > 1, 'an index file needs at least one slot and two unit places');
    this.slots = slots;
    this.units = units;
    this.fileBytes = HEADER_BYTES + SLOT_BYTES * slots + UNIT_BYTES * units;
  }

  slotPosition(slot: number): number {
    return HEADER_BYTES + SLOT_BYTES * slot;
  }

  unitPosition(unit: number): number {
    return HEADER_BYTES + SLOT_BYTES * this.slots + UNIT_BYTES * unit;
  }
}

/** The header's fields in memory. Times are store times in ms, offsets are physical. */
export class IndexHeader {
  /** The store time of unit 1. In a file without units, the end time of the previous file. */
  beginTimestamp = 0;
  endTimestamp = 0;
  beginPhyOffset = 0;
  endPhyOffset = 0;
  /** The number of slots that are not empty. */
  hashSlotCount = 0;
  /** The number of the next free unit, at least 1. */
  indexCount = 1;

  /** Returns the number of units in use. */
  get unitCount(): number {
    return this.indexCount - 1;
  }

  /**
   * Returns the header of the next file, whose begin and end start at the previous file's end. As in RocketMQ, this
   * makes the first unit's time look too late to readers. We keep the quirk to write the same bytes.
   */
  static following(previous: IndexHeader): IndexHeader {
    const header = new IndexHeader();
    if (previous.endPhyOffset > 0) header.beginPhyOffset = header.endPhyOffset = previous.endPhyOffset;
    if (previous.endTimestamp > 0) header.beginTimestamp = header.endTimestamp = previous.endTimestamp;
    return header;
  }

  /** Decodes 40 bytes without validating them. An indexCount of 0 or less counts as 1. */
  static decode(bytes: Uint8Array): IndexHeader {
    const view = viewOf(bytes);
    const header = new IndexHeader();
    header.beginTimestamp = peekI64(view, 0);
    header.endTimestamp = peekI64(view, 8);
    header.beginPhyOffset = peekI64(view, 16);
    header.endPhyOffset = peekI64(view, 24);
    header.hashSlotCount = view.getInt32(32);
    header.indexCount = Math.max(1, view.getInt32(36));
    return header;
  }

  encode(): Uint8Array {
    const bytes = new Uint8Array(HEADER_BYTES);
    const view = viewOf(bytes);
    writeI64(view, 0, this.beginTimestamp);
    writeI64(view, 8, this.endTimestamp);
    writeI64(view, 16, this.beginPhyOffset);
    writeI64(view, 24, this.endPhyOffset);
    view.setInt32(32, this.hashSlotCount);
    view.setInt32(36, this.indexCount);
    return bytes;
  }

  clone(): IndexHeader {
    return Object.assign(new IndexHeader(), this);
  }
}

/**
 * Returns the timeDiff of a unit: the whole seconds from `beginTimestamp` to the store time. It is never negative, and
 * is 0 if the file has no `beginTimestamp` yet.
 */
export function timeDiffSeconds(storeTimestamp: number, beginTimestamp: number): number {
  if (beginTimestamp <= 0) return 0;
  const diff = storeTimestamp - beginTimestamp;
  return diff < 1000 ? 0 : Math.min(Math.floor(diff / 1000), MAX_TIME_DIFF);
}

/**
 * Names a file after `timeMs` (yyyyMMddHHmmssSSS, local time), but always later than `previous`, because names order
 * the files. Unlike Gantry, RocketMQ can give two files the same name within one millisecond, or names in the wrong
 * order after the clock was set back.
 */
export function indexFileName(timeMs: number, previous: string | undefined): string {
  const time = new Date(timeMs);
  const pad = (value: number, digits: number): string => String(value).padStart(digits, '0');
  const name =
    pad(time.getFullYear(), 4) +
    pad(time.getMonth() + 1, 2) +
    pad(time.getDate(), 2) +
    pad(time.getHours(), 2) +
    pad(time.getMinutes(), 2) +
    pad(time.getSeconds(), 2) +
    pad(time.getMilliseconds(), 3);
  if (previous === undefined || name > previous) return name;
  return String(BigInt(previous) + 1n).padStart(previous.length, '0');
}
