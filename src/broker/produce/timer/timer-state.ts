// What the parts of the running timer share: broker parts, the timer's files and its progress.

import {
  type Clock,
  type FailStop,
  type Findings,
  type Logger,
  pause,
  RateLimitedWarning,
  type RecordEvent,
  type Reporters,
  recordDiscarded,
} from '../../../common/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import {
  MAX_CLOCK_STEP_MS,
  type MessageStore,
  type RecoveredTimer,
  type TimerLog,
  type TimerWheel,
} from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { BrokerStats } from '../../base/broker-stats.ts';
import type { OwnLog } from '../../base/own-log.ts';
import type { PutDependencies } from '../../state/dependencies.ts';
import type { TopicConfigManager } from '../../state/topic/topic-config-manager.ts';
import type { Purges } from '../../state/unconsumed/purges.ts';
import type { CopyMark } from './copy-mark.ts';
import { Timeline } from './timeline.ts';
import type { TimerMetrics } from './timer-metrics.ts';
import { TimerSlots } from './timer-slots.ts';
import type { TimerStatistics } from './timer-statistics.ts';

export interface TimerDependencies extends PutDependencies {
  readonly stats: BrokerStats;
  readonly topics: TopicConfigManager;
  readonly purges: Purges;
}

/**
 * Why a message is moved to a later slot of the timer wheel: it can't be read now, it has arrived while its own slot is
 * being delivered, or it is not due and a slave can't store it again.
 */
export type Move = 'unreadable' | 'just arrived' | 'not due';

/** The parts of the timer that stay when its files are loaded again. */
interface LastingParts {
  readonly metrics: TimerMetrics;
  readonly statistics: TimerStatistics;
  readonly log: OwnLog;
  readonly copyMark: CopyMark;
}

export class TimerState {
  readonly config: BrokerConfig;
  readonly store: MessageStore;
  readonly storeHost: Uint8Array;
  readonly purges: Purges;
  readonly stats: BrokerStats;
  readonly topics: TopicConfigManager;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly findings: Findings;
  readonly failStop: FailStop;
  readonly recordEvent: RecordEvent;
  readonly warnings: RateLimitedWarning;
  readonly metrics: TimerMetrics;
  readonly statistics: TimerStatistics;
  readonly copyMark: CopyMark;
  readonly wheel: TimerWheel;
  readonly slots: TimerSlots;
  readonly log: TimerLog;
  readonly checkpoint: RecoveredTimer['checkpoint'];
  /** Where due messages are stored. */
  readonly sink: OwnLog;
  /** The timed messages that wait in RocksDB instead of the timer wheel. Undefined if no message can wait there. */
  readonly timeline: Timeline | undefined;
  /** True on a slave: it fills the wheel as far as its master has, and delivers nothing. */
  follows = false;
  /**
   * Whether the master runs Java. A message that is due beyond the timer wheel's range first waits
   * in an intermediate slot. Such a master derives that slot from the time at which it reads the message, so a slave
   * can't compute that slot.
   */
  hasForeignMaster = false;
  /**
   * The keys are the slots of the timer wheel to which messages were moved. Each value is the earliest slot that one of
   * those messages came from.
   */
  readonly #moves: Map<number, number>;
  /** The last slot to which a message was moved that may have been due. A start does not know why messages were moved. */
  #dueMovedToMs: number;
  /** The last slot to which a message was moved that had been in an earlier slot. */
  #postponedToMs: number;
  /**
   * The slave that acted as master has delivered the messages before `queueOffset` that were due before `readMs`. This
   * master goes through their slots only to store the other messages again.
   */
  deliveredBySlave: { readonly queueOffset: number; readonly readMs: number } | undefined;
  readonly #startMs: number;
  /** The log offset at which the record of the last delivered message ends. */
  deliveredEnd = 0;
  /** Whether messages are read and delivered. */
  running = false;
  /** Whether there is something to save. */
  changed = false;
  /** The offset of the next message to read from the timer's queue. */
  queueOffset: number;
  /**
   * The offset up to which the timer's queue must be read before anything is delivered, because its unread part may
   * hold cancellations of due messages.
   */
  catchUpTo: number;
  /** The start time of the first slot of the timer wheel that has not been completely delivered. */
  readMs: number;
  /** The slot of the timer wheel that is being delivered, or -1. */
  slotMs = -1;
  /** The start of the current tick. It never goes back, even if the clock does (`isClockBehind`). */
  writeMs: number;

  constructor(
    { clock, logger, findings, failStop, recordEvent }: Reporters & { readonly clock: Clock },
    { config, purges, stats, store, storeHost, topics }: TimerDependencies,
    { metrics, statistics, log, copyMark }: LastingParts,
    recovered: RecoveredTimer,
    queueMax: number,
    { isCut, wakeBy }: { isCut: boolean; wakeBy: (timeMs: number) => void },
  ) {
    this.config = config;
    this.store = store;
    this.storeHost = storeHost;
    this.purges = purges;
    this.stats = stats;
    this.topics = topics;
    this.clock = clock;
    this.logger = logger;
    this.findings = findings;
    this.failStop = failStop;
    this.recordEvent = recordEvent;
    this.warnings = new RateLimitedWarning(clock, logger);
    this.metrics = metrics;
    this.statistics = statistics;
    this.copyMark = copyMark;
    this.sink = log;
    this.wheel = recovered.wheel;
    this.log = recovered.log;
    this.checkpoint = recovered.checkpoint;
    this.queueOffset = recovered.queueOffset;
    this.catchUpTo = queueMax;
    this.readMs = recovered.readMs;
    this.#moves = recovered.moves;
    this.#dueMovedToMs = [...this.#moves.keys()].reduce((last, slotMs) => Math.max(last, slotMs), -1);
    this.#postponedToMs = this.#dueMovedToMs;
    this.#startMs = recovered.readMs;
    this.writeMs = this.tick(clock.now());
    // `slots` and `timeline` are created last, because they use the other fields of this object. Opening `timeline`
    // (the timer's rows in RocksDB) may move `queueOffset` back.
    this.slots = new TimerSlots(this, wakeBy);
    this.timeline = Timeline.open(this, recovered, isCut);
  }

  /** Returns whether this broker is a slave, which either follows its master or acts as master. */
  get isOnSlave(): boolean {
    return this.follows || this.sink.sink !== this.store;
  }

  /** Returns whether the clock has been set back so far that the timer must be loaded again. */
  get isClockBehind(): boolean {
    return Math.max(this.readMs, this.writeMs) > this.clock.now() + MAX_CLOCK_STEP_MS;
  }

  /** Whether a message waits whose first slot is over. */
  get hasPostponed(): boolean {
    return this.#postponedToMs >= this.readMs;
  }

  get precisionMs(): number {
    return this.wheel.precisionMs;
  }

  /** Returns whether the messages that were in the timer's queue at startup are still being read. */
  get catchingUp(): boolean {
    return this.queueOffset < this.catchUpTo;
  }

  /**
   * Returns the first slot of the timer wheel whose delivery has not begun, so that messages can still be added to it.
   */
  get openFrom(): number {
    return this.slotMs >= 0 ? this.slotMs + this.precisionMs : this.readMs;
  }

  /**
   * Returns whether reading the timer's queue is switched off. `timerStopEnqueue` does that only while new messages go
   * into the wheel, not into RocksDB.
   */
  get takesNothing(): boolean {
    return this.config.timerStopEnqueue && this.timeline?.isChosen !== true;
  }

  /**
   * Returns the first slot of the timer wheel in [fromMs, toMs) that has messages, or -1. Messages that wait in RocksDB
   * count too, and if they are overdue, they belong to the first undelivered slot, `readMs`.
   */
  next(fromMs: number, toMs: number): number {
    const { timeline } = this;
    if (timeline === undefined) return this.wheel.next(fromMs, toMs);
    const rowsMs = fromMs === this.readMs ? Math.max(fromMs, timeline.nextMs) : timeline.slots.next(fromMs);
    const wheelMs = this.wheel.next(fromMs, Math.min(toMs, rowsMs));
    return wheelMs < 0 && rowsMs < toMs ? rowsMs : wheelMs;
  }

  tick(timeMs: number): number {
    return Math.floor(timeMs / this.precisionMs) * this.precisionMs;
  }

  /** Notes that a message is moved from the timer wheel's slot that is being delivered to the later slot `toMs`. */
  noteMove(toMs: number, why: Move): void {
    if (why !== 'not due') this.#dueMovedToMs = Math.max(this.#dueMovedToMs, toMs);
    if (why !== 'just arrived') this.#postponedToMs = Math.max(this.#postponedToMs, toMs);
    const fromMs = why === 'just arrived' ? this.slotMs : this.beforeMoves(this.slotMs);
    this.#moves.set(toMs, Math.min(fromMs, this.#moves.get(toMs) ?? fromMs));
    for (const slotMs of this.#moves.keys()) if (slotMs < this.checkpoint.lastReadTimeMs) this.#moves.delete(slotMs);
  }

  /**
   * Returns the time up to which the timer may report all messages as delivered, which is at most `readMs`. Slaves,
   * retention and pops don't know that a message was moved to a later slot of the wheel. So while such a message waits,
   * the reported time must not pass its original slot.
   */
  beforeMoves(readMs: number): number {
    let timeMs = readMs;
    for (const [toMs, fromMs] of this.#moves) if (toMs >= readMs) timeMs = Math.min(timeMs, fromMs);
    return timeMs;
  }

  /** Returns a time such that all messages that were due before it are delivered, and the deliveries are on disk. */
  deliveredMs(): number {
    return this.beforeMoves(this.#savedReadMs());
  }

  /**
   * Works like `deliveredMs`, or like `appendedMs` on a slave that follows its master. But the result may pass the
   * original slots of messages that were moved because they are not due.
   */
  dueDeliveredMs(): number {
    const readMs = this.follows ? this.readMs : this.#savedReadMs();
    return this.#dueMovedToMs < readMs ? readMs : this.beforeMoves(readMs);
  }

  #savedReadMs(): number {
    // An idle timer saves nothing, so the saved time may be old, or 0. The reported time is advanced past the empty
    // slots, because a Java slave would otherwise step through every tick since the saved time.
    this.advance();
    const next = this.next(this.checkpoint.lastReadTimeMs || this.#startMs, this.readMs);
    return next < 0 ? this.readMs : next;
  }

  /**
   * Returns a time such that all messages that were due before it are delivered, even if the deliveries are not synced
   * yet.
   */
  appendedMs(): number {
    this.advance();
    return this.beforeMoves(this.readMs);
  }

  /**
   * Updates `writeMs` to the current tick, and moves the delivery position `readMs` past the timer wheel's slots that
   * are over and empty.
   */
  advance(): void {
    this.writeMs = Math.max(this.writeMs, this.tick(this.clock.now()));
    if (this.slotMs >= 0 || this.catchingUp || this.follows) return;
    const next = this.next(this.readMs, this.writeMs);
    this.readMs = next < 0 ? Math.max(this.readMs, this.writeMs) : next;
  }

  /** Logs and counts an invalid message that is left out. */
  setAside(message: Pick<StoredMessage, 'queueOffset' | 'physicalOffset' | 'messageId'>, reason: string): void {
    this.statistics.setAside++;
    const text = `timer message ${message.messageId} (number ${message.queueOffset}, offset ${message.physicalOffset} of the log) is set aside: ${reason}`;
    this.logger.error(text);
    recordDiscarded(this.recordEvent, text, { msgIds: [message.messageId] });
  }

  pause(ms: number): Promise<void> {
    return pause(this.clock, ms);
  }
}
