// Checks timer wheel and timer log at startup against the CommitLog, the timer's queue and the checkpoint. Whatever is
// missing is rebuilt from the queue.
//
//   log      It ends where the checkpoint says. It ends earlier at a unit that is damaged, or whose record the
//            CommitLog lacks.
//   wheel    A slot that points beyond that end is set back along its chain, to its last unit before the end. If the
//            wheel is a snapshot, the newer units are added. Without a usable wheel, one is built from the timer log.
//   queue    Reading goes on after the newest message with a unit, or where the checkpoint says if that is earlier.
//
// Units and slots are computed from the precision and the clock. If the precision differs or the clock has been set
// back, they are discarded, and the waiting messages are read from the queue again.
//
// By contrast, RocketMQ's TimerMessageStore#recover trusts the saved offset when the log is empty, and goes back seven
// days at most.
//
// The start notices the two cases like this:
//
// - `timerPrecisionMs` has changed: A slot's time, multiplied by the precision, lies decades away from lastReadTimeMs.
//   The whole queue is read again.
// - The clock has been set back: lastReadTimeMs is more than 5 s ahead of the clock. A running timer notices that too,
//   and loads its files again. The queue is read from the oldest message that is due after the new time.
//
// The timer delivers nothing until it has read to the end of the queue. In both cases lastReadTimeMs can move back, and
// earlier-progress.ts keeps the earlier positions.

import { GantryError, type Logger } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { EarlierProgress } from './earlier-progress.ts';
import { TimerCheckpoint } from './timer-checkpoint.ts';
import { TimerMagic, TimerUnit } from './timer-format.ts';
import { TimerLog } from './timer-log.ts';
import { BLANK_SLOTS, SLOTS, TimerSlot, TimerWheel, WHEEL_SLOTS_TOTAL } from './timer-wheel.ts';
import { doneTime, firstUnitFrom, movesOf } from './waiting-units.ts';

/** Scanning this many bytes of the log takes as long as reading a single unit. */
const BYTES_A_READ = 8192;
/** If the clock is behind the timer by no more than this, the timer stays where it is and waits for the clock. */
export const MAX_CLOCK_STEP_MS = 5000;
const REBUILT = 'the wheel is rebuilt from the messages that wait';

export interface TimerOptions {
  readonly fs: FileSystem;
  readonly logger: Logger;
  readonly root: string;
  readonly precisionMs: number;
  readonly logFileBytes: number;
}

/** What recovery asks the store. */
export interface TimerTruth {
  /** The end of the CommitLog. */
  readonly logEnd: number;
  /** The bounds of the queue of the timer's topic. */
  readonly queueMin: number;
  readonly queueMax: number;
  readonly nowMs: number;
  /** Returns the queue offset of the timer message whose record is at `offset`, or undefined if there is none. */
  ordinalOf(offset: number, size: number): Promise<number | undefined>;
}

export interface RecoveredTimer {
  readonly wheel: TimerWheel;
  readonly log: TimerLog;
  readonly checkpoint: TimerCheckpoint;
  /** The next message of the queue to look at. */
  readonly queueOffset: number;
  /** Messages before this one were handled by an earlier run, if they were due before `readMs`. */
  readonly knownOffset: number;
  /** Names the messages that are delivered although they are due at `readMs` or later. */
  readonly earlier: EarlierProgress;
  /**
   * Messages from `queueOffset` up to this one have their units already. That happens when a replica starts with an
   * outdated confirm offset, so that its queue is shorter than the one that the timer had read.
   */
  readonly linkedOffset: number;
  /** The time, in ms, of the first slot that is not done. */
  readonly readMs: number;
  /** For each slot in which postponed messages wait, the earliest slot that one of them came from. */
  readonly moves: Map<number, number>;
  /** Whether the timer log has all units that the checkpoint relies on. */
  readonly isWhole: boolean;
  /** The disk was full: the checkpoint has to be written before anything is appended to the log on the disk. */
  readonly checkpointWaits: boolean;
}

/**
 * Refuses files that do not fit the settings; nothing is changed.
 * @throws GantryError STORE_FILE_SIZE, STORE_DAMAGED.
 */
export function checkTimerFiles(fs: FileSystem, root: string, logFileBytes: number): void {
  readIdleTimer(fs, root, logFileBytes);
}

/** The waiting messages in the files of a disabled timer. Reading them changes nothing. */
export interface IdleTimer {
  readonly log: TimerLog;
  /** Messages of the queue before this one are in the log. */
  readonly queueOffset: number;
  /** The time, in ms, of the first slot that is not done. */
  readonly readMs: number;
}

/** Looks at the files of a timer that is switched off. @throws GantryError STORE_FILE_SIZE, STORE_DAMAGED. */
export function readIdleTimer(fs: FileSystem, root: string, logFileBytes: number): IdleTimer {
  const log = new TimerLog(fs, root, logFileBytes);
  const checkpoint = new TimerCheckpoint(fs, root);
  checkpoint.load();
  log.load(checkpoint.lastTimerLogFlushPos);
  // The master's offset is the lower one while the units of read messages are still to be made again.
  const queueOffset = Math.min(checkpoint.lastTimerQueueOffset, checkpoint.masterTimerQueueOffset);
  return { log, queueOffset, readMs: checkpoint.lastReadTimeMs };
}

/** Opens and repairs the timer's files. @throws GantryError STORE_FILE_SIZE, STORE_DAMAGED, IO, DISK_FULL. */
export async function recoverTimer(options: TimerOptions, truth: TimerTruth): Promise<RecoveredTimer> {
  const log = new TimerLog(options.fs, options.root, options.logFileBytes);
  try {
    return await recover(options, truth, log);
  } catch (error) {
    log.close();
    throw error;
  }
}

async function recover(options: TimerOptions, truth: TimerTruth, log: TimerLog): Promise<RecoveredTimer> {
  const { fs, logger, root, precisionMs } = options;
  const wheel = new TimerWheel(fs, root, precisionMs);
  const checkpoint = new TimerCheckpoint(fs, root);
  const known = checkpoint.load();
  log.load(known ? checkpoint.lastTimerLogFlushPos : 0);
  const hasWheel = wheel.load();
  const savedMs = checkpoint.lastReadTimeMs;
  const hasOtherPrecision = wheel.hasOtherPrecision(savedMs || truth.nowMs);
  const isClockBehind = savedMs > truth.nowMs + MAX_CLOCK_STEP_MS;
  const isDiscarded = hasOtherPrecision || isClockBehind;

  let { end, newestPos, postponed } = findEnd(log, known ? checkpoint.lastTimerLogFlushPos : log.last, truth.logEnd);
  if (known && end < checkpoint.lastTimerLogFlushPos) {
    logger.warn(
      `the timer log ends at ${end}, before ${checkpoint.lastTimerLogFlushPos} which was saved: what is missing is taken from the queue again`,
    );
  }
  const doneMs = isDiscarded ? doneTime(log, end, savedMs) : savedMs;
  const readMs = readTime(isClockBehind ? Math.min(doneMs, truth.nowMs) : doneMs, truth.nowMs, precisionMs);
  const earlier = new EarlierProgress(fs, root, (problem) => logger.warn(`${problem}; timed messages may come twice`));
  const knownOffset = Math.min(checkpoint.lastTimerQueueOffset, truth.queueMax);
  earlier.update({ queueOffset: knownOffset, readMs: doneMs, logEnd: truth.logEnd }, readMs, logger);

  let usable: number;
  if (isDiscarded) {
    if (hasOtherPrecision) logger.info(`timerPrecisionMs has changed to ${precisionMs}: ${REBUILT}`);
    if (isClockBehind) logger.warn(clockWarning(savedMs, truth.nowMs));
    usable = hasOtherPrecision ? log.first : firstUnitFrom(log, end, readMs);
    // Only the units show that some messages before the saved time are undelivered. So the earlier time is saved before
    // the units are truncated.
    if (doneMs < savedMs) await Object.assign(checkpoint, { lastReadTimeMs: doneMs }).flush();
  } else usable = repairWheel(wheel, log, { end, readMs, hasWheel }, logger);
  const losesUnits = usable < end;
  if (losesUnits) ({ end, newestPos, postponed } = findEnd(log, usable, truth.logEnd));
  const newest = await ordinalOfUnit(log, newestPos, truth);
  // The queue is read again after the message of the newest unit. If that message has left the local log, its offset is
  // unknown. The whole queue must then be read, and so no unit may stay.
  const losesAll = losesUnits && newest === undefined;
  if (losesAll) ({ end, newestPos, postponed } = findEnd(log, log.first, truth.logEnd));
  log.truncate(end);
  // The wheel goes after the log. Otherwise a crash in between would leave no sign of the old precision.
  if (isDiscarded || losesAll) wheel.remove();
  const isWhole = known && end >= checkpoint.lastTimerLogFlushPos;

  const saved = checkpoint.lastTimerQueueOffset;
  if (saved > truth.queueMax) {
    logger.warn(
      `the timer's saved position ${saved} is beyond its queue, which ends at ${truth.queueMax}; it is lowered`,
    );
    checkpoint.lastTimerQueueOffset = truth.queueMax;
  }
  let queueOffset = knownOffset;
  let linkedOffset = 0;
  if (newestPos >= 0) {
    linkedOffset = (newest ?? -1) + 1;
    if (newest !== undefined) queueOffset = known ? Math.min(linkedOffset, knownOffset) : linkedOffset;
  } else {
    // Java saves its queue offset before it flushes the log, so that offset may count units that were just truncated.
    queueOffset = truth.queueMin;
  }
  queueOffset = Math.min(Math.max(queueOffset, truth.queueMin), Math.max(truth.queueMin, truth.queueMax));
  let checkpointWaits = false;
  if (isDiscarded) checkpoint.lastReadTimeMs = readMs;
  if (known && (checkpoint.lastTimerLogFlushPos !== end || saved > truth.queueMax || isDiscarded)) {
    // The log now ends before the position in the checkpoint. That position is lowered first, or a later start would
    // mistake new, unsynced units there for synced ones.
    checkpoint.lastTimerLogFlushPos = end;
    // Without a unit, Java resumes at the lower of the two saved offsets. It must not skip the waiting messages.
    if (newestPos < 0 && !isWhole) checkpoint.masterTimerQueueOffset = queueOffset;
    checkpointWaits = !(await saveRepaired(wheel, checkpoint, logger));
  }
  const moves = movesOf(log, postponed, readMs);
  const files = { wheel, log, checkpoint, earlier };
  return { ...files, queueOffset, knownOffset, linkedOffset, readMs, moves, isWhole, checkpointWaits };
}

async function ordinalOfUnit(log: TimerLog, position: number, truth: TimerTruth): Promise<number | undefined> {
  const unit = new TimerUnit();
  return position >= 0 && log.read(position, unit) ? await truth.ordinalOf(unit.offset, unit.size) : undefined;
}

function clockWarning(savedMs: number, nowMs: number): string {
  return (
    `the timer had come to ${new Date(savedMs).toISOString()}, and the clock has been set back by ` +
    `${Math.round((savedMs - nowMs) / 1000)} s or more: ${REBUILT}. Those keep the due times that they were given`
  );
}

/** Makes the wheel match the log's units before `end`. Returns where the units end that can be used. */
function repairWheel(
  wheel: TimerWheel,
  log: TimerLog,
  { end, readMs, hasWheel }: { end: number; readMs: number; hasWheel: boolean },
  logger: Logger,
): number {
  if (!hasWheel && end > log.first) {
    logger.warn(`${wheel.path} is missing or of a wrong length and is built from the timer log`);
  }
  const isWhole = hasWheel ? shortenSlots(wheel, log, end, readMs) : end === log.first;
  const since = isWhole ? wheel.loadedTo : undefined;
  if (isWhole && (since === undefined || since >= end)) return end;
  const built = buildWheel(wheel, log, readMs, end, since);
  if (built < end) {
    logger.warn(
      `the timer log is corrupt at ${built}, or has another precision: what it held from there on is taken from the queue again`,
    );
  }
  return built;
}

/** Saves the repairs. Returns false if the disk is full, which doesn't prevent startup. @throws GantryError IO. */
async function saveRepaired(wheel: TimerWheel, checkpoint: TimerCheckpoint, logger: Logger): Promise<boolean> {
  const pages = wheel.takeDirty();
  try {
    await wheel.flush(pages);
    await checkpoint.flush();
    return true;
  } catch (error) {
    if (!(error instanceof GantryError) || error.code !== 'DISK_FULL') throw error;
    wheel.giveBack(pages);
    logger.warn(`the timer continues in memory and is saved when there is space: ${error.message}`);
    return false;
  }
}

function floor(timeMs: number, precisionMs: number): number {
  return Math.floor(timeMs / precisionMs) * precisionMs;
}

/** Returns the first slot that is not done. Without a saved time, that is the oldest slot that the wheel can hold. */
function readTime(doneMs: number, nowMs: number, precisionMs: number): number {
  const oldest = floor(nowMs, precisionMs) - (WHEEL_SLOTS_TOTAL - BLANK_SLOTS) * precisionMs;
  return doneMs > 0 ? floor(doneMs, precisionMs) : Math.max(0, oldest);
}

/**
 * Returns the end of the reliable part of the log, the unit of its newest record (-1 if none), and the slots of the
 * records that were postponed near that end.
 */
function findEnd(log: TimerLog, relied: number, logEnd: number) {
  const { fileSize, first, last } = log;
  const unit = new TimerUnit();
  const postponed = new Map<number, number>();
  if (last === first) return { end: first, newestPos: -1, postponed };
  const limit = Math.min(relied, last);
  let base = Math.max(first, limit - fileSize);
  base -= (base - first) % fileSize;
  // Apart from postponed ones, units are in CommitLog order, so those whose records were lost are at the end.
  while (base > first && !(log.read(base, unit) && unit.offset + unit.size <= logEnd && !unit.isPostponed)) {
    base -= fileSize;
  }
  let newestPos = -1;
  let newest = -1;
  const stop = log.scan(
    base,
    (position, { offset, size, prevPos }) => {
      if (position >= limit || offset + size > logEnd || prevPos >= position) return false;
      if (unit.isPostponed) postponed.set(offset, unit.slotTime);
      if (offset > newest) {
        newest = offset;
        newestPos = position;
      }
      return true;
    },
    unit,
  );
  if (newestPos < 0 && base > first) newestPos = log.lastUnitOf(base - fileSize);
  return { end: stop, newestPos, postponed };
}

/**
 * Removes the units at or beyond `end` from their slots. Returns false if wheel and log don't match, so that the wheel
 * must be built again.
 */
function shortenSlots(wheel: TimerWheel, log: TimerLog, end: number, readMs: number): boolean {
  const slot = new TimerSlot();
  const unit = new TimerUnit();
  let count = 0;
  let oldest = Number.POSITIVE_INFINITY;
  for (const timeMs of wheel.from(readMs)) {
    wheel.read(timeMs, slot);
    const before = slot.lastPos;
    let position = before;
    while (position >= end) {
      if (!log.read(position, unit) || unit.slotTime !== timeMs || unit.prevPos >= position) return false;
      slot.num -= (unit.magic & TimerMagic.DELETE) !== 0 ? -1 : 1;
      position = unit.prevPos;
    }
    if (position < 0) {
      wheel.erase(timeMs);
      continue;
    }
    if (position !== before) {
      slot.lastPos = position;
      wheel.write(timeMs, slot);
    }
    if (position < log.first) continue;
    count++;
    oldest = Math.min(oldest, position);
  }
  return count === 0 || slotsFit(wheel, log, readMs, count, oldest);
}

/**
 * Returns whether each slot's newest unit belongs to that slot. A slot whose newest unit is in a removed file is not
 * checked.
 */
function slotsFit(wheel: TimerWheel, log: TimerLog, readMs: number, count: number, oldest: number): boolean {
  const slot = new TimerSlot();
  const unit = new TimerUnit();
  if (log.end - oldest > count * BYTES_A_READ) {
    for (const timeMs of wheel.from(readMs)) {
      wheel.read(timeMs, slot);
      if (slot.lastPos >= log.first && !(log.read(slot.lastPos, unit) && unit.slotTime === timeMs)) return false;
    }
    return true;
  }
  // One scan of the log is cheaper than a read for each slot.
  let found = 0;
  log.scan(
    oldest,
    (position, { slotTime }) => {
      if (slotTime >= readMs && wheel.read(slotTime, slot) && slot.lastPos === position) found++;
      return true;
    },
    unit,
  );
  return found === count;
}

/**
 * Adds the log's units in [since, limit) to the wheel. Returns where it has stopped: at the first unit that is damaged,
 * or for which a wheel of this precision has no slot.
 */
function buildWheel(wheel: TimerWheel, log: TimerLog, readMs: number, limit: number, since?: number): number {
  if (since === undefined) wheel.clear();
  const slot = new TimerSlot();
  const stop = log.scan(
    since ?? log.first,
    (position, unit) => {
      if (position >= limit) return false;
      const { slotTime } = unit;
      if (slotTime < readMs || position < (since ?? 0)) return true;
      if (slotTime % wheel.precisionMs !== 0 || unit.delay >= SLOTS * wheel.precisionMs) return false;
      wheel.read(slotTime, slot);
      slot.lastPos = position;
      if (slot.firstPos < 0) slot.firstPos = position;
      slot.num += (unit.magic & TimerMagic.DELETE) !== 0 ? -1 : 1;
      wheel.write(slotTime, slot);
      return true;
    },
    new TimerUnit(),
  );
  return Math.min(stop, limit);
}
