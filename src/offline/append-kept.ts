// Puts the messages of kept files back into the log of a stopped store, for a broker that can't read such files.
//
//   kept files   ··a···b·····c··                       │ log
//   afterwards                        │ a b c, filler  │ log, open half messages
//
// They go into new files in front of the log. So they stay ahead of the newer messages of their queues, and keep their
// store times. Where that place is missing, the whole log is written again behind its own end, as by `convert`: the
// entries of DLedger are numbered, and a log that begins at 0 must have every queue from its offset 0 on.

import { dirname } from 'node:path';
import { bytesText, countOf, GantryError, sumBy } from '../common/index.ts';
import { BLANK_BYTES } from '../message/index.ts';
import { TIMER_TOPIC, TRANS_HALF_TOPIC } from '../protocol/index.ts';
import {
  CQ_UNIT_BYTES,
  checksumsFolder,
  INDEX_SLOT_BYTES,
  INDEX_UNIT_BYTES,
  KEPT_FORMAT_MARK,
  keptFolderOf,
  SLOTS,
  segmentName,
  TIMER_UNIT_BYTES,
  WHEEL_SLOT_BYTES,
} from '../store/index.ts';
import { checkStore } from './check.ts';
import { LogWriter, type MovedRecord, movedRecord, placeMoved } from './convert-log.ts';
import { requireImported } from './convert-rows.ts';
import { LogAppender } from './import.ts';
import { type Journal, journaled } from './journal.ts';
import { KeptPlan } from './kept-plan.ts';
import { queueKey } from './kept-queues.ts';
import { openHalves, recordsInFront } from './kept-records.ts';
import { KeptTables, positionsInTables } from './kept-tables.ts';
import { checkCanBuild, dropOwnMarks, type Part, rebuild, requireLogFiles } from './rebuild.ts';
import { settingsOf } from './settings.ts';
import type { Progress, StoreDirectory } from './store-directory.ts';
import { LogCursor, refuseDamage, type StoreReport } from './verify/index.ts';

/** The last block of a queue's file, and its folder. */
const BYTES_PER_QUEUE = 8192;
/** A record's units in its queues, the index and the timer log, with a few keys. */
const DERIVED_BYTES_PER_RECORD = 160;

export interface AppendOptions {
  readonly write: boolean;
  readonly skipDamaged?: boolean | undefined;
  readonly progress?: Progress | undefined;
}

export interface AppendedKept {
  /** False if the store has no trace of kept files. */
  readonly isNeeded: boolean;
  /** The queues that get messages in front of those in the log. They will begin at the offset `first`. */
  readonly queues: ReadonlyArray<{
    topic: string;
    queueId: number;
    first: number;
    messages: number;
    /** So many of the messages get a higher queue offset. */
    renumbered: number;
    placeholders: number;
  }>;
  readonly openTransactions: number;
  /** Whether the records of the log get new physical offsets too. */
  readonly movesLog: boolean;
  /** About how much free space the change takes. */
  readonly neededBytes: number;
  /** What changes for the store's users. */
  readonly notes: readonly string[];
  readonly journal?: string;
}

/** Where the records go, and what must be built again. */
interface Work {
  readonly plan: KeptPlan;
  readonly halves: readonly MovedRecord[];
  readonly movesLog: boolean;
  /** The physical offset at which the log will begin. */
  readonly start: number;
  readonly parts: readonly Part[];
}

/** @throws GantryError STORE_DAMAGED, CONFIG_UNSUPPORTED, CONFIG_VALUE, MESSAGE, DISK_FULL, IO */
export async function appendKept(store: StoreDirectory, options: AppendOptions): Promise<AppendedKept> {
  const { fs, log, root } = store;
  const { progress, write } = options;
  const traces = [keptFolderOf(root), `${root}/${KEPT_FORMAT_MARK}`];
  const isNeeded = fs.list(traces[0]!).length > 0 || fs.stat(traces[1]!) !== undefined;
  if (log.kept.files.length === 0) {
    const result = { isNeeded, queues: [], openTransactions: 0, movesLog: false, neededBytes: 0, notes: [] };
    if (!write || !isNeeded) return result;
    requireLogFiles(store);
    return { ...result, journal: await journaled(store, 'append-kept', (journal) => setAside(journal, traces)) };
  }
  const report = await requireFit(store, options);
  const plan = new KeptPlan(store, progress);
  const halves = openHalves(store, plan);
  const front = sizeOf(recordsInFront(store, plan, progress), log.fileBytes);
  const inFront = log.start - front.files * log.fileBytes;
  const movesLog = log.headBytes > 0 ? front.records + halves.length > 0 : inFront <= 0;
  if (movesLog) requireMovable(store);
  const parts = partsOf(store, report, plan);
  checkCanBuild(store, parts);
  const logBytes = front.bytes + sumBy(halves, ({ bytes }) => bytes.length) + (movesLog ? report.end - log.start : 0);
  const derivedBytes = derivedBytesOf(store, report, parts) + front.records * DERIVED_BYTES_PER_RECORD;
  requireRoom(store, logBytes, derivedBytes);

  const work = { plan, halves, movesLog, start: movesLog ? log.files.at(-1)!.base + log.fileBytes : inFront, parts };
  const queues = [...plan.queues.values()]
    .filter(({ messages }) => messages > 0)
    .map(({ topic, queueId, first, messages, renumbered, placeholders }) => ({
      topic,
      queueId,
      first,
      messages,
      renumbered,
      placeholders,
    }))
    .sort((a, b) => a.topic.localeCompare(b.topic) || a.queueId - b.queueId);
  const result = { isNeeded, queues, openTransactions: halves.length, movesLog, neededBytes: logBytes + derivedBytes };
  const leftOut = report.keptRecords - halves.length - (front.records - sumBy(queues, (queue) => queue.placeholders));
  const notes = notesOf(store, result, work, leftOut, report.faults.length);
  if (!write) return { ...result, notes };
  const journal = await journaled(store, 'append-kept', async (changes) => {
    await apply(store, changes, work, progress);
    // The mark goes last: it keeps version 0.12.0 away from a store that is half changed.
    changes.setAside(traces[1]!);
  });
  return { ...result, notes, journal };
}

function setAside(journal: Journal, paths: readonly string[]): void {
  for (const path of paths) journal.setAside(path);
}

async function requireFit(store: StoreDirectory, { progress, skipDamaged }: AppendOptions): Promise<StoreReport> {
  const { fs, marks, root } = store;
  requireLogFiles(store);
  store.requireLibrary();
  requireImported(store);
  if (!marks.isClean) {
    throw new GantryError(
      'STORE_DAMAGED',
      `${root} is in use, or was not shut down gracefully; stop its broker with SIGTERM`,
    );
  }
  if (['', '.bak'].some((suffix) => fs.stat(`${root}/gantry/bucket.json${suffix}`) !== undefined)) {
    throw new GantryError(
      'CONFIG_UNSUPPORTED',
      `${root} has a bucket, which may hold the messages between the kept files and the log; restore the whole log ` +
        'into a new directory, remove gantry/bucket.json and its .bak there, and run this command on that directory',
    );
  }
  const report = await checkStore(store, { thorough: true, ...(progress && { progress }) });
  if (report.lag > 0 || report.faults.some(({ of }) => of !== 'kept')) {
    throw new GantryError(
      'STORE_DAMAGED',
      `${root} is corrupt, or its queues lag; run gantry store repair --dry-run first`,
    );
  }
  const [fault] = report.faults;
  if (fault !== undefined && !skipDamaged) {
    const advice = 'let Gantry repair it from a replica, or give up the corrupt records with --skip-damaged';
    throw new GantryError('STORE_DAMAGED', `${fault.file}: byte ${fault.byte}: ${fault.reason}; ${advice}`);
  }
  return report;
}

function requireMovable({ fs, log, root }: StoreDirectory): void {
  if (fs.list(`${root}/compaction/compactionLog`).length === 0) return;
  const when = log.headBytes > 0 ? 'the kept messages are consumed' : 'it has removed another file of the log';
  throw new GantryError(
    'CONFIG_UNSUPPORTED',
    `the whole log would have to move, and that of a compacted topic cannot; run Gantry until ${when}`,
  );
}

function sizeOf(records: Iterable<MovedRecord>, fileBytes: number): { records: number; bytes: number; files: number } {
  const size = { records: 0, bytes: 0, files: 0 };
  let left = 0;
  for (const { bytes } of records) {
    if (bytes.length + BLANK_BYTES > left) [left, size.files] = [fileBytes, size.files + 1];
    left -= bytes.length;
    size.bytes += bytes.length;
    size.records++;
  }
  return size;
}

function partsOf(store: StoreDirectory, { indexFiles }: StoreReport, plan: KeptPlan): Part[] {
  const { messageIndexEnable = indexFiles > 0 } = store.given;
  const hasTimer = store.marks.timer.lastTimerLogFlushPos > 0 || plan.queues.has(TIMER_QUEUE);
  return [
    'queues',
    ...(messageIndexEnable || indexFiles > 0 ? ['index' as const] : []),
    ...(hasTimer ? ['timer' as const] : []),
  ];
}

const TIMER_QUEUE = queueKey({ topic: TIMER_TOPIC, queueId: 0 });

/** Estimates the new queues, index and timer files. The journal keeps the old ones. */
function derivedBytesOf(store: StoreDirectory, report: StoreReport, parts: readonly Part[]): number {
  const ofQueues = report.units * CQ_UNIT_BYTES + store.queues.length * BYTES_PER_QUEUE;
  const slotBytes = Math.max(1, report.indexFiles) * settingsOf(store).maxHashSlotNum * INDEX_SLOT_BYTES;
  const ofIndex = parts.includes('index') ? slotBytes + report.indexUnits * INDEX_UNIT_BYTES : 0;
  const ofTimer = parts.includes('timer') ? SLOTS * WHEEL_SLOT_BYTES + report.timerUnits * TIMER_UNIT_BYTES : 0;
  return ofQueues + ofIndex + ofTimer;
}

function requireRoom({ log, root, writableFs: fs }: StoreDirectory, logBytes: number, derivedBytes: number): void {
  const isShared = fs.stat(log.folder)?.device === fs.stat(root)?.device;
  const needs = isShared ? { [root]: logBytes + derivedBytes } : { [root]: derivedBytes, [log.folder]: logBytes };
  for (const [path, bytes] of Object.entries(needs)) {
    const [used, all] = [fs.usedFraction(path), fs.partitionBytes(path)];
    if (used < 0 || all < 0 || bytes <= (1 - used) * all) continue;
    const free = `the disk of ${path} has ${bytesText((1 - used) * all)} free`;
    const advice = 'enlarge the disk, or copy the store to a larger one and run the command there';
    throw new GantryError('DISK_FULL', `${free}, and this needs about ${bytesText(bytes)}; ${advice}`);
  }
}

function notesOf(
  store: StoreDirectory,
  { queues }: Pick<AppendedKept, 'queues'>,
  { halves, movesLog, plan }: Work,
  leftOut: number,
  corruptPlaces: number,
): string[] {
  const renumbered = sumBy(queues, (queue) => queue.renumbered);
  const placeholders = sumBy(queues, (queue) => queue.placeholders);
  const { repeating } = new KeptTables(store, plan, (position) => position);
  const whose = movesLog ? 'the whole log is written again, so all messages' : 'these messages';
  return [
    `${whose} get new offset ids; their other ids, their store times and their order stay`,
    renumbered > 0 &&
      `new queue offsets close the gaps behind ${countOf(renumbered, 'message')}; the offsets of groups are adjusted, and a consumer that saves its own may repeat these messages`,
    placeholders > 0 &&
      `${countOf(placeholders, 'empty placeholder')} will keep the offsets of popped messages; only a new group or a reset gets them`,
    ...Array.from(
      repeating,
      (reader) =>
        `${reader} is ordered, and may repeat, in order, what it has finished after its first unfinished message`,
    ),
    halves.length > 0 &&
      `${countOf(halves.length, 'open transaction')} will be stored at the end of the log, where only a check can end them`,
    leftOut > 0 && `left out: ${countOf(leftOut, 'record')} of what was finished, purged, cancelled or deleted`,
    corruptPlaces > 0 && `the messages in ${countOf(corruptPlaces, 'corrupt place')} of kept files are lost`,
    store.isReplicated && 'the other members of the group must begin again with a copy of this store',
  ].filter((note) => note !== false);
}

async function apply(store: StoreDirectory, journal: Journal, work: Work, progress?: Progress): Promise<void> {
  const { log, root } = store;
  const { halves, movesLog, parts, plan } = work;
  const settings = { ...settingsOf(store), mappedFileSizeCommitLog: log.fileBytes };
  const ends = store.queues
    .filter(({ maxOffset }) => maxOffset > 0)
    .map(({ topic, queueId, maxOffset }) => ({ topic, queueId, maxOffset }));
  const positions = writeLog(store, journal, work, positionsInTables(store, plan), progress);
  const { texts } = new KeptTables(store, plan, (position) => positions.get(position) ?? position);
  if (!movesLog && halves.length > 0) {
    const appender = new LogAppender(store, journal, store.logEnd().end);
    for (const half of halves) {
      placeMoved(half, half.bytes, 0, appender.placeFor(half.bytes.length));
      appender.add(half.bytes);
    }
    appender.flush();
  }
  for (const [path, text] of texts) journal.replace(path, text);
  setAside(journal, [keptFolderOf(root), `${root}/gantry/checked.json`]);
  if (movesLog) setAside(journal, filesOfOldLog(store));
  dropOwnMarks(store, journal);

  const changed = store.reread(settings);
  const { timer } = changed.marks;
  for (const field of ['lastTimerQueueOffset', 'masterTimerQueueOffset'] as const) {
    timer[field] = plan.queues.get(TIMER_QUEUE)?.newOffset(timer[field]) ?? timer[field];
  }
  await rebuild(changed, journal, { parts, ends, progress });
  await check(store, store.reread(settings), plan, progress);
}

/** Returns the new places of the physical offsets `named`, unless they stay. */
function writeLog(
  store: StoreDirectory,
  journal: Journal,
  { halves, movesLog, plan, start }: Work,
  named: number[],
  progress: Progress | undefined,
): Map<number, number> {
  const { log, root, writableFs: fs } = store;
  const positions = new Map<number, number>();
  const open = named.filter((position) => movesLog || position < log.start).sort((a, b) => b - a);
  const passTo = (old: number, position: number): void => {
    while (open.length > 0 && open.at(-1)! <= old) positions.set(open.pop()!, position);
  };
  const create = (base: number): string => {
    journal.setAside(`${checksumsFolder(root)}/${segmentName(base)}`);
    journal.create(log.pathOf(base), log.fileBytes);
    return log.pathOf(base);
  };
  const writer = new LogWriter(fs, create, start, log.fileBytes, log.headBytes > 0);
  try {
    for (const record of recordsInFront(store, plan, progress)) passTo(record.physicalOffset, writer.add(record));
    if (movesLog) {
      const cursor = new LogCursor(log, log.start, { progress, onDamage: (damage) => refuseDamage(log, damage) });
      while (cursor.next()) passTo(cursor.record.physicalOffset, writer.add(movedRecord(cursor)));
      passTo(Number.POSITIVE_INFINITY, writer.end);
      for (const half of halves) writer.add(half);
      writer.finish();
    } else {
      if (writer.records > 0) writer.nextFile();
      passTo(Number.POSITIVE_INFINITY, log.start);
    }
  } finally {
    writer.close();
  }
  return positions;
}

/** Returns the old log, and all that describes it. */
function filesOfOldLog({ fs, log, marks, root }: StoreDirectory): string[] {
  const ledger = dirname(log.folder);
  const ofLedger = log.headBytes > 0 ? fs.list(ledger).map((name) => `${ledger}/${name}`) : [];
  const files = [...log.files.map(({ path }) => path), ...ofLedger.filter((path) => path !== log.folder)];
  return [...files, checksumsFolder(root), marks.checkpoint.path];
}

async function check(
  before: StoreDirectory,
  after: StoreDirectory,
  plan: KeptPlan,
  progress?: Progress,
): Promise<void> {
  const refuse = (reason: string): never => {
    throw new GantryError('STORE_DAMAGED', `the result fails its check, and is undone: ${reason}`);
  };
  const built = new Map(after.queues.map((queue) => [queueKey(queue), queue]));
  for (const old of before.queues) {
    const queue = built.get(queueKey(old));
    const first = plan.queues.get(queueKey(old))?.first ?? old.minOffset(before.log.start);
    const [from, to] = [queue?.minOffset(after.log.start) ?? 0, queue?.maxOffset ?? 0];
    if (from === first && (to === old.maxOffset || (old.topic === TRANS_HALF_TOPIC && to > old.maxOffset))) continue;
    refuse(`${old.topic} queue ${old.queueId} has the offsets ${from} to ${to}, not ${first} to ${old.maxOffset}`);
  }
  const [fault] = (await checkStore(after, progress && { progress })).faults;
  if (fault !== undefined) refuse(`${fault.file}: ${fault.reason}`);
}
