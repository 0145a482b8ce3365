// Builds queues and index from the log into a new folder, with the broker's own dispatcher.

import {
  type Clock,
  CollectingLogger,
  GantryError,
  NO_FAIL_STOP,
  nextTurn,
  onlyLogging,
  promised,
  silentLogger,
} from '../../common/index.ts';
import { type FileSystem, makeDirectoryDurably, withFile } from '../../io/index.ts';
import { MIN_RECORD_BYTES, Verify } from '../../message/index.ts';
import {
  type AnyQueue,
  CombinedQueues,
  ConsumeQueueStore,
  CQ_UNIT_BYTES,
  canBeFolder,
  continueExpiredQueues,
  FILES,
  IndexLayout,
  IndexService,
  isLightQueue,
  LogDispatcher,
  type MessageStoreConfig,
  nameRulesOf,
  noBounds,
  openQueueStores,
  parseDelayLevels,
  QUEUE_BACKENDS,
  type QueueBeginning,
  type QueueBounds,
  type QueueEnd,
  type QueueStores,
  RangeReader,
  ReadScheduler,
  RocksDbQueues,
  withTopicFolders,
} from '../../store/index.ts';
import { startCrcThread } from './crc-thread.ts';
import { LogCursor } from './log-cursor.ts';
import type { LogFiles } from './log-files.ts';
import { findMisfiled, MAX_SUSPECTS } from './misfiled.ts';
import { listQueues, type QueueFiles } from './queue-files.ts';
import { ReadingDisk } from './reading-disk.ts';
import { readBounds, readMarks, type SavedMarks } from './saved-marks.ts';
import { type QueueKind, SavedQueues } from './saved-queues.ts';

/** After this many bytes of the log, what was built from them is written. */
const SLICE_BYTES = 512 * 1024;
/** A longer jump in queue offsets is treated as damage, because the filler units for it could fill the disk. */
const MAX_GAP = 1_000_000;
const UNIT_SIZE_AT = 8;
const SYNC_LANES = 16;
const NO_QUEUE = Number.MAX_SAFE_INTEGER;

export interface BuildInput {
  fs: FileSystem;
  clock: Clock;
  /** The settings of the store that is read. */
  config: MessageStoreConfig;
  log: LogFiles;
  /** The folder in which the new files are made. */
  target: string;
  progress?: ((done: number, total: number) => void) | undefined;
}

export interface DerivedChoice {
  queues: boolean;
  /** Where the queues are built. The default is in files. */
  kinds?: readonly QueueKind[];
  /**
   * Set this for a migration. It is the physical offset below which the old queues are complete. Each topic then begins
   * where its old queues begin, so that the messages of a deleted topic of the same name don't come back. A torn end of
   * the log after a crash is left to the next start.
   */
  wholeBelow?: number | undefined;
  /** These queues continue at their `maxOffset` if the log has no record for them. */
  ends?: readonly QueueEnd[] | undefined;
  index: boolean;
  /** A topic for which this is false gets no queues. */
  hasTopic: (topic: string) => boolean;
  isBatchTopic: (topic: string) => boolean | undefined;
}

/** Everything is durable on return. @throws GantryError STORE_DAMAGED if the log is not intact; IO, DISK_FULL. */
export async function buildDerived(
  input: BuildInput,
  choice: DerivedChoice,
): Promise<{ records: number; notes: string[] }> {
  const root = input.config.storePathRootDir;
  const disk = new ReadingDisk(input.fs);
  const marks = readMarks(disk.fs, root);
  const queues = new SavedQueues(disk, root, input.log.start, marks);
  const bounds = readBounds(disk.fs, root, marks);
  // A Java broker with RocksDB does not update the part of the checkpoint that would show that the bounds are outdated.
  if (marks.flushed === undefined && queues.databasePath !== undefined) Object.assign(bounds, noBounds());
  const fs = withTopicFolders(input.fs, input.target, true);
  const built = await build({ ...input, fs }, choice, { marks, queues, bounds }).finally(() => queues.close());
  if (choice.queues && input.log.start > 0) endWithExpiredUnits(fs, input.target);
  return built;
}

/**
 * A Java broker takes a filler at the end of a queue for a record that ends at 2 GiB. While its log is shorter, it then
 * gives the queue's new messages no units. So that filler becomes the unit of a short record that has expired.
 */
function endWithExpiredUnits(fs: FileSystem, root: string): void {
  const size = Buffer.alloc(4);
  size.writeInt32BE(MIN_RECORD_BYTES);
  for (const { bytes, end, last } of listQueues(fs, root, { folders: ['consumequeue'] })) {
    if (last?.physicalOffset !== -1) continue;
    const { file, byte } = bytes.place((end - 1) * CQ_UNIT_BYTES);
    withFile(fs, file, 'write', (handle) => {
      handle.writeSync(size, 0, size.length, byte + UNIT_SIZE_AT);
      handle.syncSync();
    });
  }
}

/** What the original store has saved about its queues. */
interface Old {
  marks: SavedMarks;
  queues: SavedQueues;
  bounds: QueueBounds;
}

async function build(input: BuildInput, choice: DerivedChoice, old: Old): ReturnType<typeof buildDerived> {
  const { clock, config, log, target } = input;
  const logger = new CollectingLogger();
  if (choice.queues) makeDirectoryDurably(input.fs, `${target}/consumequeue`);
  const queueStores = await openQueues(input, choice);
  const index = choice.index ? openIndex(input, logger) : undefined;
  try {
    const dispatcher = new LogDispatcher({
      clock,
      ...onlyLogging(logger),
      queueStores,
      index,
      multiDispatch: config.enableMultiDispatch,
      deletedBelow: (topic) =>
        choice.queues && choice.hasTopic(topic) ? beginningOf(topic, old, log.start, choice.wholeBelow) : NO_QUEUE,
      delayLevels: parseDelayLevels(config.messageDelayLevel),
    });
    const suspects = watchOrder(dispatcher, log, (topic) => [...old.queues.list(topic)]);
    const mayBeTorn = choice.wholeBelow !== undefined && !old.marks.isClean;
    const records = await dispatchAll(input, dispatcher, queueStores, (damage) => {
      if (!(mayBeTorn && damage.isTail && damage.start >= old.marks.knownEnd)) refuseDamage(log, damage);
    });
    for (const [start, reason] of findMisfiled(log, old.queues.list(), suspects, nameRulesOf(input.fs))) {
      refuseDamage(log, { start, reason });
    }
    for (const { topic, queueId, maxOffset } of choice.ends ?? []) {
      const queue = queueStores.findOrCreate(topic, queueId);
      if (queue.maxOffset === 0) queueStores.continueAt(queue, maxOffset, log.start);
    }
    if (choice.queues && log.start > 0) continueExpiredQueues(queueStores, old.bounds, log.start, silentLogger);
    if (choice.queues && (log.start > 0 || choice.wholeBelow !== undefined))
      keepExpiredQueues(old, queueStores, log.start);
    queueStores.syncLanes = SYNC_LANES;
    const flushed = new Promise<GantryError | undefined>((resolve) => queueStores.flush(resolve));
    await index?.close().finally(() => flushed);
    const failure = (await flushed)?.message ?? logger.texts('error')[0];
    if (failure !== undefined) throw new GantryError('IO', failure);
    if (index !== undefined && index.progress === undefined) {
      throw new GantryError('IO', `${target}/index could not be written`);
    }
    return { records, notes: logger.texts('warn').slice(0, 20) };
  } finally {
    index?.release();
    await queueStores.close();
  }
}

export function refuseDamage(log: LogFiles, { start, reason }: { start: number; reason: string }): never {
  const { file, byte } = log.faultAt(start, reason);
  throw new GantryError('STORE_DAMAGED', `${file}: byte ${byte}: ${reason}; run gantry store repair --dry-run first`);
}

/**
 * Returns the physical offset from which a topic's records get units. Gantry notes where a topic was deleted. Java does
 * not, so a migration takes the offset from the first units of the old queues.
 */
function beginningOf(topic: string, { marks, queues, bounds }: Old, logStart: number, wholeBelow = 0): number {
  const deletedAt = marks.deleted.endOf(topic);
  if (wholeBelow === 0) return deletedAt;
  const found = [
    ...queues.list(topic),
    ...queues.kinds.flatMap((kind) => (kind === queues.kindOf(topic) ? [] : [...queues.ofKind(kind, topic)])),
  ];
  const ends = new Map(found.toReversed().map(({ queueId, maxOffset }) => [queueId, maxOffset]));
  const hasLostUnits = [...(bounds.queues.get(topic) ?? [])].some(([id, { bound }]) => (ends.get(id) ?? 0) < bound);
  if (hasLostUnits) return deletedAt;
  // A queue without a readable first unit is damaged, unless all its messages have expired.
  const firsts = found.map(
    (queue) =>
      queue.unit(queue.firstFrom(logStart))?.physicalOffset ??
      (queue.end > 0 && queue.firstFrom(logStart) === queue.end ? wholeBelow : 0),
  );
  return Math.max(
    deletedAt,
    firsts.reduce((a, b) => Math.min(a, b), wholeBelow),
  );
}

async function openQueues(
  { fs, clock, config: given, target }: Omit<BuildInput, 'log'>,
  choice: Pick<DerivedChoice, 'queues' | 'kinds' | 'isBatchTopic'>,
): Promise<QueueStores> {
  const { kinds = ['file'] } = choice;
  const config = { ...given, storePathRootDir: target };
  const ranges = new RangeReader(new ReadScheduler({ clock, maxBytes: 1, bytesPerSecond: 1 }), clock);
  const common = { fs, clock, logger: silentLogger, failStop: NO_FAIL_STOP, ranges };
  const plain = new ConsumeQueueStore({
    ...common,
    root: `${target}/consumequeue`,
    fileSize: config.mappedFileSizeConsumeQueue,
  });
  if (!choice.queues || !kinds.includes('rocksdb')) return openQueueStores(plain, config, common, choice.isBatchTopic);
  const rows = await new RocksDbQueues({ ...common, config }).beginWrites();
  const layout = { sides: QUEUE_BACKENDS, leader: FILES, reader: FILES, lightLeader: FILES } as const;
  const queues = kinds.includes('file') ? new CombinedQueues({ default: plain, defaultRocksDB: rows }, layout) : rows;
  return openQueueStores(queues, { ...config, enableConsumeQueueExt: false }, common, choice.isBatchTopic);
}

function openIndex({ fs, clock, config, target }: BuildInput, logger: CollectingLogger): IndexService {
  const path = `${target}/index`;
  makeDirectoryDurably(fs, path);
  const layout = new IndexLayout(config.maxHashSlotNum, config.maxIndexNum);
  return IndexService.open({
    fs,
    clock,
    logger,
    failStop: NO_FAIL_STOP,
    path,
    layout,
    lastExitClean: true,
    indexMsgTimestamp: 0,
  });
}

/**
 * Returns a list of suspects for `findMisfiled`. During the build, the list gets each record whose queue offset is not
 * the next one of its queue, and the record that the old queue has at the expected offset.
 */
function watchOrder(dispatcher: LogDispatcher, log: LogFiles, oldQueues: (topic: string) => QueueFiles[]): number[] {
  const suspects: number[] = [];
  const onRecovered = (queue: AnyQueue, queueOffset: number, start: number): void => {
    const { maxOffset } = queue;
    if (queueOffset === maxOffset || isLightQueue(queue.topic)) return;
    // After retention, every queue begins in the middle.
    if ((maxOffset > 0 || log.start === 0) && suspects.length < MAX_SUSPECTS) {
      const expected = oldQueues(queue.topic)
        .find(({ queueId }) => queueId === queue.queueId)
        ?.unit(maxOffset);
      suspects.push(start, expected?.physicalOffset ?? start);
    }
    if (maxOffset > 0 && Math.abs(queueOffset - maxOffset) > MAX_GAP && queueOffset > 0) {
      refuseDamage(log, { start, reason: `its queue offset is ${queueOffset}, and ${maxOffset} is expected` });
    }
  };
  dispatcher.observe({ onRecovered });
  return suspects;
}

async function dispatchAll(
  input: BuildInput,
  dispatcher: LogDispatcher,
  queueStores: QueueStores,
  onDamage: LogCursor['onDamage'],
): Promise<number> {
  const { fs, clock, config, log, progress } = input;
  const thread = startCrcThread(fs, config.storePathRootDir, log, new LogCursor(log).total);
  try {
    const verify = thread === undefined ? Verify.BODY_CRC : Verify.STRUCTURE;
    const cursor = new LogCursor(log, log.start, { verify, onDamage, progress });
    let records = 0;
    for (let count = -1; count !== 0; records += count) {
      count = dispatchSlice(cursor, dispatcher);
      while (queueStores.sweep());
      await queueStores.queues.backlog();
      await nextTurn(clock);
    }
    for (const damage of (await thread?.result())?.damage ?? []) onDamage(damage);
    return records;
  } finally {
    await thread?.stop();
  }
}

function dispatchSlice(cursor: LogCursor, dispatcher: LogDispatcher): number {
  let count = 0;
  for (const end = cursor.position + SLICE_BYTES; cursor.position < end && cursor.next(); count++) {
    dispatcher.dispatchRecord(cursor.bytes, cursor.record, true);
  }
  return count;
}

/**
 * A queue whose messages have all expired must continue at its old offset, which can no longer be derived from the log.
 */
function keepExpiredQueues({ queues, marks }: Old, queueStores: QueueStores, logStart: number): void {
  for (const old of queues.list()) {
    const { topic, queueId } = old;
    const next = old.firstFrom(logStart);
    if (next === 0 || (queueStores.find(topic, queueId)?.maxOffset ?? 0) > 0 || !canBeFolder(topic)) continue;
    // The topic was deleted, and a crash has left its queues.
    if (marks.deleted.endOf(topic) > logStart) continue;
    const last = old.unit(next - 1);
    if (!old.isBatch) queueStores.queues.beginAt(queueStores.queues.findOrCreate(topic, queueId), next);
    else if (last !== undefined) {
      const { physicalOffset, size, queueOffset, count } = last;
      queueStores.batch.put(
        queueStores.batch.findOrCreate(topic, queueId),
        physicalOffset,
        size,
        0,
        0,
        queueOffset,
        count,
      );
    }
  }
}

/**
 * Creates the missing batch queues so that they continue at `minOffset`.
 * @throws GantryError IO, DISK_FULL.
 */
export async function continueBatchQueues(
  { fs, clock }: Pick<BuildInput, 'fs' | 'clock'>,
  config: MessageStoreConfig,
  logStart: number,
  queues: readonly QueueBeginning[],
): Promise<void> {
  if (queues.length === 0) return;
  const target = config.storePathRootDir;
  const input = { fs: withTopicFolders(fs, target, true), clock, config, target };
  const queueStores = await openQueues(input, { queues: false, isBatchTopic: () => true });
  try {
    for (const { topic, queueId, minOffset } of queues) {
      queueStores.batch.beginAt(queueStores.batch.findOrCreate(topic, queueId), minOffset, logStart);
    }
    while (queueStores.sweep());
    await promised((done) => queueStores.flush(done));
  } finally {
    await queueStores.close();
  }
}
