// Turns a put into bytes of the log: checks the limits, assigns queue offset and store time, and encodes the record.
// Nothing here waits. A message or batch is appended whole or not at all. RocketMQ does this in
// CommitLog#asyncPutMessage(s), MessageExtEncoder and DefaultAppendMessageCallback.

import { assert, type Clock, type FailStop, type Logger, longCrc32, viewOf } from '../../../common/index.ts';
import {
  isCounted,
  listMark,
  MAX_PROPERTIES_BYTES,
  MAX_V1_TOPIC_CHARS,
  propertiesBytes,
  RecordOutcome,
  RecordView,
  readFrame,
  recordBytes,
  recordVersion,
  SysFlag,
  sysFlagWithHosts,
  Verify,
  writeRecord,
} from '../../../message/index.ts';
import { type AnyQueue, canBeFolder, type QueueStore, type QueueStores } from '../../derived/consume-queue/index.ts';
import type { LogParts } from '../../derived/dispatch/index.ts';
import { clashesWithDatabase } from '../../derived/rocksdb-queues/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import type { Chunk } from '../../log/segment/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';
import { BatchEncoder } from './batch-encoder.ts';
import type { LongBatch } from './long-batch.ts';
import { PutMessageStatus, type PutRequest, PutResult } from './put.ts';
import { SpecialPuts, takeBack } from './special-put.ts';

/**
 * If the clock is set back by less than this, store times stay at the last one. A Java broker relies on their order.
 */
const CLOCK_STEP_MS = 60_000;
const BLANK_MARK = listMark(0, 0);

/** Gives each record the head of a DLedger entry. replication/dledger/entry-writer.ts implements and explains it. */
export interface EntryFraming {
  check(size: number, result: PutResult): PutMessageStatus;
  reserve(size: number): Chunk;
  appendBatch(records: Uint8Array, encoder: BatchEncoder, request: PutRequest, result: PutResult): PutMessageStatus;
}

export interface AppenderDependencies extends LogParts {
  readonly failStop: FailStop;
  /** This is set if the log consists of DLedger entries. */
  entries: EntryFraming | undefined;
  /** These topics are being deleted. */
  deleting: ReadonlySet<string>;
}

export class MessageAppender {
  /** The store time of the newest record: by this broker's clock, or from the record if a master has sent it. */
  lastStoreTimestamp: number;
  readonly #entries: EntryFraming | undefined;
  readonly #logger: Logger;
  readonly #failStop: FailStop;
  readonly #log: CommitLog;
  readonly #queueStores: QueueStores;
  readonly #queues: QueueStore;
  readonly #special: SpecialPuts;
  readonly #config: MessageStoreConfig;
  readonly #clock: Clock;
  readonly #encoder: BatchEncoder;
  #hasLoggedSlowCrc = false;

  constructor(
    { log, queueStores, config, clock, logger, failStop, entries, deleting }: AppenderDependencies,
    lastStoreTimestamp: number,
  ) {
    this.#entries = entries;
    this.#logger = logger;
    this.#failStop = failStop;
    this.#log = log;
    this.#queueStores = queueStores;
    this.#queues = queueStores.queues;
    this.#special = new SpecialPuts(queueStores, config, deleting);
    this.#config = config;
    this.#clock = clock;
    this.#encoder = new BatchEncoder(config);
    this.lastStoreTimestamp = lastStoreTimestamp;
  }

  /** Appends a message or a whole batch in memory. With any status but PUT_OK nothing was appended. */
  append(request: PutRequest, result: PutResult): PutMessageStatus {
    if (request.batch) return this.#batch(request, result);
    // A request is plain if it is known to name no light queue and to hold no inner batch.
    return request.plain ? this.#one(request, result) : this.#specially(request, result);
  }

  /** See `MessageStore.putList`. All requests but the last get the list's mark before their properties. */
  appendList(requests: readonly PutRequest[]): PutResult[] {
    const marked = requests.slice(0, -1);
    for (const request of marked) {
      const own = request.properties.subarray(request.propertiesStart, request.propertiesEnd);
      request.properties = Buffer.concat([BLANK_MARK, own]);
      request.propertiesStart = 0;
      request.propertiesEnd = request.properties.length;
    }
    const trial = new PutResult();
    let size = 0;
    for (const request of requests) {
      trial.status = this.#one(request, trial, true);
      if (trial.status !== PutMessageStatus.PUT_OK) return [trial];
      size += trial.wroteBytes;
    }
    if (!this.#log.fits(size) || this.#entries !== undefined) {
      trial.status = PutMessageStatus.MESSAGE_ILLEGAL;
      trial.reason = `the messages have ${size} bytes, and must fit into one file of a plain log (mappedFileSizeCommitLog)`;
      return [trial];
    }
    this.#log.reserve(size);
    const mark = listMark(this.#log.wrote, this.#log.wrote + size);
    for (const request of marked) request.properties.set(mark);
    return requests.map((request) => {
      const result = new PutResult();
      result.status = this.#one(request, result);
      assert(
        result.status === PutMessageStatus.PUT_OK,
        'a message of a list is refused after its trial',
        this.#failStop,
      );
      return result;
    });
  }

  #specially(request: PutRequest, result: PutResult): PutMessageStatus {
    const special = this.#special;
    const refusal = special.prepare(request, result);
    if (refusal !== PutMessageStatus.PUT_OK) return refusal;
    const own = special.request;
    if (special.isLight) {
      const { enabledAppendPropCRC, autoMessageVersionOnTopicLen, maxMessageSize } = this.#config;
      const propertyBytes = propertiesBytes(own, enabledAppendPropCRC, true);
      const size = recordBytes(own, recordVersion(own.topic, autoMessageVersionOnTopicLen), propertyBytes);
      // As in RocketMQ, the whole record of a message with light queues must fit into maxMessageSize, not only its
      // body. Properties that are too long also give MESSAGE_ILLEGAL here.
      if (propertyBytes > MAX_PROPERTIES_BYTES || (size > maxMessageSize && !own.isAccepted)) {
        result.reason = `the record has ${size} bytes, ${propertyBytes} of them properties; the limits are ${maxMessageSize} and ${MAX_PROPERTIES_BYTES}`;
        return PutMessageStatus.MESSAGE_ILLEGAL;
      }
    }
    // An unknown topic gets batch queues only from an inner batch.
    if ((own.sysFlag & SysFlag.INNER_BATCH) !== 0 && canBeFolder(own.topic)) {
      this.#queueStores.batch.findOrCreate(own.topic, own.queueId);
    }
    const status = this.#one(own, result);
    if (status !== PutMessageStatus.PUT_OK) return status;
    special.appended();
    if (special.count > 1) {
      this.#queueOf(own)!.nextOffset = result.queueOffset + special.count;
      result.messageCount = special.count;
    }
    return status;
  }

  /** Called after queues were removed, or were made by a master's records. */
  forgetQueues(): void {
    this.#special.forget();
  }

  /** Takes back the queue offsets of all records above `committed`, which are about to be dropped. */
  takeBackOffsets(): void {
    const record = new RecordView();
    let at = this.#log.committed;
    while (at < this.#log.wrote) {
      const chunk = this.#log.chunkAt(at);
      if (chunk === undefined) {
        at = Math.floor(at / this.#log.fileSize + 1) * this.#log.fileSize;
        continue;
      }
      const from = at - chunk.start;
      const outcome = readFrame(chunk.bytes, chunk.view, from, chunk.used, Verify.STRUCTURE, record);
      if (outcome === RecordOutcome.RECORD) {
        const topic = Buffer.from(chunk.bytes.subarray(record.topicStart, record.topicEnd)).toString('utf8');
        const queue = this.#queueStores.find(topic, record.queueId);
        this.#special.takeBackOffsets(chunk.bytes, record);
        if (isCounted(record.sysFlag)) takeBack(queue, record.queueOffset);
      }
      at += record.frameSize;
    }
  }

  /** A trial makes all checks and sets `result.wroteBytes`, but appends nothing. */
  #one(request: PutRequest, result: PutResult, isTrial = false): PutMessageStatus {
    const config = this.#config;
    const crc = config.enabledAppendPropCRC;
    // A topic never has more characters than bytes.
    const version =
      request.topicBytes.length <= MAX_V1_TOPIC_CHARS
        ? 1
        : recordVersion(request.topic, config.autoMessageVersionOnTopicLen);
    const propertyBytes = propertiesBytes(request, crc, true);
    if (propertyBytes > MAX_PROPERTIES_BYTES) {
      result.reason = `the properties have ${propertyBytes} bytes, the limit is ${MAX_PROPERTIES_BYTES}`;
      return PutMessageStatus.PROPERTIES_SIZE_EXCEEDED;
    }
    const bodyBytes = request.bodyEnd - request.bodyStart;
    if (bodyBytes > config.maxMessageSize && !request.isAccepted) {
      result.reason = `the body has ${bodyBytes} bytes, the limit maxMessageSize is ${config.maxMessageSize}`;
      return PutMessageStatus.MESSAGE_ILLEGAL;
    }
    const size = recordBytes(request, version, propertyBytes);
    const status = this.#entries?.check(size, result) ?? PutMessageStatus.PUT_OK;
    if (status !== PutMessageStatus.PUT_OK) return status;
    if (!this.#log.fits(size)) {
      result.reason = `the record has ${size} bytes and does not fit into a file of ${config.mappedFileSizeCommitLog}`;
      return PutMessageStatus.MESSAGE_ILLEGAL;
    }
    const queue = this.#queueOf(request);
    if (queue === undefined) return this.#illegalTopic(request, result);
    result.wroteBytes = size;
    if (isTrial) return PutMessageStatus.PUT_OK;
    const counted = isCounted(request.sysFlag);
    const queueOffset = counted ? queue.nextOffset : 0;
    const storeTimestamp = this.#storeTime(request.now);
    const chunk = (this.#entries ?? this.#log).reserve(size);
    const offset = this.#log.wrote;
    writeRecord(
      chunk.bytes,
      chunk.view,
      chunk.used,
      request,
      sysFlagWithHosts(request),
      version,
      size,
      propertyBytes,
      crc,
      queueOffset,
      offset,
      storeTimestamp,
    );
    this.#log.appended(chunk, size);
    if (counted) queue.nextOffset = queueOffset + 1;
    result.wroteOffset = offset;
    result.queueOffset = queueOffset;
    result.storeTimestamp = storeTimestamp;
    result.messageCount = 1;
    return PutMessageStatus.PUT_OK;
  }

  #batch(request: PutRequest, result: PutResult): PutMessageStatus {
    const encoder = this.#encoder;
    let status = encoder.begin(request);
    if (status === PutMessageStatus.PUT_OK) status = encoder.check(Number.POSITIVE_INFINITY);
    if (status !== PutMessageStatus.PUT_OK) {
      result.reason = encoder.reason;
      return status;
    }
    if (!this.#log.fits(encoder.total)) {
      result.reason = encoder.doesNotFit;
      return PutMessageStatus.MESSAGE_ILLEGAL;
    }
    const queue = this.#queueOf(request);
    if (queue === undefined) return this.#illegalTopic(request, result);
    encoder.rewind();
    if (this.#entries !== undefined) {
      const records = Buffer.allocUnsafe(encoder.total);
      encoder.write(records, viewOf(records), 0, 0, 0, 0, Number.POSITIVE_INFINITY);
      return this.#asEntries(records, encoder, request, queue, result);
    }
    const chunk = this.#log.reserve(encoder.total);
    const offset = this.#log.wrote;
    const time = this.#storeTime(request.now);
    encoder.write(chunk.bytes, chunk.view, chunk.used, queue.nextOffset, offset, time, Number.POSITIVE_INFINITY);
    this.#log.appended(chunk, encoder.total);
    this.#batchAppended(encoder, queue, offset, time, result);
    return PutMessageStatus.PUT_OK;
  }

  /** Appends a batch whose records are encoded already, and fills in their places and store time. */
  appendEncoded(batch: LongBatch, result: PutResult): PutMessageStatus {
    const { encoder, request } = batch;
    const queue = this.#queueOf(request);
    if (queue === undefined) return this.#illegalTopic(request, result);
    const bytes = batch.take();
    if (this.#entries !== undefined) {
      const status = this.#asEntries(bytes, encoder, request, queue, result);
      this.#log.giveBuffer(bytes);
      return status;
    }
    const offset = this.#log.makeRoom(encoder.total);
    const time = this.#storeTime(request.now);
    encoder.place(bytes, viewOf(bytes), queue.nextOffset, offset, time);
    this.#log.adopt(bytes, encoder.total);
    this.#batchAppended(encoder, queue, offset, time, result);
    return PutMessageStatus.PUT_OK;
  }

  #asEntries(
    records: Uint8Array,
    encoder: BatchEncoder,
    request: PutRequest,
    queue: AnyQueue,
    result: PutResult,
  ): PutMessageStatus {
    result.queueOffset = queue.nextOffset;
    result.storeTimestamp = this.#storeTime(request.now);
    const status = this.#entries!.appendBatch(records, encoder, request, result);
    if (status === PutMessageStatus.PUT_OK) queue.nextOffset += encoder.count;
    return status;
  }

  #batchAppended(
    encoder: BatchEncoder,
    queue: AnyQueue,
    offset: number,
    storeTimestamp: number,
    result: PutResult,
  ): void {
    result.wroteOffset = offset;
    result.wroteBytes = encoder.total;
    result.queueOffset = queue.nextOffset;
    result.storeTimestamp = storeTimestamp;
    result.messageCount = encoder.count;
    result.batchOffsets.length = 0;
    for (let i = 0; i < encoder.count; i++) result.batchOffsets.push(offset + encoder.starts[i]!);
    queue.nextOffset += encoder.count;
  }

  /** Returns the queue of a put, or undefined if the topic cannot be the name of a folder. */
  #queueOf(request: PutRequest): AnyQueue | undefined {
    const { topic, queueId } = request;
    const queue = request.queues?.[queueId] ?? this.#queues.find(topic, queueId);
    // A queue without messages may only have been created by a waiting pull, so its name is checked like a new one.
    if ((queue === undefined || queue.nextOffset === 0) && this.#queueStores.isBlocked(topic)) return undefined;
    if (queue === undefined) return canBeFolder(topic) ? this.#queueStores.findOrCreate(topic, queueId) : undefined;
    // The first append after each write of the log checks the order of offsets (I2).
    if (this.#log.uncommittedSince === 0) {
      assert(queue.nextOffset >= queue.maxOffset, 'a queue offset is given a second time', this.#failStop);
      if (longCrc32.loadFailure !== undefined && !this.#hasLoggedSlowCrc) this.#logSlowCrc();
    }
    return queue;
  }

  #logSlowCrc(): void {
    this.#hasLoggedSlowCrc = true;
    const reason = longCrc32.loadFailure;
    this.#logger.debug(
      `long bodies are checked the slower way, without the optional package @node-rs/crc32: ${reason}`,
    );
  }

  #illegalTopic({ topic }: PutRequest, result: PutResult): PutMessageStatus {
    result.reason = `the topic ${JSON.stringify(topic)} cannot be the name of a folder`;
    if (this.#queueStores.isBlocked(topic)) {
      result.reason += clashesWithDatabase(topic.toUpperCase()) ? ' beside the files of RocksDB' : ' on this disk';
    }
    return PutMessageStatus.MESSAGE_ILLEGAL;
  }

  /**
   * Returns the time by the clock, or the last store time if the clock was set back a little. `cachedNow` is a recent
   * reading of the clock, or 0.
   */
  #storeTime(cachedNow: number): number {
    const now = cachedNow === 0 ? this.#clock.now() : cachedNow;
    const last = this.lastStoreTimestamp;
    this.lastStoreTimestamp = now < last && now > last - CLOCK_STEP_MS ? last : now;
    return this.lastStoreTimestamp;
  }
}
