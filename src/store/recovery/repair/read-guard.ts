// Stands between the disk and those who read the log, so that they wait for a repair instead of getting damaged bytes.

import {
  type Clock,
  errorText,
  type FailStop,
  GantryError,
  guarded,
  promised,
  reportBroken,
  SLOW_RETRY_MS,
  viewOf,
} from '../../../common/index.ts';
import type { Done } from '../../../io/index.ts';
import { ENTRY_HEAD_BYTES, headBytesAt, RecordView, Verify } from '../../../message/index.ts';
import type { CommitLog, ReadGuard } from '../../log/commit-log/index.ts';
import { Found, LogReader, recordStarts } from '../../log/scan/index.ts';
import { type Ready, segmentAt } from '../../log/segment/index.ts';
import { Rest } from './checksum-table.ts';
import type { Place } from './damage-registry.ts';
import type { LogCheck } from './log-check.ts';
import type { Repairer } from './repairer.ts';

/** A checked read gives up if its bytes are still damaged after this many repairs. */
const MAX_REPAIRS = 10_000;
const MAX_TRIED = 10_000;

export class RepairingGuard implements ReadGuard {
  readonly #log: CommitLog;
  readonly #repairer: Repairer;
  readonly #check: LogCheck;
  readonly #failStop: FailStop;
  readonly #clock: Clock;
  /** The times at which repairs for readers have ended, by the offset of the record. */
  readonly #tried = new Map<number, number>();

  constructor(
    log: CommitLog,
    repairer: Repairer,
    check: LogCheck,
    { failStop, clock }: { failStop: FailStop; clock: Clock },
  ) {
    this.#clock = clock;
    this.#log = log;
    this.#repairer = repairer;
    this.#check = check;
    this.#failStop = failStop;
  }

  loaded(start: number, bytes: Uint8Array): Promise<unknown> | undefined {
    let bad: Place[];
    try {
      bad = this.#repairer.badBlocks(start, bytes).filter((place) => !this.#repairer.hasFailedLately(place));
    } catch (error) {
      // Checksums that cannot be read must not keep a reader from the log. The pass reports the failure.
      if (error instanceof GantryError) return undefined;
      throw error;
    }
    return bad.length === 0 ? undefined : this.#orFalse(this.#repairAll(bad));
  }

  repairRecord(offset: number, size: number): Promise<boolean> {
    return this.#orFalse(this.#repairRecord(offset, size));
  }

  holds(offset: number, size: number, ready: Ready): boolean {
    const now = this.#clock.monotonic();
    // If the record is still damaged right after a try, it is left out, or it would hold up its queue for ever.
    if (now - (this.#tried.get(offset) ?? Number.NEGATIVE_INFINITY) < SLOW_RETRY_MS) return false;
    const tried = (): void => {
      if (this.#tried.size >= MAX_TRIED) this.#tried.delete(this.#tried.keys().next().value!);
      this.#tried.set(offset, this.#clock.monotonic());
      ready();
    };
    void this.repairRecord(offset, size).then(guarded(this.#failStop, tried));
    return true;
  }

  read(offset: number, target: Uint8Array, isPaced: boolean, done: Done): void {
    const ended = guarded(this.#failStop, done);
    this.#read(offset, target, isPaced).then(
      () => ended(undefined),
      (error: unknown) => {
        reportBroken(this.#failStop, error);
        ended(error instanceof GantryError ? error : new GantryError('IO', errorText(error)));
      },
    );
  }

  async #read(offset: number, target: Uint8Array, isPaced: boolean): Promise<void> {
    const { truncations } = this.#log;
    for (let repairs = 0; ; repairs++) {
      let bad = await this.#readBlocks(offset, target, isPaced, truncations);
      if (bad.length === 0) bad = await this.#badRecords(offset, target);
      const [first] = bad;
      if (first === undefined) return;
      if (repairs < MAX_REPAIRS && (await this.#repairAll(bad))) continue;
      const { start, end, reason } = first;
      throw new GantryError('STORE_DAMAGED', `the log is corrupt from ${start} to ${end} (${reason})`);
    }
  }

  /** Fills `target`, and returns the blocks in it that fail their checksums. */
  async #readBlocks(offset: number, target: Uint8Array, isPaced: boolean, truncations: number): Promise<Place[]> {
    const log = this.#log;
    const repairer = this.#repairer;
    const { checksums } = repairer;
    const read = async (from: number, bytes: Uint8Array): Promise<void> => {
      const poll = (): void => {
        if (log.truncations === truncations && offset >= log.minimum && !log.isClosed) return;
        throw new GantryError('REMOVED', `the log has lost its bytes at ${offset} while they were read`);
      };
      poll();
      await promised((done) => log.reads.readStored(from, bytes, isPaced, done));
      poll();
    };
    const end = offset + target.length;
    const bad: Place[] = [];
    for (let at = offset; at < end;) {
      const block = checksums.blockOf(at);
      const wholeEnd = checksums.blockEnd(end - 1) === end ? end : checksums.blockOf(end - 1);
      // Whole blocks are read straight into the target. A block that is wanted only in part needs a buffer.
      const isWhole = at === block && wholeEnd > at;
      const to = isWhole ? wholeEnd : Math.min(log.committed, checksums.blockEnd(at));
      const bytes = isWhole ? target.subarray(at - offset, to - offset) : Buffer.allocUnsafe(Math.max(0, to - block));
      await read(block, bytes);
      bad.push(...repairer.badBlocks(block, bytes));
      if (!isWhole) target.set(bytes.subarray(at - block, Math.min(to, end) - block), at - offset);
      at = to;
    }
    return bad;
  }

  async serve(offset: number, length: number): Promise<Uint8Array> {
    const log = this.#log;
    const file = segmentAt(log.files, offset);
    const end = Math.min(offset + length, log.committed, file?.end ?? 0);
    if (file === undefined || end <= offset) return new Uint8Array(0);
    const bytes = Buffer.allocUnsafe(end - offset);
    const bad = await this.#readBlocks(offset, bytes, false, log.truncations);
    if (bad.length === 0) return bytes;
    // The answer does not wait for this repair, which may have to ask the same peer.
    void this.#orFalse(this.#repairAll(bad));
    throw new GantryError('STORE_DAMAGED', `its own log is corrupt from ${bad[0]!.start} to ${bad[0]!.end}`);
  }

  /** Returns the first record in `bytes` that is not intact. It checks nothing if checksums cover all of the bytes. */
  async #badRecords(start: number, bytes: Uint8Array): Promise<Place[]> {
    const { checksums } = this.#repairer;
    const file = segmentAt(this.#log.files, start);
    if (file === undefined) return [];
    const end = start + bytes.length;
    let isCovered = true;
    for (let block = checksums.blockOf(start); isCovered && block < end; block = checksums.blockEnd(block)) {
      const checksum = checksums.get(block);
      isCovered =
        checksum !== undefined &&
        (checksum.rest !== Rest.OPEN || block + checksum.used >= Math.min(end, checksums.blockEnd(block)));
    }
    const [first] = isCovered ? [] : recordStarts(bytes, start);
    if (first === undefined) return [];
    const reader = new LogReader();
    const record = new RecordView();
    reader.setWindow(bytes, start, bytes.length, file.end);
    const entry = first - ENTRY_HEAD_BYTES;
    reader.position =
      entry >= start && headBytesAt(viewOf(bytes), entry - start) > 0 && file.base >= this.#log.entriesFrom
        ? entry
        : first;
    let found: Found = Found.RECORD;
    while (found === Found.RECORD) found = reader.next(Verify.BODY_CRC, record);
    return found === Found.DAMAGE ? [await this.#check.damagedFrom(file, reader.position, reader.reason)] : [];
  }

  async #repairRecord(offset: number, size: number): Promise<boolean> {
    const log = this.#log;
    const repairer = this.#repairer;
    const file = segmentAt(log.files, offset);
    if (file === undefined || log.isClosed || size <= 0 || offset + size > Math.min(log.committed, file.end)) {
      return false;
    }
    const before = repairer.registry.repaired.log;
    const frame = file.base >= log.entriesFrom ? Math.max(file.base, offset - ENTRY_HEAD_BYTES) : offset;
    const start = repairer.checksums.blockOf(frame);
    const bytes = await repairer.read(
      file,
      start,
      Math.min(log.committed, repairer.checksums.blockEnd(offset + size - 1)),
    );
    const bad = repairer.badBlocks(start, bytes);
    if (bad.length > 0 && (await this.#repairAll(bad))) return true;
    if (log.isClosed || !log.files.includes(file)) return false;
    const reader = new LogReader();
    reader.setWindow(bytes.subarray(frame - start), frame, offset + size - frame, file.end);
    // The record is intact. Another repair may have repaired it after the reader got its bytes, so a second read can
    // help.
    if (reader.next(Verify.BODY_CRC, new RecordView()) === Found.RECORD) return repairer.registry.repaired.log > 0;
    // The fault may be in the queue's unit, which can point into the middle of an intact record. So the log is repaired
    // only if a record does begin here, as shown by its size field or its physical offset.
    const view = viewOf(bytes);
    const isThere = view.getInt32(offset - start) === size || [...recordStarts(bytes, start)].includes(offset);
    if (isThere) {
      await repairer.repair(await this.#check.damagedFrom(file, frame, reader.reason || 'its size is wrong'));
    }
    return repairer.registry.repaired.log > before;
  }

  async #repairAll(places: readonly Place[]): Promise<boolean> {
    return (await Promise.all(places.map((place) => this.#repairer.repair(place)))).every(Boolean);
  }

  #orFalse(work: Promise<boolean>): Promise<boolean> {
    return work.catch((error: unknown) => {
      reportBroken(this.#failStop, error);
      return false;
    });
  }
}
