// Timed messages can wait in two places: in the timer wheel, or in rows of RocksDB, which are called the timeline. A
// setting chooses where new messages go. Both places are filled by the same TimerQueue and emptied by the same
// SlotDelivery, with one clock. So each message goes to exactly one of them, no matter when the setting is changed.
//
// By contrast, RocketMQ's TimerMessageRocksDBStore and Timeline are a second timer, which delivers early and also runs
// on slaves.

import { PropertyBytes } from '../../../message/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import { type MessageRows, type RecoveredTimer, TimerMagic, TimerUnit } from '../../../store/index.ts';
import { DueUnits } from './due-units.ts';
import { firstFrom, RowSlots } from './row-slots.ts';
import type { TimerRecord } from './timer-record.ts';
import type { TimerState } from './timer-state.ts';

const { UNIQ_KEY, TIMER_DEL_UNIQKEY, TIMER_ROLL_LABEL } = PropertyBytes;
/**
 * Once this many of the timer's rows have yet to be written to RocksDB, reading the timer's queue pauses until they are
 * written.
 */
const MAX_UNWRITTEN = 8192;

export class Timeline {
  readonly rows: MessageRows;
  readonly slots: RowSlots = new RowSlots();
  /** Whether the delivery of due messages is currently waiting for RocksDB. */
  isReading = false;
  readonly #state: TimerState;
  /**
   * The time before which all timed messages in RocksDB have been delivered. A Java broker runs separate timers for
   * RocksDB and for the wheel, so in a store that it used last, this time can differ from the wheel's progress.
   */
  #fromMs: number;
  /** The offset up to which the timer's queue had already been read before the last restart. */
  readonly #knownOffset: number;
  /**
   * The sorted physical offsets of the messages that were put into the timer wheel before the last restart. When they
   * are read again, they must not be put into RocksDB as well.
   */
  readonly #inWheel: number[] = [];

  /**
   * Opens the timer's rows in RocksDB, or returns undefined if no message can be waiting there. `isCut` says that the
   * log was truncated while the timer ran.
   */
  static open(state: TimerState, recovered: RecoveredTimer, isTruncated: boolean): Timeline | undefined {
    const { rows, config } = state.store;
    if (rows === undefined || !(config.timerRocksDBEnable || rows.timer.isUsed || rows.wasLost)) return undefined;
    const timeline = new Timeline(state, rows, recovered, isTruncated);
    if (state.config.timerStopEnqueue && !timeline.isChosen) {
      state.logger.warn('no engine takes new timer messages, so they wait: set timerStopEnqueue=false');
    }
    return timeline;
  }

  /**
   * Also moves the read position in the timer's queue (`state.progress.queueOffset`) back to the first message that may be
   * missing from RocksDB or from the timer wheel.
   */
  private constructor(state: TimerState, rows: MessageRows, recovered: RecoveredTimer, isTruncated: boolean) {
    const { counts, doneMs, queueOffset: saved = 0 } = rows.timer;
    this.rows = rows;
    this.#state = state;
    for (const [timeMs, count] of counts) this.slots.at(state.tick(timeMs)).count += count;
    counts.clear();
    this.#fromMs = doneMs ?? Math.min(this.slots.next(0), state.progress.readMs);
    this.#knownOffset = Math.max(recovered.knownOffset, recovered.queueOffset);
    const from = isTruncated
      ? 0
      : Math.min(saved, recovered.isWhole ? state.progress.catchUpTo : recovered.queueOffset);
    state.progress.queueOffset = Math.max(from, state.store.minOffsetInQueue(TIMER_TOPIC, 0));
    state.changed = true;
    if (state.progress.queueOffset < recovered.queueOffset) this.#listWheel();
    rows.retain();
  }

  #listWheel(): void {
    const { log } = this.#state;
    const { readMs } = this.#state.progress;
    const visit = (_position: number, { offset, slotTime, magic }: TimerUnit): boolean => {
      if (slotTime >= readMs || (magic & TimerMagic.ROLL) !== 0) this.#inWheel.push(offset);
      return true;
    };
    log.scan(log.first, visit, new TimerUnit(), () => {});
    this.#inWheel.sort((a, b) => a - b);
  }

  /** Whether new timed messages are stored as rows in RocksDB, instead of in the timer wheel. */
  get isChosen(): boolean {
    const { timerRocksDBEnable, timerRocksDBStopScan } = this.#state.store.config;
    return timerRocksDBEnable && !timerRocksDBStopScan;
  }

  get isFull(): boolean {
    return this.rows.timer.unwritten >= MAX_UNWRITTEN;
  }

  /**
   * Returns the first tick in which undelivered messages in RocksDB are due, or Infinity. It may be earlier than the
   * timer wheel's progress, `state.progress.readMs`.
   */
  get nextMs(): number {
    return this.slots.next(this.#state.tick(this.#fromMs));
  }

  /** The due time before which all timed messages in RocksDB have been delivered. */
  get doneMs(): number {
    return Math.max(this.#fromMs, Math.min(this.nextMs, this.#state.progress.readMs));
  }

  /**
   * Tries to record a timed message that is not due yet in RocksDB, or to apply a cancellation there. Returns true if
   * nothing more needs to be done, and false if the caller must put the record into the timer wheel.
   */
  take(message: TimerRecord, dueMs: number): boolean {
    const isKnown = message.queueOffset < this.#knownOffset;
    if (!isKnown) this.#inWheel.length = 0;
    const isInWheel = this.#inWheel[firstFrom(this.#inWheel, message.physicalOffset)] === message.physicalOffset;
    if (dueMs < this.#fromMs) return isInWheel;
    if (message.isCancellation) return this.#recall(message, dueMs, isKnown) || isInWheel;
    return isInWheel || this.#add(message, dueMs, isKnown);
  }

  #add(message: TimerRecord, dueMs: number, isKnown: boolean): boolean {
    const state = this.#state;
    const id = message.properties.get(UNIQ_KEY);
    if (!id) return false;
    const slotMs = state.tick(dueMs);
    const isRolled = message.properties.find(TIMER_ROLL_LABEL) >= 0;
    const present = this.#find(dueMs, id);
    if (present >= message.physicalOffset || (isRolled && this.slots.find(slotMs)?.recalled?.has(id))) return true;
    // A second message with the same id and due time goes into the timer wheel, because its row in RocksDB would
    // overwrite the row of the first message.
    if (!isRolled && (present >= 0 || !(this.isChosen || isKnown))) return false;
    this.rows.timer.put(dueMs, id, message);
    if (present >= 0) return true;
    this.slots.at(slotMs).count++;
    state.slots.count(message.realTopic.name, slotMs, isKnown ? 0 : 1);
    state.stats.events?.timerEnqueued(message.realTopic.name, dueMs - message.record.bornTimestamp);
    return true;
  }

  /**
   * Deletes a cancelled message from the timer's rows in RocksDB. Returns false if the cancellation must also be put
   * into the timer wheel.
   */
  #recall(cancellation: TimerRecord, dueMs: number, isKnown: boolean): boolean {
    const state = this.#state;
    const { timerRecallToTimelineEnable, timerRecallToTimeWheelEnable } = state.store.config;
    if (!this.isChosen && !timerRecallToTimelineEnable) return false;
    const key = cancellation.properties.get(TIMER_DEL_UNIQKEY) ?? '';
    const id = key.slice(key.indexOf('+') + 1);
    if (this.#find(dueMs, id) < 0) return this.isChosen && !timerRecallToTimeWheelEnable;
    // The cancellation also applies to any second message with the same id and due time. That message would be in the
    // timer wheel, in the slot of its due time or, if its delay is long, in an earlier slot. It is ruled out only if
    // all those slots are empty.
    const isAlone = state.wheel.next(state.progress.readMs, dueMs + state.precisionMs) < 0;
    // A row in RocksDB doesn't record its topic, so it may belong to another topic's message with the same id. The
    // cancellation therefore goes into the timer wheel. When it is due, it is applied to the messages from RocksDB too,
    // and their topics are compared.
    if (!isAlone && state.config.appendTopicForTimerDeleteKey) return false;
    const slot = this.slots.at(state.tick(dueMs));
    this.rows.timer.remove(dueMs, id, cancellation);
    slot.count--;
    slot.recalled = (slot.recalled ?? new Set()).add(id);
    state.statistics.deleted++;
    if (!isKnown && !state.progress.follows) state.metrics.add(cancellation.realTopic.name, -1);
    return isAlone && dueMs - state.progress.writeMs < state.slots.windowMs;
  }

  #fail(error: unknown): never {
    this.rows.report(error);
    throw error;
  }

  #find(dueMs: number, id: string): number {
    return this.slots.find(this.#state.tick(dueMs)) === undefined ? -1 : this.rows.timer.find(dueMs, id);
  }

  /**
   * Returns all messages to deliver in one slot of the timer wheel: first those in RocksDB that are due by the slot's
   * end, oldest first, and then the wheel's own entries, `units`.
   */
  async withRows(slotMs: number, units: DueUnits): Promise<DueUnits> {
    if (this.nextMs > slotMs) return units;
    const found = new DueUnits();
    const due = new DueUnits();
    const { below } = this.#state.copyMark;
    this.isReading = true;
    try {
      await this.rows.timer.write();
      await this.rows.timer.scan(this.#fromMs, slotMs + this.#state.precisionMs, (_timeMs, offset, size) => {
        if (offset >= below) found.pushRow(offset, size);
        return true;
      });
    } catch (error) {
      this.#fail(error);
    } finally {
      this.isReading = false;
    }
    const sorted = Array.from({ length: found.count }, (_, i) => i).sort(
      (a, b) => found.offsets[a]! - found.offsets[b]!,
    );
    for (const i of sorted) due.pushRow(found.offsets[i]!, found.sizes[i]!);
    due.append(units);
    return due;
  }

  /** Records that all messages in RocksDB that were due before `readMs` have been delivered. */
  pass(readMs: number): void {
    this.#fromMs = Math.max(this.#fromMs, readMs);
  }

  /**
   * Adopts the timer progress of another replica, which has delivered the messages due before `readMs`. If this broker
   * had come further, its messages in RocksDB that are due from `readMs` on count as undelivered again.
   */
  adopt(readMs: number): void {
    if (readMs < this.#fromMs) this.slots.at(this.#state.tick(this.#fromMs - 1));
    this.#fromMs = readMs;
  }

  /**
   * After a shutdown has interrupted the delivery of one tick's messages, deletes the RocksDB rows of those already
   * delivered. They are the messages before the log offset `offset`.
   */
  shorten(slotMs: number, offset: number): Promise<void> {
    return this.rows.timer.removeBefore(this.#fromMs, slotMs + this.#state.precisionMs, offset);
  }

  async save(doneMs: number, queueOffset: number = this.rows.timer.queueOffset ?? 0): Promise<void> {
    await this.rows.timer.save(queueOffset, doneMs).catch((error: unknown) => {
      this.#state.changed = true;
      this.#fail(error);
    });
    this.slots.forgetBefore(this.#state.tick(Math.min(doneMs, this.#fromMs)));
  }
}
