// Dispatch (which RocketMQ calls "reput") reads the log in order, up to the confirmed offset. Each record goes to the
// ConsumeQueue and the index, and then wakes pulls that wait. Recovery and the running broker share this code, so it
// always parses the stored bytes.
//
//   |------ dispatched ------|·· to do ··| confirmed        indexed <= dispatched (the index may lag)
//
// After a fault of the disk the same record is tried again. A failed index does not hold up the queues. The log's bytes
// stay in memory until queues and index have them; if too many wait, sends are refused. Bytes that wait for replicas
// leave the memory, and are read back from the disk (log-window.ts).

import {
  assert,
  ByteTable,
  type Clock,
  copyBytes,
  errorText,
  javaHashUtf8,
  type Logger,
  type QueueOffset,
  queueOffset,
  raiseFinding,
  SeldomWarning,
} from '../../common/index.ts';
import {
  isCounted,
  parsePropertyBytes,
  RecordOutcome,
  RecordView,
  readFrame,
  SysFlag,
  Verify,
} from '../../message/index.ts';
import { SCHEDULE_TOPIC } from '../../protocol/index.ts';
import type { CommitLog } from '../commit-log/commit-log.ts';
import {
  type AnyQueue,
  type BatchQueue,
  type ConsumeQueue,
  type ConsumeQueueExt,
  canBeFolder,
  isLightQueue,
  isOneLightName,
  type QueueKinds,
  type QueueStore,
  UnitPut,
} from '../consume-queue/index.ts';
import { keyHash, topicSeeds } from '../index-file/index.ts';
import { TimeOrder } from '../time-order/index.ts';
import { delayLevel, deliveryTime } from './delay-levels.ts';
import { LogWindow } from './log-window.ts';
import { furtherPlaces, innerRange, mayGoFurther } from './multi-dispatch.ts';
import { RecordProperties } from './record-properties.ts';

/**
 * Called in log order for each dispatched record of a watched queue. It must not throw. `maxOffset` is the
 * queue's new end. The record's properties lie at `bytes[propertiesStart, propertiesEnd)` until the call returns.
 */
export type ArrivalListener = (
  topic: string,
  queueId: number,
  maxOffset: QueueOffset,
  tagsCode: number,
  bytes: Uint8Array,
  propertiesStart: number,
  propertiesEnd: number,
) => void;

/**
 * Returns the filter bits of a record with the properties `bytes[start, end)`, or undefined. The result is used before
 * the next call.
 */
export type FilterBits = (topic: string, bytes: Uint8Array, start: number, end: number) => Uint8Array | undefined;

/** Dispatch needs this of the index. Hashes are absolute values of Java's hash of `topic#key`. */
export interface KeyIndex {
  /** Returns false if the index has the message's keys already. */
  beginMessage(physicalOffset: number): boolean;
  putKey(hash: number, physicalOffset: number, storeTimestamp: number): void;
}

/** A failed index is tried again after this time. */
const INDEX_RETRY_MS = 500;
const SET_ASIDE_FINDING_MS = 3_600_000;
/** A gap in a queue up to this many units is filled without a check. */
const SMALL_GAP = 2 ** 20;
/** No record is shorter, and no queue is longer. */
const MIN_RECORD_BYTES = 91;
const MAX_UNITS = 2 ** 48;

interface DispatchTopic {
  readonly name: string;
  readonly isSchedule: boolean;
  /** Whether its records may go to further queues. */
  readonly mayGoFurther: boolean;
  /** The unfinished Java hashes of `topic#` and `topic#T#`. */
  readonly keySeed: number;
  readonly tagSeed: number;
  /**
   * Records below this physical offset belong to a deleted topic of the same name. It is Infinity if no topic can have
   * this name.
   */
  deletedBelow: number;
  /** Whether the topic has batch queues. It is undefined before the first record. */
  isBatch: boolean | undefined;
  /** The index is the queueId, so the array may have holes. */
  readonly queues: ConsumeQueue[];
}

export interface DispatcherDependencies {
  clock: Clock;
  logger: Logger;
  kinds: QueueKinds;
  /** Whether records also go to the light queues that they name. It is the setting enableMultiDispatch. */
  multiDispatch: boolean;
  /** Undefined if the index is turned off. */
  index: KeyIndex | undefined;
  /** Returns the physical offset below which records belong to a deleted topic of this name. */
  deletedBelow: (topic: string) => number;
  /** Holds the milliseconds of each delay level. */
  delayLevels: readonly number[];
  /** Computes the filter bits of extended units. */
  filterBits?: FilterBits | undefined;
  /** Holds what is known of the order of store times. By default, nothing is. */
  times?: TimeOrder;
}

/** Hears what dispatch does. The start has one observer, and the running store has another. */
export interface DispatchObserver {
  onArrival?: ArrivalListener;
  /** Called with the queue's name for each record that has reached a light queue. */
  onLightArrival?: (queue: string) => void;
  /** Called before a record is put into a queue, with the record's place. */
  onRecovered?: (queue: AnyQueue, queueOffset: number, physicalOffset: number) => void;
  /** Called for a record that no queue gets, because its topic is torn. */
  onSetAside?: (record: RecordView) => void;
  /** Called when records have been read from the disk, so that `run` can continue. */
  onRead?: () => void;
}

export class LogDispatcher {
  /** Everything below this offset is in the ConsumeQueues. */
  dispatched = 0;
  /** Everything below this offset is in the index. */
  indexed = 0;
  /** The store time and the start of the newest dispatched record. */
  lastStoreTimestamp = 0;
  lastPhysicalOffset = 0;
  /** Counts the units whose queue offset was not the next one of their queue. */
  disorders = 0;
  /** Counts the queue names and offsets in INNER_ properties that made no sense. */
  ignoredProperties = 0;
  readonly times: TimeOrder;

  /** The last record that `run` has dispatched ends here. Unlike `dispatched`, this does not pass over fillers. */
  recordsEnd = 0;
  #observer: DispatchObserver = {};

  readonly #window: LogWindow;
  readonly #indexWindow: LogWindow;
  readonly #deps: DispatcherDependencies;
  readonly #queues: QueueStore;
  readonly #ext: ConsumeQueueExt | undefined;
  readonly #seldom: SeldomWarning;
  #topics = new ByteTable<DispatchTopic>();
  /** Counts calls of `forgetTopics`, so that light queues know when to look up `deletedBelow` again. */
  #topicChanges = 0;
  readonly #record = new RecordView();
  readonly #properties = new RecordProperties();
  #indexRetryAt = 0;
  /** The end of the next record, if dispatch has stopped before it. A Java slave confirms offsets inside of records. */
  #waitsFor = 0;

  constructor(deps: DispatcherDependencies) {
    this.#deps = deps;
    this.times = deps.times ?? new TimeOrder();
    this.#queues = deps.kinds.queues;
    this.#ext = deps.kinds.ext;
    this.#window = new LogWindow(deps.clock, deps.logger, () => this.#observer.onRead?.());
    this.#indexWindow = new LogWindow(deps.clock, deps.logger, () => this.#observer.onRead?.());
    this.#seldom = new SeldomWarning(deps.clock, deps.logger);
  }

  /** Replaces the observer. */
  observe(observer: DispatchObserver): void {
    this.#observer = observer;
  }

  /** Continues at `offset`: everything below is dispatched. */
  startAt(offset: number): void {
    this.dispatched = offset;
    this.indexed = offset;
    this.recordsEnd = 0;
    this.#waitsFor = 0;
    this.times.cut(offset);
    this.lastPhysicalOffset = Math.min(this.lastPhysicalOffset, offset);
  }

  /** Below this offset queues and index have everything. */
  get doneOffset(): number {
    return Math.min(this.dispatched, this.indexed);
  }

  /** Tells whether every whole record below `confirmed` is dispatched, as far as the disk can be read. */
  hasReached(confirmed: number): boolean {
    return this.dispatched >= confirmed || this.#waitsFor > confirmed || this.#window.hasFailed;
  }

  /** Dispatches up to `confirmed`, at most about `budget` bytes. Returns true if something is left. */
  run(log: CommitLog, confirmed: number, budget: number): boolean {
    const stopAt = Math.min(confirmed, this.dispatched + budget);
    if (this.indexed < this.dispatched) this.#catchUpIndex(log);
    while (this.dispatched < stopAt) {
      const chunk = this.#window.at(log, this.dispatched);
      if (chunk === undefined) return false;
      if (chunk.damagedTo !== undefined) {
        this.#advance(chunk.damagedTo);
        continue;
      }
      // Without `| 0`, V8 would keep this and all places derived from it as doubles.
      let at = (this.dispatched - chunk.start) | 0;
      const end = Math.min(chunk.used, stopAt - chunk.start);
      while (at < end) {
        const outcome = readFrame(chunk.bytes, chunk.view, at, chunk.used, Verify.STRUCTURE, this.#record);
        if (outcome === RecordOutcome.BLANK) {
          at += this.#record.frameSize;
          break;
        }
        assert(outcome === RecordOutcome.RECORD, 'a record that this process wrote cannot be read', this.#deps.logger);
        if (chunk.start + at + this.#record.frameSize > confirmed) {
          this.#waitsFor = chunk.start + at + this.#record.frameSize;
          return false;
        }
        this.dispatchRecord(chunk.bytes, this.#record, chunk.start + at === this.indexed);
        at += this.#record.frameSize;
        this.recordsEnd = chunk.start + at;
        this.#advance(this.recordsEnd);
      }
      this.#advance(chunk.start + at);
    }
    return this.dispatched < confirmed;
  }

  /** Puts one record into its queues and, with `toIndex`, into the index. */
  dispatchRecord(bytes: Uint8Array, record: RecordView, toIndex: boolean): void {
    const topic = this.#topic(bytes, record.topicStart, record.topicEnd);
    if (topic.deletedBelow === Number.POSITIVE_INFINITY) return this.#setAside(topic, record);
    const properties = this.#properties;
    properties.scan(bytes, record.propertiesStart, record.propertiesEnd);
    if (isCounted(record.sysFlag)) {
      if (topic.isBatch !== false || properties.hasInner) this.#putSpecially(bytes, record, topic);
      else if (record.physicalOffset >= topic.deletedBelow) {
        const tagsCode = this.#tagsCode(bytes, record, topic);
        const queue = this.#queue(topic, record.queueId);
        this.#put(bytes, topic.name, record, queue, record.queueOffset, tagsCode, this.#ext);
      }
    }
    this.lastStoreTimestamp = record.storeTimestamp;
    this.lastPhysicalOffset = record.physicalOffset;
    this.times.note(record.physicalOffset, record.storeTimestamp);
    if (toIndex && this.#deps.index !== undefined) this.#index(bytes, record, topic);
  }

  /** Notes, during recovery, a record that queues and index have already. */
  skipRecord(record: RecordView): void {
    this.lastStoreTimestamp = record.storeTimestamp;
    this.lastPhysicalOffset = record.physicalOffset;
  }

  /**
   * Leaves out a record whose topic was torn by a power cut (no CRC covers topics). Later records are dispatched as
   * usual.
   */
  #setAside({ name }: DispatchTopic, record: RecordView): void {
    this.#leaveOut(
      record.physicalOffset,
      `the record at ${record.physicalOffset} (${record.totalSize} bytes) names the topic ${JSON.stringify(name)}, which no topic can be called`,
    );
    this.#observer.onSetAside?.(record);
  }

  /**
   * Puts a record's unit into one queue of `topic`, with an extended unit if `ext` is given, and wakes those who wait
   * for it.
   */
  #put(
    bytes: Uint8Array,
    topic: string,
    record: RecordView,
    queue: ConsumeQueue,
    offset: number,
    tagsCode: number,
    ext: ConsumeQueueExt | undefined,
  ): void {
    const { physicalOffset, totalSize } = record;
    if (offset - queue.maxOffset > SMALL_GAP && this.#isImpossible(queue, offset, physicalOffset)) return;
    this.#observer.onRecovered?.(queue, offset, physicalOffset);
    let outcome = this.#queues.put(queue, physicalOffset, totalSize, tagsCode, offset, record.storeTimestamp);
    if (outcome === UnitPut.CONFLICT && offset === 0) {
      this.#beginsAgain(queue, physicalOffset);
      this.#queues.clear(queue);
      outcome = this.#queues.put(queue, physicalOffset, totalSize, tagsCode, offset, record.storeTimestamp);
    }
    if (outcome !== UnitPut.APPENDED && outcome !== UnitPut.REPEATED) this.#disorder(record, queue, offset, outcome);
    if (ext !== undefined && (outcome === UnitPut.APPENDED || outcome === UnitPut.AFTER_GAP)) {
      const bits = this.#deps.filterBits?.(topic, bytes, record.propertiesStart, record.propertiesEnd);
      ext.put(queue, tagsCode, record.storeTimestamp, bits);
    }
    if (queue.watched) this.#arrived(bytes, topic, record, queue.queueId, queue.maxOffset, tagsCode);
  }

  /**
   * Tells whether a queue offset lies further ahead than the log has room for. No CRC covers it, and filling the gap up
   * to a damaged one could take all memory, at every start.
   */
  #isImpossible(queue: ConsumeQueue, offset: number, physicalOffset: number): boolean {
    const maxMissing = queue.isFresh ? MAX_UNITS : (physicalOffset - queue.maxPhysicalEnd) / MIN_RECORD_BYTES;
    if (offset - queue.maxOffset <= maxMissing) return false;
    this.#leaveOut(
      physicalOffset,
      `${queue.topic} queue ${queue.queueId} ends at ${queue.maxOffset}, and the record at ${physicalOffset} claims queue offset ${offset}`,
    );
    return true;
  }

  /** Reports a record that goes to no queue. */
  #leaveOut(physicalOffset: number, why: string): void {
    this.disorders++;
    raiseFinding(this.#deps.logger, {
      id: 'record-set-aside',
      subject: String(physicalOffset),
      severity: 'warning',
      text: `${why}: it is in no queue and can be read by its offset only.`,
      advice: `"gantry store cat DIRECTORY --at ${physicalOffset}" shows it.`,
      forMs: SET_ASIDE_FINDING_MS,
    });
  }

  #arrived(
    bytes: Uint8Array,
    topic: string,
    record: RecordView,
    queueId: number,
    maxOffset: number,
    tagsCode: number,
  ): void {
    const { propertiesStart, propertiesEnd } = record;
    this.#observer.onArrival?.(topic, queueId, queueOffset(maxOffset), tagsCode, bytes, propertiesStart, propertiesEnd);
  }

  /**
   * Dispatches a record of a batch topic, or one that names light queues. As in RocketMQ, the topic's own queue comes
   * first, and light queues get no extended units.
   */
  #putSpecially(bytes: Uint8Array, record: RecordView, topic: DispatchTopic): void {
    // A deleted topic's records stay in the light queues.
    const isCurrent = record.physicalOffset >= topic.deletedBelow;
    const isInnerBatch = (record.sysFlag & SysFlag.INNER_BATCH) !== 0;
    if (isCurrent) topic.isBatch ??= this.#deps.kinds.isBatch(topic.name) ?? isInnerBatch;
    if (!isCurrent && (isInnerBatch || !this.#properties.hasInner)) return;
    const tagsCode = this.#tagsCode(bytes, record, topic);
    if (isCurrent && !topic.isBatch) {
      const queue = this.#queue(topic, record.queueId);
      this.#put(bytes, topic.name, record, queue, record.queueOffset, tagsCode, this.#ext);
    }
    const goesFurther = this.#deps.multiDispatch && !(isCurrent && topic.isBatch) && topic.mayGoFurther;
    if (goesFurther && this.#properties.hasInner && this.#putInOneLight(bytes, record, topic, tagsCode)) return;
    const properties = parsePropertyBytes(bytes, record.propertiesStart, record.propertiesEnd);
    if (isCurrent && topic.isBatch) this.#putBatch(bytes, record, topic, tagsCode, properties);
    if (!goesFurther) return;
    const further = furtherPlaces(properties, record.queueId);
    if (further === undefined) return;
    if (further.fault !== undefined) this.#ignoreProperty(record, topic, further.fault);
    for (const { name, queueId, ordinal: offset } of further.places) {
      this.#putFurther(bytes, record, topic, name, queueId, offset, tagsCode);
    }
  }

  /**
   * Handles the usual case without making strings: there is one name and one offset, and the queue exists. In any other
   * case it does nothing and returns false.
   */
  #putInOneLight(bytes: Uint8Array, record: RecordView, topic: DispatchTopic, tagsCode: number): boolean {
    const { multiDispatchStart: start, multiDispatchEnd: end, multiOffsetStart, multiOffsetEnd } = this.#properties;
    const digits = multiOffsetEnd - multiOffsetStart;
    if (digits === 0 || digits > 15 || !isOneLightName(bytes, start, end)) return false;
    let offset = 0;
    for (let i = multiOffsetStart; i < multiOffsetEnd; i++) {
      const digit = bytes[i]! - 0x30;
      if (digit < 0 || digit > 9) return false;
      offset = offset * 10 + digit;
    }
    const queue = this.#queues.light(bytes, start, end);
    if (queue === undefined) return false;
    if (queue.deletionsSeen !== this.#topicChanges) {
      queue.deletionsSeen = this.#topicChanges;
      queue.deletedBelow = this.#deletedBelow(queue.topic);
    }
    if (record.physicalOffset >= queue.deletedBelow) this.#putInto(bytes, record, topic, queue, true, offset, tagsCode);
    return true;
  }

  /** Puts a record's unit into one of the light queues that it names, and creates the queue if necessary. */
  #putFurther(
    bytes: Uint8Array,
    record: RecordView,
    topic: DispatchTopic,
    name: string,
    queueId: number,
    offset: number,
    tagsCode: number,
  ): void {
    const deletedBelow = this.#deletedBelow(name);
    if (deletedBelow === Number.POSITIVE_INFINITY || this.#deps.kinds.isBatch(name) === true || offset < 0) {
      this.#ignoreProperty(record, topic, `it cannot go to ${JSON.stringify(name)}, which has no place for it`);
      return;
    }
    if (record.physicalOffset < deletedBelow) return;
    const queue = this.#queues.findOrCreate(name, queueId);
    this.#putInto(bytes, record, topic, queue, isLightQueue(name), offset, tagsCode);
  }

  /** Puts a record's unit into a queue of another topic. */
  #putInto(
    bytes: Uint8Array,
    record: RecordView,
    topic: DispatchTopic,
    queue: ConsumeQueue,
    isLight: boolean,
    offset: number,
    tagsCode: number,
  ): void {
    this.#observer.onRecovered?.(queue, offset, record.physicalOffset);
    const isRepeat = record.physicalOffset + record.totalSize <= queue.maxPhysicalEnd;
    if (!isRepeat && offset - queue.maxOffset > queue.unitsPerFile && !queue.isFresh) {
      // Such a gap comes only from a client that has set the offset property itself.
      this.#ignoreProperty(
        record,
        topic,
        `it claims queue offset ${offset} in ${queue.topic}, which ends at ${queue.maxOffset}`,
      );
      return;
    }
    this.#put(bytes, queue.topic, record, queue, offset, tagsCode, undefined);
    if (!isRepeat && isLight) this.#observer.onLightArrival?.(queue.topic);
  }

  #putBatch(
    bytes: Uint8Array,
    record: RecordView,
    topic: DispatchTopic,
    tagsCode: number,
    properties: ReadonlyMap<string, string>,
  ): void {
    const { batch } = this.#deps.kinds;
    const queue = batch.findOrCreate(topic.name, record.queueId);
    const { base, count, fault } = innerRange(properties, record.queueOffset);
    if (fault !== undefined) this.#ignoreProperty(record, topic, `${fault}: it counts as one message`);
    const { physicalOffset, totalSize, storeTimestamp } = record;
    this.#observer.onRecovered?.(queue, base, physicalOffset);
    let outcome = batch.put(queue, physicalOffset, totalSize, tagsCode, storeTimestamp, base, count);
    if (outcome === UnitPut.CONFLICT && base === 0) {
      this.#beginsAgain(queue, physicalOffset);
      batch.clear(queue);
      outcome = batch.put(queue, physicalOffset, totalSize, tagsCode, storeTimestamp, base, count);
    }
    if (outcome !== UnitPut.APPENDED && outcome !== UnitPut.REPEATED) this.#disorder(record, queue, base, outcome);
    if (queue.watched) this.#arrived(bytes, topic.name, record, record.queueId, queue.maxOffset, tagsCode);
  }

  /** Counts and warns of a property that makes no sense. Dispatch goes on. */
  #ignoreProperty(record: RecordView, topic: DispatchTopic, what: string): void {
    this.ignoredProperties++;
    this.#seldom.warn(
      `odd ${topic.name}`,
      `the record at ${record.physicalOffset} of ${topic.name} (queue ${record.queueId}, offset ${record.queueOffset}): ${what}; ${this.ignoredProperties} such places were set aside`,
    );
  }

  /**
   * Reports a second record with queue offset 0 in the same queue. That happens in RocketMQ's logs, which don't say
   * that a topic was deleted and created again.
   */
  #beginsAgain(queue: AnyQueue, physicalOffset: number): void {
    this.disorders++;
    this.#deps.logger.warn(
      `${queue.topic} queue ${queue.queueId} begins again at ${physicalOffset}: its topic was deleted and made anew; ` +
        `the ${queue.maxOffset} messages before are not in the queue`,
    );
  }

  #advance(position: number): void {
    if (this.indexed === this.dispatched && this.#indexRetryAt === 0) this.indexed = position;
    this.dispatched = position;
  }

  #index(bytes: Uint8Array, record: RecordView, topic: DispatchTopic): void {
    const index = this.#deps.index!;
    if ((record.sysFlag & SysFlag.TRANSACTION_MASK) === SysFlag.TRANSACTION_ROLLBACK) return;
    const p = this.#properties;
    const offset = record.physicalOffset;
    const time = record.storeTimestamp;
    try {
      if (!index.beginMessage(offset)) return;
      if (p.uniqKeyEnd > p.uniqKeyStart)
        index.putKey(keyHash(topic.keySeed, bytes, p.uniqKeyStart, p.uniqKeyEnd), offset, time);
      let start = p.keysStart;
      while (start < p.keysEnd) {
        let end = start;
        while (end < p.keysEnd && bytes[end] !== 0x20) end++;
        if (end > start) index.putKey(keyHash(topic.keySeed, bytes, start, end), offset, time);
        start = end + 1;
      }
      if (p.tagsEnd > p.tagsStart) index.putKey(keyHash(topic.tagSeed, bytes, p.tagsStart, p.tagsEnd), offset, time);
    } catch (error) {
      if (this.#indexRetryAt === 0) {
        this.#deps.logger.error(
          `the index cannot take keys (${errorText(error)}); queues go on, the index is tried again`,
        );
      }
      this.#indexRetryAt = this.#deps.clock.monotonic() + INDEX_RETRY_MS;
    }
  }

  /** Brings an index that failed up to the queues. */
  #catchUpIndex(log: CommitLog): void {
    if (this.#deps.clock.monotonic() < this.#indexRetryAt) return;
    this.#indexRetryAt = 0;
    // Retention does not wait for a failed index, so the records that it lacks may have left the log.
    this.indexed = Math.max(this.indexed, log.minimum);
    while (this.indexed < this.dispatched) {
      const chunk = this.#indexWindow.at(log, this.indexed);
      if (chunk === undefined) return;
      if (chunk.damagedTo !== undefined) {
        this.indexed = chunk.damagedTo;
        continue;
      }
      const at = this.indexed - chunk.start;
      const outcome = readFrame(chunk.bytes, chunk.view, at, chunk.used, Verify.STRUCTURE, this.#record);
      if (outcome === RecordOutcome.RECORD) {
        const topic = this.#topic(chunk.bytes, this.#record.topicStart, this.#record.topicEnd);
        this.#properties.scan(chunk.bytes, this.#record.propertiesStart, this.#record.propertiesEnd);
        this.#index(chunk.bytes, this.#record, topic);
        if (this.#indexRetryAt !== 0) return;
      }
      this.indexed += this.#record.frameSize;
    }
  }

  #tagsCode(bytes: Uint8Array, record: RecordView, topic: DispatchTopic): number {
    const p = this.#properties;
    if (topic.isSchedule && p.delayEnd > p.delayStart) {
      const level = delayLevel(bytes, p.delayStart, p.delayEnd);
      const time = deliveryTime(this.#deps.delayLevels, level, record.storeTimestamp);
      if (time !== undefined) return time;
    }
    return p.tagsEnd > p.tagsStart ? javaHashUtf8(bytes, p.tagsStart, p.tagsEnd) : 0;
  }

  #disorder(record: RecordView, queue: ConsumeQueue | BatchQueue, offset: number, outcome: UnitPut): void {
    this.disorders++;
    const place = `${queue.topic} queue ${queue.queueId}: the record at ${record.physicalOffset} has queue offset ${offset}`;
    if (outcome === UnitPut.AFTER_GAP) {
      this.#deps.logger.warn(`${place}, beyond the queue's end; the queue offsets between have no message`);
    } else {
      this.#deps.logger.warn(
        `${place}, but that offset is taken (the queue ends at ${queue.maxOffset}); it cannot be read there`,
      );
    }
  }

  #topic(bytes: Uint8Array, start: number, end: number): DispatchTopic {
    const known = this.#topics.find(bytes, start, end);
    if (known !== undefined) return known;
    const own = copyBytes(bytes, start, end);
    const name = Buffer.from(own).toString('utf8');
    const seeds = topicSeeds(name);
    const topic: DispatchTopic = {
      name,
      isSchedule: name === SCHEDULE_TOPIC,
      mayGoFurther: mayGoFurther(name),
      keySeed: seeds.key,
      tagSeed: seeds.tag,
      deletedBelow: this.#deletedBelow(name),
      isBatch: undefined,
      queues: [],
    };
    this.#topics.add(topic, own);
    return topic;
  }

  #queue(topic: DispatchTopic, queueId: number): ConsumeQueue {
    return topic.queues[queueId] ?? this.#newQueue(topic, queueId);
  }

  #newQueue(topic: DispatchTopic, queueId: number): ConsumeQueue {
    const queue = this.#queues.findOrCreate(topic.name, queueId);
    topic.queues[queueId] = queue;
    return queue;
  }

  /** Called after topics were deleted or the log was cut. */
  forgetTopics(): void {
    // All topics are forgotten, not only those whose offset of deletion has changed: after a cut, a topic may have been
    // deleted again at the same offset, and then has new queues.
    this.#topics = new ByteTable();
    this.#topicChanges++;
  }

  /** Called after queues were removed. Later records look up their queues again. */
  forgetQueues(): void {
    for (const topic of this.#topics.values()) topic.queues.length = 0;
  }

  #deletedBelow(topic: string): number {
    return canBeFolder(topic) ? this.#deps.deletedBelow(topic) : Number.POSITIVE_INFINITY;
  }
}
