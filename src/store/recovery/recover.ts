// Recovers a store at the start: finds out where the log really ends, and dispatches again what queues and index lack.
//
//   1 choose  the lowest position from which a queue or the index may lack something (choose-start.ts)
//   2 check   whether durable records from there on are damaged (damage.ts)
//   3 scan    the log from the file with that position on, and dispatch every sound record; repeats are skipped
//   4 cut     what lies behind the last sound record: copy it to `gantry/cut`, then cut log, queues and index, durably
//
// Steps 2 and 3 can take minutes, so both save their progress (checked-ranges.ts, save-progress.ts).
//
// RocketMQ: DefaultMessageStore#recover. It scans at most commitLogRecoverMaxNum files, and older messages that lack a queue unit
// stay lost. Gantry goes back as far as something is missing.

import type { Clock, Logger } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { type RecordView, Verify } from '../../message/index.ts';
import type { StoreCheckpoint } from '../checkpoint/index.ts';
import {
  type AnyQueue,
  type BatchQueue,
  type ConsumeQueue,
  isLightQueue,
  type QueueKinds,
} from '../consume-queue/index.ts';
import { cutToLog, dropUnitOf, rebuildFrom } from '../cut/cut-queues.ts';
import { keepAside } from '../cut/keep-aside.ts';
import { reserveOffsets, savedConfirmOffset } from '../cut/unconfirmed.ts';
import type { LogDispatcher } from '../dispatch/dispatcher.ts';
import type { IndexService } from '../index-file/index.ts';
import type { DeletedTopics } from '../notes/deleted-topics.ts';
import {
  dropIndexBound,
  dropQueueBounds,
  eachBound,
  type QueueBeginning,
  type QueueBounds,
} from '../notes/queue-bounds.ts';
import { type ScanResult, scanLog, scanProgress } from '../scan/scan-log.ts';
import type { ShareParser } from '../scan/share-parser.ts';
import { hasLostBytes } from '../scan/torn-records.ts';
import { cutSegments, type SegmentFile, segmentAt } from '../segment/index.ts';
import { isConfirmedByOthers, type MessageStoreConfig } from '../store-config.ts';
import { chooseStart, claimOf, lowerClaim, recordBeginsAt, type Start } from './choose-start.ts';
import type { DamageCheck } from './damage.ts';
import { LogSyncs } from './log-syncs.ts';
import type { LostUnits } from './recover-kinds.ts';
import { continueExpiredQueues, type QueueEnds, recoverQueueStart } from './recover-queues.ts';
import { describeRecovery, emptyReport, type RecoveryReport } from './report.ts';
import { ProgressSaver } from './save-progress.ts';

export interface RecoverInput {
  fs: FileSystem;
  clock: Clock;
  logger: Logger;
  config: MessageStoreConfig;
  root: string;
  logFolder: string;
  /** The files of the CommitLog. */
  files: SegmentFile[];
  /** All queues. The ends of the plain ones are known. */
  kinds: QueueKinds;
  /** Tells how the ends of the plain queues were found. */
  ends: QueueEnds;
  /** Queues that lack units, each with the position in the log from which they lack them. */
  lost: readonly LostUnits[];
  checkpoint: StoreCheckpoint;
  deleted: DeletedTopics;
  bounds: QueueBounds;
  index: IndexService | undefined;
  dispatcher: LogDispatcher;
  damage: DamageCheck;
  /** Threads that parse the log; undefined if the settings don't ask for them. */
  parser: ShareParser | undefined;
  /** Milliseconds between two saves of the progress, and what to call in each (save-progress.ts). */
  saveEveryMs: number;
  beforeCheckpoint: () => void;
  /** Whether the last run ended with an orderly stop, which removes the file `abort`. */
  clean: boolean;
  /** Monotonic time at which loading began, and the duration of its parts in ms. */
  started: number;
  phases: Pick<RecoveryReport['phases'], 'queues' | 'look' | 'index'>;
}

/** What the steps of a recovery share. */
interface Recovery extends RecoverInput {
  /** Queues whose records are dispatched again. None of their old units is trusted. */
  readonly rebuilt: Set<AnyQueue>;
  /** Records that end above this offset are not dispatched. */
  readonly confirmed: number;
  /** Syncs the log after an unclean stop. */
  readonly durable: LogSyncs | undefined;
}

/** @throws GantryError STORE_DAMAGED, IO, DISK_FULL. When it throws, all reads and syncs of the log have ended. */
export async function recover(given: RecoverInput): Promise<RecoveryReport> {
  const syncs = new LogSyncs(given.files);
  try {
    return await recoverWith(given, syncs);
  } catch (error) {
    await syncs.stop();
    throw error;
  }
}

async function recoverWith(given: RecoverInput, syncs: LogSyncs): Promise<RecoveryReport> {
  const { fs, clock, logger, files, kinds, index, dispatcher, damage } = given;
  if (files.length === 0) return recoverEmpty(given);

  let start = await lookForDamage(given, chooseStart(given, logger));
  // If damaged records were replaced, nothing that was derived from the old ones is trusted.
  const clean = given.clean && damage.mendedFrom === Number.POSITIVE_INFINITY;
  const isShared = isConfirmedByOthers(given.config);
  const confirmed = isShared ? savedConfirmOffset(given.checkpoint, kinds) : Number.POSITIVE_INFINITY;
  const durable = clean ? undefined : syncs;
  const input: Recovery = { ...given, clean, confirmed, durable, rebuilt: new Set() };
  const report = emptyReport(clean);
  if (given.bounds.times === undefined) dispatcher.times.beginAt(start.dispatchFrom);
  durable?.also(start.first);
  const scanStarted = clock.monotonic();
  let { scan, gap } = await scanFrom(input, start, report);
  if (gap !== undefined) {
    // Neither the checkpoint nor the saved bounds knew of these missing units, so none of them can be trusted.
    logger.warn(`${gap.topic} queue ${gap.queueId} lacks units: all queues are checked against the whole log`);
    const reason = `${gap.topic} queue ${gap.queueId} lacks units`;
    input.rebuilt.clear();
    start = { dispatchFrom: files[0]!.base, scanFrom: files[0]!.base, first: 0, reason };
    start = await lookForDamage(input, start);
    durable?.also(0);
    ({ scan } = await scanFrom(input, start, report));
  }
  dispatcher.onRecovered = undefined;
  dispatcher.onSetAside = undefined;
  damage.endCheck(scan);

  report.scannedFrom = start.scanFrom;
  report.dispatchedFrom = start.dispatchFrom;
  report.end = scan.end;
  report.confirmed = Math.min(report.confirmed, scan.end);
  report.scannedBytes = scan.scannedBytes;
  report.records = scan.records;
  report.reason = start.reason;
  report.damage = scan.damage;
  report.skipped = damage.skipped;
  report.lastRecord = scan.lastRecord;
  report.phases = {
    ...input.phases,
    scan: clock.monotonic() - scanStarted,
    sync: 0,
    cut: 0,
  };
  const cutStarted = clock.monotonic();
  if (!clean || scan.damage !== undefined) {
    const place = segmentAt(files, scan.end) ?? files.at(-1)!;
    if (scan.damage !== undefined) {
      logger.warn(
        `${place.path}: byte ${scan.end - place.base} (offset ${scan.end}): ${scan.damage}; the log is cut there`,
      );
    }
    if (scan.end < damage.tornFrom) {
      logger.error(
        `the log was durable up to ${damage.tornFrom} and ends at ${scan.end} now: what was between is lost`,
      );
    }
    lowerMark(input.checkpoint, scan.end);
    report.aside = keepAside(fs, clock, logger, files, scan.end, `${input.root}/gantry/cut`);
    await durable?.ended();
    cutSegments(fs, input.logFolder, files, scan.end, true);
  } else if (files.at(-1)!.base > scan.end) {
    cutSegments(fs, input.logFolder, files, scan.end, true);
  }
  takeBackClaims(input, scan.end);
  report.phases.cut = clock.monotonic() - cutStarted;
  const syncStarted = clock.monotonic();
  if (durable !== undefined) {
    // The bytes that were found may be in the system's memory only. After this sync they count as durable.
    await durable.ended();
    fs.syncDirectory(input.logFolder);
  }
  report.phases.sync = clock.monotonic() - syncStarted;
  const minimum = files[0]?.base ?? scan.end;
  for (const queue of kinds.all()) {
    if (input.rebuilt.has(queue)) report.queuesRebuilt++;
    if (!queue.isBatch) finishPlainQueue(input, queue, scan, start.dispatchFrom, minimum);
    else finishBatchQueue(input, queue, scan.end, minimum);
  }
  if ((files[0]?.base ?? 0) > 0) continueExpiredQueues(kinds, input.bounds, minimum, logger, scan.end);
  await index?.truncateTo(scan.end);
  input.deleted.lowerTo(scan.end);
  dispatcher.livesChanged();
  if (isShared) await reserveOffsets(input, files, report.confirmed, scan.end);
  report.tookMs = clock.monotonic() - input.started;
  logger.info(describeRecovery(report));
  return report;
}

/** Adjusts the end and the beginning of a queue to those of the log, after the scan. */
function finishPlainQueue(
  { config, kinds, ends, logger, clean, rebuilt }: Recovery,
  queue: ConsumeQueue,
  scan: ScanResult,
  dispatchFrom: number,
  logMinimum: number,
): void {
  const isAsSaved = ends.isAsSaved(queue);
  // The queue's files were not read. They may hold units of records that the cut has removed.
  if (isAsSaved && scan.damage !== undefined) kinds.queues.cut(queue, queue.maxOffset, queue.maxPhysicalEnd, true);
  // While enableMultiDispatch is off, light queues get no new units and keep their old ones.
  const isScanned = !clean && !rebuilt.has(queue) && (config.enableMultiDispatch || !isLightQueue(queue.topic));
  cutToLog(kinds, queue, scan.end, logger, isScanned ? dispatchFrom : undefined);
  recoverQueueStart(kinds.queues, queue, logMinimum, isAsSaved);
  kinds.ext?.dropBelowMinimum(kinds.queues, queue);
}

/** As `finishPlainQueue`. If the queue turns out to belong to a deleted topic, it is removed. */
function finishBatchQueue(
  { kinds, deleted, logger }: RecoverInput,
  queue: BatchQueue,
  logEnd: number,
  logMinimum: number,
): void {
  cutToLog(kinds, queue, logEnd, logger);
  if (queue.maxPhysicalEnd >= 0 && queue.maxPhysicalEnd <= deleted.endOf(queue.topic)) kinds.removeQueue(queue);
  else kinds.batch.correctMinimum(queue, logMinimum);
}

/** Checks the part of the log that will be scanned. If damaged records were replaced, dispatch begins at the first of them. */
async function lookForDamage({ files, index, damage }: RecoverInput, start: Start): Promise<Start> {
  await damage.look(start.scanFrom);
  await index?.truncateTo(damage.mendedFrom);
  damage.end();
  const from = damage.mendedFrom;
  if (from >= start.dispatchFrom) return start;
  const file = segmentAt(files, from) ?? files[0]!;
  return {
    dispatchFrom: from,
    scanFrom: file.base,
    first: files.indexOf(file),
    reason: 'damaged records were replaced',
  };
}

/** Scans the log once. `gap` is a queue that turned out to lack units of records that lie before the scan. */
async function scanFrom(
  input: Recovery,
  start: Start,
  report: RecoveryReport,
): Promise<{ scan: ScanResult; gap: AnyQueue | undefined }> {
  const { clock, logger, config, files, kinds, index, dispatcher, damage, clean, rebuilt, bounds } = input;
  const verify = verifyLevel(config);
  const indexFrom = index?.durableOffset ?? 0;
  const { dispatchFrom } = start;
  const { at, records, last } = behindChecked(input, start);
  const total = files.at(-1)!.end - at;
  // These units are put again and not durable until the next flush, so the checkpoint must not claim them.
  if (dispatchFrom < claimOf(files, input.checkpoint)) lowerClaim(input.checkpoint, dispatchFrom);
  kinds.queues.doubtFrom?.(dispatchFrom);
  if (dispatchFrom < dispatcher.times.from) dispatcher.times.beginAt(dispatchFrom);
  const recoveryFrom = Math.min(dispatchFrom, bounds.recovered?.from ?? dispatchFrom);
  const saver = new ProgressSaver(input, recoveryFrom, async () => {
    await input.durable?.ended();
    if (input.durable !== undefined) input.fs.syncDirectory(input.logFolder);
    return { flushed: damage.checked.to, newest: damage.last.storeTimestamp };
  });
  let gap: AnyQueue | undefined;
  const told = scanProgress(clock, logger, total, start.reason);
  report.dispatched = 0;
  report.confirmed = Number.POSITIVE_INFINITY;
  dispatcher.onRecovered = (queue, ordinal, physicalOffset) => {
    if (rebuilt.has(queue)) return;
    rebuilt.add(queue);
    if (!clean) rebuildFrom(kinds, queue, ordinal, physicalOffset, dispatchFrom);
    if (ordinal <= queue.maxOffset || recoveryFrom <= files[0]!.base) return;
    gap ??= queue;
    saver.stop();
  };
  dispatcher.onSetAside = (record) => {
    if (!clean) dropUnitOf(kinds, record, rebuilt);
  };
  if (records > 0) {
    dispatcher.lastStoreTimestamp = last.storeTimestamp;
    dispatcher.lastPhysicalOffset = last.physicalOffset;
  }
  let again = 0;
  // Nothing behind a torn record was synced. A replica gives it up and copies it again, or its log would differ for ever.
  const isReplica = isConfirmedByOthers(config) || config.brokerRole === 'SLAVE';
  const mayBeTorn = (record: RecordView): boolean => !clean && !damage.wasDurable(record);
  let isTorn = false;
  const scan = await scanLog({
    files,
    first: start.first,
    from: at,
    verify,
    parser: input.parser,
    tornTail: !clean,
    tornFrom: damage.tornFrom,
    checkedTo: damage.checked.from <= start.scanFrom ? damage.checked.to : 0,
    visit: (bytes, record) => {
      // The caller scans the whole log then.
      if (gap !== undefined) return false;
      if (mayBeTorn(record) && hasLostBytes(bytes, record, config.mappedFileSizeCommitLog)) {
        isTorn = isReplica;
        if (isTorn) return false;
        // Its queues may have a unit of it that only the end of the scan removes.
        saver.stop();
      }
      if (record.physicalOffset < damage.checked.to) again++;
      if (record.physicalOffset < dispatchFrom) return dispatcher.skipRecord(record);
      if (record.physicalOffset + record.totalSize > input.confirmed) {
        report.confirmed = Math.min(report.confirmed, record.frameOffset);
        return;
      }
      dispatcher.dispatchRecord(bytes, record, record.physicalOffset >= indexFrom);
      report.dispatched++;
      saver.lastOffset = record.physicalOffset;
      saver.lastTime = record.storeTimestamp;
    },
    progress: (scanned) => {
      while (kinds.sweep());
      if (saver.isDue) return saver.save().then(() => told(scanned));
      return kinds.queues.backlog?.()?.then(() => told(scanned)) ?? told(scanned);
    },
  });
  if (isTorn) scan.damage = 'a record has zeros in its topic or properties: it was written in part';
  if (at > start.scanFrom) {
    scan.records += records - again;
    scan.scannedBytes += at - start.scanFrom;
    scan.lastRecord = Math.max(scan.lastRecord, last.physicalOffset);
  }
  return { scan, gap };
}

/**
 * Where the scan begins to read. Records that were checked and need no dispatch are not read again; their number and the last one
 * are returned.
 */
function behindChecked(
  { files, damage, clean }: RecoverInput,
  { scanFrom, dispatchFrom }: Start,
): { at: number; records: number; last: DamageCheck['last'] } {
  const { checked, last } = damage;
  const file = segmentAt(files, dispatchFrom);
  const isKnown =
    file !== undefined &&
    file === segmentAt(files, scanFrom) &&
    damage.mendedFrom === Number.POSITIVE_INFINITY &&
    checked.from === scanFrom &&
    (clean || dispatchFrom <= damage.tornFrom);
  if (isKnown) {
    // The index's progress is saved as one byte behind the start of its last record.
    for (const at of [dispatchFrom, dispatchFrom - 1]) {
      if (at < scanFrom || at > checked.to) continue;
      if (at === checked.to || recordBeginsAt(file, at)) return { at, records: damage.records, last };
    }
  }
  return { at: scanFrom, records: 0, last };
}

/**
 * The log ends before the offset that the checkpoint and the saved bounds name. They must not claim new bytes that are appended
 * there.
 */
function takeBackClaims(input: RecoverInput, end: number): void {
  const { fs, root, checkpoint, bounds, config, kinds, files } = input;
  kinds.queues.doubtFrom?.(end);
  if (isConfirmedByOthers(config) && checkpoint.confirmPhyOffset > end) {
    checkpoint.confirmPhyOffset = end;
    checkpoint.flush(true);
  }
  if (checkpoint.logicsPhysicalOffset <= end) {
    // The index may have been durable further than the queues.
    if ((bounds.index?.durableOffset ?? 0) > end) dropIndexBound(fs, root);
    return;
  }
  dropQueueBounds(input, end === 0 ? [] : savedBeginnings(bounds, files[0]?.base ?? end));
  lowerClaim(checkpoint, end);
}

/** Where the queues begin, as far as the saved bounds tell. */
function* savedBeginnings(bounds: QueueBounds, logMinimum: number): Generator<QueueBeginning> {
  for (const [topic, queueId, { bound, physicalEnd, minOffset }] of eachBound(bounds)) {
    yield { topic, queueId, minOffset: physicalEnd >= 0 && physicalEnd <= logMinimum ? bound : minOffset };
  }
}

/** The log is about to be cut at `end`, so the durable mark must not lie behind that. */
function lowerMark(checkpoint: StoreCheckpoint, end: number): void {
  const { mark } = checkpoint;
  if (mark === undefined || mark.flushed <= end) return;
  mark.lower(end);
  checkpoint.flush(true);
  mark.release();
}

/** Without any CommitLog file, queues and index describe nothing and are removed, as in RocketMQ. */
async function recoverEmpty(input: RecoverInput): Promise<RecoveryReport> {
  const { kinds, index, logger, clock } = input;
  if (!kinds.all().next().done) {
    logger.warn(`${input.logFolder} has no file: the ConsumeQueues and the index describe nothing and are removed`);
    kinds.removeAll();
  }
  await index?.destroy();
  input.deleted.lowerTo(0);
  takeBackClaims(input, 0);
  lowerMark(input.checkpoint, 0);
  const report = emptyReport(input.clean);
  report.reason = 'the log is empty';
  report.tookMs = clock.monotonic() - input.started;
  return report;
}

/** How thoroughly recovery checks each record. */
export function verifyLevel(config: MessageStoreConfig): Verify {
  if (!config.checkCRCOnRecover) return Verify.STRUCTURE;
  return config.forceVerifyPropCRC ? Verify.PROPERTY_CRC : Verify.BODY_CRC;
}
