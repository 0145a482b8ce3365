// Compares a batch queue's units with the CommitLog's records, in log order (docs/formats/consume-queue.md). Units are
// consecutive. They are matched to records by base and physical offset, which both increase.

import { peekI64 } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { BATCH_UNIT_BYTES } from '../../store/index.ts';
import { type DamagedRuns, type Fault, MAX_FAULTS, noFilesFault } from './fault.ts';
import { FileBytes } from './file-bytes.ts';
import { tagsCodeFault, type UnitOf } from './unit-of.ts';

const BLOCK_UNITS = 64;

export class BatchCheck {
  faults: Fault[] = [];
  /** The number of units that were compared. */
  units = 0;
  /** Counts the records that come after the last unit, because the queue lags behind the log. */
  lacks = 0;
  /** The physical offset of the first of them. */
  lacksFrom = 0;
  readonly #bytes: FileBytes;
  readonly #damaged: DamagedRuns;
  readonly #logStart: number;
  /** The position of the next unit. */
  #at = 0;
  /** The queue offset just after the last record. */
  #next = 0;
  /** Whether a record of this queue has been checked yet. */
  #begun = false;

  constructor(fs: FileSystem, root: string, topic: string, queueId: number, logStart: number, damaged: DamagedRuns) {
    const folder = `${root}/batchconsumequeue/${topic}/${queueId}`;
    this.#bytes = new FileBytes(fs, folder, BATCH_UNIT_BYTES, BLOCK_UNITS * BATCH_UNIT_BYTES);
    this.#damaged = damaged;
    this.#logStart = logStart;
    this.#begin();
  }

  #begin(): void {
    this.faults = this.#bytes.odd.map(({ file, reason }) => ({ of: 'queue', file, byte: 0, reason }));
    this.#at = this.#bytes.first;
    this.units = 0;
    this.lacks = 0;
    this.#next = 0;
  }

  /** Checks a record with the messages [base, base + count). As RocketMQ does, it expects no unit unless `isInner`. */
  record(record: UnitOf, base: number, count: number, isInner: boolean): void {
    if (this.#begun && base < this.#next) {
      // The record is a repeat, or the topic was deleted and created again.
      if (base > 0) return;
      this.#begin();
    }
    this.#begun = true;
    this.#next = base + count;
    for (;;) {
      const at = this.#bytes.at(this.#at, BATCH_UNIT_BYTES);
      if (at < 0 || this.#bytes.isZero(at, BATCH_UNIT_BYTES)) {
        if (!isInner) return;
        if (this.lacks++ === 0) this.lacksFrom = record.offset;
        this.#at += BATCH_UNIT_BYTES;
        return;
      }
      if (this.lacks > 0) {
        this.#fault(this.#at - this.lacks * BATCH_UNIT_BYTES, `${this.lacks} units are missing`);
        this.lacks = 0;
      }
      const { view } = this.#bytes;
      const offset = peekI64(view, at);
      const size = view.getInt32(at + 8);
      const foundBase = peekI64(view, at + 28);
      if (offset === record.offset || foundBase === base || offset < record.offset !== foundBase < base) {
        this.units++;
        this.#compare(at, record, base, count);
        this.#at += BATCH_UNIT_BYTES;
        return;
      }
      if (offset > record.offset) {
        if (!isInner) return;
        this.#fault(
          this.#at,
          `it names ${size} bytes at ${offset}; that of the record of ${record.size} bytes at ${record.offset} is missing before it`,
        );
        return;
      }
      // This unit has no record. That is a fault, unless the log begins later or is damaged there.
      if (offset >= this.#logStart && !this.#damaged.has(offset)) {
        this.#fault(this.#at, `it names ${size} bytes at ${offset}, where no record of this queue lies`);
      }
      this.#at += BATCH_UNIT_BYTES;
    }
  }

  /** Reports the units missing at the queue's end as lost. Call this if they are known to have been written. */
  lost(): void {
    const reason = `the last ${this.lacks} units are missing`;
    if (this.#bytes.files.length > 0) this.#fault(this.#at - this.lacks * BATCH_UNIT_BYTES, reason);
    else this.faults.push(noFilesFault(this.#bytes.folder, this.lacks));
  }

  #compare(at: number, record: UnitOf, base: number, count: number): void {
    const { view } = this.#bytes;
    const wrong: string[] = [];
    const differs = (name: string, found: number, wanted: number): void => {
      if (found !== wanted) wrong.push(`its ${name} is ${found}, that of the record ${wanted}`);
    };
    differs('physical offset', peekI64(view, at), record.offset);
    differs('size', view.getInt32(at + 8), record.size);
    const tags = tagsCodeFault(peekI64(view, at + 12), record);
    if (tags !== undefined) wrong.push(tags);
    differs('store time', peekI64(view, at + 20), record.storeTimestamp);
    differs('base', peekI64(view, at + 28), base);
    differs('count', view.getInt16(at + 36), count);
    const compacted = view.getInt32(at + 38);
    const last = view.getInt32(at + 42);
    if (compacted !== -1 || last !== 0) wrong.push(`it ends with ${compacted} and ${last}, not with -1 and 0`);
    if (wrong.length > 0) this.#fault(this.#at, wrong.join('; '));
  }

  /** Called at the log's end, after the queue's last record. `isClean` says that the last stop was orderly. */
  end(logEnd: number, isClean: boolean): void {
    if (!this.#begun || this.lacks > 0) return;
    const at = this.#bytes.at(this.#at, BATCH_UNIT_BYTES);
    if (at < 0 || this.#bytes.isZero(at, BATCH_UNIT_BYTES)) return;
    const offset = peekI64(this.#bytes.view, at);
    // After a power failure, the next start truncates the queue at the log's end.
    if (offset >= logEnd && !isClean) return;
    if (offset >= logEnd) {
      this.#fault(this.#at, `it names ${offset}, where the log has ended`);
    } else if (!this.#damaged.has(offset)) {
      this.#fault(this.#at, `it names ${offset}, where no record of this queue lies`);
    }
  }

  #fault(position: number, reason: string): void {
    if (this.faults.length < MAX_FAULTS) this.faults.push({ of: 'queue', ...this.#bytes.place(position), reason });
  }
}
