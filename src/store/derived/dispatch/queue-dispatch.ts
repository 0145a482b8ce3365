// Puts the unit of a dispatched record into its queues: the plain queue or batch queue of its topic, and the light
// queues that it names. It then wakes pulls that wait. A record that fits no queue is reported, and dispatch goes on.

import {
  type BaseDependencies,
  type Findings,
  javaHashUtf8,
  type QueueOffset,
  queueOffset,
  RateLimitedWarning,
} from '../../../common/index.ts';
import { MIN_RECORD_BYTES, parsePropertyBytes, type RecordView, SysFlag } from '../../../message/index.ts';
import {
  type AnyQueue,
  type ConsumeQueue,
  type ConsumeQueueExt,
  isLightQueue,
  isOneLightName,
  isPossibleQueueId,
  type QueueStore,
  type QueueStores,
  UnitPut,
} from '../consume-queue/index.ts';
import { delayLevel, deliveryTime } from './delay-levels.ts';
import type { DispatchTopic, DispatchTopics } from './dispatch-topics.ts';
import { furtherPlaces, innerRange } from './multi-dispatch.ts';
import type { RecordProperties } from './record-properties.ts';

/**
 * Called in log order for each dispatched record of a watched queue. It must not throw. `maxOffset` is the
 * queue's new end. The record's properties are at `bytes[propertiesStart, propertiesEnd)` until the call returns.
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
export type FilterBits = (
  topic: string,
  bytes: Uint8Array,
  start: number,
  end: number,
  storeTimestamp?: number,
) => Uint8Array | undefined;

const SET_ASIDE_FINDING_MS = 3_600_000;
/** A gap in a queue up to this many units is filled without a check. */
const SMALL_GAP = 2 ** 20;
/** No queue has more units than this. */
const MAX_UNITS = 2 ** 48;

export interface QueueDispatchDependencies extends BaseDependencies {
  readonly findings: Findings;
  queueStores: QueueStores;
  /** Whether records also go to the light queues that they name. It is the setting enableMultiDispatch. */
  multiDispatch: boolean;
  /** Holds the milliseconds of each delay level. */
  delayLevels: readonly number[];
  /** Computes the filter bits of extended units. */
  filterBits?: FilterBits | undefined;
}

/** Is told which records go into which queues. */
export interface QueueObserver {
  onArrival?: ArrivalListener;
  /** Called with the queue's name for each record that has reached a light queue. */
  onLightArrival?: (queue: string) => void;
  /** Called before a record is put into a queue. A start uses it to drop the units that it can't trust. */
  onRecovered?: (queue: AnyQueue, queueOffset: number, physicalOffset: number) => void;
  /** Called for a record that no queue gets, because its topic is torn. */
  onSetAside?: (record: RecordView) => void;
}

export class QueueDispatch {
  observer: QueueObserver = {};
  /** Counts the invalid queue names and offsets in INNER_ properties. */
  ignoredProperties = 0;
  readonly #deps: QueueDispatchDependencies;
  readonly #queues: QueueStore;
  readonly #ext: ConsumeQueueExt | undefined;
  readonly #topics: DispatchTopics;
  readonly #properties: RecordProperties;
  readonly #warnings: RateLimitedWarning;

  /** The caller scans each record's properties into `properties`, because the index needs them too. */
  constructor(deps: QueueDispatchDependencies, topics: DispatchTopics, properties: RecordProperties) {
    this.#deps = deps;
    this.#queues = deps.queueStores.queues;
    this.#ext = deps.queueStores.ext;
    this.#topics = topics;
    this.#properties = properties;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
  }

  /**
   * Puts a record into its own queue, and into the light queues that it names. Its properties must already have been
   * scanned.
   */
  add(bytes: Uint8Array, record: RecordView, topic: DispatchTopic): void {
    if (topic.isBatch !== false || this.#properties.hasInner) this.#putSpecially(bytes, record, topic);
    else if (record.physicalOffset >= topic.deletedBelow) {
      const tagsCode = this.#tagsCode(bytes, record, topic);
      const queue = topic.queues[record.queueId] ?? this.#addQueue(topic, record);
      this.#put(bytes, topic.name, record, queue, record.queueOffset, tagsCode, this.#ext);
    }
  }

  /**
   * Leaves out a record whose topic was torn by a power failure (no CRC covers topics). Later records are dispatched as
   * usual.
   */
  setAside({ name }: DispatchTopic, record: RecordView): void {
    this.#leaveOut(
      record.physicalOffset,
      `the record at ${record.physicalOffset} (${record.totalSize} bytes) names the topic ${JSON.stringify(name)}, which no topic can be called`,
    );
    this.observer.onSetAside?.(record);
  }

  /** This runs only for the first record of a queue, so other records don't pay for the check. */
  #addQueue(topic: DispatchTopic, record: RecordView): ConsumeQueue {
    this.#checkQueueId(topic, record);
    return this.#topics.addQueue(topic, record.queueId);
  }

  /** Warns of a queue id that no topic can have. No CRC covers the queue id of a record. */
  #checkQueueId({ name }: DispatchTopic, { physicalOffset, queueId }: RecordView): void {
    if (isPossibleQueueId(queueId)) return;
    this.#warnings.warn(
      `queue ${queueId} of ${name}`,
      `the record at ${physicalOffset} of ${name} has the queue id ${queueId}, which no topic has. It is probably corrupt, ` +
        `and no consumer gets it; "gantry store cat DIRECTORY --at ${physicalOffset}" shows it`,
    );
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
    this.observer.onRecovered?.(queue, offset, physicalOffset);
    let outcome = this.#queues.put(queue, physicalOffset, totalSize, tagsCode, offset, record.storeTimestamp);
    if (outcome === UnitPut.CONFLICT && offset === 0) {
      this.#beginsAgain(queue, physicalOffset);
      this.#queues.clear(queue);
      outcome = this.#queues.put(queue, physicalOffset, totalSize, tagsCode, offset, record.storeTimestamp);
    }
    if (outcome !== UnitPut.APPENDED && outcome !== UnitPut.REPEATED) this.#disorder(record, queue, offset, outcome);
    if (ext !== undefined && (outcome === UnitPut.APPENDED || outcome === UnitPut.AFTER_GAP)) {
      const bits = this.#deps.filterBits?.(
        topic,
        bytes,
        record.propertiesStart,
        record.propertiesEnd,
        record.storeTimestamp,
      );
      ext.put(queue, tagsCode, record.storeTimestamp, bits);
    }
    if (queue.watched) this.#arrived(bytes, topic, record, queue.queueId, queue.maxOffset, tagsCode);
  }

  /**
   * Returns whether a queue offset leaves a gap of more messages than could fit into that part of the log. No CRC
   * covers the queue offset, and filling the gap up to a damaged one could take all memory, at every start.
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
    this.#deps.findings.raise({
      id: 'record-set-aside',
      subject: String(physicalOffset),
      severity: 'warning',
      text: `${why}: the record is in no queue, so consumers do not get it. It can be read only by its CommitLog offset.`,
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
    this.observer.onArrival?.(topic, queueId, queueOffset(maxOffset), tagsCode, bytes, propertiesStart, propertiesEnd);
  }

  /**
   * Dispatches a record of a batch topic, or one that names light queues. As in RocketMQ, the topic's own queue comes
   * first, and light queues get no extended units.
   */
  #putSpecially(bytes: Uint8Array, record: RecordView, topic: DispatchTopic): void {
    // A deleted topic's records stay in the light queues.
    const isCurrent = record.physicalOffset >= topic.deletedBelow;
    const isInnerBatch = (record.sysFlag & SysFlag.INNER_BATCH) !== 0;
    if (isCurrent) topic.isBatch ??= this.#deps.queueStores.isBatch(topic.name) ?? isInnerBatch;
    if (!isCurrent && (isInnerBatch || !this.#properties.hasInner)) return;
    const tagsCode = this.#tagsCode(bytes, record, topic);
    if (isCurrent && !topic.isBatch) {
      const queue = topic.queues[record.queueId] ?? this.#addQueue(topic, record);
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
   * Handles the usual case without creating strings: the record names exactly one light queue, and that queue exists.
   * In any other case it does nothing and returns false.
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
    if (queue.deletionsSeen !== this.#topics.changes) {
      queue.deletionsSeen = this.#topics.changes;
      queue.deletedBelow = this.#topics.deletedBelow(queue.topic);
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
    const deletedBelow = this.#topics.deletedBelow(name);
    if (deletedBelow === Number.POSITIVE_INFINITY || this.#deps.queueStores.isBatch(name) === true || offset < 0) {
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
    this.observer.onRecovered?.(queue, offset, record.physicalOffset);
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
    if (!isRepeat && isLight) this.observer.onLightArrival?.(queue.topic);
  }

  #putBatch(
    bytes: Uint8Array,
    record: RecordView,
    topic: DispatchTopic,
    tagsCode: number,
    properties: ReadonlyMap<string, string>,
  ): void {
    const { batch } = this.#deps.queueStores;
    this.#checkQueueId(topic, record);
    const queue = batch.findOrCreate(topic.name, record.queueId);
    const { base, count, fault } = innerRange(properties, record.queueOffset);
    if (fault !== undefined) this.#ignoreProperty(record, topic, `${fault}: it counts as one message`);
    const { physicalOffset, totalSize, storeTimestamp } = record;
    this.observer.onRecovered?.(queue, base, physicalOffset);
    let outcome = batch.put(queue, physicalOffset, totalSize, tagsCode, storeTimestamp, base, count);
    if (outcome === UnitPut.CONFLICT && base === 0) {
      this.#beginsAgain(queue, physicalOffset);
      batch.clear(queue);
      outcome = batch.put(queue, physicalOffset, totalSize, tagsCode, storeTimestamp, base, count);
    }
    if (outcome !== UnitPut.APPENDED && outcome !== UnitPut.REPEATED) this.#disorder(record, queue, base, outcome);
    if (queue.watched) this.#arrived(bytes, topic.name, record, record.queueId, queue.maxOffset, tagsCode);
  }

  /** Counts an invalid INNER_ property and warns of it. Dispatch goes on. */
  #ignoreProperty(record: RecordView, topic: DispatchTopic, what: string): void {
    this.ignoredProperties++;
    this.#warnings.warn(
      `odd ${topic.name}`,
      `the record at ${record.physicalOffset} of ${topic.name} (queue ${record.queueId}, offset ${record.queueOffset}): ${what}; ${this.ignoredProperties} such places were set aside`,
    );
  }

  /**
   * Reports a second record with queue offset 0 in the same queue. That happens in RocketMQ's logs, which don't say
   * that a topic was deleted and created again.
   */
  #beginsAgain(queue: AnyQueue, physicalOffset: number): void {
    this.#deps.logger.warn(
      `${queue.topic} queue ${queue.queueId} begins again at ${physicalOffset}: its topic was deleted and made again; ` +
        `the ${queue.maxOffset} messages before are not in the queue`,
    );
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

  #disorder(record: RecordView, queue: AnyQueue, offset: number, outcome: UnitPut): void {
    const place = `${queue.topic} queue ${queue.queueId}: the record at ${record.physicalOffset} has queue offset ${offset}`;
    if (outcome === UnitPut.AFTER_GAP) {
      this.#deps.logger.warn(`${place}, beyond the queue's end; the queue offsets between have no message`);
    } else {
      this.#deps.logger.warn(
        `${place}, but that offset is taken (the queue ends at ${queue.maxOffset}); it cannot be read there`,
      );
    }
  }
}
