// One attempt to rebuild the tables of popped, unfinished messages. It reads the stored records in the order in which
// records move between these places, so that a record which moves meanwhile is not missed:
//
//   kvStore ─► timer ─► revive topic       check points, minus their acknowledgements
//   timer, delay levels                    delayed retries
//
// Only the records that these services have yet to handle are read, so the cost does not grow with the log.
//
// The records are matched as a stream, so the memory needed is proportional to the number of unfinished messages.
// Whatever the invisible time, a check point is due one second before its acknowledgements. So a finished pop stays in
// memory only while the records of that second are read.
//
// An acknowledgement can also be read before its check point, because the check point may have moved to the revive
// topic meanwhile, or may be there twice after a crash. Remembering every acknowledgement for this case would take
// memory for each finished pop. Instead, a second pass applies the acknowledgements again to the check points that
// remain after the first pass.

import { type BaseDependencies, bufferOf, getOrCreate, innerMap, TimeSlice } from '../../../common/index.ts';
import { CK_TAG, type PopCheckPoint, PropertyName, type StoredMessage } from '../../../message/index.ts';
import { isRetryTopic, isReviveTopic, REVIVE_GROUP, SCHEDULE_TOPIC } from '../../../protocol/index.ts';
import { isDeletedRetry } from '../../base/deleted-retries.ts';
import { batchesFrom } from '../../base/queue-batches.ts';
import { deleteKey } from '../../produce/timer/timer-put.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { deliveryKey } from '../popped/tracker.ts';
import { type DelayServices, delayedEntryOf, recordIdOf } from './delayed-retries.ts';
import { deletionAfter, isForeign, type PopTables, whyDropped } from './dropped-pops.ts';
import { Job, type JobHandle, Place } from './job.ts';
import { MAX_TRACKED, Step } from './job-table.ts';
import { checkPointOf, decodeRow } from './kv/pop-row.ts';
import type { PopRows } from './kv/pop-rows.ts';
import { decodePopRecord, Matcher, makesSense, type OpenPoint } from './matcher.ts';
import type { PopQueues } from './pop-queues.ts';
import type { RevivePut } from './revive-put.ts';
import { reviveTopicsOf } from './revive-topics.ts';

export interface RebuildDependencies extends BaseDependencies, PopTables, DelayServices {
  readonly queues: PopQueues;
  readonly revive: RevivePut;
  readonly rows: PopRows | undefined;
}

/**
 * A rebuild holds at most this many unfinished pops of one group from one revive queue. That is more than MAX_TRACKED,
 * the limit for one queue of a topic, because these pops may come from several queues.
 */
const MAX_MATCHED = 4 * MAX_TRACKED;
/**
 * The pops that are recorded in RocksDB (kvStore) have no revive queue, so they are collected under this made-up queue
 * id.
 */
const ROWS = -1;

export class RebuildAttempt {
  isCancelled = false;
  /** The groups that have more popped, unfinished messages than the tables can hold. */
  readonly full: Set<string> = new Set();
  readonly #groups: ReadonlySet<string> | undefined;
  readonly #deps: RebuildDependencies;
  readonly #slice: TimeSlice;
  /**
   * The objects that match check points with their acknowledgements, by group and then by the id of the revive queue.
   */
  readonly #matchers = new Map<string, Map<number, Matcher>>();
  /**
   * The deliveries that have ended during this rebuild, by `deliveryKey`. Their check points may still be read, and
   * their messages must not be tracked as unfinished again.
   */
  readonly #ended = new Set<string>();
  readonly #startMs: number;
  #phase: 'rows' | 'first pass' | 'second pass' = 'rows';

  /** If `groups` is given, only those groups' tables of unfinished messages are rebuilt. */
  constructor(deps: RebuildDependencies, groups?: ReadonlySet<string>) {
    this.#deps = deps;
    this.#groups = groups;
    this.#slice = new TimeSlice(deps.clock);
    this.#startMs = deps.clock.now();
  }

  covers(group: string): boolean {
    return this.#groups?.has(group) ?? true;
  }

  ended(queue: GroupQueue, handle: JobHandle, offsets: readonly number[], isAcknowledged: boolean): void {
    const { group, queueId, topic } = queue;
    if (!this.covers(group)) return;
    const { popTime, reviveQueueId, startOffset } = handle;
    const pop = { group, topic, queueId, popTime, startOffset, brokerName: undefined };
    for (const [id, matcher] of this.#matchers.get(group) ?? []) {
      if (id === ROWS) for (const offset of offsets) matcher.acknowledge({ ...pop, startOffset: offset }, [offset]);
      else if (id === (reviveQueueId ?? id)) matcher.acknowledge(pop, offsets);
    }
    if (this.#phase === 'second pass') return;
    // An acknowledged pop that was made during the rebuild is not remembered, since there can be any number of such
    // pops. That is safe: if its check point is in this log, its acknowledgements are too, and the rebuild will read
    // them. By contrast, the acknowledgements of an older pop may go to another broker, and in kvStore they leave no
    // record.
    if (isAcknowledged && popTime > this.#startMs && this.#phase !== 'rows') return;
    for (const offset of offsets) this.#ended.add(deliveryKey(queue, offset, popTime));
  }

  /**
   * Reads the stored records, and fills the tables of popped, unfinished messages.
   * @throws if a record can't be read now, or if this attempt is cancelled
   */
  async run(): Promise<void> {
    const { config, offsets, queues, rows, schedule, store, topics } = this.#deps;
    // The positions of the revive service are copied at the start. Otherwise the service could move past an
    // acknowledgement whose check point has already been read here, and the rebuild would miss that acknowledgement.
    const positions = new Map(
      reviveTopicsOf(this.#deps).map((topic) => [topic, new Map(offsets.find(REVIVE_GROUP, topic)?.committed)]),
    );
    const { wrote } = store.watermarks;
    // All delayed retries are forgotten and read again. A truncation may have removed some of them, and the JobTable
    // has no log position by which to tell which.
    for (const { group, jobs } of queues.all())
      if (this.covers(group)) jobs.endDelayedRetriesIf(Step.FORGET, () => true);
    await rows?.scanAll((_, value) => {
      const row = decodeRow(Buffer.from(value));
      const ck = row && checkPointOf(row, config.brokerName);
      if (ck !== undefined && makesSense(ck)) this.#addPoint(ROWS, ck, wrote);
    });
    this.#phase = 'first pass';
    await this.#pass(positions, (topic) => isReviveTopic(topic) || isPopRetryTopic(topic));
    this.#phase = 'second pass';
    await this.#endCancelledRetries();
    const hasRetries = [...topics.names()].some(isPopRetryTopic);
    for (const queueId of hasRetries ? store.queueIdsOf(SCHEDULE_TOPIC) : []) {
      await this.#read(batchesFrom(store, SCHEDULE_TOPIC, queueId, schedule.nextOffset(queueId + 1)));
    }
    if (this.#allMatchers().some(([id, { size }]) => id !== ROWS && size > 0))
      await this.#pass(positions, isReviveTopic);
    await this.#enterAll();
  }

  #allMatchers(): Array<[reviveQueueId: number, matcher: Matcher]> {
    return [...this.#matchers.values()].flatMap((ofGroup) => [...ofGroup]);
  }

  /**
   * Removes the delayed retries that have been cancelled. This is a separate step, because a cancellation may be read
   * before or after its retry.
   */
  async #endCancelledRetries(): Promise<void> {
    const { config, queues, timer } = this.#deps;
    for (const { jobs, topic } of queues.all()) {
      for (const [id, retry] of jobs.delayedRetries()) {
        const key = deleteKey(config, topic, recordIdOf(retry) ?? '');
        const isRecalled = retry.level === 0 && timer.isRecalled(retry.slotMs, key);
        if (isRecalled) jobs.change(Step.RECALL, id, retry, undefined);
        if (this.#slice.step()) await this.#slice.next();
      }
    }
  }

  /**
   * Reads the timer's records for the wanted topics, and then the check points and acknowledgements in the revive topics,
   * after the position that `positions` has for each topic and queue.
   */
  async #pass(
    positions: ReadonlyMap<string, ReadonlyMap<number, number>>,
    isWanted: (topic: string) => boolean,
  ): Promise<void> {
    const { store, timer } = this.#deps;
    await this.#read(timer.pending({ has: isWanted }));
    for (const [topic, ofTopic] of positions) {
      for (const queueId of store.queueIdsOf(topic)) {
        await this.#read(batchesFrom(store, topic, queueId, (ofTopic.get(queueId) ?? -1) + 1));
      }
    }
  }

  async #read(batches: AsyncIterable<StoredMessage[]>): Promise<void> {
    for await (const batch of batches) {
      if (this.#slice.step(Math.max(1, batch.length))) await this.#slice.next();
      this.#check();
      for (const record of batch) this.#take(record);
    }
  }

  #check(): void {
    if (this.isCancelled) throw new Error('the rebuild is cancelled');
  }

  #take(record: StoredMessage): void {
    const { queues, store, timer } = this.#deps;
    const { physicalOffset, properties, topic } = record;
    if (isReviveTopic(topic)) return this.#match(record.queueId, record);
    const realTopic = properties.get(PropertyName.REAL_TOPIC) ?? topic;
    if (isReviveTopic(realTopic)) return this.#match(Number(properties.get(PropertyName.REAL_QID)), record);
    if (!isRetryTopic(realTopic)) return;
    const recalled = properties.get(PropertyName.TIMER_DEL_UNIQKEY);
    if (recalled !== undefined) return timer.recalled(Number(properties.get(PropertyName.TIMER_OUT_MS)), recalled);
    if (isDeletedRetry(store, realTopic, physicalOffset)) return;
    const entry = delayedEntryOf(this.#deps, record);
    if (entry === undefined || !this.covers(entry.queue.group)) return;
    const { jobs } = queues.of(realTopic, entry.queue.group, entry.queue.queueId);
    if (!jobs.change(Step.FIND, entry.id, undefined, entry.retry)) this.full.add(entry.queue.group);
  }

  /**
   * Passes a check point or an acknowledgement to its matcher. Invalid records are ignored here, because the revive
   * service reports them.
   */
  #match(reviveQueueId: number, { body, physicalOffset, properties }: StoredMessage): void {
    const tag = properties.get(PropertyName.TAGS);
    if (!(reviveQueueId >= 0) || (tag === CK_TAG && this.#phase === 'second pass')) return;
    const read = decodePopRecord(tag, bufferOf(body), 0, body.length);
    if ('ck' in read) this.#addPoint(reviveQueueId, read.ck, physicalOffset);
    else if ('ack' in read) this.#matchers.get(read.ack.group)?.get(reviveQueueId)?.acknowledge(read.ack, read.offsets);
  }

  #addPoint(reviveQueueId: number, ck: PopCheckPoint, physicalOffset: number): void {
    if (
      !this.covers(ck.group) ||
      isForeign(this.#deps, ck) ||
      deletionAfter(this.#deps, ck, physicalOffset) !== undefined
    )
      return;
    const { brokerName } = this.#deps.config;
    const matcher = getOrCreate(
      innerMap(this.#matchers, ck.group),
      reviveQueueId,
      () => new Matcher(brokerName, MAX_MATCHED),
    );
    matcher.add(ck, 0, physicalOffset);
    if (matcher.resumeAt !== undefined) this.full.add(ck.group);
  }

  async #enterAll(): Promise<void> {
    for (const [reviveQueueId, matcher] of this.#allMatchers()) {
      for (const entry of matcher.entries()) {
        this.#check();
        for (const point of entry.points) this.#enter(reviveQueueId, point);
        matcher.delete(entry);
        if (this.#slice.step()) await this.#slice.next();
      }
    }
    this.#check();
  }

  #enter(reviveQueueId: number, { ck, pending, physicalOffset }: OpenPoint): void {
    const { clock, queues, store } = this.#deps;
    const { group, popTime, queueId, topic } = ck;
    if (!store.hasQueue(topic, queueId) || whyDropped(this.#deps, ck, physicalOffset, clock.now()) !== undefined)
      return;
    const { jobs } = queues.of(topic, group, queueId);
    const isRow = reviveQueueId === ROWS;
    const job = new Job(ck, isRow ? 0 : reviveQueueId, isRow ? Place.ROW : Place.CHECK_POINT, physicalOffset);
    const { handle } = job;
    for (const offset of pending) {
      const hasEnded = this.#ended.size > 0 && this.#ended.has(deliveryKey(ck, offset, popTime));
      // A pop that this master has made is in the table already.
      if (hasEnded || jobs.all(offset).some((other) => other.place !== Place.QUEUE && other.hasHandle(handle)))
        continue;
      if (!jobs.change(Step.FIND, offset, undefined, job)) this.full.add(group);
    }
  }
}

/** The name of a retry topic of pops has "_" or "+" between the group and the topic. */
function isPopRetryTopic(topic: string): boolean {
  return isRetryTopic(topic) && /[_+]/.test(topic);
}
