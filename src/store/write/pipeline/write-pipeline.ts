// The store does this work once in each turn of the event loop, for all messages appended in that turn.
// MessageStore.put passes a message through admission.ts and the appender, and then calls `scheduleTurn`. The sender's
// answer waits in ack-queue.ts.
//
//   put ... put ... put      append to the log's memory; nothing waits
//     └─► endTurn            write once ─► start a sync if one is due ─► release the answers that wait for the write
//         progress           dispatch ─► free memory ─► call the listeners
//   a sync ends
//     └─► flushEnded         under SYNC_FLUSH: release the answers that wait for the sync ─► progress
//
// The watermarks keep their order (I4): flushed <= committed <= wrote, and dispatched <= confirmed. Confirmed is
// `flushed` under SYNC_FLUSH, unless readUnCommitted is set, and otherwise `committed`. Replication can keep it lower
// (replica/replication.ts).

import {
  assert,
  errorText,
  everyLive,
  type FailStop,
  guarded,
  isSlaveRole,
  RateLimitedWarning,
} from '../../../common/index.ts';
import type { LogDispatcher, LogParts } from '../../derived/dispatch/index.ts';
import type { StoreCheckpoint } from '../../log/checkpoint/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import type { MessageAppender, StageTimes } from '../put/index.ts';
import type { AckQueue } from './ack-queue.ts';
import type { Checkpointer } from './checkpointer.ts';
import { GroupCommit } from './group-commit.ts';
import type { PoolCommit } from './pool-commit.ts';
import type { ReplicaState } from './replica-state.ts';

/**
 * At this many unsynced bytes a sync starts before its interval is over: a very long sync delays the writes that run at
 * the same time.
 */
const FLUSH_AT_BYTES = 32 * 1024 * 1024;
const PAGE_BYTES = 4096;
/** Dispatch handles at least this many bytes before other work gets a turn. */
const DISPATCH_SLICE_BYTES = 1024 * 1024;
/** At most this many bytes stay in memory while they wait for replicas. */
const UNCONFIRMED_BYTES = 16 * 1024 * 1024;
const ACK_SWEEP_MS = 50;

export interface WritePipelineDependencies extends LogParts {
  readonly failStop: FailStop;
  times: StageTimes;
  appender: MessageAppender;
  acks: AckQueue;
  pool: PoolCommit | undefined;
  dispatcher: LogDispatcher;
  checkpointer: Checkpointer;
  checkpoint: StoreCheckpoint;
  replicas: ReplicaState;
}

export class WritePipeline {
  /** The number of calls of `drain` that are still waiting. A stop and a truncation of the log make such calls. */
  drainWaits = 0;
  readonly #deps: WritePipelineDependencies;
  readonly #syncFlush: boolean;
  readonly #log: CommitLog;
  readonly #group: GroupCommit | undefined;
  readonly #dispatcher: LogDispatcher;
  readonly #warnings: RateLimitedWarning;
  readonly #turn: () => void;
  /** The array is replaced and never changed, so that a listener may remove itself. */
  #listeners: ReadonlyArray<() => void> = [];
  #isTurnScheduled = false;
  /** These calls of `whenDispatched` still wait. */
  #waits: Array<{ offset: number; resolve: () => void }> = [];
  #isStopped = false;
  #committedTimestamp: number;
  #lastThoroughFlush = 0;
  #timer: { cancel(): void } | undefined;

  constructor(deps: WritePipelineDependencies) {
    this.#deps = deps;
    this.#log = deps.log;
    this.#syncFlush = deps.config.flushDiskType === 'SYNC_FLUSH';
    this.#group = this.#syncFlush ? new GroupCommit(deps.clock, deps.log, deps.acks) : undefined;
    this.#dispatcher = deps.dispatcher;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
    this.#turn = guarded(deps.failStop, () => {
      this.endTurn();
      this.#isTurnScheduled = false;
      this.progress();
    });
    this.#committedTimestamp = deps.dispatcher.lastStoreTimestamp;
  }

  /** Under ASYNC_FLUSH, a write starts a sync if this many bytes are not synced yet. */
  get #flushAtBytes(): number {
    const { flushCommitLogTimed, wakeFlushWhenPutMessage, flushCommitLogLeastPages } = this.#deps.config;
    const wakes = wakeFlushWhenPutMessage && !flushCommitLogTimed;
    return wakes ? Math.min(FLUSH_AT_BYTES, flushCommitLogLeastPages * PAGE_BYTES) : FLUSH_AT_BYTES;
  }

  start(): void {
    this.#lastThoroughFlush = this.#deps.clock.monotonic();
    this.#timer = this.#syncFlush
      ? this.#deps.clock.every(ACK_SWEEP_MS, () => this.#expireWaits())
      : everyLive(
          this.#deps.clock,
          () => this.#deps.config.flushIntervalCommitLog,
          () => this.#flushByTime(),
        );
  }

  #expireWaits(): void {
    const { acks, config, replicas } = this.#deps;
    const { syncingMs } = this.#log;
    acks.expire(syncingMs);
    // An elected master is about to lose its role. Its successor has the check points of the pops that still wait here,
    // and would count an attempt for messages that no consumer has seen.
    if (replicas.isShared && syncingMs >= config.gantryDiskStallMillis) acks.stopWaitingForSync();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#isStopped = true;
    this.endWaits(0);
  }

  /** Resolves when the records below `wanted` are dispatched, or never will be. */
  whenDispatched(wanted: number): Promise<void> {
    const offset = Math.min(wanted, this.#log.wrote);
    if (this.#isStopped || offset <= this.#dispatcher.dispatched) return Promise.resolve();
    this.scheduleTurn();
    return new Promise((resolve) => this.#waits.push({ offset, resolve }));
  }

  /**
   * Ends the waits of `whenDispatched` that are fulfilled, and those for bytes past `logEnd`, which will never come.
   */
  endWaits(logEnd: number): void {
    this.#waits = this.#waits.filter(({ offset, resolve }) => {
      const waitsOn = offset > this.#dispatcher.dispatched && offset <= logEnd;
      if (!waitsOn) resolve();
      return waitsOn;
    });
  }

  /** Adds a listener that is called at the end of each `progress`. The returned function removes it. */
  onProgress(listener: () => void): () => void {
    this.#listeners = [...this.#listeners, listener];
    return () => {
      this.#listeners = this.#listeners.filter((other) => other !== listener);
    };
  }

  /** Makes `endTurn` and `progress` run at the end of this turn of the event loop. */
  scheduleTurn(): void {
    if (this.#isTurnScheduled) return;
    this.#isTurnScheduled = true;
    this.#deps.clock.soon(this.#turn);
  }

  /** Tells whether something was already appended in this turn of the event loop. */
  get isTurnScheduled(): boolean {
    return this.#isTurnScheduled;
  }

  /** Returns the store time of the newest record at the last commit. */
  get committedTimestamp(): number {
    return this.#committedTimestamp;
  }

  /** Writes what this turn has appended, and releases the answers that have waited for the write. */
  endTurn(): void {
    if (!this.#isTurnScheduled) return;
    // Only written bytes are replicated, acknowledged and dispatched, so the pool must not hold them back.
    const isAwaited =
      this.#deps.replicas.needed > 0 || isSlaveRole(this.#deps.config.brokerRole) || this.#waits.length > 0;
    if (this.#deps.pool === undefined || isAwaited) this.#log.commit();
    else this.#deps.pool.endTurn();
    this.#afterCommit();
    this.#deps.acks.progress(this.#answered, this.#log.flushed);
  }

  #afterCommit(): void {
    const { flushed, committed, wrote } = this.#log;
    assert(flushed <= committed && committed <= wrote, 'the watermarks are out of order (I4)', this.#deps.failStop);
    if (committed === wrote) this.#committedTimestamp = this.#deps.appender.lastStoreTimestamp;
    if (this.#log.appendMs >= 0) {
      this.#deps.times.append.add(this.#log.appendMs);
      this.#log.appendMs = -1;
    }
    if (this.#group !== undefined) this.#group.committed();
    else if (this.#log.unflushed >= this.#flushAtBytes) this.#log.flush();
    this.#deps.replicas.onWritten?.();
  }

  /** Called when a write that ran in a thread has ended. */
  committedLater(): void {
    this.#afterCommit();
    this.progress();
    if (this.#waits.length > 0 && this.#log.committed < this.#log.wrote) this.scheduleTurn();
  }

  /** Called when a sync of the log has succeeded. */
  flushEnded(): void {
    if (this.#log.flushed === this.#log.committed) this.#deps.checkpoint.physicMsgTimestamp = this.#committedTimestamp;
    this.#deps.times.flush.add(this.#log.lastSyncMs);
    this.#noteConfirmed();
    if (this.#group === undefined) return;
    this.#deps.replicas.onWritten?.();
    this.#group.ended();
    this.progress();
  }

  /** Senders that do not wait for a sync are answered up to this offset. */
  get #answered(): number {
    return this.#deps.pool === undefined || this.#syncFlush ? this.#log.committed : this.#deps.pool.answered;
  }

  /** Releases answers, dispatches a part of what waits, and frees memory that nobody needs any more. */
  progress(): void {
    if (this.#log.status.isHalted) return;
    this.#deps.acks.progress(this.#answered, this.#log.flushed);
    // Dispatch takes at least half of what waits, so that it keeps up with any rate of appends.
    const behind = this.confirmed - this.#dispatcher.dispatched;
    if (behind > 0) this.#deps.times.beginDispatch();
    const budget = Math.max(DISPATCH_SLICE_BYTES, behind / 2);
    const { dispatcher, failStop } = this.#deps;
    const visibleTo = Math.max(this.confirmed, dispatcher.recordsEnd);
    const more = this.#log.status.cause !== 'shortened' && this.#dispatcher.run(this.#log, this.confirmed, budget);
    assert(dispatcher.recordsEnd <= visibleTo, 'a record is dispatched before it is confirmed (I1)', failStop);
    this.#noteConfirmed();
    this.#sweepQueues();
    this.#deps.checkpointer.logGrew();
    const keptFrom = this.#deps.replicas.mayWait ? this.#log.committed - UNCONFIRMED_BYTES : 0;
    this.#log.trim(Math.max(this.#dispatcher.doneOffset, keptFrom));
    this.#deps.times.endDispatch(more);
    if (more) this.scheduleTurn();
    if (this.#waits.length > 0) this.endWaits(this.#log.wrote);
    for (const listener of this.#listeners) listener();
  }

  /** Returns the end of what dispatch and consumers may see. */
  get confirmed(): number {
    const local = this.#syncFlush && !this.#deps.config.readUnCommitted ? this.#log.flushed : this.#log.committed;
    return Math.min(local, this.#deps.replicas.limit);
  }

  /**
   * A Java broker continues its dispatch at the saved confirm offset, so that must be the end of a dispatched record.
   */
  #noteConfirmed(): void {
    const { isShared, limit } = this.#deps.replicas;
    const { dispatched } = this.#dispatcher;
    if (isShared && dispatched <= limit) {
      this.#deps.checkpoint.confirmPhyOffset = Math.min(dispatched, this.#log.flushed);
    }
  }

  #sweepQueues(): void {
    try {
      this.#deps.queueStores.sweep();
    } catch (error) {
      this.#warnings.warn('sweep', `ConsumeQueues cannot be written (${errorText(error)}); their units wait in memory`);
    }
  }

  /** Syncs if enough dirty pages wait, or if the long interval is over. RocketMQ calls this FlushRealTimeService. */
  #flushByTime(): void {
    const { flushCommitLogLeastPages, flushCommitLogThoroughInterval } = this.#deps.config;
    const thorough = this.#deps.clock.monotonic() - this.#lastThoroughFlush >= flushCommitLogThoroughInterval;
    if (thorough || this.#log.unflushed >= flushCommitLogLeastPages * PAGE_BYTES) {
      if (thorough) this.#lastThoroughFlush = this.#deps.clock.monotonic();
      this.#log.flush();
    }
  }

  /**
   * Resolves when all appended messages are written, synced and dispatched, or when the disk prevents it. `isLast` says
   * that the store is closing.
   */
  drain(isLast: boolean): Promise<void> {
    // A disk that was full may have space again, so ignore a write failure from before this call.
    const before = isLast ? undefined : this.#log.writeDelayed;
    this.drainWaits++;
    return new Promise((resolve) => {
      const step = (): void => {
        this.#isTurnScheduled = true;
        this.#turn();
        this.#log.commit();
        this.#log.flush();
        const settled = this.#log.committed === this.#log.wrote && this.#log.flushed === this.#log.committed;
        const dispatched = this.#dispatcher.hasReached(this.confirmed);
        const { writeDelayed } = this.#log;
        const stuck = this.#log.status.error ?? (writeDelayed === before ? undefined : writeDelayed);
        if (!(settled && dispatched) && stuck === undefined) return this.#deps.clock.soon(step);
        this.drainWaits--;
        resolve();
      };
      step();
    });
  }
}
