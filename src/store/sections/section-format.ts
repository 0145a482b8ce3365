// The bytes of a section, which is the index of a stretch of the log (docs/formats/bucket.md). A section of a
// repacked topic also holds the records, and that of a kept file points into this file. The whole is stored in blocks with checksums, as a log object is.
//
//   [ length ][ head, JSON ][ slots ][ directory ][ keys ][ units ][ records ]

import { firstReached, viewOf } from '../../common/index.ts';

export const SECTION_VERSION = 1;
export const SLOTS = 1024;
export const SLOT_TABLE_BYTES: number = (SLOTS + 1) * 4;
export const KEY_BYTES = 8;
export const DIRECTORY_ENTRY_BYTES = 18;
export const UNIT_BYTES = 32;
/** Offsets and times take this many bytes. */
export const WIDE = 6;

/** The byte offsets of the fields within a unit. */
export const UnitField = { QUEUE_OFFSET: 0, POSITION: 6, TIME: 12, COUNT: 18, SIZE: 20, TAG: 24, AT: 28 } as const;

export interface SectionHead {
  readonly version: number;
  /** The physical offsets that the section covers. */
  readonly from: number;
  readonly to: number;
  /** The range of its store times. */
  readonly oldest: number;
  readonly newest: number;
  /** The numbers of entries in the directory, of keys and of units. */
  readonly queues: number;
  readonly keys: number;
  readonly units: number;
  /** The length of the records that the object holds. It is 0 if the records are stored in the log objects. */
  readonly recordBytes: number;
  /** The records are fetched in windows. These are the ends of the windows, as positions like those of `Units.at`. */
  readonly windows: readonly number[];
}

/** A section names a queue only by a number, which its owner gives out. */
export interface SectionQueue {
  readonly id: number;
}

export interface SectionLayout {
  readonly slots: number;
  readonly directory: number;
  readonly keys: number;
  readonly units: number;
  readonly records: number;
  readonly end: number;
}

export function layoutOf(head: SectionHead, headBytes: number): SectionLayout {
  const slots = 4 + headBytes;
  const directory = slots + SLOT_TABLE_BYTES;
  const keys = directory + head.queues * DIRECTORY_ENTRY_BYTES;
  const units = keys + head.keys * KEY_BYTES;
  const records = units + head.units * UNIT_BYTES;
  return { slots, directory, keys, units, records, end: records + head.recordBytes };
}

/** `start` is the section's first block. */
export function readHead(start: Buffer): { head: SectionHead; layout: SectionLayout } {
  const headBytes = start.readUInt32BE(0);
  const head = JSON.parse(start.toString('utf8', 4, 4 + headBytes)) as SectionHead;
  return { head, layout: layoutOf(head, headBytes) };
}

/** Java's hashes of similar keys differ in few bits, so they are mixed first. */
export function slotOf(hash: number): number {
  return Math.imul(hash, 0x9e3779b1) >>> 22;
}

/** Unless the records lie in the log, each record has this hash as one more key, so that a look-up by id finds it. */
export function positionHash(position: number): number {
  return position % 0x7fffffff;
}

/** Consecutive units of one queue. */
export class Units {
  readonly bytes: Buffer;
  readonly length: number;
  readonly #view: DataView;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
    this.#view = viewOf(bytes);
    this.length = bytes.length / UNIT_BYTES;
  }

  slice(from: number, to: number): Units {
    return new Units(this.bytes.subarray(from * UNIT_BYTES, to * UNIT_BYTES));
  }

  queueOffset(i: number): number {
    return this.#wide(i * UNIT_BYTES + UnitField.QUEUE_OFFSET);
  }

  /** Returns the queue offset just after the unit's messages. */
  end(i: number): number {
    return this.queueOffset(i) + this.count(i);
  }

  position(i: number): number {
    return this.#wide(i * UNIT_BYTES + UnitField.POSITION);
  }

  /**
   * Returns the latest store time of the queue's units up to this one. So within a section, the result never decreases.
   */
  time(i: number): number {
    return this.#wide(i * UNIT_BYTES + UnitField.TIME);
  }

  count(i: number): number {
    return this.#view.getUint16(i * UNIT_BYTES + UnitField.COUNT);
  }

  size(i: number): number {
    return this.#view.getUint32(i * UNIT_BYTES + UnitField.SIZE);
  }

  tag(i: number): number {
    return this.#view.getInt32(i * UNIT_BYTES + UnitField.TAG);
  }

  /**
   * Returns the record's position: relative to the section's `from` if the record is in the log, or else to the start
   * of the section's own records, or of its kept file.
   */
  at(i: number): number {
    return this.#view.getUint32(i * UNIT_BYTES + UnitField.AT);
  }

  /** Returns the first unit for which `passes` is true, or `length`. `passes` must be true for all later units too. */
  firstWith(passes: (i: number) => boolean): number {
    return firstReached(0, this.length, passes);
  }

  /** Returns the units whose records begin in [from, to), counted like `at`. */
  within(from: number, to: number): Units {
    return this.slice(
      this.firstWith((i) => this.at(i) >= from),
      this.firstWith((i) => this.at(i) >= to),
    );
  }

  #wide(at: number): number {
    return this.#view.getUint16(at) * 2 ** 32 + this.#view.getUint32(at + 2);
  }
}
