// Compares the index files with the CommitLog (docs/formats/index-file.md). The units must be the records' keys, in log
// order. Within a file, each slot points to its newest unit, and each unit to the previous one of its slot.

import { type FileHandle, type FileSystem, withFile } from '../../io/index.ts';
import {
  compareSlots,
  headerFault,
  IndexHeader,
  IndexLayout,
  readHeader,
  scanUnits,
  timeDiffSeconds,
  UnitBlocks,
} from '../../store/index.ts';
import type { Fault } from './fault.ts';
import { indexPaths } from './index-files.ts';

/** At most this many faults are named. */
const MAX_FAULTS = 1000;

export class IndexCheck {
  readonly faults: Fault[] = [];
  units = 0;
  /** The number of messages with keys before the first unit or after the last one. */
  lag = 0;
  /** The log is damaged between the last record and this offset. */
  damagedTo = 0;
  readonly files: readonly string[];
  readonly #fs: FileSystem;
  readonly #layout: IndexLayout;
  #isClean = true;
  /** The end of the newest file's valid units, if a kill may have left invalid ones after them. */
  #newestEnd = Number.POSITIVE_INFINITY;
  #at = -1;
  #handle: FileHandle | undefined;
  #blocks: UnitBlocks | undefined;
  #unit = 1;
  #header = new IndexHeader();
  /** One more than the number of the file's last unit. */
  #end = 1;
  /** The index files have the keys of the records from this physical offset on. */
  #from = -1;
  /** The place of the last record. */
  #last = -1;

  constructor(fs: FileSystem, folder: string, slots: number, units: number) {
    this.#fs = fs;
    this.#layout = new IndexLayout(slots, units);
    this.files = indexPaths(fs, folder);
  }

  /**
   * Checks each file on its own. `isClean` says that the last stop was orderly, so the newest file must be complete
   * too.
   */
  checkFiles(isClean: boolean): void {
    const layout = this.#layout;
    this.#isClean = isClean;
    for (const [i, path] of this.files.entries()) {
      withFile(this.#fs, path, 'read', (file) => {
        const size = file.size();
        if (size !== layout.fileBytes) {
          this.#fault(
            path,
            0,
            `it has ${size} bytes, the settings maxHashSlotNum and maxIndexNum make ${layout.fileBytes}`,
          );
          return;
        }
        const isNewest = i === this.files.length - 1;
        const header = readHeader(file);
        const fault = headerFault(file, layout, header);
        const scan = scanUnits(file, layout, 0, Number.MAX_SAFE_INTEGER);
        if (isNewest && !isClean) {
          this.#newestEnd = scan.units + 1;
          return;
        }
        if (fault !== undefined) this.#fault(path, 0, fault);
        if (scan.units < header.unitCount) {
          const reason = scan.reason === '' ? `unit ${scan.units + 1} is empty` : scan.reason;
          this.#fault(path, layout.unitPosition(scan.units + 1), reason);
          return;
        }
        compareSlots(file, layout, scan.slots, (slot) =>
          this.#fault(path, layout.slotPosition(slot), `it is not the newest unit of slot ${slot}`),
        );
      });
    }
  }

  /** Checks a record's keys. `hasTag` says that the last key is its tag. `logStart` says where the log begins. */
  record(
    offset: number,
    storeTimestamp: number,
    hashes: Int32Array,
    count: number,
    hasTag: boolean,
    logStart: number,
  ): void {
    if (count === 0) return;
    if (this.#from < 0) {
      if (this.#toUnit()) while (this.#peek() < logStart && this.#next());
      this.#from = this.#handle === undefined ? Number.POSITIVE_INFINITY : this.#peek();
    }
    // The index was turned on after this record was stored.
    if (offset < this.#from || this.#handle === undefined) {
      this.lag++;
      return;
    }
    while (this.#handle !== undefined && this.#peek() < offset) {
      const place = this.#peek();
      // A Java broker indexes the last message again after a crash. Keys of damaged records can't be checked.
      if (place !== this.#last && (place < this.#last || place >= this.damagedTo)) {
        this.#unitFault(`it names ${place}, where no record with such a key lies`);
      }
      this.#next();
    }
    this.#last = offset;
    for (let i = 0; i < count; i++) {
      // The index lags, and goes on from here at the next start.
      if (this.#handle === undefined) return;
      if (this.#peek() === offset) {
        this.units++;
        const found = this.#hash();
        // If a crash interrupted a message's keys, a Java broker repeats all of them at the start of the next file.
        if (this.#unit === 1 && found !== hashes[i] && found === hashes[0]) i = 0;
        if (found !== hashes[i]) this.#unitFault(`its hash is ${found}, that of the key ${hashes[i]}`);
        else this.#checkTimes(storeTimestamp);
        this.#next();
      } else if (this.#isStray(offset, i === count - 1)) {
        this.#unitFault(`it names ${this.#peek()}, and stands where ${offset} must be named`);
        this.#next();
      } else {
        // RocketMQ before 5.4 puts no tags into the index.
        if (!hasTag || i < count - 1) this.#unitFault(`a key of the message at ${offset} is missing before it`);
        return;
      }
    }
  }

  /**
   * The header holds the times of the first and the newest record (or of a later one that was cut off). A unit holds
   * the seconds since the first.
   */
  #checkTimes(storeTimestamp: number): void {
    const path = this.files[this.#at]!;
    const header = this.#header;
    if (this.#unit === 1) {
      const { beginTimestamp } = header;
      header.beginTimestamp = storeTimestamp;
      if (beginTimestamp !== storeTimestamp) {
        this.#fault(path, 0, `beginTimestamp is ${beginTimestamp}; its first record has ${storeTimestamp}`);
      }
    } else {
      const blocks = this.#blocks!;
      const found = blocks.view.getInt32(blocks.at(this.#unit, true) + 12);
      const wanted = timeDiffSeconds(storeTimestamp, header.beginTimestamp);
      if (found !== wanted) {
        this.#unitFault(`it is of ${found} seconds after beginTimestamp; its record was stored ${wanted} after it`);
      }
    }
    const { endTimestamp } = header;
    const isWhole = this.#isClean || this.#at < this.files.length - 1;
    if (isWhole && this.#unit === this.#end - 1 && endTimestamp < storeTimestamp) {
      this.#fault(path, 8, `endTimestamp is ${endTimestamp}; its newest record has ${storeTimestamp}`);
    }
  }

  close(): void {
    this.#handle?.close();
    this.#handle = undefined;
  }

  /** Returns whether the current unit is out of order, while the next one continues correctly. */
  #isStray(offset: number, isLastKey: boolean): boolean {
    if (this.#unit + 1 >= this.#end) return true;
    const behind = this.#blocks!.phyOffset(this.#unit + 1);
    this.#blocks!.phyOffset(this.#unit);
    return behind === offset || (isLastKey && behind > offset && behind < this.#peek());
  }

  #peek(): number {
    return this.#blocks!.phyOffset(this.#unit);
  }

  #hash(): number {
    const blocks = this.#blocks!;
    return blocks.view.getInt32(blocks.at(this.#unit, true));
  }

  #next(): boolean {
    this.#unit++;
    return this.#toUnit();
  }

  /** Ensures that there is a current unit, moving to a later file if needed. */
  #toUnit(): boolean {
    while (this.#handle === undefined || this.#unit >= this.#end) {
      this.close();
      const path = this.files[++this.#at];
      if (path === undefined) return false;
      this.#handle = this.#fs.open(path, 'read');
      this.#blocks = new UnitBlocks(this.#handle, this.#layout, 4096);
      this.#unit = 1;
      this.#header = readHeader(this.#handle);
      this.#end = Math.min(this.#layout.units, this.#header.indexCount);
      if (this.#handle.size() !== this.#layout.fileBytes) this.#end = 1;
      if (this.#at === this.files.length - 1) this.#end = Math.min(this.#end, this.#newestEnd);
    }
    return true;
  }

  #unitFault(reason: string): void {
    this.#fault(this.files[this.#at]!, this.#layout.unitPosition(this.#unit), reason);
  }

  #fault(file: string, byte: number, reason: string): void {
    if (this.faults.length >= MAX_FAULTS) return;
    const isKnown = this.faults.some((fault) => fault.byte === byte && fault.file === file);
    if (!isKnown) this.faults.push({ of: 'index', file, byte, reason });
  }
}
