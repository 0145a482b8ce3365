// Decides what a start does. Every function here is pure: it reads a survey (survey.ts) or the result of the scan, and
// returns a plain value that start.ts carries out. All positions are physical offsets.
//
// The survey compares each queue with its saved bounds, and lists three kinds of queues:
//
//   lateQueues    begin after offset 0, because retention has removed their first files or because those are lost
//   shortQueues   end below their saved bound
//   truncatedQueues     were truncated by this start, because their files were corrupt

import { queueName } from '../../derived/rocksdb-queues/index.ts';
import type { QueueName, Survey } from './survey.ts';

export interface StartPlan {
  /** What happens if a record that was durable is damaged now. */
  readonly onDamage: Survey['settings']['gantryDamagedRecord'];
  /** Why damaged records must not be replaced although the settings ask for it: other brokers have the same log. */
  readonly sharedBecause: string | undefined;
  /** The queues that have lost their first files. They are emptied and built again from the whole log. */
  readonly rebuild: readonly QueueName[];
  /** Undefined if the log has no files. Queues and index describe nothing then, and are removed. */
  readonly scan: ScanPlan | undefined;
}

export interface ScanPlan {
  /** Records from here on are checked. */
  readonly scanFrom: number;
  /** Records from here on are also dispatched again. */
  readonly dispatchFrom: number;
  /** Whether the scan leaves out the records between the start of the file and `dispatchFrom`. */
  readonly isShortcut: boolean;
  /** Why the scan begins there. The log prints it after the word "since". */
  readonly reason: string;
}

export function planStart(survey: Survey): StartPlan {
  const { brokerRole, gantryDamagedRecord } = survey.settings;
  const minimum = survey.files[0]?.base;
  return {
    onDamage: gantryDamagedRecord,
    sharedBecause: brokerRole === 'ASYNC_MASTER' ? survey.replicaFile : `brokerRole is ${brokerRole}`,
    rebuild: survey.lateQueues.filter((queue) => hasLostFirstFile(queue, survey.bounds, minimum ?? 0)),
    scan: minimum === undefined ? undefined : planScan(survey),
  };
}

/** Retention also removes the first files of a queue, but only after all their messages are gone from the log. */
function hasLostFirstFile(queue: Survey['lateQueues'][number], bounds: Survey['bounds'], logMinimum: number): boolean {
  const { saved } = queue;
  // While the log has its first file, nothing has expired. If all bounds are lost, nothing shows where a queue began,
  // so every queue with messages is built again.
  if (saved === undefined) return logMinimum === 0 || (bounds.lost && queue.maxPhysicalEnd > logMinimum);
  if (saved.minOffset >= Math.min(queue.firstKept, saved.bound)) return false;
  // Some files that the queue had when its bounds were saved are missing. If the log still begins at the same offset,
  // retention can't have removed them. Otherwise it may have, and the queue's first file then nearly always begins with
  // an expired message. If it begins with one that is still in the log, the queue is built again to be safe.
  return bounds.logMinimum === logMinimum || Math.max(saved.minPhysicalOffset, queue.firstRecord) >= logMinimum;
}

/**
 * Begins the scan at the lowest position from which a queue or the index may lack something. The log must have a file.
 */
export function planScan(survey: Survey): ScanPlan {
  const { clean, files, bounds, checkpoint, database } = survey;
  const minimum = files[0]!.base;
  // Records are dispatched in log order, so no record past the highest end of a queue has its unit, whatever a
  // checkpoint says. The exception is an interrupted recovery, which may have passed many records that belong to no
  // queue.
  let offset = Math.max(minimum, survey.queuesEnd, bounds.recovered?.to ?? 0);
  let reason = 'the queues end here';
  const lower = (position: number, why: string): void => {
    if (position >= offset) return;
    offset = position;
    reason = why;
  };
  if (survey.rebuildReason !== undefined) lower(minimum, survey.rebuildReason);
  if (database !== undefined) lower(database.checkpoint, "RocksDB's checkpoint covers the queues up to here");
  if (!clean && !database?.isAlone) lower(checkpoint.position, CHECKPOINT_REASONS[checkpoint.basis]);
  for (const queue of survey.shortQueues) {
    const position = Math.max(minimum, queue.maxPhysicalEnd);
    // At an equal position, a short queue is the more useful reason.
    if (position > offset) continue;
    offset = position;
    reason = `${queueName(queue)} has lost units`;
  }
  // The file with the bounds is gone or unreadable, although Gantry wrote this store last.
  if (bounds.lost) lower(minimum, 'what was saved of the queues is lost');
  for (const { queue, position } of survey.truncatedQueues) {
    lower(Math.max(minimum, position), `${queueName(queue)} has lost units`);
  }
  if (survey.indexEnd !== undefined) lower(Math.max(minimum, survey.indexEnd), 'the index ends here');
  offset = Math.max(minimum, offset);

  const { base } = files.findLast((file) => file.base <= offset)!;
  // Without bounds, another broker wrote last. Its queues are compared with the log from the start of the file on.
  if (!bounds.known) return scanOf(base, base, reason);
  const wasChecked = bounds.recovered !== undefined && offset >= bounds.recovered.from;
  const isShortcut =
    (survey.settings.enableAcceleratedRecovery || wasChecked) && !clean && offset !== survey.noRecordAt;
  if (!isShortcut) return scanOf(base, offset, reason);
  return { ...scanOf(offset, offset, `${reason}, and the log before is not looked at`), isShortcut };
}

const CHECKPOINT_REASONS = {
  offset: 'the checkpoint covers the queues up to here',
  time: "the checkpoint's time covers the queues up to here",
  nothing: 'the checkpoint covers nothing',
};

/**
 * Nothing that was derived from a replaced record is trusted, so dispatch begins at the first of them at the latest.
 */
export function planAfterReplacing(plan: ScanPlan, files: Survey['files'], replacedFrom: number): ScanPlan {
  if (replacedFrom >= plan.dispatchFrom) return plan;
  const { base } = files.find((file) => file.base <= replacedFrom && replacedFrom < file.end) ?? files[0]!;
  return scanOf(base, replacedFrom, 'corrupt records were replaced');
}

/**
 * Plans a scan of the whole log, after the first scan has met a gap in a queue. Neither the checkpoint nor the saved
 * bounds showed that gap, so neither can be trusted.
 */
export function planAfterGap(files: Survey['files'], queue: QueueName): ScanPlan {
  return scanOf(files[0]!.base, files[0]!.base, `${queueName(queue)} lacks units`);
}

function scanOf(scanFrom: number, dispatchFrom: number, reason: string): ScanPlan {
  return { scanFrom, dispatchFrom, isShortcut: false, reason };
}

/** What the scan has found, and how far the saved positions reach. */
export interface EndSurvey {
  /** The end of the last intact record. */
  readonly end: number;
  /** Whether the stop was orderly, and there are only zeros at `end`. */
  readonly isCleanEnd: boolean;
  readonly lastFileBase: number;
  /**
   * How far the queues are durable according to the checkpoint, and how far the index is according to the saved bounds.
   */
  readonly queuesPosition: number;
  readonly indexPosition: number;
  /** The saved confirm offset; 0 without a controller or DLedger. */
  readonly confirmPosition: number;
}

export interface TruncationPlan {
  readonly end: number;
  /** What is removed after `end`: all bytes, after a copy is kept aside; or only files that were made in advance. */
  readonly remove: 'bytes' | 'files' | 'nothing';
  readonly lowersConfirm: boolean;
  /**
   * The saved positions that reach beyond `end`. They must be lowered, or they would seem to cover the new records that
   * are appended there.
   */
  readonly takeBack: 'queues and index' | 'index' | 'nothing';
}

export function planTruncation({
  end,
  isCleanEnd,
  lastFileBase,
  queuesPosition,
  indexPosition,
  confirmPosition,
}: EndSurvey): TruncationPlan {
  return {
    end,
    remove: !isCleanEnd ? 'bytes' : lastFileBase > end ? 'files' : 'nothing',
    lowersConfirm: confirmPosition > end,
    takeBack: queuesPosition > end ? 'queues and index' : indexPosition > end ? 'index' : 'nothing',
  };
}

export function describeStart({ onDamage, sharedBecause, rebuild, scan }: StartPlan): string {
  if (scan === undefined) return 'remove all queues and the index, since the log has no files';
  const skip = sharedBecause === undefined ? 'replace the record' : `refuse the start (${sharedBecause})`;
  const action = { refuse: 'refuse the start', cut: 'truncate the log there', skip }[onDamage];
  const queues = rebuild.map((queue) => `build ${queueName(queue)} again; `).join('');
  return `${queues}${describeScan(scan)}; if a durable record is corrupt, ${action}`;
}

export function describeScan({ scanFrom, dispatchFrom, reason }: ScanPlan): string {
  return `scan the log from offset ${scanFrom} and dispatch from ${dispatchFrom}, since ${reason}`;
}

export function describeTruncation({ end, remove, lowersConfirm, takeBack }: TruncationPlan): string {
  const confirm = lowersConfirm ? '; lower the confirm offset' : '';
  const lowered = takeBack === 'nothing' ? '' : `; take back what was saved of the ${takeBack}`;
  return `end the log at offset ${end} and remove ${remove === 'nothing' ? '' : 'the '}${remove} after it${confirm}${lowered}`;
}
