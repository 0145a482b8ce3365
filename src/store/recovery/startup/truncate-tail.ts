// The last round of a start (start.ts): truncates the log after its last intact record, and fits the saved positions,
// the queues and the index to that end.
//
// A zeroed end of the log is truncated, even if it had been synced. This applies when no intact record follows the bad
// record, and the last bytes of the synced part are zeros. Refusing to start would protect no later message. The broker
// logs the loss, and saves the truncated bytes unless they are all zeros.

import { type ConsumeQueue, isLightQueue } from '../../derived/consume-queue/index.ts';
import type { ScanResult } from '../../log/scan/index.ts';
import { segmentAt, truncateSegments } from '../../log/segment/index.ts';
import {
  dropIndexBound,
  dropQueueBounds,
  eachBound,
  type QueueBeginning,
  type QueueBounds,
} from '../../state-files/index.ts';
import { isConfirmedByOthers } from '../../store-config.ts';
import { type Aside, saveTruncated, truncateToLog } from '../truncation/index.ts';
import { lowerCheckpoint } from './checkpoint-position.ts';
import { describeTruncation, planTruncation, type TruncationPlan } from './plan.ts';
import { continueExpiredQueues, recoverQueueStart } from './recover-queues.ts';
import type { Recovery } from './replay.ts';
import { emptyReport, queueProgress, type RecoveryReport } from './report.ts';
import type { FoundStore } from './survey.ts';

/**
 * Returns the copy of the bytes that were truncated, unless they were only zeros. @throws GantryError IO, DISK_FULL.
 */
export async function truncateLog(recovery: Recovery, { end, damage }: ScanResult): Promise<Aside | undefined> {
  const { fs, clock, logger, recordEvent, files, root } = recovery;
  const plan = truncationPlanOf(recovery, end, recovery.clean && damage === undefined);
  let aside: Aside | undefined;
  if (plan.remove === 'bytes') {
    const { path, base } = segmentAt(files, end) ?? files.at(-1)!;
    const { tornFrom } = recovery.damage;
    if (damage !== undefined) {
      logger.warn(`${path}: byte ${end - base} (offset ${end}): ${damage}; the log is truncated there`);
    }
    if (end < tornFrom) {
      const text = `the log was durable up to ${tornFrom} and ends at ${end} now: what was between is lost`;
      logger.error(text);
      recordEvent({ kind: 'possibly-lost', text: `At a start, ${text} on this replica.` });
    }
    lowerMark(recovery, end);
    aside = saveTruncated(fs, clock, logger, files, end, `${root}/gantry/cut`);
    await recovery.syncs?.ended();
  }
  if (plan.remove !== 'nothing') {
    recovery.folders.forget(Math.max(end, files[0]!.base + 1));
    truncateSegments(fs, files, end, true);
  }
  lowerSavedPositions(recovery, plan);
  return aside;
}

/** As in RocketMQ, queues and index are removed if the log has no file, because they describe nothing then. */
export async function emptyStore(store: FoundStore & Pick<Recovery, 'index'>): Promise<RecoveryReport> {
  const { queueStores, logger } = store;
  if (!queueStores.all().next().done) {
    logger.warn(`${store.folders.name} has no file: the ConsumeQueues and the index describe nothing and are removed`);
    queueStores.removeAll();
  }
  await store.index?.destroy();
  store.deleted.lowerTo(0);
  lowerSavedPositions(store, truncationPlanOf(store, 0, true));
  lowerMark(store, 0);
  return emptyReport(store.clean, 'the log is empty');
}

function truncationPlanOf(
  { logger, config, files, checkpoint, bounds }: FoundStore,
  end: number,
  isCleanEnd: boolean,
): TruncationPlan {
  const plan = planTruncation({
    end,
    isCleanEnd,
    lastFileBase: files.at(-1)?.base ?? 0,
    queuesPosition: checkpoint.logicsPhysicalOffset,
    indexPosition: bounds.index?.durableOffset ?? 0,
    confirmPosition: isConfirmedByOthers(config) ? checkpoint.confirmPhyOffset : 0,
  });
  logger.debug(`the plan of the truncation: ${describeTruncation(plan)}`);
  return plan;
}

/** Lowers the durable mark to `end`, where the log is about to be truncated. */
function lowerMark({ checkpoint }: FoundStore, end: number): void {
  const { mark } = checkpoint;
  if (mark === undefined || mark.flushed <= end) return;
  mark.lower(end);
  checkpoint.flush(true);
  mark.release();
}

function lowerSavedPositions(store: FoundStore, { end, lowersConfirm, takeBack }: TruncationPlan): void {
  const { fs, root, checkpoint, bounds, queueStores, files } = store;
  queueStores.queues.doubtFrom(end);
  if (lowersConfirm) {
    checkpoint.confirmPhyOffset = end;
    checkpoint.flush(true);
  }
  if (takeBack === 'index') dropIndexBound(fs, root);
  if (takeBack !== 'queues and index') return;
  dropQueueBounds(store, end === 0 ? [] : savedBeginnings(bounds, files[0]?.base ?? end));
  lowerCheckpoint(checkpoint, end);
}

/** Yields where the queues begin, according to the saved bounds. */
function* savedBeginnings({ queues, earlier }: QueueBounds, logMinimum: number): Generator<QueueBeginning> {
  for (const [topic, queueId, { bound, physicalEnd, minOffset }] of eachBound(queues, earlier)) {
    yield { topic, queueId, minOffset: physicalEnd >= 0 && physicalEnd <= logMinimum ? bound : minOffset };
  }
}

/**
 * Adjusts all derived data to the beginning and the end of the log. Returns the number of queues to which records were
 * dispatched again.
 */
export async function fitDerivedFiles(recovery: Recovery, scan: ScanResult, dispatchFrom: number): Promise<number> {
  const { logger, files, queueStores, deleted } = recovery;
  const minimum = files[0]?.base ?? scan.end;
  let rebuilt = 0;
  const showProgress = queueProgress(recovery, 'fitted to the log');
  for (const queue of queueStores.all()) {
    showProgress();
    if (recovery.rebuilt.has(queue)) rebuilt++;
    if (!queue.isBatch) {
      fitPlainQueue(recovery, queue, scan, dispatchFrom, minimum);
      continue;
    }
    queueStores.batch.truncateToLog(queue, scan.end, minimum);
    // After the truncation, a batch queue may turn out to belong to a deleted topic.
    if (queue.maxPhysicalEnd >= 0 && queue.maxPhysicalEnd <= deleted.endOf(queue.topic)) queueStores.removeQueue(queue);
    else queueStores.batch.correctMinimum(queue, minimum);
  }
  if ((files[0]?.base ?? 0) > 0) continueExpiredQueues(queueStores, recovery.bounds, minimum, logger, scan.end);
  await recovery.index?.truncateTo(scan.end);
  deleted.lowerTo(scan.end);
  recovery.dispatcher.forgetTopics();
  return rebuilt;
}

function fitPlainQueue(
  { config, queueStores, plain, logger, clean, rebuilt }: Recovery,
  queue: ConsumeQueue,
  scan: ScanResult,
  dispatchFrom: number,
  logMinimum: number,
): void {
  const isAsSaved = plain.ends.isAsSaved(queue);
  // If the queue's end was taken from the saved bounds, its files were not read. They may hold units of records that
  // the truncation has removed.
  if (isAsSaved && scan.damage !== undefined)
    queueStores.queues.truncate(queue, queue.maxOffset, queue.maxPhysicalEnd, true);
  // While enableMultiDispatch is off, light queues get no new units and keep their old ones.
  const isScanned = !clean && !rebuilt.has(queue) && (config.enableMultiDispatch || !isLightQueue(queue.topic));
  const isTooLong = queue.maxPhysicalEnd > scan.end || queueStores.queues.hasOldUnits(queue);
  truncateToLog(queueStores, queue, scan.end, logger, isScanned ? dispatchFrom : undefined);
  if (isTooLong) plain.ends.truncateAfterGaps(queue);
  recoverQueueStart(queueStores.queues, queue, logMinimum, isAsSaved);
  queueStores.ext?.dropBelowMinimum(queueStores.queues, queue);
}
