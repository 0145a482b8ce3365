// Dispatch (which RocketMQ calls "reput") reads the log in order, up to the confirmed offset. Each record goes to its
// queues (queue-dispatch.ts) and to the index. Recovery and the running broker share this code, so it always parses the
// stored bytes.
//
//   |------ dispatched ------|·· to do ··| confirmed        indexed <= dispatched (the index may lag)
//
// If the index fails, the queues go on, and the index catches up later. The log's bytes stay in memory until queues and
// index have them; if too many wait, sends are refused. Bytes that wait for replicas may leave the memory, and are then
// read back from the disk (log-window.ts).

import { assert, errorText, type FailStop, RETRY_MS } from '../../../common/index.ts';
import { isCounted, RecordOutcome, RecordView, readFrame, SysFlag, Verify } from '../../../message/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import { keyHash } from '../index-file/index.ts';
import { TimeOrder } from '../time-order/index.ts';
import { type DispatchTopic, DispatchTopics } from './dispatch-topics.ts';
import { LogWindow } from './log-window.ts';
import { QueueDispatch, type QueueDispatchDependencies, type QueueObserver } from './queue-dispatch.ts';
import { RecordProperties } from './record-properties.ts';

/** The part of the index that dispatch uses. Hashes are absolute values of Java's hash of `topic#key`. */
export interface KeyIndex {
  /** Returns false if the index already has the message's keys. */
  beginMessage(physicalOffset: number): boolean;
  putKey(hash: number, physicalOffset: number, storeTimestamp: number): void;
}

export interface DispatcherDependencies extends QueueDispatchDependencies {
  readonly failStop: FailStop;
  /** Returns the physical offset below which records belong to a deleted topic of this name. */
  deletedBelow: (topic: string) => number;
  /** Undefined if the index is turned off. */
  index: KeyIndex | undefined;
  /** Where store times step back in the log, as an earlier run has saved it. Dispatch adds to it. */
  times?: TimeOrder;
}

/** Is told what dispatch does. The start has one observer, and the running store has another. */
export interface DispatchObserver extends QueueObserver {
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
  readonly times: TimeOrder;

  /** The last record that `run` has dispatched ends here. Unlike `dispatched`, this does not pass over fillers. */
  recordsEnd = 0;
  #observer: DispatchObserver = {};

  readonly #window: LogWindow;
  readonly #indexWindow: LogWindow;
  readonly #deps: DispatcherDependencies;
  readonly #topics: DispatchTopics;
  readonly #queues: QueueDispatch;
  readonly #record = new RecordView();
  readonly #properties = new RecordProperties();
  #indexRetryAt = 0;
  /**
   * The end of the next record, if dispatch has stopped because only a part of that record is confirmed. That happens
   * with a Java slave, which can report an offset inside a record.
   */
  #waitsFor = 0;

  constructor(deps: DispatcherDependencies) {
    this.#deps = deps;
    this.times = deps.times ?? new TimeOrder();
    this.#topics = new DispatchTopics(deps.queueStores.queues, deps.deletedBelow);
    this.#queues = new QueueDispatch(deps, this.#topics, this.#properties);
    this.#window = new LogWindow(deps.clock, deps.logger, () => this.#observer.onRead?.());
    this.#indexWindow = new LogWindow(deps.clock, deps.logger, () => this.#observer.onRead?.());
  }

  /** Returns a second dispatcher for the same queues, without the index, that hides records by `deletedBelow`. */
  forQueuesOnly(deletedBelow: (topic: string) => number): LogDispatcher {
    return new LogDispatcher({ ...this.#deps, deletedBelow, index: undefined, times: new TimeOrder() });
  }

  /** Replaces the observer. */
  observe(observer: DispatchObserver): void {
    this.#observer = observer;
    this.#queues.observer = observer;
  }

  /** Returns the number of values in INNER_ properties that dispatch has ignored, because they were invalid. */
  get ignoredProperties(): number {
    return this.#queues.ignoredProperties;
  }

  /** Continues at `offset`: everything below is dispatched. An index that lags still has to catch up. */
  startAt(offset: number): void {
    this.indexed = this.indexed < this.dispatched || this.#indexRetryAt !== 0 ? Math.min(this.indexed, offset) : offset;
    this.dispatched = offset;
    this.recordsEnd = 0;
    this.#waitsFor = 0;
    this.times.truncate(offset);
    this.lastPhysicalOffset = Math.min(this.lastPhysicalOffset, offset);
  }

  /** Everything below this offset is in both the queues and the index. */
  get doneOffset(): number {
    return Math.min(this.dispatched, this.indexed);
  }

  /** Returns whether every whole record below `confirmed` is dispatched, as far as the disk can be read. */
  hasReached(confirmed: number): boolean {
    return this.dispatched >= confirmed || this.#waitsFor > confirmed || this.#window.hasFailed;
  }

  /**
   * Dispatches up to `confirmed`, at most about `budget` bytes. Returns true if the budget has run out, so that it
   * should run again at once.
   */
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
        assert(
          outcome === RecordOutcome.RECORD,
          'a record that this process wrote cannot be read',
          this.#deps.failStop,
        );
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
    const topic = this.#topics.find(bytes, record.topicStart, record.topicEnd);
    // Infinity marks a topic whose name can't be a folder. Its records get no unit, and `doctor` names them.
    if (topic.deletedBelow === Number.POSITIVE_INFINITY) return this.#queues.setAside(topic, record);
    this.#properties.scan(bytes, record.propertiesStart, record.propertiesEnd);
    if (isCounted(record.sysFlag)) this.#queues.add(bytes, record, topic);
    this.lastStoreTimestamp = record.storeTimestamp;
    this.lastPhysicalOffset = record.physicalOffset;
    this.times.note(record.physicalOffset, record.storeTimestamp);
    // The index takes records only in order, so none may overtake one that has failed.
    if (toIndex && this.#indexRetryAt === 0 && this.#deps.index !== undefined) this.#index(bytes, record, topic);
  }

  /** Notes, during recovery, a record that is already in the queues and the index. */
  skipRecord(record: RecordView): void {
    this.lastStoreTimestamp = record.storeTimestamp;
    this.lastPhysicalOffset = record.physicalOffset;
  }

  /** Called after topics were deleted or the log was truncated. */
  forgetTopics(): void {
    this.#topics.forgetTopics();
  }

  /** Called after queues were removed. */
  forgetQueues(): void {
    this.#topics.forgetQueues();
  }

  #advance(position: number): void {
    if (this.indexed === this.dispatched && this.#indexRetryAt === 0) this.indexed = position;
    this.dispatched = position;
  }

  #index(bytes: Uint8Array, record: RecordView, topic: DispatchTopic): void {
    const index = this.#deps.index!;
    if ((record.sysFlag & SysFlag.TRANSACTION_MASK) === SysFlag.TRANSACTION_ROLLBACK) return;
    const properties = this.#properties;
    const offset = record.physicalOffset;
    const time = record.storeTimestamp;
    try {
      if (!index.beginMessage(offset)) return;
      if (properties.uniqKeyEnd > properties.uniqKeyStart) {
        index.putKey(keyHash(topic.keySeed, bytes, properties.uniqKeyStart, properties.uniqKeyEnd), offset, time);
      }
      let start = properties.keysStart;
      while (start < properties.keysEnd) {
        let end = start;
        while (end < properties.keysEnd && bytes[end] !== 0x20) end++;
        if (end > start) index.putKey(keyHash(topic.keySeed, bytes, start, end), offset, time);
        start = end + 1;
      }
      if (properties.tagsEnd > properties.tagsStart)
        index.putKey(keyHash(topic.tagSeed, bytes, properties.tagsStart, properties.tagsEnd), offset, time);
    } catch (error) {
      this.#deps.logger.error(
        `the index cannot take keys (${errorText(error)}); queues continue, the index is tried again`,
      );
      // Recovery does not advance `indexed`, so the place to continue at is noted here.
      this.indexed = record.frameOffset;
      this.#indexRetryAt = this.#deps.clock.monotonic() + RETRY_MS;
    }
  }

  /** After a failure of the index, indexes the records that have gone into the queues meanwhile. */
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
        const topic = this.#topics.find(chunk.bytes, this.#record.topicStart, this.#record.topicEnd);
        this.#properties.scan(chunk.bytes, this.#record.propertiesStart, this.#record.propertiesEnd);
        this.#index(chunk.bytes, this.#record, topic);
        if (this.#indexRetryAt !== 0) return;
      }
      this.indexed += this.#record.frameSize;
    }
  }
}
