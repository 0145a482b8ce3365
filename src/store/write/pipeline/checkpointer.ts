// Makes the ConsumeQueues and the index durable, and only then saves how far they are (I5). The checkpoint holds one
// position in the log, up to which all queues are durable. The bounds hold the durable end of each queue, and the
// position of the index (state-files/queue-bounds.ts).
//
//   note the position ─► sync every queue ─► sync index and log ─► save the queues' bounds ─► write the checkpoint
//
// Such a checkpoint is made after flushConsumeQueueThoroughInterval, or earlier if a start after a kill would have much
// to scan. In between, every flushIntervalConsumeQueue, files with at least flushConsumeQueueLeastPages of new units
// are synced. Unlike a failed sync of the log, a failed sync of the queues is not fatal: the units can be rebuilt from the log.
// An idle store writes nothing. RocketMQ calls this FlushConsumeQueueService.
//
// Checkpoints are made according to how much the log has grown, which bounds the part that a recovery must scan. One
// begins when the log is 256 MiB ahead of the checkpoint, plus 16 KiB for each changed queue. Soon after a slow one,
// the next waits for at least 512 MiB. On Linux one thread syncs the queues' files. On ext4 and XFS, from kernel 5.17
// on, that thread makes a single `syncfs` call, which also waits for other programs' writes.

import {
  assert,
  everyLive,
  type FailStop,
  type Findings,
  GantryError,
  guarded,
  promised,
  RateLimitedWarning,
  RETRY_MS,
  reportBroken,
  saveFailed,
  saveSucceeded,
} from '../../../common/index.ts';
import type { FileSystem } from '../../../io/index.ts';
import type { LogDispatcher, LogParts } from '../../derived/dispatch/index.ts';
import type { IndexService } from '../../derived/index-file/index.ts';
import type { StoreCheckpoint } from '../../log/checkpoint/index.ts';
import {
  type DeletedTopics,
  dropQueueBounds,
  queueChecksums,
  saveQueueBounds,
  saveQueueBoundsLater,
} from '../../state-files/index.ts';
import type { ReplicaState } from './replica-state.ts';

/**
 * A checkpoint starts when the log is this many files ahead of the checkpoint. Beyond MAX_AHEAD_FILES, writes to the log
 * wait for the checkpoint.
 */
const CHECKPOINT_AHEAD_FILES = 2;
const MAX_AHEAD_FILES = 7;
/**
 * A checkpoint also starts when the log is this many bytes ahead of the last one. Each queue that must be synced raises the
 * limit, by as many bytes as a start could scan in the time of that sync. For REST_FACTOR times the duration of the
 * last checkpoint, the limit is at least twice CHECKPOINT_AHEAD_BYTES.
 */
const CHECKPOINT_AHEAD_BYTES = 256 * 1024 * 1024;
const CHECKPOINT_AHEAD_BYTES_PER_QUEUE = 16 * 1024;
const REST_FACTOR = 10;
/** If the checkpoint is this many files behind, it no longer waits for stores that lag (see CompactionLogs). */
const LAG_FILES = 4;
/** While the store closes, this many syncs run in parallel. */
const CLOSE_LANES = 16;
/** As in RocketMQ, the checkpoint is written once a second. */
const CHECKPOINT_MS = 1000;
/** A shorter wait for the checkpoint, as is usual with small files, raises no finding. */
const REPORTED_STALL_MS = 1000;
const STALL_FINDING = 'checkpoint-behind';
const BOUNDS = "the queues' bounds";
const CHECKPOINT = 'the checkpoint';

type Bounds = Parameters<typeof saveQueueBounds>[2];

export interface CheckpointerDependencies extends LogParts {
  readonly findings: Findings;
  readonly failStop: FailStop;
  fs: FileSystem;
  root: string;
  index: IndexService | undefined;
  checkpoint: StoreCheckpoint;
  deleted: DeletedTopics;
  dispatcher: LogDispatcher;
  replicas: ReplicaState;
  compaction: CompactionLogs | undefined;
}

/**
 * The compaction logs are derived from the log too, but may lag behind the queues. The checkpoint waits for them, since
 * a Java broker would never copy messages from before the checkpoint. Once the checkpoint is LAG_FILES files behind, it
 * no longer waits.
 */
export interface CompactionLogs {
  readonly isEmpty: boolean;
  /** Makes everything dispatched so far durable. Returns false if that failed. */
  flush(): Promise<boolean>;
}

export class Checkpointer {
  /** The error of the last failed checkpoint. A checkpoint that succeeds clears it. */
  trouble: string | undefined;
  readonly #deps: CheckpointerDependencies;
  readonly #warnings: RateLimitedWarning;
  #timers: Array<{ cancel(): void }> = [];
  #lastRun: number;
  /** The end and the duration of the last checkpoint. */
  #ended: number;
  #tookMs = 0;
  /** After a failure, growth of the log starts no checkpoint before this time. */
  #retryAt = 0;
  /** The positions of dispatch and index when the last checkpoint began. */
  #covered = -1;
  #coveredIndex = -1;
  /** Where the log began at that time. */
  #coveredMinimum = -1;
  /** A checkpoint or a sync of pages is running, or `pause` keeps them from starting. */
  #isBusy = false;
  readonly #whenIdle: Array<() => void> = [];
  #closed = false;
  /**
   * Log and queues are durable below this offset, so retention may remove what is older. It begins at the checkpoint,
   * because on a full disk no checkpoint succeeds until retention has made room.
   */
  durableTo: number;
  /** Holds the checkpoint's values as they were written last. */
  #written = '';
  /**
   * This is logicsPhysicalOffset of the checkpoint on disk: the start of the last record whose units a start will
   * trust. It follows `durableTo`, which is the end of that record, as soon as the checkpoint is written.
   */
  #checkpointed: number;

  constructor(deps: CheckpointerDependencies) {
    this.#deps = deps;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
    this.#lastRun = deps.clock.monotonic();
    this.#ended = this.#lastRun;
    this.#checkpointed = deps.checkpoint.logicsPhysicalOffset;
    this.durableTo = this.#checkpointed;
  }

  start(): void {
    const { clock, config } = this.#deps;
    this.#timers = [
      everyLive(
        clock,
        () => config.flushIntervalConsumeQueue,
        () => this.#check(),
      ),
      clock.every(CHECKPOINT_MS, () => {
        this.#writeCheckpoint();
        this.#reportStall();
      }),
    ];
  }

  stop(): void {
    this.#closed = true;
    for (const timer of this.#timers) timer.cancel();
  }

  #check(): void {
    const { clock, log, queueStores, config } = this.#deps;
    const leastPages = config.flushConsumeQueueLeastPages;
    if (this.#isBusy || this.#isCovered()) return;
    const isDue = clock.monotonic() - this.#lastRun >= config.flushConsumeQueueThoroughInterval;
    // If writes to the log wait for the checkpoint (`mayCommitInto`), the log doesn't grow, and only this timer starts
    // a checkpoint.
    const isFarAhead = this.#filesAhead(log.wrote) >= CHECKPOINT_AHEAD_FILES;
    if (leastPages === 0 || isDue || isFarAhead) return this.run();
    this.#isBusy = true;
    // Batch queues and extended units are few, and wait for the next checkpoint.
    queueStores.queues.syncPages(leastPages, (error) => {
      this.#becomeIdle();
      if (error !== undefined && !this.#closed) this.#warnOf(error);
    });
  }

  /** Tells whether nothing was dispatched or removed since the last checkpoint. */
  #isCovered(): boolean {
    const { dispatcher, log, queueStores } = this.#deps;
    // The bounds must follow retention, or a start after a crash could blame another program for its removals.
    if (log.minimum !== this.#coveredMinimum) return false;
    return (
      dispatcher.dispatched === this.#covered && dispatcher.indexed === this.#coveredIndex && queueStores.isDurable
    );
  }

  #becomeIdle(): void {
    this.#isBusy = false;
    for (const fn of this.#whenIdle.splice(0)) fn();
  }

  #warnOf(error: GantryError): void {
    this.trouble = error.message;
    this.#warnings.warn('queues', `the derived files cannot be made durable (${error.message}); tried again`);
  }

  /**
   * Starts a checkpoint, unless a checkpoint is running. It does not cover messages that are put meanwhile. After a
   * failure it is tried again later.
   */
  run(done: (error: GantryError | undefined) => void = () => {}): void {
    const { log, failStop } = this.#deps;
    if (log.status.error !== undefined || this.#isBusy) return done(log.status.error);
    void this.#tryRun().then(done, (error: unknown) => {
      if (!reportBroken(failStop, error)) throw error;
      done(failStop.failure);
    });
  }

  /** Runs a checkpoint, times it, and returns the disk's error if there was one. */
  async #tryRun(): Promise<GantryError | undefined> {
    const { clock } = this.#deps;
    this.#isBusy = true;
    this.#lastRun = clock.monotonic();
    try {
      await this.#syncAndSave();
      return undefined;
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      this.#retryAt = clock.monotonic() + RETRY_MS;
      if (!this.#closed) this.#warnOf(error);
      return error;
    } finally {
      this.#ended = clock.monotonic();
      this.#tookMs = this.#ended - this.#lastRun;
      this.#becomeIdle();
    }
  }

  /** Takes the steps that the top of this file shows. No truncation can come between them, since it calls `pause`. */
  async #syncAndSave(): Promise<void> {
    const { queueStores, index, log, dispatcher, compaction } = this.#deps;
    const { lastStoreTimestamp, lastPhysicalOffset, dispatched, indexed } = dispatcher;
    const { minimum } = log;
    dispatcher.times.dropBelow(minimum);
    const times = dispatcher.times.saved;
    const compactionFlush = compaction === undefined || compaction.isEmpty ? true : compaction.flush();

    await promised((done) => queueStores.flush(done));
    // A failure of the index does not stop the checkpoint. The bounds then keep the index's earlier position.
    if (index !== undefined) await new Promise((resolve) => index.flush(resolve));
    await promised((done) => log.syncTo(dispatched, done));
    if (this.#closed) return;
    await this.saveBounds({ logicsPhysicalOffset: lastPhysicalOffset, times });
    const waitsForCompaction = !(await compactionFlush) && this.#filesAhead(log.wrote) < LAG_FILES;
    if (this.#closed) return;

    this.#assertLogIsDurable(dispatched);
    this.trouble = undefined;
    this.#covered = waitsForCompaction ? -1 : dispatched;
    this.#coveredIndex = indexed;
    this.#coveredMinimum = minimum;
    this.durableTo = Math.max(this.durableTo, dispatched);
    if (waitsForCompaction) return;
    this.#publish(lastStoreTimestamp, lastPhysicalOffset);
    this.#writeCheckpoint();
  }

  #assertLogIsDurable(offset: number): void {
    const { log, failStop } = this.#deps;
    assert(offset <= log.flushed, 'queue units count as durable before their records do (I5)', failStop);
  }

  /** Makes a checkpoint if necessary. Returns whether everything below `offset` is durable. */
  async makeDurable(offset: number): Promise<boolean> {
    while (this.durableTo < offset && this.#isBusy) await new Promise<void>((resolve) => this.#whenIdle.push(resolve));
    if (this.durableTo < offset) await new Promise<void>((resolve) => this.run(() => resolve()));
    return this.durableTo >= offset;
  }

  /**
   * Called when the log has grown. It keeps the checkpoint close to the log's end, so that a start after a kill is
   * quick. A Java broker needs that too: after a kill it scans only the last ten files (`commitLogRecoverMaxNum`).
   */
  logGrew(): void {
    const { clock, log, dispatcher } = this.#deps;
    const { dispatched } = dispatcher;
    if (this.#isBusy || (this.#retryAt > 0 && clock.monotonic() < this.#retryAt)) return;
    if (this.#filesAhead(log.wrote) >= CHECKPOINT_AHEAD_FILES) return this.run();
    if (dispatched < this.#dueAt(false)) return;
    if (dispatched >= this.#dueAt(clock.monotonic() - this.#ended < REST_FACTOR * this.#tookMs)) this.run();
  }

  /** Returns the offset at which the growth of the log starts a checkpoint. */
  #dueAt(isResting: boolean): number {
    const { log, queueStores } = this.#deps;
    // `durableTo` counts too, or the next checkpoint would begin while the last one is being written.
    const from = Math.max(this.#checkpointed, this.durableTo, log.minimum);
    const more = Math.max(
      queueStores.queues.toFlush * CHECKPOINT_AHEAD_BYTES_PER_QUEUE,
      isResting ? CHECKPOINT_AHEAD_BYTES : 0,
    );
    return from + CHECKPOINT_AHEAD_BYTES + more;
  }

  /** Tells whether the log may continue in the file that begins at `base`, or must wait for a checkpoint. */
  mayCommitInto(base: number): boolean {
    return this.#filesAhead(base) <= MAX_AHEAD_FILES;
  }

  /** It is defined while `mayCommitInto` holds up appended bytes. */
  get stallReason(): string | undefined {
    const { committed, wrote } = this.#deps.log;
    if (committed === wrote || this.mayCommitInto(committed)) return undefined;
    return `the checkpoint is more than ${MAX_AHEAD_FILES} files behind the log, so writes wait for the flush of the queues`;
  }

  #reportStall(): void {
    const { clock, findings, log } = this.#deps;
    const reason = this.stallReason;
    if (reason === undefined) return findings.clear(STALL_FINDING);
    if (clock.monotonic() - log.uncommittedSince < REPORTED_STALL_MS) return;
    findings.raise({
      id: STALL_FINDING,
      severity: 'error',
      text: `No message can be stored: ${reason}.`,
      advice:
        'Writes resume when that flush ends. Check the disk of the folders consumequeue and index ("iostat -x 1").',
    });
  }

  #filesAhead(offset: number): number {
    const { fileSize, minimum } = this.#deps.log;
    // No checkpoint can cover what is not confirmed.
    const end = Math.min(offset, this.#deps.replicas.limit);
    return Math.floor(end / fileSize) - Math.floor(Math.max(this.#checkpointed, minimum) / fileSize);
  }

  /** Waits for the running checkpoint, and keeps others from starting until the returned function is called. */
  async pause(): Promise<() => void> {
    while (this.#isBusy) await new Promise<void>((resolve) => this.#whenIdle.push(resolve));
    this.#isBusy = true;
    return () => this.#becomeIdle();
  }

  /**
   * Runs a change of queues that dispatch would not repeat after a crash, and makes it durable. No checkpoint saves a state
   * in between. `whenDurable` is called before the bounds are saved.
   * @throws GantryError IO, DISK_FULL.
   */
  async changeQueues(change: () => Promise<void> | void, whenDurable?: () => void): Promise<void> {
    const { queueStores, log } = this.#deps;
    const resume = await this.pause();
    try {
      if (this.#closed) throw log.status.error ?? new GantryError('STORE_CLOSED', 'the store is being closed');
      await change();
      await promised((done) => queueStores.flush(done));
      // The saved bounds of the queues must not cover a record that is not durable (invariant I5).
      await promised((done) => log.syncTo(log.committed, done));
      whenDurable?.();
      this.#saveBoundsNow();
    } finally {
      resume();
    }
  }

  /**
   * Lowers all saved positions that are past `end`, where the log is about to be truncated. Call it before the
   * truncation, while checkpoints pause.
   * @throws GantryError IO, DISK_FULL.
   */
  async logTruncatedTo(end: number): Promise<void> {
    const { checkpoint, queueStores, failStop } = this.#deps;
    assert(
      this.#isBusy,
      'the log is truncated without a pause, so a checkpoint could save what is truncated (I5)',
      failStop,
    );
    this.#covered = -1;
    this.#checkpointed = Math.min(this.#checkpointed, end);
    // A truncation to 0 is also used before an empty log moves to another offset. Its queues begin again, so nothing of
    // them is kept.
    dropQueueBounds(this.#deps, end === 0 ? [] : queueStores.all());
    this.durableTo = Math.min(this.durableTo, end);
    if (checkpoint.logicsPhysicalOffset <= end) return;
    checkpoint.logicsPhysicalOffset = end;
    await promised((done) => checkpoint.takeBack(done));
  }

  /**
   * Saves the queues' bounds, by which a start notices lost queue files. A failure raises a finding and stops nothing.
   * `noted` replaces current values by those from the beginning of a checkpoint.
   */
  async saveBounds(noted: Partial<Bounds> = {}): Promise<void> {
    const { clock, fs, findings, root } = this.#deps;
    try {
      await saveQueueBoundsLater(fs, clock, root, { ...this.#bounds(), ...noted });
      saveSucceeded(findings, BOUNDS);
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      if (!this.#closed) saveFailed(findings, BOUNDS, error);
    }
  }

  /** With `closed`, checksums of the queues are saved too. The next start compares the queue files with them. */
  #saveBoundsNow(closed = false): void {
    const { fs, root, queueStores, config } = this.#deps;
    const checksums = closed ? queueChecksums(queueStores, config.gantryQueuesLookedAt) : undefined;
    saveQueueBounds(fs, root, checksums === undefined ? this.#bounds() : { ...this.#bounds(), checksums });
    saveSucceeded(this.#deps.findings, BOUNDS);
  }

  /** Returns the current values for the file that holds the queues' bounds. */
  #bounds(): Bounds {
    const { queueStores, index, checkpoint, deleted, log, dispatcher } = this.#deps;
    const bounds = { queues: queueStores.all(), index: index?.progress, deleted, logMinimum: log.minimum };
    return { ...bounds, logicsPhysicalOffset: checkpoint.logicsPhysicalOffset, times: dispatcher.times.saved };
  }

  /**
   * Runs the last checkpoint. `physicMsgTimestamp` is the store time of the newest durable record. `lags` means that the
   * compaction logs lack messages; the checkpoint then does not advance.
   * @throws GantryError IO, DISK_FULL.
   */
  async close(physicMsgTimestamp: number, lags = false): Promise<void> {
    const { queueStores, index, checkpoint, dispatcher, log } = this.#deps;
    this.stop();
    queueStores.syncLanes = CLOSE_LANES;
    // Checkpoints must not overlap: each would rely on syncs that the other has only begun.
    if (this.#isBusy) await new Promise<void>((resolve) => this.#whenIdle.push(resolve));
    const failure =
      log.status.error ?? (await new Promise<GantryError | undefined>((resolve) => queueStores.flush(resolve)));
    await index?.close();
    if (failure !== undefined) throw failure;
    this.#assertLogIsDurable(dispatcher.dispatched);
    checkpoint.physicMsgTimestamp = physicMsgTimestamp;
    if (!lags) this.#publish(dispatcher.lastStoreTimestamp, dispatcher.lastPhysicalOffset);
    this.#saveBoundsNow(true);
    await this.writeCheckpoint();
  }

  /** Makes the checkpoint durable as it is now, after any running write. @throws GantryError IO, DISK_FULL. */
  async writeCheckpoint(): Promise<void> {
    const { checkpoint } = this.#deps;
    await promised((done) => checkpoint.flushAsync(done));
    saveSucceeded(this.#deps.findings, CHECKPOINT);
  }

  #publish(time: number, offset: number): void {
    if (time <= 0) return;
    this.#deps.checkpoint.logicsMsgTimestamp = time;
    this.#deps.checkpoint.logicsPhysicalOffset = offset;
  }

  /** Writes the checkpoint if it has changed, and then lets the writes go on that have waited for it. */
  #writeCheckpoint(): void {
    const { checkpoint, log, findings, failStop, replicas } = this.#deps;
    const confirmed = replicas.isShared ? checkpoint.confirmPhyOffset : 0;
    assert(confirmed <= log.flushed, 'the saved confirm offset is ahead of the synced log (I5)', failStop);
    const values = `${checkpoint.physicMsgTimestamp} ${checkpoint.indexMsgTimestamp} ${checkpoint.logicsPhysicalOffset} ${checkpoint.confirmPhyOffset} ${log.flushed}`;
    if (values === this.#written) return;
    this.#written = values;
    const position = checkpoint.logicsPhysicalOffset;
    const written = guarded(failStop, (error: GantryError | undefined) => {
      if (this.#closed) return;
      if (error !== undefined) {
        this.#written = '';
        return saveFailed(findings, CHECKPOINT, error);
      }
      saveSucceeded(findings, CHECKPOINT);
      // A truncation may have lowered the position meanwhile.
      const saved = Math.min(position, checkpoint.logicsPhysicalOffset);
      if (saved <= this.#checkpointed) return;
      this.#checkpointed = saved;
      log.resume();
    });
    checkpoint.flushAsync(written);
  }
}
