// The timer log has one unit for each waiting message, in arrival order. Each slot's units are chained backwards
// (docs/formats/waiting-messages.md). Files have equal length, and end with a filler where no unit fits.
//
// New units stay in memory until `flush`. After a crash they are rebuilt from the timer's queue. RocketMQ calls this
// TimerLog.

import { endOfData, GantryError, type TimeSlice, viewOf, writeI64 } from '../../common/index.ts';
import {
  type FileHandle,
  type FileSystem,
  makeDirectoryDurably,
  syncFile,
  syncFolder,
  withFile,
  withFileAsync,
  writeAt,
} from '../../io/index.ts';
import { basesIn, segmentName, zeroBytes } from '../log/segment/index.ts';
import {
  FILLER_BYTES,
  FILLER_MAGIC,
  isFiller,
  readUnit,
  TimerMagic,
  TimerUnit,
  UNIT_BYTES,
  writeUnit,
} from './timer-format.ts';

const ZERO_CHUNK = 64 * 1024;
/** The block size for reading a unit. The block includes earlier units, since chains run backwards. */
const BLOCK_BYTES = 4096;
/** The number of units that a scan reads and visits in one step: about 0.3 ms. */
const STEP_UNITS = 4096;
const FIRST_TAIL_BYTES = 64 * 1024;

/** Returns false to end the scan. */
type UnitVisitor = (position: number, unit: TimerUnit) => boolean;

type Slice = Pick<TimeSlice, 'next' | 'step'>;

export class TimerLog {
  readonly folder: string;
  readonly fileSize: number;
  /** The end of the log. The next unit goes here, or into the next file if this one has no room for it. */
  end = 0;
  readonly #fs: FileSystem;
  /** The start of the oldest file. */
  #first = 0;
  /** The result of `#scanFirst`, or -1. */
  #firstNames = -1;
  /** The end of the newest file. */
  #last = 0;
  /** The units that are not written: the bytes [#tailStart, end). */
  #tail: Uint8Array = new Uint8Array(FIRST_TAIL_BYTES);
  #tailView = viewOf(this.#tail);
  #tailStart = 0;
  readonly #block = new Uint8Array(BLOCK_BYTES);
  readonly #blockView = viewOf(this.#block);
  #blockStart = 0;
  #blockEnd = 0;
  #reader: { handle: FileHandle; start: number } | undefined;

  constructor(fs: FileSystem, root: string, fileSize: number) {
    this.#fs = fs;
    this.folder = `${root}/timerlog`;
    this.fileSize = fileSize;
  }

  get first(): number {
    return this.#first;
  }

  /** Returns the end of the last file. */
  get last(): number {
    return this.#last;
  }

  /**
   * Finds the files, and changes nothing. `synced` is the position known to be durable. @throws GantryError
   * STORE_FILE_SIZE for a wrong length, STORE_DAMAGED for a missing file.
   */
  load(synced: number): void {
    const starts = basesIn(this.#fs, this.folder);
    for (const [i, start] of starts.entries()) {
      const path = this.#path(start);
      const size = this.#fs.stat(path)?.size ?? 0;
      // Ignore a last file whose length was never set. After a power failure it may hold data, but none that was
      // synced.
      if (i === starts.length - 1 && (size === 0 || (size < this.fileSize && synced <= start))) {
        starts.pop();
        break;
      }
      if (size !== this.fileSize) {
        throw new GantryError(
          'STORE_FILE_SIZE',
          `${path} has ${size} bytes, but mappedFileSizeTimerLog is ${this.fileSize}; set it to ${size}`,
        );
      }
      if (start !== starts[0]! + i * this.fileSize) {
        throw new GantryError(
          'STORE_DAMAGED',
          `${this.folder}: a file is missing before ${path}; remove the folder and it is built again`,
        );
      }
    }
    this.#first = starts[0] ?? 0;
    this.#last = starts.length === 0 ? 0 : starts.at(-1)! + this.fileSize;
    this.end = this.#last;
    this.#tailStart = this.#last;
  }

  /** Returns the position of the last unit of the full file that begins at `start`. */
  lastUnitOf(start: number): number {
    return start + this.fileSize - ((this.fileSize - FILLER_BYTES) % UNIT_BYTES) - FILLER_BYTES - UNIT_BYTES;
  }

  /** Appends a unit in memory, and returns its position. */
  append(unit: TimerUnit): number {
    const left = this.fileSize - (this.end % this.fileSize);
    if (UNIT_BYTES + FILLER_BYTES > left) {
      this.#room(left);
      const at = this.end - this.#tailStart;
      this.#tail.fill(0, at, at + left);
      this.#tailView.setInt32(at, left);
      this.#tailView.setInt32(at + 12, FILLER_MAGIC);
      this.end += left;
    }
    this.#room(UNIT_BYTES);
    const position = this.end;
    writeUnit(this.#tailView, position - this.#tailStart, unit);
    this.end += UNIT_BYTES;
    return position;
  }

  /** Reads the unit at a position. Returns false if there is none. @throws GantryError IO. */
  read(position: number, unit: TimerUnit): boolean {
    if (position < this.#first || position + UNIT_BYTES > this.end || !Number.isSafeInteger(position)) return false;
    if (position >= this.#tailStart) return readUnit(this.#tailView, position - this.#tailStart, unit);
    if (position < this.#blockStart || position + UNIT_BYTES > this.#blockEnd) {
      if (!this.#fetch(position)) return false;
    }
    return readUnit(this.#blockView, position - this.#blockStart, unit);
  }

  /** Reads the block that ends with the unit at `position`. */
  #fetch(position: number): boolean {
    const base = position - (position % this.fileSize);
    const start = Math.max(base, position + UNIT_BYTES - BLOCK_BYTES);
    const length = Math.min(BLOCK_BYTES, base + this.fileSize - start);
    this.#blockStart = 0;
    this.#blockEnd = 0;
    const got = this.#open(base).readSync(this.#block, 0, length, start - base);
    if (start + got < position + UNIT_BYTES) return false;
    this.#blockStart = start;
    // Cache only written bytes. Units appended later need a new read.
    this.#blockEnd = Math.min(start + got, this.#tailStart);
    return position + UNIT_BYTES <= this.#blockEnd;
  }

  /**
   * Calls `visit` for each unit, from the file that holds `from`, until it returns false. Stops at invalid bytes unless
   * `damaged` is given. Returns the position reached. @throws GantryError IO.
   */
  scan(from: number, visit: UnitVisitor, unit: TimerUnit, damaged?: (position: number) => void): number {
    return this.#scanFrom(this.#fileOf(from), visit, unit, damaged);
  }

  /**
   * Works like `scan`, but yields whenever the time slice is used up. The log may grow or lose old files meanwhile.
   * Returns the position for `scanOn`.
   * @throws GantryError IO.
   */
  scanInSlices(from: number, visit: UnitVisitor, slice: Slice, damaged?: (position: number) => void): Promise<number> {
    return this.scanOnInSlices(this.#fileOf(from), visit, slice, damaged);
  }

  /** Works like `scanInSlices`, but goes on from exactly where an earlier scan has stopped. @throws GantryError IO. */
  async scanOnInSlices(
    from: number,
    visit: UnitVisitor,
    slice: Slice,
    damaged?: (position: number) => void,
  ): Promise<number> {
    const unit = new TimerUnit();
    for (let at = Math.max(from, this.#first); ; at = Math.max(at, this.#first)) {
      let left = STEP_UNITS;
      let isOver = true;
      at = this.#scanFrom(
        at,
        (position) => {
          isOver = left-- > 0;
          return isOver && visit(position, unit);
        },
        unit,
        damaged,
      );
      if (isOver) return at;
      if (slice.step(STEP_UNITS)) await slice.next();
    }
  }

  /** Works like `scan`, but goes on from exactly where an earlier one has stopped. @throws GantryError IO. */
  scanOn(from: number, visit: UnitVisitor, unit: TimerUnit): number {
    return this.#scanFrom(Math.max(from, this.#first), visit, unit);
  }

  /** Returns the start of the existing file that holds a position. */
  #fileOf(position: number): number {
    return Math.max(this.#first, position - (position % this.fileSize));
  }

  #scanFrom(from: number, visit: UnitVisitor, unit: TimerUnit, damaged?: (position: number) => void): number {
    const { fileSize } = this;
    let base = from - (from % fileSize);
    let begin = from - base;
    const chunk = new Uint8Array(UNIT_BYTES * STEP_UNITS);
    const view = viewOf(chunk);
    while (base < this.end) {
      let at = begin;
      begin = 0;
      let done = false;
      while (!done) {
        const wanted = Math.min(chunk.length, fileSize - at, this.end - base - at);
        const got = wanted < FILLER_BYTES ? 0 : this.#copy(base + at, wanted, chunk);
        if (got < FILLER_BYTES) return base + at;
        let i = 0;
        for (; i + FILLER_BYTES <= got; i += UNIT_BYTES) {
          if (isFiller(view, i)) {
            done = true;
            break;
          }
          if (i + UNIT_BYTES > got) break;
          if (readUnit(view, i, unit)) {
            if (!visit(base + at + i, unit)) return base + at + i;
          } else if (damaged === undefined) return base + at + i;
          else damaged(base + at + i);
        }
        at += i;
        if (!done && i === 0) return base + at;
      }
      base += fileSize;
    }
    return Math.min(base, this.end);
  }

  #copy(position: number, length: number, target: Uint8Array): number {
    if (position >= this.#tailStart) {
      const at = position - this.#tailStart;
      target.set(this.#tail.subarray(at, at + length));
      return length;
    }
    const base = position - (position % this.fileSize);
    const inFile = Math.min(length, this.#tailStart - position);
    return this.#open(base).readSync(target, 0, inFile, position - base);
  }

  /**
   * Ends the log at `position`, durably: zeros follow to the end of its file, and later files are gone.
   * @throws GantryError IO, DISK_FULL.
   */
  truncate(position: number): void {
    this.close();
    this.#blockEnd = 0;
    const base = position - (position % this.fileSize);
    const keep = position === base ? base : base + this.fileSize;
    const clean = position < this.#last && this.#isZero(position, base);
    const from = clean ? base + this.fileSize : keep;
    for (let start = this.#last - this.fileSize; start >= from; start -= this.fileSize) {
      this.#fs.remove(this.#path(start));
    }
    if (from < this.#last) this.#fs.syncDirectory(this.folder);
    this.close();
    this.#last = Math.min(this.#last, from);
    if (!clean && position > base && position < this.#last) {
      withFile(this.#fs, this.#path(base), 'write', (file) => {
        // Truncated bytes must not come back. They are zeroed, because a short file would look like damage.
        zeroFrom(file, position - base, this.fileSize);
        file.syncSync();
      });
    }
    this.end = position;
    this.#tailStart = position;
  }

  /** Writes and syncs all appended units. @throws GantryError IO, DISK_FULL; the next call tries again. */
  async flush(): Promise<void> {
    const to = this.end;
    let from = this.#tailStart;
    if (from === to) return;
    const bytes = this.#tail.slice(0, to - from);
    const origin = from;
    while (from < to) {
      const base = from - (from % this.fileSize);
      const until = Math.min(to, base + this.fileSize);
      const fresh = base >= this.#last;
      if (fresh) makeDirectoryDurably(this.#fs, this.folder);
      await withFileAsync(this.#fs, this.#path(base), 'create', async (file) => {
        if (fresh) {
          // A power failure may have left an earlier file here. Its bytes must not be mistaken for units.
          file.truncateSync(0);
          file.truncateSync(this.fileSize);
        }
        await writeAt(file, bytes.subarray(from - origin, until - origin), from - base);
        await syncFile(file);
      });
      if (fresh) {
        await syncFolder(this.#fs, this.folder);
        if (this.#last === 0) this.#first = base;
        this.#last = base + this.fileSize;
      }
      from = until;
    }
    // More may have been appended meanwhile.
    this.#tail.copyWithin(0, to - origin, this.end - origin);
    this.#tailStart = to;
    this.#blockEnd = Math.min(this.#blockEnd, origin);
  }

  /**
   * Removes old files whose records are all below `minimum`, except the last file. Returns their number. If a file's
   * last unit is unreadable, the next unit decides.
   */
  removeBelow(minimum: number, unit: TimerUnit): number {
    let count = 0;
    const { fileSize } = this;
    while (this.#first + fileSize < Math.min(this.#last, this.#tailStart)) {
      const last = this.lastUnitOf(this.#first);
      const isKnown = this.read(last, unit) || this.read(this.#first + fileSize, unit);
      if (!isKnown || unit.offset >= minimum || this.#firstNames >= minimum) break;
      if ((unit.isPostponed || (unit.magic & TimerMagic.ROLL) !== 0) && this.#scanFirst(unit) >= minimum) break;
      this.#firstNames = -1;
      this.close();
      this.#fs.remove(this.#path(this.#first));
      this.#first += fileSize;
      count++;
    }
    if (count > 0) this.#fs.syncDirectory(this.folder);
    return count;
  }

  /**
   * Returns the newest record that the oldest file names. That is not its last unit's if that unit was postponed, or is
   * that of a long timer, which earlier versions linked last when they read the queue again.
   */
  #scanFirst(unit: TimerUnit): number {
    const end = this.#first + this.fileSize;
    const visit = (position: number, { offset }: TimerUnit): boolean => {
      if (position < end) this.#firstNames = Math.max(this.#firstNames, offset);
      return position < end;
    };
    this.scan(this.#first, visit, unit, () => {});
    return this.#firstNames;
  }

  /**
   * Ends a chain at this unit, because the earlier ones are done. The change is durable after the next flush at the
   * latest.
   * @throws GantryError IO, DISK_FULL.
   */
  endChain(position: number): void {
    if (position >= this.#tailStart) {
      writeI64(this.#tailView, position - this.#tailStart + 4, -1);
      return;
    }
    this.#blockEnd = 0;
    const base = position - (position % this.fileSize);
    const bytes = new Uint8Array(8).fill(0xff);
    withFile(this.#fs, this.#path(base), 'write', (file) => {
      file.writeSync(bytes, 0, 8, position - base + 4);
      file.syncSync();
    });
  }

  /** Closes the file that was read last. The log stays usable, and the next read opens its file again. */
  close(): void {
    this.#reader?.handle.close();
    this.#reader = undefined;
  }

  /** Returns whether nothing was ever written where the next unit goes. */
  #isZero(position: number, base: number): boolean {
    const bytes = new Uint8Array(Math.min(UNIT_BYTES, base + this.fileSize - position));
    this.#open(base).readSync(bytes, 0, bytes.length, position - base);
    return bytes.every((byte) => byte === 0);
  }

  #room(bytes: number): void {
    const used = this.end - this.#tailStart;
    if (used + bytes <= this.#tail.length) return;
    const larger = new Uint8Array(Math.max(used + bytes, this.#tail.length * 2));
    larger.set(this.#tail.subarray(0, used));
    this.#tail = larger;
    this.#tailView = viewOf(larger);
  }

  #open(base: number): FileHandle {
    if (this.#reader?.start === base) return this.#reader.handle;
    this.close();
    this.#reader = { handle: this.#fs.open(this.#path(base), 'read'), start: base };
    return this.#reader.handle;
  }

  #path(start: number): string {
    return `${this.folder}/${segmentName(start)}`;
  }
}

/** Zeroes a file's non-zero bytes from `at` on. */
function zeroFrom(file: FileHandle, at: number, end: number): void {
  const chunk = new Uint8Array(ZERO_CHUNK);
  for (let position = at; position < end; position += ZERO_CHUNK) {
    const length = Math.min(ZERO_CHUNK, end - position);
    const got = file.readSync(chunk, 0, length, position);
    if (endOfData(chunk, got) > 0) zeroBytes(file, position, got);
  }
}
