// Makes the sections for one finished file of the log. It reads the file back from the bucket, not from the disk. That
// way the index describes what the bucket really has, and no file leaves the disk before its copy has passed its
// checksums.
//
// Records are assigned to queues by the same rules as in the store's dispatch
// (src/store/derived/dispatch/dispatcher.ts).
//
// If the indexing falls far behind, the master spends up to half of its time on it.
//
// The bucket's whole log is also indexed again if an election undoes a deletion that no replica had confirmed.

import { ByteTable, copyBytes, GantryError, type Logger } from '../../common/index.ts';
import { isCounted, MIN_RECORD_BYTES, parsePropertyBytes, RecordView, Verify } from '../../message/index.ts';
import {
  canBeFolder,
  Found,
  furtherPlaces,
  innerRange,
  LogReader,
  mayGoFurther,
  RecordProperties,
  recordStarts,
  SectionBuilder,
  type SpareBuffers,
  type TopicSeeds,
  topicSeeds,
  withPauses,
} from '../../store/index.ts';
import { BucketDamage, type BucketLog } from '../format/index.ts';
import { type Catalog, type ColdQueue, extendChain } from './catalog.ts';

/** A section ends with the log object that brings it to this length. Each section costs a reader two GETs. */
const SECTION_BYTES = 128 * 1024 * 1024;
const GET_BYTES = 2 * 1024 * 1024;
/**
 * While another file is waiting, this many GETs are made at a time. A single GET at a time can be too slow for a
 * distant bucket.
 */
const HURRIED_GETS = 4;
/** Other work may get a turn after this many records. */
const STEP_RECORDS = 256;
/** A unit has six bytes for its queue offset. */
const MAX_QUEUE_OFFSET = 2 ** 48 - 2 ** 16;

export interface IndexerDependencies {
  readonly logger: Logger;
  readonly log: BucketLog;
  readonly buffers: SpareBuffers;
  readonly token: string;
  readonly hasLightQueues: boolean;
  /** The start of the log on this broker's disk. */
  readonly localMinimum: number;
  deletedBelow(topic: string): number;
  isBatch(topic: string): boolean;
  /** Returns true if it has repaired the damaged object. */
  repair(damage: BucketDamage): Promise<boolean>;
  /** Gives other work a turn. It rejects if the work must end. */
  readonly pause: () => Promise<void>;
}

/**
 * Describes the first intact section after the sections that are rebuilt, so that the new sections end where it begins.
 */
interface Repeat {
  /** The physical offset and the number of the next section. */
  readonly to: number;
  readonly end: number;
  /** Returns the offset that a queue has reached by the end of the next section. */
  endOf(queue: ColdQueue): number;
}

interface Topic {
  readonly name: string;
  readonly seeds: TopicSeeds;
  readonly deletedBelow: number;
  readonly isBatch: boolean;
}

/**
 * Indexes the file that begins where the pending catalog's log ends, and adds its sections to the pending catalog.
 * @throws BucketError, BucketDamage
 */
export async function indexNextFile(deps: IndexerDependencies, pending: Catalog): Promise<void> {
  await new FileIndexer(deps, pending).run();
}

/**
 * Indexes a part of the log once more, from where `past` ends. It adds no new queue to the catalog.
 * @throws BucketError, BucketDamage
 */
export async function reindexRange(deps: IndexerDependencies, past: Catalog, repeat: Repeat): Promise<void> {
  const { to, end } = repeat;
  // If the records need fewer sections than before, empty sections take the other numbers.
  while (past.log.to < to || past.log.end < end) await new FileIndexer(deps, past, repeat).run();
  if (past.log.end > end) throw new GantryError('BUCKET', `the log up to ${to} no longer fits into its old sections`);
}

class FileIndexer {
  readonly #deps: IndexerDependencies;
  readonly #pending: Catalog;
  readonly #fileEnd: number;
  readonly #end: number;
  readonly #repeat: Repeat | undefined;
  readonly #gets: number;
  readonly #reader = new LogReader();
  readonly #record = new RecordView();
  readonly #properties = new RecordProperties();
  readonly #topics = new ByteTable<Topic>();
  #builder: SectionBuilder;
  #leftOut = 0;

  constructor(deps: IndexerDependencies, pending: Catalog, repeat?: Repeat) {
    const { fileSize } = deps.log.manifest;
    this.#deps = deps;
    this.#pending = pending;
    this.#fileEnd = pending.log.to - (pending.log.to % fileSize) + fileSize;
    this.#end = Math.min(this.#fileEnd, repeat?.to ?? Infinity);
    this.#repeat = repeat;
    this.#gets = deps.log.manifest.end < this.#end + fileSize ? 1 : HURRIED_GETS;
    this.#builder = new SectionBuilder(pending.log.to, false, deps.buffers);
  }

  async run(): Promise<void> {
    const { log, logger } = this.#deps;
    const start = this.#pending.log.to;
    for await (const logObject of log.logObjects(start, this.#end)) {
      if (logObject.start - this.#builder.from >= SECTION_BYTES) await this.#endSection(logObject.start);
      await this.#scan(Math.max(start, logObject.start), Math.min(this.#end, logObject.start + logObject.stored));
      this.#builder.endLogObject(Math.min(this.#end, logObject.end));
    }
    // Expiry goes file by file, so a section ends with each file, even if it is empty.
    await this.#endSection(this.#end);
    if (this.#leftOut === 0) return;
    logger.warn(
      `${this.#leftOut} records of the CommitLog from ${start} to ${this.#end} are corrupt or have no possible queue offset; they are in no queue of the cold tier`,
    );
  }

  async #endSection(to: number): Promise<void> {
    const pending = this.#pending;
    const steps = this.#builder.finishInSteps(
      (newest) => extendChain(pending.log, this.#deps.token, to, newest),
      pending.log.newest,
      to,
      [...pending.queues()],
      ({ end }) => end,
    );
    const [key, object] = await withPauses(steps, this.#deps.pause);
    this.#builder = new SectionBuilder(to, false, this.#deps.buffers);
    await this.#deps.log.bucket.put(key, object);
  }

  /** Fetches [from, to), which lies in one log object. Returns undefined if these bytes are lost. */
  async #fetch(from: number, to: number, logObjectEnd: number, mayRepair = true): Promise<Uint8Array | undefined> {
    const { buffers, log, logger, localMinimum } = this.#deps;
    const bytes = buffers.of('log', to - from);
    const getBytes = Math.max(GET_BYTES, Math.ceil(bytes.length / this.#gets));
    const gets = Array.from({ length: Math.ceil(bytes.length / getBytes) }, (_, i) => {
      const at = from + i * getBytes;
      return log.read(at, Math.min(to, at + getBytes), bytes.subarray(at - from), { isUncached: true });
    });
    // All GETs must have ended before the buffer is used again, even if one has failed.
    const failure = (await Promise.allSettled(gets)).find((outcome) => outcome.status === 'rejected');
    if (failure === undefined) return bytes;
    const error: unknown = failure.reason;
    if (!(error instanceof BucketDamage)) throw error;
    if (mayRepair && (await this.#deps.repair(error))) return await this.#fetch(from, to, logObjectEnd, false);
    // If the disk still has the file, that is the only intact copy, and throwing keeps the file from being removed. If
    // the file has left the disk, its messages are lost either way, and indexing continues after the damaged log
    // object.
    if (from >= localMinimum || this.#repeat !== undefined) throw error;
    logger.error(
      `${error.message}, and its file has left the disk: the messages from ${from} to ${logObjectEnd} are lost`,
    );
    return undefined;
  }

  /**
   * Goes through a log object in parts. Each part begins with the first record that the part before did not hold whole.
   */
  async #scan(start: number, end: number): Promise<void> {
    const reader = this.#reader;
    const partBytes = this.#gets * GET_BYTES;
    for (let from = start, length = partBytes; from < end; from = reader.position) {
      const to = Math.min(end, from + length);
      const bytes = await this.#fetch(from, to, end);
      if (bytes === undefined) return;
      reader.setWindow(bytes, from, bytes.length, this.#fileEnd);
      for (let goesOn = true; goesOn && reader.bytesLeft > 0;) {
        await this.#deps.pause();
        if (this.#builder.isFull) await this.#endSection(reader.position);
        goesOn = this.#scanSome(bytes, from, to === end);
      }
      // A part without a whole record begins with a very long record, or with corrupt bytes. Both need the rest of the
      // log object.
      length = reader.position > from ? partBytes : end - start;
    }
  }

  /** Returns false if the next record must be read from a new part. */
  #scanSome(bytes: Uint8Array, base: number, endsLogObject: boolean): boolean {
    const reader = this.#reader;
    for (let n = 0; n < STEP_RECORDS && reader.bytesLeft > 0 && !this.#builder.isFull; n++) {
      const found = reader.next(Verify.STRUCTURE, this.#record);
      if (found === Found.RECORD) this.#take(bytes, this.#record.physicalOffset - base);
      else if (found === Found.FILE_END) break;
      else if (!endsLogObject) return false;
      else {
        // These bytes were damaged before they were uploaded. The search for the next record begins one byte past their
        // start.
        this.#leftOut++;
        const from = reader.position + 1;
        reader.position = recordStarts(bytes.subarray(from - base), from).next().value ?? base + bytes.length;
      }
    }
    return true;
  }

  #take(bytes: Uint8Array, start: number): void {
    const record = this.#record;
    const properties = this.#properties;
    if (!isCounted(record.sysFlag)) return;
    const topic = this.#topic(bytes, record.topicStart, record.topicEnd);
    properties.scan(bytes, record.propertiesStart, record.propertiesEnd);
    const named = properties.hasInner
      ? parsePropertyBytes(bytes, record.propertiesStart, record.propertiesEnd)
      : undefined;
    const batch = named !== undefined && topic.isBatch ? innerRange(named, record.queueOffset) : undefined;
    if (
      this.#put(
        topic.name,
        topic.deletedBelow,
        record.queueId,
        batch?.base ?? record.queueOffset,
        batch?.count ?? 1,
        bytes,
        start,
      )
    ) {
      this.#builder.addKeys(topic.seeds, bytes, properties);
    }
    if (named === undefined || batch !== undefined || !this.#deps.hasLightQueues || !mayGoFurther(topic.name)) return;
    for (const { name, queueId, ordinal } of furtherPlaces(named, record.queueId)?.places ?? []) {
      if (ordinal >= 0) this.#put(name, this.#deletedBelow(name), queueId, ordinal, 1, bytes, start);
    }
  }

  /** Gives the current record a unit in one queue. Returns false if it does not belong there. */
  #put(
    topic: string,
    deletedBelow: number,
    queueId: number,
    offset: number,
    count: number,
    bytes: Uint8Array,
    start: number,
  ): boolean {
    const position = this.#record.physicalOffset;
    if (position < deletedBelow) {
      // A restore to before the deletion needs the file for as long as any other.
      this.#builder.noteTime(this.#record);
      if (deletedBelow < Infinity) this.#pending.leaveOut(topic, position, deletedBelow);
      return false;
    }
    let queue = this.#pending.find(topic, queueId);
    if (this.#repeat !== undefined) return this.#putAgain(queue, offset, count, bytes, start);
    const isPossible = offset >= 0 && offset < MAX_QUEUE_OFFSET;
    // A queue that is at offset 0 again belongs to a topic that was deleted and created again, even if this broker has
    // no note of the deletion.
    if (isPossible && (queue === undefined || queue.last < deletedBelow || offset === 0)) {
      queue = this.#pending.begin(topic, queueId, offset, position);
    }
    // No checksum of the record covers its queue offset. A damaged offset that is too high would make all later records
    // look like repeats. So an offset is refused if it skips more messages than could fit into the log between the
    // queue's last record and this one.
    if (
      !isPossible ||
      queue === undefined ||
      offset < queue.end ||
      (count === 1 && offset - queue.end > (position - queue.last) / MIN_RECORD_BYTES)
    ) {
      this.#leftOut++;
      return false;
    }
    queue.end = offset + count;
    queue.last = position;
    queue.lastMs = Math.min(Math.max(this.#record.storeTimestamp, 0) || 0, Number.MAX_SAFE_INTEGER);
    this.#builder.add(queue.id, offset, count, bytes, start, this.#record, this.#properties);
    return true;
  }

  /** Adds the record to a rebuilt section. */
  #putAgain(queue: ColdQueue | undefined, offset: number, count: number, bytes: Uint8Array, start: number): boolean {
    if (queue === undefined || offset < Math.max(queue.first, queue.end)) return false;
    // As in `#put`, a corrupt offset must not make the later records look like repeats.
    if (offset + count > this.#repeat!.endOf(queue)) return false;
    queue.end = offset + count;
    this.#builder.add(queue.id, offset, count, bytes, start, this.#record, this.#properties);
    return true;
  }

  #topic(bytes: Uint8Array, start: number, end: number): Topic {
    const known = this.#topics.find(bytes, start, end);
    if (known !== undefined) return known;
    const own = copyBytes(bytes, start, end);
    const name = Buffer.from(own).toString('utf8');
    const topic = {
      name,
      seeds: topicSeeds(name),
      deletedBelow: this.#deletedBelow(name),
      isBatch: this.#deps.isBatch(name),
    };
    this.#topics.add(topic, own);
    return topic;
  }

  #deletedBelow(topic: string): number {
    return canBeFolder(topic) ? this.#deps.deletedBelow(topic) : Infinity;
  }
}
