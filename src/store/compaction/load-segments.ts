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
import { basesIn, isBlank, type SegmentFile, segmentName } from '../log/segment/index.ts';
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
import { KeyLook } from './record-copy.ts';
import { CompactionSegment, SegmentList } from './segment-list.ts';
import { readUnit, recordBytesAt, scanUnits } from './truncate-log.ts';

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
    const queueStores = [
      [logFolderOf(root, topic, queueId), sizes.log, 'compactionMappedFileSize'],
      [queueFolderOf(root, topic, queueId), sizes.queue, 'compactionCqMappedFileSize'],
    ] as const;
    const lengths = queueStores.map(([folder]) =>
      basesIn(fs, folder).map(
        (base) => [`${folder}/${segmentName(base)}`, fs.stat(`${folder}/${segmentName(base)}`)!.size] as const,
      ),
    );
    // If any file has the right size, the settings are right. A file of another size was then shortened by a power
    // failure, and `wholeLength` repairs it.
    if (queueStores.some(([, size], i) => lengths[i]!.some(([, length]) => length === size))) continue;
    for (const [i, [, size, setting]] of queueStores.entries()) {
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
      // Old queue files contain positions of the old log files. The last segment is not part of a replacement.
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
 * Opens the segments of a log. In the result, `hollow` are the segments whose log file was missing, and `asides` counts
 * the segments that were moved away because their offsets overlapped with later files.
 * @throws GantryError IO, DISK_FULL.
 */
export function loadCompactionSegments(place: LogPlace, sizes: CompactionSizes, clean: boolean): LoadedSegments {
  const made: CompactionSegment[] = [];
  try {
    return findCompactionSegments(place, sizes, clean, made);
  } catch (error) {
    for (const segment of made) segment.close();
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

interface LoadedSegments {
  list: SegmentList;
  hollow: CompactionSegment[];
  asides: number;
}

/** Adds each segment it opens to `made`, so that the caller can close them after an error. */
function findCompactionSegments(
  place: LogPlace,
  sizes: CompactionSizes,
  clean: boolean,
  made: CompactionSegment[],
): LoadedSegments {
  const { fs, logger, root, topic, queueId } = place;
  const logFolder = logFolderOf(root, topic, queueId);
  const queueFolder = queueFolderOf(root, topic, queueId);
  const list = new SegmentList(fs, logFolder, queueFolder, sizes);
  const hollow: CompactionSegment[] = [];
  let asides = 0;
  const logs = new Set(basesIn(fs, logFolder));
  const queues = new Set(basesIn(fs, queueFolder));
  const bases = [...new Set([...logs, ...queues])].sort((a, b) => a - b);
  if (bases.length > 0) for (const folder of [logFolder, queueFolder]) makeDirectoryDurably(fs, folder);
  for (const base of bases) {
    const segment = new CompactionSegment(fs, logFolder, queueFolder, base, sizes);
    made.push(segment);
    const hasLog = logs.has(base) && wholeLength(fs, logger, segment.log);
    const hasQueue = queues.has(base) && wholeLength(fs, logger, segment.queue);
    const present = hasLog ? segment.log : hasQueue ? segment.queue : undefined;
    if (base === bases.at(-1) && (!hasLog || !hasQueue) && (present === undefined || isBlank(present))) {
      logger.warn(`${segment.log.path}: the last run ended while creating this file; removing it`);
      for (const file of [segment.log, segment.queue]) {
        file.close();
        fs.remove(file.path);
      }
      break;
    }
    if (!hasLog) {
      logger.warn(
        `${segment.log.path} is missing: copying its records from the CommitLog again, as far as they still exist`,
      );
      makeFile(fs, segment.log);
      hollow.push(segment);
    }
    if (!hasQueue) {
      logger.warn(`${segment.queue.path} is missing: rebuilding it from the records of ${segment.log.path}`);
      makeFile(fs, segment.queue);
      makeUnits(segment);
    }
    if (clean && base !== bases.at(-1) && hasQueue) findBounds(segment);
    else readBounds(segment);
    if (hasRecordAt(segment, segment.logEnd)) {
      logger.warn(
        `${segment.queue.path}: byte ${segment.units * UNIT_BYTES}: the unit for the record at byte ${segment.logEnd} of ${segment.log.path} is missing; rebuilding the file from the records`,
      );
      makeUnits(segment);
      readBounds(segment);
    }
    if (list.last !== undefined) list.last.isClosed = true;
    while (list.last !== undefined && segment.firstOffset >= 0 && segment.firstOffset <= list.last.lastOffset) {
      logger.error(
        `${list.last.queue.path} ends with message ${list.last.lastOffset}, but ${segment.queue.path} begins with ${segment.firstOffset}; moving the older file away`,
      );
      setAside(list, list.last, root, `${topic}-${queueId}`, logger);
      asides++;
    }
    list.segments.push(segment);
  }
  return { list, hollow, asides };
}

/** Moves a segment to `gantry/compaction-damaged`. */
function setAside(list: SegmentList, segment: CompactionSegment, root: string, name: string, logger: Logger): void {
  const { fs } = list;
  const folder = `${root}/gantry/compaction-damaged`;
  makeDirectoryDurably(fs, folder);
  for (const kind of ['queue', 'log'] as const) {
    const file = segment[kind];
    const path = `${folder}/${name}-${kind}-${segmentName(segment.base)}`;
    file.close();
    fs.rename(file.path, path);
    fs.syncDirectory(folder);
    fs.syncDirectory(file.folder);
    logger.warn(`${file.path} was moved to ${path}`);
  }
  list.segments = list.segments.filter((other) => other !== segment);
}

/**
 * Returns whether the log file has a valid record at `at`, with the right position and a queue offset after the
 * segment's last one.
 */
function hasRecordAt(segment: CompactionSegment, at: number): boolean {
  const record = new RecordView();
  return recordBytesAt(segment, at, segment.log.size, record) !== undefined && record.queueOffset > segment.lastOffset;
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

/** Reads all units of a segment to find their number and the first and last queue offset. */
function readBounds(segment: CompactionSegment): void {
  segment.units = 0;
  segment.logEnd = 0;
  segment.firstOffset = -1;
  segment.lastOffset = -1;
  scanUnits(segment.queue, 0, (unit, index) => {
    if (unit.queueOffset <= segment.lastOffset || unit.position !== segment.base + segment.logEnd) return false;
    if (unit.position + unit.size > segment.base + segment.log.size) return false;
    if (index === 0) segment.firstOffset = unit.queueOffset;
    segment.lastOffset = unit.queueOffset;
    segment.units = index + 1;
    segment.logEnd = unit.position + unit.size - segment.base;
    return true;
  });
  segment.unitsWritten = segment.units;
  segment.logWritten = segment.logEnd;
}

/** Works like `readBounds`, but by binary search. This is only safe after a clean stop. */
function findBounds(segment: CompactionSegment): void {
  const unit = new CompactionUnit();
  const units = firstReached(0, segment.queue.size / UNIT_BYTES, (n) => !readUnit(segment, n, unit));
  if (units === 0 || !readUnit(segment, 0, unit)) return readBounds(segment);
  const { queueOffset } = unit;
  readUnit(segment, units - 1, unit);
  const end = unit.position + unit.size - segment.base;
  if (end < 0 || end > segment.log.size || unit.queueOffset < queueOffset) return readBounds(segment);
  segment.firstOffset = queueOffset;
  segment.lastOffset = unit.queueOffset;
  segment.units = segment.unitsWritten = units;
  segment.logEnd = segment.logWritten = end;
}

/** Rebuilds the queue file from the records of the log file. */
function makeUnits(segment: CompactionSegment): void {
  const bytes = new Uint8Array(segment.log.size);
  const have = segment.log.handle().readSync(bytes, 0, bytes.length, 0);
  const view = viewOf(bytes);
  const record = new RecordView();
  const key = new KeyLook();
  let units = 0;
  for (let at = 0; at < have; at += record.totalSize) {
    if (readRecord(bytes, view, at, have, Verify.STRUCTURE, record) !== RecordOutcome.RECORD) break;
    if (record.physicalOffset !== segment.base + at || (units + 1) * UNIT_BYTES > segment.queue.size) break;
    segment.queue.handle().writeSync(key.unitOf(bytes, record), 0, UNIT_BYTES, units * UNIT_BYTES);
    units++;
  }
  segment.queue.handle().syncSync();
}
