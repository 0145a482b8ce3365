// Writes the newest index file. Its slot table (20 MB by default) and its latest units are in memory. Units are written
// in the background. Slots and header are written only when the file is full or the store stops, because they can be
// rebuilt from the units (index-scan.ts).
//
// Disk steps run one at a time. A failed write is retried. A failed sync may have lost data, so the file is given up
// (`fault`) and rebuilt from the log.

import { dirname } from 'node:path';
import {
  assert,
  type Clock,
  type FailStop,
  type GantryError,
  type Logger,
  RETRY_MS,
  type Timer,
  viewOf,
} from '../../../common/index.ts';
import {
  type DiskDependencies,
  type Done,
  type DoneBytes,
  type FileHandle,
  type FileSystem,
  makeDirectoryDurably,
  withFile,
} from '../../../io/index.ts';
import {
  HEADER_BYTES,
  type IndexHeader,
  type IndexLayout,
  SLOT_BYTES,
  timeDiffSeconds,
  UNIT_BYTES,
} from './index-format.ts';

const TWO_32 = 0x1_0000_0000;
/** The number of units of one write buffer: just under 64 KiB. */
const BUFFER_UNITS = 3276;
const PAGE_SHIFT = 12;
/** New units are linked into the chains of their slots in groups of this many (see `#link`). */
const LINK_UNITS = 64;
/** The number of bytes of slots in one write. */
const SLOT_CHUNK = 64 * 4096;
const SPARE_BUFFERS = 4;
/** When more bytes of units than this are waiting, they are written synchronously. */
const RELIEVE_BYTES = 32 * 1024 * 1024;

/** A buffer of units that wait to be written, or are being written. */
interface UnitBuffer {
  bytes: Uint8Array;
  view: DataView;
  /** The number of the unit at byte 0. */
  firstUnit: number;
  /** The number of units in use. */
  count: number;
  /** Whether a write from `bytes` is running. */
  inFlight: boolean;
  /** True if `#relieve` has written the buffer before its queued step ran. `bytes` is released then. */
  written: boolean;
}

type Step = (done: Done) => void;

export interface IndexWriterOptions extends DiskDependencies {
  readonly failStop: FailStop;
  path: string;
  layout: IndexLayout;
  /** The writer owns the header from here on. */
  header: IndexHeader;
  /** The slot table that belongs to `header`; owned by the writer. */
  slots: Int32Array;
  /** Whether the slots on disk may differ from `slots` anywhere, as after a crash or a truncation. */
  mayDiffer: boolean;
  /** If this is false, the file is made at the first write. */
  exists: boolean;
  /** The previous file's writer. That file must be created first, or a crash could leave a gap. */
  previous: IndexWriter | undefined;
}

export class IndexWriter {
  readonly path: string;
  readonly header: IndexHeader;
  readonly #slots: Int32Array;
  /** Set when the file cannot be made durable any more. */
  fault: GantryError | undefined;

  readonly #fs: FileSystem;
  readonly #clock: Clock;
  readonly #layout: IndexLayout;
  readonly #logger: Logger;
  readonly #failStop: FailStop;
  /** Has one byte for each 4 KiB of the file's head. It is 1 if that page holds slots that differ from the disk. */
  readonly #dirtyPages: Uint8Array;
  readonly #mayDiffer: boolean;
  readonly #slotCount: number;
  /** A put needs indexCount below this. */
  #limit: number;

  /** What indexCount was when the last flush was asked for. */
  #flushedCount: number;
  #tail: UnitBuffer;
  /** The number of units at the tail's start that are linked into their slots. The rest have no `previous` yet. */
  #tailLinked = 0;
  /** Scratch space of `#link`: the slots of up to LINK_UNITS units, followed by what those slots held. */
  readonly #linking = new Int32Array(2 * LINK_UNITS);
  /** The number of units at the tail's start for which a write is queued already. */
  #tailQueued = 0;
  /** The full buffers before the tail, oldest first. */
  #pending: UnitBuffer[] = [];
  #spare: UnitBuffer[] = [];

  #file: FileHandle | undefined;
  #exists: boolean;
  #previous: IndexWriter | undefined;
  /** The callbacks that run when this file is created, or its creation has failed for good. */
  readonly #afterCreation: Array<() => void> = [];
  #steps: Step[] = [];
  #busy = false;
  #draining = false;
  #retry: Timer | undefined;
  #troubled = false;
  /** If true, a failed step sets `fault` immediately and is not retried. */
  #lastTry = false;
  #whenIdle: (() => void) | undefined;

  constructor(options: IndexWriterOptions) {
    this.#fs = options.fs;
    this.#clock = options.clock;
    this.path = options.path;
    this.#layout = options.layout;
    this.header = options.header;
    this.#slots = options.slots;
    this.#exists = options.exists;
    this.#mayDiffer = options.mayDiffer;
    this.#previous = options.previous;
    this.#logger = options.logger;
    this.#failStop = options.failStop;
    this.#slotCount = options.layout.slots;
    this.#limit = options.layout.units;
    this.#dirtyPages = new Uint8Array(((HEADER_BYTES + SLOT_BYTES * this.#slotCount) >>> PAGE_SHIFT) + 1);
    this.#flushedCount = this.header.indexCount;
    this.#tail = newBuffer(this.header.indexCount);
  }

  /** Whether the file takes no more units. */
  get full(): boolean {
    return this.header.indexCount >= this.#limit;
  }

  /** Marks a damaged file as full, so new keys go to a new one. */
  stopFilling(): void {
    this.#limit = 0;
  }

  /** Returns the number of bytes of units that are not written to disk yet. */
  get backlogBytes(): number {
    return this.#pending.length * BUFFER_UNITS * UNIT_BYTES;
  }

  /** Returns whether writes are failing and being retried. */
  get troubled(): boolean {
    return this.#troubled;
  }

  /** Adds one unit. The file must not be `full`. This is on the hot path. */
  put(keyHash: number, phyOffset: number, storeTimestamp: number): void {
    const header = this.header;
    const tail = this.#tail;
    const unit = header.indexCount;
    const at = tail.count * UNIT_BYTES;
    const high = Math.floor(phyOffset / TWO_32);
    const view = tail.view;
    view.setInt32(at, keyHash);
    view.setInt32(at + 4, high);
    view.setInt32(at + 8, (phyOffset - high * TWO_32) | 0);
    view.setInt32(at + 12, timeDiffSeconds(storeTimestamp, header.beginTimestamp));
    if (unit === 1) {
      header.beginPhyOffset = phyOffset;
      header.beginTimestamp = storeTimestamp;
    }
    header.indexCount = unit + 1;
    header.endPhyOffset = phyOffset;
    header.endTimestamp = storeTimestamp;
    tail.count++;
    if (tail.count - this.#tailLinked >= LINK_UNITS) this.#link();
    if (tail.count === BUFFER_UNITS) this.#nextBuffer();
  }

  /** Returns the slot table, up to date. */
  get slots(): Int32Array {
    this.#link();
    return this.#slots;
  }

  /**
   * Links the newest units into their chains. Most slots miss the CPU cache. The misses overlap only in a short loop
   * that neither divides nor branches on what it reads, so that work is done before and after it.
   */
  #link(): void {
    const { view, firstUnit, count } = this.#tail;
    const slots = this.#slots;
    const pages = this.#dirtyPages;
    const first = this.#tailLinked;
    const linking = this.#linking;
    const units = count - first;
    for (let i = 0; i < units; i++) linking[i] = view.getInt32((first + i) * UNIT_BYTES) % this.#slotCount;
    for (let i = 0; i < units; i++) {
      const slot = linking[i]!;
      linking[LINK_UNITS + i] = slots[slot]!;
      slots[slot] = firstUnit + first + i;
    }
    for (let i = 0; i < units; i++) {
      const previous = linking[LINK_UNITS + i]!;
      view.setInt32((first + i) * UNIT_BYTES + 16, previous);
      pages[(HEADER_BYTES + linking[i]! * SLOT_BYTES) >>> PAGE_SHIFT] = 1;
      if (previous === 0) this.header.hashSlotCount++;
    }
    this.#tailLinked = count;
  }

  #slotChanged(slot: number): void {
    this.#dirtyPages[(HEADER_BYTES + slot * SLOT_BYTES) >>> PAGE_SHIFT] = 1;
  }

  /** The file, while it is open. */
  get handle(): FileHandle | undefined {
    return this.#file;
  }

  /** Copies a unit to `target[0, 20)` if it is still in memory. */
  unitInMemory(unit: number, target: Uint8Array): boolean {
    this.#link();
    let buffer: UnitBuffer | undefined = this.#tail;
    if (unit < buffer.firstUnit) {
      buffer = this.#pending.find((p) => unit >= p.firstUnit && unit < p.firstUnit + p.count);
    }
    if (buffer === undefined || unit >= buffer.firstUnit + buffer.count) return false;
    const at = (unit - buffer.firstUnit) * UNIT_BYTES;
    for (let i = 0; i < UNIT_BYTES; i++) target[i] = buffer.bytes[at + i]!;
    return true;
  }

  /** Makes all units put so far durable (header too, slots not), then calls `done`. */
  flush(done: Done): void {
    if (this.header.indexCount !== this.#flushedCount) {
      this.#flushedCount = this.header.indexCount;
      this.#queueTail();
      this.#addHeaderStep();
      this.#add((next) => this.#sync(next));
    }
    this.#finally(done);
  }

  /**
   * Writes everything that is missing (units, slots, header), syncs and closes. No unit may be put afterwards. `done`
   * gets the fault, if any.
   */
  seal(done: Done): void {
    this.#queueTail();
    this.#addSlotSteps();
    this.#addHeaderStep();
    this.#add((next) => this.#sync(next));
    this.#finally((error) => {
      this.#closeFile();
      done(error);
    });
  }

  /** At a stop, waiting steps get one last try, and failures are no longer retried. */
  stopTrying(): void {
    this.#lastTry = true;
    if (this.#retry === undefined) return;
    this.#retry.cancel();
    this.#retry = undefined;
    this.#run();
  }

  /** Drops what is not written and closes the file when the running step has ended. */
  abandon(done: () => void): void {
    this.#lastTry = true;
    this.#retry?.cancel();
    this.#retry = undefined;
    this.#steps.length = this.#busy ? 1 : 0;
    const close = (): void => {
      this.#closeFile();
      done();
    };
    if (this.#busy) this.#whenIdle = close;
    else close();
  }

  // --- Steps

  #add(step: Step): void {
    this.#steps.push(step);
    if (!this.#busy && this.#retry === undefined) this.#run();
  }

  /** Queues the header as it is now. */
  #addHeaderStep(): void {
    const header = this.header.encode();
    this.#add((next) => this.#open((file) => file.write(header, 0, HEADER_BYTES, 0, next), next));
  }

  /** Calls `done` after all earlier steps, with the fault if there is one. */
  #finally(done: Done): void {
    this.#add((next) => {
      next(undefined);
      done(this.fault);
    });
  }

  /** Runs steps until one waits for the disk. It loops, because thousands may complete synchronously. */
  #run(): void {
    if (this.#draining) return;
    this.#draining = true;
    try {
      while (!this.#busy && this.#retry === undefined) {
        const step = this.#steps[0];
        if (step === undefined) {
          const done = this.#whenIdle;
          this.#whenIdle = undefined;
          done?.();
          return;
        }
        this.#busy = true;
        step((error) => this.#stepEnded(error));
      }
    } finally {
      this.#draining = false;
    }
  }

  #stepEnded(error: GantryError | undefined): void {
    this.#busy = false;
    if (error !== undefined && this.fault === undefined) {
      if (!this.#lastTry) return this.#tryAgain(error);
      this.fault = error;
      this.#creationSettled();
    }
    if (error === undefined) this.#troubled = false;
    this.#steps.shift();
    this.#run();
  }

  #tryAgain(error: GantryError): void {
    if (!this.#troubled) this.#logger.error(`index file ${this.path} is behind, trying again: ${error.message}`);
    this.#troubled = true;
    this.#retry = this.#clock.after(RETRY_MS, () => {
      this.#retry = undefined;
      this.#run();
    });
  }

  /** Passes the open file to `use`, and creates it first if needed. After a fault, the disk is not touched. */
  #open(use: (file: FileHandle) => void, done: Done): void {
    if (this.fault !== undefined) return done(undefined);
    if (this.#file !== undefined) return use(this.#file);
    const open = (): void => {
      try {
        this.#file = this.#fs.open(this.path, 'write');
        if (this.#file.size() < this.#layout.fileBytes) this.#file.truncateSync(this.#layout.fileBytes);
      } catch (error) {
        return done(error as GantryError);
      }
      use(this.#file);
    };
    if (this.#exists) return open();
    const create = (): void => {
      const fault = this.#previous?.fault;
      if (fault !== undefined) {
        this.fault = fault;
        this.#creationSettled();
        return done(undefined);
      }
      this.#previous = undefined;
      try {
        makeDirectoryDurably(this.#fs, dirname(this.path));
      } catch (error) {
        return done(error as GantryError);
      }
      this.#fs.createSized(this.path, this.#layout.fileBytes, (error) => {
        if (error !== undefined) return done(error);
        this.#exists = true;
        this.#creationSettled();
        open();
      });
    };
    const previous = this.#previous;
    if (previous === undefined || previous.#exists || previous.fault !== undefined) create();
    else previous.#afterCreation.push(create);
  }

  #creationSettled(): void {
    for (const fn of this.#afterCreation.splice(0)) fn();
  }

  #sync(next: Done): void {
    this.#open(
      (file) =>
        file.sync((error) => {
          if (error !== undefined) this.fault ??= error;
          next(undefined);
        }),
      next,
    );
  }

  #closeFile(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  // --- Units and slots

  #nextBuffer(): void {
    this.#queueTail();
    this.#pending.push(this.#tail);
    if (this.backlogBytes > RELIEVE_BYTES) this.#relieve();
    const next = this.#tail.firstUnit + BUFFER_UNITS;
    const spare = this.#spare.pop();
    if (spare === undefined) {
      this.#tail = newBuffer(next);
    } else {
      spare.firstUnit = next;
      spare.count = 0;
      this.#tail = spare;
    }
    this.#tailQueued = 0;
    this.#tailLinked = 0;
  }

  /**
   * Writes waiting units synchronously. This is needed during a rebuild at startup, and as back-pressure on a slow
   * disk.
   */
  #relieve(): void {
    const creating = !this.#exists && this.#previous !== undefined && !this.#previous.#exists;
    if (creating || this.#troubled || this.fault !== undefined) return;
    try {
      if (!this.#exists) makeDirectoryDurably(this.#fs, dirname(this.path));
      // Creates the file if needed. The queued creation step makes its name durable before any sync.
      withFile(this.#fs, this.path, 'create', (file) => {
        if (file.size() < this.#layout.fileBytes) file.truncateSync(this.#layout.fileBytes);
        for (const buffer of this.#pending) {
          if (buffer.inFlight) continue;
          file.writeSync(buffer.bytes, 0, BUFFER_UNITS * UNIT_BYTES, this.#layout.unitPosition(buffer.firstUnit));
          if (this.#spare.length < SPARE_BUFFERS) this.#spare.push({ ...buffer });
          buffer.written = true;
          buffer.bytes = NOTHING;
        }
      });
    } catch {
      // The queued steps will run into the same error, report it and try again.
    }
    this.#pending = this.#pending.filter((buffer) => !buffer.written);
  }

  /** Queues new units for writing. Units never change, so the buffer may keep filling meanwhile. */
  #queueTail(): void {
    this.#link();
    const buffer = this.#tail;
    const first = this.#tailQueued;
    const count = buffer.count;
    const full = count === BUFFER_UNITS;
    // Slots and chains name units by their number. A unit in another place would hide its key from every look-up.
    assert(
      buffer.firstUnit + count === this.header.indexCount,
      'an index unit is not in its place (I3)',
      this.#failStop,
    );
    if (first === count) return;
    // A new file gets its header first. The units' times count from beginTimestamp, so after a kill they would be
    // useless without it.
    if (!this.#exists && buffer.firstUnit + first === 1) this.#addHeaderStep();
    this.#tailQueued = count;
    const position = this.#layout.unitPosition(buffer.firstUnit + first);
    this.#add((next) => {
      const written: Done = (error) => {
        buffer.inFlight = false;
        if (error === undefined && full && !buffer.written) this.#release(buffer);
        next(error);
      };
      this.#open((file) => {
        if (buffer.written) return written(undefined);
        buffer.inFlight = true;
        file.write(buffer.bytes, first * UNIT_BYTES, (count - first) * UNIT_BYTES, position, written);
      }, written);
    });
  }

  #release(buffer: UnitBuffer): void {
    const index = this.#pending.indexOf(buffer);
    if (index >= 0) this.#pending.splice(index, 1);
    if (this.#spare.length < SPARE_BUFFERS) this.#spare.push(buffer);
  }

  /** Queues the writes of the slot pages that differ from the disk, in chunks of SLOT_CHUNK bytes. */
  #addSlotSteps(): void {
    const { length } = this.#dirtyPages;
    const scratch = new Uint8Array(Math.min(SLOT_CHUNK, length << PAGE_SHIFT));
    for (let first = 0; first < length; first += SLOT_CHUNK >>> PAGE_SHIFT) {
      const end = Math.min(length, first + (SLOT_CHUNK >>> PAGE_SHIFT));
      if (this.#mayDiffer) this.#add((next) => this.#comparePages(first, end, scratch, next));
      this.#add((next) => this.#writePages(first, end, scratch, next));
    }
  }

  /** Marks those of the pages [first, end) as dirty that differ from the disk, or can't be read. */
  #comparePages(first: number, end: number, scratch: Uint8Array, next: Done): void {
    const from = this.#firstSlotOf(first);
    const to = this.#firstSlotOf(end);
    const compare: DoneBytes = (_error, got) => {
      const view = viewOf(scratch);
      for (let slot = from, at = 0; slot < to; slot++, at += SLOT_BYTES) {
        if (at + SLOT_BYTES > got || view.getInt32(at) !== this.#slots[slot]) this.#slotChanged(slot);
      }
      next(undefined);
    };
    this.#open(
      (file) => file.read(scratch, 0, (to - from) * SLOT_BYTES, this.#layout.slotPosition(from), compare),
      next,
    );
  }

  /** Writes the dirty ones of the pages [page, end), each run of them at once. */
  #writePages(page: number, end: number, scratch: Uint8Array, next: Done): void {
    const pages = this.#dirtyPages;
    while (page < end && pages[page] === 0) page++;
    if (page === end) return next(undefined);
    const from = this.#firstSlotOf(page);
    while (page < end && pages[page] === 1) page++;
    const to = this.#firstSlotOf(page);
    const view = viewOf(scratch);
    for (let slot = from; slot < to; slot++) view.setInt32((slot - from) * SLOT_BYTES, this.#slots[slot]!);
    const written: Done = (error) => (error === undefined ? this.#writePages(page, end, scratch, next) : next(error));
    const position = this.#layout.slotPosition(from);
    this.#open((file) => file.write(scratch, 0, (to - from) * SLOT_BYTES, position, written), next);
  }

  #firstSlotOf(page: number): number {
    return Math.min(this.#slotCount, Math.max(0, ((page << PAGE_SHIFT) - HEADER_BYTES) / SLOT_BYTES));
  }
}

const NOTHING = new Uint8Array(0);

function newBuffer(firstUnit: number): UnitBuffer {
  const bytes = new Uint8Array(BUFFER_UNITS * UNIT_BYTES);
  return { bytes, view: viewOf(bytes), firstUnit, count: 0, inFlight: false, written: false };
}
