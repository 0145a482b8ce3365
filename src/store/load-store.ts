// Loads and recovers the parts of a store: the CommitLog, its queues, the index and the checkpoint. `load` lists the steps in
// order. All steps that can refuse the start come before the first change on disk.

import { totalmem } from 'node:os';
import {
  type Clock,
  GantryError,
  type Logger,
  type Random,
  silentLogger,
  systemClock,
  systemRandom,
} from '../common/index.ts';
import { type FileSystem, makeDirectoryDurably, nodeFileSystem, writeWhole } from '../io/index.ts';
import { type Durable, DurableMark, StoreCheckpoint } from './checkpoint/index.ts';
import { checkCompactionFiles } from './compaction/index.ts';
import { CQ_UNIT_BYTES, type QueueKinds } from './consume-queue/index.ts';
import { parseDelayLevels } from './dispatch/delay-levels.ts';
import { type ArrivalListener, type FilterBits, LogDispatcher } from './dispatch/dispatcher.ts';
import { IndexLayout, type IndexOptions, IndexService, scanAhead } from './index-file/index.ts';
import { loadLogFiles, logFolderOf } from './ledger/ledger-folders.ts';
import { reportNames, withTopicFolders } from './names/index.ts';
import { DeletedTopics } from './notes/deleted-topics.ts';
import { loadQueueBounds, type QueueBounds } from './notes/queue-bounds.ts';
import { chooseStart, claimNothing } from './recovery/choose-start.ts';
import { DamageCheck } from './recovery/damage.ts';
import { checkLogIsNotMissing } from './recovery/missing-log.ts';
import { QueueLoader } from './recovery/queue-loader.ts';
import { recover, verifyLevel } from './recovery/recover.ts';
import { type LostUnits, openQueueKinds, recoverQueueKinds } from './recovery/recover-kinds.ts';
import { headlessQueues, isOfEarlierLife } from './recovery/recover-queues.ts';
import type { RecoveryReport } from './recovery/report.ts';
import { SAVE_EVERY_MS } from './recovery/save-progress.ts';
import { separateTopics } from './recovery/separate-topics.ts';
import { parseHours } from './retention/index.ts';
import { ShareParser } from './scan/share-parser.ts';
import { planSegments, ReadCache, ReadLane, type SegmentFile, type SegmentPlan } from './segment/index.ts';
import { isConfirmedByOthers, type MessageStoreConfig } from './store-config.ts';
import { TimeOrder } from './time-order/index.ts';

/** What the caller can pass in. Everything has a default: the real disk, clock and so on. */
export interface StoreDependencies {
  fs?: FileSystem;
  clock?: Clock;
  logger?: Logger;
  /** Bytes of memory. A share of it decides which messages count as being in memory, and so which limits a pull has. */
  memoryBytes?: number;
  /** Threads that parse a long log at the start; for tests. */
  parser?: ShareParser;
  /** Milliseconds after which a recovery saves its progress; for tests. */
  recoverySaveMs?: number;
  /** Written into the file `abort`. */
  processId?: number;
  /** Whether a topic has batch queues (attribute queue.type = BatchCQ); undefined for a topic without a config. */
  isBatchTopic?: (topic: string) => boolean | undefined;
  /** The topics that have a config. A start looks among them for names that its disk cannot tell apart. */
  topicNames?: () => Iterable<string>;
  /** Whether a topic is compacted by key (attribute cleanup.policy = COMPACTION). Default: none is. */
  isCompactionTopic?: (topic: string) => boolean;
  random?: Random;
  /** With `enableConsumeQueueExt`: computes the filter bits of a dispatched message. Default: no bits. */
  filterBits?: FilterBits;
}

const LOG_BLOCK_BYTES = 256 * 1024;
/** A multiple of the unit's length, so that no unit lies in two blocks. */
const QUEUE_BLOCK_BYTES = 1638 * CQ_UNIT_BYTES;

/** The parts of an open store. */
export interface StoreParts {
  config: MessageStoreConfig;
  fs: FileSystem;
  clock: Clock;
  logger: Logger;
  memoryBytes: number;
  random: Random;
  isCompactionTopic: (topic: string) => boolean;
  logFolder: string;
  files: SegmentFile[];
  kinds: QueueKinds;
  segments: SegmentPlan;
  logCache: ReadCache;
  /** All reads of old data from disk go through here. */
  reads: ReadLane;
  /** undefined: the index is turned off. */
  index: IndexService | undefined;
  checkpoint: StoreCheckpoint;
  deleted: DeletedTopics;
  dispatcher: LogDispatcher;
  report: RecoveryReport;
  /** Physical offset below which, by the checkpoint on disk, every record has its durable queue units. */
  vouched: number;
  /**
   * Cuts the files of an index that is turned off to the log's end. Otherwise the start that turns it on again would trust keys
   * of records that are gone. @throws GantryError IO, DISK_FULL.
   */
  cutIdleIndex: (offset: number) => Promise<void>;
  /** Sets the listener for new messages in watched queues. */
  connect: (listener: ArrivalListener) => void;
}

/** Memory that this process may use: the machine's, or its control group's limit if that is lower. */
function memoryLimit(): number {
  const machine = totalmem();
  const limit = process.constrainedMemory();
  return limit > 0 && limit < machine ? limit : machine;
}

/** Functions that close files again if the start fails. */
type Opened = Array<() => unknown>;

/** What every step of the start uses. */
interface Surroundings {
  readonly config: MessageStoreConfig;
  readonly fs: FileSystem;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly root: string;
  readonly logFolder: string;
  readonly opened: Opened;
  loader?: QueueLoader;
}

/** @throws GantryError STORE_FILE_SIZE, STORE_DAMAGED, STORE_UNWRITABLE, IO, CONFIG_VALUE. */
export async function loadStore(config: MessageStoreConfig, dependencies: StoreDependencies): Promise<StoreParts> {
  const { clock = systemClock, logger = silentLogger } = dependencies;
  const root = config.storePathRootDir;
  const fs = withTopicFolders(dependencies.fs ?? nodeFileSystem, root, true);
  const logFolder = logFolderOf(config);
  // It starts its threads only if there is much to parse.
  const parser = config.enableBuildConsumeQueueConcurrently
    ? (dependencies.parser ?? new ShareParser(logger))
    : undefined;
  try {
    for (let attempt = 1; ; attempt++) {
      const around: Surroundings = { config, fs, clock, logger, root, logFolder, opened: [] };
      try {
        return await load(around, dependencies, parser);
      } catch (error) {
        for (const close of around.opened) await close();
        // The second attempt builds a damaged database of queues again.
        if (attempt > 1 || !around.loader?.metDamage) throw error;
      }
    }
  } finally {
    await parser?.close();
  }
}

async function load(
  around: Surroundings,
  dependencies: StoreDependencies,
  parser: ShareParser | undefined,
): Promise<StoreParts> {
  const { config, fs, clock, logger, root, logFolder, opened } = around;
  const delayLevels = parseDelayLevels(config.messageDelayLevel);
  parseHours(config.deleteWhen);
  const started = clock.monotonic();
  if (config.enableCompaction) checkCompactionFiles(fs, config);
  const segments = planSegments(config, fs, logger);
  const clean = fs.stat(`${root}/abort`) === undefined;

  const files = findLogFiles(around);
  const queuesStarted = clock.monotonic();
  const { reads, logCache, cache } = makeCaches(around);
  const saved = readSavedState(around);
  const { checkpoint, deleted, durable, bounds } = saved;
  if (files.length === 0) checkLogIsNotMissing({ root, logFolder, checkpoint, durable, bounds });
  const indexOptions = (lastExitClean: boolean) => indexOptionsOf(around, files, checkpoint, lastExitClean);
  const isIndexed = config.messageIndexEnable && config.indexFileWriteEnable;
  // The scan of the index files runs in a thread, beside the next steps.
  const indexScan = isIndexed ? scanAhead(indexOptions(clean)) : undefined;
  if (indexScan !== undefined) opened.push(() => indexScan.close());
  const { loader, kinds } = await findQueues(around, saved, { cache, clean, files }, dependencies.isBatchTopic);
  const damageStarted = clock.monotonic();
  const { queues } = kinds;
  const verify = verifyLevel(config);
  const saveEveryMs = dependencies.recoverySaveMs ?? SAVE_EVERY_MS;
  const damage = new DamageCheck({ ...around, parser, files, queues, checkpoint, durable, verify, saveEveryMs });
  if (files.length > 0) {
    await damage.look(chooseStart({ files, kinds, checkpoint, bounds, clean, config }, silentLogger).scanFrom);
  }
  const indexStarted = clock.monotonic();
  const index = isIndexed
    ? IndexService.open({ ...indexOptions(clean), progress: bounds.index, scanned: await indexScan?.end() })
    : undefined;
  if (index !== undefined) opened.push(() => index.release());
  const phases = {
    queues: damageStarted - queuesStarted,
    look: indexStarted - damageStarted,
    index: clock.monotonic() - indexStarted,
  };

  // Nothing on disk has changed so far, and from here on files do.
  markRunning(around, clean, dependencies.processId ?? process.pid);
  await loader.beginChanges();
  const logMinimum = files[0]?.base ?? 0;
  const lost = cutDamagedQueues(around, kinds, saved, clean, files);
  removeDeletedQueues(kinds, deleted, logMinimum);
  const isOurs = durable !== undefined;
  lost.push(...separateTopics({ ...around, ...saved, files, kinds, isOurs }, dependencies.topicNames?.() ?? []));
  reportNames(fs, root, logger);
  let arrival: ArrivalListener = () => {};
  const dispatcher = new LogDispatcher({
    clock,
    logger,
    kinds,
    multiDispatch: config.enableMultiDispatch,
    index,
    livesFrom: (topic) => (kinds.isBlocked(topic) ? Number.POSITIVE_INFINITY : deleted.endOf(topic)),
    delayLevels,
    onArrival: (topic, queueId, maxOffset, tagsCode, bytes, propertiesStart, propertiesEnd) =>
      arrival(topic, queueId, maxOffset, tagsCode, bytes, propertiesStart, propertiesEnd),
    filterBits: dependencies.filterBits,
    times: new TimeOrder(bounds.times),
  });
  const report = await recover({
    ...around,
    files,
    kinds,
    ends: loader.ends,
    lost,
    checkpoint,
    deleted,
    bounds,
    index,
    dispatcher,
    damage,
    parser,
    saveEveryMs,
    beforeCheckpoint: () => loader.noteProgress(),
    clean,
    started,
    phases,
  });
  await loader.finish();
  if (index === undefined) await cutIdleIndex(indexOptions(clean), report.end);
  if (isConfirmedByOthers(config)) checkpoint.confirmPhyOffset = report.confirmed;
  else if (report.lastRecord >= 0) checkpoint.confirmPhyOffset = report.lastRecord;
  if (report.lastRecord < 0) dispatcher.lastStoreTimestamp = checkpoint.physicMsgTimestamp;
  return {
    config,
    fs,
    clock,
    logger,
    memoryBytes: dependencies.memoryBytes ?? memoryLimit(),
    random: dependencies.random ?? systemRandom,
    isCompactionTopic: dependencies.isCompactionTopic ?? (() => false),
    logFolder,
    files,
    kinds,
    segments,
    logCache,
    reads,
    index,
    checkpoint,
    deleted,
    dispatcher,
    report,
    vouched: checkpoint.logicsPhysicalOffset,
    cutIdleIndex: async (offset) => {
      if (index === undefined) await cutIdleIndex(indexOptions(true), offset);
    },
    connect: (listener) => {
      arrival = listener;
    },
  };
}

function findLogFiles({ fs, config, logger, opened }: Surroundings): SegmentFile[] {
  const files = loadLogFiles(fs, config, logger);
  opened.push(() => {
    for (const file of files) file.close();
  });
  return files;
}

/** The caches through which log and queues are read. */
function makeCaches({ clock, config }: Surroundings): { reads: ReadLane; logCache: ReadCache; cache: ReadCache } {
  const { gantryColdReadBytesInFlight: maxBytes, gantryColdReadBytesPerSecond: bytesPerSecond } = config;
  const reads = new ReadLane({ clock, maxBytes, bytesPerSecond });
  const cacheBytes = config.gantryReadCacheBytes;
  const logCache = new ReadCache(reads, LOG_BLOCK_BYTES, cacheBytes * 0.75, () => config.dataReadAheadEnable);
  const cache = new ReadCache(reads, QUEUE_BLOCK_BYTES, cacheBytes * 0.25);
  return { reads, logCache, cache };
}

/** Finds all kinds of queues, and the ends of the plain ones. */
async function findQueues(
  around: Surroundings,
  { checkpoint, deleted, durable, bounds }: SavedState,
  { cache, clean, files }: { cache: ReadCache; clean: boolean; files: readonly SegmentFile[] },
  isBatchTopic: StoreDependencies['isBatchTopic'],
): Promise<{ loader: QueueLoader; kinds: QueueKinds }> {
  const { fs, clock, logger, config, opened } = around;
  const isOurs = durable !== undefined;
  const log = { hasLog: files.length > 0, logMinimum: files[0]?.base ?? 0, claim: checkpoint.logicsPhysicalOffset };
  const loader = new QueueLoader({ ...around, ...log, cache, bounds, deleted, clean, isOurs });
  around.loader = loader;
  opened.push(() => loader.close());
  await loader.load();
  const kinds = openQueueKinds(loader.queues, config, { fs, clock, logger, cache }, isBatchTopic);
  opened.push(() => kinds.close());
  kinds.isBlocked = loader.isBlocked;
  // A replica may have built queues before it had their topic's config. Only Gantry's saved bounds bring them back.
  const mayRebuild = isOurs && (config.brokerRole === 'SLAVE' || isConfirmedByOthers(config));
  kinds.checkKinds((topic) => deleted.endOf(topic) > 0, mayRebuild);
  return { loader, kinds };
}

/** What earlier runs saved about the store. */
interface SavedState {
  checkpoint: StoreCheckpoint;
  deleted: DeletedTopics;
  /** How far the log was synced; undefined if Gantry has saved nothing about that. */
  durable: Durable | undefined;
  bounds: QueueBounds;
}

function readSavedState({ fs, clock, logger, root, opened }: Surroundings): SavedState {
  const checkpoint = StoreCheckpoint.load(fs, `${root}/checkpoint`);
  opened.push(() => checkpoint.close());
  const deleted = DeletedTopics.load(fs, root, logger);
  const { mark, found } = DurableMark.load(fs, clock, root, checkpoint.isAbsent ? undefined : checkpoint.values);
  checkpoint.mark = mark;
  const bounds = loadQueueBounds({ fs, root, checkpoint, isOurs: found !== undefined, deleted, logger });
  // A Java broker may have added records without a change of the offset in the checkpoint.
  if (found === undefined) bounds.times = undefined;
  return { checkpoint, deleted, durable: found, bounds };
}

function indexOptionsOf(
  { fs, clock, logger, config, root }: Surroundings,
  files: readonly SegmentFile[],
  checkpoint: StoreCheckpoint,
  lastExitClean: boolean,
): IndexOptions {
  return {
    fs,
    clock,
    logger,
    path: `${root}/index`,
    layout: new IndexLayout(config.maxHashSlotNum, config.maxIndexNum),
    lastExitClean,
    indexMsgTimestamp: checkpoint.indexMsgTimestamp,
    maxPhysicalOffset: files.at(-1)?.end ?? 0,
    onSealed: (endTimestamp) => {
      checkpoint.indexMsgTimestamp = endTimestamp;
    },
    onUnsealed: (endTimestamp, done) => {
      checkpoint.indexMsgTimestamp = endTimestamp;
      checkpoint.takeBack(done);
    },
  };
}

/** Makes the store's folders and the file `abort`: a start that finds it knows that there was no orderly stop. */
function markRunning({ fs, root, logFolder }: Surroundings, clean: boolean, processId: number): void {
  for (const folder of [logFolder, `${root}/consumequeue`, `${root}/index`, `${root}/gantry`]) {
    makeDirectoryDurably(fs, folder);
  }
  writeWhole(fs, `${root}/abort`, String(processId), true);
  fs.syncDirectory(root);
  // A killed process may have renamed files there without syncing the folder.
  if (!clean) fs.syncDirectory(`${root}/gantry`);
}

/** Cuts or clears queues that lack units. Returns them, each with the position in the log from which it is built again. */
function cutDamagedQueues(
  { logger }: Surroundings,
  kinds: QueueKinds,
  { bounds, checkpoint }: SavedState,
  clean: boolean,
  files: readonly SegmentFile[],
): LostUnits[] {
  const { queues } = kinds;
  const logMinimum = files[0]?.base ?? 0;
  const headless = headlessQueues(queues, bounds, logMinimum);
  if (headless.length > 0) claimNothing(files, checkpoint);
  for (const queue of headless) {
    logger.warn(`${queue.folder} has lost its first file: the queue is built again from the log`);
    queues.clear(queue);
  }
  const lost = recoverQueueKinds(kinds, logMinimum, clean, bounds, logger);
  for (const queue of headless) lost.push({ queue, position: logMinimum });
  return lost;
}

/** Removes queue files of deleted topics. They are there if the machine went down before their removal was durable. */
function removeDeletedQueues(kinds: QueueKinds, deleted: DeletedTopics, logMinimum: number): void {
  for (const queue of [...kinds.all()]) {
    const deletedTo = deleted.endOf(queue.topic);
    const isOld = !queue.isBatch
      ? isOfEarlierLife(kinds.queues, queue, deletedTo, logMinimum)
      : queue.maxPhysicalEnd >= 0 && queue.maxPhysicalEnd <= deletedTo;
    if (isOld) kinds.removeQueue(queue);
  }
}

/** Cuts the files of an index that is turned off. @throws GantryError IO, DISK_FULL. */
async function cutIdleIndex(options: IndexOptions, offset: number): Promise<void> {
  if (options.fs.list(options.path).length === 0) return;
  try {
    const idle = IndexService.open(options);
    await idle.truncateTo(offset);
    await idle.close();
  } catch (error) {
    // The index cannot be turned on with these settings either, so nobody will trust its files.
    if (!(error instanceof GantryError && error.code === 'STORE_FILE_SIZE')) throw error;
    options.logger.warn(`${error.message}; the index is turned off and stays as it is`);
  }
}
