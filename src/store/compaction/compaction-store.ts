// Manages all compaction logs of a store: which queues have one, and when each is filled, synced and compacted.
// RocketMQ calls this CompactionStore and CompactionService.
//
//   every second    copy newly dispatched messages, in the background
//   every 30 s      create logs for new queues of compaction topics
//   every compactionScheduleInternal to twice that (random for each log)
//                   compact, at most compactionThreadNum logs in parallel

import {
  errorText,
  type Findings,
  GantryError,
  newMap,
  nextTurn,
  type Random,
  RateLimitedWarning,
  SharedRun,
  saveFailed,
  saveSucceeded,
  TimeSlice,
  unlessFailing,
  WorkQueue,
} from '../../common/index.ts';
import { type FileSystem, makeDirectoryDurably, syncFolder } from '../../io/index.ts';
import type { Steps } from '../log/segment/index.ts';
import { answer, emptyResult, GetMessageStatus, type GetRequest, type GetResult } from '../read/index.ts';
import type { Removal, RetentionFloor } from '../retention/removal.ts';
import { COMPACTION_FOLDER, type CompactionSizes, compactionSizes, UNSYNCED_BYTES } from './compaction-format.ts';
import { CompactionLog, type CompactionParts, type LogOwner } from './compaction-log.ts';
import { type CompactionOutcome, CompactionRun } from './compaction-run.ts';
import { compactionFolders, logFolderOf, queueFolderOf } from './load-segments.ts';
import { mapEntries } from './offset-map.ts';
import { finishReplacement, recoverLog, warnIfDiskFull } from './recover-logs.ts';
import { repairAt } from './repair.ts';
import { dropPlan } from './replacement.ts';
import { seedCompactionLog } from './seed-log.ts';
import { type CompactionSegment, SegmentList } from './segment-list.ts';
import { truncate } from './verify-log.ts';

const TICK_MS = 1000;
/** How long a shutdown waits for messages to be copied. */
const CLOSE_MS = 2000;
/** The store looks for new queues at this interval. RocketMQ calls it scanInterval. */
const SCAN_MS = 30_000;
/** As in RocketMQ, a log's interval is at least this much longer than the setting. */
const MIN_DELAY_MS = 1000;
/** The longest interval that a Node.js timer supports. */
const MAX_PERIOD_MS = 2 ** 31 - 1;
/** At most this many queues are checked in one time slice. */
const QUEUES_PER_TURN = 512;

export interface CompactionStoreOptions extends CompactionParts {
  readonly findings: Findings;
  readonly fs: FileSystem;
  readonly random: Random;
  /** Whether a topic is compacted (attribute cleanup.policy). */
  readonly isCompacted: (topic: string) => boolean;
  /** All existing queues. */
  readonly queues: () => Iterable<{ topic: string; queueId: number }>;
  /** The number of processors that compactions may use. */
  readonly processors: number;
}

interface Entry {
  readonly log: CompactionLog;
  readonly run: CompactionRun;
  timer: { cancel(): void } | undefined;
}

export class CompactionStore implements RetentionFloor {
  readonly name = 'compaction topics';
  /** The number of compactions completed since the start. */
  compactions = 0;
  readonly #options: CompactionStoreOptions;
  readonly #sizes: CompactionSizes;
  readonly #warnings: RateLimitedWarning;
  readonly #topics = new Map<string, Map<number, Entry>>();
  readonly #lanes: number;
  #busy = 0;
  readonly #waiting: Array<() => void> = [];
  readonly #replacing = new WorkQueue();
  readonly #scanning = new SharedRun();
  #timers: Array<{ cancel(): void }> = [];
  #isLoaded = false;
  #closed = false;
  /** The logs that are being opened, or removed with their topic. Resolves to the error, if any. */
  readonly #busyWith = new Map<string, Promise<GantryError | undefined>>();
  /** The logs of deleted topics whose files could not be removed. */
  readonly #left = new Set<string>();

  constructor(options: CompactionStoreOptions) {
    this.#options = options;
    const { config, clock, logger, processors } = options;
    this.#sizes = compactionSizes(config.compactionMappedFileSize, config.compactionCqMappedFileSize);
    this.#warnings = new RateLimitedWarning(clock, logger);
    this.#lanes = Math.min(processors, Math.max(1, config.compactionThreadNum));
  }

  /** Returns whether pulls of a topic are answered here: it is a compaction topic and has a queue. */
  has(topic: string): boolean {
    return this.#topics.has(topic);
  }

  /** Returns the log of a queue, if it exists. */
  find(topic: string, queueId: number): CompactionLog | undefined {
    return this.#topics.get(topic)?.get(queueId)?.log;
  }

  /** Returns the queue offset up to which a queue is compacted, or -1 if it never was. */
  compactedTo(topic: string, queueId: number): number {
    return this.#options.positions.get(`${topic}_${queueId}`);
  }

  *logs(): IterableIterator<CompactionLog> {
    for (const { log } of this.#entries()) yield log;
  }

  *#entries(): IterableIterator<Entry> {
    for (const queues of this.#topics.values()) yield* queues.values();
  }

  /** Opens and repairs the existing logs at startup. @throws GantryError IO, DISK_FULL. */
  async load(clean: boolean): Promise<void> {
    const { fs, root, logger, positions, source } = this.#options;
    positions.load(logger);
    await finishReplacement(this.#options);
    for (const { topic, queueId } of [...compactionFolders(fs, root)]) {
      if (this.#options.isCompacted(topic)) {
        this.#add(await this.#open(topic, queueId, clean));
      } else if (source.mayBeOfDeleted(topic) && source.bounds(topic, queueId) === undefined) {
        logger.info(`${topic} queue ${queueId} was deleted, but its compaction log was not; removing it`);
        await this.#removeFolders(topic, queueId);
      } else {
        logger.info(
          `${topic} queue ${queueId} has a compaction log, but the topic is not a compaction topic; keeping the files unused`,
        );
      }
    }
    await this.#scan();
    this.#isLoaded = true;
    // Save before anything is copied again. A full disk must not prevent the start.
    try {
      if (positions.changed) positions.saveNow();
    } catch (error) {
      warnIfDiskFull(error, logger);
    }
  }

  #open(topic: string, queueId: number, clean: boolean): Promise<CompactionLog> {
    const deps = { parts: this.#options, sizes: this.#sizes, owner: this.#owner, left: this.#left };
    return recoverLog(deps, topic, queueId, clean);
  }

  start(): void {
    const { clock } = this.#options;
    this.#timers = [clock.every(TICK_MS, () => this.#tick()), clock.every(SCAN_MS, () => void this.#scan())];
  }

  #tick(): void {
    for (const { log, run } of this.#entries()) {
      if (run.isBegun && !run.isRunning) {
        void run.goOn().catch((error: unknown) => {
          if (!(error instanceof GantryError)) throw error;
        });
      }
      if (log.pendingTruncation !== undefined) this.#owner.retryTruncation(log);
      if (log.behind > 0) void log.takeLater();
      if (log.list.unsynced > UNSYNCED_BYTES) void log.flush();
    }
    if (this.#options.positions.changed) void this.#options.positions.save().catch(() => {});
  }

  /** Ensures that every queue of a compaction topic has an open log. Returns false if one can't be opened. */
  async #allOpen(): Promise<boolean> {
    await Promise.all(this.#busyWith.values());
    await this.#scan();
    const errors = await Promise.all(this.#busyWith.values());
    return errors.every((error) => error === undefined);
  }

  /** Creates the missing logs of compaction topics. */
  #scan(): Promise<void> {
    return this.#scanning.run(() => this.#scanQueues());
  }

  async #scanQueues(): Promise<void> {
    const { queues, clock } = this.#options;
    const slice = new TimeSlice(clock, QUEUES_PER_TURN);
    for (const { topic, queueId } of queues()) {
      if (slice.step()) await slice.next();
      if (this.#closed) return;
      if (this.find(topic, queueId) === undefined && this.#options.isCompacted(topic)) {
        this.#findOrCreate(topic, queueId);
      }
    }
  }

  /** Called when a queue was created. */
  queueCreated(topic: string, queueId: number): void {
    if (this.#isLoaded && !this.#closed && this.#options.isCompacted(topic)) this.#findOrCreate(topic, queueId);
  }

  /**
   * Returns the log of a queue, created if needed, or undefined if the queue doesn't exist or its log is being opened.
   */
  #findOrCreate(topic: string, queueId: number): CompactionLog | undefined {
    const { fs, root, source, positions } = this.#options;
    const found = this.find(topic, queueId);
    if (found !== undefined || source.bounds(topic, queueId) === undefined) return found;
    if (this.#busyWith.has(`${topic}_${queueId}`)) return undefined;
    const logFolder = logFolderOf(root, topic, queueId);
    const queueFolder = queueFolderOf(root, topic, queueId);
    if (this.#mayHaveFiles(logFolder) || this.#mayHaveFiles(queueFolder)) {
      this.#adopt(topic, queueId);
      return undefined;
    }
    const list = new SegmentList(fs, logFolder, queueFolder, this.#sizes);
    const log = new CompactionLog(topic, queueId, list, this.#options, this.#owner);
    // The log is empty, so an old position is wrong.
    positions.set(log.name, -1);
    this.#add(log);
    return log;
  }

  /**
   * Tells whether a folder has files. It also returns true if the folder can't be read, so that opening the log reports
   * why.
   */
  #mayHaveFiles(folder: string): boolean {
    return unlessFailing(() => this.#options.fs.list(folder).length > 0) ?? true;
  }

  /**
   * Opens a log whose files already exist, while the store is running. That happens if the topic was not a compaction
   * topic at the start, or if a deleted topic of the same name has left its files.
   */
  #adopt(topic: string, queueId: number): void {
    const name = `${topic}_${queueId}`;
    const queues = this.#queuesOf(topic);
    const work = async (): Promise<void> => {
      const log = await this.#open(topic, queueId, false);
      if (this.#topics.get(topic) === queues && !this.#closed) return this.#add(log);
      log.list.close();
      // The topic was deleted meanwhile.
      if (!this.#closed) await this.#removeFolders(topic, queueId);
    };
    this.#busyWith.set(name, this.#settled(name, work, 'opened'));
  }

  /** Runs work on the files of a log, and resolves to the error, if any. */
  async #settled(name: string, work: () => Promise<void>, what: string): Promise<GantryError | undefined> {
    try {
      // First let the caller store this promise in `#busyWith`.
      await nextTurn(this.#options.clock);
      await work();
      return undefined;
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      this.#warnings.warn(what, `the compaction log ${name} cannot be ${what} (${errorText(error)})`);
      return error;
    } finally {
      this.#busyWith.delete(name);
    }
  }

  #queuesOf(topic: string): Map<number, Entry> {
    return this.#topics.getOrInsertComputed(topic, newMap);
  }

  /** A log that is still being opened has no entry yet. It is checked and repaired as a whole by `#open`. */
  #runOf(log: CompactionLog): CompactionRun | undefined {
    const entry = this.#topics.get(log.topic)?.get(log.queueId);
    return entry?.log === log ? entry.run : undefined;
  }

  readonly #owner: LogOwner = {
    retryTruncation: (log) => {
      const run = this.#runOf(log);
      if (run !== undefined) this.#truncateLog(log, run, log.pendingTruncation!, 'an earlier truncation failed');
    },
    syncFailed: (log) => {
      const run = this.#runOf(log);
      if (run === undefined) return;
      // Everything that was not durable is truncated and copied again. The truncation never goes below the queue's
      // first message: older ones can't be copied again, and retention removed them only after they were durable here.
      const min = this.#options.source.bounds(log.topic, log.queueId)?.minOffset ?? 0;
      log.truncations++;
      this.#truncateLog(
        log,
        run,
        Math.max(log.durable, min),
        'a sync failed: they are copied from the CommitLog again',
      );
    },
    damaged: (log, segment, position) => {
      if (this.#runOf(log) !== undefined) void this.#repair(log, segment, position);
    },
  };

  #add(log: CompactionLog): void {
    const { clock, config, random } = this.#options;
    const run = new CompactionRun(log, mapEntries(config.maxOffsetMapSize / this.#lanes), (work) =>
      this.#replacing.run(work),
    );
    const entry: Entry = { log, run, timer: undefined };
    this.#queuesOf(log.topic).set(log.queueId, entry);
    // As in RocketMQ, each log has its own random interval, fixed when it is opened.
    const interval = config.compactionScheduleInternal;
    const period = Math.min(MAX_PERIOD_MS, interval + MIN_DELAY_MS + random.int(Math.max(1, interval)));
    entry.timer = clock.every(period, () => void this.#compact(entry));
  }

  /** Works like `Cursor.select`, for a topic for which `has` is true. */
  *selectSteps(request: GetRequest, result: GetResult): Steps {
    emptyResult(result);
    const { topic, queueId } = request;
    const log = this.find(topic, queueId) ?? this.#findOrCreate(topic, queueId);
    if (log !== undefined) return yield* log.selectSteps(request, result);
    const busy = this.#busyWith.get(`${topic}_${queueId}`);
    if (busy !== undefined) {
      yield (ready) => void busy.then(ready);
      return yield* this.selectSteps(request, result);
    }
    result.minOffset = -1 as GetResult['minOffset'];
    result.maxOffset = 0 as GetResult['maxOffset'];
    answer(result, GetMessageStatus.NO_MESSAGE_IN_QUEUE, 0);
  }

  /**
   * Replaces the log of a queue with the records of another copy's, durably. Later messages are copied from the
   * CommitLog as usual.
   * @throws GantryError as `seedCompactionLog` and `chunks` do: the log may lack messages then.
   */
  async seed(topic: string, queueId: number, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const { config, fs } = this.#options;
    const name = `${topic}_${queueId}`;
    while (this.#busyWith.has(name)) await this.#busyWith.get(name);
    if (this.#closed) throw new GantryError('STORE_CLOSED', 'the store is being closed');
    const entry = this.#topics.get(topic)?.get(queueId);
    this.#queuesOf(topic).delete(queueId);
    const work = async (): Promise<void> => {
      if (entry !== undefined) await this.#remove(entry);
      await seedCompactionLog(fs, config, { topic, queueId }, chunks);
    };
    if (entry !== undefined) halt(entry);
    const seeded = this.#settled(name, work, 'copied');
    this.#busyWith.set(name, seeded);
    const error = await seeded;
    this.queueCreated(topic, queueId);
    const failure = error ?? (await this.#busyWith.get(name));
    if (failure !== undefined) throw failure;
  }

  // --- Compaction

  /** Compacts a log now, or as soon as a slot is free; for tests and tools. */
  async compact(topic: string, queueId: number): Promise<CompactionOutcome | undefined> {
    this.#findOrCreate(topic, queueId);
    const entry = this.#topics.get(topic)?.get(queueId);
    return entry === undefined ? undefined : await this.#compact(entry);
  }

  async #compact(entry: Entry): Promise<CompactionOutcome | undefined> {
    const { log, run } = entry;
    if (this.#closed || run.isRunning) return undefined;
    if (this.#busy >= this.#lanes) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    this.#busy++;
    try {
      if (this.#closed) return undefined;
      const outcome = await run.run();
      if (outcome !== undefined) this.compactions++;
      return outcome;
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      this.#warnings.warn(
        `compact ${log.name}`,
        `${log.topic} queue ${log.queueId} cannot be compacted (${errorText(error)}); trying again later`,
      );
      return undefined;
    } finally {
      this.#busy--;
      this.#waiting.shift()?.();
    }
  }

  /** Repairs a record that a pull found damaged. */
  async #repair(log: CompactionLog, segment: CompactionSegment, position: number): Promise<void> {
    // Let the pull finish first.
    await nextTurn(log.parts.clock);
    try {
      await repairAt(log, segment, position);
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      this.#warnings.warn('repair', `${segment.log.path} cannot be repaired (${errorText(error)})`);
    }
  }

  // --- Durability, retention, truncations

  /** Returns whether there is nothing to make durable. */
  get isEmpty(): boolean {
    return this.#topics.size === 0;
  }

  /** Makes all dispatched messages durable here. Returns false if some could not be copied or written. */
  async flush(): Promise<boolean> {
    let whole = await this.#allOpen();
    for (const { log } of [...this.#entries()]) whole = (await log.flush()) && whole;
    return whole;
  }

  /**
   * Returns the number of messages that the CommitLog must keep, because they are not durable here. Retention calls
   * this.
   */
  needed(removal: Removal): number {
    if (removal.soon !== undefined) return 0;
    let count = 0;
    for (const { topic, queueId, from, to } of removal.moves) {
      if (!this.#options.isCompacted(topic)) continue;
      const durable = this.find(topic, queueId)?.durable ?? 0;
      count += Math.max(0, to - Math.max(from, durable));
    }
    if (count > 0) void this.flush();
    return count;
  }

  /** The store calls this after the CommitLog and its queues were truncated. */
  truncated(offset: number): void {
    for (const { log, run } of this.#entries()) {
      log.truncations++;
      log.takenEnd = Math.min(log.takenEnd, offset);
      const max = this.#options.source.bounds(log.topic, log.queueId)?.maxOffset ?? 0;
      if (this.#options.positions.get(log.name) >= max) {
        this.#options.logger.warn(
          `${log.topic} queue ${log.queueId}: the CommitLog was truncated below the compacted position; messages that compaction had removed don't come back`,
        );
      }
      this.#truncateLog(log, run, max, 'the CommitLog was truncated');
    }
  }

  #truncateLog(log: CompactionLog, run: CompactionRun, max: number, reason: string): void {
    const keepBelow = Math.min(max, log.pendingTruncation ?? max);
    log.reads.maxOffset = Math.min(log.reads.maxOffset, keepBelow);
    log.taken = Math.min(log.taken, keepBelow);
    log.durable = Math.min(log.durable, keepBelow);
    if (run.begunBelow > keepBelow) {
      log.pendingTruncation = keepBelow;
      return;
    }
    try {
      truncate(log, keepBelow, reason);
      log.pendingTruncation = undefined;
      log.taken = Math.min(log.taken, log.list.maxOffset);
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      log.pendingTruncation = keepBelow;
      this.#warnings.warn('cut', `${log.list.logFolder} cannot be truncated (${errorText(error)}); trying again`);
    }
    this.#savePositions();
  }

  /** Removes the compaction logs of a topic that was deleted. */
  topicDeleted(topic: string): void {
    const queues = this.#topics.get(topic);
    if (queues === undefined) return;
    this.#topics.delete(topic);
    for (const { log } of queues.values()) this.#options.positions.set(log.name, -1);
    this.#savePositions();
    for (const entry of queues.values()) {
      halt(entry);
      const { name, queueId } = entry.log;
      const gone = this.#settled(name, () => this.#remove(entry), 'removed').then((error) => {
        if (error !== undefined) this.#left.add(name);
        // The topic may exist again by now.
        this.queueCreated(topic, queueId);
        return error;
      });
      this.#busyWith.set(name, gone);
    }
  }

  async #remove({ log, run }: Entry): Promise<void> {
    const { fs, root } = this.#options;
    await log.stop();
    await run.idle();
    log.list.close();
    // Pulls that already selected records must not open the files again.
    log.list.segments = [];
    if (run.isBegun) await this.#replacing.run(() => dropPlan(fs, root));
    await this.#removeFolders(log.topic, log.queueId);
  }

  /** @throws GantryError IO. */
  async #removeFolders(topic: string, queueId: number): Promise<void> {
    const { fs, root, positions } = this.#options;
    for (const folder of [queueFolderOf(root, topic, queueId), logFolderOf(root, topic, queueId)]) {
      fs.removeTree(folder);
      const above = folder.slice(0, folder.lastIndexOf('/'));
      if (fs.stat(above) !== undefined) await syncFolder(fs, above);
    }
    positions.set(`${topic}_${queueId}`, -1);
    if (positions.changed) await positions.save();
  }

  #savePositions(): void {
    const { findings, positions } = this.#options;
    try {
      if (positions.changed) positions.saveNow();
      saveSucceeded(findings, positions.path);
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      saveFailed(findings, positions.path, error);
    }
  }

  /** Releases timers and files after a failed start, without saving anything. */
  release(): void {
    this.#closed = true;
    for (const timer of this.#timers) timer.cancel();
    for (const { log, timer } of this.#entries()) {
      timer?.cancel();
      log.interrupt();
      log.list.close();
    }
  }

  /**
   * Stops compactions, copies the remaining messages and syncs. Returns false if some are missing: a Java broker must
   * then dispatch them again.
   */
  async close(): Promise<boolean> {
    const { positions, fs, root, clock } = this.#options;
    let whole = await this.#allOpen();
    this.#closed = true;
    for (const timer of this.#timers) timer.cancel();
    for (const { log, run, timer } of this.#entries()) {
      timer?.cancel();
      if (run.isRunning && !run.isBegun) log.truncations++;
    }
    for (const wake of this.#waiting.splice(0)) wake();
    for (const { run } of this.#entries()) await run.idle();
    await this.#scanning.current;
    // A log that is being rebuilt may take too long: interrupt it after CLOSE_MS.
    const patience = clock.after(CLOSE_MS, () => {
      for (const { log } of this.#entries()) log.interrupt();
    });
    for (const { log } of this.#entries()) whole = (await log.flush()) && whole;
    patience.cancel();
    for (const { log } of this.#entries()) {
      await log.stop();
      log.list.close();
    }
    if (this.#topics.size === 0) return whole;
    try {
      makeDirectoryDurably(fs, `${root}/${COMPACTION_FOLDER}`);
      await positions.save();
      await syncFolder(fs, root);
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      whole = false;
    }
    return whole;
  }
}

/** Ends the work on a log that is about to be removed. */
function halt({ log, timer }: Entry): void {
  timer?.cancel();
  log.truncations++;
  log.interrupt();
}
