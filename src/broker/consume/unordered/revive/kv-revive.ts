// Revives the popped messages that are noted in kvStore (RocksDB): when the time of a row is up, its message is copied
// to the retry topic. An operator can also export all rows, which turns each into a check point in the log. In both
// cases the row is deleted only when the new record is synced. RocketMQ's PopConsumerService doesn't wait for that
// sync.

import { errorText, type Timer, TimeSlice, WorkQueue } from '../../../../common/index.ts';
import { Job, Place } from '../job.ts';
import type { KvPut } from '../kv/kv-put.ts';
import { checkPointOf, dueOf, type PopRow, timeKey, timeOfKey } from '../kv/pop-row.ts';
import type { FoundRow } from '../kv/pop-rows.ts';
import { MAX_AHEAD_MS } from '../revive-put.ts';
import { DONE, GONE, MessageReviver } from './message-reviver.ts';
import { LATER, NEVER, type RetryPut } from './retry-put.ts';
import type { ReviveState } from './revive-state.ts';

/**
 * The pause between two scans of RocksDB for popped messages whose invisible time is over. This and the next two values
 * are RocketMQ's.
 */
const ROUND_MS = 500;
/** A popped message is revived only once this many ms have passed since its deadline. */
const GRACE_MS = 50;
/** The seconds to wait after the first, second and each further failure to store the retry of a message. */
const BACK_OFF_S = [10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200];
/** After reviving or exporting at most this many popped messages, the service yields to the event loop. */
const TURN_ROWS = 128;

export class KvRevive {
  /**
   * The wall-clock time up to which all expired pops in RocksDB have been handled. It is undefined unless this is a
   * master.
   */
  doneMs: number | undefined;
  readonly #state: ReviveState;
  readonly #put: KvPut;
  readonly #retries: RetryPut;
  readonly #reviver: MessageReviver;
  /**
   * The keys of the RocksDB rows that a retry or a check point in the log has replaced. Each row is deleted once the
   * log is synced up to `end`.
   */
  #moved: Array<{ key: Buffer; end: number }> = [];
  #timer: Timer | undefined;
  /**
   * Runs the scans for expired pops and the exports of pops to the log one after the other, so that they never overlap.
   */
  readonly #work = new WorkQueue();

  constructor(state: ReviveState, retries: RetryPut, put: KvPut) {
    this.#state = state;
    this.#put = put;
    this.#retries = retries;
    this.#reviver = new MessageReviver(state, retries);
    state.deps.store.watchLog({
      truncated: (offset) => {
        this.#moved = this.#moved.filter(({ end }) => end <= offset);
      },
    });
  }

  start(): void {
    this.doneMs = this.#put.isMaster ? 0 : undefined;
    if (this.#put.isMaster) this.#sleep(Math.max(ROUND_MS, this.#state.deps.config.disappearTimeAfterStart));
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    await this.#work.ended;
  }

  /**
   * Replaces the RocksDB rows of all pops so far by check points in the log. @throws if some rows could not be
   * replaced.
   */
  async export(): Promise<void> {
    const put = this.#put;
    const { clock, logger } = this.#state.deps;
    const to = Buffer.concat([timeKey(put.rows.latestMs), Buffer.of(0xff)]);
    let count = 0;
    for (let isDone = false; !isDone;) {
      await this.#work.run(async () => {
        // From here on, any pop in RocksDB may get a check point in the log, so acknowledgements must go to the log
        // too. That includes those of pops that are made before the rows are read.
        put.exportedMs = Number.POSITIVE_INFINITY;
        const found = await put.rows.find({ to }, this.#rowsPerRead);
        put.exportedMs = clock.now() + MAX_AHEAD_MS;
        if (!(await this.#move(found, (row) => this.#export(row)))) {
          const isRunning = this.#state.running && put.isMaster;
          throw new Error(`some pops stay in kvStore: ${isRunning ? put.reason : 'this broker is no running master'}`);
        }
        count += found.length;
        isDone = found.length < this.#rowsPerRead;
        logger.info(`kvStore: ${count} popped messages are moved to the log${isDone ? '' : ' so far'}`);
      });
    }
  }

  #export(row: PopRow): number {
    const ck = checkPointOf(row, this.#state.deps.config.brokerName);
    if (this.#reviver.whyDropped(ck) !== undefined) return GONE;
    return this.#put.checkPointInLog(ck, this.#put.exportQueueOf(row.offset)) ? this.#put.recordEnd : LATER;
  }

  #sleep(ms: number): void {
    if (this.#state.running) {
      this.#timer = this.#state.deps.clock.after(ms, () => void this.#work.run(() => this.#round()));
    }
  }

  get #rowsPerRead(): number {
    return Math.max(1, this.#state.deps.config.popReviveMaxReturnSizePerRead);
  }

  async #round(): Promise<void> {
    const { rows } = this.#put;
    const { clock } = this.#state.deps;
    const fromMs = rows.earliestMs;
    const toMs = clock.now() - GRACE_MS;
    let leftFromMs = fromMs;
    let pauseMs = ROUND_MS;
    // `earliestMs`, where the next scan begins, is raised before this scan and not after it, because a pop during the
    // round may have to lower it.
    rows.earliestMs = toMs;
    try {
      const found = await rows.findDue(fromMs, toMs, this.#rowsPerRead);
      if (await this.#move(found, (row) => this.#revive(row, toMs))) {
        const hasMore = found.length >= this.#rowsPerRead;
        [leftFromMs, pauseMs] = hasMore ? [timeOfKey(found.at(-1)!.key), 0] : [toMs, ROUND_MS];
      }
    } catch (error) {
      this.#state.warnings.warn('kvStore', `revive: kvStore is tried again: ${errorText(error)}`);
    }
    rows.earliestMs = Math.min(rows.earliestMs, leftFromMs);
    this.doneMs = rows.earliestMs;
    this.#sleep(pauseMs);
  }

  /**
   * Calls `replace` for the RocksDB row of each popped message, syncs the log, and then deletes the replaced rows.
   * `replace` returns where the new record ends in the log, GONE if the row needs no record, or LATER to stop. Returns
   * whether all rows were deleted.
   */
  async #move(found: readonly FoundRow[], replace: (row: PopRow) => number | Promise<number>): Promise<boolean> {
    const { clock } = this.#state.deps;
    this.#moved = [];
    const slice = new TimeSlice(clock, TURN_ROWS);
    for (const { key, row } of found) {
      if (slice.step()) await slice.next();
      if (!this.#state.running || !this.#put.isMaster) break;
      const end = await (row === undefined ? this.#setAside(key) : replace(row));
      if (end === LATER || end > this.#state.deps.store.watermarks.wrote) break;
      this.#moved.push({ key, end });
    }
    if (this.#moved.length > 0) await this.#put.syncLog();
    for (const { key } of this.#moved) this.#put.rows.delete(key);
    const isAll = this.#moved.splice(0).length === found.length;
    await this.#put.rows.written();
    return isAll;
  }

  #setAside(key: Buffer): number {
    this.#state.counts.setAside++;
    this.#state.logLoss(
      `the row ${key.toString('hex', 0, 500)} of kvStore is set aside, it describes no popped message`,
    );
    return GONE;
  }

  async #revive(row: PopRow, knownMs: number): Promise<number> {
    const { counts, deps } = this.#state;
    const ck = checkPointOf(row, deps.config.brokerName);
    const giveUp = (count: 'dropped' | 'gone'): number => {
      counts[count]++;
      this.#state.endInFlight(ck, row.offset);
      return GONE;
    };
    const dropped = this.#reviver.whyDropped(ck);
    if (dropped !== undefined) {
      this.#state.logDropped(ck, [row.offset], dropped);
      return giveUp('dropped');
    }
    if (this.#awaitsDispatch(row)) return LATER;
    if (ck.isLease && deps.leases.protectedAt(ck.popTime, knownMs)) return LATER;
    const end = await this.#reviver.revive(ck, row.offset);
    if (end === GONE) {
      this.#state.logGone(ck, [row.offset]);
      return giveUp('gone');
    }
    if (end === NEVER && row.attemptTimes >= deps.config.popReviveMaxAttemptTimes) {
      this.#state.logLostMessages(ck, [row.offset], 'no try has succeeded');
      return giveUp('dropped');
    }
    // A retry topic that can't be created must not hold up the messages that go to other retry topics.
    const lacksTopic = end === LATER && !this.#retries.isReady(this.#retries.retryTopicOf(ck), ck.group);
    if (end === NEVER || lacksTopic) return this.#backOff(row);
    if (end > 0) {
      counts.revived++;
      deps.stats.events?.revived(ck, 1);
    }
    return end === DONE ? GONE : end;
  }

  /** Returns whether a popped message is in the log but not yet in its ConsumeQueue, as can happen after a restart. */
  #awaitsDispatch({ offset, queueId, topicId }: PopRow): boolean {
    const { store } = this.#state.deps;
    return (
      offset >= store.maxOffsetInQueue(topicId, queueId) && offset < store.maxOffsetInQueue(topicId, queueId, false)
    );
  }

  /**
   * Postpones a popped message whose retry could not be stored, by writing its RocksDB row again with a later deadline.
   */
  #backOff(row: PopRow): number {
    const { clock, config, jobs } = this.#state.deps;
    const waitMs = 1000 * BACK_OFF_S[Math.min(row.attemptTimes, BACK_OFF_S.length - 1)]!;
    const invisibleTime = Math.max(clock.now(), dueOf(row)) + waitMs - row.popTime;
    const later = { ...row, invisibleTime, attemptTimes: row.attemptTimes + 1 };
    this.#put.rows.put(later, [row.offset]);
    const ck = checkPointOf(later, config.brokerName);
    jobs.postponed(ck, [row.offset], new Job(ck, 0, Place.ROW, 0));
    this.#state.counts.rePut++;
    return GONE;
  }
}
