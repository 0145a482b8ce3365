// Processes one queue of the revive topic. Each round reads the new records, revives expired messages that were not
// acknowledged, and determines how far the position may move. One bad record doesn't stop the others: an invalid record
// is skipped and logged, and a check point that can't be handled now is stored again for later.

import { assert, nextTurn, TimeSlice, viewOf } from '../../../../common/index.ts';
import {
  type PopCheckPoint,
  PropertyBytes,
  PropertyTable,
  RecordOutcome,
  RecordView,
  readRecord,
  Verify,
} from '../../../../message/index.ts';
import { MATCH_ALL } from '../../../../protocol/filter/index.ts';
import { GetMessageStatus, GetResult, getStatusName, PutMessageStatus } from '../../../../store/index.ts';
import { decodePopRecord, Matcher, type OpenEntry, type OpenPoint } from '../matcher.ts';
import { GONE, MessageReviver } from './message-reviver.ts';
import { LATER, NEVER, type RetryPut } from './retry-put.ts';
import type { ReviveState } from './revive-state.ts';

/**
 * The limits of one read. They are small because all revive queues read in the same event-loop turn, and client
 * requests wait until all have finished.
 */
const READ_RECORDS = 64;
const READ_BYTES = 1024 * 1024;
/**
 * A check point normally arrives in the revive topic one second before the pop's invisible time ends. If it has more
 * than this many ms left, it goes back into the timer.
 */
const FAR_MS = 5000;
/**
 * At most this many messages are revived before the service yields to the event loop, because their retries are also
 * written and dispatched in the same turn of the loop.
 */
const SLICE_MESSAGES = 256;
/** A read buffer up to this size is reused for the next read. A larger buffer is freed. */
const MAX_KEPT_BYTES = 256 * 1024;
const NO_BYTES = Buffer.alloc(0);
const { TAGS, TIMER_DELIVER_MS: DELIVER_MS } = PropertyBytes;

export class ReviveQueue {
  readonly queueId: number;
  /** The queue offset of the next record to read. */
  scanned: number;
  readonly open: Matcher;
  readonly #state: ReviveState;
  readonly #put: RetryPut;
  readonly #reviver: MessageReviver;
  /** The time, in ms since 1970, up to which all due acknowledgements have been read from this revive queue. */
  #knownMs = 0;
  /**
   * The next goal of reading: once the revive queue has been read up to the offset `end`, all acknowledgements that
   * were due by `timeMs` are known.
   */
  #target: { readonly timeMs: number; readonly end: number } | undefined;
  readonly #result = new GetResult();
  /** This buffer is reused for every read. */
  #bytes: Buffer = NO_BYTES;
  readonly #record = new RecordView();
  readonly #properties = new PropertyTable();
  readonly #slice: TimeSlice;

  /**
   * `position` is the offset of the last record in the revive queue that has been fully handled, or -1 if there is
   * none. `maxOpen` limits the unfinished pops that are held in memory.
   */
  constructor(state: ReviveState, put: RetryPut, queueId: number, position: number, maxOpen?: number) {
    this.#state = state;
    this.#put = put;
    this.#slice = new TimeSlice(state.deps.clock, SLICE_MESSAGES);
    this.#reviver = new MessageReviver(state, put);
    this.queueId = queueId;
    this.scanned = position < 0 ? this.#firstOffset() : position + 1;
    this.open = new Matcher(state.deps.config.brokerName, maxOpen);
  }

  /**
   * Returns where to begin without a saved position. The records that have expired may all have been handled before the
   * position was lost, so they don't count as a loss.
   */
  #firstOffset(): number {
    const { deps, topic } = this.#state;
    const first: number = deps.store.minOffsetInQueue(topic, this.queueId);
    if (first > 0) {
      deps.logger.warn(
        `revive: queue ${this.queueId} of ${topic} has no saved position, and its records below ${first} have expired: ` +
          'it is unknown whether their pops were finished',
      );
    }
    return first;
  }

  /**
   * Returns the offset up to which all records of this revive queue have been handled, or -1 if none has. RocketMQ
   * saves its progress in the same form.
   */
  get position(): number {
    return this.open.neededFrom(this.scanned) - 1;
  }

  /** Returns the next offset of the queue, including records that are not dispatched yet. */
  get end(): number {
    return this.#state.deps.store.maxOffsetInQueue(this.#state.topic, this.queueId, false);
  }

  /** Returns the wall-clock time in ms at which the oldest expired pop was due, or `now` if there is none. */
  oldestMs(now: number): number {
    let oldest = now;
    for (const { points } of this.open.entries()) {
      for (const { reviveMs } of points) if (reviveMs < oldest) oldest = reviveMs;
    }
    return oldest;
  }

  /** The wall-clock time up to which all expired pops of this revive queue have been handled. */
  get doneMs(): number {
    return this.open.resumeAt === undefined ? this.oldestMs(this.#knownMs) : 0;
  }

  /** Returns whether there is nothing to do until a new record arrives. */
  get isIdle(): boolean {
    return this.open.size === 0 && this.open.resumeAt === undefined && this.scanned >= this.end;
  }

  /**
   * Reads the queue's new records, and revives the expired pops. The caller guarantees that all check points and
   * acknowledgements that were due by `storedMs` are in the revive topic. Returns whether there was anything to do.
   */
  async round(storedMs: number): Promise<boolean> {
    const end = this.end;
    if (this.#target === undefined && storedMs > this.#knownMs) this.#target = { timeMs: storedMs, end };
    if (this.isIdle) {
      this.#reachTarget();
      return false;
    }
    await this.#read(end);
    this.#reachTarget();
    await this.#revive();
    this.#rewind();
    return true;
  }

  #reachTarget(): void {
    if (this.#target === undefined || this.scanned < Math.min(this.#target.end, this.end)) return;
    this.#knownMs = this.#target.timeMs;
    this.#target = undefined;
  }

  // --- Read

  async #read(end: number): Promise<void> {
    const { clock, config } = this.#state.deps;
    const until = clock.monotonic() + config.reviveScanTime;
    while (this.#state.running && this.scanned < end && clock.monotonic() < until) {
      if (!(await this.#readSome())) return;
      if (this.scanned < end) await nextTurn(clock);
    }
  }

  /** Reads the next batch of records from the revive queue. Returns false if there is nothing to read now. */
  async #readSome(): Promise<boolean> {
    const { topic, counts } = this.#state;
    const { failStop, store } = this.#state.deps;
    const result = this.#result;
    const request = {
      topic,
      queueId: this.queueId,
      offset: this.scanned,
      maxMessages: READ_RECORDS,
      maxBytes: READ_BYTES,
      filter: MATCH_ALL,
    };
    const cursor = store.cursor(result);
    await cursor.select(request);
    const next = result.nextBeginOffset;
    if (result.status !== GetMessageStatus.FOUND) return this.#skip(next);
    assert(next > this.scanned, 'a revive queue is read in the order of its offsets', failStop);
    if (result.totalBytes > this.#bytes.length) this.#bytes = Buffer.allocUnsafe(result.totalBytes);
    const bytes = this.#bytes;
    await cursor.copy(bytes, 0);
    const view = viewOf(bytes);
    const record = this.#record;
    let read = 0;
    for (let at = 0; at < result.totalBytes; at += record.totalSize) {
      if (readRecord(bytes, view, at, result.totalBytes, Verify.STRUCTURE, record) !== RecordOutcome.RECORD) break;
      read++;
      this.#take(bytes, record);
    }
    const missing = next - this.scanned - read;
    if (missing > 0) {
      counts.setAside += missing;
      this.#state.logLoss(`${missing} records of queue ${this.queueId} from ${this.scanned} on cannot be read`);
    }
    if (bytes.length > MAX_KEPT_BYTES) this.#bytes = NO_BYTES;
    this.scanned = next;
    return true;
  }

  /** Skips records that are deleted or corrupt. */
  #skip(next: number): boolean {
    if (next <= this.scanned) return false;
    const { status } = this.#result;
    if (status !== GetMessageStatus.OFFSET_TOO_SMALL) this.#state.counts.setAside += next - this.scanned;
    this.#state.logLoss(
      `queue ${this.queueId} cannot be read at ${this.scanned} (${getStatusName(status)}); it continues at ${next}`,
    );
    this.scanned = next;
    return true;
  }

  #take(bytes: Buffer, record: RecordView): void {
    const { counts } = this.#state;
    const { config, logger, stats } = this.#state.deps;
    const { bodyEnd, bodyStart, queueOffset: offset } = record;
    const properties = this.#properties;
    properties.read(bytes, record.propertiesStart, record.propertiesEnd);
    const tag = properties.get(TAGS);
    const read = decodePopRecord(tag, bytes, bodyStart, bodyEnd);
    if ('fault' in read) return this.#setAside(offset, read.fault);
    if (config.enablePopLog) {
      logger.info(
        `revive: queue ${this.queueId} offset ${offset} is ${tag}: ${bytes.toString('utf8', bodyStart, bodyEnd)}`,
      );
    }
    if ('ck' in read) {
      counts.checkPoints++;
      stats.events?.reviveRead(read.ck, 'CK', this.queueId);
      return this.open.add(read.ck, offset, record.physicalOffset);
    }
    counts.acks++;
    stats.events?.reviveRead(read.ack, 'ACK', this.queueId);
    if (this.open.acknowledge(read.ack, read.offsets)) return;
    const dueMs = Number(properties.get(DELIVER_MS));
    this.open.keepEarly(read.ack, read.offsets, offset, Number.isSafeInteger(dueMs) ? dueMs : record.storeTimestamp);
  }

  #setAside(offset: number, reason: string): void {
    this.#state.counts.setAside++;
    this.#state.logLoss(`record ${offset} of queue ${this.queueId} is set aside, ${reason.slice(0, 300)}`);
  }

  // --- Revive

  /**
   * Revives the expired pops in the order of the queue, and stops at the first pop that can't be finished yet. So the
   * saved position can pass every finished pop, and a restart doesn't handle it again.
   */
  async #revive(): Promise<void> {
    const puts: Put[] = [];
    const done: OpenEntry[] = [];
    this.#slice.begin();
    try {
      for (const entry of [...this.open.entries()]) {
        if (!this.#state.running) break;
        if (entry.early !== undefined) {
          if (!this.#forgetUnmatched(entry)) break;
          continue;
        }
        done.push(entry);
        if (!(await this.#reviveEntry(entry, puts))) break;
      }
    } finally {
      await this.#settle(puts);
      for (const entry of done) this.open.settle(entry);
    }
  }

  /**
   * Drops an acknowledgement whose check point didn't come in time: the pop was already finished, or never existed.
   * Returns false if the check point may still come.
   */
  #forgetUnmatched(entry: OpenEntry): boolean {
    if (entry.earlyMs > this.#knownMs) return false;
    this.#state.counts.strays++;
    this.open.delete(entry);
    return true;
  }

  /** Revives the expired messages of one pop. Returns false if the pop can't be finished yet. */
  async #reviveEntry(entry: OpenEntry, puts: Put[]): Promise<boolean> {
    const { clock } = this.#state.deps;
    const farMs = Math.max(clock.now(), this.#knownMs) + FAR_MS;
    for (const point of entry.points) {
      if (point.pending.length === 0) continue;
      if (point.reviveMs > this.#knownMs) {
        // A check point that is due soon is left for the next pass, together with those behind it. A check point that
        // is due far in the future is stored in the timer again, so that it does not block the check points behind it.
        if (point.reviveMs <= farMs || !this.#putLater(point, [...point.pending], false, puts)) return false;
        continue;
      }
      if (point.ck.isLease && this.#state.deps.leases.protectedAt(point.ck.popTime, this.#knownMs)) return false;
      const dropped = this.#reviver.whyDropped(point.ck, point.physicalOffset);
      if (dropped !== undefined) this.#drop(point, dropped);
      else if (!(await this.#revivePoint(point, puts))) return false;
      if (this.#slice.step()) await this.#slice.next();
    }
    return true;
  }

  #drop(point: OpenPoint, reason: string): void {
    this.#state.counts.dropped++;
    this.#state.logDropped(point.ck, point.pending, reason);
    // If the topic was deleted and created again since the pop, these messages are not tracked for the new topic, so
    // there is nothing to remove.
    if (point.physicalOffset >= this.#state.deps.store.deletedBelow(point.ck.topic)) {
      this.#endInFlight(point.ck, point.pending);
    }
    point.pending.length = 0;
  }

  /**
   * Stops counting messages as in flight when they are given up on. RocketMQ goes on counting them, until
   * popInflightMessageThreshold blocks their queue.
   */
  #endInFlight(ck: PopCheckPoint, offsets: readonly number[]): void {
    for (const offset of offsets) this.#state.endInFlight(ck, offset);
  }

  /**
   * Stores retries for the unacknowledged messages of a check point. Returns false if the store accepts nothing at the
   * moment.
   */
  async #revivePoint(point: OpenPoint, puts: Put[]): Promise<boolean> {
    const { ck } = point;
    const gone: number[] = [];
    const failed: number[] = [];
    let taken = true;
    for (const offset of [...point.pending]) {
      if (this.#slice.step()) await this.#slice.next();
      const end = await this.#reviver.revive(ck, offset);
      if (end === LATER) {
        taken = false;
        break;
      }
      if (end === NEVER) failed.push(offset);
      else remove(point.pending, offset);
      if (end === GONE) gone.push(offset);
      else if (end > 0) puts.push({ point, messages: [offset], end, revived: true });
    }
    if (gone.length > 0) {
      this.#state.counts.gone += gone.length;
      this.#endInFlight(ck, gone);
      this.#state.logGone(ck, gone);
    }
    if (failed.length > 0 && taken) taken = this.#putLater(point, failed, true, puts);
    return taken;
  }

  /**
   * Stores a check point again for its unfinished messages. Returns false if the store accepts nothing at the moment.
   */
  #putLater(point: OpenPoint, messages: number[], failed: boolean, puts: Put[]): boolean {
    const { counts } = this.#state;
    const isExhausted = failed && this.#put.isExhausted(point.ck);
    const end = isExhausted ? NEVER : this.#put.putAgain(point.ck, messages, this.queueId, failed);
    if (end === LATER) return false;
    for (const offset of messages) remove(point.pending, offset);
    if (end === NEVER) {
      counts.dropped++;
      this.#endInFlight(point.ck, messages);
      const reason = isExhausted ? 'no try has succeeded' : 'their time is further ahead than the timer can see';
      this.#state.logLostMessages(point.ck, messages, reason);
      return true;
    }
    counts.rePut++;
    puts.push({ point, messages, end, revived: false });
    return true;
  }

  /**
   * Waits until the appended retries and check points are written. If a write has failed, the affected messages become
   * pending again, and a later round handles them.
   */
  async #settle(puts: readonly Put[]): Promise<void> {
    const { log } = this.#state.deps.checkPoints;
    const { counts, warnings } = this.#state;
    const end = puts.reduce((latest, put) => Math.max(latest, put.end), 0);
    let written = end;
    if (end > 0) {
      const [status, reason] = await new Promise<[PutMessageStatus, string]>((resolve) =>
        log.whenDurable(end, false, (...outcome) => resolve(outcome)),
      );
      if (status !== PutMessageStatus.PUT_OK) {
        warnings.warn('lost', `revived messages are not written and are put again: ${reason}`);
        written = log.watermarks.committed;
      }
    }
    for (const { point, messages, end: at, revived } of puts) {
      if (at > written) point.pending.push(...messages);
      else if (revived) {
        counts.revived += messages.length;
        this.#state.deps.stats.events?.revived(point.ck, messages.length);
      }
    }
  }

  /**
   * Moves the read position back to the records that were skipped because too many unfinished pops were in memory, once
   * there is room again.
   */
  #rewind(): void {
    const { resumeAt } = this.open;
    if (resumeAt === undefined || !this.open.hasRoom) return;
    this.open.resumeAt = undefined;
    this.scanned = resumeAt;
    this.#knownMs = 0;
    this.#target = undefined;
  }
}

interface Put {
  readonly point: OpenPoint;
  readonly messages: number[];
  readonly end: number;
  readonly revived: boolean;
}

function remove(list: number[], value: number): void {
  const at = list.indexOf(value);
  if (at >= 0) list.splice(at, 1);
}
