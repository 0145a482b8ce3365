// Reads messages by queue offset (the pull), physical offset, time and key. RocketMQ does this in
// DefaultMessageStore#getMessage.
//
// A pull copies its bytes once: `select` notes positions and sizes (queue-scan.ts), and `copyRecords` copies them into
// the response (record-copy.ts). If a step needs the disk, it returns false and the caller repeats it later.

import { type FailStop, peekI64, promised, type QueueOffset, queueOffset, viewOf } from '../../common/index.ts';
import type { CopyLane } from '../../io/index.ts';
import {
  BLANK_BYTES,
  MAGIC_BLANK,
  parsePropertyBytes,
  RecordOutcome,
  RecordView,
  readRecord,
  Verify,
} from '../../message/index.ts';
import type { CommitLog } from '../commit-log/commit-log.ts';
import {
  type AnyQueue,
  type ConsumeQueue,
  CQ_UNIT_BYTES,
  FILLER_SIZE,
  isExtAddress,
  type QueueKinds,
  type QueueStore,
  STORE_TIME_HEAD_BYTES,
  storeTimeIn,
  unitOffset,
  unitSize,
} from '../consume-queue/index.ts';
import type { LogParts } from '../dispatch/log-parts.ts';
import type { IndexService, IndexType } from '../index-file/index.ts';
import type { Ready } from '../segment/index.ts';
import type { MessageStoreConfig } from '../store-config.ts';
import type { TimeSurvey } from '../time-order/index.ts';
import { BatchReader } from './batch-reader.ts';
import { ColdPages } from './cold-pages.ts';
import { DamageNotes } from './damage-notes.ts';
import { GetMessageStatus, type GetRequest, type GetResult } from './get.ts';
import { QueueScan } from './queue-scan.ts';
import type { QueueUnits } from './queue-units.ts';
import { RecordCopy } from './record-copy.ts';
import { RecordLook } from './record-look.ts';
import { emptyResult } from './result-records.ts';
import { answer, settled } from './select-rules.ts';
import { firstSince, lastUntil, type TimedQueue } from './time-search.ts';

/** The number of units looked at in one step. */
const STEP_UNITS = 256;
/** These bytes of a record include its size and physical offset, and no record is shorter. */
const HEAD_BYTES = 68;
/** The index keeps store times to the second, so the time of a unit can be this much too early. */
const INDEX_ROUNDING_MS = 999;

/** A look-up by key reads no further record once it has this many bytes, since no client takes a longer answer. */
export const MAX_QUERY_BYTES: number = 16 * 1024 * 1024;

export interface QueryResult {
  /** Whole records as they are stored in the log, oldest first. */
  records: Uint8Array[];
  indexLastUpdateTimestamp: number;
  indexLastUpdatePhyoffset: number;
}

export interface MessageReaderOptions extends LogParts {
  readonly failStop: FailStop;
  index: IndexService | undefined;
  memoryBytes: number;
  survey: TimeSurvey;
  /** @internal */
  copyLane?: CopyLane | undefined;
}

export class MessageReader {
  /** These count the records that look-ups by key have read, and those of them that had another key. */
  keyReads = 0;
  keyStrangers = 0;
  readonly #log: CommitLog;
  readonly #kinds: QueueKinds;
  readonly #queues: QueueStore;
  readonly #scan: QueueScan;
  readonly #batch: BatchReader;
  readonly #copy: RecordCopy;
  readonly #index: IndexService | undefined;
  readonly #config: MessageStoreConfig;
  readonly #memoryBytes: number;
  readonly #units = new Uint8Array(STEP_UNITS * CQ_UNIT_BYTES);
  readonly #unitView = viewOf(this.#units);
  readonly #notes: DamageNotes;
  readonly #survey: TimeSurvey;
  readonly #coldPages: ColdPages | undefined;

  constructor(options: MessageReaderOptions) {
    const { logger, failStop, clock, log, kinds, index, config, memoryBytes, survey, copyLane } = options;
    this.#survey = survey;
    this.#coldPages = config.coldDataScanEnable ? new ColdPages({ log, clock, logger }) : undefined;
    this.#log = log;
    this.#kinds = kinds;
    this.#queues = kinds.queues;
    this.#index = index;
    this.#config = config;
    this.#memoryBytes = memoryBytes;
    const notes = new DamageNotes(logger);
    const inMemoryBytes = (): number => (memoryBytes * config.accessMessageInMemoryMaxRatio) / 100;
    const parts = {
      clock,
      logger,
      failStop,
      log,
      kinds,
      config,
      recordLook: new RecordLook(log),
      notes,
      inMemoryBytes,
    };
    this.#notes = notes;
    this.#scan = new QueueScan(parts);
    this.#copy = new RecordCopy({ ...parts, copyLane });
    this.#batch = new BatchReader(parts);
  }

  select(request: GetRequest, result: GetResult, ready: Ready): boolean {
    const { topic, queueId, offset } = request;
    emptyResult(result);
    const queue = this.#kinds.find(topic, queueId);
    const min = queue?.minOffset ?? 0;
    const max = queue?.maxOffset ?? 0;
    result.minOffset = queueOffset(min);
    result.maxOffset = queueOffset(max);
    // A former master may have confirmed more than this one has yet. Its consumers wait, and are not moved back.
    if (offset > max && offset <= (queue?.nextOffset ?? 0))
      return answer(result, GetMessageStatus.OFFSET_OVERFLOW_ONE, offset);
    if (queue === undefined || max === 0) return answer(result, GetMessageStatus.NO_MESSAGE_IN_QUEUE, 0);
    if (offset < min) return answer(result, GetMessageStatus.OFFSET_TOO_SMALL, min);
    if (offset === max) return answer(result, GetMessageStatus.OFFSET_OVERFLOW_ONE, offset);
    if (offset > max) return answer(result, GetMessageStatus.OFFSET_OVERFLOW_BADLY, max);
    // A program may pass a number that is no queue offset. It would trip an assertion in the scan.
    if (!Number.isInteger(offset)) return answer(result, GetMessageStatus.OFFSET_TOO_SMALL, min);
    const isPlain = !queue.isBatch;
    result.topic = isPlain ? topic : undefined;
    result.queueId = queueId;
    if (!isPlain) return this.#batch.scan(queue, request, result, ready);
    const coldBelow = this.#config.coldDataFlowControlEnable ? this.#coldBelow : -1;
    const isDone = this.#scan.run(queue, request, result, coldBelow, ready);
    if (isDone && this.#coldPages !== undefined && this.#config.coldDataFlowControlEnable) {
      result.coldBytes = 0;
      for (let i = 0; i < result.count; i++)
        if (this.isCold(result.positions[i]!)) result.coldBytes += result.sizes[i]!;
    }
    return isDone;
  }

  units(topic: string, queueId: number, offset: number, count: number, units: QueueUnits, ready: Ready): boolean {
    units.count = 0;
    const queue = this.#kinds.find(topic, queueId);
    if (queue === undefined || queue.isBatch || offset < queue.minOffset) return true;
    const end = Math.min(queue.maxOffset, offset + Math.min(count, units.positions.length));
    const view = this.#unitView;
    while (offset + units.count < end) {
      const next = offset + units.count;
      const got = this.#queues.readUnits(queue, next, Math.min(STEP_UNITS, end - next), this.#units, ready);
      if (got < 0) return false;
      if (got === 0) return true;
      for (let at = 0; at < got * CQ_UNIT_BYTES; at += CQ_UNIT_BYTES) {
        units.positions[units.count] = unitOffset(view, at);
        units.tags[units.count++] = isExtAddress(view, at) ? Number.NaN : peekI64(view, at + 12);
      }
    }
    return true;
  }

  /** See `MessageStore.isCold`. RocketMQ calls this checkInColdAreaByCommitOffset. */
  isCold(position: number): boolean {
    return this.#coldPages?.isCold(position) ?? position < this.#coldBelow;
  }

  get #coldBelow(): number {
    return this.#log.committed - (this.#memoryBytes * this.#config.accessMessageInMemoryHotRatio) / 100;
  }

  /** @internal See `RecordCopy.hotFrom`. */
  get hotFrom(): number {
    return this.#copy.hotFrom;
  }

  copyRecords(result: GetResult, target: Uint8Array, at: number, ready: Ready): boolean {
    return this.#copy.run(result, target, at, ready);
  }

  async recordAt(offset: number, mayMend = true): Promise<Uint8Array | undefined> {
    const head = await this.#bytes(offset, HEAD_BYTES);
    if (head === undefined) return undefined;
    // The caller may name any offset, so the bytes are read only if they begin with a record that has this offset.
    const view = viewOf(head);
    const size = view.getInt32(0);
    if (size < HEAD_BYTES || size > this.#log.fileSize || peekI64(view, 28) !== offset) return undefined;
    const bytes = await this.#bytes(offset, size);
    if (bytes === undefined) return undefined;
    const record = new RecordView();
    const outcome = readRecord(bytes, viewOf(bytes), 0, bytes.length, Verify.BODY_CRC, record);
    if (outcome === RecordOutcome.RECORD && record.physicalOffset === offset) return bytes;
    if (mayMend && (await this.#log.reads.guard?.repairRecord(offset, size))) return await this.recordAt(offset, false);
    this.#notes.record(offset, record.reason);
    return undefined;
  }

  /** Returns whether a record or a filler starts at `offset`. */
  async isBoundary(offset: number): Promise<boolean> {
    if ((await this.recordAt(offset)) !== undefined) return true;
    const head = await this.#bytes(offset, BLANK_BYTES);
    if (head === undefined) return false;
    const { fileSize } = this.#log;
    const view = viewOf(head);
    return view.getInt32(4) === MAGIC_BLANK && view.getInt32(0) === fileSize - (offset % fileSize);
  }

  /** See `MessageStore.recordInMemory`. */
  recordInMemory(offset: number, out: RecordView): Uint8Array | undefined {
    if (!(offset < this.#log.wrote)) return undefined;
    const chunk = this.#log.chunkAt(offset);
    if (chunk === undefined) return undefined;
    const outcome = readRecord(chunk.bytes, chunk.view, offset - chunk.start, chunk.used, Verify.STRUCTURE, out);
    return outcome === RecordOutcome.RECORD && out.physicalOffset === offset ? chunk.bytes : undefined;
  }

  /** Reads bytes of the log. Returns undefined unless all of them are appended and are in one file. */
  #bytes(offset: number, length: number): Promise<Uint8Array | undefined> {
    const { minimum, committed } = this.#log;
    if (!Number.isSafeInteger(offset) || offset < minimum || !this.#log.isInOneFile(offset, length))
      return Promise.resolve(undefined);
    // A sender can have its answer before the record is in the file. Until then the record is in a chunk of memory.
    const chunk = this.#log.chunkAt(offset);
    const end = Math.max(committed, chunk === undefined ? 0 : chunk.start + chunk.used);
    if (offset + length > end) return Promise.resolve(undefined);
    const target = new Uint8Array(length);
    return promised((done) => this.#log.reads.read(offset, length, target, (error) => done(error, target)));
  }

  async storeTimestamp(topic: string, queueId: number, offset: number): Promise<number> {
    const queue = this.#kinds.find(topic, queueId);
    if (queue === undefined || offset < queue.minOffset || offset >= queue.maxOffset) return -1;
    return this.#timed(queue).timeAt(offset);
  }

  #timed(queue: AnyQueue): TimedQueue {
    const { minOffset, maxOffset } = queue;
    if (queue.isBatch) {
      const placeAt = async (offset: number) => (await this.#batch.recordOf(queue, offset))?.physicalOffset ?? -1;
      const timeAt = async (offset: number) => (await this.#batch.recordOf(queue, offset))?.storeTimestamp ?? -1;
      return { minOffset, maxOffset, placeAt, timeAt };
    }
    const placeAt = (offset: number): Promise<number> => this.#placeAt(queue, offset);
    const timeAt = async (offset: number): Promise<number> => {
      const head = await this.#bytes(await placeAt(offset), STORE_TIME_HEAD_BYTES);
      return head === undefined ? -1 : storeTimeIn(viewOf(head), 0);
    };
    return { minOffset, maxOffset, placeAt, timeAt };
  }

  /** Returns the physical offset in a unit, or -1 if it has no message. */
  async #placeAt(queue: ConsumeQueue, offset: number): Promise<number> {
    const unit = new Uint8Array(CQ_UNIT_BYTES);
    const read = (ready: Ready): boolean => this.#queues.readUnits(queue, offset, 1, unit, ready) >= 0;
    while (!(await settled(read)));
    const view = viewOf(unit);
    return unitSize(view, 0) <= 0 || unitSize(view, 0) === FILLER_SIZE ? -1 : unitOffset(view, 0);
  }

  /** See `MessageStore.offsetInQueueByTime`. */
  async offsetByTime(
    topic: string,
    queueId: number,
    timestamp: number,
    boundary: 'LOWER' | 'UPPER',
  ): Promise<QueueOffset> {
    const queue = this.#kinds.find(topic, queueId);
    if (queue === undefined) return queueOffset(0);
    const stretches = (await this.#survey.order(queue.minOffset < queue.maxOffset)).stretches(this.#log.minimum);
    if (queue.isBatch && stretches.length === 1 && stretches[0]!.slack === 0) {
      return queueOffset(await this.#batch.offsetByTime(queue, timestamp, boundary));
    }
    const offset = await (boundary === 'LOWER' ? firstSince : lastUntil)(this.#timed(queue), stretches, timestamp);
    // The messages in one record of a batch queue are read together, from the first one on.
    const base = queue.isBatch && boundary === 'UPPER' ? (await this.#batch.recordOf(queue, offset))?.base : undefined;
    return queueOffset(base ?? offset);
  }

  async query(
    topic: string,
    key: string,
    maxMessages: number,
    begin: number,
    end: number,
    indexType: string,
  ): Promise<QueryResult> {
    const index = this.#config.indexFileReadEnable ? this.#index : undefined;
    const result: QueryResult = {
      records: [],
      indexLastUpdateTimestamp: index?.lastUpdateTimestamp ?? 0,
      indexLastUpdatePhyoffset: index?.lastUpdatePhysicalOffset ?? 0,
    };
    if (index === undefined) return result;
    const maxCount = Math.min(maxMessages, this.#config.maxMsgsNumBatch);
    const type: IndexType = indexType === 'T' ? 'T' : indexType === 'U' ? 'U' : 'K';
    // The index relies on rising times. So it is asked for a wider range, and the records' own times decide.
    const step = (await this.#survey.order(begin > 0)).longestStep;
    const isWanted = (time: number): boolean => time >= begin && time <= end;
    let bytes = 0;
    for await (const unit of index.candidates(topic, key, begin - step - INDEX_ROUNDING_MS, end + step, type)) {
      if (result.records.length >= maxCount || bytes > MAX_QUERY_BYTES) break;
      const record = await this.recordAt(unit.physicalOffset);
      if (record === undefined) continue;
      if (!isWanted(unit.storeTimestamp) && !isWanted(storeTimeIn(viewOf(record), 0))) continue;
      this.keyReads++;
      if (hasKey(record, topic, key, type)) {
        result.records.push(record);
        bytes += record.length;
      } else this.keyStrangers++;
    }
    result.records.reverse();
    return result;
  }
}

/** Returns whether the record really has the key. RocketMQ omits this check, and compares only hashes. */
export function hasKey(bytes: Uint8Array, topic: string, key: string, type: IndexType): boolean {
  const record = new RecordView();
  readRecord(bytes, viewOf(bytes), 0, bytes.length, Verify.STRUCTURE, record);
  if (Buffer.from(bytes.subarray(record.topicStart, record.topicEnd)).toString('utf8') !== topic) return false;
  const properties = parsePropertyBytes(bytes, record.propertiesStart, record.propertiesEnd);
  if (type === 'T') return properties.get('TAGS') === key;
  return properties.get('UNIQ_KEY') === key || (properties.get('KEYS')?.split(' ').includes(key) ?? false);
}
