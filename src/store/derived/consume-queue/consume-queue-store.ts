// Keeps plain ConsumeQueues in files. It writes and syncs their units, reads them, and truncates them.
//
// Writing: `put` only changes memory. `sweep`, called once per turn of the event loop, writes a limited number of
// queues: those with enough units for a write, and the oldest ones if the units of all queues together exceed a budget.
// Files are created at the first write.
//
// Syncing: `flush` writes every queue, then syncs all changed files and their folders, in slices. Only after that may
// the caller save a position (I5).

import { assert, type FailStop, Fifo, type GantryError, sumBy, TimeSlice } from '../../../common/index.ts';
import type { DiskDependencies } from '../../../io/index.ts';
import {
  endOfBytes,
  type RangeReader,
  removeSegmentsFrom,
  SegmentFile,
  type Steps,
  segmentAt,
  zeroBytes,
} from '../../log/segment/index.ts';
import type { ConsumeQueue, UnitPut } from './consume-queue.ts';
import type { ConsumeQueueExt } from './consume-queue-ext.ts';
import { PendingTruncations } from './pending-truncations.ts';
import { QueueFolders } from './queue-folders.ts';
import type { QueueStore } from './queue-store.ts';
import { QueueTable, readTail } from './queue-table.ts';
import { CQ_UNIT_BYTES, FILLER_SIZE } from './unit.ts';
import { UnsyncedFiles } from './unsynced-files.ts';

/** A write is worthwhile once this many units wait, which is 4 KiB. */
const WRITE_UNITS = Math.floor(4096 / CQ_UNIT_BYTES);
/** If the queue's file must be opened first, a write is worthwhile only from this many units on. */
const FAR_UNITS = 4 * WRITE_UNITS;
/** The number of queues written in one sweep. A write to an open file takes 2 to 7 microseconds. */
const WRITES_PER_SWEEP = 32;
/** The number of files created in one sweep. */
const CREATES_PER_SWEEP = 8;
/**
 * The budget for the waiting units of all queues. Beyond it, the oldest are written even if they fill less than 4 KiB.
 * It is 64 MiB, and grows to at most 96 MiB with very many queues. A write to a queue whose file is not open takes some
 * 40 microseconds. A queue's first write also creates its folders and its file, and takes about 200 microseconds.
 */
const MIN_BUDGET_UNITS = (64 * 1024 * 1024) / CQ_UNIT_BYTES;
const MAX_BUDGET_UNITS = (96 * 1024 * 1024) / CQ_UNIT_BYTES;
const BUDGET_UNITS_PER_QUEUE = 48;
/** The number of files that stay open. */
const MAX_OPEN = 256;
/** One write takes at most this many units. */
const WRITE_STEP_UNITS = 3200;
/** A time slice of `flush` handles at most this many queues. */
const SLICE_QUEUES = 64;
const PAGE_BYTES = 4096;
const ERASE_STEP_BYTES = WRITE_UNITS * CQ_UNIT_BYTES;

export interface ConsumeQueueStoreOptions extends DiskDependencies {
  readonly failStop: FailStop;
  /** The folder `<root>/consumequeue`. */
  root: string;
  /** The length of one file, which is rounded up to a multiple of 20. */
  fileSize: number;
  ranges: RangeReader;
  /** With this path for a note, truncations are durable only after `syncTruncations`. */
  truncationsNote?: string | undefined;
}

export class ConsumeQueueStore extends QueueTable implements QueueStore {
  /** The ext units, which are truncated and removed together with the queues' own units. `QueueStores` sets this. */
  ext: ConsumeQueueExt | undefined;
  readonly #options: ConsumeQueueStoreOptions;
  readonly unitsPerFile: number;
  readonly fileSize: number;
  /** The number of syncs at the same time. It is low while the store runs, because others need the thread pool too. */
  syncLanes = 2;
  /** The queues with enough units for a write, oldest first. */
  readonly #full = new Fifo<ConsumeQueue>();
  /** The queues with any unit to write, oldest first. Removed queues may be among them, with no units. */
  readonly #waiting = new Fifo<ConsumeQueue>();
  #waitingUnits = 0;
  readonly #step = new Uint8Array(WRITE_STEP_UNITS * CQ_UNIT_BYTES);
  readonly #folders: QueueFolders;
  readonly #truncations: PendingTruncations | undefined;
  readonly #unsynced: UnsyncedFiles<ConsumeQueue>;
  /**
   * The queues found after an unclean stop and not written since. The names of their files and folders may not be
   * durable.
   */
  readonly #namesInDoubt = new Set<ConsumeQueue>();
  /**
   * For each queue whose records are dispatched again after a start, the queue offset up to which its files may still
   * hold old units.
   */
  readonly #oldEnds = new Map<ConsumeQueue, number>();
  #created = 0;
  /** The number of writes so far, and of queues that the running flush has still to write. */
  #writes = 0;
  #toWrite = 0;

  constructor(options: ConsumeQueueStoreOptions) {
    const unitsPerFile = Math.ceil(options.fileSize / CQ_UNIT_BYTES);
    super(options.root, unitsPerFile, true);
    this.#options = options;
    this.fileSize = unitsPerFile * CQ_UNIT_BYTES;
    this.unitsPerFile = unitsPerFile;
    const setting = 'mappedFileSizeConsumeQueue';
    const { fileSize } = this;
    this.#folders = new QueueFolders({ ...options, fileSize, setting, unitBytes: CQ_UNIT_BYTES, maxOpen: MAX_OPEN });
    if (options.truncationsNote !== undefined)
      this.#truncations = new PendingTruncations(options, this.#folders, options.truncationsNote);
    this.#unsynced = new UnsyncedFiles({
      ...options,
      folders: this.#folders,
      onSynced: (queue, file, written) => {
        // The queue may have begun again at 0 during the sync. `written` then counts the units of its predecessor.
        if (!queue.files.includes(file)) return;
        queue.synced = Math.max(queue.synced, Math.min(written, file.end / CQ_UNIT_BYTES));
        this.trimSynced(queue);
      },
    });
  }

  put(queue: ConsumeQueue, physicalOffset: number, size: number, tagsCode: number, queueOffset: number): UnitPut {
    const before = queue.waiting;
    const outcome = queue.put(physicalOffset, size, tagsCode, queueOffset);
    const after = queue.waiting;
    this.#waitingUnits += after - before;
    if (!queue.listed && after > 0) {
      queue.listed = true;
      this.#waiting.push(queue);
    }
    if ((before < WRITE_UNITS && after >= WRITE_UNITS) || (before < FAR_UNITS && after >= FAR_UNITS)) {
      this.#full.push(queue);
    }
    return outcome;
  }

  sweep(): boolean {
    let writes = WRITES_PER_SWEEP;
    const full = this.#full;
    for (let queue = full.peek(); queue !== undefined && writes > 0; queue = full.peek()) {
      if (this.#created >= CREATES_PER_SWEEP) break;
      const file = queue.files.at(-1);
      const isFar = file !== undefined && !this.#folders.isOpen(file);
      if (queue.waiting >= (isFar ? FAR_UNITS : WRITE_UNITS)) {
        this.#write(queue);
        writes--;
      }
      full.shift();
    }
    const waiting = this.#waiting;
    const budget = Math.max(MIN_BUDGET_UNITS, Math.min(MAX_BUDGET_UNITS, waiting.length * BUDGET_UNITS_PER_QUEUE));
    while (this.#waitingUnits > budget && waiting.length > 0 && writes > 0 && this.#created < CREATES_PER_SWEEP) {
      const queue = waiting.peek()!;
      if (queue.waiting > 0) {
        this.#write(queue);
        writes--;
      }
      waiting.shift();
      queue.listed = false;
    }
    this.#created = 0;
    return this.#waitingUnits > budget || full.length > 0;
  }

  /**
   * Makes durable what was put before the call: writes the waiting units, syncs the changed files, then the folders of
   * new files. `done` gets the first error. If the sync of a file fails, the next flush writes and syncs it again.
   */
  flush(done: (error: GantryError | undefined) => void): void {
    const queues = this.#waiting.drain();
    this.#full.drain();
    const { clock } = this.#options;
    let at = 0;
    const writeSlice = (): void => {
      const slice = new TimeSlice(clock, SLICE_QUEUES);
      try {
        for (let isOver = false; at < queues.length && !isOver; at++) {
          const queue = queues[at]!;
          if (queue.waiting > 0) this.#write(queue);
          queue.listed = false;
          isOver = slice.step();
        }
        this.#toWrite = queues.length - at;
      } catch (error) {
        this.#toWrite = 0;
        // A queue that was truncated meanwhile has nothing to write. Its next unit puts it on the list again.
        for (const queue of queues.slice(at)) {
          queue.listed = queue.waiting > 0;
          if (queue.listed) this.#waiting.push(queue);
        }
        return done(error as GantryError);
      }
      if (at < queues.length) clock.soon(writeSlice);
      else this.#unsynced.sync([...this.#unsynced.all()], this.syncLanes, done);
    };
    writeSlice();
  }

  /**
   * Syncs open files that are full or have at least `leastPages` unsynced pages of 4 KiB. RocketMQ does this in
   * MappedFile#isAbleToFlush. Units that wait in memory stay there. If more queues are in use than files can stay open,
   * the closed files wait for `flush`: opening them would cost more than all other work for their messages.
   */
  syncPages(leastPages: number, done: (error: GantryError | undefined) => void): void {
    const files: Array<[SegmentFile, ConsumeQueue]> = [];
    for (const entry of this.#unsynced.all()) {
      const [file, queue] = entry;
      if (!this.#folders.isOpen(file)) continue;
      const written = Math.min(queue.written * CQ_UNIT_BYTES, file.end) - file.base;
      const synced = Math.max(0, queue.synced * CQ_UNIT_BYTES - file.base);
      const pages = Math.floor(written / PAGE_BYTES) - Math.floor(synced / PAGE_BYTES);
      if (pages >= leastPages || written === file.size) files.push(entry);
    }
    if (files.length === 0) done(undefined);
    else this.#unsynced.sync(files, this.syncLanes, done);
  }

  *fetchUnits(queue: ConsumeQueue, queueOffset: number, count: number, target: Uint8Array): Steps<number> {
    const span = this.#inFile(queue, queueOffset, count);
    if (span === undefined) return readTail(queue, queueOffset, count, target);
    yield* this.#options.ranges.readOne(span.file, span.position, span.length, target);
    return span.length / CQ_UNIT_BYTES;
  }

  readUnitsSync(queue: ConsumeQueue, queueOffset: number, count: number, target: Uint8Array): number {
    const span = this.#inFile(queue, queueOffset, count);
    if (span === undefined) return readTail(queue, queueOffset, count, target);
    return span.handle.readSync(target, 0, span.length, span.position) / CQ_UNIT_BYTES;
  }

  async readUnitsOnce(queue: ConsumeQueue, queueOffset: number, count: number, target: Uint8Array): Promise<number> {
    const span = this.#inFile(queue, queueOffset, count);
    if (span === undefined) return readTail(queue, queueOffset, count, target);
    const got = await span.file.pinned<number>((file, done) => file.read(target, 0, span.length, span.position, done));
    return got / CQ_UNIT_BYTES;
  }

  repairUnit(queue: ConsumeQueue, queueOffset: number, unit: Uint8Array): boolean {
    const span = this.#inFile(queue, queueOffset, 1);
    span?.handle.writeSync(unit, 0, span.length, span.position);
    return span !== undefined;
  }

  /** Opens the file from which a unit is read, if there is one. Returns where up to `count` units lie in it. */
  #inFile(queue: ConsumeQueue, queueOffset: number, count: number) {
    const byte = queueOffset * CQ_UNIT_BYTES;
    const end = Math.min(queue.tailStart, queueOffset + count) * CQ_UNIT_BYTES;
    const file = byte < end ? segmentAt(queue.files, byte) : undefined;
    if (file === undefined) return undefined;
    const handle = this.#folders.handle(file);
    return { file, handle, position: byte - file.base, length: Math.min(end, file.end) - byte };
  }

  /**
   * Returns whether the oldest file of a queue holds only units that cannot be read any more. The last file always
   * stays: it shows where the queue ends.
   */
  hasExpired(queue: ConsumeQueue): boolean {
    return queue.files.length > 1 && queue.files[0]!.end <= queue.minOffset * CQ_UNIT_BYTES;
  }

  /** Removes the oldest file of a queue in a thread, durably. @throws GantryError IO: the queue still has the file. */
  removeExpired(queue: ConsumeQueue): Promise<number> {
    const file = queue.files.shift()!;
    this.#forget(file);
    return new Promise((resolve, reject) => {
      this.#options.fs.removeLater(file.path, (error) => {
        if (error === undefined) return resolve(1);
        if (queue.files[0]?.base === file.end) queue.files.unshift(file);
        reject(error);
      });
    });
  }

  /** Finds every queue on disk, without opening a file. @throws GantryError STORE_FILE_SIZE, STORE_DAMAGED. */
  load(isWanted: (topic: string) => boolean = () => true): void {
    for (const { topic, queueId, files } of this.#folders.load()) {
      if (!isWanted(topic)) continue;
      const queue = this.findOrCreate(topic, queueId);
      queue.files = files.map(({ base, size }) => new SegmentFile(this.#options.fs, queue, base, size, true));
    }
    this.#truncations?.load(this.all());
  }

  /** Makes the next flush sync the folders of a queue, because their entries may not be durable. */
  doubtNames(queue: ConsumeQueue): void {
    this.#namesInDoubt.delete(queue);
    this.#folders.doubtNames(queue);
  }

  /**
   * Works as `doubtNames`, but only when the queue is next written. That saves syncs, as most queues of a large store
   * are idle.
   */
  doubtNamesOnceWritten(queue: ConsumeQueue): void {
    this.#namesInDoubt.add(queue);
  }

  /**
   * Removes the units from `queueOffset` on from memory and from disk. With `force`, the files are truncated
   * even if no unit is known to be stored there.
   */
  truncate(queue: ConsumeQueue, queueOffset: number, maxPhysicalEnd: number, force = false): void {
    this.ext?.beforeTruncation(this, queue, queueOffset, true);
    const byte = queueOffset * CQ_UNIT_BYTES;
    for (const file of queue.files) {
      if (file.base >= byte) this.#forget(file);
    }
    const oldEnd = this.#oldEnds.get(queue) ?? 0;
    if (oldEnd > queueOffset) this.#oldEnds.set(queue, queueOffset);
    const onDisk = Math.max(queue.written, oldEnd);
    if (force || onDisk > queueOffset || (queue.files.at(-1)?.base ?? 0) > byte) {
      this.#erase(queue, byte, onDisk * CQ_UNIT_BYTES);
    }
    this.#endAt(queue, queueOffset, maxPhysicalEnd);
  }

  /** Removes what a crash has left past the end of a queue, where pages may be missing in between. */
  truncateStrayBytes(queue: ConsumeQueue): void {
    const byte = queue.maxOffset * CQ_UNIT_BYTES;
    const file = segmentAt(queue.files, byte);
    if (file !== undefined) {
      this.#folders.opened(file);
      this.#oldEnds.set(queue, Math.ceil((file.base + endOfBytes(file, byte - file.base)) / CQ_UNIT_BYTES));
    }
    this.truncate(queue, queue.maxOffset, queue.maxPhysicalEnd, true);
  }

  /** Erases the bytes up to `knownEnd`, and the units that follow them. The hole after those is not read. */
  #erase(queue: ConsumeQueue, byte: number, knownEnd: number): void {
    const file = removeSegmentsFrom(this.#options.fs, queue.files, byte, byte > 0);
    if (file === undefined) return;
    const handle = this.#folders.handle(file);
    const from = byte - file.base;
    const end = endOfBytes(file, Math.max(from, Math.min(knownEnd - file.base, file.size)), PAGE_BYTES);
    if (end === from) return;
    this.#truncations?.add(file, queue);
    // The last units go first, so that a kill leaves none behind a long stretch of zeros.
    for (let to = end; to > from; to -= ERASE_STEP_BYTES) {
      const length = Math.min(ERASE_STEP_BYTES, to - from);
      zeroBytes(handle, to - length, length);
    }
    if (this.#truncations === undefined) handle.syncSync();
  }

  async syncTruncations(): Promise<void> {
    await this.#truncations?.sync();
  }

  /** Files keep no checkpoint of their own. */
  doubtFrom(): void {}

  /** Files never ask their writer to wait. */
  backlog(): undefined {
    return undefined;
  }

  dropTail(queue: ConsumeQueue, queueOffset: number, maxPhysicalEnd: number): void {
    this.ext?.beforeTruncation(this, queue, queueOffset, false);
    this.#oldEnds.set(queue, Math.max(queue.written, this.#oldEnds.get(queue) ?? 0));
    this.#endAt(queue, queueOffset, maxPhysicalEnd);
  }

  hasOldUnits(queue: ConsumeQueue): boolean {
    return (this.#oldEnds.get(queue) ?? 0) > queue.maxOffset;
  }

  #endAt(queue: ConsumeQueue, queueOffset: number, maxPhysicalEnd: number): void {
    this.#waitingUnits -= queue.waiting;
    queue.truncateTo(queueOffset, maxPhysicalEnd);
    this.#waitingUnits += queue.waiting;
  }

  /**
   * Lets a new queue begin at `queueOffset`, because its earlier messages are gone from the log. Fillers take the
   * places before it, so that Java brokers begin there too. The next flush makes them durable.
   */
  beginAt(queue: ConsumeQueue, queueOffset: number): void {
    assert(queue.isFresh, 'a queue that holds something begins from scratch', this.#options.failStop);
    const end = queueOffset * CQ_UNIT_BYTES;
    const file = this.#create(queue, end);
    const fillers = fillerUnits(Math.min(this.unitsPerFile, WRITE_STEP_UNITS));
    for (let at = file.base; at < end; at += fillers.length) {
      this.#folders.handle(file).writeSync(fillers, 0, Math.min(fillers.length, end - at), at - file.base);
    }
    queue.resetTo(queueOffset, -1);
    queue.minOffset = queueOffset;
    this.#unsynced.add(file, queue);
  }

  /** Removes the files of a queue, which then begins at 0 again. */
  clear(queue: ConsumeQueue): void {
    this.ext?.cleared(queue);
    for (const file of queue.files) {
      this.#forget(file);
      this.#options.fs.remove(file.path);
    }
    if (queue.files.length > 0) this.#folders.dirty.add(queue.folder);
    queue.files = [];
    this.#waitingUnits -= queue.waiting;
    this.#oldEnds.delete(queue);
    queue.minOffset = 0;
    queue.minPhysicalOffset = -1;
    queue.resetTo(0, -1);
  }

  /** Removes one queue and its folder. */
  removeQueue(queue: ConsumeQueue): void {
    this.clear(queue);
    this.#namesInDoubt.delete(queue);
    this.ext?.removedQueue(queue);
    this.#folders.remove(queue);
    this.forgetQueue(queue);
  }

  /** Removes all queues of a topic, with their files. */
  remove(topic: string): void {
    if (!this.has(topic)) return;
    this.ext?.removedTopic(topic);
    const queues = [...this.forgetTopic(topic)];
    for (const queue of queues) {
      this.#waitingUnits -= queue.waiting;
      this.#namesInDoubt.delete(queue);
      this.#oldEnds.delete(queue);
      for (const file of queue.files) this.#forget(file);
      queue.files = [];
      queue.written = queue.maxOffset;
      queue.freeTail();
    }
    this.#folders.removeTopic(topic, queues);
  }

  get storedBytes(): number {
    return sumBy(this.all(), ({ files }) => sumBy(files, ({ size }) => size));
  }

  close(): undefined {
    this.#folders.close();
  }

  /** Returns the number of queues to write or of files to sync, whichever is larger. */
  get toFlush(): number {
    return Math.max(this.#waiting.length, this.#unsynced.all().size);
  }

  get flushState(): { moved: number; left: number } {
    return { moved: this.#writes + this.#unsynced.synced, left: this.#toWrite + this.#unsynced.left };
  }

  get isDurable(): boolean {
    return this.#waitingUnits === 0 && this.#unsynced.all().size === 0 && this.#folders.dirty.size === 0;
  }

  /** Returns the number of open files, for tests and metrics. */
  get openFiles(): number {
    return this.#folders.openFiles;
  }

  #write(queue: ConsumeQueue): void {
    queue.checkOrder(this.#options.failStop);
    if (this.#namesInDoubt.has(queue)) this.doubtNames(queue);
    // The first unit may leave the memory after this write. Note its physical offset now, while that needs no disk
    // read.
    const { minOffset } = queue;
    if (queue.minPhysicalOffset < 0 && queue.written <= minOffset && minOffset < queue.maxOffset) {
      queue.minPhysicalOffset = queue.physicalOffsetAt(minOffset);
    }
    while (queue.written < queue.maxOffset) {
      const byte = queue.written * CQ_UNIT_BYTES;
      const file = segmentAt(queue.files, byte) ?? this.#create(queue, byte);
      const end = Math.min(queue.maxOffset, file.end / CQ_UNIT_BYTES, queue.written + WRITE_STEP_UNITS);
      const length = queue.copyTail(queue.written, end, this.#step);
      this.#folders.handle(file).writeSync(this.#step, 0, length, byte - file.base);
      this.#waitingUnits -= end - queue.written;
      queue.written = end;
      this.#writes++;
      this.#unsynced.add(file, queue);
    }
    this.trimWritten(queue);
  }

  #create(queue: ConsumeQueue, byte: number): SegmentFile {
    const file = this.#folders.create(queue, byte);
    this.#created++;
    return file;
  }

  #forget(file: SegmentFile): void {
    this.#truncations?.forget(file);
    this.#unsynced.forget(file);
    this.#folders.forget(file);
  }
}

function fillerUnits(count: number): Uint8Array {
  const units = new Uint8Array(count * CQ_UNIT_BYTES);
  const view = new DataView(units.buffer);
  for (let at = 8; at < units.length; at += CQ_UNIT_BYTES) view.setInt32(at, FILLER_SIZE);
  return units;
}
