// Finds the files of a compaction log at a start, and repairs what a crash of Gantry or of a Java broker left half
// done.
//
//   our own plan file                       complete the replacement (replacement.ts)
//   compacting/, no .delete files           an unfinished compaction: remove its files
//   .delete files, compacting/ complete     Java had not moved any new file yet: undo the replacement
//   .delete files, some new files moved     Java was moving new files: complete the replacement
//   a log file without its queue file       build the queue file from the records
//   a queue file without its log file       create an empty log file and copy its records from the CommitLog again
//
// RocketMQ does this in CompactionLog.TopicPartitionLog#init, and refuses to start in all cases but the first two.

import { firstReached, GantryError, type Logger, viewOf } from '../../common/index.ts';
import { type FileSystem, makeDirectoryDurably, withFile } from '../../io/index.ts';
import { RecordOutcome, RecordView, readRecord, Verify } from '../../message/index.ts';
import { basesIn, isBlank, type SegmentFile, segmentName } from '../segment/index.ts';
import type { MessageStoreConfig } from '../store-config.ts';
import {
  COMPACTING_FOLDER,
  COMPACTION_FOLDER,
  type CompactionSizes,
  CompactionUnit,
  compactionSizes,
  DELETE_SUFFIX,
  UNIT_BYTES,
} from './compaction-format.ts';
import { readUnit, recordBytesAt, scanUnits } from './cutting.ts';
import { FilePair, PairList } from './pair-list.ts';
import { KeyLook } from './record-copy.ts';

export function logFolderOf(root: string, topic: string, queueId: number): string {
  return `${root}/${COMPACTION_FOLDER}/compactionLog/${topic}/${queueId}`;
}

export function queueFolderOf(root: string, topic: string, queueId: number): string {
  return `${root}/${COMPACTION_FOLDER}/compactionCq/${topic}/${queueId}`;
}

/** Yields the topics and queues that have folders of a compaction log. */
export function* compactionFolders(fs: FileSystem, root: string): Generator<{ topic: string; queueId: number }> {
  const seen = new Set<string>();
  for (const kind of ['compactionLog', 'compactionCq']) {
    const folder = `${root}/${COMPACTION_FOLDER}/${kind}`;
    for (const topic of fs.list(folder).sort()) {
      for (const queueId of fs.list(`${folder}/${topic}`)) {
        if (!/^\d{1,9}$/.test(queueId) || seen.has(`${topic}/${queueId}`)) continue;
        seen.add(`${topic}/${queueId}`);
        yield { topic, queueId: Number(queueId) };
      }
    }
  }
}

/**
 * Refuses to start if the size of the files differs from the settings. This runs before anything is changed.
 * @throws GantryError STORE_FILE_SIZE.
 */
export function checkCompactionFiles(fs: FileSystem, config: MessageStoreConfig): void {
  const root = config.storePathRootDir;
  const sizes = compactionSizes(config.compactionMappedFileSize, config.compactionCqMappedFileSize);
  for (const { topic, queueId } of compactionFolders(fs, root)) {
    const kinds = [
      [logFolderOf(root, topic, queueId), sizes.log, 'compactionMappedFileSize'],
      [queueFolderOf(root, topic, queueId), sizes.queue, 'compactionCqMappedFileSize'],
    ] as const;
    const lengths = kinds.map(([folder]) =>
      basesIn(fs, folder).map(
        (base) => [`${folder}/${segmentName(base)}`, fs.stat(`${folder}/${segmentName(base)}`)!.size] as const,
      ),
    );
    // If any file has the right size, the settings are right. A file of another size was then shortened by a power
    // failure, and `wholeLength` repairs it.
    if (kinds.some(([, size], i) => lengths[i]!.some(([, length]) => length === size))) continue;
    for (const [i, [, size, setting]] of kinds.entries()) {
      for (const [path, length] of lengths[i]!) {
        if (length < UNIT_BYTES || length % UNIT_BYTES !== 0) continue;
        throw new GantryError(
          'STORE_FILE_SIZE',
          `${path} has ${length} bytes, but ${setting} makes files of ${size}; set it to what the store was written with, or remove ${root}/${COMPACTION_FOLDER} if the CommitLog still has all messages`,
        );
      }
    }
  }
}

/** Completes or undoes unfinished replacements in the folders of one log. @throws GantryError IO. */
export function settleFolders(fs: FileSystem, logger: Logger, logFolder: string, queueFolder: string): void {
  const folders = [logFolder, queueFolder];
  const dying = folders.map((folder) => fs.list(folder).filter((name) => name.endsWith(DELETE_SUFFIX)));
  const [made, madeQueues] = folders.map((folder) => basesIn(fs, `${folder}/${COMPACTING_FOLDER}`));
  const hasCompacting = folders.some((folder) => fs.stat(`${folder}/${COMPACTING_FOLDER}`) !== undefined);
  const replacing = dying.some((names) => names.length > 0) || (made!.length === 0 && madeQueues!.length > 0);
  if (!replacing && !hasCompacting) return;
  if (!replacing) {
    logger.info(`${logFolder}/${COMPACTING_FOLDER} was left by an unfinished compaction; removing it`);
  } else if (made!.includes(0)) {
    logger.warn(`${logFolder}: an interrupted compaction had not replaced any file yet; keeping the old files`);
    for (const [i, folder] of folders.entries()) {
      for (const name of dying[i]!) {
        const path = `${folder}/${name.slice(0, -DELETE_SUFFIX.length)}`;
        if (fs.stat(path) === undefined) fs.rename(`${folder}/${name}`, path);
      }
    }
  } else {
    logger.warn(`${logFolder}: an interrupted compaction had begun to replace files; using the new files`);
    for (const [folder, bases] of [
      [logFolder, made!],
      [queueFolder, madeQueues!],
    ] as const) {
      for (const base of bases) {
        fs.rename(`${folder}/${COMPACTING_FOLDER}/${segmentName(base)}`, `${folder}/${segmentName(base)}`);
      }
      if (fs.stat(folder) !== undefined) fs.syncDirectory(folder);
    }
    const logs = basesIn(fs, logFolder);
    const last = logs.at(-1);
    for (const base of basesIn(fs, queueFolder)) {
      // Old queue files contain positions of the old log files. The last pair is not part of a replacement.
      if (base !== last) fs.remove(`${queueFolder}/${segmentName(base)}`);
    }
  }
  for (const folder of folders) {
    for (const name of fs.list(folder)) if (name.endsWith(DELETE_SUFFIX)) fs.remove(`${folder}/${name}`);
    fs.removeTree(`${folder}/${COMPACTING_FOLDER}`);
    if (fs.stat(folder) !== undefined) fs.syncDirectory(folder);
  }
}

/**
 * Opens the pairs of a log. In the result, `hollow` are the pairs whose log file was missing, and `asides` counts the
 * pairs that were moved away because their offsets overlapped with later files.
 * @throws GantryError IO, DISK_FULL.
 */
export function loadPairs(place: LogPlace, sizes: CompactionSizes, clean: boolean): LoadedPairs {
  const made: FilePair[] = [];
  try {
    return findPairs(place, sizes, clean, made);
  } catch (error) {
    for (const pair of made) pair.close();
    throw error;
  }
}

interface LogPlace {
  readonly fs: FileSystem;
  readonly logger: Logger;
  readonly root: string;
  readonly topic: string;
  readonly queueId: number;
}

interface LoadedPairs {
  list: PairList;
  hollow: FilePair[];
  asides: number;
}

/** Adds each pair it opens to `made`, so that the caller can close them after an error. */
function findPairs(place: LogPlace, sizes: CompactionSizes, clean: boolean, made: FilePair[]): LoadedPairs {
  const { fs, logger, root, topic, queueId } = place;
  const logFolder = logFolderOf(root, topic, queueId);
  const queueFolder = queueFolderOf(root, topic, queueId);
  const list = new PairList(fs, logFolder, queueFolder, sizes);
  const hollow: FilePair[] = [];
  let asides = 0;
  const logs = new Set(basesIn(fs, logFolder));
  const queues = new Set(basesIn(fs, queueFolder));
  const bases = [...new Set([...logs, ...queues])].sort((a, b) => a - b);
  if (bases.length > 0) for (const folder of [logFolder, queueFolder]) makeDirectoryDurably(fs, folder);
  for (const base of bases) {
    const pair = new FilePair(fs, logFolder, queueFolder, base, sizes);
    made.push(pair);
    const hasLog = logs.has(base) && wholeLength(fs, logger, pair.log);
    const hasQueue = queues.has(base) && wholeLength(fs, logger, pair.queue);
    const present = hasLog ? pair.log : hasQueue ? pair.queue : undefined;
    if (base === bases.at(-1) && (!hasLog || !hasQueue) && (present === undefined || isBlank(present))) {
      logger.warn(`${pair.log.path}: the last run ended while creating this file; removing it`);
      for (const file of [pair.log, pair.queue]) {
        file.close();
        fs.remove(file.path);
      }
      break;
    }
    if (!hasLog) {
      logger.warn(
        `${pair.log.path} is missing: copying its records from the CommitLog again, as far as they still exist`,
      );
      makeFile(fs, pair.log);
      hollow.push(pair);
    }
    if (!hasQueue) {
      logger.warn(`${pair.queue.path} is missing: rebuilding it from the records of ${pair.log.path}`);
      makeFile(fs, pair.queue);
      makeUnits(pair);
    }
    if (clean && base !== bases.at(-1) && hasQueue) findBounds(pair);
    else readBounds(pair);
    if (hasRecordAt(pair, pair.logEnd)) {
      logger.warn(
        `${pair.queue.path}: byte ${pair.units * UNIT_BYTES}: the unit for the record at byte ${pair.logEnd} of ${pair.log.path} is missing; rebuilding the file from the records`,
      );
      makeUnits(pair);
      readBounds(pair);
    }
    if (list.last !== undefined) list.last.isClosed = true;
    while (list.last !== undefined && pair.firstOffset >= 0 && pair.firstOffset <= list.last.lastOffset) {
      logger.error(
        `${list.last.queue.path} ends with message ${list.last.lastOffset}, but ${pair.queue.path} begins with ${pair.firstOffset}; moving the older file away`,
      );
      setAside(list, list.last, root, `${topic}-${queueId}`, logger);
      asides++;
    }
    list.pairs.push(pair);
  }
  return { list, hollow, asides };
}

/** Moves a pair of files to `gantry/compaction-damaged`. */
function setAside(list: PairList, pair: FilePair, root: string, name: string, logger: Logger): void {
  const { fs } = list;
  const folder = `${root}/gantry/compaction-damaged`;
  makeDirectoryDurably(fs, folder);
  for (const kind of ['queue', 'log'] as const) {
    const file = pair[kind];
    const path = `${folder}/${name}-${kind}-${segmentName(pair.base)}`;
    file.close();
    fs.rename(file.path, path);
    fs.syncDirectory(folder);
    fs.syncDirectory(file.folder);
    logger.warn(`${file.path} was moved to ${path}`);
  }
  list.pairs = list.pairs.filter((other) => other !== pair);
}

/**
 * Returns whether the log file has a valid record at `at`, with the right position and a queue offset after the pair's
 * last one.
 */
function hasRecordAt(pair: FilePair, at: number): boolean {
  const record = new RecordView();
  return recordBytesAt(pair, at, pair.log.size, record) !== undefined && record.queueOffset > pair.lastOffset;
}

/** Extends a shortened file to its full size. Returns false if the file is empty. */
function wholeLength(fs: FileSystem, logger: Logger, file: SegmentFile): boolean {
  const length = fs.stat(file.path)?.size ?? 0;
  if (length === 0 || length === file.size) return length > 0;
  logger.warn(`${file.path} has ${length} bytes instead of ${file.size}; filling it up with zeros`);
  file.handle().truncateSync(file.size);
  return true;
}

function makeFile(fs: FileSystem, file: SegmentFile): void {
  withFile(fs, file.path, 'create', (handle) => handle.truncateSync(file.size));
}

/** Reads all units of a pair to find their number and the first and last queue offset. */
function readBounds(pair: FilePair): void {
  pair.units = 0;
  pair.logEnd = 0;
  pair.firstOffset = -1;
  pair.lastOffset = -1;
  scanUnits(pair.queue, 0, (unit, index) => {
    if (unit.queueOffset <= pair.lastOffset || unit.position !== pair.base + pair.logEnd) return false;
    if (unit.position + unit.size > pair.base + pair.log.size) return false;
    if (index === 0) pair.firstOffset = unit.queueOffset;
    pair.lastOffset = unit.queueOffset;
    pair.units = index + 1;
    pair.logEnd = unit.position + unit.size - pair.base;
    return true;
  });
  pair.unitsWritten = pair.units;
  pair.logWritten = pair.logEnd;
}

/** Works like `readBounds`, but by binary search. This is only safe after a clean stop. */
function findBounds(pair: FilePair): void {
  const unit = new CompactionUnit();
  const units = firstReached(0, pair.queue.size / UNIT_BYTES, (n) => !readUnit(pair, n, unit));
  if (units === 0 || !readUnit(pair, 0, unit)) return readBounds(pair);
  const { queueOffset } = unit;
  readUnit(pair, units - 1, unit);
  const end = unit.position + unit.size - pair.base;
  if (end < 0 || end > pair.log.size || unit.queueOffset < queueOffset) return readBounds(pair);
  pair.firstOffset = queueOffset;
  pair.lastOffset = unit.queueOffset;
  pair.units = pair.unitsWritten = units;
  pair.logEnd = pair.logWritten = end;
}

/** Rebuilds the queue file from the records of the log file. */
function makeUnits(pair: FilePair): void {
  const bytes = new Uint8Array(pair.log.size);
  const have = pair.log.handle().readSync(bytes, 0, bytes.length, 0);
  const view = viewOf(bytes);
  const record = new RecordView();
  const key = new KeyLook();
  let units = 0;
  for (let at = 0; at < have; at += record.totalSize) {
    if (readRecord(bytes, view, at, have, Verify.STRUCTURE, record) !== RecordOutcome.RECORD) break;
    if (record.physicalOffset !== pair.base + at || (units + 1) * UNIT_BYTES > pair.queue.size) break;
    pair.queue.handle().writeSync(key.unitOf(bytes, record), 0, UNIT_BYTES, units * UNIT_BYTES);
    units++;
  }
  pair.queue.handle().syncSync();
}
