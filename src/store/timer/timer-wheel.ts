// The timer wheel is a ring of slots, one for each tick of `precisionMs`. With ticks of a second it spans 14 days. A
// slot points to the first and the newest unit of the timer log that are due in its tick
// (docs/formats/waiting-messages.md). The slot for a time t has the index (t / precision) mod SLOTS. Slots are never
// cleared, so each also stores its tick. If that is not t / precision, the slot is left over from an earlier revolution
// and counts as empty.
//
//   slot    0 time / precision i64 | 8 firstPos i64 | 16 lastPos i64 | 24 num i32 | 28 magic i32
//
// With timerWheelSnapshotFlush, the wheel is saved from time to time as a new file timerwheel.POSITION instead. Such a
// snapshot covers the timer log up to that position. The two newest are kept.
//
// Memory is allocated in pages of 4096 bytes on first use, and `flush` writes the changed ones. RocketMQ calls this
// TimerWheel.

import { peekI64, sumBy, viewOf, writeI64 } from '../../common/index.ts';
import { type FileSystem, syncFile, withFile, withFileAsync, writeAt } from '../../io/index.ts';

export const SLOT_BYTES = 32;
/** One slot a second for seven days. The wheel has twice as many. */
export const WHEEL_SLOTS_TOTAL: number = 7 * 86_400;
/** A margin of slots that new messages don't use, so they can't collide with an unread slot. */
export const BLANK_SLOTS = 60;
export const SLOTS: number = WHEEL_SLOTS_TOTAL * 2;
const WHEEL_BYTES = SLOTS * SLOT_BYTES;
const PAGE_BYTES = 4096;
const PAGE_SLOTS = PAGE_BYTES / SLOT_BYTES;
const PAGES = WHEEL_BYTES / PAGE_BYTES;
const READ_PAGES = 256;
const KEPT_SNAPSHOTS = 2;

/** A slot, filled again by `read`. */
export class TimerSlot {
  firstPos = -1;
  lastPos = -1;
  /** The number of messages minus the number of cancellations. */
  num = 0;
}

/** A copy of the pages that were to be written. */
export type WheelPages = ReadonlyMap<number, Uint8Array>;

export class TimerWheel {
  readonly path: string;
  readonly precisionMs: number;
  readonly #fs: FileSystem;
  readonly #root: string;
  readonly #pages: Array<DataView | undefined> = new Array(PAGES);
  /** The timer log position that the loaded snapshot covers. */
  loadedTo: number | undefined;
  /** Whether a start would load the file, and no snapshot. It then adds no units of the timer log to it. */
  isFileNewest = false;
  readonly #dirty = new Set<number>();
  #onDisk = false;

  constructor(fs: FileSystem, root: string, precisionMs: number) {
    this.#fs = fs;
    this.#root = root;
    this.path = `${root}/timerwheel`;
    this.precisionMs = precisionMs;
  }

  /**
   * Reads the file or the newest snapshot, whichever is later. Returns false if it is missing or has a wrong length.
   */
  load(): boolean {
    const source = this.source();
    if (source === undefined) return false;
    this.#read(source.path);
    this.loadedTo = source.position;
    this.#onDisk = source.path === this.path;
    this.isFileNewest = this.#onDisk;
    return true;
  }

  /**
   * Returns the file that `load` reads, with its position if it is a snapshot. Returns undefined if none has the right
   * length.
   */
  source(): { path: string; position: number | undefined } | undefined {
    const [newest] = this.#snapshots();
    const modified = (path: string): number => this.#fs.stat(path)?.modifiedMs ?? Number.NEGATIVE_INFINITY;
    const isSnapshot =
      newest !== undefined && modified(newest.path) >= modified(this.path) && this.#isWheel(newest.path);
    if (isSnapshot) return newest;
    return this.#isWheel(this.path) ? { path: this.path, position: undefined } : undefined;
  }

  #isWheel(path: string): boolean {
    const stat = this.#fs.stat(path);
    return stat !== undefined && !stat.isDirectory && stat.size === WHEEL_BYTES;
  }

  /** Returns the snapshots, newest first. RocketMQ does this in getMaxSnapshotFlag. */
  #snapshots(): Array<{ path: string; position: number }> {
    return this.#fs
      .list(this.#root)
      .flatMap((name) => {
        const position = /^timerwheel\.(\d{1,16})$/.exec(name)?.[1];
        return position === undefined ? [] : [{ path: `${this.#root}/${name}`, position: Number(position) }];
      })
      .sort((a, b) => b.position - a.position);
  }

  #read(path: string): void {
    withFile(this.#fs, path, 'read', (file) => {
      const block = new Uint8Array(READ_PAGES * PAGE_BYTES);
      const empty = Buffer.alloc(PAGE_BYTES);
      for (let first = 0; first < PAGES; first += READ_PAGES) {
        const count = Math.min(READ_PAGES, PAGES - first);
        file.readSync(block, 0, count * PAGE_BYTES, first * PAGE_BYTES);
        for (let i = 0; i < count; i++) {
          const page = block.subarray(i * PAGE_BYTES, (i + 1) * PAGE_BYTES);
          if (!empty.equals(page)) this.#pages[first + i] = viewOf(page.slice());
        }
      }
    });
  }

  /** Forgets everything; the next flush writes a new file. */
  clear(): void {
    this.loadedTo = undefined;
    this.#pages.fill(undefined);
    this.#dirty.clear();
    this.#onDisk = false;
  }

  /** Forgets everything, and durably removes the file and its snapshots. @throws GantryError IO. */
  remove(): void {
    this.clear();
    this.isFileNewest = false;
    this.removeSnapshots();
    if (this.#fs.stat(this.path) === undefined) return;
    this.#fs.remove(this.path);
    this.#fs.syncDirectory(this.#root);
  }

  /**
   * Returns whether a slot was written with another precision. A slot holds its time divided by the precision, and two
   * precisions differ by a factor of two or more. So such a slot seems to lie decades away from `recentMs`.
   */
  hasOtherPrecision(recentMs: number): boolean {
    const recentTick = recentMs / this.precisionMs;
    for (const page of this.#pages) {
      for (let at = 0; page !== undefined && at < PAGE_BYTES; at += SLOT_BYTES) {
        const tick = peekI64(page, at);
        if (tick > 0 && (tick > 1.5 * recentTick || 1.5 * tick < recentTick)) return true;
      }
    }
    return false;
  }

  /** Reads the slot of a time. If nothing is due then, empties `slot` and returns false. */
  read(timeMs: number, slot: TimerSlot): boolean {
    const tick = Math.floor(timeMs / this.precisionMs);
    const index = tick % SLOTS;
    const page = this.#pages[Math.floor(index / PAGE_SLOTS)];
    const at = (index % PAGE_SLOTS) * SLOT_BYTES;
    if (page === undefined || peekI64(page, at) !== tick || tick === 0) {
      slot.firstPos = -1;
      slot.lastPos = -1;
      slot.num = 0;
      return false;
    }
    slot.firstPos = peekI64(page, at + 8);
    slot.lastPos = peekI64(page, at + 16);
    slot.num = page.getInt32(at + 24);
    return true;
  }

  /** Writes the slot of a time. */
  write(timeMs: number, slot: TimerSlot): void {
    const tick = Math.floor(timeMs / this.precisionMs);
    const index = tick % SLOTS;
    const number = Math.floor(index / PAGE_SLOTS);
    const page = this.#pages[number] ?? viewOf(new Uint8Array(PAGE_BYTES));
    this.#pages[number] = page;
    const at = (index % PAGE_SLOTS) * SLOT_BYTES;
    writeI64(page, at, tick);
    writeI64(page, at + 8, slot.firstPos);
    writeI64(page, at + 16, slot.lastPos);
    page.setInt32(at + 24, slot.num);
    this.#dirty.add(number);
  }

  /** Empties the slot of a time. */
  erase(timeMs: number): void {
    const index = Math.floor(timeMs / this.precisionMs) % SLOTS;
    const number = Math.floor(index / PAGE_SLOTS);
    const page = this.#pages[number];
    if (page === undefined) return;
    const at = (index % PAGE_SLOTS) * SLOT_BYTES;
    for (let i = 0; i < SLOT_BYTES; i += 4) page.setInt32(at + i, 0);
    this.#dirty.add(number);
  }

  /** Returns the time now stored in the slot for `timeMs`, or -1 if the slot was never written. */
  occupant(timeMs: number): number {
    const index = Math.floor(timeMs / this.precisionMs) % SLOTS;
    const page = this.#pages[Math.floor(index / PAGE_SLOTS)];
    if (page === undefined) return -1;
    const tick = peekI64(page, (index % PAGE_SLOTS) * SLOT_BYTES);
    return tick === 0 ? -1 : tick * this.precisionMs;
  }

  /**
   * Returns the first time in [fromMs, toMs) at which something is due, or -1 if there is none. After a long downtime,
   * the range spans several revolutions, and overdue messages may lie in any of them.
   */
  next(fromMs: number, toMs: number): number {
    const toTick = Math.floor(toMs / this.precisionMs);
    let tick = Math.floor(fromMs / this.precisionMs);
    const end = Math.min(toTick, tick + SLOTS);
    let inLaterRevolution = toTick;
    while (tick < end) {
      const index = tick % SLOTS;
      const page = this.#pages[Math.floor(index / PAGE_SLOTS)];
      const last = Math.min(end, tick + PAGE_SLOTS - (index % PAGE_SLOTS));
      if (page === undefined) {
        tick = last;
        continue;
      }
      for (let at = (index % PAGE_SLOTS) * SLOT_BYTES; tick < last; tick++, at += SLOT_BYTES) {
        const stored = peekI64(page, at);
        if (stored === tick) return tick * this.precisionMs;
        if (stored > tick && stored < inLaterRevolution) inLaterRevolution = stored;
      }
    }
    return inLaterRevolution < toTick ? inLaterRevolution * this.precisionMs : -1;
  }

  /** Yields every slot of a time from `fromMs` on, in no order. */
  *from(fromMs: number): Generator<number> {
    const from = Math.max(1, Math.floor(fromMs / this.precisionMs));
    for (const page of this.#pages) {
      if (page === undefined) continue;
      for (let at = 0; at < PAGE_BYTES; at += SLOT_BYTES) {
        const tick = peekI64(page, at);
        if (tick >= from) yield tick * this.precisionMs;
      }
    }
  }

  /** Returns the number of messages due from `fromMs` on. RocketMQ calls this getAllNum. */
  countFrom(fromMs: number): number {
    const slot = new TimerSlot();
    return sumBy(this.from(fromMs), (timeMs) => (this.read(timeMs, slot) ? slot.num : 0));
  }

  /** Returns the pages that changed since the last call, as they are now. */
  takeDirty(): WheelPages {
    const pages = new Map<number, Uint8Array>();
    if (!this.#onDisk) for (let i = 0; i < PAGES; i++) if (this.#pages[i] !== undefined) this.#dirty.add(i);
    for (const number of this.#dirty) pages.set(number, new Uint8Array(this.#pages[number]!.buffer).slice());
    this.#dirty.clear();
    return pages;
  }

  /** Marks pages as dirty again after a failed write. */
  giveBack(pages: WheelPages): void {
    for (const number of pages.keys()) if (this.#pages[number] !== undefined) this.#dirty.add(number);
  }

  /**
   * Writes pages durably. A new file is renamed into place when complete, because an empty wheel would look valid.
   * @throws GantryError IO, DISK_FULL.
   */
  async flush(pages: WheelPages): Promise<void> {
    this.isFileNewest = true;
    if (!this.#onDisk) {
      await this.#writeWhole(this.path, pages);
      this.#fs.syncDirectory(this.#root);
      this.#onDisk = true;
      return;
    }
    if (pages.size === 0) return;
    await withFileAsync(this.#fs, this.path, 'write', async (file) => {
      for (const [number, page] of pages) await writeAt(file, page, number * PAGE_BYTES);
      await syncFile(file);
    });
  }

  /** Writes the pages to a temporary file and renames it. The rename is not durable yet. */
  async #writeWhole(path: string, pages: WheelPages): Promise<void> {
    const unfinished = `${path}.tmp`;
    this.#fs.remove(unfinished);
    await withFileAsync(this.#fs, unfinished, 'create', async (file) => {
      file.truncateSync(WHEEL_BYTES);
      for (const [number, page] of pages) await writeAt(file, page, number * PAGE_BYTES);
      await syncFile(file);
    });
    this.#fs.rename(unfinished, path);
  }

  /** Returns all pages, as they are now. */
  takeAll(): WheelPages {
    const pages = new Map<number, Uint8Array>();
    for (const [number, page] of this.#pages.entries()) {
      if (page !== undefined) pages.set(number, new Uint8Array(page.buffer).slice());
    }
    return pages;
  }

  /**
   * Durably writes a snapshot up to `position`, and keeps the two newest. @throws GantryError IO, DISK_FULL.
   */
  async snapshot(pages: WheelPages, position: number): Promise<void> {
    await this.#writeWhole(`${this.path}.${position}`, pages);
    for (const old of this.#snapshots().slice(KEPT_SNAPSHOTS)) this.#fs.remove(old.path);
    this.#fs.syncDirectory(this.#root);
    this.isFileNewest = false;
  }

  /** Removes all snapshots, durably: the file itself is newer. */
  removeSnapshots(): void {
    const snapshots = this.#snapshots();
    for (const { path } of snapshots) this.#fs.remove(path);
    if (snapshots.length > 0) this.#fs.syncDirectory(this.#root);
  }
}
