// Finds out at the start where each plain ConsumeQueue really ends and begins, from its own units, its saved bounds and
// the log. RocketMQ calls this ConsumeQueue#recover, #truncateDirtyLogicFiles and #correctMinOffset.

import { endOfData, firstReached, type Logger } from '../../../common/index.ts';
import {
  type AnyQueue,
  type ConsumeQueue,
  type ConsumeQueueStore,
  CQ_UNIT_BYTES,
  canBeFolder,
  FILLER_SIZE,
  isUnit,
  type QueueStore,
  type QueueStores,
  unitOffset,
  unitSize,
} from '../../derived/consume-queue/index.ts';
import { eachBound, type QueueBound, type QueueBounds, unitsChecksum, unitsLookedAt } from '../../state-files/index.ts';
import { lastPhysicalEnd, readUnit } from '../truncation/index.ts';
import { MESSAGES_ARE_GONE } from './report.ts';

const STEP_UNITS = 3200;
/** The first read takes this many units (about a page) past the saved end. */
const FEW_UNITS = 204;

export interface QueueEndsOptions {
  clean: boolean;
  bounds: QueueBounds;
  /** The number of queues in the store. */
  count: number;
  /**
   * With more queues than this, the end of a queue is taken from its saved bound if that fits its files ("taken as
   * saved").
   */
  maxQueuesRead: number;
  /**
   * Whether everything that the last process wrote is there: it stopped cleanly, or it was killed while the machine
   * kept running.
   */
  nothingLost: boolean;
  logger: Logger;
}

/**
 * Finds the ends of all queues, one after the other, with a shared buffer. Recovery asks it later how an end was found.
 */
export class QueueEnds {
  readonly #store: ConsumeQueueStore;
  readonly #logger: Logger;
  readonly #clean: boolean;
  readonly #bounds: QueueBounds;
  readonly #lazily: boolean;
  readonly #searchesFar: boolean;
  /** Stray bytes are looked for in this many units past the end. Only a power failure leaves pages out. */
  readonly #strayUnits: number;
  /** The number of units that are read below a known end. */
  readonly #look: number;
  readonly #step = Buffer.alloc(STEP_UNITS * CQ_UNIT_BYTES);
  readonly #view = new DataView(this.#step.buffer, this.#step.byteOffset);
  /** These queues have bytes past their ends, which `truncate` removes. */
  readonly #dirty: ConsumeQueue[] = [];
  /** These queues were taken as saved, and their files were not read. */
  readonly #asSaved = new Set<ConsumeQueue>();

  constructor(store: ConsumeQueueStore, options: QueueEndsOptions) {
    const { clean, bounds, count, maxQueuesRead, nothingLost, logger } = options;
    this.#store = store;
    this.#logger = logger;
    this.#clean = clean;
    this.#bounds = bounds;
    this.#lazily = nothingLost && count > maxQueuesRead;
    this.#searchesFar = !nothingLost && count <= maxQueuesRead;
    this.#strayUnits = this.#lazily ? FEW_UNITS : STEP_UNITS;
    this.#look = unitsLookedAt(count);
  }

  /**
   * Finds the end of a queue: it ends at the first invalid unit. If the saved bound is credible, only the newest units
   * below it and everything after it are read. Otherwise the last file is read, or after an unclean stop the last
   * three, since pages reach the disk in any order. Changes nothing on disk.
   *
   * With very many queues, a credible bound is taken without reading anything. The records of any units past that bound
   * are dispatched again.
   */
  find(queue: ConsumeQueue): void {
    const files = queue.files;
    if (!this.#clean) this.#store.doubtNamesOnceWritten(queue);
    if (files.length === 0) return;
    const first = files[0]!.base / CQ_UNIT_BYTES;
    const limit = files.at(-1)!.end / CQ_UNIT_BYTES;
    const saved = this.#bounds.queues.get(queue.topic)?.get(queue.queueId);
    const bound = saved?.bound ?? 0;
    // The last file is newer than the saved bounds, so the process may not have synced the folder since.
    if (!this.#clean && bound * CQ_UNIT_BYTES <= files.at(-1)!.base) this.#store.doubtNames(queue);
    if (this.#lazily && saved !== undefined && saved.physicalEnd >= 0) {
      const fits = saved.minOffset >= first && bound > files.at(-1)!.base / CQ_UNIT_BYTES && bound <= limit;
      if (fits) {
        queue.resetTo(bound, saved.physicalEnd);
        queue.minOffset = saved.minOffset;
        queue.minPhysicalOffset = saved.minPhysicalOffset;
        this.#asSaved.add(queue);
        return;
      }
    }
    const doubtful = files[Math.max(0, files.length - (this.#clean ? 1 : 3))]!.base / CQ_UNIT_BYTES;
    // For the following reads, all bytes in the files count as written.
    queue.resetTo(limit, -1);
    queue.minOffset = first;
    // The checksum is removed before units below the saved bounds are truncated. So if there is a checksum, the units
    // must still match it.
    const checksum = saved?.checksum;
    const fits = checksum !== undefined && checksum.from >= doubtful && bound > checksum.from && bound <= limit;
    if (fits && this.#hasChanged(queue, checksum, bound)) {
      this.#logger.warn(changedUnitsText(queue, checksum.from));
      // The units before the damaged part are checked as usual.
      queue.resetTo(checksum.from, -1);
      this.#scan(queue, first, doubtful, 0);
      if (checksum.from === first) queue.minPhysicalOffset = -1;
      this.#dirty.push(queue);
      return;
    }
    const from = Math.max(doubtful, first, bound - this.#look);
    if (bound <= from || bound > limit || !this.#scan(queue, first, from, bound)) this.#scan(queue, first, doubtful, 0);
  }

  /** Removes the bytes found past the queues' ends, so that no later start mistakes them for units. */
  truncate(onQueue: () => void): void {
    for (const queue of this.#dirty.splice(0)) {
      this.#store.truncateStrayBytes(queue);
      onQueue();
    }
  }

  /**
   * Is called for a queue that had units past the end of the log. After a power failure, more of them may follow a gap
   * that `find` did not look across. That search reads megabytes, so it is left out with very many queues.
   */
  truncateAfterGaps(queue: ConsumeQueue): void {
    if (this.#searchesFar && queue.files.length > 0) this.#store.truncateStrayBytes(queue);
  }

  /** Whether a queue was taken as saved. Its files were not read then. */
  isAsSaved(queue: ConsumeQueue): boolean {
    return this.#asSaved.has(queue);
  }

  /** Whether the newest units below `bound` have changed since the last stop. */
  #hasChanged(queue: ConsumeQueue, saved: NonNullable<QueueBound['checksum']>, bound: number): boolean {
    const { crc, isWhole } = unitsChecksum(this.#store, queue, saved.from, bound);
    // If the file is shorter than expected, the scan will notice that.
    return isWhole && crc !== saved.crc;
  }

  /**
   * Reads units from `from` on and sets the queue's end. Returns false and changes nothing if the queue ends below
   * `bound`.
   */
  #scan(queue: ConsumeQueue, first: number, from: number, bound: number): boolean {
    const store = this.#store;
    const limit = queue.maxOffset;
    const step = this.#step;
    const view = this.#view;
    let end = from;
    let dirty = false;
    let physicalEnd = -1;
    let count = bound > 0 && this.#clean ? Math.min(STEP_UNITS, bound - from + FEW_UNITS) : this.#strayUnits;
    scan: while (end < limit) {
      const got = store.readUnitsSync(queue, end, count, step);
      if (got === 0) break;
      if (end === first) queue.minPhysicalOffset = placeOf(view);
      for (let at = 0; at < got * CQ_UNIT_BYTES; at += CQ_UNIT_BYTES) {
        if (!isUnit(view, at)) {
          dirty = endOfData(step, got * CQ_UNIT_BYTES) > at;
          break scan;
        }
        if (unitSize(view, at) !== FILLER_SIZE) physicalEnd = unitOffset(view, at) + unitSize(view, at);
        end++;
      }
      count = this.#lazily ? Math.min(STEP_UNITS, 2 * count) : STEP_UNITS;
    }
    if (end < bound) return false;
    // If nothing was found from `from` on, the queue ends at its last valid unit before `from`: a power failure may
    // have left zeros in older pages, too.
    if (end === from) while (end > first && !this.#isUnitAt(queue, end - 1)) end--;
    if (!dirty && !this.#clean && end < limit && end % store.unitsPerFile !== 0) {
      const got = store.readUnitsSync(queue, end, this.#strayUnits, step);
      dirty = endOfData(step, got * CQ_UNIT_BYTES) > 0;
    }
    if (physicalEnd < 0) physicalEnd = lastPhysicalEnd(store, queue, end);
    if (end > first && from > first && store.readUnitsSync(queue, first, 1, step) === 1) {
      queue.minPhysicalOffset = placeOf(view);
    }
    if (dirty || queue.files.length > Math.floor((end - first) / store.unitsPerFile) + 1) this.#dirty.push(queue);
    queue.resetTo(end, physicalEnd);
    return true;
  }

  #isUnitAt(queue: ConsumeQueue, queueOffset: number): boolean {
    return this.#store.readUnitsSync(queue, queueOffset, 1, this.#step) === 1 && isUnit(this.#view, 0);
  }
}

export function changedUnitsText({ topic, queueId }: AnyQueue, from: number): string {
  return `${topic} queue ${queueId}: its units from ${from} on are not what they were when the store was closed; they are built again from the log`;
}

/** Returns the physical offset in the view's first unit, or -1 if that unit names no record. */
function placeOf(view: DataView): number {
  return isUnit(view, 0) && unitSize(view, 0) !== FILLER_SIZE ? unitOffset(view, 0) : -1;
}

/**
 * Whether the files of a queue belong to a topic that was deleted at `deletedBelow`, and are there only because their
 * removal was not durable. The newest unit alone can't tell: after a truncation of the log, old units may point to
 * newer records.
 */
export function belongsToDeletedTopic(
  store: QueueStore,
  queue: ConsumeQueue,
  deletedBelow: number,
  logMinimum: number,
): boolean {
  if (deletedBelow === 0) return false;
  // A queue without messages has only its next offset. If the queue belonged to the new topic, that offset could be
  // above 0 only if some of its messages had expired. That is impossible while the offset of the deletion is still in
  // the log.
  if (queue.maxPhysicalEnd < 0) return queue.maxOffset > 0 && deletedBelow >= logMinimum;
  if (queue.maxPhysicalEnd <= deletedBelow) return true;
  const first = readUnit(store, queue, queue.firstKept);
  return first !== undefined && first.size !== FILLER_SIZE && first.start < deletedBelow;
}

/**
 * Sets the first readable queue offset: that of the first unit whose record is at or above the log's minimum, or the
 * queue's end if there is none. `isAsSaved` means that the queue was taken as saved, together with its present minimum.
 */
export function recoverQueueStart(
  store: QueueStore,
  queue: ConsumeQueue,
  logMinimum: number,
  isAsSaved: boolean,
): void {
  let units = new Uint8Array(CQ_UNIT_BYTES);
  let view = new DataView(units.buffer);
  /** Returns the first offset from `queueOffset` on that is no filler, or -1 if its record has left the log. */
  const readableFrom = (queueOffset: number): number => {
    for (let at = queueOffset; at < queue.maxOffset;) {
      const got = store.readUnitsSync(queue, at, units.length / CQ_UNIT_BYTES, units);
      if (got === 0) return -1;
      for (let i = 0; i < got; i++) {
        const unit = i * CQ_UNIT_BYTES;
        if (unitSize(view, unit) === FILLER_SIZE) continue;
        return isUnit(view, unit) && unitOffset(view, unit) >= logMinimum ? at + i : -1;
      }
      at += got;
      // Fillers usually follow one another, so larger reads pay off from here on.
      units = new Uint8Array(STEP_UNITS * CQ_UNIT_BYTES);
      view = new DataView(units.buffer);
    }
    return -1;
  };
  const low = queue.firstKept;
  let high = queue.maxOffset;
  const placeIsKnown = queue.minPhysicalOffset >= logMinimum || (isAsSaved && logMinimum === 0);
  if (placeIsKnown && high > queue.minOffset && queue.minOffset >= low) return;
  if (high > low && readableFrom(low) >= 0) high = low;
  // A binary search works, because physical offsets grow with the queue offset. A filler is treated like the unit after
  // it.
  const first = readableFrom(firstReached(low, high, (offset) => readableFrom(offset) >= 0));
  queue.minOffset = first < 0 ? queue.maxOffset : first;
  queue.minPhysicalOffset = -1;
}

/**
 * If a queue has lost units, and retention has removed their messages from the log, the queue continues at its saved
 * end, so that no queue offset is assigned twice. This is unlike RocketMQ, which lets such a queue begin at 0 again.
 */
export function continueExpiredQueues(
  queueStores: QueueStores,
  bounds: QueueBounds,
  logMinimum: number,
  logger: Logger,
  logEnd: number = Number.POSITIVE_INFINITY,
): void {
  for (const [topic, queueId, saved] of eachBound(bounds.queues, bounds.earlier)) {
    if (!canBeFolder(topic)) continue;
    const { physicalEnd } = saved;
    const queue = queueStores.findOrCreate(topic, queueId);
    // Messages past the log's end were truncated, and their offsets are reused. A batch queue saves only the place of
    // its last record, so it continues after that record only if the record can have expired.
    const isTruncated = queue.isBatch ? physicalEnd > logMinimum : saved.minPhysicalOffset >= logEnd;
    const bound = isTruncated ? saved.minOffset : saved.bound;
    if (queue.nextOffset >= bound) continue;
    // The remaining units are older than the lost ones.
    const hasExpired = saved.bound === saved.minOffset || (physicalEnd >= 0 && physicalEnd <= logMinimum);
    if (!queue.isFresh && !(hasExpired && queue.maxPhysicalEnd <= logMinimum)) continue;
    queueStores.continueAt(queue, bound, logMinimum);
    logger.warn(`${topic} queue ${queueId} was lost; ${MESSAGES_ARE_GONE}, and it continues at ${bound}`);
  }
}
