// Checks each record of the CommitLog, and compares everything that is derived from it, whereas a broker's start checks
// only the newest part. Nothing is changed.

import type { FileSystem } from '../../io/index.ts';
import { Verify } from '../../message/index.ts';
import { allFolders, hasIntactIndex, KEPT_INDEX_SUFFIX, nameRulesOf, withTopicFolders } from '../../store/index.ts';
import { checkSecondKind } from './compare-saved.ts';
import { type CrcResult, startCrcThread } from './crc-thread.ts';
import { type Fault, faultOfPath } from './fault.ts';
import type { IndexSizes } from './index-files.ts';
import { type Damage, LogCursor } from './log-cursor.ts';
import { LogFiles, type LogOptions } from './log-files.ts';
import { findMisfiled } from './misfiled.ts';
import { ReadingDisk } from './reading-disk.ts';
import { RecordCheck } from './record-check.ts';
import { readMarks, type SavedMarks } from './saved-marks.ts';
import { SavedQueues } from './saved-queues.ts';

export interface VerifyOptions extends LogOptions, IndexSizes {
  /** The settings with which delayed messages and timers were stored. */
  messageDelayLevel: string;
  timerPrecisionMs: number;
  /** Whether a topic still exists, and so must have queues. By default only queues with files are compared. */
  hasTopic?: (topic: string) => boolean;
  isBatchTopic?: (topic: string) => boolean | undefined;
  /** Also searches all the zeros past the log's end for records. */
  thorough?: boolean;
  /** Called periodically with the number of log bytes checked. */
  progress?: (scanned: number, total: number) => void;
}

export interface StoreReport {
  /** These describe the log: the numbers of files and intact records, its first byte and its end. */
  readonly files: number;
  readonly records: number;
  readonly start: number;
  readonly end: number;
  /** These count the kept files, and their intact records. */
  readonly keptFiles: number;
  readonly keptRecords: number;
  /** These count the plain, light and batch queues, their units, and the extended units. */
  readonly queues: number;
  readonly units: number;
  readonly extUnits: number;
  /** The number of messages past the ends of their queues. A start adds their units. */
  readonly lag: number;
  readonly indexFiles: number;
  readonly indexUnits: number;
  /** The number of messages with keys that come before or after the range that the index covers. */
  readonly indexLag: number;
  /** These count the units of the timer log, and the slots of the wheel that are not done. */
  readonly timerUnits: number;
  readonly timerSlots: number;
  /** Counts the check points and acknowledgements of pop consumers. */
  readonly popRecords: number;
  readonly compactionRecords: number;
  readonly faults: readonly Fault[];
  /** The damaged ranges of the log. Each is among the faults, too. */
  readonly damage: readonly Damage[];
  /** What was not compared, and why. */
  readonly notes: readonly string[];
}

/** A file that can't be read is a fault. @throws GantryError CONFIG_VALUE for messageDelayLevel. */
export async function verifyStore(real: FileSystem, root: string, options: VerifyOptions): Promise<StoreReport> {
  const disk = new ReadingDisk(withTopicFolders(real, root, false));
  const marks = readMarks(disk.fs, root);
  const log = new LogFiles(disk.fs, root, options);
  log.knownEnd = options.thorough ? Number.POSITIVE_INFINITY : marks.knownEnd;
  const saved = new SavedQueues(disk, root, log.start, marks);
  return await compareAll(disk, root, options, { log, marks, saved }).finally(() => saved.close());
}

async function compareAll(
  { fs, real, problems }: ReadingDisk,
  root: string,
  options: VerifyOptions,
  { log, marks, saved }: { log: LogFiles; marks: SavedMarks; saved: SavedQueues },
): Promise<StoreReport> {
  let check = new RecordCheck(fs, root, options, log, marks, saved);
  let walked = await walk(real, root, log, check, options);
  for (const [offset, reason] of findMisfiled(log, saved.list(), check.suspects, nameRulesOf(real))) {
    log.rejected.set(offset, reason);
  }
  if (log.rejected.size > 0) {
    check = new RecordCheck(fs, root, options, log, marks, saved);
    walked = await walk(real, root, log, check, options);
  }
  const derived = check.end(walked.end);
  const isIntact = saved.isReadable && derived.faults.every(({ of }) => of !== 'queue');
  const second = isIntact ? checkSecondKind(saved, log.start, marks.isClean) : { faults: [], notes: [] };
  const kept = await checkKept(real, log, options);
  const faults = [
    ...[...problems].map(([path, reason]) => faultOfPath(root, allFolders(log.folders), path, reason)),
    ...kept.faults,
    ...log.faults,
    ...walked.damage.map(({ start, reason, isTail }) =>
      log.faultAt(start, isTail ? `${reason}; nothing intact lies behind it` : reason),
    ),
    ...derived.faults,
    ...second.faults,
  ];
  return {
    files: log.files.length,
    start: log.start,
    ...walked,
    ...derived,
    keptFiles: log.kept.files.length,
    keptRecords: kept.records,
    faults,
    notes: [...kept.notes, ...derived.notes, ...second.notes],
  };
}

/** No queue or index lists a kept record, so it has only its own checksum. */
async function checkKept(real: FileSystem, log: LogFiles, { progress }: VerifyOptions) {
  const found = { records: 0, faults: [] as Fault[], notes: [] as string[] };
  const cursor = new LogCursor(log, log.first, { progress, onKeptFault: (fault) => found.faults.push(fault) });
  while (cursor.nextKept()) found.records++;
  for (const file of log.kept.files) {
    if (await hasIntactIndex(real, file.path, file).catch(() => false)) continue;
    found.notes.push(`${file.path}${KEPT_INDEX_SUFFIX} is missing or corrupt; a broker builds it again`);
  }
  return found;
}

async function walk(
  real: FileSystem,
  root: string,
  log: LogFiles,
  check: RecordCheck,
  options: VerifyOptions,
): Promise<CrcResult> {
  const thread = startCrcThread(real, root, log, new LogCursor(log).total);
  try {
    const verify = thread === undefined ? Verify.BODY_CRC : Verify.STRUCTURE;
    const damage: Damage[] = [];
    const onDamage = (found: Damage): void => {
      damage.push(found);
      check.damage(found);
    };
    const cursor = new LogCursor(log, log.start, { verify, onDamage, progress: options.progress });
    check.begin();
    let records = 0;
    for (; cursor.next(); records++) check.record(cursor.bytes, cursor.record);
    return (await thread?.result()) ?? { damage, records, end: cursor.position };
  } finally {
    await thread?.stop();
  }
}
