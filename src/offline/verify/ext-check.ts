// Compares a ConsumeQueue's ext units with their records (docs/formats/consume-queue.md). They are stored in queue
// order, so each address follows from the previous one. Filter bits depend on the groups and are not compared.

import { peekI64 } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { EXT_UNIT_BYTES } from '../../store/index.ts';
import type { Fault } from './fault.ts';
import { FileBytes } from './file-bytes.ts';
import { tagsCodeFault, type UnitOf } from './unit-of.ts';

const BLOCK_BYTES = 2560;
const END_MARK = -1;

export class ExtCheck {
  readonly faults: Fault[] = [];
  /** The number of units that were compared. */
  units = 0;
  lacks = false;
  readonly #bytes: FileBytes;
  /** The position of the next unit, or -1 if unknown. */
  #next = -1;

  constructor(fs: FileSystem, folder: string) {
    this.#bytes = new FileBytes(fs, folder, 1, BLOCK_BYTES);
    for (const { file, reason } of this.#bytes.odd) this.faults.push({ of: 'queue', file, byte: 0, reason });
  }

  /** Call this before checking the queue's first unit. */
  begin(): void {
    if (this.#bytes.first === 0) this.#next = 0;
  }

  /** Skips a queue unit that is missing or has no readable ext address. */
  skip(): void {
    this.#next = -1;
  }

  /**
   * Checks a record's ext unit, and returns the fault in its address, if any. Sets `lacks` if the ext unit is missing:
   * after a kill, units may be on disk without their ext units.
   */
  check(position: number, record: UnitOf): string | undefined {
    const due = this.#next;
    this.lacks = (due < 0 || position === due || position === this.#nextFile(due)) && this.#isBlank(position);
    if (this.lacks) {
      this.#next = -1;
      const { file, byte } = this.#bytes.place(position);
      return `its ext unit is not there: ${file} has none at byte ${byte}`;
    }
    if (due >= 0 && position !== due && !this.#goesOn(due, position, record)) {
      this.#next = this.#endOf(due);
      return `its ext address is ${position}; the ext unit of its record must lie at ${due}`;
    }
    const at = this.#bytes.at(position, EXT_UNIT_BYTES);
    this.units++;
    const wrong = this.#wrong(at, record);
    this.#next = this.#endOf(position);
    if (wrong.length > 1 && due < 0) {
      return `its ext address is ${position}, where ${wrong.join('; ')}: that is no ext unit of its record`;
    }
    if (wrong.length > 0) this.#fault(position, wrong.join('; '));
    return undefined;
  }

  #nextFile(position: number): number {
    return position - (position % this.#bytes.fileBytes) + this.#bytes.fileBytes;
  }

  #isBlank(position: number): boolean {
    const at = this.#bytes.at(position, EXT_UNIT_BYTES);
    return at < 0 || this.#bytes.isZero(at, EXT_UNIT_BYTES);
  }

  #wrong(at: number, record: UnitOf): string[] {
    const { view } = this.#bytes;
    const wrong: string[] = [];
    const size = view.getInt16(at);
    const bits = view.getInt16(at + 18);
    if (bits < 0 || size !== EXT_UNIT_BYTES + bits) {
      wrong.push(`its size is ${size} with ${bits} bytes of filter bits, it must be ${EXT_UNIT_BYTES} more`);
    }
    const tags = tagsCodeFault(peekI64(view, at + 2), record);
    if (tags !== undefined) wrong.push(tags);
    const time = peekI64(view, at + 10);
    if (time !== record.storeTimestamp) {
      wrong.push(`its store time is ${time}, that of the record ${record.storeTimestamp}`);
    }
    return wrong;
  }

  /**
   * Returns whether the units validly continue at `position` instead of `due`: in the next file, or after extra units
   * that a Java broker left when it dispatched a record twice.
   */
  #goesOn(due: number, position: number, record: UnitOf): boolean {
    if (position === this.#nextFile(due)) {
      const mark = this.#sizeAt(due);
      if (mark === END_MARK) return true;
      if (!this.#isOf(position, record) || this.#isOf(due, record)) return false;
      this.#fault(due, `it is ${mark}; the units continue in the next file, and ${END_MARK} must end this one`);
      return true;
    }
    if (position < due || this.#isOf(due, record)) return false;
    let at = due;
    while (at >= 0 && at < position) at = this.#sizeAt(at) === END_MARK ? this.#nextFile(at) : this.#endOf(at);
    return at === position;
  }

  #isOf(position: number, record: UnitOf): boolean {
    const at = this.#bytes.at(position, EXT_UNIT_BYTES);
    return at >= 0 && this.#wrong(at, record).length === 0;
  }

  /** Returns the end of the unit at a position, or -1 if there is none. */
  #endOf(position: number): number {
    const size = this.#sizeAt(position);
    return size < EXT_UNIT_BYTES ||
      this.#bytes.view.getInt16(this.#bytes.at(position, EXT_UNIT_BYTES) + 18) !== size - EXT_UNIT_BYTES
      ? -1
      : position + size;
  }

  /** Returns the size of the unit at a position, or 0 if no file has a unit there. */
  #sizeAt(position: number): number {
    let at = this.#bytes.at(position, EXT_UNIT_BYTES);
    if (at < 0) at = this.#bytes.at(position, 2);
    if (at < 0) return 0;
    const size = this.#bytes.view.getInt16(at);
    return size >= EXT_UNIT_BYTES && this.#bytes.at(position, EXT_UNIT_BYTES) < 0 ? 0 : size;
  }

  #fault(position: number, reason: string): void {
    this.faults.push({ of: 'queue', ...this.#bytes.place(position), reason });
  }
}
