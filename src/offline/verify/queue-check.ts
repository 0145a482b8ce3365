// Checks one ConsumeQueue for `gantry store verify` (docs/formats/consume-queue.md). The scan of the log calls `record`
// for each message of this queue, which is compared with the unit at its queue offset. `end` then judges the units that
// no record has claimed. A wrong unit is a fault, whereas units that are missing at the end only count as `lacks`,
// because a start adds them.

import { peekI64 } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import {
  CQ_UNIT_BYTES,
  extPosition,
  FILLER_SIZE,
  isExtAddress,
  isUnit,
  unitOffset,
  unitSize,
} from '../../store/index.ts';
import { ExtCheck } from './ext-check.ts';
import { type DamagedRuns, type Fault, MAX_FAULTS, noFilesFault } from './fault.ts';
import type { UnitBytes } from './queue-files.ts';
import { tagsCodeFault, type UnitOf } from './unit-of.ts';

/** A queue that turns out to be long is read in larger blocks. */
const LONG_UNITS = 1000;
const LONG_BLOCK_UNITS = 800;
const MAX_LONG_QUEUES = 2000;

export class QueueCheck {
  /** The number of units that were compared. */
  units = 0;
  /** Counts the messages that come after the last unit, because the queue lags behind the log. */
  lacks = 0;
  #faults: Fault[] = [];
  readonly #bytes: UnitBytes;
  /** Checks units that hold an ext address instead of a tagsCode. */
  #ext: ExtCheck | undefined;
  readonly #makeExt: () => ExtCheck;
  /** The newest units whose ext units are not there. */
  #extLacks: { position: number; count: number; reason: string } | undefined;
  /** The queue offset just after the last one that was compared. */
  #next = 0;
  /** The physical offset of the first record that `lacks` counts. */
  lacksFrom = 0;

  constructor(bytes: UnitBytes, fs: FileSystem, extFolder: string) {
    this.#bytes = bytes;
    this.#makeExt = () => new ExtCheck(fs, extFolder);
    this.#begin();
  }

  #begin(): void {
    this.#faults = this.#bytes.odd.map(({ file, reason }) => ({ of: 'queue', file, byte: 0, reason }));
    this.#ext = undefined;
    this.#extLacks = undefined;
    this.units = 0;
    this.lacks = 0;
  }

  get faults(): Fault[] {
    return [...this.#faults, ...(this.#ext?.faults ?? [])];
  }

  get isInRocksDb(): boolean {
    return this.#bytes.storeTime !== undefined;
  }

  get extUnits(): number {
    return this.#ext?.units ?? 0;
  }

  /** Returns whether a record breaks the order of the queue, and has no unit that confirms it. */
  isStray(queueOffset: number, record: UnitOf): boolean {
    if (queueOffset === this.#next) return false;
    const at = this.#bytes.at(queueOffset * CQ_UNIT_BYTES, CQ_UNIT_BYTES);
    return at < 0 || unitOffset(this.#bytes.view, at) !== record.offset;
  }

  /** Checks the queue's next record in the log. */
  record(queueOffset: number, record: UnitOf): void {
    if (queueOffset < this.#next) {
      // The record is a repeat, or the topic was deleted and created again.
      if (queueOffset > 0) return;
      this.#begin();
    }
    this.#next = queueOffset + 1;
    const position = queueOffset * CQ_UNIT_BYTES;
    const at = this.#bytes.at(position, CQ_UNIT_BYTES);
    const { view } = this.#bytes;
    if (at < 0 || (unitSize(view, at) === 0 && this.#bytes.isZero(at, CQ_UNIT_BYTES))) {
      if (this.lacks++ === 0) this.lacksFrom = record.offset;
      this.#ext?.skip();
      return;
    }
    // The missing units are a gap, not lag: the queue continues after them.
    if (this.lacks > 0) {
      this.#fault(position - this.lacks * CQ_UNIT_BYTES, `${this.lacks} units are missing`);
      this.lacks = 0;
    }
    const time = this.#bytes.storeTime?.(at) ?? record.storeTimestamp;
    if (++this.units === LONG_UNITS && record.longQueues++ < MAX_LONG_QUEUES) {
      this.#bytes.widen(LONG_BLOCK_UNITS * CQ_UNIT_BYTES);
    }
    const offset = unitOffset(view, at);
    const size = unitSize(view, at);
    const isExt = isExtAddress(view, at);
    const tags = isExt
      ? this.#checkExt(queueOffset, extPosition(view, at), record)
      : tagsCodeFault(peekI64(view, at + 12), record);
    if (tags !== undefined && !isExt) this.#ext?.skip();
    if (offset !== record.offset || size !== record.size) {
      const what = isUnit(view, at) ? 'it names' : 'it is no unit: it names';
      const wanted = `the record has ${record.size} bytes at ${record.offset}`;
      this.#fault(position, `${what} ${size} bytes at ${offset}; ${wanted}`);
    } else if (isExt && this.#ext?.lacks) {
      this.#extLacks ??= { position, count: 0, reason: tags! };
      this.#extLacks.count++;
    } else {
      this.#settleExt();
      if (tags !== undefined) {
        this.#fault(position, tags);
      } else if (time !== record.storeTimestamp) {
        this.#fault(position, `its store time is ${time}, that of the record ${record.storeTimestamp}`);
      }
    }
  }

  /** Reports the units missing at the queue's end as lost. Call this if they are known to have been written. */
  lost(): void {
    const reason = `the last ${this.lacks} units are missing`;
    if (this.#bytes.files.length > 0 || this.isInRocksDb) {
      this.#fault((this.#next - this.lacks) * CQ_UNIT_BYTES, reason);
    } else {
      this.#faults.push(noFilesFault(this.#bytes.folder, this.lacks));
    }
  }

  #checkExt(queueOffset: number, position: number, record: UnitOf): string | undefined {
    this.#ext ??= this.#makeExt();
    if (queueOffset === 0) this.#ext.begin();
    return this.#ext.check(position, record);
  }

  /** Reports missing ext units as a fault. They are not lag, because later ones exist. */
  #settleExt(): void {
    if (this.#extLacks === undefined) return;
    const { position, count, reason } = this.#extLacks;
    this.#extLacks = undefined;
    this.#fault(position, count === 1 ? reason : `${reason}, nor have ${count - 1} units behind it theirs`);
  }

  /**
   * Returns whether a queue offset is so far past the end that dispatch ignores it. Such a value was made up by a
   * client.
   */
  isFar(queueOffset: number): boolean {
    return this.#next > 0 && queueOffset - this.#next > this.#bytes.fileBytes / CQ_UNIT_BYTES;
  }

  /** Called at the log's end, after the queue's last record. `isClean` says that the last stop was orderly. */
  end(logEnd: number, damaged: DamagedRuns, isClean: boolean): void {
    if (this.#next === 0) return;
    if (isClean) this.#settleExt();
    const position = this.#next * CQ_UNIT_BYTES;
    const at = this.#bytes.at(position, CQ_UNIT_BYTES);
    const { view } = this.#bytes;
    if (at < 0 || !isUnit(view, at) || unitSize(view, at) === FILLER_SIZE) return;
    const offset = unitOffset(view, at);
    // After a power failure, the next start truncates the queue at the log's end.
    if (offset >= logEnd && !isClean) return;
    if (offset >= logEnd) this.#fault(position, `it names ${offset}, where the log has ended`);
    else if (!damaged.has(offset)) this.#fault(position, `it names ${offset}, where no record of this queue lies`);
  }

  #fault(position: number, reason: string): void {
    if (this.#faults.length < MAX_FAULTS) this.#faults.push({ of: 'queue', ...this.#bytes.place(position), reason });
  }
}
