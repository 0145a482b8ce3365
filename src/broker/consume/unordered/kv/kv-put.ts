// With popConsumerKVServiceEnable, a pop stores a row for each message in kvStore (RocksDB), and an acknowledgement
// deletes it.
//
// A receipt handle doesn't say where its pop was stored. So after the setting has changed, an acknowledgement goes to
// every place that may hold its pop. This is unlike RocketMQ, which follows only the current setting, and so delivers
// the messages of earlier pops again.
//
// If `kvStore` is turned off while it holds pops, the broker still opens it at startup, so that those messages come
// back. New pops go to the log.

import type { Clock, Logger } from '../../../../common/index.ts';
import { errorText, within } from '../../../../common/index.ts';
import type { FileSystem } from '../../../../io/index.ts';
import { isDatabase } from '../../../../io/rocksdb/index.ts';
import { type AckMsg, type BatchAckMsg, type PopCheckPoint, retryFlagOf } from '../../../../message/index.ts';
import {
  type AckTarget,
  isConfirmedByOthers,
  isInForce,
  type MessageStore,
  PutMessageStatus,
  type WaitLevel,
} from '../../../../store/index.ts';
import type { InternalMessage } from '../../../base/internal-put.ts';
import { OwnLog } from '../../../base/own-log.ts';
import type { Receipt } from '../../popped/tracker.ts';
import { Place } from '../job.ts';
import { messagesOf } from '../matcher.ts';
import type { PoppedRange, PopQueue } from '../pop-queue.ts';
import { type PopOrigin, RevivePut, type RevivePutDependencies } from '../revive-put.ts';
import { keysOf, rowOf } from './pop-row.ts';
import { PopRows } from './pop-rows.ts';

/**
 * `logEnd` has this value if an answer waits only for kvStore (RocksDB) and not for the log. It can't be mistaken for a
 * real offset, since no record ends at byte 1.
 */
const ONLY_ROWS = 1;
/**
 * The maximum length of a group name and of an attempt id. The limit is needed because clients choose both, and the
 * RocksDB row of every popped message repeats them.
 */
const MAX_TEXT_LENGTH = 1024;

interface KvDependencies extends RevivePutDependencies {
  readonly fs: FileSystem;
  readonly logger: Logger;
}

/**
 * Opens the RocksDB database kvStore if a setting enables it, or if it still holds pops from a time when it was enabled.
 * Otherwise returns undefined.
 */
export function openKvStore(deps: KvDependencies): KvPut | undefined {
  const { config, fs, logger, store } = deps;
  const path = `${store.config.storePathRootDir}/kvStore`;
  if (config.popConsumerKVServiceInit || config.popConsumerKVServiceEnable) {
    return new KvPut(deps, new PopRows(deps, path));
  }
  if (!isDatabase(fs, path)) return undefined;
  let rows: PopRows | undefined;
  try {
    rows = new PopRows(deps, path);
    if (!rows.keys().next().done) {
      logger.info(`${path} is turned off, but holds unacknowledged messages, and so stays open until the next start`);
      return new KvPut(deps, rows);
    }
  } catch (error) {
    logger.warn(
      `${path} is not read, so unacknowledged messages in it don't come back (${errorText(error)}); ` +
        'remove the folder if "gantry maintain export-pops" has emptied it',
    );
  }
  rows?.close().catch((error: unknown) => logger.warn(`${path} cannot be closed: ${errorText(error)}`));
  return undefined;
}

/** Makes an answer wait for both the log and the changes to kvStore (RocksDB). Both get syncFlushTimeout together. */
class LogAndRows extends OwnLog {
  readonly #deps: { readonly clock: Clock; readonly store: MessageStore };
  readonly #rows: PopRows;

  constructor(deps: { readonly clock: Clock; readonly store: MessageStore }, rows: PopRows) {
    super(deps.store);
    this.#deps = deps;
    this.#rows = rows;
  }

  override park(offset: number, level: WaitLevel, target: AckTarget): void {
    const { clock, store } = this.#deps;
    const deadline = clock.monotonic() + store.config.syncFlushTimeout;
    // Changes stay in force if their write is late, but reach the replicas only after it. A successor of this master
    // would count a job as failed if it lacked the acknowledgement, so that must stay unanswered, and be repeated there.
    const waitsOn = level !== 'synced' && isConfirmedByOthers(store.config);
    const settle: AckTarget['settle'] = (status, reason) => {
      let isSettled = false;
      const end = (failure?: string): void => {
        if (isSettled) return;
        isSettled = true;
        timer?.cancel();
        if (failure === undefined) target.settle(status, reason);
        else target.settle(PutMessageStatus.SERVICE_NOT_AVAILABLE, failure);
      };
      const timer = waitsOn ? undefined : clock.after(Math.max(0, deadline - clock.monotonic()), () => end());
      this.#rows.whenTried(end, level === 'synced');
    };
    if (offset === ONLY_ROWS) settle(PutMessageStatus.PUT_OK, '');
    else super.park(offset, level, { settle, count: target.count ?? 1 });
  }
}

export class KvPut extends RevivePut {
  readonly rows: PopRows;
  /**
   * The pops up to this pop time may have been exported from kvStore (RocksDB) to the log, so their acknowledgements
   * must go to the log too.
   */
  exportedMs = -1;
  readonly #deps: KvDependencies;
  /**
   * Pops up to this time may have their check point in the log rather than in RocksDB, so their acknowledgements must
   * go to the log too.
   */
  #loggedMs = 0;
  #recordEnd = 0;

  constructor(deps: KvDependencies, rows: PopRows) {
    super(deps, new LogAndRows(deps, rows));
    this.rows = rows;
    this.#deps = deps;
  }

  /**
   * Whether this broker is a real master. A slave that acts as master sends its check points to other brokers instead,
   * and does not write them to its own RocksDB.
   */
  get isMaster(): boolean {
    return this.log.sink === this.#deps.store;
  }

  get #usesRows(): boolean {
    return this.#deps.config.popConsumerKVServiceEnable && this.isMaster;
  }

  start(): void {
    const { clock, logger, store } = this.#deps;
    this.#loggedMs = clock.now();
    try {
      // A power failure may have removed a message from the log. That message's row in RocksDB is deleted, because it
      // would redeliver the new message that gets the same offset.
      this.rows.survey((row) => this.isMaster && row.offset >= store.maxOffsetInQueue(row.topicId, row.queueId, false));
    } catch (error) {
      this.rows.latestMs = Number.POSITIVE_INFINITY;
      logger.error(`some popped messages may not come back: ${errorText(error)}`);
    }
  }

  override get place(): Place {
    return this.#usesRows ? Place.ROW : Place.CHECK_POINT;
  }

  override get usesOnlyOwnLog(): boolean {
    return false;
  }

  override get logEnd(): number {
    if (!this.#usesRows) return this.recordEnd;
    const { flushed, wrote } = this.#deps.store.watermarks;
    return this.#recordEnd > flushed ? Math.min(this.#recordEnd, wrote) : ONLY_ROWS;
  }

  override checkPoint(ck: PopCheckPoint, reviveQueueId: number, origin?: PopOrigin): boolean {
    if (!this.#accepts(ck.group)) return false;
    if (!this.#usesRows) return this.loggedCheckPoint(ck, reviveQueueId);
    const retryFlag = origin === undefined || origin.topic === ck.topic ? 0 : Number(retryFlagOf(ck.topic));
    const offsets = messagesOf(ck);
    this.rows.put(rowOf(ck, retryFlag, origin?.attemptId?.slice(0, MAX_TEXT_LENGTH)), offsets);
    this.#logStep('popped', ck, offsets);
    return true;
  }

  override loggedCheckPoint(ck: PopCheckPoint, reviveQueueId: number): boolean {
    this.#loggedMs = Math.max(this.#loggedMs, ck.popTime);
    return this.checkPointInLog(ck, reviveQueueId, true);
  }

  /**
   * A change of the invisible time replaces an old pop by a new one. One of the two may be in the log and the other in
   * kvStore (RocksDB), which are synced separately. So both are synced before the old pop is ended. If that fails, the
   * old pop stays, and its message comes back at the old time. If it is only late, the answer does not wait for it.
   */
  override replace(old: Receipt['handle'], end: () => void, isDelayedRetry: boolean): Promise<void> | undefined {
    const mayLieElsewhere =
      this.#usesRows && !isDelayedRetry
        ? old.popTime <= Math.max(this.#loggedMs, this.exportedMs)
        : this.isMaster && old.popTime + old.invisibleTimeMs <= this.rows.latestMs;
    if (!mayLieElsewhere) return super.replace(old, end, isDelayedRetry);
    const syncBoth = async (waitsForReplicas: boolean): Promise<void> => {
      await Promise.all([this.syncLog(waitsForReplicas), this.rows.written()]);
    };
    const replaced = syncBoth(false)
      .then(end)
      .then(() => syncBoth(true));
    return within(this.#deps.clock, this.#deps.store.config.syncFlushTimeout, replaced, undefined);
  }

  /**
   * Syncs all records so far, including those of this event-loop turn. A disk or a replica that is late is not
   * treated as a failure.
   */
  async syncLog(waitsForReplicas = false): Promise<void> {
    const { store } = this.#deps;
    await new Promise<void>((resolve, reject) =>
      store.whenDurable(store.watermarks.wrote, waitsForReplicas, (status, reason) =>
        status === PutMessageStatus.PUT_OK || (waitsForReplicas && isInForce(status))
          ? resolve()
          : reject(new Error(reason)),
      ),
    );
    await store.flushLog();
  }

  override commit(queue: PopQueue, range: PoppedRange, logEnd?: number): void {
    if (!this.#usesRows) return super.commit(queue, range, logEnd);
    const { generation } = queue;
    const { committed } = this.#deps.store.watermarks;
    this.rows.whenSynced(() => {
      // The group's offset may be saved only when the popped messages are durable in the log, in addition to the rows
      // in RocksDB that record their pop.
      range.logEnd = Math.max(committed, logEnd ?? 0);
      if (queue.generation === generation) queue.advance();
    });
  }

  override ack(ack: AckMsg, reviveQueueId: number, dueMs: number): boolean {
    return this.#ack(ack, [ack.ackOffset], dueMs, () => super.ack(ack, reviveQueueId, dueMs));
  }

  override batchAck(ack: BatchAckMsg, reviveQueueId: number, dueMs: number): boolean {
    return this.#ack(ack, ack.ackOffsets, dueMs, () => super.batchAck(ack, reviveQueueId, dueMs));
  }

  override bufferedAck(ack: BatchAckMsg, reviveQueueId: number, dueMs: number): boolean {
    return this.#ack(ack, ack.ackOffsets, dueMs, () => super.bufferedAck(ack, reviveQueueId, dueMs));
  }

  override cancellation(message: InternalMessage): boolean {
    return this.#noted(super.cancellation(message));
  }

  /**
   * An export replaces the row of each popped message in RocksDB by a check point in the log. Returns the revive queue
   * for that check point. The queue is computed from the message's offset, so that a later acknowledgement can find the
   * same queue.
   */
  exportQueueOf(offset: number): number {
    return offset % this.#deps.config.reviveQueueNum;
  }

  #ack(ack: AckMsg, offsets: readonly number[], dueMs: number, ackInLog: () => boolean): boolean {
    if (!this.#accepts(ack.group)) return false;
    if (dueMs <= this.rows.latestMs) {
      const keyOf = keysOf(dueMs, ack.group, ack.topic, ack.queueId);
      for (const offset of offsets) this.rows.delete(keyOf(offset));
      this.#logStep('acknowledged', ack, offsets);
      if (ack.popTime <= this.exportedMs && !offsets.every((offset) => this.#ackExported(ack, offset, dueMs))) {
        return false;
      }
    }
    if (!this.#usesRows) return ackInLog();
    return ack.popTime > this.#loggedMs || this.#noted(ackInLog());
  }

  #ackExported(ack: AckMsg, offset: number, dueMs: number): boolean {
    return this.#noted(
      super.ack({ ...ack, startOffset: offset, ackOffset: offset }, this.exportQueueOf(offset), dueMs),
    );
  }

  /**
   * Notes the result of storing an acknowledgement in the log, and returns whether the request has succeeded. The
   * request succeeds even if the timer refuses the deadline as too far away: the log can't hold such a pop, so deleting
   * its row in RocksDB was enough.
   */
  #noted(isStored: boolean): boolean {
    if (isStored) this.#recordEnd = this.recordEnd;
    return isStored || this.result.status === PutMessageStatus.WHEEL_TIMER_MSG_ILLEGAL;
  }

  #accepts(group: string): boolean {
    const isTooLong = group.length > MAX_TEXT_LENGTH;
    const refusal = isTooLong ? `the group's name has more than ${MAX_TEXT_LENGTH} characters` : this.rows.refusal;
    if (refusal === undefined) return true;
    this.result.status = isTooLong ? PutMessageStatus.MESSAGE_ILLEGAL : PutMessageStatus.SERVICE_NOT_AVAILABLE;
    this.result.reason = refusal;
    return false;
  }

  #logStep(what: string, { group, queueId, topic }: AckMsg | PopCheckPoint, offsets: readonly number[]): void {
    const { config, logger } = this.#deps;
    if (config.popConsumerKVServiceLog) {
      logger.info(`kvStore: ${group} ${what} ${topic} queue ${queueId} at ${offsets}`);
    }
  }
}
