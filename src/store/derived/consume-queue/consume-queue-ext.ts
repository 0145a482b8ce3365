// With `enableConsumeQueueExt`, each unit of a ConsumeQueue has an extended unit (ext unit) beside it, with the store
// time and filter bits of the message. The ConsumeQueue's own unit then has its address in place of the tagsCode. See
// docs/formats/consume-queue.md. RocketMQ calls this ConsumeQueueExt.
//
//   ext unit:  size i16 | tagsCode i64 | store time i64 | m i16 | m bytes of filter bits     size = 20 + m
//   address  = Long.MIN_VALUE + position in the queue's ext stream, at most -2147483649: no hash of a tag is that low
//   a unit never crosses files: if it and four more bytes don't fit, an i16 of -1 ends the file
//
// The ext stream of a queue ends after the ext unit that the queue's last address points to. If an ext unit is lost,
// the queue is truncated there and built again from the log. Until then a tag filter lets its message pass, as in
// RocketMQ.
//
// Filter bits (src/protocol/filter/bloom-filter.ts) are optional. For a unit without them, the filter reads the message
// itself.

import { type Clock, type Logger, peekI64, RateLimitedWarning, viewOf, writeI64 } from '../../../common/index.ts';
import { ReadWindow, type Steps } from '../../log/segment/index.ts';
import type { ConsumeQueue } from './consume-queue.ts';
import type { QueueStore } from './queue-store.ts';
import { type SegmentedFile, type SegmentedFileOptions, SegmentedFileStore } from './segmented-files.ts';
import { CQ_UNIT_BYTES, unitOffset } from './unit.ts';

/** The number of bytes of an ext unit without filter bits. */
export const EXT_UNIT_BYTES = 20;
/** This many bytes stay free at the end of a file. RocketMQ calls this END_BLANK_DATA_LENGTH. */
const END_BYTES = 4;
/** The number of bytes of the smallest file that can hold a unit. */
export const EXT_FILE_MIN_BYTES: number = EXT_UNIT_BYTES + END_BYTES;
const END_MARK = -1;
const TWO_31 = 0x8000_0000;
const TWO_32 = 0x1_0000_0000;
const STEP_UNITS = 3200;
/** The number of newest units that are read first. A power failure may have torn any of them. */
const NEWEST_UNITS = 64;
const WALK_BYTES = 256 * 1024;
/**
 * This many bytes past the end of a stream are checked for stale data. After a torn write, old bytes may follow a
 * sector of zeros.
 */
const LOOK_BEHIND_BYTES = 4096;
/** The size of a unit must fit into an i16. */
const MAX_UNIT_BYTES = 32_767;
const NO_BITS = new Uint8Array(0);

/** An ext unit that was read. Each reader has one such object and reuses it. */
export class ExtUnit {
  /** The low 32 bits of the tagsCode. Tag filters use only those bits. */
  tag = 0;
  storeTimestamp = 0;
  /** The filter bits are `bytes[0, bitBytes)`. */
  bitBytes = 0;
  bytes: Uint8Array = new Uint8Array(64);
  view: DataView = viewOf(this.bytes);
  readonly window: ReadWindow = new ReadWindow();
}

/** Returns whether the unit at `at` has an ext address as its tagsCode. */
export function isExtAddress(view: DataView, at: number): boolean {
  const high = view.getInt32(at + 12);
  return high < -1 || (high === -1 && view.getInt32(at + 16) >= 0);
}

/** Returns the position that the ext address of the unit at `at` names. */
export function extPosition(view: DataView, at: number): number {
  return (view.getUint32(at + 12) - TWO_31) * TWO_32 + view.getUint32(at + 16);
}

export class ConsumeQueueExt {
  readonly #streams: SegmentedFileStore;
  readonly #warnings: RateLimitedWarning;
  readonly #logger: Logger;
  readonly #orphans: SegmentedFile[] = [];

  constructor(options: SegmentedFileOptions & { clock: Clock }) {
    this.#streams = new SegmentedFileStore(options);
    this.#logger = options.logger;
    this.#warnings = new RateLimitedWarning(options.clock, options.logger);
  }

  /** Finds the ext files of all queues. @throws GantryError STORE_FILE_SIZE. */
  load(queues: QueueStore): void {
    for (const stream of this.#streams.load()) {
      const queue = queues.find(stream.topic, stream.queueId);
      if (queue === undefined) this.#orphans.push(stream);
      else queue.ext = stream;
    }
  }

  /** Removes ext files without a queue, since no unit refers to them. */
  removeOrphans(): void {
    for (const stream of this.#orphans.splice(0)) this.#streams.removeStream(stream);
  }

  /**
   * Creates an ext unit for the queue's newest unit, and puts its address there. Filter bits that are too long are left
   * out.
   */
  put(queue: ConsumeQueue, tagsCode: number, storeTimestamp: number, bits: Uint8Array = NO_BITS): void {
    queue.ext ??= this.#streams.findOrCreate(queue.topic, queue.queueId);
    const stream = queue.ext;
    const left = this.#streams.fileSize - (stream.end % this.#streams.fileSize);
    const maxBytes = Math.min(MAX_UNIT_BYTES, this.#streams.fileSize - END_BYTES);
    const bitBytes = EXT_UNIT_BYTES + bits.length <= maxBytes ? bits.length : 0;
    const size = EXT_UNIT_BYTES + bitBytes;
    if (size > left - END_BYTES) {
      const at = stream.extend(left);
      stream.tail.fill(0, at, at + left);
      stream.tailView.setInt16(at, END_MARK);
      this.#streams.appended(stream, left);
    }
    const position = stream.end;
    const at = stream.extend(size);
    const view = stream.tailView;
    view.setInt16(at, size);
    writeI64(view, at + 2, tagsCode);
    writeI64(view, at + 10, storeTimestamp);
    view.setInt16(at + 18, bitBytes);
    if (bitBytes > 0) stream.tail.set(bits, at + EXT_UNIT_BYTES);
    this.#streams.appended(stream, size);
    const high = Math.floor(position / TWO_32);
    queue.retag((high + TWO_31) | 0, (position - high * TWO_32) | 0);
  }

  /** Reads the ext unit at `position`. Returns false if there is none, or it is damaged. */
  *fetch(queue: ConsumeQueue, position: number, unit: ExtUnit): Steps<boolean> {
    const stream = queue.ext;
    if (stream === undefined || position < stream.start) return this.#missing(queue, position);
    const { fileSize } = this.#streams;
    const room = Math.min(stream.end - position, fileSize - (position % fileSize));
    if (room < EXT_UNIT_BYTES) return this.#missing(queue, position);
    yield* this.#streams.read(stream, position, EXT_UNIT_BYTES, unit.bytes, unit.window);
    const bitBytes = unit.view.getInt16(0) - EXT_UNIT_BYTES;
    unit.tag = unit.view.getInt32(6);
    unit.storeTimestamp = peekI64(unit.view, 10);
    unit.bitBytes = unit.view.getInt16(18) === bitBytes ? bitBytes : 0;
    if (bitBytes < 0 || EXT_UNIT_BYTES + unit.bitBytes > room) return this.#missing(queue, position);
    if (unit.bitBytes === 0) return true;
    if (bitBytes > unit.bytes.length) {
      unit.bytes = new Uint8Array(bitBytes);
      unit.view = viewOf(unit.bytes);
    }
    yield* this.#streams.read(stream, position + EXT_UNIT_BYTES, bitBytes, unit.bytes, unit.window);
    return true;
  }

  #missing(queue: ConsumeQueue, position: number): false {
    this.#warnings.warn(
      `${queue.topic} ${queue.queueId}`,
      `${queue.topic} queue ${queue.queueId}: there is no ext unit at ${position}; tag filters let its message pass`,
    );
    return false;
  }

  sweep(): boolean {
    return this.#streams.sweep();
  }

  flush(done: Parameters<SegmentedFileStore['flush']>[0]): void {
    this.#streams.flush(done);
  }

  /** Returns whether nothing waits to be written or synced. */
  get isDurable(): boolean {
    return this.#streams.isDurable;
  }

  close(): void {
    this.#streams.close();
  }

  // --- Called by QueueStore

  /**
   * Removes the ext units of the units from `queueOffset` on, before these are removed themselves. With `durably` they
   * are removed from disk too.
   */
  beforeTruncation(queues: QueueStore, queue: ConsumeQueue, queueOffset: number, durably: boolean): void {
    const stream = queue.ext;
    if (stream === undefined) return;
    const position = queueOffset >= queue.maxOffset ? stream.end : this.#endBefore(queues, queue, stream, queueOffset);
    if (position < 0 || position > stream.end) return;
    if (durably) this.#streams.truncate(stream, position);
    else if (position < stream.end) this.#streams.dropTail(stream, position);
  }

  /**
   * Returns the end of the ext units that belong to units before `queueOffset`, or -1 if neither that unit nor the one
   * before has an address.
   */
  #endBefore(queues: QueueStore, queue: ConsumeQueue, stream: SegmentedFile, queueOffset: number): number {
    const before = queueOffset > queue.firstKept ? addressAt(queues, queue, queueOffset - 1) : -1;
    return before < 0 ? addressAt(queues, queue, queueOffset) : this.#unitEnd(stream, before);
  }

  /** Called when a queue is emptied and begins at 0 again. */
  cleared(queue: ConsumeQueue): void {
    if (queue.ext !== undefined) this.#streams.clear(queue.ext);
  }

  removedQueue(queue: ConsumeQueue): void {
    if (queue.ext !== undefined) this.#streams.removeStream(queue.ext);
    queue.ext = undefined;
  }

  removedTopic(topic: string): void {
    this.#streams.remove(topic);
  }

  // --- Start and retention

  /**
   * Finds the end of a queue's ext stream, and checks that it has what the queue's units refer to. Units of records
   * below `logMinimum` are ignored. If an ext unit is missing, the queue is truncated at the unit that refers to it,
   * and must be built again from the log. Returns whether that happened.
   */
  recover(queues: QueueStore, queue: ConsumeQueue, logMinimum: number): boolean {
    const last = this.#lastAddress(queues, queue);
    const stream = queue.ext;
    if (last < 0) {
      if (stream !== undefined) this.#streams.clear(stream);
      return false;
    }
    const intactEnd = stream === undefined || last < stream.start ? -1 : this.#walk(stream, last);
    const whole = stream !== undefined && intactEnd > last;
    if (whole) this.#endAt(stream, intactEnd);
    if (whole && stream.start === 0) return false;
    const first = this.#firstLost(queues, queue, stream, intactEnd, last, logMinimum);
    if (first < 0) {
      if (whole) return false;
      // The missing units belong to records that are gone.
      const end = stream === undefined ? -1 : this.#unitEnd(stream, last);
      if (end > 0) this.#endAt(stream!, end);
      return false;
    }
    const physicalEnd = this.#physicalEndBefore(queues, queue, first);
    this.#logger.warn(
      `${queue.topic} queue ${queue.queueId}: its ext files lack units from queue offset ${first} on, of ${queue.maxOffset}; these are built again from the log`,
    );
    if (stream !== undefined) {
      const position = addressAt(queues, queue, first);
      if (position < stream.start) this.#streams.clear(stream);
      else this.#streams.truncate(stream, Math.min(position, Math.max(intactEnd, stream.start)));
    }
    const ext = queue.ext;
    queue.ext = undefined;
    queues.truncate(queue, first, physicalEnd);
    queue.ext = ext;
    queue.resetTo(first, physicalEnd);
    return true;
  }

  /**
   * Removes ext files that only hold units of messages below `queue.minOffset`. RocketMQ calls this
   * truncateByMinAddress.
   */
  dropBelowMinimum(queues: QueueStore, queue: ConsumeQueue): void {
    const stream = queue.ext;
    if (stream === undefined || stream.files.length < 2 || queue.minOffset >= queue.maxOffset) return;
    const position = addressAt(queues, queue, queue.minOffset);
    if (position >= 0) this.#streams.removeFilesBelow(stream, position);
  }

  /**
   * Returns the highest position to which the newest units refer, or -1 if none has an address. Addresses grow with the
   * queue offsets, but the very newest unit may be torn, and then its address may be lower than the others.
   */
  #lastAddress(queues: QueueStore, queue: ConsumeQueue): number {
    const first = queue.firstKept;
    // Nearly always one of the newest units has an address.
    let step = new Uint8Array(NEWEST_UNITS * CQ_UNIT_BYTES);
    let view = viewOf(step);
    // Without ext files, only the newest units are checked to see whether there should be any.
    const lowest = queue.ext === undefined ? Math.max(first, queue.maxOffset - STEP_UNITS) : first;
    let furthest = -1;
    for (let end = queue.maxOffset; end > lowest && (furthest < 0 || queue.maxOffset - end < NEWEST_UNITS);) {
      const units = step.length / CQ_UNIT_BYTES;
      const from = Math.max(lowest, end - units, Math.floor((end - 1) / queue.unitsPerFile) * queue.unitsPerFile);
      const got = queues.readUnitsSync(queue, from, end - from, step);
      for (let at = 0; at < got * CQ_UNIT_BYTES; at += CQ_UNIT_BYTES) {
        if (isExtAddress(view, at)) furthest = Math.max(furthest, extPosition(view, at));
      }
      end = from;
      if (units === NEWEST_UNITS) {
        step = new Uint8Array(STEP_UNITS * CQ_UNIT_BYTES);
        view = viewOf(step);
      }
    }
    return furthest;
  }

  /**
   * Follows the sizes of the ext units up to the one at `last`. Returns the end of that one, or an earlier position at
   * which the units are damaged.
   */
  #walk(stream: SegmentedFile, last: number): number {
    const fileSize = this.#streams.fileSize;
    const window = new Uint8Array(Math.min(WALK_BYTES, stream.end - stream.start));
    const view = viewOf(window);
    let windowStart = 0;
    let have = 0;
    let position = stream.start;
    while (position <= last) {
      if (position < windowStart || position + EXT_UNIT_BYTES > windowStart + have) {
        windowStart = position;
        have = this.#streams.readSync(stream, position, window.length, window);
        if (have < 2) return position;
      }
      const inFile = position % fileSize;
      const at = position - windowStart;
      const size = view.getInt16(at);
      if (size === END_MARK && position < last) position += fileSize - inFile;
      else if (size < EXT_UNIT_BYTES || size > fileSize - inFile || at + EXT_UNIT_BYTES > have) return position;
      else if (view.getInt16(at + 18) !== size - EXT_UNIT_BYTES) return position;
      else position += size;
    }
    return position;
  }

  #unitEnd(stream: SegmentedFile, position: number): number {
    const head = new Uint8Array(2);
    const size = this.#streams.readSync(stream, position, 2, head) === 2 ? viewOf(head).getInt16(0) : 0;
    return size < EXT_UNIT_BYTES ? -1 : position + size;
  }

  /** Ends the ext stream at `end`. Bytes after it are old and are truncated. */
  #endAt(stream: SegmentedFile, end: number): void {
    const behind = new Uint8Array(LOOK_BEHIND_BYTES);
    this.#streams.readSync(stream, end, behind.length, behind);
    const stale = behind.some((byte) => byte !== 0) || stream.files.at(-1)!.base > end;
    if (stale) this.#streams.truncate(stream, end);
    stream.resetTo(end);
  }

  /**
   * Returns the first queue offset whose record is in the log, but whose ext unit is before the first file or at or
   * after `intactEnd`, or -1 if there is none.
   */
  #firstLost(
    queues: QueueStore,
    queue: ConsumeQueue,
    stream: SegmentedFile | undefined,
    intactEnd: number,
    last: number,
    logMinimum: number,
  ): number {
    const step = new Uint8Array(STEP_UNITS * CQ_UNIT_BYTES);
    const view = viewOf(step);
    const start = stream?.start ?? 0;
    for (let at = queue.firstKept; at < queue.maxOffset;) {
      const got = queues.readUnitsSync(queue, at, STEP_UNITS, step);
      if (got === 0) break;
      for (let i = 0; i < got; i++) {
        const unit = i * CQ_UNIT_BYTES;
        if (!isExtAddress(view, unit) || unitOffset(view, unit) < logMinimum) continue;
        const position = extPosition(view, unit);
        if (position < start || position >= intactEnd) return at + i;
        if (intactEnd > last) return -1;
      }
      at += got;
    }
    return -1;
  }

  #physicalEndBefore(queues: QueueStore, queue: ConsumeQueue, queueOffset: number): number {
    const unit = new Uint8Array(CQ_UNIT_BYTES);
    const view = viewOf(unit);
    if (queueOffset <= queue.firstKept) return -1;
    if (queues.readUnitsSync(queue, queueOffset - 1, 1, unit) === 0) return -1;
    const size = view.getInt32(8);
    return size === 0x7fffffff ? -1 : unitOffset(view, 0) + size;
  }
}

/** Returns the position of the ext unit that a queue's unit names, or -1 if it names none. */
function addressAt(queues: QueueStore, queue: ConsumeQueue, queueOffset: number): number {
  const unit = new Uint8Array(CQ_UNIT_BYTES);
  const view = viewOf(unit);
  return queues.readUnitsSync(queue, queueOffset, 1, unit) === 1 && isExtAddress(view, 0) ? extPosition(view, 0) : -1;
}
