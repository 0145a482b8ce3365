// A SegmentedFile is a stream of bytes in a sequence of segment files, which can only be appended to and truncated.
// Batch queues and extended units (ConsumeQueueExt) are stored in such streams. Plain ConsumeQueues have their own
// store, built for many queues and for the hot path.
//
//   <root>/<topic>/<queueId>/<20 digits>
//
//   start                   written                     end
//   |-------- files --------|==== tail in memory =======|
//                   tailStart ^ (written bytes stay in memory for a while, for readers)
//
// An idle stream has no open file. A tail is written when it has 4 KiB, when all tails together exceed a budget, and by
// `flush`.
//
// Invariants: written <= end; tailStart <= written; the files have no gaps and hold [start, written).

import { type Clock, GantryError, newList } from '../../../common/index.ts';
import {
  type RangeReader,
  type ReadWindow,
  type SegmentFile,
  type Steps,
  segmentAt,
  truncateSegments,
} from '../../log/segment/index.ts';
import { existing } from './by-queue-id.ts';
import { QueueFolders, type QueueFoldersOptions } from './queue-folders.ts';
import { UnsyncedFiles } from './unsynced-files.ts';

const EMPTY = new Uint8Array(0);
const EMPTY_VIEW = new DataView(EMPTY.buffer);
const FIRST_TAIL_BYTES = 512;
const WRITE_BYTES = 4096;
/** The number of written bytes of a tail that may stay in memory for readers. */
const KEEP_BYTES = 64 * 1024;
const WRITES_PER_SWEEP = 32;
const WAITING_BUDGET_BYTES = 4 * 1024 * 1024;
const MAX_OPEN = 64;

export interface SegmentedFileOptions extends Omit<QueueFoldersOptions, 'maxOpen'> {
  clock: Clock;
  ranges: RangeReader;
}

export class SegmentedFile {
  readonly topic: string;
  readonly queueId: number;
  readonly folder: string;
  files: SegmentFile[] = [];
  /** The position after the last byte. */
  end = 0;
  /** Bytes below this position are in the files. */
  written = 0;
  tailStart = 0;
  tail: Uint8Array = EMPTY;
  tailView: DataView = EMPTY_VIEW;
  /** Whether the store's list of streams to write has this one. */
  listed = false;
  /** Counts the times that bytes were removed from the end. */
  truncations = 0;

  constructor(topic: string, queueId: number, folder: string) {
    this.topic = topic;
    this.queueId = queueId;
    this.folder = folder;
  }

  /** Returns the position of the first byte. */
  get start(): number {
    return this.files[0]?.base ?? this.tailStart;
  }

  /** Ends the stream at `position`, with nothing in memory. Everything below counts as written. */
  resetTo(position: number): void {
    this.truncations++;
    this.end = position;
    this.written = position;
    this.tailStart = position;
  }

  /**
   * Makes room for `length` bytes at the end. Returns the place in `tail` to which the caller must write them
   * immediately.
   */
  extend(length: number): number {
    let at = this.end - this.tailStart;
    if (at + length > this.tail.length) at = this.#makeRoom(length);
    this.end += length;
    return at;
  }

  #makeRoom(length: number): number {
    const used = this.end - this.tailStart;
    const drop = this.written - this.tailStart;
    if (drop > 0 && drop >= used >> 1 && used - drop + length <= this.tail.length && used > KEEP_BYTES) {
      this.tail.copyWithin(0, drop, used);
      this.tailStart += drop;
    } else {
      const grown = new Uint8Array(Math.max(FIRST_TAIL_BYTES, 2 * (used + length)));
      grown.set(this.tail.subarray(0, used));
      this.tail = grown;
      this.tailView = new DataView(grown.buffer);
    }
    return this.end - this.tailStart;
  }
}

export class SegmentedFileStore {
  readonly #options: SegmentedFileOptions;
  readonly fileSize: number;
  readonly #topics = new Map<string, SegmentedFile[]>();
  /** The streams with anything to write, oldest first. */
  #waiting: SegmentedFile[] = [];
  #waitingBytes = 0;
  readonly #folders: QueueFolders;
  readonly #unsynced: UnsyncedFiles<SegmentedFile>;

  constructor(options: SegmentedFileOptions) {
    this.#options = options;
    this.fileSize = options.fileSize;
    this.#folders = new QueueFolders({ ...options, maxOpen: MAX_OPEN });
    this.#unsynced = new UnsyncedFiles({ ...options, folders: this.#folders });
  }

  findOrCreate(topic: string, queueId: number): SegmentedFile {
    const streams = this.#topics.getOrInsertComputed(topic, newList);
    streams[queueId] ??= new SegmentedFile(topic, queueId, `${this.#options.root}/${topic}/${queueId}`);
    return streams[queueId];
  }

  /**
   * Finds the files on disk without opening them. The caller must find out where each stream ends.
   * @throws GantryError STORE_FILE_SIZE.
   */
  load(): SegmentedFile[] {
    const found: SegmentedFile[] = [];
    for (const { topic, queueId, files } of this.#folders.load()) {
      const stream = this.findOrCreate(topic, queueId);
      stream.files = files;
      stream.resetTo(files.at(-1)?.end ?? 0);
      found.push(stream);
    }
    return found;
  }

  /** Call this after bytes were put into a stream. */
  appended(stream: SegmentedFile, bytes: number): void {
    this.#waitingBytes += bytes;
    if (stream.listed) return;
    stream.listed = true;
    this.#waiting.push(stream);
  }

  /** Writes a limited number of tails. Returns true if more bytes wait than the budget allows. */
  sweep(): boolean {
    if (this.#waiting.length === 0) return false;
    let writes = WRITES_PER_SWEEP;
    const left: SegmentedFile[] = [];
    for (const stream of this.#waiting) {
      const due = stream.end - stream.written >= WRITE_BYTES || this.#waitingBytes > WAITING_BUDGET_BYTES;
      if (!due || writes === 0) left.push(stream);
      else {
        this.write(stream);
        stream.listed = false;
        writes--;
      }
    }
    this.#waiting = left;
    return this.#waitingBytes > WAITING_BUDGET_BYTES;
  }

  /** Makes durable what was appended before the call: syncs the files first, then the folders of new files. */
  flush(done: (error: GantryError | undefined) => void): void {
    try {
      while (this.#waiting.length > 0) {
        const stream = this.#waiting[0]!;
        this.write(stream);
        stream.listed = false;
        this.#waiting.shift();
      }
    } catch (error) {
      return done(error as GantryError);
    }
    this.#unsynced.sync([...this.#unsynced.all()], 1, done);
  }

  /** Copies bytes that are all in one file or in memory to `target`. @throws GantryError IO, REMOVED. */
  *read(stream: SegmentedFile, position: number, length: number, target: Uint8Array, window: ReadWindow): Steps {
    if (this.#copyTail(stream, position, length, target)) return;
    const file = segmentAt(stream.files, position);
    if (file === undefined || position + length > file.end) {
      throw new GantryError('REMOVED', `${stream.folder} has no bytes at ${position} any more; ask again`);
    }
    this.#folders.handle(file);
    const written = Math.min(stream.written, file.end) - file.base;
    const at = yield* window.moveTo(this.#options.ranges, file, position - file.base, length, written);
    target.set(window.bytes.subarray(at, at + length));
  }

  /** Works as `read`, without waiting. It is meant for the start. Returns the number of bytes that are there. */
  readSync(stream: SegmentedFile, position: number, length: number, target: Uint8Array): number {
    if (this.#copyTail(stream, position, length, target)) return length;
    const file = segmentAt(stream.files, position);
    if (file === undefined) return 0;
    const stop = Math.min(position + length, file.end, stream.written);
    return stop <= position ? 0 : this.#folders.handle(file).readSync(target, 0, stop - position, position - file.base);
  }

  #copyTail(stream: SegmentedFile, position: number, length: number, target: Uint8Array): boolean {
    if (position < stream.tailStart || position + length > stream.end) return false;
    const at = position - stream.tailStart;
    target.set(stream.tail.subarray(at, at + length));
    return true;
  }

  /** Removes everything from `position` on from memory and, durably, from disk. */
  truncate(stream: SegmentedFile, position: number): void {
    for (const file of stream.files) {
      if (file.base >= position) this.#forget(file);
    }
    if (stream.files.length > 0 && stream.files.at(-1)!.end > position) {
      truncateSegments(this.#options.fs, stream.files, position);
      const last = stream.files.at(-1);
      if (last !== undefined) this.#folders.opened(last);
    }
    this.dropTail(stream, position);
  }

  /** Removes bytes from `position` on from memory. Those in the files stay until they are overwritten or truncated. */
  dropTail(stream: SegmentedFile, position: number): void {
    this.#waitingBytes -= stream.end - stream.written;
    stream.truncations++;
    stream.end = position;
    stream.written = Math.min(stream.written, position);
    stream.tailStart = Math.min(stream.tailStart, position);
    this.#waitingBytes += stream.end - stream.written;
  }

  /** Removes the files that end at or below `position`, oldest first. The newest file always stays. */
  removeFilesBelow(stream: SegmentedFile, position: number): void {
    let removed = false;
    while (stream.files.length > 1 && stream.files[0]!.end <= position) {
      const file = stream.files.shift()!;
      this.#forget(file);
      this.#options.fs.remove(file.path);
      removed = true;
    }
    if (removed) this.#folders.dirty.add(stream.folder);
  }

  /** Removes the files of a stream, which then begins at 0 again. */
  clear(stream: SegmentedFile): void {
    for (const file of stream.files) {
      this.#forget(file);
      this.#options.fs.remove(file.path);
    }
    if (stream.files.length > 0) this.#folders.dirty.add(stream.folder);
    stream.files = [];
    this.#waitingBytes -= stream.end - stream.written;
    stream.resetTo(0);
  }

  /** Removes one stream and its folder. */
  removeStream(stream: SegmentedFile): void {
    this.clear(stream);
    this.#folders.remove(stream);
    delete this.#topics.get(stream.topic)?.[stream.queueId];
    this.#waiting = this.#waiting.filter((other) => other !== stream);
  }

  /** Removes all streams of a topic, with their files. */
  remove(topic: string): void {
    const streams = this.#topics.get(topic);
    if (streams === undefined) return;
    this.#topics.delete(topic);
    for (const stream of existing(streams)) {
      for (const file of stream.files) this.#forget(file);
      stream.files = [];
      this.#waitingBytes -= stream.end - stream.written;
      stream.written = stream.end;
    }
    this.#waiting = this.#waiting.filter((stream) => stream.topic !== topic);
    this.#folders.removeTopic(topic, existing(streams));
  }

  removeAll(): void {
    for (const topic of [...this.#topics.keys()]) this.remove(topic);
  }

  /** Returns whether nothing waits to be written or synced. */
  get isDurable(): boolean {
    return this.#waitingBytes === 0 && this.#unsynced.all().size === 0 && this.#folders.dirty.size === 0;
  }

  close(): void {
    this.#folders.close();
  }

  /** Writes the tail of a stream, if any of it waits. */
  write(stream: SegmentedFile): void {
    while (stream.written < stream.end) {
      const from = stream.written;
      const file = segmentAt(stream.files, from) ?? this.#folders.create(stream, from);
      const length = Math.min(stream.end, file.end) - from;
      this.#folders.handle(file).writeSync(stream.tail, from - stream.tailStart, length, from - file.base);
      this.#waitingBytes -= length;
      stream.written += length;
      this.#unsynced.add(file, stream);
    }
  }

  #forget(file: SegmentFile): void {
    this.#unsynced.forget(file);
    this.#folders.forget(file);
  }
}
