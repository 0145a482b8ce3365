// One compaction log is a list of segments. A segment is a log file, and a queue file with one unit for each record.
// This class appends to the segments and syncs them. RocketMQ calls this CompactionLog.TopicPartitionLog.
//
//   append ─► in memory ─► writeOut (one write to each file of the last segment) ─► sync (log file, queue file, folders)
//
// Invariant: segments are ordered by first position and by queue offset; all but the last are full or closed.

import { viewOf } from '../../common/index.ts';
import { type FileSystem, makeDirectoryDurably, syncFolder, withFile } from '../../io/index.ts';
import { BLANK_BYTES, writeFiller } from '../../message/index.ts';
import { writeBatchUnit } from '../derived/consume-queue/index.ts';
import { SegmentFile } from '../log/segment/index.ts';
import { type CompactionSizes, END_UNIT, UNIT_BYTES } from './compaction-format.ts';
import { copyWithPosition } from './record-copy.ts';

const FIRST_BUFFER_BYTES = 16 * 1024;

/** One segment: a log file and its queue file. */
export class CompactionSegment {
  readonly base: number;
  readonly log: SegmentFile;
  readonly queue: SegmentFile;
  /**
   * The end of the records in bytes, and the number of units. The `Written` fields count only what is in the files, not
   * what waits in memory.
   */
  logEnd = 0;
  units = 0;
  logWritten = 0;
  unitsWritten = 0;
  /** The queue offset of the first and the last record, or -1 if there is none. */
  firstOffset = -1;
  lastOffset = -1;
  /** A closed segment accepts no more records. */
  isClosed = false;
  /** Whether written data still has to be synced. */
  dirty = false;

  constructor(fs: FileSystem, logFolder: string, queueFolder: string, base: number, sizes: CompactionSizes) {
    this.base = base;
    this.log = new SegmentFile(fs, logFolder, base, sizes.log, true);
    this.queue = new SegmentFile(fs, queueFolder, base, sizes.queue, true);
  }

  close(): void {
    this.log.close();
    this.queue.close();
  }
}

export class SegmentList {
  readonly fs: FileSystem;
  readonly logFolder: string;
  readonly queueFolder: string;
  readonly sizes: CompactionSizes;
  segments: CompactionSegment[] = [];
  #log: Uint8Array = new Uint8Array(FIRST_BUFFER_BYTES);
  #queue: Uint8Array = new Uint8Array(FIRST_BUFFER_BYTES);
  #logLength = 0;
  #queueLength = 0;
  /** Counts the bytes that were written since the last sync began. */
  unsynced = 0;
  /** Whether files were created or removed since the folders were last synced. */
  #freshNames = false;

  constructor(fs: FileSystem, logFolder: string, queueFolder: string, sizes: CompactionSizes) {
    this.fs = fs;
    this.logFolder = logFolder;
    this.queueFolder = queueFolder;
    this.sizes = sizes;
  }

  get last(): CompactionSegment | undefined {
    return this.segments.at(-1);
  }

  /** Returns the queue offset after the last record, or 0 if there is none. */
  get maxOffset(): number {
    for (let i = this.segments.length - 1; i >= 0; i--) {
      const { lastOffset } = this.segments[i]!;
      if (lastOffset >= 0) return lastOffset + 1;
    }
    return 0;
  }

  /** Returns the queue offset of the first record. As in RocketMQ, it is -1 if there is no file. */
  get minOffset(): number {
    return this.segments[0]?.firstOffset ?? -1;
  }

  /** Returns the position in the log where the records of the last file end. */
  get endPosition(): number {
    const { last } = this;
    return last === undefined ? 0 : last.base + last.logEnd;
  }

  /** Returns the number of bytes that `writeOut` would write. */
  get waiting(): number {
    return this.#logLength + this.#queueLength;
  }

  /**
   * Appends the record at `bytes[start, start + size)` in memory. Returns false if it is too long for any file.
   * @throws GantryError IO, DISK_FULL if the last file is full, and closing it or creating the next one fails. The call
   * may be repeated.
   */
  append(
    bytes: Uint8Array,
    start: number,
    size: number,
    tagsCode: number,
    storeTimestamp: number,
    queueOffset: number,
  ): boolean {
    if (size + BLANK_BYTES > this.sizes.log) return false;
    let segment = this.last;
    if (segment !== undefined && !segment.isClosed) {
      const queueIsFull = (segment.units + 1) * UNIT_BYTES >= this.sizes.queue;
      if (queueIsFull || size + BLANK_BYTES > this.sizes.log - segment.logEnd) this.#end(segment);
    }
    if (segment === undefined || segment.isClosed) segment = this.#roll();
    const position = segment.base + segment.logEnd;
    this.#log = grown(this.#log, this.#logLength, size);
    copyWithPosition(bytes, start, size, this.#log, this.#logLength, position);
    this.#queue = grown(this.#queue, this.#queueLength, UNIT_BYTES);
    writeBatchUnit(viewOf(this.#queue), this.#queueLength, position, size, tagsCode, storeTimestamp, queueOffset);
    this.#logLength += size;
    this.#queueLength += UNIT_BYTES;
    segment.logEnd += size;
    segment.units++;
    if (segment.firstOffset < 0) segment.firstOffset = queueOffset;
    segment.lastOffset = queueOffset;
    return true;
  }

  /** Closes a file before it is full, and marks the rest of it as blank. */
  #end(segment: CompactionSegment): void {
    this.writeOut();
    const blank = new Uint8Array(BLANK_BYTES);
    writeFiller(viewOf(blank), 0, this.sizes.log - segment.logEnd, false);
    segment.queue.handle().writeSync(END_UNIT, 0, UNIT_BYTES, segment.units * UNIT_BYTES);
    segment.log.handle().writeSync(blank, 0, BLANK_BYTES, segment.logEnd);
    segment.dirty = true;
    segment.isClosed = true;
  }

  #roll(): CompactionSegment {
    const { fs, logFolder, queueFolder, sizes, last } = this;
    const base = last === undefined ? 0 : last.base + sizes.log;
    makeDirectoryDurably(fs, logFolder);
    makeDirectoryDurably(fs, queueFolder);
    const segment = new CompactionSegment(fs, logFolder, queueFolder, base, sizes);
    for (const { path, size } of [segment.log, segment.queue]) {
      withFile(fs, path, 'create', (file) => {
        file.truncateSync(0);
        file.truncateSync(size);
      });
    }
    this.segments.push(segment);
    this.#freshNames = true;
    return segment;
  }

  /**
   * Writes the appended records to the files.
   * @throws GantryError IO, DISK_FULL; they stay in memory, so it may be repeated.
   */
  writeOut(): void {
    const { last } = this;
    if (last === undefined || this.#queueLength === 0) return;
    last.log.handle().writeSync(this.#log, 0, this.#logLength, last.logWritten);
    last.queue.handle().writeSync(this.#queue, 0, this.#queueLength, last.unitsWritten * UNIT_BYTES);
    last.dirty = true;
    this.unsynced += this.#logLength;
    last.logWritten = last.logEnd;
    last.unitsWritten = last.units;
    this.#logLength = 0;
    this.#queueLength = 0;
  }

  /**
   * Discards appended records that are not written yet. `lastWritten` returns the queue offset of the last written
   * record, or -1.
   */
  dropUnwritten(lastWritten: (segment: CompactionSegment) => number): void {
    const { last } = this;
    this.#logLength = 0;
    this.#queueLength = 0;
    if (last === undefined || last.units === last.unitsWritten) return;
    last.units = last.unitsWritten;
    last.logEnd = last.logWritten;
    last.lastOffset = lastWritten(last);
    if (last.units === 0) last.firstOffset = -1;
  }

  /** Makes all data written before the call durable. @throws GantryError IO, DISK_FULL. */
  async sync(): Promise<void> {
    const dirty = this.segments.filter((segment) => segment.dirty);
    const fresh = this.#freshNames;
    this.unsynced = 0;
    for (const segment of dirty) {
      segment.dirty = false;
      try {
        for (const file of [segment.log, segment.queue]) await file.pinned((handle, done) => handle.sync(done));
      } catch (error) {
        segment.dirty = true;
        throw error;
      }
    }
    if (!fresh) return;
    this.#freshNames = false;
    try {
      await syncFolder(this.fs, this.logFolder);
      await syncFolder(this.fs, this.queueFolder);
    } catch (error) {
      this.#freshNames = true;
      throw error;
    }
  }

  /** Must be called after files were created or removed, so that the next sync includes the folders. */
  namesChanged(): void {
    this.#freshNames = true;
  }

  get isDurable(): boolean {
    return this.waiting === 0 && !this.#freshNames && this.segments.every((segment) => !segment.dirty);
  }

  /** After a crash, file contents may exist only in the page cache. Makes the next sync include all files. */
  doubt(): void {
    for (const segment of this.segments) segment.dirty = true;
    this.#freshNames = this.segments.length > 0;
  }

  close(): void {
    for (const segment of this.segments) segment.close();
  }
}

function grown(buffer: Uint8Array, used: number, more: number): Uint8Array {
  if (used + more <= buffer.length) return buffer;
  const larger = new Uint8Array(Math.max(used + more, buffer.length * 2));
  larger.set(buffer.subarray(0, used));
  return larger;
}
