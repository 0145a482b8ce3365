// Copies the records that a pull has chosen straight into its answer.
//
// The newest records come from the log's memory. Recent long ones come straight from the system's page cache, on the
// loop or through the copy lane. All others come through the read cache, and the CRC of old ones is checked. The cache
// holds whole blocks, or single records if the records of the pull are far apart.

import { type FailStop, guarded, peekI64, setBytes, viewOf } from '../../common/index.ts';
import type { CopyLane, DoneBytes } from '../../io/index.ts';
import {
  PHYSICAL_OFFSET_AT,
  PropertyName,
  parsePropertyBytes,
  QUEUE_ID_AT,
  RecordOutcome,
  RecordView,
  readRecord,
  Verify,
} from '../../message/index.ts';
import type { CommitLog } from '../commit-log/commit-log.ts';
import { type Chunk, type Piece, type Ready, segmentAt } from '../segment/index.ts';
import { type DamageNotes, NOT_NAMED } from './damage-notes.ts';
import { GetMessageStatus, type GetResult } from './get.ts';
import { Look } from './record-look.ts';
import { removed, removeRecord } from './result-records.ts';

/** No record is shorter. */
const MIN_RECORD_BYTES = 68;
/** From this length on, reading directly from the page cache costs less than going through the read cache. */
const MIN_DIRECT_BYTES = 2048;
/** Records are read singly if on average at least this many other bytes separate them. */
const MIN_GAP_BYTES = 32 * 1024;

export interface RecordCopyDependencies {
  readonly failStop: FailStop;
  readonly log: CommitLog;
  readonly notes: DamageNotes;
  readonly copyLane: CopyLane | undefined;
  /** The distance from the log's end within which a record counts as "in memory". */
  readonly inMemoryBytes: () => number;
}

export class RecordCopy {
  readonly #failStop: FailStop;
  readonly #log: CommitLog;
  readonly #notes: DamageNotes;
  readonly #lane: CopyLane | undefined;
  readonly #inMemoryBytes: () => number;
  readonly #record = new RecordView();
  /** Targets are pooled, and a look-up costs less than a new view. */
  readonly #views = new WeakMap<Uint8Array, DataView>();

  constructor({ failStop, log, notes, copyLane, inMemoryBytes }: RecordCopyDependencies) {
    this.#failStop = failStop;
    this.#lane = copyLane;
    this.#log = log;
    this.#notes = notes;
    this.#inMemoryBytes = inMemoryBytes;
  }

  /** See `MessageStore.copyRecords`. */
  run(result: GetResult, target: Uint8Array, at: number, ready: Ready): boolean {
    const { positions, sizes } = result;
    const recentFrom = this.#recentFrom;
    const hotFrom = this.hotFrom;
    if (result.count > 0) this.#log.pages.noteConsumed(positions[0]!);
    if (result.lendsTarget && this.#handOver(result, target, at, ready)) return false;
    let to = at;
    for (let i = 0; i < result.copied; i++) to += sizes[i]!;
    for (let i = result.copied; i < result.count; ) {
      const position = positions[i]!;
      const size = sizes[i]!;
      const chunk = this.#log.chunkAt(position);
      let next =
        chunk === undefined
          ? this.#copyCached(result, i, hotFrom, target, to)
          : this.#copyFromChunk(result, i, chunk, target, to);
      if (chunk === undefined && next === i && position >= recentFrom && result.copiedPart === 0) {
        next = this.#copyFromSystem(result, i, target, to, position < hotFrom);
      }
      if (chunk !== undefined || next > i) {
        while (i < next) to += sizes[i++]!;
        continue;
      }
      const fetched = this.#fetch(result, i, target, to, ready);
      if (fetched === Look.WAIT) return false;
      if (fetched === Look.FAILS) continue;
      result.copiedPart = 0;
      const view = this.#viewOf(target);
      const isHot = position >= hotFrom;
      const verify = isHot ? Verify.STRUCTURE : Verify.BODY_CRC;
      const isPlain = isHot && isRecordOf(view, to, size, position, result.queueId);
      const fault = isPlain ? undefined : this.#faultOf(target, view, to, size, position, verify);
      if (fault !== undefined && this.#log.reads.guard?.holds(position, size, ready)) {
        result.copied = i;
        return false;
      }
      if (fault !== undefined) this.#notes.record(position, fault);
      if (isPlain || (fault === undefined && this.#isOfQueue(result, i, target))) {
        to += size;
        i++;
      } else removeRecord(result, i);
    }
    if (result.count === 0) result.status = GetMessageStatus.MESSAGE_WAS_REMOVING;
    return true;
  }

  /**
   * Offers the copy lane the first records, as far as they are recent and in one file. Returns whether it has taken them.
   * The next `run` continues after the last one that has arrived intact, so misses and corruption need no code here.
   */
  #handOver(result: GetResult, target: Uint8Array, at: number, ready: Ready): boolean {
    result.lendsTarget = false;
    const log = this.#log;
    const { positions, sizes, count, queueId } = result;
    const first = positions[0]!;
    if (this.#lane === undefined || first < this.hotFrom || log.chunkAt(first) !== undefined) return false;
    const file = segmentAt(log.files, first);
    const handle = file?.openHandle;
    if (file === undefined || handle === undefined) return false;
    const limit = Math.min(file.end, log.committed);
    const ranges: number[] = [];
    let bytes = 0;
    for (let i = 0, end = first; i < count; i++) {
      const position = positions[i]!;
      const size = sizes[i]!;
      if (position < end || size < MIN_RECORD_BYTES || position + size > limit) break;
      if (i > 0 && position === end) ranges[ranges.length - 1]! += size;
      else ranges.push(position - file.base, size);
      end = position + size;
      bytes += size;
    }
    if (bytes === 0 || !this.#lane.takesRead(bytes, ranges.length / 2)) return false;
    const { cuts } = log;
    const gathered: DoneBytes = (error, got) => {
      file.unpin();
      // After a truncation, the bytes may be those of removed records, or a mix of old and new ones.
      if (log.cuts !== cuts) {
        removed(first, ready);
        return;
      }
      const view = this.#viewOf(target);
      const end = first < this.hotFrom ? at : at + got;
      let next = 0;
      for (let to = at; next < count && to + sizes[next]! <= end; to += sizes[next++]!) {
        if (!isRecordOf(view, to, sizes[next]!, positions[next]!, queueId)) break;
      }
      result.copied = next;
      ready(error);
    };
    file.pin();
    this.#lane.gather(handle, ranges, target, at, guarded(this.#failStop, gathered));
    return true;
  }

  /**
   * Copies records from `index` on, as long as they are recent, intact and in the cache block that was used last.
   * Returns the index after the last one copied. All are checked before any is copied, so that their misses of the CPU
   * cache overlap.
   */
  #copyCached(result: GetResult, index: number, hotFrom: number, target: Uint8Array, at: number): number {
    const { lastBlock: block, lastStart } = this.#log.reads;
    if (block === undefined) return index;
    const { positions, sizes, count, queueId } = result;
    const { view, buffer } = block;
    const lowest = Math.max(hotFrom, lastStart);
    const limit = lastStart + block.valid;
    let end = index;
    for (; end < count; end++) {
      const position = positions[end]!;
      const size = sizes[end]!;
      if (position < lowest || position + size > limit) break;
      if (!isRecordOf(view, (position - lastStart) | 0, size, position, queueId)) break;
    }
    copyRuns(result, index, end, buffer, lastStart, target, at);
    return end;
  }

  /**
   * Copies a record from the system's page cache, with those that follow it directly in the log, if together they are
   * long enough. Returns the index after the last record that was copied whole and is intact. With `checksCrc`, the
   * pages may have come back from the disk.
   */
  #copyFromSystem(result: GetResult, index: number, target: Uint8Array, at: number, checksCrc: boolean): number {
    const { positions, sizes, count, queueId } = result;
    const log = this.#log;
    const position = positions[index]!;
    let length = sizes[index]!;
    let end = index + 1;
    while (end < count && positions[end] === position + length) length += sizes[end++]!;
    if (length < MIN_DIRECT_BYTES || position < log.minimum || position + length > log.committed) return index;
    if (!log.isInOneFile(position, length)) return index;
    const limit = at + log.reads.copyFromSystem(position, length, target, at);
    const view = this.#viewOf(target);
    let next = index;
    for (let to = at; next < end; to += sizes[next++]!) {
      if (to + sizes[next]! > limit || !isRecordOf(view, to, sizes[next]!, positions[next]!, queueId)) break;
      if (checksCrc && this.#faultOf(target, view, to, sizes[next]!, positions[next]!, Verify.BODY_CRC)) break;
    }
    return next;
  }

  /** Works like `#copyCached`, for the records in one chunk of the log's memory. */
  #copyFromChunk(result: GetResult, index: number, chunk: Chunk, target: Uint8Array, at: number): number {
    const { positions, sizes, count } = result;
    const { bytes, start } = chunk;
    let end = index;
    while (end < count && isRecordIn(chunk, positions[end]! - start, sizes[end]!)) end++;
    if (end === index) {
      this.#notes.record(positions[index]!, NOT_NAMED);
      removeRecord(result, index);
    } else copyRuns(result, index, end, bytes.buffer, start - bytes.byteOffset, target, at);
    return end;
  }

  /**
   * Copies a record's bytes from the files. FAILS means that the record can't exist and was dropped from the result.
   */
  #fetch(result: GetResult, index: number, target: Uint8Array, to: number, ready: Ready): Look {
    const position = result.positions[index]!;
    const size = result.sizes[index]!;
    // While the pull waited for the disk, retention or a truncation of the log may have removed the record.
    if (position < this.#log.minimum || position + size > this.#log.committed) {
      removed(position, ready);
      return Look.WAIT;
    }
    if (!this.#log.isInOneFile(position, size)) {
      this.#notes.record(position, NOT_NAMED);
      removeRecord(result, index);
      return Look.FAILS;
    }
    const part = result.copiedPart;
    const isDense = !liesFarApart(result);
    const piece = isDense || part > 0 ? undefined : this.#piece(result, index, false);
    if (piece !== undefined) {
      if (piece.waiters === undefined) {
        setBytes(target, piece.bytes, to);
        return Look.PASSES;
      }
      piece.waiters.push(ready);
      // The later records are asked for now, so that the disk works on several in parallel.
      for (let next = index + 1; next < result.count; next++) this.#piece(result, next, true);
      result.copied = index;
      return Look.WAIT;
    }
    const got = this.#log.reads.copyStored(position + part, size - part, target, to + part, ready, isDense);
    if (part + got === size) return Look.PASSES;
    result.copied = index;
    result.copiedPart = part + got;
    return Look.WAIT;
  }

  /** Works like ReadCache.piece. It also returns undefined for a record that is in memory, or is not in the files. */
  #piece({ positions, sizes }: GetResult, index: number, isEarly: boolean): Piece | undefined {
    const log = this.#log;
    const position = positions[index]!;
    const size = sizes[index]!;
    if (size < MIN_RECORD_BYTES || position < log.minimum || position + size > log.committed) return undefined;
    if (!log.isInOneFile(position, size) || log.chunkAt(position) !== undefined) return undefined;
    return log.reads.piece(position, size, isEarly);
  }

  /**
   * This process wrote the records from here on recently, so they come from the page cache and skip the CRC check,
   * unless their pages were recycled.
   */
  get #recentFrom(): number {
    return Math.max(this.#log.ownFrom, this.#log.committed - this.#inMemoryBytes());
  }

  /** From this offset on, records are recent, and their pages were not recycled. */
  get hotFrom(): number {
    return Math.max(this.#recentFrom, this.#log.pages.droppedTo);
  }

  #viewOf(target: Uint8Array): DataView {
    let view = this.#views.get(target);
    if (view === undefined) {
      view = viewOf(target);
      this.#views.set(target, view);
    }
    return view;
  }

  /** Returns why the bytes are not the record that the unit points to. RocketMQ sends the bytes without this check. */
  #faultOf(
    bytes: Uint8Array,
    view: DataView,
    at: number,
    size: number,
    offset: number,
    verify: Verify,
  ): string | undefined {
    const record = this.#record;
    const outcome = readRecord(bytes, view, at, at + size, verify, record);
    if (outcome === RecordOutcome.RECORD && record.totalSize === size && record.physicalOffset === offset)
      return undefined;
    return outcome === RecordOutcome.BAD ? record.reason : NOT_NAMED;
  }

  /**
   * Returns whether `#record` belongs to this queue: a damaged unit may point to another queue's record. The queue
   * offset is not compared, because RocketMQ shifts units after a gap.
   */
  #isOfQueue({ topic, queueId, positions }: GetResult, index: number, bytes: Uint8Array): boolean {
    const record = this.#record;
    if (topic === undefined) return true;
    if (isTopic(topic, bytes, record) ? record.queueId === queueId : isInLightQueues(bytes, record)) return true;
    this.#notes.record(
      positions[index]!,
      `${topic} queue ${queueId} names it, whose message it is not: remove the queue's folder and restart, which builds it again`,
    );
    return false;
  }
}

/** Copies the records from `index` up to `end`, neighbours in the log together. `buffer` begins at the offset `base`. */
function copyRuns(
  result: GetResult,
  index: number,
  end: number,
  buffer: ArrayBufferLike,
  base: number,
  target: Uint8Array,
  at: number,
): void {
  const { positions, sizes } = result;
  for (let i = index, to = at; i < end; ) {
    const position = positions[i]!;
    let length = sizes[i++]!;
    while (i < end && positions[i] === position + length) length += sizes[i++]!;
    setBytes(target, new Uint8Array(buffer, (position - base) | 0, length), to);
    to += length;
    result.copiedPart = 0;
  }
}

/** Returns whether the records of a pull are far apart. One record alone says nothing about its queue. */
function liesFarApart({ positions, sizes, count, totalBytes }: GetResult): boolean {
  if (count < 2) return false;
  const span = positions[count - 1]! + sizes[count - 1]! - positions[0]!;
  return span - totalBytes >= (count - 1) * MIN_GAP_BYTES;
}

/** Returns whether a chunk has a record of `size` bytes at `at`, as far as its first field says. */
function isRecordIn({ used, view }: Chunk, at: number, size: number): boolean {
  return at >= 0 && at + size <= used && size >= MIN_RECORD_BYTES && view.getInt32(at) === size;
}

/** Returns whether the record at `at` has this physical offset and queue id. */
function isRecordOf(view: DataView, at: number, size: number, position: number, queueId: number): boolean {
  return (
    size >= MIN_RECORD_BYTES &&
    view.getInt32(at) === size &&
    view.getInt32(at + QUEUE_ID_AT) === queueId &&
    peekI64(view, at + PHYSICAL_OFFSET_AT) === position
  );
}

function isTopic(topic: string, bytes: Uint8Array, { topicStart, topicEnd }: RecordView): boolean {
  if (topicEnd - topicStart !== topic.length)
    return Buffer.from(topic, 'utf8').equals(bytes.subarray(topicStart, topicEnd));
  for (let i = 0; i < topic.length; i++) {
    if (bytes[topicStart + i] !== topic.charCodeAt(i)) {
      return Buffer.from(topic, 'utf8').equals(bytes.subarray(topicStart, topicEnd));
    }
  }
  return true;
}

/** Returns whether a record is also listed in light queues. Their topics differ from the record's. */
function isInLightQueues(bytes: Uint8Array, { propertiesStart, propertiesEnd }: RecordView): boolean {
  return parsePropertyBytes(bytes, propertiesStart, propertiesEnd).has(PropertyName.INNER_MULTI_DISPATCH);
}
