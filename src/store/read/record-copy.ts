// Copies the records that a cursor has selected straight into an answer, and checks them there. Each must have the
// size, the position and the queue that its unit names. One that has come from a file must also pass its CRC,
// since the page cache may have got it from the disk.

import { type Clock, viewOf } from '../../common/index.ts';
import {
  PropertyName,
  parsePropertyBytes,
  RecordOutcome,
  RecordView,
  readRecord,
  Verify,
} from '../../message/index.ts';
import { type CommitLog, removed } from '../log/commit-log/index.ts';
import { RangeRead, type Steps } from '../log/segment/index.ts';
import { type CorruptionWarnings, NOT_NAMED } from './corruption-warnings.ts';
import type { GetResult } from './get.ts';
import { removeRecord } from './result-records.ts';

/** No record is shorter. */
const MIN_RECORD_BYTES = 68;

export class RecordCopy {
  readonly #clock: Clock;
  readonly #log: CommitLog;
  readonly #notes: CorruptionWarnings;
  readonly #record = new RecordView();
  /** Targets are pooled, and a look-up costs less than a new view. */
  readonly #views = new WeakMap<Uint8Array, DataView>();

  constructor({ clock, log, notes }: { clock: Clock; log: CommitLog; notes: CorruptionWarnings }) {
    this.#clock = clock;
    this.#log = log;
    this.#notes = notes;
  }

  /** See `Cursor.copy`. */
  *copySteps(result: GetResult, target: Uint8Array, at: number): Steps {
    const { reads } = this.#log;
    const { sizes } = result;
    result.copied = 0;
    this.#checkRanges(result);
    if (result.count === 0) return;
    const read = new RangeRead(result, target, at);
    try {
      yield* reads.records(read);
    } catch (error) {
      result.copied = read.next;
      throw error;
    }
    const view = this.#viewOf(target);
    for (let i = 0, to = at; i < result.count;) {
      const size = sizes[i]!;
      const verdict = this.#check(result, i, target, view, to);
      if (typeof verdict === 'boolean' ? verdict : yield* this.#isRepaired(result, i, target, to, verdict)) {
        to += size;
        i++;
      } else {
        target.copyWithin(to, to + size, read.at);
        removeRecord(result, i);
      }
    }
    result.copied = result.count;
  }

  /** Drops the ranges that can't be records. @throws GantryError REMOVED */
  #checkRanges(result: GetResult): void {
    const log = this.#log;
    const { minimum, committed } = log;
    // Most records lie in the file of the first, which saves them two divisions.
    const fileStart = result.positions[0]! - (result.positions[0]! % log.fileSize);
    const fileEnd = fileStart + log.fileSize;
    for (let i = result.count - 1; i >= 0; i--) {
      const position = result.positions[i]!;
      const size = result.sizes[i]!;
      if (position < minimum || position + size > committed) throw removed(position);
      const isInOneFile = (position >= fileStart && position + size <= fileEnd) || log.isInOneFile(position, size);
      if (size >= MIN_RECORD_BYTES && isInOneFile) continue;
      this.#notes.record(position, NOT_NAMED);
      removeRecord(result, i);
    }
  }

  /**
   * Checks a copied record in full. Returns its fault if it is corrupt, and otherwise whether it belongs to the queue.
   */
  #check(result: GetResult, index: number, target: Uint8Array, view: DataView, at: number): boolean | string {
    const position = result.positions[index]!;
    const size = result.sizes[index]!;
    if (this.#log.reads.chunkAt(position) !== undefined) return view.getInt32(at) === size || NOT_NAMED;
    return this.#faultOf(result, index, target, view, at) ?? this.#isOfQueue(result, index, target);
  }

  /** Waits for the repair of a corrupt record, and reads it once more. Returns whether it may be delivered then. */
  *#isRepaired(result: GetResult, index: number, target: Uint8Array, at: number, firstFault: string): Steps<boolean> {
    const { reads } = this.#log;
    const { guard } = reads;
    const position = result.positions[index]!;
    const size = result.sizes[index]!;
    let fault: string | undefined = firstFault;
    if (guard !== undefined && reads.chunkAt(position) === undefined) {
      yield (ready) => {
        if (!guard.holds(position, size, ready)) this.#clock.soon(ready);
      };
      yield* reads.range(position, size, target.subarray(at));
      fault = this.#faultOf(result, index, target, this.#viewOf(target), at);
    }
    if (fault === undefined) return this.#isOfQueue(result, index, target);
    this.#notes.record(position, fault);
    return false;
  }

  #viewOf(target: Uint8Array): DataView {
    return this.#views.getOrInsertComputed(target, viewOf);
  }

  /** Returns why the bytes are not the record that the unit points to. RocketMQ sends the bytes without this check. */
  #faultOf(result: GetResult, index: number, bytes: Uint8Array, view: DataView, at: number): string | undefined {
    const record = this.#record;
    const size = result.sizes[index]!;
    const verify = result.checksProperties ? Verify.ANY_CRC : Verify.BODY_CRC;
    const outcome = readRecord(bytes, view, at, at + size, verify, record);
    if (
      outcome === RecordOutcome.RECORD &&
      record.totalSize === size &&
      record.physicalOffset === result.positions[index]
    ) {
      return undefined;
    }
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

function isTopic(topic: string, bytes: Uint8Array, { topicStart, topicEnd }: RecordView): boolean {
  if (topicEnd - topicStart !== topic.length) {
    return Buffer.from(topic, 'utf8').equals(bytes.subarray(topicStart, topicEnd));
  }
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
