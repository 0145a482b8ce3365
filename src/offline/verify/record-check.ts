// Compares each record of the log with what queues, index, timer and compaction logs hold of it.

import { ByteTable, indexOfByte, javaHashUtf8 } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import {
  isCounted,
  MAX_PROPERTIES_BYTES,
  PropertyName,
  parsePropertyBytes,
  type RecordView,
  SysFlag,
} from '../../message/index.ts';
import { REVIVE_TOPIC_PREFIX, SCHEDULE_TOPIC, TIMER_TOPIC } from '../../protocol/index.ts';
import {
  canBeFolder,
  delayLevel,
  deliveryTime,
  furtherPlaces,
  innerRange,
  isPlaceholder,
  keyHash,
  mayGoFurther,
  parseDelayLevels,
  RecordProperties,
  type TopicSeeds,
  topicSeeds,
  verifyCompaction,
} from '../../store/index.ts';
import { BatchCheck } from './batch-check.ts';
import { CompactionCheck } from './compaction-check.ts';
import { DamagedRuns, type Fault, MAX_FAULTS } from './fault.ts';
import { IndexCheck } from './index-check.ts';
import type { Damage } from './log-cursor.ts';
import type { LogFiles } from './log-files.ts';
import { MAX_SUSPECTS } from './misfiled.ts';
import { popFault } from './pop-check.ts';
import { QueueCheck } from './queue-check.ts';
import type { SavedMarks } from './saved-marks.ts';
import type { SavedQueues } from './saved-queues.ts';
import { TimerCheck } from './timer-check.ts';
import { UnitOf } from './unit-of.ts';
import type { StoreReport, VerifyOptions } from './verify-store.ts';

/** What is known of a topic. */
interface Topic {
  readonly name: string;
  readonly role: 'plain' | 'schedule' | 'timer' | 'revive' | 'invalid';
  readonly seeds: TopicSeeds;
  /** Undefined if none of the topic's queues can be compared. */
  readonly queues: Map<number, QueueCheck> | undefined;
  /** Undefined if the topic has no batch queues. */
  readonly batches: Map<number, BatchCheck> | undefined;
  /** Undefined if the topic has no compaction logs that could be compared. */
  readonly copies: Map<number, CompactionCheck> | undefined;
  /** Records before this offset belong to a deleted topic of the same name. */
  readonly deletedBelow: number;
}

export class RecordCheck {
  /** The physical offsets of records whose topic, queue id or queue offset may be damaged. */
  readonly suspects: number[] = [];
  readonly #index: IndexCheck;
  readonly #timer: TimerCheck;
  readonly #damaged = new DamagedRuns();
  readonly #log: LogFiles;
  readonly #marks: SavedMarks;
  readonly #options: VerifyOptions;
  readonly #saved: SavedQueues;
  /** The store time of the newest record. */
  #newestMs = 0;
  /** The physical offset of the newest record that has its unit. */
  #dispatched = -1;
  #compactionRecords = 0;
  #popRecords = 0;
  readonly #popFaults: Fault[] = [];
  readonly #fs: FileSystem;
  readonly #root: string;
  readonly #delayLevels: readonly number[];
  readonly #topics = new Map<string, Topic>();
  readonly #properties = new RecordProperties();
  readonly #unit = new UnitOf();
  /** Holds the queue offset up to which each intact compaction log is compacted, by `topic/queueId`. */
  readonly #compactedTo = new Map<string, number>();
  readonly #copyFaults: Fault[] = [];
  readonly #notes: string[] = [];
  readonly #topicsByBytes = new ByteTable<Topic>();
  readonly #hashes = new Int32Array(MAX_PROPERTIES_BYTES);

  constructor(
    fs: FileSystem,
    root: string,
    options: VerifyOptions,
    log: LogFiles,
    marks: SavedMarks,
    saved: SavedQueues,
  ) {
    this.#fs = fs;
    this.#root = root;
    this.#log = log;
    this.#marks = marks;
    this.#options = options;
    this.#saved = saved;
    this.#delayLevels = parseDelayLevels(options.messageDelayLevel);
    this.#index = new IndexCheck(fs, `${root}/index`, options.maxHashSlotNum, options.maxIndexNum);
    this.#timer = new TimerCheck(fs, root, options.timerPrecisionMs);
  }

  /** Runs the checks that don't depend on any record. */
  begin(): void {
    const { lacksLibrary } = this.#saved;
    if (lacksLibrary !== undefined) this.#notes.push(`the queues were not compared: ${lacksLibrary}`);
    this.#index.checkFiles(this.#marks.isClean);
    this.#checkCopies(this.#marks.isClean);
  }

  damage({ start, end }: Damage): void {
    this.#damaged.add(start, end);
    this.#index.damagedTo = end;
  }

  end(end: number): Omit<StoreReport, 'files' | 'records' | 'keptFiles' | 'keptRecords' | 'start' | 'end' | 'damage'> {
    const { isClean, checkpoint } = this.#marks;
    const index = this.#index;
    const timer = this.#timer;
    const damaged = this.#damaged;
    index.close();
    timer.end({
      files: this.#log.files,
      start: Math.max(this.#log.start, this.#log.folderStart),
      end,
      newestMs: this.#newestMs,
      damaged,
      isClean,
    });
    const topics = [...this.#topics.values()];
    const plain = topics.flatMap(({ queues }) => [...(queues?.values() ?? [])]);
    const batches = topics.flatMap((topic) => [...(topic.batches?.values() ?? [])]);
    const copies = topics.flatMap((topic) => [...(topic.copies?.values() ?? [])]);
    for (const queue of plain) queue.end(end, damaged, isClean);
    for (const queue of batches) queue.end(end, isClean);
    const queues = [...plain, ...batches];
    // Records are dispatched in order, and a graceful shutdown writes all their units.
    const written = Math.max(checkpoint.logicsPhysicalOffset, isClean ? this.#dispatched : 0);
    for (const queue of queues) {
      const isInRocksDb = queue instanceof QueueCheck && queue.isInRocksDb;
      if (queue.lacks > 0 && queue.lacksFrom < (isInRocksDb ? this.#saved.reachOf('rocksdb') : written)) queue.lost();
    }
    return {
      queues: queues.length,
      units: queues.reduce((sum, queue) => sum + queue.units, 0),
      extUnits: plain.reduce((sum, queue) => sum + queue.extUnits, 0),
      lag: queues.reduce((sum, queue) => sum + queue.lacks, 0),
      indexFiles: index.files.length,
      indexUnits: index.units,
      indexLag: index.lag,
      timerUnits: timer.units,
      timerSlots: timer.slots,
      popRecords: this.#popRecords,
      compactionRecords: this.#compactionRecords,
      faults: [...queues, index, timer, { faults: this.#copyFaults }, ...copies]
        .flatMap(({ faults }) => faults)
        .concat(this.#popFaults),
      notes: [...timer.notes, ...this.#allNotes()],
    };
  }

  /** Checks the compaction logs' files for internal consistency. */
  #checkCopies(isClean: boolean): void {
    for (const { topic, queueId, files, compactedTo, faults } of verifyCompaction(this.#fs, this.#root)) {
      for (const file of files) this.#compactionRecords += file.records;
      const name = `the compaction log of ${topic} queue ${queueId}`;
      const isUnderWay = faults.some(({ isUnfinished }) => isUnfinished) || this.#marks.deleted.endOf(topic) > 0;
      if (!isClean && isUnderWay) {
        this.#notes.push(
          `${name} was not looked at: its files were being replaced or deleted, which a start brings to an end`,
        );
        continue;
      }
      const real = faults.filter(({ isLag }) => isClean || isLag !== true);
      for (const { file, byte, reason } of real) this.#copyFaults.push({ of: 'compaction', file, byte, reason });
      if (real.every(({ isDetail }) => isDetail)) this.#compactedTo.set(`${topic}/${queueId}`, compactedTo);
      else this.#notes.push(`${name} was not compared with the log: it is incomplete`);
    }
  }

  #allNotes(): string[] {
    const { otherDelays } = this.#unit;
    if (otherDelays === 0) return this.#notes;
    const other = `${otherDelays} delayed messages have another time of delivery than messageDelayLevel gives them; it may have been changed since`;
    return [...this.#notes, `${other}, and whether these times are right cannot be told`];
  }

  record(bytes: Buffer, record: RecordView): void {
    this.#newestMs = record.storeTimestamp;
    const topic = this.#topicOf(bytes, record);
    // A record whose topic is torn is in no queue.
    if (topic.role === 'invalid') return;
    const p = this.#properties;
    p.scan(bytes, record.propertiesStart, record.propertiesEnd);
    const { physicalOffset } = record;
    if (isCounted(record.sysFlag)) {
      this.#fillUnit(bytes, record, topic);
      if (physicalOffset >= topic.deletedBelow) this.#own(bytes, record, topic);
      const goesFurther = p.hasInner && mayGoFurther(topic.name) && (record.sysFlag & SysFlag.INNER_BATCH) === 0;
      if (goesFurther && (topic.batches === undefined || physicalOffset < topic.deletedBelow)) {
        this.#light(bytes, record);
      }
    }
    // A running broker that discards a corrupt record leaves its keys in the index. Look-ups compare the real key (I3).
    if (isPlaceholder(bytes, record)) this.#index.damagedTo = physicalOffset + record.totalSize;
    if ((record.sysFlag & SysFlag.TRANSACTION_MASK) === SysFlag.TRANSACTION_ROLLBACK) return;
    const hasTag = p.tagsEnd > p.tagsStart;
    const keyCount = this.#hashKeys(bytes, topic);
    this.#index.record(physicalOffset, record.storeTimestamp, this.#hashes, keyCount, hasTag, this.#log.start);
  }

  /** Fills in the fields that all units of the record share, as LogDispatcher does. */
  #fillUnit(bytes: Buffer, record: RecordView, { role }: Topic): void {
    const p = this.#properties;
    const unit = this.#unit;
    unit.offset = record.physicalOffset;
    unit.size = record.totalSize;
    unit.storeTimestamp = record.storeTimestamp;
    const isDelayed = role === 'schedule' && p.delayEnd > p.delayStart;
    const level = isDelayed ? delayLevel(bytes, p.delayStart, p.delayEnd) : 0;
    const time = isDelayed ? deliveryTime(this.#delayLevels, level, record.storeTimestamp) : undefined;
    unit.isDelayed = time !== undefined;
    unit.tagsCode = time ?? (p.tagsEnd > p.tagsStart ? javaHashUtf8(bytes, p.tagsStart, p.tagsEnd) : 0);
  }

  /** Compares the record with the files of its own topic. */
  #own(bytes: Buffer, record: RecordView, topic: Topic): void {
    const { queueId, queueOffset } = record;
    if (topic.batches !== undefined) {
      const { propertiesStart, propertiesEnd } = record;
      const { base, count } = innerRange(parsePropertyBytes(bytes, propertiesStart, propertiesEnd), queueOffset);
      const isInner = (record.sysFlag & SysFlag.INNER_BATCH) !== 0;
      this.#batchOf(topic, topic.batches, queueId).record(this.#unit, base, count, isInner);
    } else if ((record.sysFlag & SysFlag.INNER_BATCH) === 0) {
      const queue = this.#queueOf(topic, queueId);
      if (queue?.isStray(queueOffset, this.#unit)) this.#suspect(record);
      queue?.record(queueOffset, this.#unit);
      if (queue?.lacks === 0) this.#dispatched = record.physicalOffset;
      else if (queue?.lacks === 1 && queueOffset === 0) this.#suspect(record);
      if (topic.copies !== undefined) this.#copyOf(topic, topic.copies, queueId)?.record(bytes, record);
      if (topic.role === 'timer') this.#timer.record(bytes, record);
      if (topic.role === 'revive') this.#pop(bytes, record);
    }
  }

  #suspect({ physicalOffset }: RecordView): void {
    if (this.suspects.length < MAX_SUSPECTS) this.suspects.push(physicalOffset);
  }

  #pop(bytes: Buffer, { bodyStart, bodyEnd, physicalOffset }: RecordView): void {
    const { tagsStart, tagsEnd } = this.#properties;
    // The replacement of a damaged record has no tag.
    if (tagsEnd === tagsStart) return;
    this.#popRecords++;
    const reason = popFault(bytes.toString('utf8', tagsStart, tagsEnd), bytes.toString('utf8', bodyStart, bodyEnd));
    if (reason !== undefined && this.#popFaults.length < MAX_FAULTS) {
      this.#popFaults.push({ ...this.#log.faultAt(physicalOffset, reason), of: 'pop' });
    }
  }

  /** Checks only light queues that exist: with enableMultiDispatch off, they get no units. */
  #light(bytes: Buffer, record: RecordView): void {
    const properties = parsePropertyBytes(bytes, record.propertiesStart, record.propertiesEnd);
    if (!properties.has(PropertyName.INNER_MULTI_DISPATCH)) return;
    for (const { name, queueId, ordinal: offset } of furtherPlaces(properties, record.queueId)?.places ?? []) {
      const topic = this.#topic(name);
      if (offset < 0 || record.physicalOffset < topic.deletedBelow) continue;
      const queue = this.#queueOf(topic, queueId);
      if (queue !== undefined && !queue.isFar(offset)) queue.record(offset, this.#unit);
    }
  }

  /** Fills `#hashes`, and returns their number. */
  #hashKeys(bytes: Buffer, { seeds }: Topic): number {
    const p = this.#properties;
    const hashes = this.#hashes;
    let count = 0;
    if (p.uniqKeyEnd > p.uniqKeyStart) hashes[count++] = keyHash(seeds.key, bytes, p.uniqKeyStart, p.uniqKeyEnd);
    for (let start = p.keysStart; start < p.keysEnd;) {
      const end = indexOfByte(bytes, 0x20, start, p.keysEnd);
      if (end > start) hashes[count++] = keyHash(seeds.key, bytes, start, end);
      start = end + 1;
    }
    if (p.tagsEnd > p.tagsStart) hashes[count++] = keyHash(seeds.tag, bytes, p.tagsStart, p.tagsEnd);
    return count;
  }

  #topicOf(bytes: Buffer, record: RecordView): Topic {
    const { topicStart, topicEnd } = record;
    let topic = this.#topicsByBytes.find(bytes, topicStart, topicEnd);
    if (topic === undefined) {
      topic = this.#topic(bytes.toString('utf8', topicStart, topicEnd));
      this.#topicsByBytes.add(topic, bytes.subarray(topicStart, topicEnd));
      if (topic.queues === undefined && topic.batches === undefined) this.#suspect(record);
    }
    return topic;
  }

  #topic(name: string): Topic {
    return this.#topics.getOrInsertComputed(name, () => {
      const has = (kind: string): boolean =>
        canBeFolder(name) && this.#fs.stat(`${this.#root}/${kind}/${name}`)?.isDirectory === true;
      const isBatch = has('batchconsumequeue') || this.#options.isBatchTopic?.(name) === true;
      return {
        name,
        role: roleOf(name),
        seeds: topicSeeds(name),
        queues:
          !isBatch && this.#saved.isReadable && (this.#saved.has(name) || this.#options.hasTopic?.(name))
            ? new Map()
            : undefined,
        batches: isBatch ? new Map() : undefined,
        copies: has('compaction/compactionCq') ? new Map() : undefined,
        deletedBelow: this.#marks.deleted.endOf(name),
      };
    });
  }

  #queueOf({ name, queues }: Topic, queueId: number): QueueCheck | undefined {
    if (queues === undefined) return undefined;
    return queues.getOrInsertComputed(queueId, () => {
      const extFolder = `${this.#root}/consumequeue_ext/${name}/${queueId}`;
      return new QueueCheck(this.#saved.unitsOf(name, queueId)!, this.#fs, extFolder);
    });
  }

  #batchOf({ name }: Topic, batches: Map<number, BatchCheck>, queueId: number): BatchCheck {
    return batches.getOrInsertComputed(
      queueId,
      () => new BatchCheck(this.#fs, this.#root, name, queueId, this.#log.start, this.#damaged),
    );
  }

  #copyOf({ name }: Topic, copies: Map<number, CompactionCheck>, queueId: number): CompactionCheck | undefined {
    const compactedTo = this.#compactedTo.get(`${name}/${queueId}`);
    if (compactedTo === undefined) return undefined;
    return copies.getOrInsertComputed(
      queueId,
      () => new CompactionCheck(this.#fs, this.#root, name, queueId, compactedTo),
    );
  }
}

function roleOf(topic: string): Topic['role'] {
  if (!canBeFolder(topic)) return 'invalid';
  if (topic === SCHEDULE_TOPIC) return 'schedule';
  if (topic === TIMER_TOPIC) return 'timer';
  return topic.startsWith(REVIVE_TOPIC_PREFIX) ? 'revive' : 'plain';
}
