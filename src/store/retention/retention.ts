// Removes old data: the oldest CommitLog file, one at a time, and then the queue and index files that belong to it. RocketMQ:
// CleanCommitLogService, CleanConsumeQueueService.
//
//   a look ─► is there a reason? (hour, disk, request) ─► the oldest file ─┬─► is it expired, or is the disk so full?
//             queues and index follow, independently                       ├─► are all its messages durable in the queues?
//                                                                          ├─► where does each queue begin then?
//                                                                          ├─► does a floor need it? who has not read it?
//                                                                          └─► leave the log, wait for readers, remove the file
//
// The next file is considered only when the first is durably gone, so no stop can leave a hole in the log. The newest file stays.
// So do files with messages that are not durable in the queues, because those queues would begin at 0 again. The log and its
// queues get their new beginnings in the same step, so that no reader sees one without the other.

import {
  assert,
  type Clock,
  errorText,
  GantryError,
  type Logger,
  reportBroken,
  SeldomWarning,
} from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import type { CommitLog } from '../commit-log/commit-log.ts';
import type { ConsumeQueue, QueueKinds } from '../consume-queue/index.ts';
import type { LogDispatcher } from '../dispatch/dispatcher.ts';
import type { DerivedFlush } from '../flush/derived-flush.ts';
import { type DiskGuard, DiskLevel } from '../flush/disk-guard.ts';
import type { IndexService } from '../index-file/index.ts';
import type { SegmentFile } from '../segment/index.ts';
import type { MessageStoreConfig } from '../store-config.ts';
import { isTimeToDelete } from './hours.ts';
import { beginsBelow, findQueueStart, type QueueStart } from './queue-minimum.ts';
import type { QueueMove, Removal, RemovalListener, RetentionCounts, RetentionFloor } from './removal.ts';

/** RocketMQ: the first look comes a minute after the start, and a request stays in force for 20 looks. */
const FIRST_LOOK_MS = 60_000;
const LOOKS_OF_A_REQUEST = 20;
const HOUR_MS = 3_600_000;
/** A removal is announced when this fraction of the file's time is left. */
const FORECAST_PART = 12;
/** Number of queues that are handled before other work gets a turn. */
const QUEUES_PER_TURN = 256;

export interface RetentionOptions {
  fs: FileSystem;
  clock: Clock;
  logger: Logger;
  /** Read at each use, as most settings may change while the store runs. */
  config: MessageStoreConfig;
  log: CommitLog;
  /** All kinds of queues. Batch queues and extended units follow the log, too. */
  kinds: QueueKinds;
  index: IndexService | undefined;
  disk: DiskGuard;
  derived: DerivedFlush;
  dispatcher: LogDispatcher;
}

type Lane = 'log' | 'derived';

/** A queue that will begin later, and how that is announced. */
interface Move {
  readonly queue: ConsumeQueue;
  readonly start: QueueStart;
  readonly move: QueueMove;
}

export class Retention {
  readonly counts: RetentionCounts = { files: 0, forcedFiles: 0, queueFiles: 0, indexFiles: 0, lost: new Map() };
  /** Why the last try left an expired file of the log on disk. */
  obstacle: string | undefined;
  readonly #options: RetentionOptions;
  readonly #seldom: SeldomWarning;
  readonly #floors: RetentionFloor[] = [];
  #listener: RemovalListener = () => {};
  #timer: { cancel(): void } | undefined;
  #stopped = false;
  readonly #lanes = new Map<Lane, Promise<void>>();
  /** Functions that end the present waits. */
  readonly #waits = new Set<() => void>();
  /** Number of looks for which an administrator's request is still in force. */
  #requested = 0;
  /** A file that has left the log and is still on disk. */
  #dying: { file: SegmentFile; since: number; retryAt: number } | undefined;
  #forecastAt: number | undefined;
  /** The log's minimum up to which queue and index files have been removed. */
  #cleanedTo = -1;

  constructor(options: RetentionOptions) {
    this.#options = options;
    this.#seldom = new SeldomWarning(options.clock, options.logger);
  }

  start(): void {
    const { clock, config } = this.#options;
    this.#timer = clock.after(FIRST_LOOK_MS, () => {
      this.#look();
      this.#timer = clock.every(config.cleanResourceInterval, () => this.#look());
    });
  }

  /** Resolves when no removal is running any more. If a reader still has a file, it stays on disk until after the next start. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    for (const end of this.#waits) end();
    await Promise.all(this.#lanes.values());
  }

  /** Removes expired files at once, whatever the hour. RocketMQ: executeDeleteFilesManually, which waits for the next look. */
  request(): void {
    this.#requested = LOOKS_OF_A_REQUEST;
    this.#look();
  }

  /** Adds somebody whose needs keep files until the disk is too full. */
  addFloor(floor: RetentionFloor): void {
    this.#floors.push(floor);
  }

  /** Sets the listener for removals; a second call replaces it. */
  onRemoval(listener: RemovalListener): void {
    this.#listener = listener;
  }

  /**
   * Removes queues whose messages are all gone from the log, if `mayGo` allows it. Returns their number. A removed queue begins
   * at 0 again if it gets new messages.
   * RocketMQ: cleanExpiredConsumerQueue. It also removes queues that are in use, which then begin below the offsets of their
   * groups.
   */
  async removeExpiredQueues(mayGo: (topic: string, queueId: number) => boolean): Promise<number> {
    const { log, logger, kinds, derived, dispatcher } = this.#options;
    let removed = 0;
    let seen = 0;
    for (const queue of kinds.all()) {
      if (++seen % QUEUES_PER_TURN === 0) await this.#turn();
      const { topic, queueId, maxPhysicalEnd } = queue;
      const isEmpty = queue.minOffset === queue.maxOffset && queue.nextOffset === queue.maxOffset;
      if (!isEmpty || queue.maxOffset === 0 || maxPhysicalEnd > log.minimum || queue.watched) continue;
      if (!mayGo(topic, queueId)) continue;
      kinds.removeQueue(queue);
      dispatcher.forgetQueues();
      removed++;
      logger.info(`${topic} queue ${queueId} is removed: its messages are gone from the log`);
    }
    // Otherwise their saved bounds would outlive them.
    if (removed > 0) await new Promise<void>((resolve) => derived.flush(() => resolve()));
    return removed;
  }

  #look(): void {
    this.#run('log', () => this.#cleanLog());
    this.#run('derived', () => this.#cleanDerived());
  }

  /** Starts the work of a lane, unless it is running. */
  #run(lane: Lane, work: () => Promise<void>): void {
    if (this.#stopped || this.#lanes.has(lane)) return;
    const running = work()
      .catch((error: unknown) => {
        if (reportBroken(this.#options.logger, error)) return;
        if (!(error instanceof GantryError)) throw error;
        this.#seldom.warn(lane, `old files cannot be removed (${errorText(error)}); tried again`);
      })
      .finally(() => this.#lanes.delete(lane));
    this.#lanes.set(lane, running);
  }

  // --- The log

  async #cleanLog(): Promise<void> {
    const { clock, config, disk } = this.#options;
    const requested = this.#requested > 0;
    if (requested) this.#requested--;
    if (this.#dying !== undefined && (clock.monotonic() < this.#dying.retryAt || !(await this.#endDying()))) return;
    this.obstacle = undefined;
    const reason = requested || disk.probe() >= DiskLevel.EXPIRED || isTimeToDelete(config.deleteWhen, clock.now());
    if (!reason) return await this.#forecast();
    for (let n = 0; n < config.deleteFileBatchMax; n++) {
      if (n > 0) await this.#pause(config.deleteCommitLogFilesInterval);
      if (this.#stopped || !(await this.#removeFirst())) return;
      // Queue and index files are removed while the next log file is considered.
      this.#run('derived', () => this.#cleanDerived());
    }
  }

  /** Removes the oldest file if possible. Returns false if it stays, or is still on disk. */
  async #removeFirst(): Promise<boolean> {
    const { log, derived, config, disk, dispatcher, logger } = this.#options;
    const file = log.files[0]!;
    // RocketMQ removes up to deleteFileBatchMax files by force before it measures the disk again.
    const forced = config.cleanFileForciblyEnable && disk.probe() >= DiskLevel.FORCED;
    const expired = this.#isExpired(file);
    if (log.files.length < 2 || !(expired || forced)) return false;
    if (!(await derived.makeDurable(file.end))) return false;
    for (const floor of this.#floors) await floor.prepare?.({ start: file.base, end: file.end, forced });
    const starts = await this.#queueStarts(file.end);
    // From here to the end of this step there must be no `await`.
    if (this.#stopped || log.files.length < 2 || log.files[0] !== file || derived.durableTo < file.end) return false;
    const removal = removalOf(file, forced, starts, this.#batchMoves(file.end));
    if (!this.#mayGo(removal)) return false;
    assert(file.end <= dispatcher.dispatched, 'a file of the log is removed before it is dispatched', logger);
    this.#listener(removal);
    log.dropFirst();
    for (const { queue, start } of starts) moveMinimum(queue, start);
    this.#moveOtherKinds(log.minimum, starts);
    if (!expired) this.counts.forcedFiles++;
    this.#dying = { file, since: this.#options.clock.monotonic(), retryAt: 0 };
    return await this.#endDying();
  }

  /** Announces the removal of the oldest file once an hour if it will expire soon. */
  async #forecast(): Promise<void> {
    const { log, clock, config } = this.#options;
    const file = log.files[0]!;
    const left = this.#timeLeft(file);
    const reserved = config.fileReservedTime * HOUR_MS;
    const told = this.#forecastAt !== undefined && clock.monotonic() - this.#forecastAt < HOUR_MS;
    if (told || log.files.length < 2 || left > reserved / FORECAST_PART) return;
    this.#forecastAt = clock.monotonic();
    const soon =
      left > 0 ? `in ${(left / HOUR_MS).toFixed(1)} h or later` : `when deleteWhen=${config.deleteWhen} comes`;
    const starts = await this.#queueStarts(file.end);
    if (!this.#stopped) this.#listener({ ...removalOf(file, false, starts, this.#batchMoves(file.end)), soon });
  }

  #isExpired(file: SegmentFile): boolean {
    return this.#timeLeft(file) <= 0;
  }

  /** Messages of batch queues that go if the log begins at `logMinimum`. There are few such queues, so this may block. */
  #batchMoves(logMinimum: number): QueueMove[] {
    const { batch } = this.#options.kinds;
    const moves: QueueMove[] = [];
    try {
      for (const queue of batch.all()) {
        const { topic, queueId, minOffset: from } = queue;
        const to = batch.minimumAt(queue, logMinimum).queueOffset;
        if (to > from) moves.push({ topic, queueId, from, to });
      }
    } catch (error) {
      this.#warnOfKinds(error);
    }
    return moves;
  }

  /** Lets batch queues and extended units follow the log, and removes their files that are not needed any more. */
  #moveOtherKinds(minimum: number, starts: ReadonlyArray<{ queue: ConsumeQueue }>): void {
    const { kinds } = this.#options;
    try {
      for (const queue of kinds.batch.all()) kinds.batch.correctMinimum(queue, minimum);
      for (const { queue } of starts) kinds.ext?.dropBelowMinimum(kinds.queues, queue);
    } catch (error) {
      this.#warnOfKinds(error);
    }
  }

  #warnOfKinds(error: unknown): void {
    if (!(error instanceof GantryError)) throw error;
    this.#seldom.warn('kinds', `the minimum of a batch queue or of ext units stays (${error.message})`);
  }

  /** Milliseconds until a file expires. As in RocketMQ, its last write counts, not the time of its messages. */
  #timeLeft(file: SegmentFile): number {
    const { fs, clock, config } = this.#options;
    const modified = fs.stat(file.path)?.modifiedMs ?? 0;
    return modified + config.fileReservedTime * HOUR_MS - clock.now();
  }

  /** The queues that will begin later if the log begins at `logMinimum`, and where. */
  async #queueStarts(logMinimum: number): Promise<Move[]> {
    const queues = this.#options.kinds.queues;
    const starts: Move[] = [];
    let seen = 0;
    for (const queue of queues.all()) {
      if (++seen % QUEUES_PER_TURN === 0) await this.#turn();
      if (this.#stopped) break;
      if (!beginsBelow(queue, logMinimum)) continue;
      try {
        const start = await findQueueStart(queues, queue, logMinimum);
        if (start !== undefined) starts.push({ queue, start, move: moveOf(queue, start) });
      } catch (error) {
        // A queue that can't be read must not keep the disk full. Pulls skip the messages that are gone.
        if (!(error instanceof GantryError)) throw error;
        this.#seldom.warn(queue.folder, `${queue.folder}: its minimum stays at ${queue.minOffset} (${error.message})`);
      }
    }
    return starts;
  }

  /** Whether no floor needs the file. A forced removal happens in any case, and what was needed is counted. */
  #mayGo(removal: Removal): boolean {
    const where = `the CommitLog from ${removal.start} to ${removal.end}`;
    for (const floor of this.#floors) {
      const needed = floor.needed(removal);
      if (needed <= 0) continue;
      if (!removal.forced) {
        this.obstacle = `${needed} of its records are still needed by ${floor.name}`;
        this.#seldom.warn(
          `floor ${floor.name}`,
          `${where} is expired and stays: ${needed} are still needed by ${floor.name}`,
        );
        return false;
      }
      this.counts.lost.set(floor.name, (this.counts.lost.get(floor.name) ?? 0) + needed);
      this.#seldom.warn(
        `lost ${floor.name}`,
        `${where} goes since the disk is full, ${needed} in it are still needed by ${floor.name}`,
      );
    }
    return true;
  }

  /** Removes the dying file from disk when its readers have ended or their time is over. Returns false if it is still there. */
  async #endDying(): Promise<boolean> {
    const { fs, clock, logger, config } = this.#options;
    const dying = this.#dying!;
    const { file } = dying;
    if (file.isPinned) {
      await this.#untilFree(file, dying.since + config.destroyMapedFileIntervalForcibly - clock.monotonic());
      if (this.#stopped) return false;
      if (file.isPinned) {
        const seconds = Math.round((clock.monotonic() - dying.since) / 1000);
        logger.warn(`${file.path} is removed although something has been reading it for ${seconds} s`);
      }
    }
    const error = await new Promise<GantryError | undefined>((resolve) => fs.removeLater(file.path, resolve));
    if (error !== undefined) {
      this.obstacle = error.message;
      dying.retryAt = clock.monotonic() + config.redeleteHangedFileInterval;
      this.#seldom.warn(
        'dying',
        `an old file cannot be removed (${error.message}); tried again, and no other is removed before`,
      );
      return false;
    }
    this.#dying = undefined;
    this.counts.files++;
    logger.info(`${file.path} is removed; the log begins at ${this.#options.log.minimum}`);
    return true;
  }

  // --- What is derived

  /** Removes queue and index files whose messages are all gone from the log. */
  async #cleanDerived(): Promise<void> {
    const { log } = this.#options;
    while (this.#mayFollow && log.minimum !== this.#cleanedTo) {
      if (!(await this.#cleanDerivedTo(log.minimum))) return;
    }
  }

  /** While a log file is still on disk, the next start may find it there and need its queue units. */
  get #mayFollow(): boolean {
    return !this.#stopped && this.#dying === undefined;
  }

  /** As `cleanDerived`, for a log that begins at `minimum`. Returns false if something is left to do. */
  async #cleanDerivedTo(minimum: number): Promise<boolean> {
    const { index, config } = this.#options;
    const queues = this.#options.kinds.queues;
    let whole = true;
    let seen = 0;
    for (const queue of queues.all()) {
      if (++seen % QUEUES_PER_TURN === 0) await this.#turn();
      const removed = await this.#cleanQueue(queue);
      if (removed < 0) whole = false;
      if (removed > 0) await this.#pause(config.deleteConsumeQueueFilesInterval);
      if (!this.#mayFollow) return false;
    }
    if (index !== undefined) this.counts.indexFiles += await index.deleteExpired(minimum);
    if (whole) this.#cleanedTo = minimum;
    return whole;
  }

  /** Removes the expired files of a queue. Returns their number, or -1 if one could not be removed. */
  async #cleanQueue(queue: ConsumeQueue): Promise<number> {
    const queues = this.#options.kinds.queues;
    let removed = 0;
    try {
      while (this.#mayFollow && queues.hasExpired(queue)) removed += await queues.removeExpired(queue);
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      // The topic was deleted meanwhile.
      if (queues.find(queue.topic, queue.queueId) !== queue) return 0;
      this.#seldom.warn('queue files', `an old ConsumeQueue file cannot be removed (${error.message}); tried again`);
      return -1;
    } finally {
      this.counts.queueFiles += removed;
    }
    return removed;
  }

  // --- Waiting

  #pause(ms: number): Promise<void> {
    if (ms <= 0) return this.#turn();
    return this.#wait(ms, () => {});
  }

  #untilFree(file: SegmentFile, ms: number): Promise<void> {
    return this.#wait(Math.max(0, ms), (end) => {
      file.onFree = end;
    });
  }

  /** Resolves after `ms`, when the function that `listen` gets is called, or when retention stops. */
  #wait(ms: number, listen: (end: () => void) => void): Promise<void> {
    if (this.#stopped) return Promise.resolve();
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel();
        this.#waits.delete(end);
        resolve();
      };
      const timer = this.#options.clock.after(ms, end);
      this.#waits.add(end);
      listen(end);
    });
  }

  #turn(): Promise<void> {
    return new Promise((resolve) => this.#options.clock.soon(resolve));
  }
}

function removalOf(
  file: SegmentFile,
  forced: boolean,
  starts: readonly Move[],
  batchMoves: readonly QueueMove[],
): Removal {
  const moves = [...starts.map(({ move }) => move), ...batchMoves];
  return { start: file.base, end: file.end, forced, moves };
}

function moveOf({ topic, queueId, minOffset }: ConsumeQueue, { ordinal }: QueueStart): QueueMove {
  return { topic, queueId, from: minOffset, to: ordinal };
}

/** Sets the new beginning of a queue. Messages may have been dispatched or cut since it was computed. */
function moveMinimum(queue: ConsumeQueue, start: QueueStart): void {
  const ordinal = Math.min(start.ordinal, queue.maxOffset);
  if (ordinal <= queue.minOffset) return;
  queue.minOffset = ordinal;
  queue.minPhysicalOffset = ordinal === start.ordinal ? start.physicalOffset : -1;
}
