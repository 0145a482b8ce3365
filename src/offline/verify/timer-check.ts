// Compares the timer's files with its topic's messages in the CommitLog (docs/formats/waiting-messages.md). Each unit
// must point to such a message and be in its slot's chain. Wheel and checkpoint must match the timer log. Units mostly
// follow the order of their messages, but a postponed message gets a new unit later. So each unit's record is read by
// its offset, not in one pass over the CommitLog.

import { bufferOf, javaHashUtf8, peekI64, viewOf } from '../../common/index.ts';
import { type FileSystem, readWhole } from '../../io/index.ts';
import { PropertyBytes, PropertyTable, RecordOutcome, RecordView, readRecord, Verify } from '../../message/index.ts';
import { TIMER_TOPIC } from '../../protocol/index.ts';
import {
  basesIn,
  CQ_UNIT_BYTES,
  EarlierProgress,
  FILLER_BYTES,
  holdsRows,
  isFiller,
  isUnit,
  segmentName,
  TIMER_UNIT_BYTES,
  TimerLog,
  TimerMagic,
  TimerSlot,
  TimerUnit,
  TimerWheel,
  unitOffset,
  unitSize,
} from '../../store/index.ts';
import { type DamagedRuns, type Fault, MAX_FAULTS } from './fault.ts';
import { FileBytes } from './file-bytes.ts';
import { compareWheel } from './wheel-check.ts';

const RECORDS_BYTES = 256 * 1024;
const SCAN_BYTES = 4096;
/**
 * A message that is due less than this long after the newest record need not have a unit. The timer may have passed its
 * slot already, and then delivers it without one.
 */
const LATE_MS = 60_000;
const INITIAL_BITS = 1 << 16;
const { REAL_TOPIC, TIMER_OUT_MS, TIMER_DEL_UNIQKEY } = PropertyBytes;

/** The results of the CommitLog scan. */
export interface WalkedRecords {
  readonly files: ReadonlyArray<{ path: string; base: number; size: number }>;
  readonly start: number;
  readonly end: number;
  /** The store time of the newest record, in ms. */
  readonly newestMs: number;
  readonly damaged: DamagedRuns;
  /** Whether the last stop was orderly. */
  readonly isClean: boolean;
}

export class TimerCheck {
  readonly faults: Fault[] = [];
  readonly notes: string[] = [];
  /** These count the units that were compared, and the slots of the wheel that are not done. */
  units = 0;
  slots = 0;
  readonly #fs: FileSystem;
  readonly #root: string;
  readonly #precisionMs: number;
  /** Undefined if the files are missing or inconsistent. */
  readonly #log: TimerLog | undefined;
  readonly #wheel: TimerWheel;
  readonly #earlier: EarlierProgress;
  /**
   * The next four come from the checkpoint: the time before which slots are done, the timer log's valid length, and the
   * next queue offset of this broker and of its master. Without a checkpoint the time is 0, and the rest Infinity.
   */
  #readMs = 0;
  #flushPos = Number.POSITIVE_INFINITY;
  #queueOffset = Number.POSITIVE_INFINITY;
  #masterOffset = Number.POSITIVE_INFINITY;
  /**
   * Marks the waiting messages for which no unit was found yet, with one bit for each queue offset from `#firstOffset`
   * on.
   */
  #waiting = new Uint8Array(INITIAL_BITS / 8);
  #firstOffset = -1;
  /** The queue offset just after the last message. */
  #max = 0;
  /** The end of the newest unit whose record was read. */
  #newest = -1;
  /** The units that are invalid, or whose slot is unknown. */
  readonly #strays = new Set<number>();
  readonly #properties = new PropertyTable();
  readonly #record = new RecordView();
  readonly #slot = new TimerSlot();

  constructor(fs: FileSystem, root: string, precisionMs: number) {
    this.#fs = fs;
    this.#root = root;
    this.#precisionMs = precisionMs;
    this.#wheel = new TimerWheel(fs, root, precisionMs);
    this.#earlier = new EarlierProgress(fs, root, (problem) => this.notes.push(problem));
    this.#readCheckpoint();
    this.#log = this.#open();
  }

  /** Called for each record of the timer's topic. */
  record(bytes: Uint8Array, record: RecordView): void {
    if (record.queueId !== 0) return;
    const { queueOffset, propertiesStart, propertiesEnd } = record;
    this.#max = queueOffset + 1;
    if (this.#log === undefined || queueOffset >= this.#queueOffset) return;
    this.#properties.read(bytes, propertiesStart, propertiesEnd);
    const dueMs = Number(this.#properties.get(TIMER_OUT_MS));
    if (!(this.#tick(dueMs) >= this.#readMs) || this.#earlier.covers(queueOffset, dueMs)) return;
    if (this.#firstOffset < 0) this.#firstOffset = queueOffset;
    const bit = queueOffset - this.#firstOffset;
    if (bit < 0 || bit >= 2 ** 30) return;
    if (bit >= this.#waiting.length * 8) {
      const larger = new Uint8Array(Math.max(this.#waiting.length * 2, (bit >> 3) + 1));
      larger.set(this.#waiting);
      this.#waiting = larger;
    }
    this.#waiting[bit >> 3]! |= 1 << (bit & 7);
  }

  /** Compares the files. @throws GantryError IO. */
  end(walked: WalkedRecords): void {
    const log = this.#log;
    if (log === undefined) return;
    try {
      const records = new FileBytes(this.#fs, '', 1, RECORDS_BYTES, walked.files);
      this.#checkCheckpoint(log, walked);
      const end = Math.min(this.#flushPos, log.last);
      log.end = end;
      const last = this.#scan(log, records, walked);
      log.end = log.last;
      // If the store has rows in RocksDB, the saved position and the waiting messages may be there.
      const hasRows = holdsRows(this.#fs, this.#root);
      if (hasRows) this.notes.push('timed messages without a unit were not looked for: they may wait in RocksDB');
      else this.#checkQueueOffset(last, walked);
      if (this.#strays.size > 0 || this.faults.some(({ file }) => file === this.#checkpointPath)) {
        this.notes.push(
          'the timer wheel was not compared: the timer log or the checkpoint that it follows from is corrupt',
        );
      } else {
        const compared = compareWheel(this.#fs, this.#wheel, this.#readMs, log, end, walked.isClean);
        for (const { file, byte, reason } of compared.faults) this.#fault(file, byte, reason);
        this.slots = compared.slots;
      }
      if (this.faults.length === 0 && !hasRows) this.#checkWaiting(last, records, walked);
    } finally {
      log.close();
    }
  }

  get #checkpointPath(): string {
    return `${this.#root}/config/timercheck`;
  }

  #readCheckpoint(): void {
    const bytes = readWhole(this.#fs, this.#checkpointPath);
    if (bytes === undefined) return;
    if (bytes.length < 32) return this.#fault(this.#checkpointPath, 0, `it has ${bytes.length} bytes, not 4096`);
    const view = viewOf(bytes);
    const values = [0, 8, 16, 24].map((at) => peekI64(view, at));
    for (const [i, value] of values.entries()) {
      if (!Number.isSafeInteger(value) || value < 0) {
        this.#fault(this.#checkpointPath, 8 * i, `it is ${value}, which no broker writes`);
      }
    }
    const [readMs, flushPos, queueOffset, masterOffset] = values as [number, number, number, number];
    if (readMs % this.#precisionMs !== 0) {
      this.#fault(this.#checkpointPath, 0, `lastReadTimeMs is ${readMs}, no multiple of ${this.#precisionMs} ms`);
    }
    if (this.faults.length > 0) return;
    this.#readMs = readMs;
    this.#flushPos = flushPos;
    this.#queueOffset = queueOffset;
    this.#masterOffset = masterOffset;
  }

  /** Opens the timer log. Returns undefined if its files are inconsistent; a start refuses such files. */
  #open(): TimerLog | undefined {
    const folder = `${this.#root}/timerlog`;
    const { first, odd, fileBytes } = new FileBytes(this.#fs, folder, 1, 0);
    for (const { file, reason } of odd) this.#fault(file, 0, reason);
    for (const base of basesIn(this.#fs, folder).slice(1)) {
      const before = `${folder}/${segmentName(base - fileBytes)}`;
      if (this.#fs.stat(before) === undefined) this.#fault(before, 0, 'the file is missing');
    }
    if (first === Number.POSITIVE_INFINITY || this.faults.some(({ file }) => file.startsWith(`${folder}/`))) {
      return undefined;
    }
    const log = new TimerLog(this.#fs, this.#root, fileBytes);
    log.load(0);
    return log;
  }

  /** Checks the units up to `log.end`, and builds a wheel from them. Returns where they end. */
  #scan(log: TimerLog, records: FileBytes, walked: WalkedRecords): number {
    const unit = new TimerUnit();
    const raw = new FileBytes(this.#fs, log.folder, 1, SCAN_BYTES);
    let end = log.first;
    let bad = -1;
    const settle = (): void => {
      if (bad >= 0) this.#stray(bad, raw);
      bad = -1;
    };
    for (let from = log.first; from < log.end;) {
      const stop = log.scan(
        from,
        (position) => {
          settle();
          this.#unit(position, unit, log, records, walked);
          end = position + TIMER_UNIT_BYTES;
          return true;
        },
        unit,
        (position) => {
          this.#strays.add(position);
          if (bad < 0) bad = position;
        },
      );
      if (stop >= log.end) break;
      // The scan stopped near the end of a file, where no unit fits and the closing filler is missing.
      if (bad < 0) bad = stop;
      from = stop - (stop % log.fileSize) + log.fileSize;
    }
    // If the checkpoint says where the timer log ends, invalid bytes before that end are a fault. Otherwise, zeros
    // right after the last unit are just unused space.
    if (this.#flushPos <= log.end || (bad >= 0 && !this.#isBlank(bad, raw))) settle();
    else for (const position of this.#strays) if (position >= end) this.#strays.delete(position);
    this.#checkFillers(log, end, raw);
    return end;
  }

  #isBlank(position: number, raw: FileBytes): boolean {
    const length = Math.min(TIMER_UNIT_BYTES, raw.fileBytes - (position % raw.fileBytes));
    const at = raw.at(position, length);
    return at < 0 || raw.isZero(at, length);
  }

  #stray(position: number, raw: FileBytes): void {
    this.#strays.add(position);
    const left = raw.fileBytes - (position % raw.fileBytes);
    if (left < TIMER_UNIT_BYTES + FILLER_BYTES) {
      return this.#logFault(position, `it is no filler; ${left} bytes are left in the file, and no unit has room`);
    }
    const at = raw.at(position, 16);
    const what = at < 0 ? 'nothing' : `a size of ${raw.view.getInt32(at)} and the magic ${raw.view.getInt32(at + 12)}`;
    this.#logFault(position, `it is no unit: it has ${what}, and must have ${TIMER_UNIT_BYTES} and 1, with 2 or 4`);
  }

  /** Full files end with a filler that says how long it is. */
  #checkFillers(log: TimerLog, end: number, raw: FileBytes): void {
    for (let base = log.first; base + log.fileSize <= end; base += log.fileSize) {
      const position = log.lastUnitOf(base) + TIMER_UNIT_BYTES;
      const at = raw.at(position, FILLER_BYTES);
      const left = base + log.fileSize - position;
      if (at < 0 || !isFiller(raw.view, at) || raw.view.getInt32(at) === left) continue;
      const reason = `the filler says that ${raw.view.getInt32(at)} bytes are left in the file; there are ${left}`;
      this.#logFault(position, reason);
    }
  }

  /** Compares a unit with its record and its chain, and puts it into its slot. */
  #unit(position: number, unit: TimerUnit, log: TimerLog, records: FileBytes, walked: WalkedRecords): void {
    this.units++;
    const { offset, size, slotTime, prevPos } = unit;
    const slot = this.#slot;
    let wrong = '';
    // The next start cuts off units whose records were lost in a power failure.
    const isLost = !walked.isClean && offset >= walked.end;
    if (offset >= walked.start && !isLost && !walked.damaged.has(offset)) {
      wrong = this.#readMessage(records, offset, size)
        ? this.#againstMessage(unit)
        : `it names ${size} bytes at ${offset}, where no message of ${TIMER_TOPIC} of that length lies`;
      if (wrong !== '') this.#strays.add(position);
      else this.#newest = position + TIMER_UNIT_BYTES;
    }
    if (!this.#strays.has(position)) {
      this.#wheel.read(slotTime, slot);
      const isLoose =
        prevPos === -1 || (slot.lastPos < 0 && prevPos >= 0 && prevPos < log.first) || this.#strays.has(prevPos);
      if (prevPos !== slot.lastPos && !isLoose) {
        wrong = `the unit before it in the slot of ${slotTime} lies at ${slot.lastPos}; it says ${prevPos}`;
      }
      // The chain begins at this unit. It is the slot's first, or the broker stopped while delivering the slot and
      // unlinked the units already delivered, or the earlier units were in a file that has been removed.
      if (prevPos === -1 || slot.firstPos < 0) {
        slot.firstPos = position;
        slot.num = 0;
      }
      slot.lastPos = position;
      slot.num += (unit.magic & TimerMagic.DELETE) !== 0 ? -1 : 1;
      this.#wheel.write(slotTime, slot);
    }
    if (wrong !== '') this.#logFault(position, wrong);
  }

  /** Reads a unit's record. Returns false if no record of the timer's topic is there. */
  #readMessage(records: FileBytes, offset: number, size: number): boolean {
    const at = records.at(offset, size);
    if (at < 0) return false;
    const { block, view } = records;
    const record = this.#record;
    if (readRecord(block, view, at, at + size, Verify.STRUCTURE, record) !== RecordOutcome.RECORD) return false;
    if (record.totalSize !== size || record.physicalOffset !== offset) return false;
    if (bufferOf(block).toString('latin1', record.topicStart, record.topicEnd) !== TIMER_TOPIC) return false;
    this.#properties.read(block, record.propertiesStart, record.propertiesEnd);
    const bit = record.queueOffset - this.#firstOffset;
    if (this.#firstOffset >= 0 && bit >= 0 && bit < this.#waiting.length * 8) {
      this.#waiting[bit >> 3]! &= ~(1 << (bit & 7));
    }
    return true;
  }

  /** Compares a unit with its message, which was just read. Returns the mismatch, or ''. */
  #againstMessage({ magic, writeTime, delay, slotTime, topicHash }: TimerUnit): string {
    const p = this.#properties;
    const precision = this.#precisionMs;
    const dueMs = Number(p.get(TIMER_OUT_MS));
    if (writeTime % precision !== 0) return `its write time is ${writeTime}, no multiple of ${precision} ms`;
    if (delay % precision !== 0 && dueMs % precision === 0) {
      return `its delay is ${delay}, no multiple of ${precision} ms`;
    }
    const isOrder = p.find(TIMER_DEL_UNIQKEY) >= 0;
    const rolls = (magic & TimerMagic.ROLL) !== 0;
    const wanted = TimerMagic.DEFAULT | (rolls ? TimerMagic.ROLL : 0) | (isOrder ? TimerMagic.DELETE : 0);
    if (magic !== wanted) return `its magic is ${magic}; that of its message is ${wanted}`;
    const topic = p.find(REAL_TOPIC);
    const hash = topic < 0 ? 0 : javaHashUtf8(p.sourceOf(topic), p.valueStart(topic), p.valueEnd(topic));
    // If a record could not be read, its unit is postponed by a few slots, without a topic.
    if (topicHash === 0 && hash !== 0) return '';
    if (topicHash !== hash) return `its topic's hash is ${topicHash}, that of its message's ${hash}`;
    const dueTick = this.#tick(dueMs);
    const isEarly = this.#tick(slotTime) < dueTick;
    if (isEarly !== rolls) {
      return `its slot is that of ${slotTime}, ${rolls ? 'on the way' : 'its own'} by its magic ${magic}; its message is due at ${dueMs}`;
    }
    return '';
  }

  /** Checks that the checkpoint is plausible for timer log and queue. Only then is `lastTimerLogFlushPos` used. */
  #checkCheckpoint(log: TimerLog, { isClean }: WalkedRecords): void {
    const path = this.#checkpointPath;
    const flushPos = this.#flushPos;
    const queueOffset = this.#queueOffset;
    if (flushPos === Number.POSITIVE_INFINITY) return;
    const isBetween = (flushPos % log.fileSize) % TIMER_UNIT_BYTES !== 0;
    if (flushPos > log.last || isBetween) {
      const why = isBetween ? 'which is within a unit of the timer log' : `the timer log ends at ${log.last}`;
      this.#fault(path, 8, `lastTimerLogFlushPos is ${flushPos}; ${why}`);
      this.#flushPos = Number.POSITIVE_INFINITY;
    }
    if (isClean && queueOffset > this.#max && this.#max > 0) {
      this.#fault(path, 16, `lastTimerQueueOffset is ${queueOffset}; the log has messages up to ${this.#max}`);
    }
    // A Java broker goes back to masterTimerQueueOffset when it starts. That is intended if the timer log is empty.
    else if (this.#masterOffset < queueOffset && flushPos !== log.first) {
      this.#fault(
        path,
        24,
        `masterTimerQueueOffset is ${this.#masterOffset}, below lastTimerQueueOffset ${queueOffset}`,
      );
    }
  }

  /** Checks that the timer has consumed the newest unit's message. That unit was read last, and ends at `end`. */
  #checkQueueOffset(end: number, { isClean }: WalkedRecords): void {
    const { queueOffset } = this.#record;
    if (!isClean || this.#newest !== end || queueOffset < this.#queueOffset) return;
    const reason = `lastTimerQueueOffset is ${this.#queueOffset}; the timer log has message ${queueOffset} already`;
    this.#fault(this.#checkpointPath, 16, reason);
  }

  /** Reports waiting messages that have no unit. */
  #checkWaiting(end: number, records: FileBytes, { newestMs }: WalkedRecords): void {
    const queue = new FileBytes(this.#fs, `${this.#root}/consumequeue/${TIMER_TOPIC}/0`, CQ_UNIT_BYTES, SCAN_BYTES);
    for (let i = 0; i < this.#waiting.length; i++) {
      for (let bits = this.#waiting[i]!, k = 0; bits !== 0; bits >>= 1, k++) {
        if ((bits & 1) === 0) continue;
        const queueOffset = this.#firstOffset + 8 * i + k;
        const at = queue.at(queueOffset * CQ_UNIT_BYTES, CQ_UNIT_BYTES);
        if (at < 0 || !isUnit(queue.view, at)) continue;
        const offset = unitOffset(queue.view, at);
        if (!this.#readMessage(records, offset, unitSize(queue.view, at))) continue;
        const dueMs = Number(this.#properties.get(TIMER_OUT_MS));
        if (dueMs < newestMs + LATE_MS || this.#properties.find(REAL_TOPIC) < 0) continue;
        const reason = `no unit names message ${queueOffset} of ${TIMER_TOPIC}, at ${offset}, which is due at ${dueMs}`;
        this.#logFault(end, reason);
      }
    }
  }

  #tick(timeMs: number): number {
    return Math.floor(timeMs / this.#precisionMs) * this.#precisionMs;
  }

  /** Reports a fault at a position of the timer log. */
  #logFault(position: number, reason: string): void {
    const { folder, fileSize } = this.#log!;
    const byte = position % fileSize;
    this.#fault(`${folder}/${segmentName(position - byte)}`, byte, reason);
  }

  #fault(file: string, byte: number, reason: string): void {
    if (this.faults.length < MAX_FAULTS) this.faults.push({ of: 'timer', file, byte, reason });
  }
}
