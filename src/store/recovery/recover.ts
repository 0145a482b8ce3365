// Recovers a store at the start: finds out where the log really ends, and dispatches again what queues and index lack.
//
//   1 choose  the lowest position from which a queue or the index may lack something
//   2 check   whether durable records from there on are damaged (damage.ts)
//   3 scan    the log from the file with that position on, and dispatch every sound record; repeats are skipped
//   4 cut     what lies behind the last sound record: copy it to `gantry/cut`, then cut log, queues and index, durably
//
// RocketMQ: DefaultMessageStore#recover. It scans at most commitLogRecoverMaxNum files, and older messages that lack a queue unit
// stay lost. Gantry goes back as far as something is missing.

import { type Clock, type Logger, peekI64, viewOf } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { ENTRY_HEAD_BYTES, headBytesAt, MAGIC_V1, MAGIC_V2, PHYSICAL_OFFSET_AT, Verify } from '../../message/index.ts';
import type { StoreCheckpoint } from '../checkpoint/index.ts';
import {
  type AnyQueue,
  type BatchQueue,
  type ConsumeQueue,
  isLightQueue,
  type QueueKinds,
} from '../consume-queue/index.ts';
import type { LogDispatcher } from '../dispatch/dispatcher.ts';
import type { IndexService } from '../index-file/index.ts';
import { cutSegments, type SegmentFile, segmentAt } from '../segment/index.ts';
import { isConfirmedByOthers, type MessageStoreConfig } from '../store-config.ts';
import { cutToLog, dropUnitOf, rebuildFrom } from './cut-queues.ts';
import type { DamageCheck } from './damage.ts';
import type { DeletedTopics } from './deleted-topics.ts';
import { keepAside } from './keep-aside.ts';
import { dropIndexBound, dropQueueBounds, type QueueBounds } from './queue-bounds.ts';
import type { LostUnits } from './recover-kinds.ts';
import { continueExpiredQueues, type QueueEnds, recoverQueueStart } from './recover-queues.ts';
import { describeRecovery, emptyReport, type RecoveryReport } from './report.ts';
import { hasTornTopic, type ScanResult, scanLog, scanProgress } from './scan-log.ts';
import type { ShareParser } from './share-parser.ts';
import { reserveOffsets, savedConfirmOffset } from './unconfirmed.ts';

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
  /** Whether the last run ended with an orderly stop, which removes the file `abort`. */
  clean: boolean;
  /** Monotonic time at which loading began, and the duration of its parts in ms. */
  started: number;
  phases: Pick<RecoveryReport['phases'], 'queues' | 'look' | 'index'>;
}

/** Where the scan begins, and why. */
interface Start {
  /** Records from here on are dispatched. */
  dispatchFrom: number;
  /** Records from here on are checked. This is the start of the file with `dispatchFrom`, or that position itself. */
  scanFrom: number;
  /** Index of the file with `scanFrom`. */
  first: number;
  reason: string;
}

/** What the steps of a recovery share. */
interface Recovery extends RecoverInput {
  /** Queues whose records are dispatched again. None of their old units is trusted. */
  readonly rebuilt: Set<AnyQueue>;
  /** Records that end above this offset are not dispatched. */
  readonly confirmed: number;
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
  const input: Recovery = { ...given, clean, confirmed, rebuilt: new Set() };
  const report = emptyReport(clean);
  const durable = clean ? undefined : syncs;
  durable?.also(start.first);
  const scanStarted = clock.monotonic();
  let { scan, gap } = await scanFrom(input, start, report);
  if (gap !== undefined && start.dispatchFrom > files[0]!.base) {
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
      input.checkpoint.mark?.lower(scan.end);
      input.checkpoint.flush(true);
    }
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

/** Scans the log once. `gap` is a queue that turned out to lack units of earlier records. */
async function scanFrom(
  input: Recovery,
  start: Start,
  report: RecoveryReport,
): Promise<{ scan: ScanResult; gap: AnyQueue | undefined }> {
  const { clock, logger, config, files, kinds, index, dispatcher, damage, clean, rebuilt } = input;
  const verify = verifyLevel(config);
  const indexFrom = index?.durableOffset ?? 0;
  const { dispatchFrom } = start;
  const { at, records, last } = behindChecked(input, start);
  const total = files.at(-1)!.end - at;
  // These units are put again and not durable until the next flush, so the checkpoint must not claim them.
  if (dispatchFrom < claimOf(files, input.checkpoint)) lowerClaim(input.checkpoint, dispatchFrom);
  kinds.queues.doubtFrom?.(dispatchFrom);
  let gap: AnyQueue | undefined;
  const told = scanProgress(clock, logger, total, start.reason);
  report.dispatched = 0;
  report.confirmed = Number.POSITIVE_INFINITY;
  dispatcher.onRecovered = (queue, ordinal, physicalOffset) => {
    if (rebuilt.has(queue)) return;
    rebuilt.add(queue);
    if (!clean) rebuildFrom(kinds, queue, ordinal, physicalOffset, dispatchFrom);
    if (ordinal > queue.maxOffset) gap ??= queue;
  };
  dispatcher.onSetAside = (record) => {
    if (!clean) dropUnitOf(kinds, record, rebuilt);
  };
  if (records > 0) {
    dispatcher.lastStoreTimestamp = last.storeTimestamp;
    dispatcher.lastPhysicalOffset = last.physicalOffset;
  }
  let again = 0;
  // Nothing behind a torn topic was synced. A replica gives it up and copies it again, or its log would differ for ever.
  const isReplica = isConfirmedByOthers(config) || config.brokerRole === 'SLAVE';
  const copiesFrom = isReplica && !clean && damage.tornFrom > 0 ? damage.tornFrom : Number.POSITIVE_INFINITY;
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
      isTorn = record.physicalOffset >= copiesFrom && hasTornTopic(bytes, record);
      if (isTorn) return false;
      if (record.physicalOffset < damage.checked.to) again++;
      if (record.physicalOffset < dispatchFrom) return dispatcher.skipRecord(record);
      if (record.physicalOffset + record.totalSize > input.confirmed) {
        report.confirmed = Math.min(report.confirmed, record.frameOffset);
        return;
      }
      dispatcher.dispatchRecord(bytes, record, record.physicalOffset >= indexFrom);
      report.dispatched++;
    },
    progress: (scanned) => {
      while (kinds.sweep());
      return kinds.queues.backlog?.()?.then(() => told(scanned)) ?? told(scanned);
    },
  });
  if (isTorn) scan.damage = 'a record has zeros in its topic: it was written in part';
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

/** Syncs the files of the CommitLog, one after the other, while the log is scanned. */
class LogSyncs {
  readonly #files: readonly SegmentFile[];
  #from: number;
  #last: Promise<void> = Promise.resolve();
  #stopped = false;

  constructor(files: readonly SegmentFile[]) {
    this.#files = files.slice();
    this.#from = this.#files.length;
  }

  /** Also syncs the files from index `from` on. */
  also(from: number): void {
    this.#last = this.#chain(this.#last, this.#files.slice(from, this.#from));
    this.#from = from;
  }

  /** @throws GantryError IO, DISK_FULL: a sync failed, and nobody knows what the disk holds. */
  ended(): Promise<void> {
    return this.#last;
  }

  /** Starts no further sync. Resolves when the running one has ended. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#last.catch(() => {});
  }

  #chain(before: Promise<void>, files: readonly SegmentFile[]): Promise<void> {
    let last = before;
    for (const file of files) last = last.then(() => (this.#stopped ? undefined : sync(file)));
    // `ended` reports the failure. Until somebody calls it, the rejection must not count as unhandled.
    last.catch(() => {});
    return last;
  }
}

function sync(file: SegmentFile): Promise<void> {
  return new Promise((resolve, reject) => {
    file.handle().sync((error) => (error === undefined ? resolve() : reject(error)));
  });
}

/**
 * The log ends before the offset that the checkpoint and the saved bounds name. They must not claim new bytes that are appended
 * there.
 */
function takeBackClaims({ fs, root, checkpoint, bounds, config, kinds }: RecoverInput, end: number): void {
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
  dropQueueBounds(fs, root);
  lowerClaim(checkpoint, end);
}

function lowerClaim(checkpoint: StoreCheckpoint, offset: number): void {
  checkpoint.logicsPhysicalOffset = offset;
  // Used where no offset is known, and by Java brokers.
  checkpoint.logicsMsgTimestamp = 0;
  checkpoint.flush(true);
}

/** Every record below this position has its durable queue units, according to the checkpoint. */
function claimOf(files: readonly SegmentFile[], { logicsPhysicalOffset, logicsMsgTimestamp }: StoreCheckpoint): number {
  return logicsPhysicalOffset > 0 ? logicsPhysicalOffset : startByTime(files, logicsMsgTimestamp);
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
  if (input.damage.tornFrom > 0) {
    input.checkpoint.mark?.lower(0);
    input.checkpoint.flush(true);
  }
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

/**
 * Chooses the position from which records are dispatched again, and where the scan begins. Without an index, only the queues
 * count.
 */
export function chooseStart(
  input: Pick<RecoverInput, 'files' | 'kinds' | 'checkpoint' | 'bounds' | 'clean' | 'config'> & {
    index?: IndexService | undefined;
    /** undefined if batch queues and extended units have not been checked yet. They don't count then. */
    lost?: RecoverInput['lost'];
  },
  logger: Logger,
): Start {
  const { files, kinds, checkpoint, index, bounds, clean, config } = input;
  const minimum = files[0]!.base;
  // Records are dispatched in log order, so no queue has a unit behind the highest end, whatever a checkpoint claims.
  let highest = minimum;
  for (const queue of kinds.all()) highest = Math.max(highest, queue.maxPhysicalEnd);
  let offset = highest;
  let reason = 'the queues end here';
  const lower = (position: number, why: string): void => {
    if (position >= offset) return;
    offset = position;
    reason = why;
  };
  if (bounds.anew !== undefined) lower(minimum, bounds.anew);
  if (bounds.database !== undefined) lower(bounds.database.checkpoint, 'RocksDB vouches for the queues up to here');
  if (!clean && !bounds.database?.isAlone) {
    const { logicsPhysicalOffset, logicsMsgTimestamp } = checkpoint;
    const what = logicsPhysicalOffset > 0 ? 'the checkpoint' : "the checkpoint's time";
    const vouches = logicsPhysicalOffset > 0 || logicsMsgTimestamp > 0;
    lower(
      claimOf(files, checkpoint),
      vouches ? `${what} vouches for the queues up to here` : 'the checkpoint vouches for nothing',
    );
  }
  for (const [topic, ofTopic] of bounds.anew === undefined ? bounds.queues : []) {
    for (const [queueId, { bound }] of ofTopic) {
      const queue = kinds.find(topic, queueId);
      if (input.lost === undefined && queue?.isBatch) continue;
      const found = queue?.maxOffset ?? 0;
      if (found >= bound) continue;
      logger.warn(
        `${topic} queue ${queueId} ends at ${found}, but had ${bound} durable units: it is built again from the log`,
      );
      const lostFrom = Math.max(minimum, queue?.maxPhysicalEnd ?? minimum);
      if (lostFrom <= offset) reason = `${topic} queue ${queueId} has lost units`;
      offset = Math.min(offset, lostFrom);
    }
  }
  if (bounds.lost) lower(minimum, 'what was saved of the queues is lost');
  for (const { queue, position } of input.lost ?? []) {
    lower(Math.max(minimum, position), `${queue.topic} queue ${queue.queueId} has lost units`);
  }
  if (index !== undefined) lower(Math.max(minimum, index.durableOffset), 'the index ends here');
  offset = Math.max(minimum, offset);
  const file = segmentAt(files, offset) ?? files.at(-1)!;
  const start: Start = { dispatchFrom: offset, scanFrom: file.base, first: files.indexOf(file), reason };
  // Another broker wrote last, so the bounds tell nothing. Its queues are compared with the log from the start of the file on.
  if (!bounds.known) start.dispatchFrom = file.base;
  if (config.enableAcceleratedRecovery && !clean && bounds.known && recordBeginsAt(file, offset)) {
    start.scanFrom = offset;
    start.reason += ', and the log before is not looked at';
  }
  return start;
}

/** Whether the bytes at an offset look like the head of a record. */
function recordBeginsAt(file: SegmentFile, offset: number): boolean {
  const head = new Uint8Array(PHYSICAL_OFFSET_AT + 8);
  if (file.handle().readSync(head, 0, head.length, offset - file.base) < head.length) return false;
  const view = viewOf(head);
  const magic = view.getInt32(4);
  return (magic === MAGIC_V1 || magic === MAGIC_V2) && peekI64(view, PHYSICAL_OFFSET_AT) === offset;
}

/**
 * RocketMQ: without logicsPhysicalOffset, the scan begins with the newest file whose first record was stored by
 * logicsMsgTimestamp.
 */
export function startByTime(files: readonly SegmentFile[], time: number): number {
  const head = new Uint8Array(ENTRY_HEAD_BYTES + 80);
  for (let i = files.length - 1; i > 0; i--) {
    const file = files[i]!;
    if (file.handle().readSync(head, 0, head.length, 0) < head.length) continue;
    const view = new DataView(head.buffer, headBytesAt(viewOf(head), 0));
    const born = view.getInt32(36) & 0x10 ? 20 : 8;
    const storeTimestamp = view.getInt32(48 + born) * 0x1_0000_0000 + view.getUint32(52 + born);
    if (view.getInt32(0) > 0 && storeTimestamp > 0 && storeTimestamp <= time) return file.base;
  }
  return files[0]!.base;
}
