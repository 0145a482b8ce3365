// Delivers delayed messages. A producer chooses a delay level, by default from 18 levels between 1 s and 2 h. The
// message waits in SCHEDULE_TOPIC_XXXX, in queue `level - 1`, and is stored again in its own topic when it is due.
// Every queue is ordered by due time, so the progress of a level is one offset (delay-offsets.ts).
//
// A level sleeps until its next message is due. Twice a second, idle levels are checked for new messages. Due messages
// are read and stored in runs of up to 32 (delay-level.ts, delay-delivery.ts). An offset moves only when the deliveries
// before it are as durable as the flush mode promises.
//
// The due time is kept in the message's queue unit, computed when the message was stored. If `messageDelayLevel` is
// changed, a waiting message keeps its due time, unless that is further away than the level's new delay. In that case
// it is delivered immediately. Messages of a removed level stay where they are; each start logs them.
//
// About a thousand deliveries of a level may wait for the disk (`scheduleAsyncDeliverMaxPendingLimit` with
// `enableScheduleAsyncDeliver`). They are completed in order.
//
// RocketMQ's ScheduleMessageService differs. It polls each level ten times a second, repeats deliveries whose flush
// timed out, lets messages overtake a refused one in asynchronous mode, and retries undeliverable messages for ever.
// Here undeliverable messages are set aside, logged and counted.
//
// If you remove a level from `messageDelayLevel`, the messages of that level keep waiting, since the broker can't know
// whether they are still wanted.

import { BackOffs, errorText, RateLimitedWarning, type Timer, TimeSlice, viewOf } from '../../../common/index.ts';
import { RecordOutcome, RecordView, readRecord, toMessage, Verify } from '../../../message/index.ts';
import { MATCH_ALL } from '../../../protocol/filter/index.ts';
import { SCHEDULE_TOPIC } from '../../../protocol/index.ts';
import {
  after,
  GetMessageStatus,
  getStatusName,
  isLost,
  PutMessageStatus,
  parseDelayLevels,
  type Removal,
  type RetentionFloor,
} from '../../../store/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { OwnLog } from '../../base/own-log.ts';
import type { CancelledMessages } from './cancelled-messages.ts';
import { DelayDelivery, RETRY, type ScheduleDependencies } from './delay-delivery.ts';
import { DelayLevel, type PendingRun, RUN_MESSAGES } from './delay-level.ts';
import { DelayOffsets } from './delay-offsets.ts';

/** A time slice delivers at most this many messages, since writing and dispatching them follows in the same turn. */
const TURN_MESSAGES = 256;
/** At most this many deliveries of a level may wait for the disk, unless they are asynchronous. */
const MAX_PENDING = 1024;
/** The time in ms between two checks for new messages in idle levels. */
const POLL_INTERVAL_MS = 500;
/** A store time may lie this far in the future, after a small step of the clock or a failover to another machine. */
const MAX_SKEW_MS = 60_000;
/** No timer is set for longer than this, because the runtime's timers are limited to 31 bits. */
const MAX_WAIT_MS = 86_400_000;
/** One run reads at most this many bytes. */
const RUN_BYTES = 1024 * 1024;

export class ScheduleMessageService implements RetentionFloor {
  readonly name = 'the delay levels';
  readonly offsets: DelayOffsets;
  readonly log: OwnLog;
  readonly #configDeps: ConfigDependencies;
  readonly #deps: ScheduleDependencies;
  readonly #delays: readonly number[];
  readonly #levels: DelayLevel[] = [];
  #timers: Timer[] = [];
  #running = false;
  /** The slice that the levels share, if one has begun. Each waiting level gets at least one run per turn. */
  #slice: TimeSlice | undefined;
  /** Levels that continue in the next turn. */
  readonly #waiting: DelayLevel[] = [];
  readonly #delivery: DelayDelivery;
  readonly #warnings: RateLimitedWarning;

  constructor(configDeps: ConfigDependencies, deps: ScheduleDependencies) {
    this.offsets = new DelayOffsets(configDeps, deps);
    this.#configDeps = configDeps;
    this.#deps = deps;
    this.log = new OwnLog(deps.store);
    this.#delays = parseDelayLevels(deps.store.config.messageDelayLevel);
    this.#delivery = new DelayDelivery(configDeps, deps, this.log);
    this.#warnings = new RateLimitedWarning(configDeps.clock, configDeps.logger);
  }

  get cancelled(): CancelledMessages {
    return this.#delivery.cancelled;
  }

  /** Counts the messages set aside since startup: damaged ones, and those that no topic accepts. */
  get setAside(): number {
    return this.#delivery.setAside;
  }

  /** Returns whether all due messages have been delivered. */
  get isDone(): boolean {
    const now = this.#configDeps.clock.now();
    return this.#levels.every(({ busy, level, offset, pending, timer, wakeMs }) => {
      if (busy || pending > 0) return false;
      return timer === undefined
        ? this.#deps.store.maxOffsetInQueue(SCHEDULE_TOPIC, level - 1) <= offset
        : wakeMs > now;
    });
  }

  /** When the first of the sleeping levels wakes, or Infinity. */
  get nextDueMs(): number {
    return Math.min(...this.#levels.filter(({ timer }) => timer !== undefined).map(({ wakeMs }) => wakeMs));
  }

  get maxDelayLevel(): number {
    return this.#delays.length;
  }

  /** Returns the offset of a level's first message that is not delivered, durably or not. */
  nextOffset(level: number): number {
    return this.#levels[level - 1]?.offset ?? this.offsets.of(level);
  }

  /** Returns the delay of a level in ms, or 0 if the level doesn't exist. */
  delayOf(level: number): number {
    return this.#delays[level - 1] ?? 0;
  }

  /**
   * Reports, for the runtime information, the next offset and the end of the queue of each level that has delivered
   * something.
   */
  *progress(): Generator<{ level: number; offset: number; max: number }> {
    for (const [level, offset] of this.offsets.entries()) {
      yield { level, offset, max: this.#deps.store.maxOffsetInQueue(SCHEDULE_TOPIC, level - 1) };
    }
  }

  /** Counts the messages that retention wants to remove, although their delivery is not on disk yet. */
  needed(removal: Removal): number {
    let count = 0;
    for (const { topic, queueId, from, to } of removal.moves) {
      if (topic !== SCHEDULE_TOPIC || queueId >= this.#delays.length) continue;
      count += Math.max(0, to - Math.max(from, this.offsets.safeOf(queueId + 1)));
    }
    return count;
  }

  /** Corrects the loaded offsets and starts delivering. */
  start(): void {
    const { clock } = this.#configDeps;
    this.offsets.correct();
    this.#logLostLevels();
    this.#running = true;
    this.#levels.length = 0;
    for (let level = 1; level <= this.#delays.length; level++) {
      this.#levels.push(new DelayLevel(level, this.#delays[level - 1]!, this.offsets));
    }
    for (const level of this.#levels) this.#wakeAt(level, clock.now());
    this.#timers = [
      clock.every(POLL_INTERVAL_MS, () => this.#poll()),
      clock.every(this.#deps.config.flushDelayOffsetInterval, () => this.offsets.save()),
    ];
    this.offsets.persistIfChanged();
  }

  stop(): void {
    this.#running = false;
    for (const timer of this.#timers) timer.cancel();
    for (const level of this.#levels) level.timer?.cancel();
  }

  /** Drops the working state after `stop`. Reads and waits that end later have no effect. */
  forget(): void {
    for (const level of this.#levels.splice(0)) level.runs = [];
  }

  /** Resumes from the new end of the log after a truncation, which may have removed records that were already read. */
  logTruncated(): void {
    if (!this.#running) return this.offsets.correct();
    this.stop();
    this.forget();
    // The store is still busy with the truncation, so the first run must wait for the next turn.
    this.#slice = undefined;
    this.start();
  }

  /** Saves the exact offsets. It is called after the store has closed, when all deliveries are on disk. */
  async close(): Promise<void> {
    const { flushed } = this.log.watermarks;
    for (const level of this.#levels) {
      for (const run of level.runs) run.done ||= run.end <= flushed;
      level.settle(this.log.keptEnd);
    }
    await this.offsets.close();
  }

  /**
   * Logs messages in levels that `messageDelayLevel` no longer has. This is unlike RocketMQ, which says nothing of
   * them.
   */
  #logLostLevels(): void {
    const { store } = this.#deps;
    for (const queueId of store.queueIdsOf(SCHEDULE_TOPIC)) {
      if (queueId < this.#delays.length) continue;
      const from = Math.max(this.offsets.of(queueId + 1), store.minOffsetInQueue(SCHEDULE_TOPIC, queueId));
      const waiting = store.maxOffsetInQueue(SCHEDULE_TOPIC, queueId) - from;
      if (waiting <= 0) continue;
      this.#configDeps.logger.warn(
        `messageDelayLevel has ${this.#delays.length} levels: ${waiting} messages wait in level ${queueId + 1} until it is back`,
      );
    }
  }

  /** Wakes idle levels that have new messages. */
  #poll(): void {
    const now = this.#configDeps.clock.now();
    for (const level of this.#levels) {
      level.settle(this.log.keptEnd);
      if (level.timer !== undefined && now >= level.wakeMs) {
        // The wall clock was set ahead. The level's timer measures a duration, and so doesn't notice that.
        level.timer.cancel();
        level.timer = undefined;
      }
      if (level.busy || level.timer !== undefined) continue;
      if (this.#deps.store.maxOffsetInQueue(SCHEDULE_TOPIC, level.level - 1) > level.offset) this.#run(level);
    }
  }

  #wakeAt(level: DelayLevel, atMs: number): void {
    if (!this.#running) return;
    const { clock } = this.#configDeps;
    const waitMs = atMs - clock.now();
    if (waitMs <= 0) {
      if (this.#slice?.step(0) === false) this.#run(level);
      else this.#nextTurn(level);
      return;
    }
    level.wakeMs = atMs;
    level.timer = clock.after(Math.min(waitMs, MAX_WAIT_MS), () => {
      level.timer = undefined;
      this.#run(level);
    });
  }

  /** Continues in the next turn, so that other work can run. */
  #nextTurn(level: DelayLevel): void {
    level.busy = true;
    this.#waiting.push(level);
    if (this.#waiting.length > 1) return;
    this.#configDeps.clock.soon(() => {
      this.#slice = new TimeSlice(this.#configDeps.clock, TURN_MESSAGES);
      for (const one of this.#waiting.splice(0)) {
        one.busy = false;
        this.#run(one);
      }
    });
  }

  /** Ends a run. The level continues at `untilMs`, or sleeps until a new message arrives. */
  #rest(level: DelayLevel, untilMs?: number): void {
    level.busy = false;
    if (untilMs !== undefined) this.#wakeAt(level, untilMs);
  }

  #fail(level: DelayLevel, error: unknown): void {
    const name = `delay level ${level.level}`;
    this.#warnings.warn(name, `${name} cannot be read (${errorText(error)}); it is tried again`);
    this.#rest(level, this.#configDeps.clock.now() + BackOffs.QUICK.firstMs);
  }

  /** Reads the next messages of a level and delivers those that are due. */
  #run(level: DelayLevel): void {
    if (!this.#running || level.busy || this.#levels[level.level - 1] !== level) return;
    level.busy = true;
    try {
      this.#step(level)?.catch((error: unknown) => this.#fail(level, error));
    } catch (error) {
      this.#fail(level, error);
    }
  }

  #step(level: DelayLevel): Promise<void> | undefined {
    const { offset, readCount: maxMessages, result, units } = level;
    const queueId = level.level - 1;
    const cursor = this.#deps.store.cursor(result);
    const request = { topic: SCHEDULE_TOPIC, queueId, offset, maxMessages, maxBytes: RUN_BYTES, filter: MATCH_ALL };
    return after(cursor.select(request), () => {
      const next = result.nextBeginOffset;
      const isFound = result.status === GetMessageStatus.FOUND;
      const bytes = new Uint8Array(result.totalBytes);
      const listing = isFound ? cursor.units(SCHEDULE_TOPIC, queueId, offset, next - offset, units) : undefined;
      const copying = after(listing, () => cursor.copy(bytes, 0));
      return after(copying, (): undefined => {
        // During a wait, the service may have stopped, or a lost delivery may have rewound the level.
        if (!this.#running || this.#levels[queueId] !== level || level.offset !== offset) this.#nextTurn(level);
        else if (isFound) this.#deliver(level, bytes, next);
        else this.#nothingFound(level);
      });
    });
  }

  #nothingFound(level: DelayLevel): void {
    const { result } = level;
    const next = result.nextBeginOffset;
    const empty =
      result.status === GetMessageStatus.NO_MESSAGE_IN_QUEUE ||
      result.status === GetMessageStatus.NO_MATCHED_LOGIC_QUEUE ||
      result.status === GetMessageStatus.OFFSET_OVERFLOW_ONE;
    if (empty || next === level.offset) {
      this.#rest(level);
      return;
    }
    if (result.status !== GetMessageStatus.OFFSET_TOO_SMALL) {
      this.#delivery.setAside += Math.max(0, next - level.offset);
    }
    this.#configDeps.logger.warn(
      `delay level ${level.level}: nothing can be read at ${level.offset} (${getStatusName(result.status)}); it continues at ${next}`,
    );
    this.#slice?.step();
    level.advance(next, 0, 0);
    this.#rest(level, this.#configDeps.clock.now());
  }

  /**
   * Delivers the due messages among the records of `level.result`, whose data is in `bytes`. `next` is the queue offset
   * after them.
   */
  #deliver(level: DelayLevel, bytes: Uint8Array, next: number): void {
    const { result, units, offset: first } = level;
    const now = this.#configDeps.clock.now();
    const view = viewOf(bytes);
    const record = new RecordView();
    let unit = 0;
    let at = 0;
    let end = 0;
    let due = 0;
    let count = 0;
    let until = now;
    let reached = next;
    for (let i = 0; i < result.count; i++) {
      // Units without a record in the result point to damaged or deleted messages.
      while (unit < units.count && units.positions[unit] !== result.positions[i]) {
        this.#delivery.unreadable(level.level, first + unit++);
      }
      const offset = first + unit;
      const tag = unit < units.count ? units.tags[unit] : undefined;
      unit++;
      const size = result.sizes[i]!;
      const isRecord = readRecord(bytes, view, at, at + size, Verify.STRUCTURE, record) === RecordOutcome.RECORD;
      if (isRecord) {
        const dueMs = this.#dueTime(level, tag, record.storeTimestamp);
        // If a message is due further in the future than the level's whole delay, it is delivered immediately. Either
        // the clock was set far back, or the level was shortened.
        const skewMs = Math.min(MAX_SKEW_MS, Math.max(0, record.storeTimestamp - now));
        if (dueMs > now && dueMs <= now + level.delayMs + skewMs) {
          reached = offset;
          until = dueMs;
          break;
        }
        const wrote = this.#delivery.deliver(level.level, toMessage(bytes, record), offset);
        if (wrote === RETRY) {
          reached = offset;
          until = now + this.#retryMs(level);
          break;
        }
        level.tries = 0;
        if (wrote > 0) {
          end = Math.max(end, wrote);
          count++;
        }
      } else {
        this.#delivery.unreadable(level.level, offset);
      }
      at += size;
      due++;
    }
    if (reached === next) while (first + unit < next) this.#delivery.unreadable(level.level, first + unit++);
    level.readCount = due === result.count ? Math.min(RUN_MESSAGES, level.readCount * 2) : Math.max(1, due);
    this.#slice?.step(Math.max(1, count));
    const run = level.advance(reached, count, end);
    if (run !== undefined) this.#whenDurable(level, run);
    if (level.offset === reached) this.#goOn(level, until);
    // The store has lost deliveries meanwhile, and `#lost` has set the level back.
    else this.#rest(level, now + BackOffs.QUICK.firstMs);
  }

  /**
   * Returns when a message is due, in ms since 1970. Normally that is `tag`, the tags code of its queue unit. `tag` is
   * NaN if the unit points to an ext unit instead. The time is then computed from the store time, as RocketMQ does when
   * an ext unit is lost.
   */
  #dueTime(level: DelayLevel, tag: number | undefined, storeTimestamp: number): number {
    return tag === undefined || Number.isNaN(tag) ? storeTimestamp + level.delayMs : tag;
  }

  /** Returns the ms until a refused message is tried again. Asynchronous delivery waits as RocketMQ's doResend does. */
  #retryMs(level: DelayLevel): number {
    const { enableScheduleAsyncDeliver, scheduleAsyncDeliverMaxResendNum2Blocked } = this.#deps.config;
    level.tries++;
    if (!enableScheduleAsyncDeliver || level.tries <= scheduleAsyncDeliverMaxResendNum2Blocked) {
      return BackOffs.QUICK.firstMs;
    }
    return Math.min(level.tries * BackOffs.QUICK.firstMs, BackOffs.PATIENT.maxMs);
  }

  /** Continues at `untilMs`, unless too many deliveries wait for the disk. */
  #goOn(level: DelayLevel, untilMs: number): void {
    if (level.pending > this.#maxPending) level.heldUntilMs = untilMs;
    else this.#rest(level, untilMs);
  }

  get #maxPending(): number {
    const { enableScheduleAsyncDeliver, scheduleAsyncDeliverMaxPendingLimit } = this.#deps.config;
    return enableScheduleAsyncDeliver ? scheduleAsyncDeliverMaxPendingLimit : MAX_PENDING;
  }

  #whenDurable(level: DelayLevel, run: PendingRun): void {
    this.log.whenDurable(run.end, true, (status, reason) => {
      if (!level.runs.includes(run)) return;
      if (status === PutMessageStatus.PUT_OK) {
        this.#written(level, run);
      } else if (!isLost(status)) {
        this.#configDeps.logger.warn(`delay level ${level.level} waits for its deliveries to be durable: ${reason}`);
        this.#waitForFlush(level, run);
      } else {
        this.#configDeps.logger.warn(
          `delay level ${level.level}: deliveries were not stored and are repeated: ${reason}`,
        );
        this.#lost(level);
      }
    });
  }

  /**
   * Waits for deliveries whose flush or replication has timed out. They are already in the log, so storing them again
   * would deliver them twice. The delivered offset passes them only once they are confirmed.
   */
  #waitForFlush(level: DelayLevel, run: PendingRun): void {
    this.#configDeps.clock.after(BackOffs.QUICK.firstMs, () => {
      if (!this.#running || !level.runs.includes(run)) return;
      if (this.log.watermarks.flushed >= run.end) this.#written(level, run);
      else this.#waitForFlush(level, run);
    });
  }

  #written(level: DelayLevel, run: PendingRun): void {
    run.done = true;
    level.pending -= run.count;
    level.settle(this.log.keptEnd);
    const until = level.heldUntilMs;
    if (until === undefined || level.pending > this.#maxPending) return;
    level.heldUntilMs = undefined;
    // This runs inside a callback of the store, so new messages must wait for the next turn.
    if (until <= this.#configDeps.clock.now()) this.#nextTurn(level);
    else this.#rest(level, until);
  }

  /** The store has lost deliveries, so the level goes back to the first of them. */
  #lost(level: DelayLevel): void {
    level.rewind();
    // The current run continues from there by itself.
    if (level.busy && level.heldUntilMs === undefined) return;
    level.heldUntilMs = undefined;
    level.timer?.cancel();
    level.timer = undefined;
    this.#rest(level, this.#configDeps.clock.now() + BackOffs.QUICK.firstMs);
  }
}
