// Stands between the disk and those who read the log, so that they wait for a repair instead of getting damaged bytes.

import { type Clock, errorText, GantryError, guarded, type Logger, reportBroken, viewOf } from '../../common/index.ts';
import type { Done } from '../../io/index.ts';
import { ENTRY_HEAD_BYTES, headBytesAt, RecordView, Verify } from '../../message/index.ts';
import type { CommitLog } from '../commit-log/commit-log.ts';
import type { ReadGuard } from '../commit-log/log-reads.ts';
import { Found, LogReader, recordStarts } from '../scan/log-reader.ts';
import { type Ready, type SegmentFile, segmentAt } from '../segment/index.ts';
import type { Place } from './damage-book.ts';
import type { LogCheck } from './log-check.ts';
import { type Mender, RETRY_MS } from './mender.ts';

/** A checked read gives up if its bytes are still damaged after this many repairs. */
const MAX_REPAIRS = 10_000;
const MAX_TRIED = 10_000;

export class RepairingGuard implements ReadGuard {
  readonly #log: CommitLog;
  readonly #mender: Mender;
  readonly #check: LogCheck;
  readonly #logger: Logger;
  readonly #clock: Clock;
  /** The times at which repairs for readers have ended, by the offset of the record. */
  readonly #tried = new Map<number, number>();

  constructor(log: CommitLog, mender: Mender, check: LogCheck, { logger, clock }: { logger: Logger; clock: Clock }) {
    this.#clock = clock;
    this.#log = log;
    this.#mender = mender;
    this.#check = check;
    this.#logger = logger;
  }

  loaded(start: number, bytes: Uint8Array): Promise<unknown> | undefined {
    let bad: Place[];
    try {
      bad = this.#mender.badBlocks(start, bytes).filter((place) => !this.#mender.hasFailedLately(place));
    } catch (error) {
      // Sums that cannot be read must not keep a reader from the log. The pass reports the failure.
      if (error instanceof GantryError) return undefined;
      throw error;
    }
    return bad.length === 0 ? undefined : this.#orFalse(this.#mendAll(bad));
  }

  mendRecord(offset: number, size: number): Promise<boolean> {
    return this.#orFalse(this.#mendRecord(offset, size));
  }

  holds(offset: number, size: number, ready: Ready): boolean {
    const now = this.#clock.monotonic();
    // If the record is still damaged right after a try, it is left out, or it would hold up its queue for ever.
    if (now - (this.#tried.get(offset) ?? Number.NEGATIVE_INFINITY) < RETRY_MS) return false;
    const tried = (): void => {
      if (this.#tried.size >= MAX_TRIED) this.#tried.delete(this.#tried.keys().next().value!);
      this.#tried.set(offset, this.#clock.monotonic());
      ready();
    };
    void this.mendRecord(offset, size).then(guarded(this.#logger, tried));
    return true;
  }

  read(offset: number, target: Uint8Array, isPaced: boolean, done: Done): void {
    const ended = guarded(this.#logger, done);
    this.#read(offset, target, isPaced).then(
      () => ended(undefined),
      (error: unknown) => {
        reportBroken(this.#logger, error);
        ended(error instanceof GantryError ? error : new GantryError('IO', errorText(error)));
      },
    );
  }

  async #read(offset: number, target: Uint8Array, isPaced: boolean): Promise<void> {
    const [log, mender] = [this.#log, this.#mender];
    const { cuts } = log;
    const start = mender.sums.blockOf(offset);
    for (let repairs = 0; ; repairs++) {
      const file = segmentAt(log.files, offset);
      if (file === undefined || log.cuts !== cuts || log.isClosed)
        throw new GantryError('REMOVED', `the log has lost its bytes at ${offset} while they were read`);
      const end = Math.min(log.committed, mender.sums.blockEnd(offset + target.length - 1));
      const bytes = Buffer.allocUnsafe(end - start);
      await new Promise<void>((resolve, reject) => {
        log.reads.readStored(start, bytes, isPaced, (error) => (error ? reject(error) : resolve()));
      });
      if (log.cuts !== cuts) continue;
      const bad = await this.#faultsIn(file, start, bytes);
      if (bad.length === 0) return target.set(bytes.subarray(offset - start, offset - start + target.length));
      if (repairs < MAX_REPAIRS && (await this.#mendAll(bad))) continue;
      throw new GantryError(
        'STORE_DAMAGED',
        `the log is damaged from ${bad[0]!.start} to ${bad[0]!.end} (${bad[0]!.reason})`,
      );
    }
  }

  async serve(offset: number, length: number): Promise<Uint8Array> {
    const [log, mender] = [this.#log, this.#mender];
    const { cuts } = log;
    const file = segmentAt(log.files, offset);
    const end = Math.min(offset + length, log.committed, file?.end ?? 0);
    if (file === undefined || end <= offset) return new Uint8Array(0);
    const start = mender.sums.blockOf(offset);
    const bytes = Buffer.allocUnsafe(Math.min(log.committed, mender.sums.blockEnd(end - 1)) - start);
    await new Promise<void>((resolve, reject) => {
      log.reads.readStored(start, bytes, false, (error) => (error ? reject(error) : resolve()));
    });
    if (log.cuts !== cuts) throw new GantryError('REMOVED', `the log was cut while it was read at ${offset}`);
    const bad = mender.badBlocks(start, bytes);
    if (bad.length === 0) return bytes.subarray(offset - start, end - start);
    // The answer does not wait for this repair, which may have to ask the same peer.
    void this.#orFalse(this.#mendAll(bad));
    throw new GantryError('STORE_DAMAGED', `its own log is damaged from ${bad[0]!.start} to ${bad[0]!.end}`);
  }

  /** Returns the blocks that fail their sums. Where there are no sums, it returns the first record that is not sound. */
  async #faultsIn(file: SegmentFile, start: number, bytes: Uint8Array): Promise<Place[]> {
    const { sums } = this.#mender;
    const bad = this.#mender.badBlocks(start, bytes);
    if (bad.length > 0) return bad;
    let isCovered = true;
    for (let block = start; isCovered && block < start + bytes.length; block = sums.blockEnd(block)) {
      const sum = sums.get(block);
      isCovered = sum !== undefined && block + sum.used <= start + bytes.length;
    }
    const [first] = isCovered ? [] : recordStarts(bytes, start);
    if (first === undefined) return [];
    const [reader, record] = [new LogReader(), new RecordView()];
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

  async #mendRecord(offset: number, size: number): Promise<boolean> {
    const [log, mender] = [this.#log, this.#mender];
    const file = segmentAt(log.files, offset);
    if (file === undefined || size <= 0 || offset + size > Math.min(log.committed, file.end)) return false;
    const before = mender.book.mended.log;
    const frame = file.base >= log.entriesFrom ? Math.max(file.base, offset - ENTRY_HEAD_BYTES) : offset;
    const start = mender.sums.blockOf(frame);
    const bytes = await mender.read(file, start, Math.min(log.committed, mender.sums.blockEnd(offset + size - 1)));
    const bad = mender.badBlocks(start, bytes);
    if (bad.length > 0 && (await this.#mendAll(bad))) return true;
    if (!log.files.includes(file)) return false;
    const reader = new LogReader();
    reader.setWindow(bytes.subarray(frame - start), frame, offset + size - frame, file.end);
    // The reader may have had its bytes before another repair ended.
    if (reader.next(Verify.BODY_CRC, new RecordView()) === Found.RECORD) return mender.book.mended.log > 0;
    // A damaged unit may point into the middle of a sound record. A record that is there shows by its size or offset.
    const view = viewOf(bytes);
    const isThere = view.getInt32(offset - start) === size || [...recordStarts(bytes, start)].includes(offset);
    if (isThere) await mender.mend(await this.#check.damagedFrom(file, frame, reader.reason || 'its size is wrong'));
    return mender.book.mended.log > before;
  }

  async #mendAll(places: readonly Place[]): Promise<boolean> {
    return (await Promise.all(places.map((place) => this.#mender.mend(place)))).every(Boolean);
  }

  #orFalse(work: Promise<boolean>): Promise<boolean> {
    return work.catch((error: unknown) => {
      reportBroken(this.#logger, error);
      return false;
    });
  }
}
