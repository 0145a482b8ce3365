// Connects the parts of an open store, starts and stops them, and handles failures of the log. Callers use message-store.ts;
// turns.ts has the work of each turn of the event loop.

import { errorText, GantryError } from '../common/index.ts';
import type { SyncLane } from '../io/index.ts';
import { CommitLog } from './commit-log/commit-log.ts';
import { type CompactionStore, dropCompactionLogs, openCompaction } from './compaction/index.ts';
import { CombinedQueues } from './consume-queue/index.ts';
import type { TruncationOptions } from './cut/truncation.ts';
import { AckQueue } from './flush/ack-queue.ts';
import { DerivedFlush } from './flush/derived-flush.ts';
import { DiskGuard } from './flush/disk-guard.ts';
import { GroupCommit } from './flush/group-commit.ts';
import { PoolCommit } from './flush/pool-commit.ts';
import { storedBytes } from './flush/stored-bytes.ts';
import type { StoreParts } from './load-store.ts';
import { markBoot } from './notes/boot.ts';
import { MessageAppender, PutGuard, StageTimes } from './put/index.ts';
import { MessageReader } from './read/message-reader.ts';
import { ReplicaState } from './commit-log/replica-state.ts';
import { Retention, TopicDeletion } from './retention/index.ts';
import type { MessageRows } from './rows/index.ts';
import { openRows } from './rows/open-rows.ts';
import { segmentMemory, warmFiles } from './segment/index.ts';
import { isConfirmedByOthers } from './store-config.ts';
import { TimeSurvey } from './time-order/index.ts';
import { Turns } from './flush/turns.ts';

/** Learns which messages do not count any more, before any sender gets an answer about them. */
export interface LogWatcher {
  /** The log now ends at `offset`: what was behind it could not be written, or was cut. */
  cut?(offset: number, reason: string): void;
  topicDeleted?(topic: string): void;
}

/** What monitors read of the parts. */
export interface StoreFigures {
  readonly logFolder: string;
  readonly logFiles: number;
  readonly syncing: boolean;
  readonly troubles: Readonly<Record<'queues' | 'index', string | undefined>>;
  readonly neededReplicas: number;
  readonly diskLimits: { readonly forced: number; readonly full: number };
  readonly readCache: { readonly bytes: number; readonly limitBytes: number };
  readonly keyReads: number;
  readonly keyStrangers: number;
}

/** All parts of one open store. */
export class Engine {
  readonly times: StageTimes;
  readonly log: CommitLog;
  readonly acks: AckQueue;
  readonly replicas: ReplicaState;
  /** The transient store pool, in which appended messages wait to be written; undefined: it is turned off. */
  readonly pool: PoolCommit | undefined;
  /** Runs the syncs that senders wait for; undefined with ASYNC_FLUSH. */
  readonly lane: SyncLane | undefined;
  readonly appender: MessageAppender;
  readonly reader: MessageReader;
  readonly compaction: CompactionStore | undefined;
  readonly disk: DiskGuard;
  readonly guard: PutGuard;
  readonly derived: DerivedFlush;
  readonly turns: Turns;
  readonly retention: Retention;
  readonly deletion: TopicDeletion;
  readonly truncation: TruncationOptions;
  readonly watchers: LogWatcher[] = [];
  rows: MessageRows | undefined;
  readonly #parts: StoreParts;
  readonly #survey: TimeSurvey;

  constructor(parts: StoreParts) {
    const { config, fs, clock, logger, kinds, checkpoint, dispatcher, index } = parts;
    this.#parts = parts;
    this.times = new StageTimes(clock);
    this.replicas = new ReplicaState(isConfirmedByOthers(config), parts.report.confirmed);
    this.acks = new AckQueue(clock, config);
    this.lane = config.flushDiskType === 'SYNC_FLUSH' ? fs.openSyncLane(logger) : undefined;
    this.log = this.#openLog(parts);
    this.pool = parts.segments.pool ? new PoolCommit(this.log, clock, config) : undefined;
    this.appender = new MessageAppender(this.log, kinds, config, clock, dispatcher.lastStoreTimestamp);
    dispatcher.startAt(parts.report.confirmed);
    checkpoint.mark?.follow(() => ({
      flushed: this.log.flushed,
      newest: this.appender.lastStoreTimestamp,
    }));
    const root = config.storePathRootDir;
    this.disk = new DiskGuard({
      fs,
      clock,
      logger,
      root,
      folders: [parts.logFolder, root],
      config,
      storedBytes: () => storedBytes(this.log, kinds, index),
    });
    this.guard = new PutGuard({
      clock,
      config,
      log: this.log,
      disk: this.disk,
      dispatcher,
      pool: this.pool,
      replicas: this.replicas,
    });
    this.appender.refuseLight(this.guard.deleting);
    this.derived = this.#derivedFlush(parts);
    this.turns = this.#makeTurns(parts);
    dispatcher.onRead = () => this.turns.ask();
    this.retention = new Retention({
      fs,
      clock,
      logger,
      config,
      log: this.log,
      kinds,
      index,
      disk: this.disk,
      derived: this.derived,
      onQueuesRemoved: () => dispatcher.forgetQueues(),
    });
    this.deletion = this.#topicDeletion(parts);
    this.truncation = this.#truncationOptions(parts);
    this.#survey = new TimeSurvey(dispatcher.times, this.log, parts);
    this.reader = new MessageReader({ ...parts, log: this.log, survey: this.#survey });
    this.compaction = openCompaction(parts, this.log, this.reader);
    if (this.compaction === undefined) {
      this.watchers.push({ topicDeleted: (topic) => dropCompactionLogs(parts, topic) });
    }
    logger.failStop?.onFailure((failure) => this.#invariantBroken(failure));
  }

  get doubleWrite(): CombinedQueues | undefined {
    const { queues } = this.#parts.kinds;
    return queues instanceof CombinedQueues ? queues : undefined;
  }

  get figures(): StoreFigures {
    return {
      logFolder: this.#parts.logFolder,
      logFiles: this.log.files.length,
      syncing: this.log.syncing,
      troubles: { queues: this.derived.trouble, index: this.#parts.index?.trouble },
      neededReplicas: this.replicas.needed,
      diskLimits: this.disk.limits(),
      readCache: this.#parts.logCache.size,
      keyReads: this.reader.keyReads,
      keyStrangers: this.reader.keyStrangers,
    };
  }

  #openLog(parts: StoreParts): CommitLog {
    const { config, fs, clock, logger, segments } = parts;
    return new CommitLog({
      fs,
      clock,
      logger,
      folder: parts.logFolder,
      draftPath: config.enableDLegerCommitLog ? `${parts.logFolder}.next` : undefined,
      fileSize: config.mappedFileSizeCommitLog,
      files: parts.files,
      end: parts.report.end,
      cache: parts.logCache,
      memory: segmentMemory(segments, config, clock, logger, (error) =>
        this.disk.writeFailed(`the CommitLog has no space ahead: ${error.message}`),
      ),
      warm: warmFiles(config, fs, logger),
      onWriteDelayed: segments.pool ? (error) => this.#writeDelayed(error) : undefined,
      reads: parts.reads,
      lane: this.lane,
      // A stop or a cut must not wait for a checkpoint that may never come.
      mayCommitInto: (base) =>
        this.derived.mayCommitInto(base) || (this.turns.quietWaits > 0 && this.derived.trouble !== undefined),
      onCommitted: () => this.turns.committedLater(),
      onFlushed: () => this.turns.flushEnded(),
      onWriteFailed: (error) => this.#writeFailed(error),
      onSyncFailed: (error) => this.#syncFailed(error),
    });
  }

  #derivedFlush({
    fs,
    clock,
    logger,
    config,
    kinds,
    index,
    checkpoint,
    deleted,
    dispatcher,
    vouched,
  }: StoreParts): DerivedFlush {
    return new DerivedFlush({
      fs,
      clock,
      logger,
      root: config.storePathRootDir,
      lookMs: config.flushIntervalConsumeQueue,
      leastPages: config.flushConsumeQueueLeastPages,
      thoroughMs: config.flushConsumeQueueThoroughInterval,
      log: this.log,
      queues: kinds,
      index,
      checkpoint,
      deleted,
      dispatcher,
      replicas: this.replicas,
      mostLookedAt: config.gantryQueuesLookedAt,
      vouched,
      onVouched: () => this.turns.committedLater(),
      further: () => this.compaction,
    });
  }

  #makeTurns({ clock, logger, config, dispatcher, kinds, checkpoint }: StoreParts): Turns {
    const { times, log, appender, acks, pool, derived } = this;
    const group = config.flushDiskType === 'SYNC_FLUSH' ? new GroupCommit(clock, log, acks) : undefined;
    return new Turns({
      clock,
      logger,
      config,
      times,
      log,
      appender,
      acks,
      pool,
      group,
      dispatcher,
      kinds,
      derived,
      checkpoint,
      replicas: this.replicas,
    });
  }

  #topicDeletion({ kinds, deleted, dispatcher }: StoreParts): TopicDeletion {
    const { log, appender, guard, acks } = this;
    return new TopicDeletion({
      log,
      kinds,
      deleted,
      dispatcher,
      appender,
      guard,
      acks,
      askTurn: () => this.turns.ask(),
      onDeleted: (topic) => {
        for (const watcher of this.watchers) watcher.topicDeleted?.(topic);
      },
    });
  }

  #truncationOptions(parts: StoreParts): TruncationOptions {
    const { logger, kinds, index, cutIdleIndex, checkpoint, deleted, dispatcher } = parts;
    const { log, derived, acks } = this;
    return {
      logger,
      log,
      kinds,
      index,
      cutIdleIndex: (offset) => cutIdleIndex(offset).then(() => this.rows?.beforeCut(offset)),
      checkpoint,
      derived,
      deleted,
      dispatcher,
      acks,
      replicas: this.replicas,
      onCut: (offset) => this.#tellCut(offset, 'the log was cut'),
    };
  }

  /** Brings the compaction logs up to the CommitLog, and starts all timers. @throws GantryError IO, DISK_FULL. */
  async start(): Promise<void> {
    const { compaction } = this;
    if (compaction !== undefined) {
      await compaction.load(this.#parts.report.clean);
      this.retention.addFloor(compaction);
      this.watchers.push(compaction);
    }
    markBoot(this.#parts.fs, this.#parts.config.storePathRootDir);
    this.rows = await openRows(this.#parts, this);
    compaction?.start();
    this.turns.start();
    this.pool?.start();
    this.derived.start();
    this.disk.start();
    this.retention.start();
    const { clock, logger } = this.#parts;
    this.doubleWrite?.fill.start({ clock, logger, log: this.log, askFlush: () => this.derived.flush() });
  }

  /** Closes files and threads after a failed start or a broken invariant. It saves nothing. */
  async release(): Promise<void> {
    this.compaction?.release();
    await this.#closeLog();
    this.#parts.index?.release();
    await this.#closeFiles();
  }

  /**
   * Refuses new puts, writes, syncs and dispatches all earlier ones, makes queues, index and checkpoint durable, and removes
   * `abort`. If any of this fails, `abort` stays, and the next start recovers the store.
   */
  async close(): Promise<void> {
    const { fs, config, logger } = this.#parts;
    if (this.guard.closing) return;
    this.guard.closing = true;
    await this.#stopTimers();
    await this.turns.quiet(true);
    await this.rows?.close();
    if (logger.failStop?.failure !== undefined) return this.release();
    const compacted = (await this.compaction?.close()) ?? true;
    const failure = await this.#closeLog();
    this.turns.progress();
    this.acks.abandon(-1, 'the store was closed');
    try {
      await this.derived.close(this.turns.committedTimestamp, !compacted);
      if (failure !== undefined) throw failure;
      if (!compacted) throw new GantryError('IO', 'a compaction log lacks messages');
      fs.remove(`${config.storePathRootDir}/abort`);
      fs.syncDirectory(config.storePathRootDir);
    } catch (error) {
      logger.error(`the store is closed, but not everything is on disk (${errorText(error)}); the next start recovers`);
    }
    await this.#closeFiles();
  }

  async #stopTimers(): Promise<void> {
    this.doubleWrite?.fill.stop();
    this.turns.stop();
    this.pool?.stop();
    this.disk.stop();
    await this.retention.stop();
    await this.#survey.stop();
  }

  #closeLog(): Promise<GantryError | undefined> {
    return new Promise((resolve) => this.log.close(resolve));
  }

  async #closeFiles(): Promise<void> {
    this.#parts.checkpoint.close();
    await this.#parts.kinds.close();
    await this.lane?.close();
  }

  // --- Failures

  #tellCut(offset: number, reason: string): void {
    this.turns.endWaits(offset);
    for (const watcher of this.watchers) watcher.cut?.(offset, reason);
  }

  /** Messages behind `committed` are lost. No sender was told that they were stored, and their queue offsets are given again. */
  #writeFailed(error: GantryError): void {
    const reason = `the CommitLog cannot be written: ${error.message}`;
    this.appender.takeBackOffsets();
    this.#tellCut(this.log.committed, reason);
    this.disk.writeFailed(reason);
    this.acks.abandon(this.log.committed, reason);
  }

  /** The pool keeps the messages and tries again, since their senders already have their answers. */
  #writeDelayed(error: GantryError): void {
    this.disk.writeFailed(`the CommitLog cannot be written: ${error.message}`);
  }

  /** Nothing more is written, dispatched or saved. `abort` stays, so the next start checks everything against the log. */
  #invariantBroken(failure: GantryError): void {
    this.derived.stop();
    void this.#stopTimers();
    this.log.halt(failure);
    this.#parts.clock.soon(() => this.acks.syncFailed(-1, failure.message));
  }

  #syncFailed(error: GantryError): void {
    const reason = `a sync of the CommitLog failed: ${error.message}`;
    this.#parts.logger.error(
      `${reason}; no more sends are taken, reads go on. Restart the broker when the disk is sound`,
    );
    this.#tellCut(this.log.wrote, reason);
    this.acks.syncFailed(this.log.wrote, reason);
  }
}
