// Answers pulls of a compaction topic from the compaction log. If the message at an offset was compacted away, the pull
// continues with the next one that exists. Tags are ignored, and no offset is too small. RocketMQ does this in
// CompactionLog#getMessage and SparseConsumeQueue#iterateFromOrNext.

import { type QueueOffset, viewOf } from '../../common/index.ts';
import { RecordOutcome, RecordView, readRecord, Verify } from '../../message/index.ts';
import { GetMessageStatus, type GetRequest, type GetResult, type RecordsElsewhere } from '../read/get.ts';
import { removed, removeRecord } from '../read/result-records.ts';
import { answer, isFull, NOBODY_WAITS, settled } from '../read/select-rules.ts';
import type { ReadCache, Ready } from '../segment/index.ts';
import type { MessageStoreConfig } from '../store-config.ts';
import { CompactionUnit, UNIT_BYTES } from './compaction-format.ts';
import type { FilePair, PairList } from './pair-list.ts';

const STEP_UNITS = 64;

type UnitField = 'queueOffset' | 'storeTimestamp';

export interface CompactionReadsOptions {
  readonly list: PairList;
  readonly cache: ReadCache;
  readonly config: MessageStoreConfig;
  readonly inMemoryBytes: () => number;
  /** Called for each damaged record. */
  readonly onDamage: (pair: FilePair, position: number, reason: string) => void;
}

export class CompactionReads implements RecordsElsewhere {
  /** Incremented when a compaction replaces files, because positions in older results are then wrong. */
  generation = 0;
  /** The queue offset after the last readable record. */
  maxOffset = 0;
  readonly #options: CompactionReadsOptions;
  readonly #unit = new CompactionUnit();
  readonly #bytes = new Uint8Array(STEP_UNITS * UNIT_BYTES);
  readonly #view = viewOf(this.#bytes);
  readonly #record = new RecordView();

  constructor(options: CompactionReadsOptions) {
    this.#options = options;
  }

  /** Works like `MessageStore.select`. `result` must be empty. */
  select(request: GetRequest, result: GetResult, ready: Ready): boolean {
    const { list } = this.#options;
    const { offset } = request;
    const max = this.maxOffset;
    const min = list.minOffset;
    this.#describe(result);
    if (max === 0) return answer(result, GetMessageStatus.NO_MESSAGE_IN_QUEUE, 0);
    if (offset === max) return answer(result, GetMessageStatus.OFFSET_OVERFLOW_ONE, offset);
    if (offset > max) return answer(result, GetMessageStatus.OFFSET_OVERFLOW_BADLY, min === 0 ? 0 : max);
    const pair = list.pairs.find(({ unitsWritten, lastOffset }) => unitsWritten > 0 && lastOffset >= offset);
    if (pair === undefined) return answer(result, GetMessageStatus.OFFSET_FOUND_NULL, max);
    const first = this.#find(pair, 'queueOffset', offset, ready);
    return first >= 0 && this.#scan(pair, first, request, result, ready);
  }

  /** The requested message exists but isn't copied yet: answer so that the client keeps its offset and waits. */
  nothingYet({ offset }: GetRequest, result: GetResult): boolean {
    this.#describe(result);
    result.maxOffset = Math.max(offset, this.maxOffset) as QueueOffset;
    return answer(result, GetMessageStatus.OFFSET_OVERFLOW_ONE, offset);
  }

  /** Returns the unit of the first message whose `field` is `least` or more. @throws GantryError IO */
  async firstWith(field: UnitField, least: number): Promise<CompactionUnit | undefined> {
    const { pairs } = this.#options.list;
    const { generation } = this;
    const unit = new CompactionUnit();
    for (const pair of [...pairs]) {
      let isFound = false;
      const look = (ready: Ready): boolean => {
        if (generation !== this.generation) return true;
        const index = this.#find(pair, field, least, ready);
        if (index === pair.unitsWritten) return true;
        if (index < 0 || this.#readUnits(pair, index, 1, ready) < 1) return false;
        isFound = unit.read(this.#view, 0);
        return true;
      };
      while (!(await settled(look)));
      if (generation !== this.generation) return await this.firstWith(field, least);
      if (isFound) return unit;
    }
    return undefined;
  }

  #describe(result: GetResult): void {
    result.elsewhere = this;
    result.generation = this.generation;
    result.topic = undefined;
    result.minOffset = this.#options.list.minOffset as QueueOffset;
    result.maxOffset = this.maxOffset as QueueOffset;
  }

  /**
   * Returns the index of the first unit whose `field` is `least` or more, or -1 if units must be read from disk first.
   */
  #find(pair: FilePair, field: UnitField, least: number, ready: Ready): number {
    let low = 0;
    let high = pair.unitsWritten;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (this.#readUnits(pair, middle, 1, ready) < 1) return -1;
      if (this.#unit.read(this.#view, 0) && this.#unit[field] < least) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #readUnits(pair: FilePair, index: number, count: number, ready: Ready): number {
    const { cache } = this.#options;
    const limit = pair.unitsWritten * UNIT_BYTES;
    const got = cache.copy(pair.queue, index * UNIT_BYTES, count * UNIT_BYTES, limit, this.#bytes, 0, ready);
    return Math.floor(got / UNIT_BYTES);
  }

  /** Collects records from one pair of files, as RocketMQ's pulls never read more than one queue file. */
  #scan(pair: FilePair, first: number, request: GetRequest, result: GetResult, ready: Ready): boolean {
    const { config, list, onDamage } = this.#options;
    const inMemoryBytes = this.#options.inMemoryBytes();
    const { maxMessages, maxBytes } = request;
    const maxCount = Math.min(maxMessages, result.positions.length);
    const end = list.endPosition;
    // After a failed truncation, units from `maxOffset` on are invalid and may be zeros.
    const isCut = this.maxOffset < list.maxOffset;
    const unit = this.#unit;
    let status: GetMessageStatus = GetMessageStatus.NO_MATCHED_MESSAGE;
    let next = request.offset;
    let newest = 0;
    let index = first;
    scan: while (index < pair.unitsWritten) {
      const begun = index > first;
      const wanted = Math.min(STEP_UNITS, pair.unitsWritten - index);
      const got = this.#readUnits(pair, index, wanted, begun ? NOBODY_WAITS : ready);
      if (got < wanted && !begun) return false;
      if (got === 0) break;
      for (let i = 0; i < got; i++) {
        if (!unit.read(this.#view, i * UNIT_BYTES)) {
          if (isCut) break scan;
          onDamage(pair, pair.base, `unit ${index + i} of ${pair.queue.path} is invalid`);
          continue;
        }
        const { position, size, queueOffset } = unit;
        // An invalid unit may have misled the binary search.
        if (queueOffset < request.offset) continue;
        if (queueOffset >= this.maxOffset) break scan;
        const inMemory = end - position <= inMemoryBytes;
        if (isFull(config, result, size, 1, maxCount, maxBytes, inMemory)) break scan;
        next = queueOffset + 1;
        newest = position;
        if (position < pair.base || position + size > pair.base + pair.logWritten) {
          if (result.count === 0) status = GetMessageStatus.MESSAGE_WAS_REMOVING;
          onDamage(pair, position, `unit ${index + i} names ${size} bytes outside the log file`);
          continue;
        }
        result.positions[result.count] = position;
        result.queueOffsets[result.count] = queueOffset;
        result.sizes[result.count] = size;
        result.count++;
        result.totalBytes += size;
        status = GetMessageStatus.FOUND;
      }
      index += got;
    }
    if (isCut && next === request.offset) return this.nothingYet(request, result);
    // The rest of the file is unreadable: let the client continue after it.
    if (status === GetMessageStatus.NO_MATCHED_MESSAGE && next === request.offset && index === pair.unitsWritten) {
      next = Math.min(pair.lastOffset + 1, this.maxOffset);
      status = GetMessageStatus.MESSAGE_WAS_REMOVING;
    }
    result.suggestPullingFromSlave = end - newest > inMemoryBytes;
    return answer(result, status, next);
  }

  /** Works like `MessageStore.copyRecords`, but checks the CRC of each body, since this may be the only copy. */
  copyRecords(result: GetResult, target: Uint8Array, at: number, ready: Ready): boolean {
    const { cache, list, onDamage } = this.#options;
    const { positions, sizes } = result;
    const view = viewOf(target);
    let to = at;
    for (let i = 0; i < result.copied; i++) to += sizes[i]!;
    while (result.copied < result.count) {
      const i = result.copied;
      const position = positions[i]!;
      if (result.generation !== this.generation) return removed(position, ready);
      const pair = pairAt(list.pairs, position);
      if (pair === undefined || position + sizes[i]! > pair.base + pair.logWritten) return removed(position, ready);
      const part = result.copiedPart;
      const length = sizes[i]! - part;
      const from = position - pair.base + part;
      const got = cache.copy(pair.log, from, length, pair.logWritten, target, to + part, ready);
      if (got < length) {
        result.copiedPart = part + got;
        return false;
      }
      result.copiedPart = 0;
      const reason = this.#fault(target, view, to, sizes[i]!, position);
      if (reason === undefined) {
        to += sizes[i]!;
        result.copied++;
      } else {
        onDamage(pair, position, reason);
        removeRecord(result, i);
      }
    }
    if (result.count === 0) result.status = GetMessageStatus.MESSAGE_WAS_REMOVING;
    return true;
  }

  #fault(bytes: Uint8Array, view: DataView, at: number, size: number, position: number): string | undefined {
    const record = this.#record;
    const outcome = readRecord(bytes, view, at, at + size, Verify.BODY_CRC, record);
    if (outcome === RecordOutcome.RECORD && record.totalSize === size && record.physicalOffset === position) return;
    return outcome === RecordOutcome.BAD ? record.reason : 'the record is not the one that its unit names';
  }
}

/** Returns the pair of files that contains a position of the log. */
function pairAt(pairs: readonly FilePair[], position: number): FilePair | undefined {
  return pairs.find(({ base, log }) => position >= base && position < base + log.size);
}
