// Starts a store: finds out where the log really ends, and dispatches again whatever queues and index lack.
//
// Only the log is the truth. The last run may have ended at any moment, and after a power failure each file may have
// lost any of its pages that were not synced. So the files that are derived from the log can lack units, hold torn
// ones, or point to records that never reached the disk. A running store saves a few positions, each only after what it
// describes is durable (I5). They divide the log into parts that need different care:
//
//              scanFrom     dispatchFrom            durable mark          end
//   log  ···──────┼──────────────┼───────────────────────┼─────────────────┼ torn │ zeros
//        trusted  │   checked    │        checked and dispatched again     │ kept aside and truncated
//                 │◄─── a bad record here is damage ────►│◄── here it is a torn end ──►
//
// The durable mark is the offset up to which the log was synced, as saved with the last checkpoint. The bounds are the
// saved ends of the queues (state-files/queue-bounds.ts).
//
// `dispatchFrom` is the lowest position from which a queue or the index may lack something, and `scanFrom` is normally
// the start of its file. After a graceful shutdown, `dispatchFrom`, the durable mark and the end are one position.
//
// A start surveys, plans and applies. A survey is a plain value that describes the store (survey.ts). A plan is a plain
// value that a pure function derives from it (plan.ts), and is logged at the level debug. Some facts appear only when
// earlier work is done, so there are three rounds:
//
//       survey                          plan                            apply
//   1   log files, state files,    ──►  planStart: which queues to  ──► check the durable records (damage.ts)
//       ends of the plain queues        rebuild, what to check,         - - - the disk changes from here on - - -
//                                       what to do about damage         write `abort`, repair queues (repair-queues.ts)
//   2   the repaired queues,       ──►  planScan: where to scan     ──► check what round 1 has left out,
//       the end of the index            and to dispatch from            scan and dispatch (replay.ts)
//   3   the end of the last whole  ──►  planTruncation: what to remove,    ──► truncate log, saved positions,
//       record and atomic list          which positions to lower        the queues and the index (truncate-tail.ts)
//
// Round 2 is planned again if damaged records were replaced, or if the scan meets a gap in a queue that the state files
// did not reveal. Two decisions come before round 1, because the queues can't be opened without them: whether the log
// is missing (missing-log.ts), and whether the queues in files or those in RocksDB are to be trusted
// (choose-backend.ts).
//
// Three rules fix the order of the steps:
//
//   - What can refuse the start comes first, so that a refused start leaves the store as it was. Above the dashed
//     line, only the check changes files: it notes its progress if it is slow, repairs damage from another copy of the
//     log, and replaces records under gantryDamagedRecord=skip. Once it has passed, the index may repair its own files.
//     Damage that only round 2 reaches refuses the start later, with the log unchanged.
//   - A start may itself be killed at any moment. So the checkpoint's position is lowered, durably, before the units
//     below it are built again, and long steps save their progress (checked-ranges.ts, save-progress.ts).
//   - After a kill, the bytes that a start reads may be in the system's memory only. They are synced before they
//     count as durable.
//
// RocketMQ calls this DefaultMessageStore#recover. Unlike RocketMQ, which scans at most commitLogRecoverMaxNum files
// and loses older messages that lack a unit, Gantry goes back as far as the oldest missing unit.

import { assert } from '../../../common/index.ts';
import { makeDirectoryDurably, writeWhole } from '../../../io/index.ts';
import type { LogDispatcher } from '../../derived/dispatch/index.ts';
import type { IndexService } from '../../derived/index-file/index.ts';
import { queueName } from '../../derived/rocksdb-queues/index.ts';
import { protectNewStore } from '../../log/disks/index.ts';
import { segmentAt } from '../../log/segment/index.ts';
import { isConfirmedByOthers } from '../../store-config.ts';
import { removeChecksums } from '../repair/index.ts';
import { assertFitsLog, reserveOffsets, savedConfirmOffset } from '../truncation/index.ts';
import { recordBeginsAt } from './checkpoint-position.ts';
import { DamageCheck } from './damage.ts';
import { truncateAtGap } from './index-gaps.ts';
import { LogSyncs } from './log-syncs.ts';
import {
  describeScan,
  describeStart,
  planAfterGap,
  planAfterReplacing,
  planScan,
  planStart,
  type ScanPlan,
} from './plan.ts';
import { repairQueues } from './repair-queues.ts';
import { type Recovery, replay } from './replay.ts';
import { describeRecovery, emptyReport, type RecoveryReport, type Stopwatch, withProgress } from './report.ts';
import { checkDeletionsFitLog } from './stale-deletions.ts';
import { type FoundStore, type Survey, surveyOf } from './survey.ts';
import { emptyStore, fitDerivedFiles, truncateLog } from './truncate-tail.ts';
import { withoutUnfinishedList } from './unfinished-list.ts';

export interface StartOptions {
  readonly watch: Stopwatch;
  readonly processId: number;
  /** Returns the topics that have a config. */
  readonly topicNames: () => Iterable<string>;
  /** Opens the index, which may repair its own files. It returns undefined if the index is turned off. */
  readonly openIndex: () => Promise<IndexService | undefined>;
  readonly newDispatcher: (index: IndexService | undefined) => LogDispatcher;
}

/** A store whose queues are repaired, and whose log can be scanned. */
type RepairedStore = Omit<Recovery, 'rebuilt' | 'confirmed' | 'syncs'>;

/** @throws GantryError STORE_DAMAGED, IO, DISK_FULL. When it throws, all reads and syncs of the log have ended. */
export async function startStore(
  found: FoundStore,
  options: StartOptions,
): Promise<{ index: IndexService | undefined; dispatcher: LogDispatcher; report: RecoveryReport }> {
  const { logger, failStop, config, files, checkpoint, loader, plain } = found;
  const { watch } = options;
  const survey = surveyOf(found);
  const plan = planStart(survey);
  logger.debug(`the plan of the start: ${describeStart(plan)}`);
  const damage = new DamageCheck(found, plan);
  if (plan.scan !== undefined) {
    await checkDeletionsFitLog(found, survey, plan.scan.scanFrom);
    await damage.check(withRecordAtStart(found, survey, plan.scan).scanFrom);
  }
  watch.end('look');
  const index = await withProgress(found, 'opening the index', options.openIndex());
  markRunning(found, options.processId);
  if (index !== undefined) await truncateAtGap(found, index);
  watch.end('index');
  // The log's end is not known yet, so this removes only the checksums that are outdated.
  truncateChecksums(found, Number.POSITIVE_INFINITY);
  await loader.beginChanges(plain);
  const truncatedQueues = repairQueues(found, plan, options.topicNames());
  const dispatcher = options.newDispatcher(index);
  const store = { ...found, index, dispatcher, damage };
  const syncs = new LogSyncs(files);
  let report: RecoveryReport;
  try {
    if (plan.scan === undefined) report = await emptyStore(store);
    else report = await recover(store, surveyOf(found, truncatedQueues, index?.durableOffset), syncs, watch);
  } catch (error) {
    await syncs.stop();
    throw error;
  }
  truncateChecksums(found, report.end);
  report.tookMs = watch.total;
  if (plan.scan !== undefined) logger.info(describeRecovery(report));
  await loader.finish(plain);
  assertFitsLog(found, report.end);
  assert(report.confirmed <= report.end, 'I4: the start confirms bytes past the end of the log', failStop);
  if (isConfirmedByOthers(config)) checkpoint.confirmPhyOffset = report.confirmed;
  else if (report.lastRecord >= 0) checkpoint.confirmPhyOffset = report.lastRecord;
  if (report.lastRecord < 0) dispatcher.lastStoreTimestamp = checkpoint.physicMsgTimestamp;
  return { index, dispatcher, report };
}

/** Runs rounds 2 and 3. */
async function recover(
  store: RepairedStore,
  survey: Survey,
  logSyncs: LogSyncs,
  watch: Stopwatch,
): Promise<RecoveryReport> {
  const { logger, files, queueStores, dispatcher, damage } = store;
  for (const queue of survey.shortQueues) {
    logger.warn(
      `${queueName(queue)} ends at ${queue.maxOffset}, but had ${queue.bound} durable units: it is built again from the log`,
    );
  }
  let plan = await checkBeforeScan(store, withRecordAtStart(store, survey, planScan(survey)));
  // If damaged records were replaced, nothing that was derived from the old ones is trusted.
  const clean = store.clean && damage.replacedFrom === Number.POSITIVE_INFINITY;
  const isShared = isConfirmedByOthers(store.config);
  const confirmed = isShared ? savedConfirmOffset(store.checkpoint, queueStores) : Number.POSITIVE_INFINITY;
  const recovery: Recovery = { ...store, clean, confirmed, syncs: clean ? undefined : logSyncs, rebuilt: new Set() };
  if (store.bounds.times === undefined) dispatcher.times.beginAt(plan.dispatchFrom);
  watch.restart();
  let scan = await replay(recovery, plan);
  if (scan.gap !== undefined) {
    logger.warn(`${queueName(scan.gap)} lacks units: all queues are checked against the whole log`);
    recovery.rebuilt.clear();
    plan = await checkBeforeScan(store, planAfterGap(files, scan.gap));
    scan = await replay(recovery, plan);
  }
  damage.endCheck(scan);
  scan = await withoutUnfinishedList(store, scan);
  watch.end('scan');

  const aside = await truncateLog(recovery, scan);
  watch.end('cut');
  await withProgress(store, 'syncing the log', recovery.syncs?.finish(store));
  watch.end('sync');
  const queuesRebuilt = await fitDerivedFiles(recovery, scan, plan.dispatchFrom);
  const { end } = scan;
  const confirmedEnd = Math.min(scan.unconfirmedFrom, end);
  if (isShared) await reserveOffsets(store, files, confirmedEnd, end);
  return {
    ...emptyReport(clean, plan.reason),
    scannedFrom: plan.scanFrom,
    dispatchedFrom: plan.dispatchFrom,
    end,
    confirmed: confirmedEnd,
    scannedBytes: scan.scannedBytes,
    records: scan.records,
    dispatched: scan.dispatched,
    queuesRebuilt,
    lastRecord: scan.lastRecord,
    damage: scan.damage,
    aside,
    skipped: damage.skipped,
    phases: watch.phases,
  };
}

/**
 * A scan can begin only at a record. If none starts where a shortcut wants to begin, the scan is planned without it.
 */
function withRecordAtStart({ files }: FoundStore, survey: Survey, plan: ScanPlan): ScanPlan {
  const { isShortcut, scanFrom } = plan;
  if (!isShortcut || recordBeginsAt(segmentAt(files, scanFrom) ?? files.at(-1)!, scanFrom)) return plan;
  return planScan({ ...survey, noRecordAt: scanFrom });
}

/**
 * Checks the part of the log that will be scanned. Returns the plan as it stands after damaged records were replaced.
 */
async function checkBeforeScan({ logger, files, index, damage }: RepairedStore, intended: ScanPlan): Promise<ScanPlan> {
  await damage.check(intended.scanFrom);
  await index?.truncateTo(damage.replacedFrom);
  damage.endReplacing();
  const plan = planAfterReplacing(intended, files, damage.replacedFrom);
  logger.debug(`the plan of the scan: ${describeScan(plan)}`);
  return plan;
}

/**
 * Removes the log's checksums (../repair) from `end` on, and those that may be outdated because another broker has run.
 * The outdated ones must be removed before this start writes a checkpoint, after which the store counts as Gantry's
 * again.
 */
function truncateChecksums({ fs, root, checkpoint, repairer }: FoundStore, end: number): void {
  if (checkpoint.mark !== undefined && repairer === undefined) checkpoint.mark.keepsSums = false;
  if (repairer === undefined) return removeChecksums(fs, root);
  const offset = Math.min(end, repairer.trustedEnd);
  if (offset < Number.POSITIVE_INFINITY) repairer.checksums.truncate(offset);
  repairer.registry.close(({ start }) => start >= end);
  repairer.trustedEnd = Number.POSITIVE_INFINITY;
  if (checkpoint.mark !== undefined) checkpoint.mark.keepsSums = true;
}

/**
 * Makes the store's folders and the file `abort`. A start that finds this file knows that there was no graceful
 * shutdown.
 */
function markRunning({ config, fs, root, folders, files, clean }: FoundStore, processId: number): void {
  const isNew = files.length === 0 && fs.stat(`${root}/consumequeue`) === undefined;
  if (isNew) protectNewStore(fs, config, folders.list.writable);
  for (const folder of [`${root}/consumequeue`, `${root}/index`, `${root}/gantry`]) {
    makeDirectoryDurably(fs, folder);
  }
  folders.open(files);
  writeWhole(fs, `${root}/abort`, String(processId), true);
  fs.syncDirectory(root);
  // A killed process may have renamed files there without syncing the folder.
  if (!clean) fs.syncDirectory(`${root}/gantry`);
}
